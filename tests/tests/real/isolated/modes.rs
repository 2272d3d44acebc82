//! A data directory that is used in one mode, then in the other, then in the first again.

use anyhow::{Result, ensure};
use libra_tests::harness::{SessionState, State, Submit};

use super::{MODE, isolated, logged_once, until_state};
use crate::common::{result, run, run_in, try_run};

#[tokio::test]
async fn real_switching_the_session_mode_closes_existing_sessions() -> Result<()> {
    let mut libra = isolated()?.prepare()?;
    libra.set_env(MODE, Some("SHARED"));
    libra.start().await?;
    let view = "CREATE TEMPORARY VIEW kept AS SELECT 42 AS answer";
    run(&libra.api, view).await?;
    let shared = run(&libra.api, "SELECT answer, uuid() FROM kept").await?;
    let of_shared = result(&libra.api, &shared).await?;
    let before = libra.api.session("default").await?;
    libra.stop().await?;

    libra.set_env(MODE, Some("ISOLATED"));
    libra.start().await?;
    let closed = until_state(&libra.api, "default", SessionState::Closed).await?;
    assert_eq!(closed.mode, "SHARED");
    let line = logged_once(&libra, "session closed", "default").await?;
    assert!(
        line.contains("reason=\"the session mode was changed\""),
        "{line}"
    );
    assert_eq!(result(&libra.api, &shared).await?, of_shared);
    let alice = run_in(&libra.api, "user-alice", "SELECT 'alice', uuid()").await?;
    let of_alice = result(&libra.api, &alice).await?;
    libra.stop().await?;

    libra.set_env(MODE, Some("SHARED"));
    libra.start().await?;
    until_state(&libra.api, "user-alice", SessionState::Closed).await?;
    assert_eq!(result(&libra.api, &shared).await?, of_shared);
    assert_eq!(result(&libra.api, &alice).await?, of_alice);
    let refused = libra
        .api
        .try_submit("user-alice", &Submit::sql("SELECT 1"), 0)
        .await?;
    assert_eq!(refused.problem(404)?.code, "session-not-found");
    let gone = try_run(&libra.api, "SELECT answer FROM kept").await?;
    assert_eq!(gone.state, State::Failed, "a new Spark session: {gone:?}");
    let default = libra.api.session("default").await?;
    assert_eq!(default.mode, "SHARED");
    ensure!(default.epoch > before.epoch, "{default:?}");
    assert_ne!(default.spark_session_id, before.spark_session_id);
    Ok(())
}
