//! Spark servers come and go with the load.

use anyhow::Result;
use libra_tests::scenarios;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_sessions_outlive_a_night_without_servers() -> Result<()> {
    scenarios::run("server-groups --short").await?.passed()
}
