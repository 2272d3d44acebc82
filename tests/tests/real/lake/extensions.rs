//! Libra beside extensions of Spark that commit writes themselves. Authorization is off.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Lake, Libra, SparkBuilder};
use libra_tests::scenarios::lake::stop_writes_of_an_extension;

const TURBO: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../coordinator/spark-plugin/src/test/java/example/turbo/TurboExtension.java"
);

async fn check(lake: &Lake, spark: SparkBuilder, take_over: &str) -> Result<()> {
    let mut spark = spark.start().await?;
    let node = Libra::on(&spark.address()).start().await?;
    stop_writes_of_an_extension(lake, &mut spark, &node, take_over).await
}

#[tokio::test]
async fn long_real_a_write_committed_by_an_extension_is_never_repeated() -> Result<()> {
    let classes = tempfile::tempdir()?;
    let home = std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?;
    let compiled = Command::new("javac")
        .args(["--release", "17", "-proc:none", "-cp"])
        .arg(format!("{home}/jars/*"))
        .arg("-d")
        .args([classes.path(), Path::new(TURBO)])
        .status()?;
    ensure!(compiled.success(), "javac ended with {compiled}");
    let lake = Lake::start().await?;
    let extensions = "io.delta.sql.DeltaSparkSessionExtension,example.turbo.TurboExtension";
    let spark = lake
        .spark()
        .class_path(classes.path())
        .conf("spark.sql.extensions", extensions);
    check(&lake, spark, "SET spark.afterburner.rule = v2").await
}

#[tokio::test]
async fn long_real_a_write_committed_by_comet_is_never_repeated() -> Result<()> {
    let lake = Lake::start().await?;
    let spark = lake
        .spark()
        .comet()?
        // The test counts the rows with Iceberg's own reader.
        .conf("spark.comet.scan.icebergNative.enabled", "false");
    check(&lake, spark, "SET spark.comet.write.iceberg.enabled = true").await
}
