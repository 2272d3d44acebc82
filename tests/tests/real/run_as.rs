//! Servers and batches that reach a Hadoop with Kerberos as their users.

use anyhow::Result;
use libra_tests::scenarios;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_hdfs_judges_each_user() -> Result<()> {
    scenarios::run("run-as --on local --only directories")
        .await?
        .passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_users_run_as_themselves_on_yarn_and_outlive_their_tokens() -> Result<()> {
    scenarios::run("run-as --on yarn").await?.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_users_run_as_themselves_on_standalone_and_outlive_their_tokens() -> Result<()> {
    scenarios::run("run-as --on standalone --only drivers,renewal")
        .await?
        .passed()
}
