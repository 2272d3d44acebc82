//! The steps of a launch that are the same for servers and batches.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_launch::{Conf, LaunchSpec, Launcher, SubmitError, new_secret};
use libra_proto::registry::{Launch, command};
use libra_raft::registry::WAITS_FOR_ANSWER;
use libra_service::{BackgroundService, NodeIdentity, RaftRegistry};
use tokio::time::{Instant, sleep};

/// Pause before a request to the cluster manager is repeated. It doubles up to the maximum.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// What a controller and its background tasks share.
pub(crate) struct Launches {
    pub(crate) service: BackgroundService,
    pub(crate) registry: RaftRegistry,
    pub(crate) identity: NodeIdentity,
    pub(crate) launcher: Arc<dyn Launcher>,
}

impl Launches {
    /// Prepares the launch that follows `previous`. The registry must accept the record before the driver is
    /// submitted, so that it knows the secret of each driver that may exist.
    pub(crate) fn prepare(
        &self,
        id: String,
        user: Option<String>,
        previous: Option<&Launch>,
        conf: Conf,
    ) -> (Launch, LaunchSpec) {
        let (secret, secret_hash) = new_secret();
        let attempt = previous.map_or(0, |it| it.attempt).saturating_add(1);
        let node_id = self.registry.node_id().0;
        let launch = Launch {
            attempt,
            node_id,
            boot_id: self.identity.boot_id(),
            at_ms: self.service.now_ms(),
            secret_hash,
            ..Launch::default()
        };
        let spec = LaunchSpec {
            id,
            attempt,
            server_group: None,
            user,
            secret,
            coordinators: self.service.rest_urls(node_id),
            conf,
        };
        (launch, spec)
    }

    /// Repeats a submission until the cluster manager takes the driver. `record_wait` gets each new reason to wait.
    /// Returns the submission id; `None` if the driver is no longer needed.
    ///
    /// # Errors
    /// When the cluster manager refuses the driver, or has not answered for `answer_timeout`.
    pub(crate) async fn submit<F: Future>(
        &self,
        spec: &LaunchSpec,
        answer_timeout: Duration,
        is_needed: impl Fn() -> bool,
        record_wait: impl Fn(String) -> F,
    ) -> Result<Option<String>, String> {
        let (mut pause, mut answered_at) = (MIN_PAUSE, Instant::now());
        let mut recorded = String::new();
        loop {
            let waits_for = match self.launcher.submit(spec).await {
                Ok(submission) => return Ok(Some(submission)),
                Err(SubmitError::NotYet(waits_for)) => {
                    answered_at = Instant::now();
                    waits_for
                }
                Err(SubmitError::Unknown(reason)) if answered_at.elapsed() < answer_timeout => {
                    format!("{WAITS_FOR_ANSWER}: {reason}")
                }
                Err(SubmitError::Refused(reason) | SubmitError::Unknown(reason)) => {
                    return Err(reason);
                }
            };
            if waits_for != recorded {
                tracing::warn!(id = spec.id, waits_for, "cannot submit a driver yet");
                recorded.clone_from(&waits_for);
                record_wait(waits_for).await;
            }
            let retry_at = Instant::now() + pause;
            while Instant::now() < retry_at {
                sleep(MIN_PAUSE).await;
                if !is_needed() {
                    return Ok(None);
                }
            }
            pause = MAX_PAUSE.min(pause * 2);
        }
    }

    /// Asks the cluster manager to kill a driver until it is gone. A driver without a submission id can only end by itself.
    pub(crate) async fn kill_until_gone(self: Arc<Self>, id: String, submission: String) {
        let mut pause = MIN_PAUSE;
        while !submission.is_empty() && !self.launcher.kill(&id, &submission).await {
            sleep(pause).await;
            pause = MAX_PAUSE.min(pause * 2);
        }
    }

    /// Removes the cluster manager's record of a driver, in the background.
    pub(crate) fn forget(&self, submission: String) {
        if !submission.is_empty() {
            let launcher = Arc::clone(&self.launcher);
            tokio::spawn(async move { launcher.forget(&submission).await });
        }
    }

    /// Returns whether the registry has applied the change. A proposal fails if the record has changed meanwhile, or if
    /// there is no leader. The controller's next check then decides again.
    pub(crate) async fn propose(&self, change: command::Kind) -> bool {
        match self.registry.propose(change).await {
            Proposed::Applied(_) => true,
            outcome => {
                tracing::debug!(
                    ?outcome,
                    "cannot record a server or batch change in the registry"
                );
                false
            }
        }
    }
}
