//! `libra-bench gateways`: three ports of Libra beside Spark's Thrift Server, all with default settings. `main.py` starts the
//! servers, and measures.

use std::num::NonZeroU32;

use anyhow::Result;
use serde::Serialize;

use super::host;
use super::report::Report;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bench/gateways/main.py");

/// How much is measured.
#[derive(Debug, Clone, clap::Args, Serialize)]
#[command(after_long_help = "Needs LIBRA_TEST_CLIENTS, LIBRA_TEST_PLUGIN and SPARK_HOME.")]
pub struct Options {
    /// How often each client takes each measurement. Each figure is the median of these turns.
    #[arg(long, default_value = "5")]
    pub turns: NonZeroU32,
    /// Measures only the export of so many rows to a file: by `libra sql` and curl, beside beeline.
    #[arg(long)]
    pub export_rows: Option<NonZeroU32>,
}

/// Runs the benchmark. Prints each figure to standard error as soon as it is known.
///
/// # Errors
/// If a server does not start, or a result is wrong.
pub async fn run(options: &Options) -> Result<Report> {
    host::run("gateways", SCRIPT, options).await
}
