//! The short forms of `libra-chaos lake`, and of other scenarios with `--lake`.

use anyhow::Result;
use libra_tests::scenarios::run;

#[expect(clippy::print_stdout, reason = "the report has what was measured")]
async fn passes(line: &str) -> Result<()> {
    let report = run(&format!(
        "{line} --short --seed {}",
        crate::compare::seed()?
    ))
    .await?;
    println!("{report}");
    report.passed()
}

#[tokio::test]
async fn real_writes_cost_few_requests_stay_in_their_table_and_are_safe_with_the_magic_committer()
-> Result<()> {
    passes("lake --only requests,committers").await
}

#[tokio::test]
async fn real_a_cancelled_write_has_no_rows_and_a_succeeded_one_all() -> Result<()> {
    passes("lake --only cancels").await
}

#[tokio::test]
async fn real_two_servers_and_a_batch_lose_no_commit() -> Result<()> {
    passes("lake --only pairs").await
}

#[tokio::test]
async fn real_no_table_has_the_rows_of_two_overwrites() -> Result<()> {
    passes("lake --only locks").await
}

#[tokio::test]
async fn real_random_statements_on_an_object_store_are_no_worse_than_on_plain_spark() -> Result<()>
{
    passes("compare --lake").await
}

#[tokio::test]
async fn real_a_failed_commit_on_an_object_store_says_what_it_has_written() -> Result<()> {
    passes("commits --lake").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_server_is_replaced_during_long_writes_to_delta() -> Result<()> {
    passes("server-groups --lake --steps long-writes,end").await
}
