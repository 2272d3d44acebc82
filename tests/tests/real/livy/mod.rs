//! Real clients of Apache Livy: Airflow's `LivyOperator`, the package `livy` and dbt-fabricspark.
//!
//! Needs what `tests/run all` provides: `SPARK_HOME`, a Spark Connect server, and the clients in `LIBRA_TEST_AIRFLOW` and
//! `LIBRA_TEST_LIVY_DBT`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Cluster, GroupProcess, SharedSpark, python_with_kit};

/// Airflow and three Spark drivers start, on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(900);
/// Time between two kills, in seconds.
const PAUSE: &str = "8";

fn python(variable: &str) -> Result<PathBuf> {
    let folder = std::env::var_os(variable);
    let folder = folder.with_context(|| format!("{variable} is not set: run `tests/run all`"))?;
    Ok(Path::new(&folder).join("bin/python"))
}

/// Runs a script with the addresses of all coordinators, while coordinators are killed between two calls.
async fn run(script: &str, variable: &str) -> Result<()> {
    let spark = SharedSpark::find()?;
    let cluster = Cluster::on(&spark.address)
        .set("libra.batches.master", "local[2]")
        .set("spark.launch.spark-home", std::env::var("SPARK_HOME")?)
        .start()
        .await?;
    let mut nodes = Vec::new();
    for id in cluster.ids() {
        let node = cluster.node(id)?;
        let watchdog = node.pid().context("a node does not run")?;
        nodes.push(format!("{}:{watchdog}", node.livy()));
    }
    let folder = tempfile::tempdir()?;
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/real/livy");
    let mut command = python_with_kit(&python(variable)?);
    command.arg(scripts.join(script)).arg(folder.path());
    command.args([nodes.join(",").as_str(), PAUSE]);
    let mut process = GroupProcess::start(script, command, &folder.path().join("log"))?;
    let ended = process.ended(TIME_LIMIT).await;
    let succeeded = ended.is_ok_and(|status| status.success());
    ensure!(succeeded, "{}", process.printed()?);
    Ok(())
}

#[tokio::test]
async fn long_real_airflow_never_notices_a_killed_coordinator() -> Result<()> {
    run("with_airflow.py", "LIBRA_TEST_AIRFLOW").await
}

#[tokio::test]
async fn long_real_dbt_never_notices_a_killed_coordinator() -> Result<()> {
    run("with_dbt.py", "LIBRA_TEST_LIVY_DBT").await
}
