//! Clients that wait for a slot, or for the lock of a table.

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, Marker, SharedSpark, State, WaitReason, until};
use serde_json::json;

use super::clients::{Notebook, first_id};
use super::{FOR_EVER_MS, occupy_slot, statement_with};
use crate::common::{TIME_LIMIT, begin, coordinator};

/// Fails unless the running cell ends with the error of a cancelled operation.
async fn check_cancelled(notebook: &mut Notebook) -> Result<()> {
    let error = notebook.error().await?;
    let class = error.class.as_deref();
    ensure!(class == Some("OPERATION_CANCELED"), "{}", error.message);
    Ok(())
}

#[tokio::test]
async fn real_a_query_can_be_cancelled_while_it_waits_for_a_slot() -> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address)
        .set("libra.scheduler.slots", 1)
        .set("libra.scheduler.express-slots", 0)
        .start()
        .await?;
    let api = &libra.api;
    let mut notebook = Notebook::at(&libra, "")?;
    let first = occupy_slot(api).await?;

    let waiting = Marker::new();
    notebook.begin(&first_id(&waiting.sleeping(0))).await?;
    let queued = statement_with(api, waiting, |it| it.state == State::Queued).await?;
    let reason = queued.waiting_for.map(|it| it.reason);
    assert_eq!(reason, Some(WaitReason::Slot));
    api.cancel(&queued.session_id, &queued.job_id).await?;
    check_cancelled(&mut notebook).await?;

    let next = Marker::new();
    notebook.begin(&first_id(&next.sleeping(0))).await?;
    statement_with(api, next, |it| it.state == State::Queued).await?;
    api.cancel("default", &first).await?;
    assert_eq!(notebook.value().await?, json!(next.number()));

    let running = Marker::new();
    notebook
        .begin(&first_id(&running.sleeping(FOR_EVER_MS)))
        .await?;
    spark.rest.until_running(running, TIME_LIMIT).await?;
    let statement = statement_with(api, running, |it| it.state == State::Running).await?;
    api.cancel(&statement.session_id, &statement.job_id).await?;
    check_cancelled(&mut notebook).await?;
    // The query never ran.
    spark.rest.ran(waiting, 0).await
}

#[tokio::test]
async fn real_a_client_waits_when_the_queue_is_full() -> Result<()> {
    const REFUSED: &str = r#"libra_limit_rejections_total{limit="libra.scheduler.max-queued"}"#;
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address)
        .set("libra.scheduler.slots", 1)
        .set("libra.scheduler.express-slots", 0)
        .set("libra.scheduler.max-queued", 1)
        .start()
        .await?;
    let api = &libra.api;
    let running = occupy_slot(api).await?;
    let queued = begin(api, "SELECT 1").await?;
    let mut notebook = Notebook::at(&libra, "")?;
    let marker = Marker::new();
    notebook.begin(&first_id(&marker.sleeping(0))).await?;
    until("the query to be refused", TIME_LIMIT, || async {
        let metrics = api.get("/actuator/prometheus").await?.text();
        let refused = metrics.lines().find_map(|line| line.strip_prefix(REFUSED));
        Ok(refused.is_some_and(|times| times.trim() != "0"))
    })
    .await?;
    for job in [queued, running] {
        api.cancel("default", &job).await?;
    }
    assert_eq!(notebook.value().await?, json!(marker.number()));
    Ok(())
}

#[tokio::test]
async fn real_a_statement_that_waits_for_a_table_can_be_cancelled() -> Result<()> {
    let (spark, libra) = coordinator().await?;
    let (api, marker) = (&libra.api, Marker::new());
    let create = |query: &str| format!("CREATE TABLE waiting_{marker} AS {query}");
    let first = begin(api, &create(&marker.sleeping(600_000))).await?;
    spark.rest.until_running(marker, TIME_LIMIT).await?;

    let second = begin(api, &create("SELECT 1 AS id")).await?;
    api.cancel("default", &second).await?;

    assert_eq!(
        api.ended(&second, TIME_LIMIT).await?.state,
        State::Cancelled
    );
    assert_eq!(api.statement(&first).await?.state, State::Running);
    api.cancel("default", &first).await?;
    assert_eq!(api.ended(&first, TIME_LIMIT).await?.state, State::Cancelled);
    Ok(())
}
