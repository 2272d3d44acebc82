//! A short query does not wait for long ones: reservations and preemption.

use anyhow::Result;
use libra_tests::harness::BorrowedSpark;
use libra_tests::scenarios::{self, preemption::run_script_on};

async fn check_reservations(form: &str) -> Result<()> {
    let (spark, arguments) = (BorrowedSpark::take()?, [form.to_owned()]);
    run_script_on(&spark.address, "tests/real/reservations.py", &arguments).await?;
    Ok(())
}

#[tokio::test]
async fn real_a_short_query_does_not_wait_for_long_ones() -> Result<()> {
    check_reservations("--short").await
}

#[tokio::test]
async fn long_real_reservations_hold_against_barrier_stages_and_long_statements() -> Result<()> {
    check_reservations("--long").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_preemption_does_not_change_query_results() -> Result<()> {
    scenarios::run("preemption --short").await?.passed()
}
