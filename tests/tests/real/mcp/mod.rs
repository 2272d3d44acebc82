//! Agents use a real Spark through `/mcp`. The tests of privileges try each kind of statement as a `query`.

use anyhow::Result;
use libra_tests::harness::{BorrowedSpark, Libra, SparkServer};
use libra_tests::scenarios;

use crate::privileges::{launching_node, run_with_logins, run_with_authorization};

const SCRIPT: &str = "real/mcp/tools.py";

#[tokio::test]
async fn real_the_tools_of_two_agents_cut_page_refuse_and_write_once() -> Result<()> {
    let spark = BorrowedSpark::take()?;
    let node = Libra::on(&spark.address).set("libra.mcp", "write");
    run_with_authorization(node, SCRIPT, &[]).await.map(drop)
}

#[tokio::test]
async fn long_real_agents_work_on_servers_of_their_own() -> Result<()> {
    let node = launching_node()?
        .set("libra.session.mode", "ISOLATED")
        .set("libra.mcp", "write");
    run_with_authorization(node, SCRIPT, &["repeats"]).await.map(drop)
}

#[tokio::test]
async fn long_real_no_query_runs_without_the_plug_in() -> Result<()> {
    let spark = SparkServer::builder().start().await?;
    run_with_logins(Libra::on(&spark.address()), SCRIPT, &["without_plugin"]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_five_clients_outlive_their_coordinator() -> Result<()> {
    scenarios::run("mcp --short").await?.passed()
}
