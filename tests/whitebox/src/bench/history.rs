//! `libra-bench history`: compares searches, memory and throughput of a node with a million ended
//! statements and one with ten thousand.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{StatementRecord, StatementState, Usage};
use libra_service::clock::now_ms;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::clients::{per_second, seconds};
use super::process;
use super::report::{Goal, Report};
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{Libra, restore_past};
use libra_tests::scene::stub;
use libra_tests::stub::process::StubProcess;

const SMALL_HISTORY: u64 = 10_000;
const MONTH_MS: u64 = 30 * 24 * 3_600_000;
const MAX_SEARCH_MS: Goal = Goal::AtMost(100.0);
const MAX_PAGE_MS: Goal = Goal::AtMost(300.0);
const MAX_MEMORY_RATIO: Goal = Goal::AtMost(1.1);
const MIN_THROUGHPUT_RATIO: Goal = Goal::AtLeast(0.95);
/// Typical searches. The last ones find nothing or have to scan many statements.
const SEARCHES: [&str; 13] = [
    "",
    "user=user-300",
    "state=failed",
    "state=failed&user=user-100",
    "pool=interactive&longer-than-ms=20000",
    "text=orders_2024",
    "text=ORDERS_2024%20where&state=failed",
    "text=select&user=user-300",
    "text=999999",
    "since=2020-01-01T00:00:00Z&until=2021-01-01T00:00:00Z",
    "text=no%20such%20text",
    "text=zq",
    "user=nobody",
];

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Ended statements of the larger history.
    #[arg(long, default_value_t = 1_000_000)]
    pub statements: u64,
    /// How often each search is made.
    #[arg(long, default_value_t = 30)]
    pub repeats: usize,
    /// Turns of the throughput.
    #[arg(long, default_value_t = 5)]
    pub turns: usize,
    /// Seconds of one turn, on each side.
    #[arg(long, default_value = "5", value_parser = seconds)]
    pub span: Duration,
    /// Clients that submit at the same time.
    #[arg(long, default_value_t = 64)]
    pub clients: usize,
}

struct Side {
    name: &'static str,
    libra: Libra,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or a request fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("history")?;
    let stub = stub().await?;
    let mut sides = Vec::new();
    for (name, statements) in [("few", SMALL_HISTORY), ("many", options.statements)] {
        let begun = Instant::now();
        let libra = with_history(&stub, options, statements).await?;
        let took = begun.elapsed().as_secs_f64();
        report.figure(format!("{statements} statements restored in"), took, "s");
        sides.push(Side { name, libra });
    }
    throughput(options, &sides, &mut report).await?;
    searches(options, &sides[1].libra, &mut report).await?;
    // Run the same searches here, so that the memory is comparable. Ignore the times.
    searches(options, &sides[0].libra, &mut Report::begin("few")?).await?;
    let mut memory = Vec::new();
    for side in &sides {
        let pid = side.libra.pid().context("it ended")?;
        let resident = process::memory(pid)?.resident;
        report.figure(format!("memory, {}", side.name), resident, "MB");
        memory.push(resident);
    }
    report.judge(
        "memory, many / few",
        memory[1] / memory[0],
        "",
        MAX_MEMORY_RATIO,
    );
    report.end()
}

/// Starts a node and restores a history of `statements` statements from a generated backup.
async fn with_history(stub: &StubProcess, options: &Options, statements: u64) -> Result<Libra> {
    let libra =
        Libra::on(stub.connection_string()).set("libra.scheduler.slots", options.clients + 1);
    let mut libra = libra.start().await?;
    restore_past(
        &libra,
        None,
        statements,
        last_month(statements).map(Entity::Past),
    )
    .await?;
    // Restart, so that the memory of the restore does not count.
    libra.stop().await?;
    libra.start().await?;
    Ok(libra)
}

/// Generates ended statements of 1,000 users, spread over the last 27 days.
pub(super) fn last_month(statements: u64) -> impl Iterator<Item = StatementRecord> {
    let (end_ms, mut random) = (now_ms(), StdRng::seed_from_u64(1));
    (1..=statements).map(move |job| {
        let at_ms = end_ms - MONTH_MS * 9 / 10 * (statements - job) / statements - 60_000;
        statement(job, at_ms, &mut random)
    })
}

fn statement(job: u64, at_ms: u64, random: &mut StdRng) -> StatementRecord {
    const TABLES: [&str; 5] = ["orders", "customers", "events", "sales", "stock"];
    const PARTS: [&str; 6] = ["2023", "2024", "2025", "raw", "daily", "eu"];
    const COLUMNS: [&str; 6] = ["id", "user_id", "amount", "country", "status", "created_at"];
    let mut any = |words: &[&'static str]| words[random.random_range(0..words.len())];
    let tables = [any(&TABLES), any(&TABLES)];
    let (part, columns) = (any(&PARTS), [any(&COLUMNS), any(&COLUMNS), any(&COLUMNS)]);
    let [from, with] = tables;
    let [a, b, c] = columns;
    let code = match job % 10 {
        0..=2 => {
            format!("SELECT {a}, {b} FROM {from}_{part} WHERE {c} = {job} ORDER BY {a} LIMIT 100")
        }
        3..=7 => format!(
            "SELECT {a}, sum({b}) AS total, count(*) FROM {from}_{part} JOIN {with}_{part} USING ({c}) WHERE {b} BETWEEN \
             {job} AND {} GROUP BY {a} HAVING total > 10",
            job * 3
        ),
        8 => format!(
            "INSERT INTO {from}_{part} SELECT * FROM {with}_{part} WHERE {c} >= '2026-03-0{}'",
            job % 9
        ),
        _ => "SELECT 1".to_owned(),
    };
    // A few users run most statements.
    let user = (random.random_range(0.0..1.0_f64).powi(3) * 1_000.0) as u32;
    let ran_ms = (random.random_range(0.0..1.0_f64).powi(8) * 60_000.0) as u64;
    let has_failed = random.random_range(0..25) == 0;
    let state = if has_failed {
        StatementState::Failed
    } else {
        StatementState::Succeeded
    };
    let table = |name| vec![format!("spark_catalog.shop.{name}_{part}")];
    StatementRecord {
        reads: table(from),
        writes: if job % 10 == 8 {
            table(with)
        } else {
            Vec::new()
        },
        tags: if job.is_multiple_of(5) {
            vec!["dbt".to_owned(), format!("dbt:{from}")]
        } else {
            Vec::new()
        },
        usage: Some(Usage {
            core_ms: 3 * ran_ms,
            tasks: 3,
            ..Usage::default()
        }),
        usage_at_ms: at_ms,
        job,
        session_id: "default".to_owned(),
        user: format!("user-{user}"),
        pool: if job.is_multiple_of(4) {
            "interactive"
        } else {
            "default"
        }
        .to_owned(),
        state: state.into(),
        code,
        operation_id: format!("00000000-0000-4000-8000-{job:012}"),
        submitted_at_ms: at_ms - ran_ms,
        started_at_ms: at_ms - ran_ms,
        completed_at_ms: at_ms,
        kind: "sql".to_owned(),
        server: "stub".to_owned(),
        ..StatementRecord::default()
    }
}

async fn searches(options: &Options, libra: &Libra, report: &mut Report) -> Result<()> {
    for (what, path, accept, goal) in [
        (
            "search",
            "/api/v1/statements",
            "application/json",
            MAX_SEARCH_MS,
        ),
        ("page", "/statements", "text/html", MAX_PAGE_MS),
    ] {
        let mut all = Vec::new();
        for search in SEARCHES {
            // The page has this filter in seconds.
            let query = if what == "page" {
                search.replace("-ms=20000", "=20")
            } else {
                search.to_owned()
            };
            let path = format!("{path}?{query}");
            let mut times = Vec::new();
            for _ in 0..options.repeats {
                let begun = Instant::now();
                libra.api.get_as(&path, accept).await?.expect(&[200])?;
                times.push(begun.elapsed().as_secs_f64() * 1e3);
            }
            report.figure(format!("{what} `{search}`, p50"), median(&times), "ms");
            all.extend(times);
        }
        report.judge(format!("{what}, p99"), quantile(&all, 0.99), "ms", goal);
    }
    Ok(())
}

/// Measures the throughput of all sides, in turns.
async fn throughput(options: &Options, sides: &[Side], report: &mut Report) -> Result<()> {
    const MEASURE: &str = "throughput";
    for turn in 0..=options.turns {
        for n in 0..sides.len() {
            let side = &sides[(n + turn) % sides.len()];
            let nodes = std::slice::from_ref(&side.libra.api);
            let rate = per_second(nodes, options.clients, options.span).await?;
            // The first turn is a warm-up.
            if turn > 0 {
                report.row(MEASURE, side.name, rate, "statements/s");
            }
        }
    }
    let of = |name: &str| median(&report.values(MEASURE, name));
    let (few, many) = (of("few"), of("many"));
    report.judge(
        "throughput, many / few",
        many / few,
        "",
        MIN_THROUGHPUT_RATIO,
    );
    Ok(())
}
