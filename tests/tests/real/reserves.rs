//! A short query does not wait for long ones: reserves and preemption.

use anyhow::Result;
use libra_tests::harness::SparkServer;
use libra_tests::scenarios::{self, preemption::run_script};

/// Has its own Spark, because it takes all cores.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_short_query_does_not_wait_for_long_ones() -> Result<()> {
    run_script(SparkServer::builder(), "tests/real/reserves.py", &[])
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_preemption_changes_no_answer_and_ends_no_executor() -> Result<()> {
    scenarios::run("preemption --short").await?.passed()
}
