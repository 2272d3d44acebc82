//! Unmodified clients of HiveServer2's Thrift protocol, on a real Spark.

mod lost_coordinator;

use anyhow::Result;
use libra_tests::harness::{
    ADMIN_TOKEN, Certificates, Directory, HiveDriver, Libra, SharedSpark, SparkServer, run_users,
    tokens_of_users,
};
use libra_tests::scenarios;

use crate::privileges::launching_node;

#[tokio::test]
async fn real_two_users_work_over_all_transports() -> Result<()> {
    let certificates = Certificates::new(&[]).await?;
    let mut node = Libra::on(&SharedSpark::find()?.address)
        .with_logins()
        .without_authorization()
        .set("libra.tls.optional", true)
        .set("libra.security.proxy-users.hue.users", "*")
        .set("libra.results.max-rows", 5_000);
    for (key, value) in certificates.of_node(1) {
        node = node.env(key, &value);
    }
    let node = node.start().await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    let ca = certificates.file("node-ca").display().to_string();
    run_users(
        "real/thrift/protocol.py",
        &node,
        &[&tokens, &node.thrift().to_string(), &ca],
    )
    .await
}

#[tokio::test]
async fn long_real_clients_get_the_same_results_as_from_sparks_thrift_server() -> Result<()> {
    let spark = || {
        SparkServer::builder()
            .conf("spark.sql.catalogImplementation", "hive")
            .conf("spark.sql.session.timeZone", "Asia/Kolkata")
            .conf("spark.sql.catalog.unusable", "org.example.Missing")
            .conf("spark.sql.timeType.enabled", "true")
            .conf(
                "spark.sql.catalog.other",
                "org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog",
            )
            .conf(
                "spark.sql.catalog.other.url",
                "jdbc:derby:memory:other;create=true",
            )
    };
    let (spark, peer, directory) = tokio::try_join!(
        spark().with_plugin().start(),
        spark().thrift_server().start(),
        Directory::start()
    )?;
    let mut node = Libra::on(&spark.address())
        .with_logins()
        .set("libra.authorization", "on");
    for (key, value) in directory.settings() {
        node = node.set(key, value);
    }
    let node = node.start().await?;
    let arguments = [
        tokens_of_users(&node, ADMIN_TOKEN).await?,
        node.thrift().to_string(),
        peer.port().to_string(),
        HiveDriver::Hive2.class_path()?,
        HiveDriver::Hive4.class_path()?,
    ];
    run_users(
        "real/thrift/beside_peer.py",
        &node,
        &arguments.each_ref().map(String::as_str),
    )
    .await
}

#[tokio::test]
async fn long_real_the_sessions_of_a_user_share_a_server() -> Result<()> {
    let node = launching_node()?
        .with_logins()
        .without_authorization()
        .set("libra.session.mode", "ISOLATED")
        .set("libra.session.max-sessions", 4)
        .set("libra.session.timeout-minutes", 1.5)
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    run_users(
        "real/thrift/exclusive_server.py",
        &node,
        &[&tokens, &node.thrift().to_string()],
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_jdbc_statements_run_exactly_once_despite_faults() -> Result<()> {
    scenarios::run("thrift --short").await?.passed()
}
