//! Kills coordinators, drivers and submitting clients at random, while batches run on a Standalone cluster.
//!
//! The program of each batch records that it runs. At the end, each batch must have succeeded, its program must have run
//! exactly once, and its log must be complete.

mod program;

use std::time::Duration;

use anyhow::Result;
use libra_api::{Batch, BatchState, SubmitBatchRequest};
use reqwest::Method;
use tokio::time::timeout;

use super::steps::{kill_and_restart, pause, try_send};
use super::{Options, Scenario};
use crate::fault_loop::Client;
use crate::harness::{Api, Cluster, Marker, Standalone, until, until_some};
use crate::load::targets::Targets;
use crate::report::Report;
use crate::rng::Rng;
use crate::scene::NOWHERE;

pub use program::{Program, missing_line};

/// Several JVMs start for each batch. On a busy machine with two cores, that takes minutes.
const TIME_LIMIT: Duration = Duration::from_secs(600);
const ANSWER_WITHIN: Duration = Duration::from_secs(120);
/// Maximum random pause between two kills.
const PAUSE_MS: u64 = 8_000;
const BURST: usize = 4;
/// Maximum number of lines of a log.
const LINES: u64 = 400;
/// Number of batches that run at the same time. There is one more client, so batches also queue.
const RUNNING: u32 = 3;
/// One of so many batches of the first client has a SparkContext. The programs of the others end at once.
const CONTEXT_INTERVAL: usize = 5;

/// Kills coordinators and drivers while batches run, and interrupts submissions: 500 kills (short: 4).
#[derive(Debug, clap::Args)]
pub(super) struct Batches {}

impl Scenario for Batches {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let program = Program::compile()?;
        let spark = Standalone::start(4, RUNNING + 1).await?;
        let builder = Cluster::on(NOWHERE).isolated(1);
        let builder = builder.set("libra.batches.max-running", RUNNING);
        let mut cluster = spark.configure_cluster(builder).start().await?;
        let submitters = (0..=RUNNING).map(|number| Submitter {
            targets: Targets::all(&cluster.apis()),
            program: &program,
            uses_context: number == 0,
            rng: Rng::new(options.seed, u64::from(number) + 1),
            submitted: Vec::new(),
        });
        let mut submitters: Vec<_> = submitters.collect();
        let kill = async |turn: usize, rng: &mut Rng| {
            pause(rng, PAUSE_MS).await;
            if turn.is_multiple_of(2) {
                kill_any_driver(&spark, rng).await?;
                return Ok("kill of a driver".to_owned());
            }
            kill_and_restart(&mut cluster, rng.below(3) + 1, rng, 2_000).await?;
            anyhow::Ok("kill of a coordinator".to_owned())
        };
        options
            .fault_loop((4, 500), BURST)
            .run(&mut submitters, kill, report)
            .await?;
        for (id, name, lines) in submitters.into_iter().flat_map(|it| it.submitted) {
            let log = cluster.any()?.get(&format!("batches/{id}/log")).await?;
            if let Some(line) = missing_line(&log.expect(&[200])?.text(), &name, lines) {
                report.broken(format!("the log of {id} lacks `{line}`"));
            }
        }
        if let Err(error) = spark.until_empty(ANSWER_WITHIN).await {
            report.broken(format!("left over: {error:#}"));
        }
        report.check_writes(program.runs()?);
        Ok(())
    }
}

async fn kill_any_driver(spark: &Standalone, rng: &mut Rng) -> Result<()> {
    let drawn = rng.below(RUNNING.into()) as usize;
    until("a driver to kill", TIME_LIMIT, || async {
        let drivers = spark.batch_drivers()?;
        // It may have ended meanwhile.
        Ok(drivers
            .iter()
            .cycle()
            .nth(drawn)
            .is_some_and(|(pid, _)| Standalone::kill(*pid).is_ok()))
    })
    .await
}

/// Runs batches, one after another.
struct Submitter<'a> {
    targets: Targets,
    program: &'a Program,
    uses_context: bool,
    rng: Rng,
    /// The id, the name and the number of printed lines of each batch.
    submitted: Vec<(String, String, u64)>,
}

impl Client for Submitter<'_> {
    async fn step(&mut self, report: &mut Report) -> Result<()> {
        let name = format!("once-{}", Marker::new());
        let lines = self.rng.below(LINES) + 1;
        let batch = if self.uses_context && self.submitted.len() % CONTEXT_INTERVAL == 1 {
            self.program.batch_with_context(&name, lines, 0)
        } else {
            self.program.batch(&name, lines, 0)
        };
        let send = || async {
            let api = self.targets.next();
            let request = api.request(Method::POST, "batches").json(&batch);
            anyhow::Ok(try_send(&api, request.header("Idempotency-Key", &name)).await)
        };
        // A client dies before it reads the answer. Its successor repeats the request at the next coordinator.
        while self.rng.once_in(3) {
            let _ = timeout(Duration::from_millis(self.rng.below(30)), send()).await;
            report.add("interrupted submissions", 1);
        }
        let reply = until_some("a coordinator to accept a batch", ANSWER_WITHIN, send).await?;
        let accepted: Batch = reply.json(&[200, 201])?;
        let batch = ended(&self.targets.next(), &accepted.batch_id, TIME_LIMIT).await?;
        if batch.state != BatchState::Succeeded {
            report.broken(format!("{name} has not succeeded: {batch:?}"));
        }
        report.wrote(&name, batch.state == BatchState::Succeeded);
        self.submitted.push((batch.batch_id, name, lines));
        Ok(())
    }
}

/// Waits for the end of a batch.
///
/// # Errors
/// If it has not ended after `limit`.
pub async fn ended(api: &Api, id: &str, limit: Duration) -> Result<Batch> {
    let path = format!("batches/{id}?wait=5");
    until_some("the batch to end", limit, || async {
        let Ok(reply) = api.get(&path).await else {
            return Ok(None);
        };
        if reply.status.is_server_error() {
            return Ok(None);
        }
        let batch: Batch = reply.json(&[200])?;
        Ok(batch.state.has_ended().then_some(batch))
    })
    .await
}

/// Submits a batch.
///
/// # Errors
/// If it is refused.
pub async fn submit(api: &Api, batch: &SubmitBatchRequest) -> Result<Batch> {
    let request = api.request(Method::POST, "batches").json(batch);
    api.send(request).await?.json(&[201])
}
