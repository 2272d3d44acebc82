//! `libra-bench system-tables`: queries on `libra.system.statements` with a long history, beside a short one.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::figures::median;
use libra_tests::harness::{Libra, SparkServer, Submit, restore_past};
use serde_json::Value;

use super::process::peak_memory;
use super::report::{Goal, Report};
use super::scale::past::write_history;

const SIDES: [&str; 2] = ["long history", "short history"];
const SHORT_HISTORY: u64 = 1_000;
const WARM_UP_TURNS: u32 = 10;
const TIME_LIMIT: Duration = Duration::from_secs(900);
/// The history's busiest user.
const LAST_HOUR: &str = "SELECT * FROM libra.system.statements
    WHERE executed_as = 'user-0' AND start_time > now() - INTERVAL 1 HOUR";
const SUM: &str = "SELECT count(*), count(DISTINCT statement_id), sum(total_task_duration_ms)
    FROM libra.system.statements WHERE executed_as LIKE 'user-%'";

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "Needs SPARK_HOME, which `tests/run` sets.")]
pub struct Options {
    /// Number of statements in the long history.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub statements: u64,
    /// How often each side runs the selective query, after its warm-up.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    pub turns: u32,
}

/// Starts a node whose history has this many statements, from 27 days.
async fn node_with_history(spark: &SparkServer, statements: u64) -> Result<Libra> {
    let mut node = Libra::on(&spark.address())
        .set("libra.history.statements", 2 * statements)
        .start()
        .await?;
    Box::pin(restore_past(&node, None, statements, std::iter::empty())).await?;
    node.kill()?;
    let file = node.data_dir().join("history.sqlite");
    for log in ["sqlite-wal", "sqlite-shm"] {
        let _ = std::fs::remove_file(file.with_extension(log));
    }
    write_history(&file, statements).await?;
    node.start().await?;
    Ok(node)
}

/// Returns the rows of a query, and its time in ms.
async fn query(node: &Libra, sql: &str) -> Result<(Vec<Vec<Value>>, f64)> {
    let began = Instant::now();
    let ended = node
        .api
        .run("default", &Submit::sql(sql), TIME_LIMIT)
        .await?;
    ensure!(ended.error.is_none(), "{sql}: {:?}", ended.error);
    Ok((ended.rows(), began.elapsed().as_secs_f64() * 1e3))
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or a query has a wrong result.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("system-tables")?;
    let spark = SparkServer::builder().with_plugin().start().await?;
    let long = node_with_history(&spark, options.statements).await?;
    let short = node_with_history(&spark, SHORT_HISTORY).await?;
    let measure = "one user's last hour";
    for turn in 0..WARM_UP_TURNS + options.turns {
        for (side, node) in SIDES.into_iter().zip([&long, &short]) {
            let (_, ms) = query(node, LAST_HOUR).await?;
            if turn >= WARM_UP_TURNS {
                report.row(measure, side, ms, "ms");
            }
        }
    }
    report.medians(measure, &SIDES, "ms");
    let ratio = median(&report.ratios(measure, SIDES[0], SIDES[1]));
    report.check("long to short history", ratio, "", Goal::AtMost(2.0));

    let before = peak_memory(long.coordinator()?)?;
    let (rows, ms) = query(&long, SUM).await?;
    let is_complete = |count: &Value| *count == options.statements;
    ensure!(rows[0][..2].iter().all(is_complete), "{rows:?}");
    report.figure("a sum over all statements", ms / 1e3, "s");
    let growth = peak_memory(long.coordinator()?)? - before;
    report.check(
        "growth of the coordinator's peak memory",
        growth,
        "MB",
        Goal::AtMost(100.0),
    );
    report.end()
}
