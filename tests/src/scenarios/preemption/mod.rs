//! Preempts tasks of mixed load, on two executors with the task reaper. `preempt.py` has the load and the checks.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;

use super::steps::add_outcome;
use super::{Options, Scenario};
use crate::harness::{Libra, SparkBuilder, SparkServer, libra_binary, pyspark};
use crate::report::Report;

const TIME_LIMIT: Duration = Duration::from_hours(1);

/// Tasks of queries and writes are preempted: 300 times (short: 5).
#[derive(Debug, clap::Args)]
pub(super) struct Preemption {}

impl Scenario for Preemption {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let count = options.count(5, 300);
        let spark = SparkServer::builder()
            .with_two_executors()
            .with_shipped_task_settings();
        let arguments = [options.seed.to_string(), count.to_string()];
        let printed = run_script(spark, "src/scenarios/preemption/preempt.py", &arguments).await?;
        add_outcome(&printed, report)?;
        report.require("preempted tasks", count);
        Ok(())
    }
}

/// Starts Spark with the plug-in, and calls [`run_script_on`].
///
/// # Errors
/// If a process does not start, or the script fails.
pub async fn run_script(spark: SparkBuilder, script: &str, arguments: &[String]) -> Result<String> {
    let spark = spark.conf("spark.ui.liveUpdate.period", "0");
    let spark = spark.with_plugin().runs_python().start().await?;
    run_script_on(&spark.address(), script, arguments).await
}

/// Starts a node in front of the Spark at the address `spark`, and runs a script that uses `libra_kit.pools`. `script` is a
/// path in `tests`. Returns what it has printed.
///
/// # Errors
/// If a process does not start, or the script fails.
pub async fn run_script_on(spark: &str, script: &str, arguments: &[String]) -> Result<String> {
    let libra = Libra::on(spark).start().await?;
    let directory = tempfile::tempdir()?;
    let mut python = Command::from(pyspark()?);
    python
        .arg(format!("{}/{script}", env!("CARGO_MANIFEST_DIR")))
        .args(arguments)
        .current_dir(directory.path())
        .env("PROGRAM", libra_binary()?)
        .env("REST", libra.api.base())
        .env("GRPC_PORT", libra.grpc().to_string())
        .env("CONNECT_PORT", libra.connect().to_string())
        .env("FLIGHT_PORT", libra.flight().to_string())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    let ended = timeout(TIME_LIMIT, python.spawn()?.wait_with_output()).await;
    let ended = ended.with_context(|| format!("{script} does not end"))??;
    let printed = String::from_utf8(ended.stdout)?;
    ensure!(ended.status.success(), "{script}: {printed}");
    Ok(printed)
}
