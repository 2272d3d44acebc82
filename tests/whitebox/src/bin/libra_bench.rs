//! `libra-bench`: measures Libra, prints all raw measurements, and compares the figures with goals.
//! Exit codes: 0 = all goals were met, 1 = a goal was missed, 2 = the benchmark failed.
//!
//! Needs `libra` and `stub-spark` beside it, of the same profile:
//! `cargo build --release -p libra-coordinator -p libra-tests --bins`

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use futures::FutureExt as _;
use libra_whitebox::bench::report::Report;
use libra_whitebox::bench::{
    batches, big, cluster, connect, console, exclusive_servers, failover, flight, flood, history,
    idle, limits, moves, partitions, queue, reserves, reuse, security, spark, start, thrift,
};
use tokio::runtime::Builder;

/// Measures Libra.
#[derive(Debug, Parser)]
#[command(name = "libra-bench")]
struct Arguments {
    /// Prints one JSON object instead of text.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    benchmark: Benchmark,
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    /// The first answer of sessions with Spark servers of their own, beside Spark itself.
    ExclusiveServers(exclusive_servers::Options),
    /// Submissions of batches, beside spark-submit, at a master without workers.
    Batches(batches::Options),
    /// The Spark Connect port and Spark itself in turn, on one real server.
    Connect(connect::Options),
    /// How long statements stand still when nodes die, on the stub.
    Failover(failover::Options),
    /// Short queries while long tasks hold all cores, with and without reserves.
    Reserves(reserves::Options),
    /// Short queries while 50 agents loop through MCP.
    Agents(reserves::Options),
    /// A dashboard with and without the reuse of results, and on Spark's Thrift Server.
    Reuse(reuse::Options),
    /// Hive's JDBC driver on Libra and on Spark's Thrift Server. Needs SPARK_HOME and Maven.
    Thrift,
    /// Arrow Flight SQL and REST in turn, on one real server.
    Flight(flight::Options),
    /// What others notice of one user who takes all they can get, on the stub.
    Flood(flood::Options),
    /// Direct Spark Connect and Libra in turn, on one real server.
    Spark(spark::Options),
    /// From the launch of a Spark server to its first answer, with and without the class archive.
    Start(start::Options),
    /// The memory of ten thousand idle sessions, on the stub.
    Idle(idle::Options),
    /// The time of a cancel, and of a 503 without a quorum, on the stub.
    Limits(limits::Options),
    /// Three nodes beside one, on the stub.
    Cluster(cluster::Options),
    /// One very large result, and many sessions at once, on a real server.
    Big(big::Options),
    /// Each page of the console, with 1,000 users, 10,000 grants and a million ended statements.
    Console(console::Options),
    /// A million ended statements, beside ten thousand.
    History(history::Options),
    /// Six sessions that began on one of two real servers, beside a build without moves for load.
    Moves(moves::Options),
    /// A query on a table of many partitions, on three real servers of its own.
    Partitions(partitions::Options),
    /// TLS and tokens, beside a node without them, on the stub.
    Security(security::Options),
    /// What a long queue costs, in memory and on the stub.
    Queue(queue::Options),
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let outcome = match measure(&arguments.benchmark) {
        Ok(report) => print(&report, arguments.json).map(|()| report.is_good()),
        Err(error) => Err(error),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            // Ignore errors: the exit code still shows the failure.
            let _ = writeln!(io::stderr(), "{error:?}");
            ExitCode::from(2)
        }
    }
}

fn measure(benchmark: &Benchmark) -> anyhow::Result<Report> {
    let mut runtime = match benchmark {
        // It measures microseconds in this process. Wake-ups across threads would blur them.
        Benchmark::Queue(_) => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    runtime.enable_all().build()?.block_on(match benchmark {
        Benchmark::ExclusiveServers(options) => exclusive_servers::run(options).boxed_local(),
        Benchmark::Batches(options) => batches::run(options).boxed_local(),
        Benchmark::Big(options) => big::run(options).boxed_local(),
        Benchmark::Cluster(options) => cluster::run(options).boxed_local(),
        Benchmark::Connect(options) => connect::run(options).boxed_local(),
        Benchmark::Failover(options) => failover::run(options).boxed_local(),
        Benchmark::Thrift => thrift::run().boxed_local(),
        Benchmark::Reuse(options) => reuse::run(options).boxed_local(),
        Benchmark::Agents(options) => reserves::run_beside_agents(options).boxed_local(),
        Benchmark::Reserves(options) => reserves::run(options).boxed_local(),
        Benchmark::Flight(options) => flight::run(options).boxed_local(),
        Benchmark::Flood(options) => flood::run(options).boxed_local(),
        Benchmark::Console(options) => console::run(options).boxed_local(),
        Benchmark::History(options) => history::run(options).boxed_local(),
        Benchmark::Idle(options) => idle::run(options).boxed_local(),
        Benchmark::Limits(options) => limits::run(options).boxed_local(),
        Benchmark::Moves(options) => moves::run(options).boxed_local(),
        Benchmark::Partitions(options) => partitions::run(options).boxed_local(),
        Benchmark::Queue(options) => queue::run(options).boxed_local(),
        Benchmark::Security(options) => security::run(options).boxed_local(),
        Benchmark::Start(options) => start::run(options).boxed_local(),
        Benchmark::Spark(options) => spark::run(options).boxed_local(),
    })
}

fn print(report: &Report, json: bool) -> anyhow::Result<()> {
    let mut stdout = io::stdout();
    if json {
        writeln!(stdout, "{}", serde_json::to_string(report)?)?;
    } else {
        write!(stdout, "{report}")?;
    }
    Ok(())
}
