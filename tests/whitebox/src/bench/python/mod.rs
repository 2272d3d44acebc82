//! `libra-bench python`: what the Python sandbox costs. `measure.py` measures.
//!
//! The sandbox applies to a whole server, so each side has its own.

use anyhow::Result;
use libra_tests::figures::median;
use libra_tests::harness::{ADMIN_TOKEN, Libra, SparkServer, run_users, tokens_of_users};

use super::report::{Goal, Report};
use super::script::add_rows;

const SIDES: [&str; 2] = ["confined", "unconfined"];

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(
    after_long_help = "Needs Landlock, and LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets."
)]
pub struct Options {
    /// How often each side runs the query, after its warm-up.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    pub turns: u32,
}

/// Returns a server, its coordinator, and the tokens of their users.
async fn start(is_confined: bool) -> Result<(SparkServer, Libra, String)> {
    let spark = SparkServer::builder()
        .with_plugin()
        .runs_python()
        .conf("spark.libra.python.sandbox", &is_confined.to_string())
        .start()
        .await?;
    let node = Libra::on(&spark.address())
        .set("libra.authorization", "on")
        .with_logins()
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    Ok((spark, node, tokens))
}

/// Runs the benchmark.
///
/// # Errors
/// If this machine cannot confine Python, or a query has a wrong result.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("python")?;
    let (_confined_spark, confined, tokens) = start(true).await?;
    let (_unconfined_spark, unconfined, other_tokens) = start(false).await?;
    let output = tempfile::NamedTempFile::new()?;
    let file = output.path().display().to_string();
    let (port, turns) = (unconfined.connect().to_string(), options.turns.to_string());
    let arguments = [tokens.as_str(), &port, &other_tokens, &turns, &file];
    let script = "../whitebox/src/bench/python/measure.py";
    run_users(script, &confined, &arguments).await?;
    add_rows(&mut report, &std::fs::read_to_string(file)?, &SIDES)?;

    let measure = "a pandas UDF over 10 million rows";
    report.medians(measure, &SIDES, "ms");
    let ratio = median(&report.ratios(measure, SIDES[0], SIDES[1]));
    report.check("confined to unconfined", ratio, "", Goal::AtMost(1.05));
    report.end()
}
