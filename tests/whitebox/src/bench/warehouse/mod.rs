//! `libra-bench warehouse`: large tables on slow storage, beside plain Spark Connect and Spark's Thrift Server.
//! `main.py` runs the cases.

use std::num::NonZeroU32;
use std::path::PathBuf;

use anyhow::Result;
use serde::Serialize;

use super::host;
use super::report::Report;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bench/warehouse/main.py");

/// What is measured.
#[derive(Debug, Clone, clap::Args, Serialize)]
#[command(
    after_long_help = "Needs LIBRA_TEST_CLIENTS, LIBRA_TEST_LAKE, and Spark 4.1 in SPARK_HOME."
)]
pub struct Options {
    /// Runs only these cases: join, tasks, with-column, limit, first-query, commit, cache-hit, delta, iceberg, lists, tpch,
    /// tpch-others. `seed` only creates the tables.
    #[arg(long, value_delimiter = ',', value_name = "CASE,…")]
    pub only: Vec<String>,
    /// Measurements of each side after the warm-up. By default, expensive cases take fewer than cheap ones.
    #[arg(long)]
    pub turns: Option<NonZeroU32>,
    /// The size of everything but TPC-H, as a percentage. The goals are meant for 100.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=200))]
    pub size: u32,
    /// Keeps the tables in this directory, and reuses those of an earlier run.
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// The tables and queries of TPC-H. Default: the directory that `tests/tpch.sh 1` prints.
    #[arg(long)]
    pub tpch: Option<PathBuf>,
    /// Writes a JFR profile of each case and Spark server into this directory.
    #[arg(long)]
    pub profile: Option<PathBuf>,
}

/// Runs the benchmark. Prints each figure to standard error as soon as it is known.
///
/// # Errors
/// If a case fails. The error has the report of the other cases.
pub async fn run(options: &Options) -> Result<Report> {
    let name = "warehouse; processor time is that of Spark's JVM, without the JIT's threads";
    host::run(name, SCRIPT, options).await
}
