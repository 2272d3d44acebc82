//! Sessions end by a request or after an idle timeout, and can be opened again.

use std::time::Instant;

use anyhow::Result;
use libra_tests::harness::{Marker, SessionState, SharedSpark, State, Submit};
use serde_json::json;

use super::{isolated, logged, logged_once, until_state};
use crate::common::{TIME_LIMIT, close_session, create_session, finish, result, run_in};

#[tokio::test]
async fn real_results_stay_readable_after_their_session_is_closed() -> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = isolated()?.start().await?;
    let api = &libra.api;
    run_in(
        api,
        "user-alice",
        "CREATE TEMPORARY VIEW mine AS SELECT 42 AS answer",
    )
    .await?;
    let old = run_in(api, "user-alice", "SELECT answer, uuid() FROM mine").await?;
    let (shown, read) = result(api, &old).await?;
    let open = api.session("user-alice").await?;

    let marker = Marker::new();
    let running = Submit::sql(marker.sleeping(60_000));
    let running = api.submit("user-alice", &running).await?;
    spark.rest.until_running(marker, TIME_LIMIT).await?;
    close_session(api, "user-alice").await?;
    let cancelled = api.ended(&running.job_id, TIME_LIMIT).await?;
    assert_eq!(cancelled.state, State::Cancelled, "{cancelled:?}");
    let closed = until_state(api, "user-alice", SessionState::Closed).await?;
    assert_eq!(closed.epoch, open.epoch);
    close_session(api, "user-alice").await?;
    let line = logged_once(&libra, "session closed", "user-alice").await?;
    assert!(line.contains("reason=\"closed by request\""), "{line}");
    assert_eq!(result(api, &old).await?, (shown.clone(), read.clone()));
    let gone = api
        .run(
            "user-alice",
            &Submit::sql("SELECT answer FROM mine"),
            TIME_LIMIT,
        )
        .await?;
    assert_eq!(gone.state, State::Failed, "the views are gone: {gone:?}");
    let anew = api.session("user-alice").await?;
    assert_eq!(
        (anew.state, anew.epoch),
        (SessionState::Idle, open.epoch + 1)
    );
    assert_ne!(anew.spark_session_id, open.spark_session_id);
    assert!(anew.resets.is_empty(), "{anew:?}");
    assert_eq!(result(api, &old).await?, (shown, read));
    logged_once(&libra, "session created", "user-alice").await?;
    logged_once(&libra, "session reopened", "user-alice").await?;
    Ok(())
}

#[tokio::test]
async fn real_a_session_expires_only_if_it_is_idle() -> Result<()> {
    // Three seconds.
    let libra = isolated()?
        .set("libra.session.timeout-minutes", "0.05")
        .start()
        .await?;
    let api = &libra.api;
    let never = json!({ "sessionId": "patient", "timeoutMinutes": 0 });
    create_session(api, &never).await?;
    let began = Instant::now();
    let old = run_in(api, "user-bob", "SELECT 'old', uuid()").await?;
    let read = result(api, &old).await?;
    let busy = Submit::sql(Marker::new().sleeping(7_000));
    let busy = api.submit("user-busy", &busy).await?;

    until_state(api, "user-bob", SessionState::Closed).await?;
    assert!(began.elapsed().as_secs() >= 3, "{:?}", began.elapsed());
    let line = logged_once(&libra, "session closed", "user-bob").await?;
    assert!(line.contains("reason=\"idle\""), "{line}");
    assert_eq!(result(api, &old).await?, read);
    let busy = finish(api, &busy.job_id).await?;
    assert!(busy.execution_time_ms.unwrap_or_default() > 6_000);
    until_state(api, "user-busy", SessionState::Closed).await?;
    assert_eq!(api.session("patient").await?.state, SessionState::Idle);
    assert_eq!(logged(&libra, "session closed", "patient")?, [""; 0]);

    run_in(api, "user-bob", "SELECT 'new'").await?;
    let anew = api.session("user-bob").await?;
    assert_eq!(anew.epoch, 2, "{anew:?}");
    Ok(())
}
