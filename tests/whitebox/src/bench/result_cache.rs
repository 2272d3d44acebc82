//! `libra-bench result-cache`: what both cache levels give a dashboard, and what they cost other queries.

use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{SparkBuilder, SparkServer, until};
use libra_tests::scenarios::preemption::run_script;

use super::dashboard::{Dashboard, SCHEMA};
use super::report::{Goal, Report};
use super::script::add_rows;

const VIEWERS: usize = 8;
const WRITE: &str = "INSERT INTO lineitem SELECT * FROM lineitem LIMIT 100";
const ON: &str = "coordinator cache on";
const OFF: &str = "coordinator cache off";

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(
    after_long_help = "Needs LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets, and Maven."
)]
pub struct Options {
    /// The tables and queries of TPC-H: the directory that `tests/tpch.sh` prints.
    #[arg(long)]
    pub tpch: String,
    /// Runs only these parts.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// The coordinators' processor time for a query that misses the coordinator cache.
    Misses,
    /// Hits alone, with and without the coordinator cache.
    Hits,
    /// A minute that begins with a write, beside Spark's Thrift Server.
    Dashboard,
    /// A new JDBC connection to a group without a server.
    NoServer,
    /// What the result key costs a new query in Spark. `result_cache.py` measures.
    NewQueries,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server cannot be used, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("result-cache")?;
    let dashboard = Box::pin(Dashboard::start(&options.tpch)).await?;
    let parts = Part::value_variants().iter();
    for part in parts.filter(|it| options.only.is_empty() || options.only.contains(it)) {
        let outcome = match part {
            Part::Misses => misses(&dashboard, &mut report).await,
            Part::Hits => hits(&dashboard, &mut report).await,
            Part::Dashboard => beside_thrift_server(&dashboard, &mut report).await,
            Part::NoServer => without_server(&dashboard, &mut report).await,
            Part::NewQueries => new_queries(options, &mut report).await,
        };
        outcome.with_context(|| format!("{part:?} has failed after:\n{report}"))?;
    }
    report.end()
}

fn spark() -> SparkBuilder {
    SparkServer::builder()
        .conf("spark.driver.memory", "3g")
        .conf("spark.sql.catalogImplementation", "hive")
        .conf("spark.sql.filesourceTableRelationCacheSize", "1000")
}

/// Switches the coordinator cache, and lets both users get these queries once.
async fn prepare(dashboard: &Dashboard, side: &str, queries: &[String]) -> Result<()> {
    let writers = if side == ON { "cluster" } else { "plugin" };
    dashboard
        .admin(&format!("settings set tables.writers {writers}"))
        .await?;
    dashboard.over_rest(2, queries, 0, None).await.map(drop)
}

fn check_ratio(report: &mut Report, measure: &str, unit: &'static str, goal: Goal) {
    report.medians(measure, &[ON, OFF], unit);
    let ratio = median(&report.ratios(measure, ON, OFF));
    report.check(format!("{measure}, on to off"), ratio, "", goal);
}

async fn misses(dashboard: &Dashboard, report: &mut Report) -> Result<()> {
    const MEASURE: &str = "processor time of the coordinators for a miss";
    // The word `now` keeps it out of the coordinator cache.
    let queries = ["SELECT count(*) AS now FROM nation".to_owned()];
    dashboard.over_rest(VIEWERS, &queries, 10, None).await?;
    for side in [ON, OFF, OFF, ON].repeat(2) {
        prepare(dashboard, side, &queries).await?;
        let before = dashboard.processor_time()?;
        let views = dashboard.over_rest(VIEWERS, &queries, 5, None).await?;
        let ms = 1e3 * (dashboard.processor_time()? - before) / views.queries.len() as f64;
        report.row(MEASURE, side, ms, "ms");
    }
    check_ratio(report, MEASURE, "ms", Goal::AtMost(1.05));
    Ok(())
}

async fn hits(dashboard: &Dashboard, report: &mut Report) -> Result<()> {
    let (queries, port) = (&dashboard.queries, dashboard.site.cluster.node(1)?.thrift());
    for side in [OFF, ON] {
        prepare(dashboard, side, queries).await?;
        let jdbc = dashboard
            .over_jdbc(&format!("{port}/{SCHEMA}"), [VIEWERS, 5, 10], &[])
            .await?;
        report.row("8 viewers with JDBC", side, jdbc.queries_per_second, "/s");
        let one = dashboard.over_rest(1, queries, 5, None).await?;
        report.row("1 viewer, p50", side, median(&one.queries), "ms");
        let all = dashboard.over_rest(VIEWERS, queries, 10, None).await?;
        report.row("8 viewers", side, all.queries_per_second, "/s");
    }
    check_ratio(report, "8 viewers", "/s", Goal::AtLeast(25.0));
    check_ratio(report, "1 viewer, p50", "ms", Goal::AtMost(0.125));
    check_ratio(report, "8 viewers with JDBC", "/s", Goal::AtLeast(10.0));
    Ok(())
}

async fn beside_thrift_server(dashboard: &Dashboard, report: &mut Report) -> Result<()> {
    prepare(dashboard, ON, &dashboard.queries).await?;
    let ours = dashboard
        .over_rest(VIEWERS, &dashboard.queries, 60, Some(WRITE))
        .await?;
    let peer = spark().thrift_server().start().await?;
    let port = peer.port();
    dashboard
        .over_jdbc(&format!("{port}/"), [1, 0, 0], &dashboard.creations())
        .await?;
    let theirs = dashboard
        .over_jdbc(
            &format!("{port}/{SCHEMA}"),
            [VIEWERS, 0, 60],
            &[WRITE.to_owned()],
        )
        .await?;
    for (side, views) in [("Libra", &ours), ("Thrift Server", &theirs)] {
        report.figure(
            format!("dashboard, {side}"),
            views.queries_per_second,
            "queries/s",
        );
        for (name, share) in [("p50", 0.5), ("p99", 0.99), ("max", 1.0)] {
            report.figure(
                format!("wait for the whole dashboard, {side}, {name}"),
                quantile(&views.dashboards, share),
                "ms",
            );
        }
    }
    let ratio = ours.queries_per_second / theirs.queries_per_second;
    report.check(
        "dashboard, Libra to Thrift Server",
        ratio,
        "",
        Goal::AtLeast(200.0),
    );
    Ok(())
}

async fn without_server(dashboard: &Dashboard, report: &mut Report) -> Result<()> {
    dashboard
        .admin("settings set tables.writers cluster")
        .await?;
    dashboard
        .admin("pools set elastic --server-group elastic")
        .await?;
    let address = format!(
        "{}/{SCHEMA}?libra.pool=elastic",
        dashboard.site.cluster.node(1)?.thrift()
    );
    // A launched server stays for 15 s, so none can come and go between two looks.
    let has_server = async || {
        anyhow::Ok(
            dashboard
                .admin("servers list")
                .await?
                .to_string()
                .contains("\"elastic-"),
        )
    };
    dashboard.over_jdbc(&address, [1, 0, 0], &[]).await?;
    anyhow::ensure!(
        has_server().await?,
        "the first connection has launched no server"
    );
    until("the server to end", Duration::from_mins(5), || async {
        Ok(!has_server().await?)
    })
    .await?;
    let views = dashboard.over_jdbc(&address, [1, 0, 0], &[]).await?;
    report.figure(
        "the dashboard without a server",
        median(&views.dashboards),
        "ms",
    );
    report.check(
        "servers launched for it",
        has_server().await?.into(),
        "",
        Goal::AtMost(0.0),
    );
    Ok(())
}

async fn new_queries(options: &Options, report: &mut Report) -> Result<()> {
    const SIDES: [&str; 2] = ["with the result cache", "without the result cache"];
    let output = run_script(
        spark(),
        "whitebox/src/bench/result_cache.py",
        std::slice::from_ref(&options.tpch),
    )
    .await?;
    add_rows(report, &output, &SIDES)?;
    for kind in ["TPC-H", "small", "one of 200 partitions"] {
        for (what, limit) in [("time", 1.1), ("processor time", 1.15)] {
            let measure = format!("new query, {kind}, {what}");
            let [with, without] =
                SIDES.map(|side| report.values(&measure, side).iter().sum::<f64>());
            report.check(
                format!("{measure}, ratio"),
                with / without,
                "",
                Goal::AtMost(limit),
            );
        }
    }
    Ok(())
}
