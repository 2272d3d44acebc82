//! `libra-bench reuse`: what the reuse of results gives a dashboard, and what it costs a new query. `reuse.py` measures.

use anyhow::Result;
use libra_tests::harness::SparkServer;
use libra_tests::scenarios::preemption::run_script;

use super::report::{Goal, Report};
use super::script::add_rows;

/// Explains the goals in `--help`.
const EXPLAINED: &str = "\
Goals: 8 viewers refresh 12 queries of TPC-H, and `lineitem` is written once a minute. Libra answers at least 10 times as many
queries as Spark's Thrift Server. A new query takes no longer than without reuse, within 10 %, and at most 1.15 times the
processor time.

Needs LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets.";

const SIDES: [&str; 3] = ["with reuse", "without reuse", "Thrift Server"];

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXPLAINED)]
pub struct Options {
    /// The tables and queries of TPC-H: the folder that `tests/tpch.sh` prints.
    #[arg(long)]
    pub tpch: String,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server cannot be used, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("reuse")?;
    let spark = || {
        SparkServer::builder()
            .conf("spark.driver.memory", "3g")
            .conf("spark.sql.catalogImplementation", "hive")
            .conf("spark.sql.filesourceTableRelationCacheSize", "1000")
    };
    let peer = spark().thrift_server().start().await?;
    let arguments = [options.tpch.clone(), peer.port().to_string()];
    let output = run_script(spark(), "whitebox/src/bench/reuse.py", &arguments).await?;
    add_rows(&mut report, &output, &SIDES)?;
    let sums = |report: &Report, measure: &str| {
        SIDES.map(|side| report.values(measure, side).iter().sum::<f64>())
    };
    let rates = sums(&report, "dashboard").map(|ms| 1_000.0 / ms);
    for (side, rate) in SIDES.into_iter().zip(rates) {
        report.figure(format!("dashboard, {side}"), rate, "queries/s");
    }
    report.judge(
        "with reuse to Thrift Server",
        rates[0] / rates[2],
        "",
        Goal::AtLeast(10.0),
    );
    report.figure("without reuse to Thrift Server", rates[1] / rates[2], "");
    for kind in ["TPC-H", "small", "one of 200 partitions"] {
        for (what, limit) in [("time", 1.1), ("processor time", 1.15)] {
            let measure = format!("new query, {kind}, {what}");
            let [with, without, _] = sums(&report, &measure);
            report.judge(
                format!("{measure}, ratio"),
                with / without,
                "",
                Goal::AtMost(limit),
            );
        }
    }
    report.end()
}
