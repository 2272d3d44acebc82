//! Real clients of Apache Livy: Airflow's `LivyOperator`, the package `livy` and dbt-fabricspark.
//!
//! Needs the variables that `tests/run all` sets.

use std::time::Duration;

use anyhow::{Context as _, Result};
use libra_tests::harness::{Cluster, SharedSpark};

use crate::common::{output_of, python};

/// Airflow and three Spark drivers start, on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(900);
/// Time between two kills, in seconds.
const PAUSE: &str = "8";

/// Runs a script with the addresses of all coordinators, while coordinators are killed between two calls.
async fn run(script: &str, variable: &'static str) -> Result<()> {
    let spark = SharedSpark::find()?;
    let cluster = Cluster::on(&spark.address)
        .set("libra.batches.master", "local[2]")
        .set("spark.launch.spark-home", std::env::var("SPARK_HOME")?)
        .set("spark.launch.jar", std::env::var("LIBRA_TEST_PLUGIN")?)
        .start()
        .await?;
    let mut nodes = Vec::new();
    for id in cluster.ids() {
        let node = cluster.node(id)?;
        let watchdog = node.pid().context("a node does not run")?;
        nodes.push(format!("{}:{watchdog}", node.livy()));
    }
    let directory = tempfile::tempdir()?;
    let mut command = python(variable, &format!("livy/{script}"))?;
    command.env("LIBRA_URL", cluster.api(1)?.base());
    command.arg(directory.path());
    command.args([nodes.join(",").as_str(), PAUSE]);
    output_of(command, TIME_LIMIT).await.map(drop)
}

#[tokio::test]
async fn long_real_airflow_never_notices_a_killed_coordinator() -> Result<()> {
    run("with_airflow.py", "LIBRA_TEST_AIRFLOW").await
}

#[tokio::test]
async fn long_real_dbt_never_notices_a_killed_coordinator() -> Result<()> {
    run("with_dbt.py", "LIBRA_TEST_LIVY_DBT").await
}
