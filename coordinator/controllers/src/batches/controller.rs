//! Looks after batches while this node leads the cluster: collects what this node observes, asks [`decide`] for the next
//! step, and carries it out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::fair::model::SchedulingOrder;
use libra_actors::ports::RegistryPort as _;
use libra_launch::{DriverState, TokenIssuer};
use libra_proto::registry::{BatchRecord, BatchState, Launch};
use libra_proto::types::{BatchId, PoolShare};
use libra_raft::registry::Registry;
use libra_service::{BackgroundService, NodeIdentity, RaftRegistry, batch_submit};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::decide::{self, Act, Observed};
use super::launch::{end_failed_batch, launch, put_launch};
use super::restarts::{confirm_terminations, end_pauses};
use crate::launches::Launches;

/// Interval between two checks of all drivers.
const INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between two searches for batches to launch. Many batches can end at once.
const LAUNCH_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum number of drivers that are submitted at the same time.
const MAX_SUBMISSIONS: usize = 64;
/// The cluster manager is asked about at most this many drivers at the same time.
const MAX_QUESTIONS: usize = 16;
/// Minimum time between two questions about the same driver. The interval grows with the age of the launch.
const MIN_QUESTION_INTERVAL: Duration = Duration::from_secs(3);
const MAX_QUESTION_INTERVAL: Duration = Duration::from_secs(60);
/// Minimum time between two questions about the cluster's machines, and the timeout of each question.
const MACHINES_INTERVAL: Duration = Duration::from_secs(10);
const MACHINES_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two searches for leftover drivers.
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(60);

/// Gives drivers to batches while this node is the leader. Never returns.
pub async fn run(
    service: BackgroundService,
    registry: RaftRegistry,
    identity: NodeIdentity,
    issuer: Option<TokenIssuer>,
) {
    let config = service.config();
    let Some(settings) = config.batch_launch() else {
        return std::future::pending().await;
    };
    let launches = Arc::new(Launches {
        service,
        registry,
        identity,
        launcher: libra_launch::for_batches(&config, &settings, issuer),
    });
    let mut controller = Controller {
        launches: Arc::clone(&launches),
        settings,
        leads_since: None,
        drivers: BTreeMap::new(),
        machines: Vec::new(),
        machines_asked_at: None,
        cleaned_at: None,
    };
    tokio::join!(
        controller.watch(),
        confirm_terminations(&launches),
        end_pauses(&launches)
    );
}

struct Controller {
    launches: Arc<Launches>,
    /// Where drivers run.
    settings: libra_config::Launch,
    /// When this node became the leader; `None` if it is not the leader.
    leads_since: Option<Instant>,
    /// What this process knows of the drivers of unfinished batches.
    drivers: BTreeMap<BatchId, Watched>,
    /// The memory of each machine of Spark's cluster, in MiB. Empty if it is not known.
    machines: Vec<u64>,
    machines_asked_at: Option<Instant>,
    cleaned_at: Option<Instant>,
}

#[derive(Default)]
struct Watched {
    /// The task that submits the driver. The task is never aborted, because only it knows a newly submitted driver.
    submission: Option<JoinHandle<()>>,
    question: Option<AbortOnDropHandle<Option<DriverState>>>,
    asked_at: Option<Instant>,
    /// The last answer about the driver of the latest launch.
    state: Option<DriverState>,
    runs_since: Option<Instant>,
}

impl Watched {
    fn is_submitting(&self) -> bool {
        let task = self.submission.as_ref();
        task.is_some_and(|task| !task.is_finished())
    }
}

impl Controller {
    async fn watch(&mut self) {
        let mut changes = self.launches.service.batch_changes();
        let mut rounds = LeaderRounds::new(self.launches.registry.leadership(), INTERVAL);
        loop {
            let reset = || {
                self.leads_since = None;
                self.drivers.clear();
            };
            // The channel stays open, because this task holds the service.
            let round = rounds.next_or(changes.changed(), reset).await;
            if self.leads_since.is_none() {
                self.leads_since = Some(Instant::now());
                let launcher = Arc::clone(&self.launches.launcher);
                tokio::spawn(async move { launcher.maintain().await });
            }
            self.clean_up();
            self.ask_for_machines().await;
            self.launch_next();
            if round.is_early {
                sleep(LAUNCH_INTERVAL).await;
            } else {
                self.look().await;
            }
        }
    }

    /// Removes leftover drivers in the background, if this is due.
    fn clean_up(&mut self) {
        if self
            .cleaned_at
            .is_none_or(|at| at.elapsed() >= CLEAN_UP_INTERVAL)
        {
            tokio::spawn(forget_leftovers(Arc::clone(&self.launches)));
            self.cleaned_at = Some(Instant::now());
        }
    }

    /// Asks the cluster manager for its machines, if there are batches and the last answer is old.
    async fn ask_for_machines(&mut self) {
        let is_due = self
            .machines_asked_at
            .is_none_or(|at| at.elapsed() >= MACHINES_INTERVAL);
        if is_due
            && self
                .launches
                .registry
                .view(|it| it.live_batches().next().is_some())
        {
            let machines = timeout(MACHINES_TIMEOUT, self.launches.launcher.machines()).await;
            self.machines = machines.unwrap_or_else(|_| std::mem::take(&mut self.machines));
            self.machines_asked_at = Some(Instant::now());
        }
    }

    /// Launches as many queued batches as the limits on drivers allow.
    fn launch_next(&mut self) {
        let submitting: BTreeSet<BatchId> = self
            .drivers
            .iter()
            .filter(|(_, driver)| driver.is_submitting())
            .map(|(id, _)| *id)
            .collect();
        let room = MAX_SUBMISSIONS.saturating_sub(submitting.len());
        let config = self.launches.service.config();
        let order = SchedulingOrder::from(config.spark.scheduler_mode);
        let defaults = [&self.settings.conf, &config.spark.conf];
        let next = self.launches.registry.view(|registry| {
            let launched = registry.launched_batches();
            let free = registry.max_launched_batches().saturating_sub(launched);
            let free = u32::try_from(free.min(room as u64)).unwrap_or_default();
            if free == 0 {
                return Vec::new();
            }
            let live = registry.live_batches().map(AsRef::as_ref);
            let next = decide::next_launches(live, &submitting, &shares(registry), order, free);
            let records = next.into_iter().filter_map(|id| registry.batch(id));
            if self.machines.is_empty() {
                return records.map(Arc::clone).collect();
            }
            let has_driver = |batch: &&BatchRecord| {
                batch.state() != BatchState::Queued || submitting.contains(&BatchId(batch.batch))
            };
            let mut with_drivers: Vec<_> = registry
                .live_batches()
                .map(AsRef::as_ref)
                .filter(has_driver)
                .collect();
            let fitting = records.take_while(|batch| {
                with_drivers.push(batch);
                decide::leaves_capacity(&self.machines, &with_drivers, defaults)
            });
            fitting.map(Arc::clone).collect()
        });
        for batch in next {
            self.launch(batch);
        }
    }

    fn launch(&mut self, batch: Arc<BatchRecord>) {
        let id = BatchId(batch.batch);
        let conf = batch_submit(&self.launches.service.config(), &self.settings, &batch).conf;
        let task = tokio::spawn(launch(Arc::clone(&self.launches), batch, conf));
        let driver = Watched {
            submission: Some(task),
            ..Watched::default()
        };
        self.drivers.insert(id, driver);
    }

    /// Checks all drivers.
    async fn look(&mut self) {
        let launched: BTreeSet<BatchId> = self.launches.registry.view(|registry| {
            let live = registry.live_batches();
            let launched = live.filter(|batch| batch.state() != BatchState::Queued);
            launched.map(|batch| BatchId(batch.batch)).collect()
        });
        self.forget_ended(&launched);
        let asked = self.drivers.values().filter(|it| it.question.is_some());
        let mut questions = asked.count();
        for id in launched {
            // Read this flag before the record, so that the record has all that a finished submission has written.
            let is_submitting = self.drivers.get(&id).is_some_and(Watched::is_submitting);
            let Some(batch) = self.launches.registry.view(|it| it.batch(id).cloned()) else {
                continue;
            };
            let observed = self.observe(&batch, is_submitting).await;
            if questions < MAX_QUESTIONS && decide::needs_state(&batch, &observed) {
                questions += usize::from(self.ask(&batch, &observed));
            }
            if let Some(act) = decide::next_act(&batch, &observed) {
                self.carry_out(batch, act).await;
            }
        }
    }

    /// Forgets the drivers of ended batches. Kills the drivers that were submitted but never admitted, because they
    /// would only wait for resources and then end by themselves.
    fn forget_ended(&mut self, launched: &BTreeSet<BatchId>) {
        let ended = self.drivers.extract_if(.., |id, driver| {
            !launched.contains(id) && !driver.is_submitting()
        });
        for (id, _) in ended {
            let record = self.launches.registry.view(|it| it.batch(id).cloned());
            match record {
                Some(batch) if batch.driver.is_some() => {
                    self.launches.forget(submission_of(&batch))
                }
                Some(batch) => kill(&self.launches, &batch),
                None => {}
            }
        }
    }

    async fn observe(&mut self, batch: &BatchRecord, is_submitting: bool) -> Observed {
        let id = BatchId(batch.batch);
        let launch = batch.launch.clone().unwrap_or_default();
        let driver = self.drivers.entry(id).or_default();
        if let Some(question) = driver.question.take_if(|question| question.is_finished())
            && let Ok(state) = question.await
        {
            let runs = state == Some(DriverState::Running);
            driver.runs_since = runs.then(|| driver.runs_since.unwrap_or_else(Instant::now));
            driver.state = state;
        }
        let now_ms = self.launches.service.now_ms();
        let reported = self.launches.service.last_batch_report(id);
        let silent_since = reported.max(self.leads_since);
        let elapsed = |since: Option<Instant>| since.map_or(Duration::ZERO, |it| it.elapsed());
        // The registry has the admission before this node records the first report, so the admission also resets the
        // silence.
        let since_admission = Duration::from_millis(now_ms.saturating_sub(batch.admitted_at_ms));
        let silence = elapsed(silent_since).min(since_admission);
        let was_asked = driver.asked_at.is_some_and(|at| at.elapsed() < silence);
        Observed {
            now_ms,
            is_submitting,
            is_own_launch: launch.boot_id == self.launches.identity.boot_id(),
            driver: driver.state.clone(),
            was_asked: was_asked && driver.question.is_none(),
            runs_for: elapsed(driver.runs_since),
            silence,
        }
    }

    /// Asks the cluster manager about a driver. Returns false if the previous question is recent or still open.
    fn ask(&mut self, batch: &BatchRecord, observed: &Observed) -> bool {
        let launch = batch.launch.clone().unwrap_or_default();
        let age = Duration::from_millis(observed.now_ms.saturating_sub(launch.at_ms));
        let pause = (age / 10).clamp(MIN_QUESTION_INTERVAL, MAX_QUESTION_INTERVAL);
        let driver = self.drivers.entry(BatchId(batch.batch)).or_default();
        let is_due = driver.asked_at.is_none_or(|at| at.elapsed() >= pause);
        if !is_due || driver.question.is_some() {
            return false;
        }
        let launches = Arc::clone(&self.launches);
        let id = BatchId(batch.batch).to_string();
        let question = async move { launches.launcher.state(&id, &launch.submission).await };
        driver.question = Some(AbortOnDropHandle::new(tokio::spawn(question)));
        driver.asked_at = Some(Instant::now());
        true
    }

    async fn carry_out(&mut self, batch: Arc<BatchRecord>, act: Act) {
        let id = BatchId(batch.batch);
        let launch = batch.launch.clone().unwrap_or_default();
        match act {
            Act::Launch => {
                tracing::info!(batch = %id, attempt = launch.attempt, "launching the driver of a batch again");
                self.launches.forget(launch.submission);
                self.launch(batch);
            }
            Act::RecordWait(waits_for) => {
                let launch = Launch {
                    waits_for,
                    ..launch
                };
                self.launches.propose(put_launch(id, launch)).await;
            }
            Act::Kill => kill(&self.launches, &batch),
            Act::Fail(reason) => {
                self.launches
                    .propose(end_failed_batch(id, launch.attempt, &reason))
                    .await;
            }
            Act::Lose(reason) => {
                tracing::warn!(batch = %id, reason, "the driver of a batch is lost");
                self.launches
                    .service
                    .end_lost_batch(&batch, &reason, false)
                    .await;
            }
        }
    }
}

/// Removes the drivers of ended batches. Such a driver is left if a request is lost, or a leader dies right after the end.
async fn forget_leftovers(launches: Arc<Launches>) {
    for driver in launches.launcher.list_drivers().await {
        let batch = launches
            .registry
            .view(|it| it.batch(driver.id.parse().ok()?).cloned());
        if decide::is_leftover(&driver, batch.as_deref()) {
            launches.launcher.forget(&driver.submission).await;
        }
    }
}

fn kill(launches: &Arc<Launches>, batch: &BatchRecord) {
    let submission = submission_of(batch);
    if !submission.is_empty() {
        let launches = Arc::clone(launches);
        let id = BatchId(batch.batch).to_string();
        tokio::spawn(async move { launches.launcher.kill(&id, &submission).await });
    }
}

/// The id that the cluster manager has given to the latest driver; empty if there is no id.
fn submission_of(batch: &BatchRecord) -> String {
    batch.launch.clone().unwrap_or_default().submission
}

fn shares(registry: &Registry) -> BTreeMap<String, PoolShare> {
    let pools = registry.pools().map(|pool| {
        let share = PoolShare {
            weight: pool.weight,
            min_share: pool.min_share,
            // Batches and statements count separately, because they do not run in the same Spark application.
            max_running: match (pool.paused, pool.max_running) {
                (true, _) => Some(0),
                (false, 0) => None,
                (false, max) => Some(max),
            },
        };
        (pool.name.clone(), share)
    });
    pools.collect()
}
