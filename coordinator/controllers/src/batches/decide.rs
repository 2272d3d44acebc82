//! Decides which batches get a driver, and what to do next for a driver: all rules from its launch to its end.
//!
//! PURE: no runtime, no clock, no process. Times and observations are arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libra_actors::fair::allocate::assignments;
use libra_actors::fair::model::{Candidate, Contender, SchedulingOrder};
use libra_launch::{DriverState, ListedDriver, mebibytes};
use libra_proto::registry::{BatchRecord, BatchState};
use libra_proto::types::{BatchId, JobId, PoolShare};
use libra_service::batch_application_id;

/// If another node has launched a batch and no driver asks for admission within this time, the batch is launched again.
/// The wait is needed because that node may have submitted a driver without being able to record the submission.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(15);
/// A driver's process must send its first report within this time. A process that replaces a killed driver gets the
/// same time, because a JVM starts slowly on a busy machine.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum number of launches for an attempt. A launch is repeated if its driver ends before it is admitted.
const MAX_LAUNCHES: u32 = 10;
/// After this time without a report, the cluster manager is asked whether the admitted driver still runs.
pub(crate) const MAX_SILENCE: Duration = Duration::from_secs(20);
/// If a driver's machine or pod is gone, the driver's last report can still arrive for this long.
pub(super) const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(45);
/// If a driver's state is unknown, the admitted driver counts as lost after this time without a report.
const MAX_UNKNOWN_SILENCE: Duration = Duration::from_secs(600);
/// If a batch must stop, its driver is killed after this time without a report.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const WAITS_FOR_TERMINATION: &str =
    "a report from its unresponsive driver, or confirmation that its program has ended";
/// Spark's settings for the memory of a program's processes, and their default in MiB.
const MEMORY: [&str; 2] = ["spark.driver.memory", "spark.executor.memory"];
const DEFAULT_MEMORY: u64 = 1_024;

/// What the leader observes of the driver of a batch, besides the registry's record.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) now_ms: u64,
    /// Whether this process is still submitting the driver. The submission is repeated until the cluster manager
    /// answers.
    pub(crate) is_submitting: bool,
    /// Whether this process has made the latest launch.
    pub(crate) is_own_launch: bool,
    /// The driver's state in the cluster manager's latest answer, if there is an answer.
    pub(crate) driver: Option<DriverState>,
    /// Whether a request for the driver's state was sent to the cluster manager after the driver's last report, and has
    /// finished. A request that got no answer counts too.
    pub(crate) was_asked: bool,
    /// For how long the cluster manager has said that the driver runs.
    pub(crate) runs_for: Duration,
    /// Time since the driver's last report, its admission, or this node's election as leader, whichever is latest.
    pub(crate) silence: Duration,
}

/// The next step for a batch whose driver is starting or running.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Act {
    /// Launch a new driver, because the previous driver ended before its admission, or its submission was not recorded.
    Launch,
    /// Write to the registry what the driver waits for.
    RecordWait(String),
    /// Make the cluster manager end the driver of a batch that must stop.
    Kill,
    /// End the batch. Its program has never run.
    Fail(String),
    /// End the batch. Its program has started, but nobody knows how far the program got.
    Lose(String),
}

/// Whether the cluster manager must be asked for the driver's state.
pub(crate) fn needs_state(batch: &BatchRecord, observed: &Observed) -> bool {
    let is_silent = observed.silence > MAX_SILENCE;
    // During a submission, the record may still name the previous driver.
    let is_starting = batch.state() == BatchState::Starting && !observed.is_submitting;
    has_submission(batch) && (is_starting || (batch.state() == BatchState::Running && is_silent))
}

/// Whether the registry has the driver's submission id, which is needed to ask the cluster manager about the driver.
fn has_submission(batch: &BatchRecord) -> bool {
    batch
        .launch
        .as_ref()
        .is_some_and(|launch| !launch.submission.is_empty())
}

/// Decides the next step for a batch; `None` if there is nothing to do.
pub(crate) fn next_act(batch: &BatchRecord, observed: &Observed) -> Option<Act> {
    match batch.state() {
        BatchState::Starting => starting(batch, observed),
        BatchState::Running if batch.may_restart() => awaiting_termination(batch, observed),
        BatchState::Running => running(batch, observed),
        BatchState::Queued
        | BatchState::Succeeded
        | BatchState::Failed
        | BatchState::Cancelled
        | BatchState::Unspecified => None,
    }
}

fn starting(batch: &BatchRecord, observed: &Observed) -> Option<Act> {
    let launch = batch.launch.as_ref()?;
    if observed.is_submitting {
        return None;
    }
    let age = Duration::from_millis(observed.now_ms.saturating_sub(launch.at_ms));
    if launch.submission.is_empty() {
        let is_late = observed.is_own_launch || age > ADMISSION_TIMEOUT;
        return is_late.then_some(Act::Launch);
    }
    let waits_for = match &observed.driver {
        None => return None,
        // The driver's machine may be dead. A second driver does no harm, because only one is admitted.
        Some(DriverState::OutOfSight) => return (age > ADMISSION_TIMEOUT).then_some(Act::Launch),
        Some(
            DriverState::Ended(reason) | DriverState::Failed(reason) | DriverState::Gone(reason),
        ) => {
            let earlier = batch.restarts.as_ref().map_or(0, |it| it.launches);
            return Some(if launch.attempt.saturating_sub(earlier) < MAX_LAUNCHES {
                Act::Launch
            } else {
                Act::Fail(format!("no driver could start: {reason}"))
            });
        }
        Some(DriverState::Running) if observed.runs_for > REPORT_TIMEOUT => {
            return Some(Act::Fail(format!(
                "its driver has not reached Libra within {} s; can Spark's cluster reach libra.node.advertise-http?",
                REPORT_TIMEOUT.as_secs()
            )));
        }
        Some(DriverState::Running) => "",
        Some(DriverState::Waiting(waits_for)) => waits_for,
    };
    (waits_for != launch.waits_for).then(|| Act::RecordWait(waits_for.to_owned()))
}

/// A batch that can restart is never given up: its driver may come back, or its termination may be confirmed.
fn awaiting_termination(batch: &BatchRecord, observed: &Observed) -> Option<Act> {
    let is_silent = observed.silence > LAST_REPORT_TIMEOUT;
    let waits_for = if is_silent { WAITS_FOR_TERMINATION } else { "" };
    (batch.launch.as_ref()?.waits_for != waits_for).then(|| Act::RecordWait(waits_for.to_owned()))
}

fn running(batch: &BatchRecord, observed: &Observed) -> Option<Act> {
    // Neither silence nor an old answer from the cluster manager proves that the driver is gone.
    if has_submission(batch) && !observed.was_asked {
        return None;
    }
    let silence = observed.silence;
    let is_stop_overdue = batch.must_stop() && silence > STOP_TIMEOUT;
    match &observed.driver {
        Some(DriverState::Gone(reason)) => {
            (silence > LAST_REPORT_TIMEOUT).then(|| Act::Lose(reason.clone()))
        }
        Some(DriverState::Ended(reason) | DriverState::Failed(reason)) => {
            (silence > REPORT_TIMEOUT || is_stop_overdue).then(|| Act::Lose(reason.clone()))
        }
        Some(DriverState::Waiting(_) | DriverState::Running) => {
            is_stop_overdue.then_some(Act::Kill)
        }
        None | Some(DriverState::OutOfSight) => (silence > MAX_UNKNOWN_SILENCE)
            .then(|| Act::Lose(format!("it has not reported for {} s", silence.as_secs()))),
    }
}

/// Whether a driver belongs to an ended attempt in this cluster. `batch` is the record with the driver's batch id.
///
/// An unknown batch proves nothing, because this node may have lost the leadership and missed the submission.
pub(crate) fn is_leftover(driver: &ListedDriver, batch: Option<&BatchRecord>) -> bool {
    batch.is_some_and(|batch| {
        let present = batch_application_id(batch);
        // An application id ends with the number of restarts.
        let parts = present
            .rsplit_once('-')
            .zip(driver.application.rsplit_once('-'));
        parts.is_some_and(|((own, _), (its, restarts))| {
            let is_earlier = restarts
                .parse()
                .is_ok_and(|it: u32| it < batch.restart_count());
            own == its && (is_earlier || batch.state().has_ended())
        })
    })
}

/// Chooses the queued batches that get a driver now. Pools share the drivers in the same way as Spark's slots.
///
/// `live` has all batches that have not ended, in order of acceptance. `submitting` has the batches that this process
/// is launching; the registry still shows some of them as queued. `pools` has the share of each pool.
pub(crate) fn next_launches<'a>(
    live: impl Iterator<Item = &'a BatchRecord>,
    submitting: &BTreeSet<BatchId>,
    pools: &BTreeMap<String, PoolShare>,
    order: SchedulingOrder,
    free: u32,
) -> Vec<BatchId> {
    let mut contenders: BTreeMap<&str, Contender> = BTreeMap::new();
    let mut free = free;
    for batch in live {
        let contender = contenders.entry(&batch.pool).or_insert_with(|| Contender {
            share: share_of(pools, &batch.pool),
            running: 0,
            unused_reservation: 0,
            candidates: Vec::new(),
        });
        let is_queued = batch.state() == BatchState::Queued;
        if !is_queued || submitting.contains(&BatchId(batch.batch)) {
            contender.running = contender.running.saturating_add(1);
            // The registry still shows a batch as queued during its submission, so `free` does not reflect it.
            free = free.saturating_sub(u32::from(is_queued));
        } else if contender.candidates.len() < free as usize {
            // A pool's next batch is always its oldest batch, so `job` and `oldest` are the same.
            let job = JobId(batch.batch);
            contender.candidates.push(Candidate { job, oldest: job });
        }
    }
    let contenders: Vec<_> = contenders.into_values().collect();
    let assigned = assignments(order, free, &contenders).into_iter();
    assigned.map(|job| BatchId(job.0)).collect()
}

/// Whether the cluster has capacity for an executor if all these batches have drivers. `machines` has each machine's memory
/// in MiB. `defaults` has the settings that hold unless a batch has its own; the first takes precedence.
pub(crate) fn leaves_capacity(
    machines: &[u64],
    batches: &[&BatchRecord],
    defaults: [&BTreeMap<String, String>; 2],
) -> bool {
    let memory = |batch: &BatchRecord, key: &str| {
        let own = batch.program.iter().map(|program| &program.conf);
        let value = own.chain(defaults).find_map(|conf| conf.get(key));
        value
            .and_then(|it| mebibytes(key, it))
            .unwrap_or(DEFAULT_MEMORY)
    };
    let all = batches
        .iter()
        .flat_map(|batch| MEMORY.map(|key| memory(batch, key)));
    // A process that fits on no machine never takes any memory. It must not keep other batches waiting.
    let largest = all.filter(|size| machines.iter().any(|machine| size <= machine));
    let max = max_drivers(machines, largest.max().unwrap_or(DEFAULT_MEMORY));
    max.is_none_or(|max| batches.len() as u64 <= max)
}

/// How many drivers can run at once and still leave capacity for an executor. Without that capacity, each program would wait
/// forever for memory that the other programs hold. `None` if no machine is known.
///
/// `machines` has each machine's memory in MiB. `largest` is the memory of the largest driver or executor in MiB.
fn max_drivers(machines: &[u64], largest: u64) -> Option<u64> {
    let processes: u64 = machines.iter().map(|memory| memory / largest.max(1)).sum();
    // One program may need no executor.
    (!machines.is_empty()).then(|| processes.saturating_sub(1).max(1))
}

/// Returns a pool's share. A pool that has been deleted gets the default share of a new pool.
fn share_of(pools: &BTreeMap<String, PoolShare>, name: &str) -> PoolShare {
    pools.get(name).copied().unwrap_or(PoolShare {
        weight: 1,
        min_share: 0,
        max_running: None,
    })
}

#[cfg(test)]
mod tests;
