//! Cancelling statements that run and statements that wait.

use anyhow::Result;
use libra_tests::harness::{Libra, Marker, SharedSpark, State, Submit};
use libra_tests::scenarios;

use super::{TIME_LIMIT, assert_succeeded, start_coordinator};

/// The simulation checks how soon.
#[tokio::test]
async fn real_a_running_statement_is_cancelled() -> Result<()> {
    let (spark, libra) = start_coordinator().await?;
    let api = &libra.api;
    let marker = Marker::new();
    let job = api
        .submit("default", &Submit::sql(marker.sleeping(600_000)))
        .await?
        .job_id;
    spark.rest.until_running(marker, TIME_LIMIT).await?;
    let cancel = api.cancel("default", &job).await?;
    assert!(
        cancel.statement.cancel_requested_at.is_some(),
        "{:?}",
        cancel.statement
    );
    let ended = api.ended(&job, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Cancelled);
    assert!(ended.result.is_none(), "{:?}", ended.result);

    let again = api.cancel("default", &job).await?.statement;
    // The usage of the statement can arrive between the two calls.
    assert_eq!(
        (
            &again.state,
            &again.cancel_requested_at,
            &again.completed_at
        ),
        (
            &ended.state,
            &ended.cancel_requested_at,
            &ended.completed_at
        ),
        "a cancel of an ended statement changes nothing"
    );
    assert_succeeded(
        &api.run("default", &Submit::sql("SELECT 1"), TIME_LIMIT)
            .await?,
    );
    Ok(())
}

#[tokio::test]
async fn real_a_queued_statement_that_is_cancelled_never_starts() -> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.endpoint)
        .set("libra.scheduler.slots", 1)
        .start()
        .await?;
    let api = &libra.api;
    let (first, second) = (Marker::new(), Marker::new());
    let running = api
        .submit("default", &Submit::sql(first.sleeping(600_000)))
        .await?;
    let waiting = api
        .submit("default", &Submit::sql(second.sleeping(1)))
        .await?;
    assert_eq!(waiting.state, State::Queued);

    let cancelled = api.cancel("default", &waiting.job_id).await?.statement;
    assert_eq!(
        (cancelled.state, cancelled.started_at),
        (State::Cancelled, None)
    );
    api.cancel("default", &running.job_id).await?;
    assert_succeeded(
        &api.run("default", &Submit::sql("SELECT 1"), TIME_LIMIT)
            .await?,
    );
    assert_eq!(spark.rest.executions(second).await?, 0);
    assert_eq!(
        api.statement(&waiting.job_id).await?.state,
        State::Cancelled
    );
    Ok(())
}

/// The short form of `libra-chaos cancel`.
#[tokio::test]
async fn real_a_cancelled_insert_has_written_nothing() -> Result<()> {
    let spark = SharedSpark::find()?;
    let line = format!(
        "cancel --short --at-once 3 --latest-ms 2000 --spark {}",
        spark.endpoint
    );
    scenarios::run(&line).await?.passed()
}
