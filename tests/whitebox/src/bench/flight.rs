//! `libra-bench flight`: compares Arrow Flight SQL with REST, on one real server.

use anyhow::Result;
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{Cluster, SparkServer, pyspark};

use super::report::{Goal, Report};
use super::script;

/// Explains the goals in `--help`.
const EXPLAINED: &str = "\
Goals: ADBC fetches a large result at least as fast as REST's download in Arrow; a small query takes at most 2 ms more at
p50 than over REST. Both are measured in turns with one Python, at one coordinator. Both downloads read the same stored
result. The same ADBC at a server of Arrow's own, which has both results ready, shows what the driver takes by itself.
Spark, which must run on this machine, spends at most 1.15 times as much processor time as for REST.

Needs LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets.";

const ADDED_MS: Goal = Goal::AtMost(2.0);
const MIN_RATE: Goal = Goal::AtLeast(1.0);
const SCRIPT: &str = include_str!("flight.py");
const SMALL: &str = "SELECT 1 of ADBC";
const CPU: &str = "Spark's processor time for SELECT 1 of eight clients";
const LARGE: &str = "large result by ADBC";
/// Side name of ADBC with a server that only sends prepared data.
const FLOOR: &str = "floor";
/// Size of a row in Arrow, in bytes: four BIGINT columns.
const ROW_BYTES: u64 = 32;

/// How much is measured, and where.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXPLAINED)]
pub struct Options {
    /// The Spark Connect server, `sc://host:port`; one of its own is started if it is left out.
    #[arg(long)]
    pub remote: Option<String>,
    /// Coordinators. The client is connected to the first.
    #[arg(long, default_value_t = 1)]
    pub nodes: u64,
    /// Small queries on each side.
    #[arg(long, default_value_t = 400)]
    pub samples: usize,
    /// Downloads on each side; 0 leaves them out.
    #[arg(long, default_value_t = 15)]
    pub downloads: usize,
    /// Size of the large result, in MB of Arrow.
    #[arg(long, default_value_t = 100)]
    pub megabytes: u64,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server cannot be used, or a call fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("flight")?;
    let mut own = None;
    let remote = match &options.remote {
        Some(remote) => remote.clone(),
        None => own
            .insert(SparkServer::builder().with_plugin().start().await?)
            .address(),
    };
    let rows = options.megabytes * 1_000_000 / ROW_BYTES;
    let cluster = Cluster::on(&remote).nodes(options.nodes);
    let cluster = cluster
        .set("libra.results.max-rows", rows.max(1))
        .start()
        .await?;
    let node = cluster.node(1)?;
    let mut python = pyspark()?;
    python.env_remove("PYTHONPATH");
    let rest = node.api.base().trim_start_matches("http://");
    let places = [format!("127.0.0.1:{}", node.flight()), rest.to_owned()];
    let numbers = [options.samples as u64, options.downloads as u64, rows];
    let arguments = places
        .into_iter()
        .chain(numbers.map(|number| number.to_string()));
    for line in script::run(python, SCRIPT, arguments).await? {
        let side = match &*line.side {
            // REST is the baseline.
            "rest" => "direct",
            "floor" => FLOOR,
            _ => "libra",
        };
        if line.measure == "small" {
            report.next_row(SMALL, side, line.ms, "ms");
        } else if line.measure == "cpu" {
            report.next_row(CPU, side, line.ms, "ms");
        } else {
            #[expect(clippy::cast_precision_loss, reason = "far less than 2^52")]
            let rate = options.megabytes as f64 * 1e3 / line.ms;
            report.next_row(LARGE, side, rate, "MB/s");
        }
    }
    judge(options, &mut report);
    report.end()
}

fn judge(options: &Options, report: &mut Report) {
    let middle = |measure: &str, side| quantile(&report.values(measure, side), 0.5);
    let [rest, flight, alone] = ["direct", "libra", FLOOR].map(|side| middle(SMALL, side));
    report.figure("SELECT 1 over REST, p50", rest, "ms");
    report.figure("SELECT 1 of ADBC, p50", flight, "ms");
    report.figure("SELECT 1 of ADBC, the driver alone, p50", alone, "ms");
    report.judge(
        "SELECT 1 of ADBC, added at p50",
        flight - rest,
        "ms",
        ADDED_MS,
    );
    report.compare(CPU, "ms", Some(Goal::AtMost(1.15)));
    if options.downloads > 0 {
        let alone = "ADBC from Arrow's own server";
        for (name, side) in [("REST", "direct"), ("ADBC", "libra"), (alone, FLOOR)] {
            let rate = median(&report.values(LARGE, side));
            report.figure(format!("{} MB by {name}", options.megabytes), rate, "MB/s");
        }
        let ratio = median(&report.ratios(LARGE, "libra", "direct"));
        report.judge("ADBC beside REST, ratio", ratio, "", MIN_RATE);
    }
}
