//! `libra-bench insights`: whether the advice of a profile makes its query faster. `insights.py` measures.

use anyhow::Result;
use libra_tests::figures::median;
use libra_tests::harness::{ADMIN_TOKEN, Libra, SparkServer, run_users, tokens_of_users};

use super::report::{Goal, Report};
use super::script::add_rows;

const SIDES: [&str; 2] = ["before", "after"];
const KINDS: [&str; 9] = [
    "skew",
    "spill",
    "small-files",
    "all-partitions",
    "exploding-join",
    "planning",
    "queue-wait",
    "core-wait",
    "lock-wait",
];

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "Needs LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets.")]
pub struct Options {
    /// How often each query runs.
    #[arg(long, default_value_t = 3)]
    pub repeats: u32,
}

/// Runs the benchmark.
///
/// # Errors
/// If a slow query lacks its insight, a healthy or restricted one has one, or the advice changes the rows.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("insights")?;
    let spark = SparkServer::builder()
        .with_plugin()
        .master("local[3]")
        .conf("spark.default.parallelism", "2")
        .conf("spark.sql.shuffle.partitions", "8")
        .conf("spark.driver.memory", "1g")
        // So that little data is enough for a spill.
        .conf("spark.memory.fraction", "0.15")
        .start()
        .await?;
    let node = Libra::on(&spark.address())
        .set("libra.authorization", "on")
        .with_logins()
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    let output = tempfile::NamedTempFile::new()?;
    let file = output.path().display().to_string();
    let script = "../whitebox/src/bench/insights.py";
    run_users(
        script,
        &node,
        &[&tokens, &options.repeats.to_string(), &file],
    )
    .await?;
    add_rows(&mut report, &std::fs::read_to_string(file)?, &SIDES)?;
    for kind in KINDS {
        // `LIBRA_TEST_CASES` can leave a kind out.
        if report.values(kind, "before").is_empty() {
            continue;
        }
        report.medians(kind, &SIDES, "ms");
        let ratio = median(&report.ratios(kind, "after", "before"));
        report.check(
            format!("{kind}, after to before"),
            ratio,
            "",
            Goal::AtMost(0.9),
        );
    }
    report.end()
}
