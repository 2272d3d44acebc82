//! `libra-bench everyday`: everyday work through each port, beside plain Spark Connect and Spark's Thrift Server. `main.py` starts
//! the servers, and measures.

use std::num::NonZeroU32;

use anyhow::Result;
use serde::Serialize;

use super::host;
use super::report::Report;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bench/everyday/main.py");

/// What is measured.
#[derive(Debug, Clone, clap::Args, Serialize)]
#[command(
    after_long_help = "Needs LIBRA_TEST_CLIENTS, LIBRA_TEST_PLUGIN, LIBRA_TEST_LAKE, and Spark 4.1 in SPARK_HOME."
)]
pub struct Options {
    /// Runs only these parts: cases, privileges, metastore, dbt, large-write, export.
    #[arg(long, value_delimiter = ',', value_name = "PART,…")]
    pub only: Vec<String>,
    /// Runs only the cases whose names match this regular expression.
    #[arg(long, default_value = "")]
    pub cases: String,
    /// How often each side runs a slow case. Fast cases run four times as often. Each figure is the median.
    #[arg(long, default_value = "4")]
    pub turns: NonZeroU32,
    /// The number of models in the dbt project.
    #[arg(long, default_value = "50")]
    pub models: NonZeroU32,
    /// The number of rows in the part `export`.
    #[arg(long, default_value = "10000000")]
    pub export_rows: NonZeroU32,
    /// More options for each JVM of all sides. On two cores, the optimizing compiler would run throughout the benchmark.
    #[arg(
        long,
        default_value = "-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=240m",
        allow_hyphen_values = true
    )]
    pub java_options: String,
}

/// Runs the benchmark. Prints each figure to standard error as soon as it is known.
///
/// # Errors
/// If a server does not start, or the sides have different results.
pub async fn run(options: &Options) -> Result<Report> {
    host::run("everyday", SCRIPT, options).await
}
