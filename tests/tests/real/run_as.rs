//! Servers and batches that reach a Hadoop with Kerberos as their users.

use anyhow::Result;
use libra_tests::scenarios;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_hdfs_enforces_the_permissions_of_each_user() -> Result<()> {
    scenarios::run("run-as --on local --only directories")
        .await?
        .passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_impersonation_on_yarn_continues_after_tokens_expire() -> Result<()> {
    scenarios::run("run-as --on yarn").await?.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_impersonation_on_standalone_continues_after_tokens_expire() -> Result<()> {
    scenarios::run("run-as --on standalone --only drivers,renewal")
        .await?
        .passed()
}
