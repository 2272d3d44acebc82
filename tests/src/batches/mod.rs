//! Kills coordinators, drivers and submitting clients at random, while batches run on a Standalone cluster.
//!
//! The program of each batch notes that it runs. At the end, each batch must have succeeded, its program must have run
//! exactly once, and its log must be complete.

mod program;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use libra_api::{Batch, BatchState, SubmitBatchRequest};
use reqwest::Method;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::dice::Dice;
use crate::harness::{Api, Cluster, Marker, Standalone, sleep_for, until, until_some};

pub use program::{Program, missing_line};

const NOWHERE: &str = "sc://127.0.0.1:1";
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

/// Options of a run.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    pub batches: u32,
    /// How many of the batches have a SparkContext. The programs of the others end at once.
    pub with_context: u32,
    /// Number of drivers that run at the same time.
    pub running: u32,
    pub seed: u64,
}

/// Results of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// Number of kills for each kind of process.
    pub killed: BTreeMap<&'static str, u32>,
    /// For each batch, when its drivers were killed, in seconds since the start of the run.
    pub driver_kills: BTreeMap<String, Vec<u64>>,
    pub succeeded: usize,
    /// Broken promises.
    pub wrong: Vec<String>,
    pub took: Duration,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "killed: {:?} in {:.0?}", self.killed, self.took)?;
        let most = self.driver_kills.iter().max_by_key(|(_, at)| at.len());
        if let Some((batch, at)) = most {
            writeln!(f, "most kills of one batch's drivers: {batch} at {at:?} s")?;
        }
        writeln!(f, "batches: {} succeeded", self.succeeded)?;
        for wrong in &self.wrong {
            writeln!(f, "WRONG {wrong}")?;
        }
        write!(f, "{} promises broken", self.wrong.len())
    }
}

/// A batch that a client has submitted.
struct Submitted {
    id: String,
    name: String,
    lines: u64,
}

/// Kills processes while batches run, then checks all promises.
///
/// # Errors
/// If the run cannot be set up or evaluated.
pub async fn run(options: Options) -> Result<Report> {
    let began = Instant::now();
    let program = Arc::new(Program::compile()?);
    let spark = Standalone::start_for_many_drivers(4, options.running).await?;
    let builder = Cluster::on(NOWHERE).isolated(1);
    let builder = builder.set("libra.batches.max-running", options.running);
    let mut cluster = spark.configure_cluster(builder).start().await?;
    share_classes(cluster.any()?, &spark).await?;
    let mut clients = JoinSet::new();
    let killed = Arc::new(AtomicU32::new(0));
    for number in 0..CLIENTS {
        let share = |all: u32| all / CLIENTS + u32::from(number < all % CLIENTS);
        let client = Client {
            apis: cluster.apis(),
            program: Arc::clone(&program),
            dice: Dice::new(options.seed, u64::from(number) + 1),
            killed: Arc::clone(&killed),
        };
        clients.spawn(client.submit_all(share(options.batches), share(options.with_context)));
    }
    let mut report = Report::default();
    let mut dice = Dice::new(options.seed, 0);
    let mut submitted = Vec::new();
    loop {
        while let Some(batches) = clients.try_join_next() {
            submitted.extend(batches??);
        }
        if clients.is_empty() && !has_live_batches(&cluster).await {
            break;
        }
        sleep_for(Duration::from_millis(dice.below(PAUSE_MS))).await;
        until_progress(&program).await;
        let drivers = spark.batch_drivers()?;
        let at = usize::try_from(dice.below(drivers.len() as u64))?;
        let what = match drivers.get(at) {
            Some((driver, batch)) if !dice.once_in(3) => {
                let kills = report.driver_kills.entry(batch.clone()).or_default();
                kills.push(began.elapsed().as_secs());
                // It may have ended meanwhile.
                let _ = Standalone::kill(*driver);
                "driver"
            }
            _ => {
                let id = dice.below(3) + 1;
                cluster.kill9(id)?;
                sleep_for(Duration::from_millis(dice.below(2_000))).await;
                cluster.restart(id).await?;
                "coordinator"
            }
        };
        *report.killed.entry(what).or_default() += 1;
        anyhow::ensure!(
            began.elapsed() < TIME_LIMIT * (options.batches / 20 + 1),
            "it takes too long"
        );
    }
    report
        .killed
        .insert("client", killed.load(Ordering::Relaxed));
    let runs = program.runs()?;
    for batch in &submitted {
        let found = runs.get(&batch.name).copied().unwrap_or_default();
        check(cluster.any()?, batch, found, &mut report).await?;
    }
    let ids: BTreeMap<&str, &str> = submitted
        .iter()
        .map(|it| (it.id.as_str(), it.name.as_str()))
        .collect();
    if ids.len() != options.batches as usize || runs.len() != ids.len() {
        report.wrong.push(format!(
            "{} ids and {} programs instead of {}",
            ids.len(),
            runs.len(),
            options.batches
        ));
    }
    if let Err(error) = spark.until_empty(ANSWER_WITHIN).await {
        report.wrong.push(format!("left over: {error:#}"));
    }
    report.took = began.elapsed();
    Ok(report)
}

/// Runs a batch of each kind, so that the JVMs of all later batches can share their classes.
async fn share_classes(api: &Api, spark: &Standalone) -> Result<()> {
    let program = Program::compile()?;
    let plain = submit(api, &program.batch("plain", 1, 0)).await?;
    let with_context = submit(api, &program.batch_with_context("context", 1, 0)).await?;
    for batch in [plain, with_context] {
        ended(api, &batch.batch_id, TIME_LIMIT).await?;
    }
    spark.share_classes()
}

/// Waits until another program has begun. On a busy machine, drivers would otherwise be killed again and again before they
/// can start. The wait has a limit, so that kills also hit drivers that start.
async fn until_progress(program: &Program) {
    let count = || program.runs().map(|runs| runs.len());
    let before = count().unwrap_or_default();
    // A timeout is fine.
    let _ = until("progress", PROGRESS_WITHIN, || async {
        Ok(count()? > before)
    })
    .await;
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

async fn check(api: &Api, submitted: &Submitted, runs: usize, report: &mut Report) -> Result<()> {
    let (id, name) = (&submitted.id, &submitted.name);
    let batch: Batch = api.get(&format!("batches/{id}")).await?.json(&[200])?;
    if batch.state == BatchState::Succeeded && runs == 1 {
        report.succeeded += 1;
    } else {
        let (state, error) = (batch.state, batch.error);
        let kills = report.driver_kills.get(id).cloned().unwrap_or_default();
        report.wrong.push(format!(
            "{id} has run {runs} times and is {state:?}: {error:?}. Its drivers were killed at {kills:?} s"
        ));
    }
    let log = api.get(&format!("batches/{id}/log")).await?;
    log.expect(&[200])?;
    if let Some(line) = missing_line(&log.text(), name, submitted.lines) {
        report.wrong.push(format!("the log of {id} lacks `{line}`"));
    }
    Ok(())
}

/// Submits batches, one after another.
struct Client {
    apis: Vec<Api>,
    program: Arc<Program>,
    dice: Dice,
    /// How often a client was killed while it submitted a batch.
    killed: Arc<AtomicU32>,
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
                let Ok(reply) = timeout(patience, api.send(request)).await else {
                    killed.fetch_add(1, Ordering::Relaxed);
                    return Ok(None);
                };
                let Ok(reply) = reply else { return Ok(None) };
                if reply.status.is_server_error() || reply.status.as_u16() == 429 {
                    return Ok(None);
                }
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
