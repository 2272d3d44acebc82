//! `libra-bench policies`: what a row filter and two masks cost. `policies.py` measures.

use anyhow::Result;
use libra_tests::figures::median;
use libra_tests::harness::{ADMIN_TOKEN, Libra, SparkServer, run_users, tokens_of_users};

use super::report::{Goal, Report};
use super::script::add_rows;

const TPCH: [&str; 2] = ["policy", "view"];
const OTHER_TABLE: [&str; 2] = ["policies elsewhere", "no policies"];

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "Needs LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets.")]
pub struct Options {
    /// The tables and queries of TPC-H: the directory that `tests/tpch.sh` prints.
    #[arg(long)]
    pub tpch: String,
}

/// Runs the benchmark.
///
/// # Errors
/// If a statement fails, or a query has other rows under the policies than on the view.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("policies")?;
    let spark = SparkServer::builder()
        .with_plugin()
        .conf("spark.driver.memory", "3g")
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
    let script = "../whitebox/src/bench/policies.py";
    run_users(script, &node, &[&tokens, &options.tpch, &file]).await?;
    let sides = [TPCH, OTHER_TABLE].concat();
    add_rows(&mut report, &std::fs::read_to_string(file)?, &sides)?;

    let [policy, view] = TPCH.map(|side| report.values("TPC-H", side).iter().sum::<f64>());
    report.figure("22 queries under policies", policy, "ms");
    report.figure("22 queries on a view", view, "ms");
    report.check("policies to view", policy / view, "", Goal::AtMost(1.25));
    let measure = "a table without policies";
    report.medians(measure, &OTHER_TABLE, "ms");
    let [with, without] = OTHER_TABLE.map(|side| median(&report.values(measure, side)));
    // The machine scatters by that much.
    report.check(
        format!("{measure}, ratio"),
        with / without,
        "",
        Goal::AtMost(1.1),
    );
    report.end()
}
