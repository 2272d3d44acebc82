//! Servers that Spark's cluster cannot start yet, and servers that it refuses.

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Libra, SessionState, Standalone, Submit, until_some};
use libra_tests::scene::NOWHERE;
use serde_json::json;

use crate::common::{TIME_LIMIT, close_session, create_session};

const FALLBACK: &str = "so the server is launched with spark-submit";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_failed_launch_reports_why_spark_rejected_its_settings() -> Result<()> {
    let spark = Standalone::start(4, 4).await?;
    let log = wait_and_fail(&spark).await?;
    ensure!(!log.contains(FALLBACK), "{log}");
    // Nothing listens on this port, as with a master that has no REST API.
    let log = wait_and_fail(&spark.submit_through(1)).await?;
    ensure!(log.contains(FALLBACK), "{log}");
    Ok(())
}

/// Returns the log of the coordinator.
async fn wait_and_fail(spark: &Standalone) -> Result<String> {
    let libra = spark.configure_node(Libra::on(NOWHERE)).start().await?;
    // No worker has this much memory.
    let large = json!({"sessionId": "large", "conf": {"spark.driver.memory": "100g"}});
    create_session(&libra.api, &large).await?;
    let queued = libra.api.submit("large", &Submit::sql("SELECT 1")).await?;
    let waits_for = until_some("the session to say that it waits", TIME_LIMIT, || async {
        let shown = libra.api.server_of("large").await?;
        Ok(shown["waitsFor"].as_str().map(str::to_owned))
    })
    .await?;
    ensure!(waits_for.contains("worker"), "{waits_for}");

    let wrong = json!({"sessionId": "wrong", "conf": {"spark.executor.memory": "a lot"}});
    create_session(&libra.api, &wrong).await?;
    let failed = until_some("the session to fail", TIME_LIMIT, || async {
        let session = libra.api.session("wrong").await?;
        Ok((session.state == SessionState::Failed).then_some(session))
    })
    .await?;
    let error = failed.error.context("no reason")?;
    ensure!(
        error.message.contains("spark.executor.memory is `a lot`"),
        "{}",
        error.message
    );

    // A waiting driver does not start after its session has closed.
    close_session(&libra.api, "large").await?;
    libra.api.ended(&queued.job_id, TIME_LIMIT).await?;
    spark.until_empty(TIME_LIMIT).await?;
    libra.log()
}
