//! When the equal call of an agent runs again, with a stub instead of Spark.

use anyhow::Result;
use libra_tests::harness::{Libra, until};
use libra_tests::scene::TIME_LIMIT;
use libra_tests::stub::engine::Settings;
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::server::StubSpark;
use serde_json::{Value, json};
use tonic::Code;

/// Calls `execute`, waits for its statement, and returns the last answer.
async fn execute(libra: &Libra, sql: &str) -> Result<String> {
    let mut params = json!({"name": "execute", "arguments": {"sql": sql}});
    loop {
        let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let request = libra
            .api
            .request(reqwest::Method::POST, "/mcp")
            .json(&message);
        let answer: Value = libra.api.send(request).await?.json(&[200])?;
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
async fn a_write_that_spark_never_got_simply_runs_again() -> Result<()> {
    const INSERT: &str = "/* stub: writes=1 */ INSERT INTO t VALUES (1)";
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string()).set("libra.mcp", "write");
    let libra = libra.start().await?;
    execute(&libra, "/* stub: writes=0 */ CREATE TABLE t (id INT)").await?;
    spark.faults().add(Fault {
        method: Method::ExecutePlan,
        delay_ms: 0,
        lose: Lose::Refused(Code::Unauthenticated as i32),
        cut_after: None,
        times: u32::MAX,
    });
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
async fn a_call_whose_answer_was_lost_stays_a_retry_after_another_write() -> Result<()> {
    const INSERT: &str = "/* stub: writes=1 delay_ms=3000 */ INSERT INTO t VALUES (1)";
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string()).set("libra.mcp", "write");
    let libra = libra.start().await?;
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
    let ended: Value = libra
        .api
        .get("/api/v1/statements/job-1?wait=30")
        .await?
        .json(&[200])?;
    assert_eq!(ended["state"], "succeeded");
    execute(&libra, "/* stub: writes=1 */ INSERT INTO t VALUES (2)").await?;
    let retry = execute(&libra, INSERT).await?;
    assert!(retry.starts_with("not run again") && runs() == 1, "{retry}");
    Ok(())
}
