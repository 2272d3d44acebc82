//! `libra-bench`: measures Libra, prints all raw measurements, and compares the figures with goals.
//! Exit codes: 0 = all goals were met, 1 = a goal was missed, 2 = the benchmark failed.
//!
//! Needs `libra` and `stub-spark` beside it, of the same profile:
//! `cargo build --release --workspace --exclude libra-features --bins`

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use futures::FutureExt as _;
use libra_whitebox::bench::report::Report;
use libra_whitebox::bench::{
    apply, catalog_identity, cluster, everyday, failover, insights, mixed, policies, python,
    reservations, result_cache, scale, small_queries, start, system_tables, thrift, warehouse,
};
use tokio::runtime::Runtime;

/// Measures Libra.
#[derive(Debug, Parser)]
#[command(name = "libra-bench")]
struct Arguments {
    #[command(subcommand)]
    benchmark: Benchmark,
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    /// How long statements stand still when nodes die, on the stub or on real Spark.
    Failover(failover::Options),
    /// Short queries while long tasks hold all cores, with and without reservations.
    Reservations(reservations::Options),
    /// Dashboards, pipelines and an analyst who name no pool, beside Spark's Thrift Server; small queries beside long ones.
    Mixed(mixed::Options),
    /// Short queries while 50 agents loop through MCP.
    Agents(reservations::Options),
    /// A dashboard with and without the coordinator cache, and on Spark's Thrift Server.
    ResultCache(result_cache::Options),
    /// TPC-H under a row filter and two masks, beside a view.
    Policies(policies::Options),
    /// A pandas UDF over 10 million rows, with and without the Python sandbox.
    Python(python::Options),
    /// A small query in an Iceberg REST catalog, with the user's identity and with a service account.
    CatalogIdentity(catalog_identity::Options),
    /// Slow queries before and after the advice of their profiles, and ten healthy queries.
    Insights(insights::Options),
    /// Hive's JDBC driver on Libra and on Spark's Thrift Server. Needs SPARK_HOME and Maven.
    Thrift,
    /// Everyday work through each port, and a dbt project, beside plain Spark Connect and Spark's Thrift Server.
    Everyday(everyday::Options),
    /// From the launch of a Spark server to its first answer, with and without the class archive.
    Start(start::Options),
    /// `libra admin apply` with 20,000 grants beside 200 single grants, on three nodes and the stub.
    Apply,
    /// Three nodes beside one, on the stub.
    Cluster(cluster::Options),
    /// The largest known installations, on the stub: 12,000 users, 5,000 sessions and 15 million ended statements.
    Scale(scale::Options),
    /// The processor time of dashboards and other small queries, beside plain Spark Connect and DuckDB.
    SmallQueries(small_queries::Options),
    /// Queries on `libra.system.statements` with a million statements in the history, beside a thousand.
    SystemTables(system_tables::Options),
    /// Large tables on slow storage, and TPC-H with Comet, beside plain Spark Connect and Spark's Thrift Server.
    Warehouse(warehouse::Options),
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let outcome = measure(&arguments.benchmark).and_then(|report| {
        write!(io::stdout(), "{report}")?;
        Ok(report.is_good())
    });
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
    Runtime::new()?.block_on(match benchmark {
        Benchmark::Cluster(options) => cluster::run(options).boxed_local(),
        Benchmark::Failover(options) => failover::run(options).boxed_local(),
        Benchmark::Apply => apply::run().boxed_local(),
        Benchmark::Thrift => thrift::run().boxed_local(),
        Benchmark::Everyday(options) => everyday::run(options).boxed_local(),
        Benchmark::ResultCache(options) => result_cache::run(options).boxed_local(),
        Benchmark::Policies(options) => policies::run(options).boxed_local(),
        Benchmark::Python(options) => python::run(options).boxed_local(),
        Benchmark::CatalogIdentity(options) => return catalog_identity::run(options),
        Benchmark::Insights(options) => insights::run(options).boxed_local(),
        Benchmark::Agents(options) => reservations::run_beside_agents(options).boxed_local(),
        Benchmark::Mixed(options) => mixed::run(options).boxed_local(),
        Benchmark::Reservations(options) => reservations::run(options).boxed_local(),
        Benchmark::Scale(options) => scale::run(options).boxed_local(),
        Benchmark::Warehouse(options) => warehouse::run(options).boxed_local(),
        Benchmark::SmallQueries(options) => small_queries::run(options).boxed_local(),
        Benchmark::SystemTables(options) => system_tables::run(options).boxed_local(),
        Benchmark::Start(options) => start::run(options).boxed_local(),
    })
}
