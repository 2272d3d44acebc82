//! Submits and watches the driver of a server. This runs in the background, so that a slow cluster manager delays no other server.

use std::sync::Arc;
use std::time::Duration;

use libra_launch::{DriverState, LaunchSpec, Launcher, runs_on_coordinator};
use libra_proto::registry::ServerState;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::launches::Launches;
use crate::servers::decide::{Exit, Process};

/// A launch fails if the cluster manager has not answered for this long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Intervals between two questions about a driver in a cluster, and about a driver on this machine.
const CLUSTER_INTERVAL: Duration = Duration::from_secs(1);
const LOCAL_INTERVAL: Duration = Duration::from_millis(50);

/// A launch that this node carries out and watches. Dropping it does not end the driver.
pub(super) struct Attempt {
    process: watch::Receiver<Process>,
    /// When the launch began, or the last check at which the driver was waiting for a resource or had already reported.
    unblocked_since: Instant,
    _task: AbortOnDropHandle<()>,
}

impl Attempt {
    /// Submits a driver, and watches it. Notifies `exits` when the driver has ended.
    pub(super) fn start(launches: Arc<Launches>, spec: LaunchSpec, exits: Arc<Notify>) -> Self {
        let (sender, process) = watch::channel(Process {
            attempt: spec.attempt,
            ..Process::default()
        });
        let task = tokio::spawn(async move {
            let (is_refusal, reason) = match submit(&launches, &spec, &sender).await {
                Ok(submission) => follow(&*launches.launcher, &spec.id, &submission, &sender).await,
                Err(reason) => (true, reason),
            };
            // The reason quotes Spark's log and is logged by Libra, so secrets are removed.
            let reason = libra_proto::secrets::redact(&reason).into_owned();
            sender.send_modify(|it| it.exit = Some(Exit { is_refusal, reason }));
            exits.notify_one();
        });
        Self {
            process,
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

/// Returns the submission id, or why there is no driver.
async fn submit(
    launches: &Launches,
    spec: &LaunchSpec,
    process: &watch::Sender<Process>,
) -> Result<String, String> {
    let is_needed = || {
        launches.registry.view(|registry| {
            registry
                .server(&spec.id)
                .is_some_and(|it| it.state() != ServerState::Ending)
        })
    };
    let record_wait = |waits_for: String| async move {
        process.send_modify(|it| it.progress.waits_for = waits_for)
    };
    let submission = launches
        .submit(spec, ANSWER_TIMEOUT, is_needed, record_wait)
        .await?;
    submission.ok_or_else(|| "the server is no longer needed".to_owned())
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
