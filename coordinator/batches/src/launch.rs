//! Launches the driver of a batch.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_config::Launch;
use libra_launch::{LaunchSpec, Launcher, SubmitError, new_secret};
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{BatchLaunch, BatchRecord, BatchState, EndBatch, LaunchBatch};
use libra_proto::types::{BatchId, ErrorClass};
use libra_raft::registry::WAITS_FOR_ANSWER;
use libra_service::{BackgroundService, NodeIdentity, RaftRegistry, batch_submit};
use tokio::time::sleep;

/// Pause before a submission is repeated. It doubles up to the maximum.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// Everything that launches need. All launches of this process share it.
pub(super) struct Launches {
    pub(super) service: BackgroundService,
    pub(super) registry: RaftRegistry,
    pub(super) identity: NodeIdentity,
    /// Where drivers run.
    pub(super) launch: Launch,
    pub(super) launcher: Arc<dyn Launcher>,
}

impl Launches {
    /// Launches a new driver, and repeats the submission until the cluster manager answers.
    pub(super) async fn launch(self: Arc<Self>, batch: Arc<BatchRecord>) {
        let (secret, secret_hash) = new_secret();
        let before = batch.launch.as_ref().map_or(0, |launch| launch.attempt);
        let mut launch = BatchLaunch {
            attempt: before.saturating_add(1),
            node_id: self.registry.node_id().0,
            boot_id: self.identity.boot_id(),
            at_ms: self.service.now_ms(),
            secret_hash,
            ..BatchLaunch::default()
        };
        // Before a driver can exist, the registry must have its secret.
        if !self.record(&batch, &launch).await {
            return;
        }
        let spec = LaunchSpec {
            id: BatchId(batch.batch).to_string(),
            attempt: launch.attempt,
            secret,
            coordinators: self.service.rest_urls(self.registry.node_id().0),
            conf: batch_submit(&self.service.config(), &self.launch, &batch).conf,
        };
        let mut pause = MIN_PAUSE;
        loop {
            let waits_for = match self.launcher.submit(&spec).await {
                Ok(submission) => {
                    tracing::info!(batch = spec.id, submission, "launched a driver");
                    launch.submission.clone_from(&submission);
                    launch.waits_for.clear();
                    if !self.record(&batch, &launch).await && !self.is_needed(&batch, &launch) {
                        self.launcher.kill(&spec.id, &submission).await;
                    }
                    return;
                }
                Err(SubmitError::Refused(reason)) => {
                    return self.fail(&batch, launch.attempt, &reason).await;
                }
                Err(SubmitError::NotYet(waits_for)) => waits_for,
                Err(SubmitError::Unknown(reason)) => format!("{WAITS_FOR_ANSWER}: {reason}"),
            };
            if launch.waits_for != waits_for {
                tracing::warn!(batch = spec.id, waits_for, "cannot submit a driver yet");
                launch.waits_for = waits_for;
                self.record(&batch, &launch).await;
            }
            sleep(pause).await;
            pause = MAX_PAUSE.min(pause * 2);
            if !self.is_needed(&batch, &launch) {
                return;
            }
        }
    }

    /// Writes the launch to the registry. Returns whether the registry has accepted it.
    pub(super) async fn record(&self, batch: &BatchRecord, launch: &BatchLaunch) -> bool {
        let launch = Change::LaunchBatch(LaunchBatch {
            batch: batch.batch,
            launch: Some(launch.clone()),
        });
        self.propose(launch).await
    }

    /// Ends a batch that cannot be launched. Its program has never run.
    pub(super) async fn fail(&self, batch: &BatchRecord, attempt: u32, reason: &str) {
        let message = format!("Spark did not start the driver of the batch: {reason}");
        self.propose(Change::EndBatch(EndBatch {
            batch: batch.batch,
            attempt,
            error: Some(ErrorClass::SparkUnreachable.error(message)),
            ..EndBatch::default()
        }))
        .await;
    }

    async fn propose(&self, change: Change) -> bool {
        match self.registry.propose(change).await {
            Proposed::Applied(_) => true,
            Proposed::Rejected(rejection) => {
                tracing::debug!(?rejection, "change of a batch refused");
                false
            }
            Proposed::Unknown(reason) => {
                tracing::debug!(reason, "no answer to a change of a batch");
                false
            }
        }
    }

    /// Whether the batch still waits for the driver of this launch, or already has an admitted driver.
    fn is_needed(&self, batch: &BatchRecord, launch: &BatchLaunch) -> bool {
        let id = BatchId(batch.batch);
        let latest = self.registry.view(|registry| registry.batch(id).cloned());
        latest.is_some_and(|latest| {
            let attempt = latest.launch.as_ref().map(|launch| launch.attempt);
            match latest.state() {
                BatchState::Starting => attempt == Some(launch.attempt),
                _ => latest.driver.is_some(),
            }
        })
    }
}
