//! Rights on tables, checked inside a real Spark.

use anyhow::{Context, Result};
use libra_tests::harness::{Libra, LibraBuilder, SparkServer, run_users, tokens_of_users};

const ADMIN_TOKEN: &str = "a-token-of-the-operators-choice";

/// Runs a script of this folder on a Spark of its own, because the rights hold for the whole server.
async fn check(script: &str, arguments: &[&str]) -> Result<()> {
    let spark = SparkServer::builder().with_plugin().runs_python();
    let spark = spark.start().await?;
    run_with_rights(Libra::on(&spark.endpoint()), script, arguments).await
}

async fn run_with_rights(node: LibraBuilder, script: &str, arguments: &[&str]) -> Result<()> {
    let node = node
        .set("libra.security.authentication", "token")
        .set("libra.rights", "on")
        .set("libra.security.roles.admin.users", "admins")
        .set("libra.bootstrap-token", ADMIN_TOKEN);
    let node = node.start().await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    run_users(script, &node, &[&[tokens.as_str()], arguments].concat()).await
}

#[tokio::test]
async fn real_each_kind_of_statement_needs_its_right() -> Result<()> {
    check("real_rights/kinds.py", &["spark"]).await
}

#[tokio::test]
async fn real_rights_hold_through_all_ports() -> Result<()> {
    check("real_rights/ports.py", &["5"]).await
}

#[tokio::test]
async fn long_real_rights_hold_for_200_revocations_and_2000_reported_statements() -> Result<()> {
    check("real_rights/ports.py", &["200"]).await
}

#[tokio::test]
async fn long_real_rights_hold_in_applications_of_sessions() -> Result<()> {
    let home = std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?;
    let node = Libra::on("sc://127.0.0.1:1")
        .set("libra.session.mode", "ISOLATED")
        .set("spark.launch.master", "local[2]")
        .set("spark.launch.spark-home", home)
        .set("spark.launch.standby", 0)
        .env("SPARK_LOCAL_IP", "127.0.0.1");
    run_with_rights(node, "real_rights/application.py", &[]).await
}
