//! `libra-bench connect`: measures the cost of Libra's Spark Connect port for clients, compared
//! with a direct connection to the same real server.
//!
//! - [`latency`]: `SELECT 1` and downloads with PySpark. [`large`]: a large result with a client
//!   that only counts bytes.
//! - [`memory`]: the coordinator's memory during results of different sizes. [`small`]: small calls per second.
//! - [`client`]: the client that only counts bytes.

mod client;
mod large;
mod latency;
mod memory;
mod small;

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, SparkServer};

use super::clients::seconds;
use super::process;
use super::report::Report;

/// Explains the goals in `--help`.
const EXPLAINED: &str = "\
Goals: SELECT 1 of PySpark takes at most 5 ms more at p50 than directly; a large result comes with at least 0.8 of the
MB/s; small calls reach at least half of the direct calls per second, where client, coordinator and Spark share the
machine; the coordinator's memory does not grow with the size of a result. All is measured in turns on one server.

Needs LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets, for PySpark.";

/// How much is measured, and where.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXPLAINED)]
pub struct Options {
    /// The Spark Connect server, `sc://host:port`; one of its own is started if it is left out.
    #[arg(long)]
    pub remote: Option<String>,
    /// Coordinators. Clients are connected to one, which does not lead if there are several.
    #[arg(long, default_value_t = 1)]
    pub nodes: u64,
    /// Statements of PySpark on each side; 0 leaves PySpark out.
    #[arg(long, default_value_t = 400)]
    pub samples: usize,
    /// Turns on each side for each large result; 0 leaves them out.
    #[arg(long, default_value_t = 15)]
    pub downloads: usize,
    /// Size of a large result, in MB of Arrow.
    #[arg(long, default_value_t = 100)]
    pub megabytes: u32,
    /// Sizes of results during which memory is measured, in MB.
    #[arg(long, value_delimiter = ',', default_values_t = [10, 100, 1_000])]
    pub memory: Vec<u32>,
    /// Turns on each side for small calls; 0 leaves them out.
    #[arg(long, default_value_t = 5)]
    pub turns: usize,
    /// Seconds of one turn.
    #[arg(long = "seconds", default_value = "4", value_parser = seconds)]
    pub span: Duration,
    /// Clients that make small calls at once.
    #[arg(long, default_value_t = 8)]
    pub clients: usize,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server cannot be used, or a call fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("connect")?;
    let mut own = None;
    let remote = match &options.remote {
        Some(remote) => remote.clone(),
        None => {
            let builder = SparkServer::builder()
                // The driver holds the whole result before it sends the first batch.
                .conf("spark.driver.memory", "5g")
                .conf("spark.driver.maxResultSize", "3g")
                // Overrides the options for the short-lived servers of tests, which limit the
                // compiler.
                .conf("spark.driver.extraJavaOptions", "-XX:+UseG1GC");
            own.insert(builder.start().await?).address()
        }
    };
    let slots = (options.clients + 1).max(10);
    let cluster = Cluster::on(&remote).nodes(options.nodes);
    let cluster = cluster.set("libra.scheduler.slots", slots).start().await?;
    let leader = cluster.leader().await?;
    let node = cluster.others(leader).first().copied().unwrap_or(leader);
    let pids = cluster
        .ids()
        .into_iter()
        .map(|id| cluster.node(id)?.coordinator());
    let sides = Sides {
        direct: remote,
        libra: format!("sc://127.0.0.1:{}", cluster.node(node)?.connect()),
        node: cluster.node(node)?.coordinator()?,
        nodes: pids.collect::<Result<_>>()?,
    };
    ensure!(!sides.nodes.is_empty(), "no coordinators");
    latency::measure(&sides, options, &mut report).await?;
    large::measure(&sides, options, &mut report).await?;
    small::measure(&sides, options, &mut report).await?;
    memory::measure(&sides, options, &mut report).await?;
    report.end()
}

/// The two servers that are compared.
struct Sides {
    direct: String,
    libra: String,
    /// Process id of the coordinator that clients are connected to.
    node: u32,
    /// Process ids of all coordinators.
    nodes: Vec<u32>,
}

impl Sides {
    /// Processor time that all coordinators have used, in seconds.
    fn processor_time(&self) -> Result<f64> {
        let each = self.nodes.iter().map(|pid| process::cpu_seconds(*pid));
        each.sum()
    }
}
