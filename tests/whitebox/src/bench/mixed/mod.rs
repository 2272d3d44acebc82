//! `libra-bench mixed`: what users get from one busy server if nobody names a pool. `main.py` starts the servers, and runs
//! the cases.

use std::path::PathBuf;

use anyhow::Result;
use serde::Serialize;

use super::host;
use super::report::Report;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bench/mixed/main.py");

/// What the tasks of long statements do.
#[derive(Debug, Clone, Copy, clap::ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Tasks {
    /// They sleep, on 9 cores of Spark. As in a cluster, they take no processor from the driver.
    Wait,
    /// They use all processors. Spark has one core more than the machine.
    Compute,
}

/// What is measured.
#[derive(Debug, Clone, clap::Args, Serialize)]
#[command(
    after_long_help = "Needs LIBRA_TEST_CLIENTS, LIBRA_TEST_LAKE, LIBRA_TEST_PLUGIN, and Spark 4.1 in SPARK_HOME. \
    LIBRA_TEST_BIN_BEFORE and LIBRA_TEST_PLUGIN_BEFORE add an older `libra` with its plug-in."
)]
pub struct Options {
    /// Runs only these cases: morning, alone-tpch, alone-threads, small, share, first-task, flood, false-flood, no-logins.
    #[arg(long, value_delimiter = ',', value_name = "CASE,…")]
    pub only: Vec<String>,
    /// Uses Spark Standalone with two executors in place of `local`.
    #[arg(long)]
    pub standalone: bool,
    /// What the tasks of long statements do.
    #[arg(long, value_enum, default_value_t = Tasks::Wait)]
    pub tasks: Tasks,
    /// The numbers of measurements and the length of the morning, as a percentage. The goals are meant for 100 or more.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub size: u32,
    /// The tables and queries of TPC-H. Default: the directory that `tests/tpch.sh` prints.
    #[arg(long)]
    pub tpch: Option<PathBuf>,
    /// Writes the latencies of the morning's dashboards into this SVG file.
    #[arg(long)]
    pub chart: Option<PathBuf>,
}

/// Runs the benchmark. Prints each figure to standard error as soon as it is known.
///
/// # Errors
/// If a case fails, for example because a query has wrong rows. The error has the report of the other cases.
pub async fn run(options: &Options) -> Result<Report> {
    host::run("mixed", SCRIPT, options).await
}
