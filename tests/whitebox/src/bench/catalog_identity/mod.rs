//! `libra-bench catalog-identity`: what `identity: user` costs. `measure.py` starts the servers, and measures.

use std::process::Stdio;

use anyhow::{Result, ensure};
use libra_tests::figures::median;
use libra_tests::harness::lakehouse_script;

use super::report::{Goal, Report};
use super::script::add_rows;

const SCRIPT: &str = "whitebox/src/bench/catalog_identity/measure.py";
const SIDES: [&str; 2] = ["user", "service"];

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(
    after_long_help = "Needs Spark 4.1 in SPARK_HOME, LIBRA_TEST_CLIENTS, and the variables of tests/lake.sh."
)]
pub struct Options {
    /// How often each side runs the query, after its warm-up.
    #[arg(long, default_value_t = 150, value_parser = clap::value_parser!(u32).range(1..))]
    pub turns: u32,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server does not start, or a query has a wrong result.
pub fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("catalog-identity")?;
    let directory = tempfile::tempdir()?;
    let output = lakehouse_script(SCRIPT, directory.path())?
        .arg(options.turns.to_string())
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "{SCRIPT}: {}", output.status);
    add_rows(&mut report, std::str::from_utf8(&output.stdout)?, &SIDES)?;

    let measure = "a small query";
    report.medians(measure, &SIDES, "ms");
    let ratio = median(&report.ratios(measure, SIDES[0], SIDES[1]));
    report.check("user to service", ratio, "", Goal::AtMost(1.1));
    report.end()
}
