//! Spark's rows and errors, as a REST client gets them.

use std::io::Cursor;

use anyhow::{Context, Result};
use arrow_ipc::reader::StreamReader;
use libra_tests::harness::{State, Statement};
use serde_json::json;

use crate::common::{coordinator, run, try_run};

#[tokio::test]
async fn real_every_result_format_contains_all_rows() -> Result<()> {
    let (_spark, libra) = coordinator().await?;
    let api = &libra.api;
    let statement = run(
        api,
        "SELECT id, concat('row-', id) AS name FROM range(10000)",
    )
    .await?;
    let (job, result) = (
        &statement.job_id,
        statement.result.as_ref().context("no result")?,
    );
    assert_eq!((result.row_count, result.truncated), (10_000, false));
    assert_eq!((statement.rows().len(), result.next), (1000, Some(1000)));
    let without_rows = api.get(&format!("statements/{job}?rows=0")).await?;
    assert!(without_rows.json::<Statement>(&[200])?.rows().is_empty());

    let pages = api.pages(job, 1000).await?;
    assert_eq!(pages.len(), 10);
    for (first, (page, _)) in (0_u64..).step_by(1000).zip(&pages) {
        assert_eq!((page.offset, page.row_count), (first, 10_000));
        let rows = (first..first + 1000).map(|id| vec![json!(id), json!(format!("row-{id}"))]);
        assert_eq!(page.rows.values(), rows.collect::<Vec<_>>());
    }

    let arrow = api.arrow(job).await?;
    let mut stream = Cursor::new(&arrow[..]);
    let batches = StreamReader::try_new(&mut stream, None)?.collect::<Result<Vec<_>, _>>()?;
    let rows: usize = batches.iter().map(|batch| batch.num_rows()).sum();
    assert_eq!((rows, stream.position()), (10_000, arrow.len() as u64));
    assert_eq!(api.csv(job).await?.matches("\r\n").count(), 10_001);
    Ok(())
}

/// The tests of the Spark client have more kinds of errors.
#[tokio::test]
async fn real_a_failed_statement_includes_the_error_details_from_spark() -> Result<()> {
    let (_spark, libra) = coordinator().await?;
    let statement = try_run(&libra.api, "SELECT 1 / id FROM range(3)").await?;
    assert_eq!(statement.state, State::Failed);
    assert!(statement.result.is_none(), "{statement:?}");
    let error = statement.error.context("no error")?;
    assert_eq!(error.error_class, "DIVIDE_BY_ZERO");
    assert_eq!(error.sql_state, "22012");
    assert!(error.message.contains("Division by zero"), "{error:?}");
    let context = serde_json::to_string(&error.query_context)?;
    assert!(context.contains("1 / id"), "{context}");
    run(&libra.api, "SELECT 1").await.map(drop)
}
