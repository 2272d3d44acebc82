//! `libra-bench spark`: compares Libra with a direct connection to Spark, on one real server.
//! [`EXPLAINED`] has the goals, and says why throughput uses a special statement.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;

use super::clients::seconds;
use super::large::{Large, max_rows};
use super::report::{Goal, Report};
use super::sides::{Direct, Through, order};
use super::throughput::Throughput;
use super::work::Work;
use libra_tests::figures::median;
use libra_tests::harness::{Api, Libra};

const SMALL: &str = "SELECT 1";
/// The goals.
const MAX_ADDED_MS: Goal = Goal::AtMost(10.0);
const MIN_THROUGHPUT: Goal = Goal::AtLeast(0.97);

const LATENCY: &str = "latency of SELECT 1";

/// Spark sends a partition when it has all its rows. This query returns one row at once, and one
/// after 300 ms.
const TWO_PARTITIONS: &str = "SELECT id, IF(id = 0, '', reflect('java.lang.Thread', 'sleep', bigint(300))) AS slept \
     FROM range(0, 2, 1, 2)";
const FIRST_ROW: &str = "first row of a statement that runs on";
const MAX_FIRST_ROW_ADDED_MS: Goal = Goal::AtMost(50.0);

/// Explains the goals in `--help`.
pub(super) const EXPLAINED: &str = "\
Goals: SELECT 1 takes at most 10 ms more at p50; the first row of a statement that runs on comes at
most 50 ms later; throughput at least 0.97, and MB/s of a 100 MB result at least 0.9, of what Spark
Connect gives directly. All is measured in turns on one server.

Throughput is held to its goal with an aggregate that takes about 400 ms alone on one core; its size
is found at the start, directly on Spark, and its time printed. One client gets t / (t + a) of direct
throughput where a statement takes t and Libra adds a; with a = 10 ms that is 0.97 or more only from
t = 323 ms on. With SELECT 1 at t = 18 ms, 10 ms make it 0.64, and 0.97 would ask for 0.6 ms: the two
goals exclude each other there. Throughput of SELECT 1 is measured and printed too, without a goal,
with the processor time that Libra takes per statement: with more clients than cores that, not
latency, is what lowers the ratio. Libra has a slot for each client, and the reserved one.

A result is read while Spark sends it. Three results that cost Spark differently are held to the goal:
the guide's large_table, the newest first; the same as it stands (a table of the same columns is made,
and dropped again); bare numbers out of range(). Each is read by clients that only count bytes, which
shows what Libra itself costs, and into an Arrow table in Python: by Spark's own client, and through
Libra.

Large results need LIBRA_TEST_CLIENTS and SPARK_HOME, which `tests/run` sets.";

/// How much is measured, and where.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXPLAINED)]
pub struct Options {
    /// The Spark Connect server, `sc://host:port`.
    #[arg(long, env = "LIBRA_TEST_SPARK")]
    pub remote: String,
    /// A running Libra on that server in SHARED mode; started if it is left out.
    #[arg(long)]
    pub url: Option<String>,
    /// Statements on each side for latency.
    #[arg(long, default_value_t = 200)]
    pub samples: usize,
    /// Turns on each side for throughput.
    #[arg(long, default_value_t = 5)]
    pub turns: usize,
    /// What the clients run for the throughput that has a goal; an aggregate of about 400 ms on one
    /// core if it is left out.
    #[arg(long)]
    pub statement: Option<String>,
    /// Seconds of one turn of throughput.
    #[arg(long = "seconds", default_value = "5", value_parser = seconds)]
    pub span: Duration,
    /// Numbers of clients.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 8, 32])]
    pub clients: Vec<usize>,
    /// Turns on each side for each large result: it takes Spark a tenth longer one time than another.
    #[arg(long, default_value_t = 15)]
    pub downloads: usize,
    /// Size of the large results, in MB of Arrow; 0 leaves them out.
    #[arg(long, default_value_t = 100)]
    pub megabytes: u32,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server cannot be used, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("spark")?;
    let direct = Direct::open(&options.remote).await?;
    let (mut started, mut pid) = (None, None);
    let api = match &options.url {
        Some(url) => Api::new(url)?,
        None => {
            let slots = options.clients.iter().copied().max().unwrap_or(1);
            let libra = Libra::on(&options.remote)
                .set("libra.scheduler.slots", slots + 1)
                .set("libra.results.max-rows", max_rows(options.megabytes).max(1))
                .start()
                .await?;
            pid = libra.pid();
            started.insert(libra).api.clone()
        }
    };
    let bench = Bench {
        direct,
        through: Through::new(&api, "default"),
        libra: pid,
    };
    bench.warm_up(options.samples.min(50)).await?;
    bench.latency(options.samples, &mut report).await?;
    bench
        .first_row(options.samples.min(50), &mut report)
        .await?;
    bench.throughput(options, &mut report).await?;
    let large = Large {
        direct: &bench.direct,
        through: &bench.through,
        remote: &options.remote,
        megabytes: options.megabytes,
        turns: options.downloads,
    };
    large.measure(&mut report).await?;
    bench.direct.close().await?;
    report.end()
}

struct Bench {
    direct: Direct,
    through: Through,
    libra: Option<u32>,
}

impl Bench {
    async fn warm_up(&self, statements: usize) -> Result<()> {
        for _ in 0..statements {
            self.direct.run(SMALL).await?;
            self.through.run(SMALL).await?;
        }
        Ok(())
    }

    async fn latency(&self, samples: usize, report: &mut Report) -> Result<()> {
        for turn in 0..samples {
            for side in order(turn) {
                let begun = Instant::now();
                let rows = if side == "direct" {
                    self.direct.run(SMALL).await?.rows
                } else {
                    self.through.run(SMALL).await?.rows().len() as u64
                };
                let ms = begun.elapsed().as_secs_f64() * 1e3;
                ensure!(rows == 1, "{rows} rows of {SMALL}");
                report.row(LATENCY, turn, side, ms, "ms");
            }
        }
        report.added_time(LATENCY, MAX_ADDED_MS);
        let pairs = report.paired(LATENCY, ["libra", "direct"], |libra, direct| libra - direct);
        report.figure("median of the differences of pairs", median(&pairs), "ms");
        Ok(())
    }

    async fn first_row(&self, samples: usize, report: &mut Report) -> Result<()> {
        for turn in 0..samples {
            for side in order(turn) {
                let begun = Instant::now();
                let mut first = None;
                if side == "direct" {
                    let note = || _ = first.get_or_insert_with(|| begun.elapsed());
                    self.direct.run_with(TWO_PARTITIONS, note).await?;
                } else {
                    let mut lines = 0;
                    let note = |text: Bytes| {
                        lines += text.iter().filter(|byte| **byte == b'\n').count();
                        // The first line has the column names.
                        if lines > 1 {
                            first.get_or_insert_with(|| begun.elapsed());
                        }
                        Ok(())
                    };
                    let through = &self.through;
                    through.follow(TWO_PARTITIONS, "text/csv", note).await?;
                }
                let ms = first.context("no row")?.as_secs_f64() * 1e3;
                report.row(FIRST_ROW, turn, side, ms, "ms");
            }
        }
        report.added_time(FIRST_ROW, MAX_FIRST_ROW_ADDED_MS);
        Ok(())
    }

    async fn throughput(&self, options: &Options, report: &mut Report) -> Result<()> {
        if options.turns == 0 {
            return Ok(());
        }
        let work = match &options.statement {
            Some(sql) => Work::timed(&self.direct, sql.clone()).await?,
            None => Work::calibrated(&self.direct).await?,
        };
        let alone = format!("the work, alone and direct: {}", work.sql);
        report.figure(alone, work.seconds * 1e3, "ms");
        self.through.run(&work.sql).await?;
        let throughput = Throughput {
            direct: &self.direct,
            through: &self.through,
            libra: self.libra,
            turns: options.turns,
            span: options.span,
        };
        for (what, goal) in [
            ((SMALL, SMALL), None),
            (("the work", &*work.sql), Some(MIN_THROUGHPUT)),
        ] {
            for clients in &options.clients {
                throughput.measure(what, *clients, goal, report).await?;
            }
        }
        Ok(())
    }
}
