//! Agents use a real Spark through `/mcp`. The tests of rights try each kind of statement as a `query`.

use anyhow::{Context as _, Result};
use libra_tests::harness::{Libra, SparkServer, run_users, tokens_of_users};
use libra_tests::scenarios;

use crate::rights::{ADMIN_TOKEN, run_with_rights, with_logins};

const SCRIPT: &str = "real/mcp/tools.py";

#[tokio::test]
async fn real_the_tools_of_two_agents_cut_page_refuse_and_write_once() -> Result<()> {
    let spark = SparkServer::builder().with_plugin().start().await?;
    let node = Libra::on(&spark.address()).set("libra.mcp", "write");
    run_with_rights(
        node,
        SCRIPT,
        &[
            "rights",
            "cuts",
            "long_texts",
            "arguments",
            "secrets",
            "errors",
            "repeats",
            "meant_repeats",
            "limits",
        ],
    )
    .await
    .map(drop)
}

#[tokio::test]
async fn long_real_agents_work_on_servers_of_their_own() -> Result<()> {
    let node = Libra::on("sc://127.0.0.1:1")
        .set("libra.session.mode", "ISOLATED")
        .set("libra.mcp", "write")
        .set("spark.launch.master", "local[2]")
        .set(
            "spark.launch.spark-home",
            std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?,
        )
        .env("SPARK_LOCAL_IP", "127.0.0.1");
    run_with_rights(node, SCRIPT, &["repeats"]).await.map(drop)
}

#[tokio::test]
async fn long_real_no_query_runs_without_the_plug_in() -> Result<()> {
    let spark = SparkServer::builder().start().await?;
    let node = with_logins(Libra::on(&spark.address())).start().await?;
    run_users(
        SCRIPT,
        &node,
        &[
            &tokens_of_users(&node, ADMIN_TOKEN).await?,
            "without_plugin",
        ],
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_five_clients_outlive_their_coordinator() -> Result<()> {
    scenarios::run("mcp --short").await?.passed()
}
