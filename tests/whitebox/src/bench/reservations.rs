//! `libra-bench reservations`: what reservations give short queries, and what they cost the others. `reservations.py`
//! measures.

use anyhow::Result;
use libra_tests::figures::{median, quantile};
use libra_tests::harness::SparkServer;
use libra_tests::scenarios::preemption::run_script;

use super::report::{Goal, Report};
use super::script::add_rows;

/// Explains the goals in `--help`.
const EXPLAINED: &str = "\
Goals: while 30 statements with tasks of 40 s are in `low-priority`, or 50 agents loop, short queries in `interactive` take at most 4 times their
time on an idle Spark at p50, and 8 times at p95. Other pools take no longer than without reservations, within 10 %.

Needs LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets.";

const SHORT: &str = "short queries";
const SIDES: [&str; 3] = ["idle", "with reservations", "without reservations"];

/// What is measured, and where.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXPLAINED)]
pub struct Options {
    /// Uses Spark Standalone with two executors in place of `local`.
    #[arg(long)]
    pub standalone: bool,
    /// The tables and queries of TPC-H: the directory that `tests/tpch.sh` prints.
    #[arg(long)]
    pub tpch: String,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server cannot be used, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = measure("reservations", options).await?;
    let [idle, _, without] = SIDES.map(|side| report.values(SHORT, side));
    report.figure(
        "under load without reservations, ratio",
        median(&without) / median(&idle),
        "",
    );
    for measure in ["TPC-H", "counts of range"] {
        let [_, with, without] = SIDES.map(|side| report.values(measure, side).iter().sum::<f64>());
        report.check(
            format!("{measure} with reservations, ratio"),
            with / without,
            "",
            Goal::AtMost(1.1),
        );
    }
    report.end()
}

/// Runs `libra-bench agents`: the same short queries, beside the 50 agents of `agents.py`.
///
/// # Errors
/// If a server cannot be used, or a statement fails.
pub async fn run_beside_agents(options: &Options) -> Result<Report> {
    let mut report = measure("agents", options).await?;
    let answers = report.values("queries of agents", SIDES[1]);
    report.figure(
        "queries that the agents have finished",
        answers.len() as f64,
        "",
    );
    report.end()
}

/// Runs the script with this name, and checks its short queries.
async fn measure(name: &'static str, options: &Options) -> Result<Report> {
    let mut report = Report::begin(name)?;
    let mut spark = SparkServer::builder().conf("spark.driver.memory", "2g");
    if options.standalone {
        spark = spark.with_two_executors();
    }
    let arguments = [options.tpch.clone()];
    let output = run_script(spark, &format!("whitebox/src/bench/{name}.py"), &arguments).await?;
    add_rows(&mut report, &output, &SIDES)?;
    let [idle, with, _] = SIDES.map(|side| report.values(SHORT, side));
    for (name, part, limit) in [("p50", 0.5, 4.0), ("p95", 0.95, 8.0)] {
        let (idle, with) = (quantile(&idle, part), quantile(&with, part));
        report.figure(format!("{SHORT} on an idle Spark, {name}"), idle, "ms");
        report.check(
            format!("under load, ratio at {name}"),
            with / idle,
            "",
            Goal::AtMost(limit),
        );
    }
    report.figure("under load, the slowest", quantile(&with, 1.0), "ms");
    Ok(report)
}
