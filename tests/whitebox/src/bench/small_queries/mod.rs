//! `libra-bench small-queries`: what small queries cost Spark, beside plain Spark Connect. `main.py` runs the cases.

use std::num::NonZeroU32;

use anyhow::Result;
use serde::Serialize;

use super::host;
use super::report::Report;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/bench/small_queries/main.py"
);

/// What is measured.
#[derive(Debug, Clone, clap::Args, Serialize)]
#[command(
    after_long_help = "Needs LIBRA_TEST_CLIENTS and SPARK_HOME. The cases object-store, delta and iceberg need Spark 4.1, and \
    what `tests/lake.sh` installs."
)]
pub struct Options {
    /// Runs only these cases: one-client, eight-clients, tpcds, tpch, gives-up, heap, executors, object-store, delta, iceberg.
    #[arg(long, value_delimiter = ',', value_name = "CASE,…")]
    pub only: Vec<String>,
    /// How often each of the three runs repeats the dashboard's 12 queries. Eight clients take twice as many rounds.
    #[arg(long, default_value = "3")]
    pub rounds: NonZeroU32,
    /// The rounds of the dashboard before the first run of a case.
    #[arg(long, default_value = "5", value_name = "ROUNDS")]
    pub warm_up: NonZeroU32,
    /// Takes only each Nth query of TPC-DS and TPC-H.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=7))]
    pub each: u32,
    /// The number of queries in the case `heap`.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(10..))]
    pub heap_queries: u32,
    /// More options for each JVM of both sides, such as -XX:TieredStopAtLevel=1.
    #[arg(long, default_value = "", allow_hyphen_values = true)]
    pub java_options: String,
}

/// Runs the benchmark. Prints each figure to standard error as soon as it is known.
///
/// # Errors
/// If a case fails, for example because the sides have different rows. The error has the report of the other cases.
pub async fn run(options: &Options) -> Result<Report> {
    let name =
        "small-queries; processor time is that of driver and executors, without the JIT's threads";
    host::run(name, SCRIPT, options).await
}
