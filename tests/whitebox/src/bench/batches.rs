//! `libra-bench batches`: submissions per minute through three coordinators, compared with spark-submit.
//!
//! **Invariant:** a submission counts once Spark's master has the driver. The master has no workers, so no driver runs and
//! takes processor time.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use libra_api::SubmitBatchRequest;
use reqwest::Method;
use tokio::process::Command;
use tokio::task::JoinSet;

use super::report::{Goal, Report};
use libra_tests::harness::{Api, Cluster, Standalone, sleep_for, until};
use libra_tests::scene::NOWHERE;

const LIBRA: &str = "libra";
const SPARK: &str = "spark-submit";
const RATE: &str = "submissions per minute";
/// Minimum number of submissions in the time that spark-submit needs for one.
const MIN_RATIO: Goal = Goal::AtLeast(100.0);
const MIN_RATE: Goal = Goal::AtLeast(1_500.0);
const TIME_LIMIT: Duration = Duration::from_secs(600);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Batches that are submitted through Libra in each turn.
    #[arg(long, default_value_t = 1_500)]
    pub batches: usize,
    /// Clients that submit them at the same time.
    #[arg(long, default_value_t = 16)]
    pub clients: usize,
    /// Submissions with spark-submit in each turn. They all run at the same time.
    #[arg(long, default_value_t = 4)]
    pub submits: usize,
    /// How often each side submits.
    #[arg(long, default_value_t = 3)]
    pub turns: usize,
}

/// Runs the benchmark. Needs `SPARK_HOME` and a JDK.
///
/// # Errors
/// If a process does not start, or a batch is refused.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("batches")?;
    let master = Standalone::without_workers().await?;
    let all = options
        .batches
        .saturating_mul(options.turns)
        .saturating_add(1);
    let builder = Cluster::on(NOWHERE).isolated(1);
    let builder = builder
        .set("libra.batches.max-running", all)
        .set("libra.scheduler.max-queued", all);
    let cluster = master.configure_cluster(builder).start().await?;
    let apis = cluster.apis();
    // The first driver needs the plug-in, which Libra compiles once.
    through_libra(&master, &apis, 1, 1).await?;
    for turn in 0..options.turns {
        for n in 0..2 {
            let is_libra = (n + turn) % 2 == 0;
            let (side, count, took) = if is_libra {
                let took = through_libra(&master, &apis, options.batches, options.clients).await?;
                (LIBRA, options.batches, took)
            } else {
                (
                    SPARK,
                    options.submits,
                    with_spark_submit(&master, options.submits).await?,
                )
            };
            let rate = count as f64 * 60.0 / took.as_secs_f64();
            report.row(RATE, turn, side, rate, "/min");
        }
    }
    let median = |side: &str| libra_tests::figures::median(&report.values(RATE, side));
    let (own, spark) = (median(LIBRA), median(SPARK));
    report.figure("spark-submit, median", spark, "/min");
    report.judge("Libra, median", own, "/min", MIN_RATE);
    report.judge(
        "Libra, compared with spark-submit",
        own / spark,
        "times",
        MIN_RATIO,
    );
    report.end()
}

/// Submits batches, and returns the time until the master has all their drivers.
async fn through_libra(
    master: &Standalone,
    apis: &[Api],
    count: usize,
    clients: usize,
) -> Result<Duration> {
    let before = master.view().await?.drivers.len();
    let began = Instant::now();
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        let api = apis
            .get(client % apis.len())
            .context("no coordinator")?
            .clone();
        let share = count / clients + usize::from(client < count % clients);
        tasks.spawn(async move {
            let batch = SubmitBatchRequest {
                file: "/no/such.jar".to_owned(),
                ..SubmitBatchRequest::default()
            };
            for _ in 0..share {
                let request = api.request(Method::POST, "batches").json(&batch);
                api.send(request).await?.expect(&[201])?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(client) = tasks.join_next().await {
        client??;
    }
    until("the drivers to be with the master", TIME_LIMIT, || async {
        // The answer is long, and the master needs its time for submissions.
        sleep_for(CHECK_INTERVAL).await;
        Ok(master.view().await?.drivers.len() >= before + count)
    })
    .await?;
    Ok(began.elapsed())
}

/// Runs `count` spark-submit processes at the same time, and returns the time until all have ended.
async fn with_spark_submit(master: &Standalone, count: usize) -> Result<Duration> {
    let began = Instant::now();
    let mut submits = JoinSet::new();
    for _ in 0..count {
        let mut command = Command::from(master.submit());
        command.args(["--deploy-mode", "cluster", "--class", "X", "/no/such.jar"]);
        submits.spawn(async move { command.output().await });
    }
    while let Some(output) = submits.join_next().await {
        let output = output??;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{errors}");
    }
    Ok(began.elapsed())
}
