//! Spark's driver dies and is replaced. The outcome of running statements is unknown, queued statements fail
//! because their Spark session is lost, and the session works again by itself.

use anyhow::Result;
use libra_tests::harness::{Libra, Statement, Submit};
use libra_tests::stub::engine::Settings;
use reqwest::Method;

use super::{
    TIME_LIMIT, assert_succeeded, error_class, kill_before_response, prepare, run_count,
    run_directive, sql, start, submit_directive, until_ended, until_running,
};

/// Checks that the session has a new Spark session, with the time and reason of the reset, and that only the
/// next submit reports it.
async fn check_new_session(libra: &Libra, before: String) -> Result<()> {
    let reply = libra.api.try_submit("default", &sql("rows=3"), 30).await?;
    assert_succeeded(&reply.json::<Statement>(&[200, 202])?);
    let session = libra.api.session("default").await?;
    let [reset] = session.resets.as_slice() else {
        anyhow::bail!("one reset expected: {session:?}");
    };
    assert_eq!(reset.old_spark_session_id, before);
    assert_ne!(session.spark_session_id, before);
    assert!(!reset.reason.is_empty());
    let told = reply.header("libra-session-reset");
    let told = told.and_then(|text| serde_json::from_value(text.into()).ok());
    assert_eq!(told, Some(reset.at), "{:?}", reply.headers);

    let reply = libra.api.try_submit("default", &sql("rows=3"), 30).await?;
    assert_succeeded(&reply.json::<Statement>(&[200, 202])?);
    assert_eq!(reply.header("libra-session-reset"), None, "told twice");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unfinished_statements_fail_when_the_driver_restarts() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 1).await?;
    let running = submit_directive(&libra, "hang").await?;
    until_running(&stub, &running).await?;
    let queued = submit_directive(&libra, "rows=3").await?;
    let before = libra.api.session("default").await?.spark_session_id;
    let path = format!("sessions/default/statements/{}/events", queued.job_id);
    // A stream reports only the resets after its start.
    let events = libra.api.request(Method::GET, &path).send().await?;

    stub.restart_driver();
    let lost = until_ended(&libra, &running.job_id).await?;
    assert_eq!(error_class(&lost), "LIBRA_OUTCOME_UNKNOWN");
    let waited = until_ended(&libra, &queued.job_id).await?;
    assert_eq!(error_class(&waited), "LIBRA_SESSION_RESET");
    check_new_session(&libra, before).await?;
    let events = events.text().await?;
    assert!(events.contains("event: session-reset"), "{events}");
    assert!(events.contains("event: end"), "{events}");
    assert_eq!(
        (
            run_count(&stub, &running.code),
            run_count(&stub, &queued.code)
        ),
        (1, 0)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_driver_restart_is_detected_even_if_the_coordinator_was_down() -> Result<()> {
    let (stub, mut libra) = prepare(Settings::default(), 1).await?;
    let running = kill_before_response(&stub, &mut libra, "hang").await?;
    stub.restart_driver();
    libra.start().await?;
    let lost = until_ended(&libra, &running.job).await?;
    assert_eq!(error_class(&lost), "LIBRA_OUTCOME_UNKNOWN");
    let session = libra.api.session("default").await?;
    let old = session
        .resets
        .first()
        .map(|r| r.old_spark_session_id.clone());
    assert!(old.is_some() && old == lost.spark_session_id, "{session:?}");
    check_new_session(&libra, old.unwrap_or_default()).await?;
    assert_eq!(run_count(&stub, &running.code), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_statement_after_a_driver_restart_fails_with_session_reset() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 2).await?;
    let first = run_directive(&libra, "rows=3").await?;
    stub.restart_driver();
    let lost = libra
        .api
        .run("default", &Submit::sql("SELECT 1"), TIME_LIMIT)
        .await?;
    assert_eq!(
        error_class(&lost),
        "LIBRA_SESSION_RESET",
        "it was never sent"
    );
    assert_eq!(run_count(&stub, &lost.code), 0);
    check_new_session(&libra, first.spark_session_id.unwrap_or_default()).await
}
