//! Sessions do not see each other's views and settings.

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use libra_tests::harness::{SessionState, State, Submit};
use serde_json::json;

use super::{isolated, logged_once, until_state};
use crate::common::{TIME_LIMIT, create_session, run_in};

#[tokio::test]
async fn real_each_session_has_its_own_views_and_settings() -> Result<()> {
    let libra = isolated()?.start().await?;
    let api = &libra.api;
    let users = ["user-alice", "user-bob"];
    try_join_all(users.map(|user| async move {
        let code = format!("CREATE TEMPORARY VIEW mydata AS SELECT '{user}' AS who");
        run_in(api, user, &code).await
    }))
    .await?;
    // The same query in each session, as in the guide.
    for user in users {
        let statement = run_in(api, user, "SELECT * FROM mydata").await?;
        assert_eq!(statement.session_id, user);
        assert_eq!(statement.rows(), [vec![json!(user)]]);
    }

    let made = json!({
        "sessionId": "user-carol",
        "user": "carol",
        "conf": { "spark.sql.shuffle.partitions": "7", "spark.sql.session.timeZone": "Asia/Tokyo" },
    });
    create_session(api, &made).await?;
    let settings = "SELECT current_timezone(), TIMESTAMP '2026-01-01 00:00:00'";
    let rows = |text: &str, time: &str| vec![vec![json!(text), json!(time)]];
    let carol = run_in(api, "user-carol", settings).await?;
    assert_eq!(
        carol.user, "anonymous",
        "the statement's sender, not the session's"
    );
    let tokyo = rows("Asia/Tokyo", "2025-12-31T15:00:00Z");
    assert_eq!(carol.rows(), tokyo, "{:?}", carol.rows());
    let partitions = "SET spark.sql.shuffle.partitions";
    let carol = run_in(api, "user-carol", partitions).await?;
    assert_eq!(carol.rows()[0][1], json!("7"));
    let alice = run_in(api, "user-alice", partitions).await?;
    assert_ne!(alice.rows()[0][1], json!("7"));

    let missing = Submit::sql("SELECT * FROM mydata");
    let missing = api.run("user-carol", &missing, TIME_LIMIT).await?;
    assert_eq!(missing.state, State::Failed);
    assert_eq!(missing.error_class(), Some("TABLE_OR_VIEW_NOT_FOUND"));

    let mut spark_sessions = Vec::new();
    for (user, sender) in [("user-alice", "anonymous"), ("user-carol", "carol")] {
        let session = api.session(user).await?;
        assert_eq!(
            (&*session.mode, session.user.as_str()),
            ("ISOLATED", sender)
        );
        spark_sessions.push(session.spark_session_id);
        let line = logged_once(&libra, "session created", user).await?;
        assert!(line.contains(&format!("user=\"{sender}\"")), "{line}");
    }
    assert!(!spark_sessions[0].is_empty());
    assert_ne!(spark_sessions[0], spark_sessions[1]);
    Ok(())
}

#[tokio::test]
async fn real_a_failed_session_reports_its_invalid_setting() -> Result<()> {
    let libra = isolated()?.start().await?;
    let api = &libra.api;
    // Only Spark can check the value, so the session is created, and then fails with the reason.
    let body = json!({
        "sessionId": "wrong",
        "conf": { "spark.sql.shuffle.partitions": "many" },
    });
    create_session(api, &body).await?;
    let failed = until_state(api, "wrong", SessionState::Failed).await?;
    let error = failed.error.context("no error")?.message;
    assert!(error.contains("spark.sql.shuffle.partitions"), "{error}");
    api.try_submit("other", &Submit::sql("SELECT 1"), 30)
        .await?
        .expect(&[200, 202])?;
    Ok(())
}
