//! Spark servers come and go with the load.

use anyhow::{Result, ensure};
use libra_tests::harness::{ADMIN_TOKEN, Metastore};
use libra_tests::scenarios::{self, server_groups::script_for};

use crate::privileges::launching_node_on;

/// The servers run in local mode, which is much cheaper than the scenario's Standalone cluster.
#[tokio::test]
async fn real_sessions_of_all_ports_survive_scaling_to_zero() -> Result<()> {
    let metastore = Metastore::start().await?;
    let node = launching_node_on(&metastore)?
        .with_logins()
        .without_authorization()
        .start()
        .await?;
    let mut script = script_for(&node, ADMIN_TOKEN).await?;
    script.args(["scale-to-zero", "end", "--warehouse"]);
    ensure!(script.arg(metastore.warehouse()).status().await?.success());
    Ok(())
}

async fn run_steps(steps: &str) -> Result<()> {
    scenarios::run(&format!("server-groups --short --steps {steps},end"))
        .await?
        .passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_server_group_keeps_serving_while_its_servers_change() -> Result<()> {
    run_steps("day,replacement,killed-driver").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_clients_survive_a_failed_or_slow_server_start() -> Result<()> {
    run_steps("cache,bad-settings,slow-start").await
}
