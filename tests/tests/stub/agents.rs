//! When the equal call of an agent runs again, with a stub instead of Spark.

use anyhow::Result;
use libra_tests::harness::{Libra, until};
use libra_tests::scene::TIME_LIMIT;
use libra_tests::stub::faults::{Fault, Lose, Method};
use serde_json::json;
use tonic::Code;

use crate::support::{Client, one_node};

/// Calls `execute`, waits for its statement, and returns the last answer.
async fn execute(libra: &Libra, sql: &str) -> Result<String> {
    let mut params = json!({"name": "execute", "arguments": {"sql": sql}});
    loop {
        let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let answer = Client::new(&libra.api)
            .json(&format!("POST /mcp {message}"))
            .await?;
        let text = answer["result"]["content"][0]["text"]
            .as_str()
            .unwrap_or_default();
        match text
            .split_once(" is ")
            .filter(|(job, _)| !job.contains(' '))
        {
            Some((job, _)) => params = json!({"name": "result", "arguments": {"jobId": job}}),
            None => return Ok(text.to_owned()),
        }
    }
}

#[tokio::test]
async fn a_retried_write_runs_if_the_first_attempt_never_reached_spark() -> Result<()> {
    const INSERT: &str = "/* stub: writes=1 */ INSERT INTO t VALUES (1)";
    let (spark, libra) = one_node(&[("libra.mcp", "write")]).await?;
    execute(&libra, "/* stub: writes=0 */ CREATE TABLE t (id INT)").await?;
    spark.faults().add(Fault::losing(
        Method::ExecutePlan,
        Lose::Refused(Code::Unauthenticated as i32),
        u32::MAX,
    ));
    let failed = execute(&libra, INSERT).await?;
    assert!(
        failed.contains("LIBRA_SPARK_UNREACHABLE") && failed.contains("written: no"),
        "{failed}"
    );
    spark.faults().clear();
    let second = execute(&libra, INSERT).await?;
    assert!(second.starts_with("job-3 succeeded"), "{second}");
    let third = execute(&libra, INSERT).await?;
    assert!(third.starts_with("not run again"), "{third}");
    Ok(())
}

#[tokio::test]
async fn a_retried_write_is_deduplicated_even_after_another_write() -> Result<()> {
    const INSERT: &str = "/* stub: writes=1 delay_ms=3000 */ INSERT INTO t VALUES (1)";
    let (spark, libra) = one_node(&[("libra.mcp", "write")]).await?;
    let runs = || {
        spark
            .executions()
            .iter()
            .filter(|it| it.code == INSERT)
            .count()
    };
    // Dropping the call closes its connection.
    tokio::select! {
        answer = execute(&libra, INSERT) => panic!("answered too early: {answer:?}"),
        started = until("the write to start", TIME_LIMIT, || async { Ok(runs() == 1) }) => started?,
    }
    crate::assert_succeeded(&libra.api.ended("job-1", TIME_LIMIT).await?);
    execute(&libra, "/* stub: writes=1 */ INSERT INTO t VALUES (2)").await?;
    let retry = execute(&libra, INSERT).await?;
    assert!(retry.starts_with("not run again") && runs() == 1, "{retry}");
    Ok(())
}

#[tokio::test]
async fn a_disconnect_cancels_only_the_statement_that_its_call_has_submitted() -> Result<()> {
    let (_spark, libra) = one_node(&[("libra.mcp", "write")]).await?;
    let insert = |value: u8| {
        let sql = format!("/* stub: hang */ INSERT INTO t VALUES ({value})");
        json!({"name": "execute", "arguments": {"sql": sql}})
    };
    let result = json!({"name": "result", "arguments": {"jobId": "job-1", "waitSeconds": 40}});
    for (revision, params) in [
        ("2025-11-25", insert(1)),
        ("2026-07-28", result),
        ("2026-07-28", insert(1)),
        ("2026-07-28", insert(2)),
    ] {
        let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let call =
            format!("POST /mcp accept:text/event-stream mcp-protocol-version:{revision} {message}");
        // This reads only the head of the response, and then closes the connection.
        assert_eq!(Client::new(&libra.api).status(&call).await?, 200);
    }
    let client = Client::new(&libra.api);
    let is_cancelled = async |job: &str| {
        let statement = client.get(&format!("/api/v1/statements/{job}")).await?;
        anyhow::Ok(statement["cancelRequestedAt"].is_string())
    };
    until("the cancellation", TIME_LIMIT, || is_cancelled("job-2")).await?;
    assert!(!is_cancelled("job-1").await?);
    Ok(())
}
