//! What a user can do with a schema, the privilege PYTHON and nothing else.

use anyhow::Result;
use libra_tests::harness::{Libra, SparkBuilder, SparkServer};

use super::run_with_authorization;

/// The script gets the parent of the home directories, and then `arguments`.
async fn run_in_sandbox(spark: SparkBuilder, script: &str, arguments: &[&str]) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let homes = directory.path().display().to_string();
    let spark = spark
        .with_plugin()
        .runs_python()
        .conf("spark.libra.python.sandbox", "true")
        .conf("spark.libra.homeDirectory", &homes)
        .start()
        .await?;
    run_with_authorization(
        Libra::on(&spark.address()),
        &format!("real/privileges/data_science/{script}"),
        &[&[homes.as_str()], arguments].concat(),
    )
    .await?;
    Ok(())
}

#[tokio::test]
async fn long_real_a_user_with_python_runs_the_example_notebook_on_separate_executors() -> Result<()>
{
    let spark = SparkServer::builder().with_two_executors();
    run_in_sandbox(spark, "notebook.py", &[]).await
}

#[tokio::test]
async fn long_real_pysparks_udf_tests_pass_with_python_or_are_refused_as_documented() -> Result<()>
{
    let plain = SparkServer::builder().runs_python().start().await?;
    let port = plain.port().to_string();
    run_in_sandbox(SparkServer::builder(), "udf_suite.py", &[&port]).await
}
