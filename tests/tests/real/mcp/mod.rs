//! Agents use a real Spark through `/mcp`. The tests of privileges try each kind of statement as a `query`.

use anyhow::Result;
use libra_tests::harness::{BorrowedSpark, Libra, Metastore, SparkServer};
use libra_tests::scenarios;

use crate::privileges::{launching_node_on, run_with_authorization, run_with_logins};

const SCRIPT: &str = "real/mcp/tools.py";

#[tokio::test]
async fn real_mcp_tools_work_with_authorization_on() -> Result<()> {
    let spark = BorrowedSpark::take()?;
    let node = Libra::on(&spark.address).set("libra.mcp", "write");
    run_with_authorization(node, SCRIPT, &[]).await.map(drop)
}

#[tokio::test]
async fn long_real_agents_work_on_exclusive_servers() -> Result<()> {
    let metastore = Metastore::start().await?;
    let node = launching_node_on(&metastore)?
        .set("libra.session.mode", "ISOLATED")
        .set("libra.mcp", "write");
    run_with_authorization(node, SCRIPT, &["repeats"])
        .await
        .map(drop)
}

#[tokio::test]
async fn long_real_no_query_runs_without_the_plug_in() -> Result<()> {
    let spark = SparkServer::builder().start().await?;
    let node = Libra::on(&spark.address()).set("spark.require-plugin", false);
    run_with_logins(node, SCRIPT, &["without_plugin"]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_five_clients_continue_after_their_coordinator_is_killed() -> Result<()> {
    scenarios::run("mcp --short").await?.passed()
}
