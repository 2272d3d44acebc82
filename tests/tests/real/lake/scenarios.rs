//! The short forms of `libra-chaos lake`, and of other scenarios with `--lake`.

use anyhow::{Result, ensure};
use libra_tests::rng::seed;
use libra_tests::scenarios::run;

use crate::compare::passes;

#[tokio::test]
async fn long_real_s3a_commits_stay_correct_under_faults() -> Result<()> {
    passes("lake", seed()).await
}

#[tokio::test]
async fn long_real_writes_survive_the_loss_of_their_server() -> Result<()> {
    passes("lost-writes", seed()).await
}

async fn finds_doubled_rows(options: &str) -> Result<()> {
    let report = run(&format!("lost-writes --short {options}")).await?;
    ensure!(report.to_string().contains("has doubled rows"), "{report}");
    Ok(())
}

#[tokio::test]
async fn long_real_disabling_the_write_gate_causes_duplicate_rows() -> Result<()> {
    finds_doubled_rows("--safety-off write-gate --only ^attack_1_").await
}

#[tokio::test]
async fn long_real_disabling_the_commit_barrier_duplicates_a_late_commit() -> Result<()> {
    finds_doubled_rows("--safety-off commit-barrier --only ^attack_15_").await
}

#[tokio::test]
async fn long_real_pairs_of_statements_have_a_serial_order() -> Result<()> {
    passes("serial-order", seed()).await
}

#[tokio::test]
async fn long_real_the_checker_of_serial_order_finds_a_lost_row_and_an_undone_owner() -> Result<()>
{
    let pairs = "(parquet|iceberg):.compaction.beside.append|REPLACE.beside.OWNER";
    let line = format!("serial-order --without-fixes --only {pairs}");
    passes(&line, seed()).await
}

#[tokio::test]
async fn long_real_random_statements_on_s3a_are_no_worse_than_on_plain_spark() -> Result<()> {
    passes("compare --lake --count 8", seed()).await
}

#[tokio::test]
async fn long_real_failed_commits_on_s3a_report_what_they_wrote() -> Result<()> {
    passes("commits --lake --count 8", seed()).await
}

#[tokio::test]
async fn long_real_random_statements_on_the_azure_emulator_are_no_worse_than_on_plain_spark()
-> Result<()> {
    passes("compare --lake --emulator azure --count 8", seed()).await
}

#[tokio::test]
async fn long_real_failed_commits_on_the_azure_emulator_report_what_they_wrote() -> Result<()> {
    passes("commits --lake --emulator azure --count 8", seed()).await
}

#[tokio::test]
async fn long_real_random_statements_on_the_google_emulator_are_no_worse_than_on_plain_spark()
-> Result<()> {
    passes("compare --lake --emulator google --count 8", seed()).await
}

#[tokio::test]
async fn long_real_failed_commits_on_the_google_emulator_report_what_they_wrote() -> Result<()> {
    passes("commits --lake --emulator google --count 8", seed()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_server_is_replaced_during_long_writes_to_delta() -> Result<()> {
    passes("server-groups --lake --steps long-writes,end", seed()).await
}

#[tokio::test]
async fn long_real_a_restarted_streaming_query_writes_each_row_to_delta_once() -> Result<()> {
    passes("restarts", seed()).await
}

#[tokio::test]
async fn long_real_policies_are_enforced_for_handwritten_queries_on_lake_tables() -> Result<()> {
    passes("policies --lake --only cases", seed()).await
}

#[tokio::test]
async fn long_real_policies_are_enforced_for_random_queries_on_lake_tables() -> Result<()> {
    passes("policies --lake --only generator,ranger", seed()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_all_features_together_survive_kills_and_pauses() -> Result<()> {
    passes("soak", seed()).await
}
