//! The tasks that call the launcher. They run in the background, so that a slow cluster manager delays no other server.

use std::sync::Arc;
use std::time::Duration;

use libra_launch::{DriverState, LaunchSpec, Launcher, SubmitError, runs_on_coordinator};
use libra_raft::registry::WAITS_FOR_ANSWER;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::decide::{Exit, Process};

/// Pause before a request to the cluster manager is repeated. It doubles up to the maximum.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(15);
/// A launch fails if the cluster manager has not answered for this long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Intervals between two questions about a driver in a cluster, and about a driver on this machine.
const CLUSTER_INTERVAL: Duration = Duration::from_secs(1);
const LOCAL_INTERVAL: Duration = Duration::from_millis(50);

/// A launch that this node carries out and watches. Dropping it does not end the driver.
pub(super) struct Attempt {
    process: watch::Receiver<Process>,
    /// Once this is cancelled, a submission is not repeated.
    pub(super) unwanted: CancellationToken,
    /// The start, or the last check at which the driver was waiting for a resource or had already reported.
    unblocked_since: Instant,
    _task: AbortOnDropHandle<()>,
}

impl Attempt {
    /// Submits a driver, and watches it. Notifies `exits` when the driver has ended.
    pub(super) fn start(launcher: Arc<dyn Launcher>, spec: LaunchSpec, exits: Arc<Notify>) -> Self {
        let (sender, process) = watch::channel(Process {
            attempt: spec.attempt,
            ..Process::default()
        });
        let unwanted = CancellationToken::new();
        let stop = unwanted.clone();
        let task = tokio::spawn(async move {
            let (is_refusal, reason) = match submit(&*launcher, &spec, &sender, &stop).await {
                Ok(submission) => follow(&*launcher, &spec.id, &submission, &sender).await,
                Err(reason) => (true, reason),
            };
            // The reason quotes Spark's log, and goes into Libra's.
            let reason = libra_proto::secrets::redact(&reason).into_owned();
            sender.send_modify(|it| it.exit = Some(Exit { is_refusal, reason }));
            exits.notify_one();
        });
        Self {
            process,
            unwanted,
            unblocked_since: Instant::now(),
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// Returns the state of the launch. `has_reported` is true if the registry has admitted the driver.
    pub(super) fn observe(&mut self, has_reported: bool) -> Process {
        let mut process = self.process.borrow().clone();
        if has_reported || !process.progress.waits_for.is_empty() {
            self.unblocked_since = Instant::now();
        }
        process.unreported = self.unblocked_since.elapsed();
        process
    }
}

/// Repeats a submission until the cluster manager takes the driver. Returns its id, or why there is no driver.
async fn submit(
    launcher: &dyn Launcher,
    spec: &LaunchSpec,
    process: &watch::Sender<Process>,
    unwanted: &CancellationToken,
) -> Result<String, String> {
    let (mut pause, mut answered_at) = (MIN_PAUSE, Instant::now());
    loop {
        let waits_for = match launcher.submit(spec).await {
            Ok(submission) => return Ok(submission),
            Err(SubmitError::NotYet(waits_for)) => {
                answered_at = Instant::now();
                waits_for
            }
            Err(SubmitError::Unknown(reason)) if answered_at.elapsed() < ANSWER_TIMEOUT => {
                format!("{WAITS_FOR_ANSWER}: {reason}")
            }
            Err(SubmitError::Refused(reason) | SubmitError::Unknown(reason)) => return Err(reason),
        };
        process.send_modify(|it| it.progress.waits_for = waits_for);
        let paused = unwanted.run_until_cancelled(sleep(pause)).await;
        paused.ok_or("nobody needs the server any more")?;
        pause = MAX_PAUSE.min(pause * 2);
    }
}

/// Watches a driver until it ends. Returns whether Spark has refused to run it, and the reason for its end.
async fn follow(
    launcher: &dyn Launcher,
    id: &str,
    submission: &str,
    process: &watch::Sender<Process>,
) -> (bool, String) {
    let is_local = runs_on_coordinator(submission);
    process.send_modify(|it| {
        it.is_driver = is_local;
        submission.clone_into(&mut it.progress.submission);
        it.progress.waits_for.clear();
    });
    loop {
        sleep(if is_local {
            LOCAL_INTERVAL
        } else {
            CLUSTER_INTERVAL
        })
        .await;
        let waits_for = match launcher.state(id, submission).await {
            None => continue,
            Some(DriverState::Running) => String::new(),
            Some(DriverState::Waiting(waits_for)) => waits_for,
            Some(DriverState::Failed(reason)) => return (true, reason),
            Some(DriverState::Ended(reason) | DriverState::Gone(reason)) => return (false, reason),
            Some(DriverState::OutOfSight) => return (false, "its driver is not known".to_owned()),
        };
        process.send_modify(|it| it.progress.waits_for = waits_for);
    }
}

/// Asks the cluster manager to kill a driver until it is gone. A driver without a submission id can only end by itself.
pub(super) async fn kill(launcher: Arc<dyn Launcher>, id: String, submission: String) {
    let mut pause = MIN_PAUSE;
    while !submission.is_empty() && !launcher.kill(&id, &submission).await {
        sleep(pause).await;
        pause = MAX_PAUSE.min(pause * 2);
    }
}
