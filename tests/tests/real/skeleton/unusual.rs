//! Unusual results: cells larger than a gRPC message, deeply nested types, and types of Spark's libraries.

use std::io::Write as _;

use anyhow::{Context as _, Result};
use arrow_ipc::reader::StreamReader;
use libra_tests::harness::{Libra, SharedSpark};
use serde_json::Value;

use crate::common::{coordinator, run, try_run};

/// Checks that a cell of `length` bytes arrives complete from the Spark at `remote`.
async fn check_large_cell(remote: &str, length: usize) -> Result<()> {
    let libra = Libra::on(remote).start().await?;
    let sql = format!("SELECT repeat('x', {length}) AS c");
    let statement = run(&libra.api, &sql).await?;
    let csv = libra.api.csv(&statement.job_id).await?;
    assert_eq!(csv.len(), length + "c\r\n\r\n".len());
    assert!(csv[3..length].bytes().all(|byte| byte == b'x'));
    Ok(())
}

#[tokio::test]
async fn real_a_cell_larger_than_the_grpc_message_limit_is_returned() -> Result<()> {
    let address = SharedSpark::find()?.address;
    check_large_cell(
        &format!("{address}/;grpc_max_message_size=1048576"),
        2_000_000,
    )
    .await
}

#[tokio::test]
async fn long_real_a_cell_larger_than_the_default_grpc_message_limit_is_returned() -> Result<()> {
    check_large_cell(&SharedSpark::find()?.address, 140_000_000).await
}

/// SQL for a value inside `levels` structs, arrays or maps.
fn nested(levels: usize, wrap: impl Fn(usize, String) -> String) -> String {
    (0..levels).fold("7".to_owned(), |inner, level| wrap(level, inner))
}

#[tokio::test]
async fn real_a_column_nested_50_levels_deep_is_readable_in_every_format() -> Result<()> {
    let (_spark, mut libra) = coordinator().await?;
    let structs = |_, inner| format!("named_struct('s', {inner})");
    let mixed = |level, inner| match level % 3 {
        0 => format!("named_struct('s', {inner})"),
        1 => format!("array({inner})"),
        _ => format!("map(1, {inner})"),
    };
    let mut jobs = Vec::new();
    for (sql, json) in [
        (
            nested(32, structs),
            nested(32, |_, inner| format!("{{\"s\":{inner}}}")),
        ),
        (
            nested(50, mixed),
            nested(50, |level, inner| match level % 3 {
                0 => format!("{{\"s\":{inner}}}"),
                1 => format!("[{inner}]"),
                _ => format!("[[1,{inner}]]"),
            }),
        ),
    ] {
        let statement = run(&libra.api, &format!("SELECT {sql} AS deep")).await?;
        let rows = statement.rows();
        let cell = rows.first().and_then(|row| row.first());
        assert_eq!(cell.context("no cell")?.to_string(), json);
        jobs.push((statement.job_id, json));
    }
    // The results can also be read after a restart.
    libra.stop().await?;
    libra.start().await?;
    for (job, json) in jobs {
        let (page, _) = libra.api.page(&format!("statements/{job}/result")).await?;
        assert_eq!(page.rows.values()[0][0].to_string(), json);
        let csv = libra.api.csv(&job).await?;
        assert!(csv.contains(&json.replace('"', "\"\"")), "{csv}");
        let arrow = libra.api.arrow(&job).await?;
        assert!(!arrow.is_empty());
    }
    let sql = format!("SELECT {} AS deep", nested(65, structs));
    let failed = try_run(&libra.api, &sql).await?;
    let error = failed.error.context("it did not fail")?;
    assert!(error.message.contains("at most 64 levels"), "{error:?}");
    Ok(())
}

/// Spark's reader of LIBSVM files gives ML vectors without any Python.
#[tokio::test]
async fn real_a_column_of_ml_vectors_is_shown_as_its_struct() -> Result<()> {
    let (_spark, libra) = coordinator().await?;
    // Spark skips files whose names begin with a dot.
    let mut file = tempfile::Builder::new().prefix("vectors").tempfile()?;
    writeln!(file, "1.0 1:0.5 3:2.0")?;
    let sql = format!("SELECT * FROM libsvm.`{}`", file.path().display());
    let statement = run(&libra.api, &sql).await?;
    let vector: Value = serde_json::json!({
        "type": 0, "size": 3, "indices": [0, 2], "values": [0.5, 2.0]
    });
    assert_eq!(statement.rows(), [vec![Value::from(1.0), vector]]);
    let csv = libra.api.csv(&statement.job_id).await?;
    assert!(csv.contains("[0.5,2.0]"), "{csv}");
    let arrow = libra.api.arrow(&statement.job_id).await?;
    let batches: Vec<_> = StreamReader::try_new(&arrow[..], None)?.collect();
    assert_eq!(batches.len(), 1);
    Ok(())
}
