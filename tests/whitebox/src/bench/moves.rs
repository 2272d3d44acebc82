//! `libra-bench moves`: what moves for load give six sessions that all began on one of two fixed servers.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use libra_tests::figures::median;
use libra_tests::harness::{Libra, Metastore, SparkServer, libra, libra_binary};

use super::report::{Goal, Report};
use super::sides::{Direct, Through};

/// Explains the goal in `--help`.
const EXPLAINED: &str = "\
Goal: at least 1.7 times the statements per second of the older build. The time of the moves counts. Tasks sleep, so the
slots are the limit, and not the processors of this machine.

Needs SPARK_HOME, which `tests/run` sets.";

const SESSIONS: usize = 6;
/// The pool `interactive` reserves one of them, so two statements run on each server.
const SLOTS: u32 = 3;
const QUERY: &str = "SELECT reflect('java.lang.Thread', 'sleep', 2000 + id) FROM range(0, 1, 1, 1)";
const MEASURE: &str = "statements";
const SIDES: [&str; 2] = ["before", "now"];

/// What is measured.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXPLAINED)]
pub struct Options {
    /// The binary `libra` of a build without moves for load.
    #[arg(long, env = "LIBRA_TEST_BIN_BEFORE")]
    pub before: PathBuf,
    /// Number of turns of each build.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub turns: u32,
    /// Length of a turn.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(10..))]
    pub seconds: u64,
}

/// Runs the benchmark.
///
/// # Errors
/// If a server does not start, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("moves")?;
    let metastore = Metastore::start().await?;
    let servers = try_join_all([warm_server(&metastore), warm_server(&metastore)]).await?;
    let mut builds = [
        (SIDES[0], options.before.clone()),
        (SIDES[1], libra_binary()?),
    ];
    for _ in 0..options.turns {
        for (side, binary) in builds.clone() {
            let rate = turn(binary, &servers, Duration::from_secs(options.seconds)).await?;
            report.next_row(MEASURE, side, rate, "1/s");
        }
        builds.reverse();
    }
    let [before, now] = SIDES.map(|side| median(&report.values(MEASURE, side)));
    report.judge(
        "statements per second, ratio",
        now / before,
        "",
        Goal::AtLeast(1.7),
    );
    report.end()
}

async fn warm_server(metastore: &Metastore) -> Result<SparkServer> {
    let server = metastore
        .spark(SparkServer::builder().cores(4))
        .start()
        .await?;
    let direct = Direct::open(&server.address()).await?;
    direct.run("SHOW TABLES").await?;
    direct.run(QUERY).await?;
    direct.close().await?;
    Ok(server)
}

/// Returns the statements per second of a new coordinator.
async fn turn(binary: PathBuf, servers: &[SparkServer], time: Duration) -> Result<f64> {
    let node = Libra::on(&servers[0].address())
        .binary(Some(binary))
        .set("libra.session.mode", "ISOLATED")
        .set("libra.scheduler.slots", SLOTS)
        .start()
        .await?;
    let sessions: Vec<_> = (0..SESSIONS)
        .map(|it| Through::new(&node.api, &format!("s-{it}")))
        .collect();
    let view = format!("CREATE TEMPORARY VIEW nap (slept) AS {QUERY}");
    try_join_all(sessions.iter().map(|it| it.run(&view))).await?;
    let (admin, second) = (format!("127.0.0.1:{}", node.grpc()), servers[1].address());
    libra(&["admin", "--endpoint", &admin, "servers", "add", &second])
        .await?
        .expect(0)?;
    let began = Instant::now();
    let counts = try_join_all(sessions.iter().map(async |session| {
        let mut count = 0;
        while began.elapsed() < time {
            session.run("SELECT * FROM nap").await?;
            count += u32::from(began.elapsed() < time);
        }
        anyhow::Ok(count)
    }))
    .await?;
    node.api.close_sessions().await?;
    Ok(f64::from(counts.iter().sum::<u32>()) / time.as_secs_f64())
}
