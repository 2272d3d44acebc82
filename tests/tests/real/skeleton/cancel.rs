//! Cancelling statements that run and statements that wait.

use anyhow::Result;
use libra_tests::harness::{Libra, Marker, SharedSpark, SparkServer, State, Submit, until};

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
    let libra = Libra::on(&spark.address)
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

/// Each task of a JDBC write commits its own rows. Those of a Parquet write do not.
#[tokio::test]
async fn long_real_without_the_plug_in_a_cancelled_jdbc_write_has_an_unknown_outcome() -> Result<()>
{
    let spark = SparkServer::builder().without_plugin().start().await?;
    let (node, ui) = (Libra::on(&spark.address()).start().await?, spark.rest()?);
    let api = &node.api;
    let submit =
        async |sql: String| anyhow::Ok(api.submit("default", &Submit::sql(sql)).await?.job_id);
    let database = "jdbc OPTIONS (url 'jdbc:derby:memory:db;create=true', dbtable 't')";
    for (table, source, written, rows) in [
        ("files", "parquet", "no", 1),
        ("derby", database, "unknown", 2),
    ] {
        let create = submit(format!(
            "CREATE TABLE {table} USING {source} AS SELECT 1L AS id"
        ))
        .await?;
        assert_succeeded(&api.ended(&create, TIME_LIMIT).await?);
        // The first task ends at once, and the second one sleeps.
        let sleeps = "reflect('java.lang.Thread', 'sleep', id * 600000) IS NOT NULL";
        let insert = submit(format!(
            "INSERT INTO {table} SELECT id FROM range(0, 2, 1, 2) WHERE {sleeps}"
        ))
        .await?;
        until("the first task to end", TIME_LIMIT, || {
            ui.has_partly_completed_stage()
        })
        .await?;
        api.cancel("default", &insert).await?;
        api.ended(&insert, TIME_LIMIT).await?;
        let ended = api
            .get(&format!("/api/v1/statements/{insert}"))
            .await?
            .text();
        assert!(
            ended.contains(&format!(r#""written":"{written}""#)),
            "{ended}"
        );
        let count = submit(format!(
            "SELECT assert_true(count(*) = {rows}) FROM {table}"
        ))
        .await?;
        assert_succeeded(&api.ended(&count, TIME_LIMIT).await?);
    }
    Ok(())
}
