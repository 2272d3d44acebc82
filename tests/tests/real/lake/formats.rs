//! Users of Delta Lake and Iceberg, with authorization on. The cases are in the Python scripts of this directory.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Result, ensure};
use libra_tests::harness::{
    ADMIN_TOKEN, Lake, Libra, LibraBuilder, SparkBuilder, run_users, tokens_of_users,
};
use libra_tests::scenarios::lake::{cancel_inserts, recover_commits};
use libra_tests::scenarios::policies;

use crate::common::{TIME_LIMIT, output_of};
use crate::parameters;

const OWNERS: &str = "real/privileges/owners.py";

/// For tables of three rows, generated code costs more than it saves.
fn quick_spark(lake: &Lake) -> SparkBuilder {
    lake.spark()
        .conf("spark.sql.codegen.wholeStage", "false")
        .conf("spark.sql.codegen.factoryMode", "NO_CODEGEN")
}

fn iceberg_as_session_catalog(lake: &Lake) -> SparkBuilder {
    let extensions = "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions";
    let catalog = "org.apache.iceberg.spark.SparkSessionCatalog";
    quick_spark(lake)
        .conf("spark.sql.extensions", extensions)
        .conf("spark.sql.catalog.spark_catalog", catalog)
        .conf("spark.sql.catalog.spark_catalog.type", "hive")
        // The metastore of the tests has no tables for locks.
        .conf("spark.hadoop.iceberg.engine.hive.lock-enabled", "false")
}

/// Returns the node, and the tokens of the scripts' users.
async fn start_with_authorization(node: LibraBuilder) -> Result<(Libra, String)> {
    let node = node
        .with_logins()
        .set("libra.authorization", "on")
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    Ok((node, tokens))
}

#[tokio::test]
async fn real_access_and_write_guarantees_hold_on_delta_and_iceberg() -> Result<()> {
    let lake = Lake::start().await?;
    let mut spark = policies::with_ranger(quick_spark(&lake))?.start().await?;
    let (node, tokens) =
        start_with_authorization(Libra::on(&spark.address()).set("libra.tables.writers", "plugin"))
            .await?;
    run_users("real/lake/privileges.py", &node, &[&tokens, "short"]).await?;
    policies::check_briefly(&node, &tokens, &["parquet", "delta", "iceberg"]).await?;
    run_users(
        parameters::SCRIPT,
        &node,
        &[&tokens, "delta", "ice:iceberg"],
    )
    .await?;
    drop(node);
    policies::check_ranger(&spark, true).await?;
    let without_logins = Libra::on(&spark.address()).start().await?;
    let tables = cancel_inserts(&lake, &without_logins).await?;
    // Last, so that the new process of Spark need not warm up.
    recover_commits(&lake, &mut spark, &without_logins, &tables).await
}

#[tokio::test]
async fn long_real_operations_on_lake_tables_require_privileges() -> Result<()> {
    let lake = Lake::start().await?;
    let spark = quick_spark(&lake).start().await?;
    let (node, tokens) = start_with_authorization(Libra::on(&spark.address())).await?;
    let arguments = [tokens.as_str(), "iceberg", "parquet", "delta"];
    run_users("real/lake/privileges.py", &node, &arguments).await?;
    run_users("real/lake/flows.py", &node, &[&tokens]).await
}

#[tokio::test]
async fn long_real_privileges_are_enforced_with_iceberg_as_the_session_catalog() -> Result<()> {
    let lake = Lake::start().await?;
    let spark = iceberg_as_session_catalog(&lake).start().await?;
    let (node, tokens) = start_with_authorization(Libra::on(&spark.address())).await?;
    let arguments = [tokens.as_str(), "iceberg_in_metastore", "parquet"];
    run_users("real/lake/privileges.py", &node, &arguments).await?;
    run_users(OWNERS, &node, &[&tokens, "spark_catalog:iceberg"]).await
}

#[tokio::test]
async fn long_real_the_flight_jdbc_driver_gets_the_counts_and_rows_of_commands() -> Result<()> {
    let lake = Lake::start().await?;
    let spark = quick_spark(&lake).start().await?;
    let node = Libra::on(&spark.address()).start().await?;
    let mut java = Command::new("java");
    java.args(["--add-opens=java.base/java.nio=ALL-UNNAMED", "-cp"])
        .arg(std::env::var("LIBRA_TEST_FLIGHT_JDBC")?)
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/real/lake/FlightCommands.java"
        ))
        .arg(node.flight().to_string());
    output_of(java, 5 * TIME_LIMIT).await.map(drop)
}

async fn generate_parameters(spark: SparkBuilder, format: &str) -> Result<()> {
    let spark = spark.start().await?;
    let (node, tokens) = start_with_authorization(Libra::on(&spark.address())).await?;
    run_users(parameters::SCRIPT, &node, &[&tokens, format, "--long"]).await
}

#[tokio::test]
async fn long_real_parameters_stay_values_with_only_the_extension_of_delta() -> Result<()> {
    let lake = Lake::start().await?;
    let extension = "io.delta.sql.DeltaSparkSessionExtension";
    let spark = quick_spark(&lake).conf("spark.sql.extensions", extension);
    generate_parameters(spark, "delta").await
}

#[tokio::test]
async fn long_real_parameters_stay_values_with_only_the_extension_of_iceberg() -> Result<()> {
    let lake = Lake::start().await?;
    generate_parameters(iceberg_as_session_catalog(&lake), "ice:iceberg").await
}

#[tokio::test]
async fn long_real_lake_tables_are_shared_across_servers_and_clients() -> Result<()> {
    let lake = Lake::start().await?;
    let spark = || quick_spark(&lake).conf("spark.libra.sharedDirectory", "s3a://team/shared");
    let (one, other) = tokio::try_join!(spark().start(), spark().start())?;
    let mut of_batches: BTreeMap<_, _> = lake.spark_settings().into_iter().collect();
    of_batches.insert("spark.driver.extraClassPath".to_owned(), lake.jars.clone());
    let node = Libra::on(&format!("{},{}", one.address(), other.address()))
        .set("libra.tables.writers", "plugin")
        .set("spark.catalog.metastore", lake.metastore.uri())
        .set("spark.catalog.warehouse", "s3a://lake/warehouse")
        .set("spark.launch.master", "local[2]")
        .set("spark.launch.spark-home", std::env::var("SPARK_HOME")?)
        .set("spark.launch.config", serde_json::to_string(&of_batches)?)
        .env("SPARK_LOCAL_IP", "127.0.0.1");
    let (node, tokens) = start_with_authorization(node).await?;
    let formats = [
        &tokens,
        "spark_catalog:delta",
        "ice:iceberg",
        "spark_catalog:hive",
    ];
    run_users(OWNERS, &node, &formats).await?;
    run_users("real/lake/two_users.py", &node, &[&tokens]).await?;
    let requests = lake.store.proxy.take_requests();
    let find = |start: &str| requests.iter().find(|it| it.starts_with(start));
    ensure!(
        find("PUT /team/shared/uploads/").is_some(),
        "the shared directory has no upload"
    );
    assert_eq!(find("PUT /lake/warehouse/_libra"), None);
    run_users("real/lake/with_dbt.py", &node, &[&tokens]).await
}
