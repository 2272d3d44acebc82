//! Tables of Apache Iceberg, which two users write and read through all ports.
//!
//! Needs what `tests/run slow iceberg` provides: `SPARK_HOME` of a Spark that Iceberg runs on, `LIBRA_TEST_ICEBERG` with
//! the jar, `LIBRA_TEST_CLIENTS` and the built binary `libra`.

use anyhow::{Context, Result};
use libra_tests::harness::{Libra, SparkServer, run_users, tokens_of_users};

const ADMIN_TOKEN: &str = "a-token-of-the-operators-choice";
const EXTENSIONS: &str = "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions";

#[tokio::test]
async fn real_two_users_share_iceberg_tables() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let jar = std::env::var("LIBRA_TEST_ICEBERG")
        .context("LIBRA_TEST_ICEBERG is not set: run `tests/run slow iceberg`")?;
    let warehouse = folder.path().join("warehouse").display().to_string();
    let spark = SparkServer::builder()
        .with_plugin()
        .conf("spark.jars", &jar)
        .conf("spark.sql.extensions", EXTENSIONS)
        .conf(
            "spark.sql.catalog.ice",
            "org.apache.iceberg.spark.SparkCatalog",
        )
        .conf("spark.sql.catalog.ice.type", "hadoop")
        .conf("spark.sql.catalog.ice.warehouse", &warehouse);
    let spark = spark.start().await?;
    let libra = Libra::on(&spark.endpoint()).start().await?;

    run_users("real/lake/two_users.py", &libra, &[]).await?;

    // The same Spark now checks rights.
    drop(libra);
    let node = Libra::on(&spark.endpoint())
        .set("libra.security.authentication", "token")
        .set("libra.rights", "on")
        .set("libra.security.roles.admin.users", "admins")
        .set("libra.bootstrap-token", ADMIN_TOKEN)
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    run_users("real/rights/kinds.py", &node, &[&tokens, "iceberg"]).await
}
