//! Kills coordinators, drivers and submitting clients at random, while batches run on a Standalone cluster.
//!
//! The program of each batch notes that it runs. At the end, each batch must have succeeded, its program must have run
//! exactly once, and its log must be complete.

mod program;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use libra_api::{Batch, BatchState, SubmitBatchRequest};
use reqwest::Method;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::steps::{kill_and_restart, pause, try_send, until_progress};
use super::{Options, Scenario};
use crate::dice::Dice;
use crate::harness::{Api, Cluster, Marker, Standalone, until, until_some};
use crate::report::Report;
use crate::scene::NOWHERE;

pub use program::{Program, missing_line};

/// Several JVMs start for each batch. On a busy machine with two cores, that takes minutes.
const TIME_LIMIT: Duration = Duration::from_secs(1_200);
const ANSWER_WITHIN: Duration = Duration::from_secs(120);
/// Maximum random pause between two kills.
const PAUSE_MS: u64 = 8_000;
const PROGRESS_WITHIN: Duration = Duration::from_secs(15);
/// Maximum number of lines of a log.
const LINES: u64 = 400;
/// Number of clients that submit batches.
const CLIENTS: u32 = 4;
/// A client submits its next batch when the program of this many batches earlier has begun. So kills meet submissions
/// during the whole run.
const AHEAD: usize = 3;

/// Kills coordinators, drivers and submitting clients while batches run: 1,000 batches (short: 20).
#[derive(Debug, clap::Args)]
pub(super) struct Batches {
    /// How many batches have a SparkContext. The programs of the others end at once [default: 50, short: 2].
    #[arg(long)]
    with_context: Option<u32>,
    /// Number of batches that run at the same time.
    #[arg(long, default_value_t = 4)]
    running: u32,
}

/// A batch that a client has submitted.
struct Submitted {
    id: String,
    name: String,
    lines: u64,
}

impl Scenario for Batches {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let count = u32::try_from(options.count(20, 1_000))?;
        let with_context = self.with_context.unwrap_or(options.pick(2, 50));
        let began = Instant::now();
        let program = Arc::new(Program::compile()?);
        let spark = Standalone::start(4, self.running).await?;
        let builder = Cluster::on(NOWHERE).isolated(1);
        let builder = builder.set("libra.batches.max-running", self.running);
        let mut cluster = spark.configure_cluster(builder).start().await?;
        let mut clients = JoinSet::new();
        let killed = Arc::new(AtomicUsize::new(0));
        for number in 0..CLIENTS {
            let share = |all: u32| all / CLIENTS + u32::from(number < all % CLIENTS);
            let client = Client {
                apis: cluster.apis(),
                program: Arc::clone(&program),
                dice: Dice::new(options.seed, u64::from(number) + 1),
                killed: Arc::clone(&killed),
            };
            clients.spawn(client.submit_all(share(count), share(with_context)));
        }
        // When the drivers of each batch were killed, in seconds since the start of the run.
        let mut driver_kills: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        let progress = || program.runs().map_or(0, |runs| runs.len());
        let mut dice = Dice::new(options.seed, 0);
        let mut submitted = Vec::new();
        loop {
            while let Some(batches) = clients.try_join_next() {
                submitted.extend(batches??);
            }
            if clients.is_empty() && !has_live_batches(&cluster).await {
                break;
            }
            pause(&mut dice, PAUSE_MS).await;
            // On a busy machine, drivers would otherwise be killed again and again before they can start.
            until_progress(progress(), PROGRESS_WITHIN, progress).await;
            let drivers = spark.batch_drivers()?;
            let at = usize::try_from(dice.below(drivers.len() as u64))?;
            let what = match drivers.get(at) {
                Some((driver, batch)) if !dice.once_in(3) => {
                    let kills = driver_kills.entry(batch.clone()).or_default();
                    kills.push(began.elapsed().as_secs());
                    // It may have ended meanwhile.
                    let _ = Standalone::kill(*driver);
                    "driver"
                }
                _ => {
                    let id = dice.below(3) + 1;
                    kill_and_restart(&mut cluster, id, &mut dice, 2_000).await?;
                    "coordinator"
                }
            };
            report.add(format!("kills: {what}"), 1);
            anyhow::ensure!(
                began.elapsed() < TIME_LIMIT * (count / 20 + 1),
                "it takes too long"
            );
        }
        report.add("kills: client", killed.load(Ordering::Relaxed));
        let runs = program.runs()?;
        for batch in &submitted {
            let found = runs.get(&batch.name).copied().unwrap_or_default();
            let kills = driver_kills.remove(&batch.id).unwrap_or_default();
            report.sample("kills of one batch's drivers", kills.len() as f64);
            check(cluster.any()?, batch, found, &kills, report).await?;
        }
        let ids: BTreeMap<&str, &str> = submitted
            .iter()
            .map(|it| (it.id.as_str(), it.name.as_str()))
            .collect();
        if ids.len() != count as usize || runs.len() != ids.len() {
            report.broken(format!(
                "{} ids and {} programs instead of {}",
                ids.len(),
                runs.len(),
                count
            ));
        }
        if let Err(error) = spark.until_empty(ANSWER_WITHIN).await {
            report.broken(format!("left over: {error:#}"));
        }
        report.require("kills: driver", 1);
        Ok(())
    }
}

/// Whether some batches have not ended. Also true if no coordinator answers.
async fn has_live_batches(cluster: &Cluster) -> bool {
    let Ok(api) = cluster.any() else { return true };
    for state in ["queued", "starting", "running"] {
        let list = api.get(&format!("batches?state={state}&limit=1")).await;
        let list = list.and_then(|reply| reply.json::<libra_api::BatchList>(&[200]));
        if !list.is_ok_and(|list| list.batches.is_empty()) {
            return true;
        }
    }
    false
}

async fn check(
    api: &Api,
    submitted: &Submitted,
    runs: usize,
    kills: &[u64],
    report: &mut Report,
) -> Result<()> {
    let (id, name) = (&submitted.id, &submitted.name);
    let batch: Batch = api.get(&format!("batches/{id}")).await?.json(&[200])?;
    if batch.state == BatchState::Succeeded && runs == 1 {
        report.add("batches that succeeded and ran once", 1);
    } else {
        let (state, error) = (batch.state, batch.error);
        report.broken(format!(
            "{id} has run {runs} times and is {state:?}: {error:?}. Its drivers were killed at {kills:?} s"
        ));
    }
    let log = api.get(&format!("batches/{id}/log")).await?;
    log.expect(&[200])?;
    if let Some(line) = missing_line(&log.text(), name, submitted.lines) {
        report.broken(format!("the log of {id} lacks `{line}`"));
    }
    Ok(())
}

/// Submits batches, one after another.
struct Client {
    apis: Vec<Api>,
    program: Arc<Program>,
    dice: Dice,
    /// How often a client was killed while it submitted a batch.
    killed: Arc<AtomicUsize>,
}

impl Client {
    async fn submit_all(mut self, count: u32, with_context: u32) -> Result<Vec<Submitted>> {
        let mut submitted = Vec::new();
        for number in 0..count {
            let name = format!("once-{}", Marker::new());
            let lines = self.dice.below(LINES) + 1;
            if let Some(earlier) = submitted
                .len()
                .checked_sub(AHEAD)
                .and_then(|at| submitted.get(at))
            {
                let Submitted { name, .. } = earlier;
                // If it never begins, the check at the end says so.
                let _ = until("a program to begin", ANSWER_WITHIN, || async {
                    Ok(self.program.has_begun(name))
                })
                .await;
            }
            // Those with a SparkContext are spread over the run.
            let batch = if number * with_context % count < with_context {
                self.program.batch_with_context(&name, lines, 0)
            } else {
                self.program.batch(&name, lines, 0)
            };
            let id = self.submit(&name, &batch).await?;
            submitted.push(Submitted { id, name, lines });
        }
        Ok(submitted)
    }

    /// Submits a batch with a key. Clients are killed at random before they hear the answer, and the next one repeats the
    /// request with the same key, perhaps at another coordinator. Returns the batch's id.
    async fn submit(&mut self, key: &str, batch: &SubmitBatchRequest) -> Result<String> {
        let (apis, killed, dice) = (&self.apis, &self.killed, &mut self.dice);
        until_some("a coordinator to accept a batch", ANSWER_WITHIN, || {
            let at = usize::try_from(dice.below(apis.len() as u64)).unwrap_or_default();
            let patience = if dice.once_in(3) {
                Duration::from_millis(dice.below(30))
            } else {
                ANSWER_WITHIN
            };
            let api = apis.get(at).cloned();
            async move {
                let api = api.context("no coordinator")?;
                let request = api.request(Method::POST, "batches");
                let request = request.header("Idempotency-Key", key).json(batch);
                let Ok(reply) = timeout(patience, try_send(&api, request)).await else {
                    killed.fetch_add(1, Ordering::Relaxed);
                    return Ok(None);
                };
                let Some(reply) = reply else { return Ok(None) };
                let accepted: Batch = reply.json(&[200, 201])?;
                Ok(Some(accepted.batch_id))
            }
        })
        .await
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

/// Waits until the program of a batch runs.
///
/// # Errors
/// If it does not run after `limit`.
pub async fn running(api: &Api, id: &str, limit: Duration) -> Result<()> {
    let path = format!("batches/{id}");
    until("the batch to run", limit, || async {
        let batch: Batch = api.get(&path).await?.json(&[200])?;
        Ok(batch.state == BatchState::Running)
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
