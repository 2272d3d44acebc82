//! Launches the driver of a batch.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_applications::{certificates, driver_environment, jar, new_secret};
use libra_config::{Config, Launch};
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{BatchLaunch, BatchRecord, BatchState, EndBatch, LaunchBatch};
use libra_proto::types::{BatchId, ErrorClass};
use libra_raft::registry::WAITS_FOR_ANSWER;
use libra_service::{BackgroundService, NodeIdentity, RaftRegistry, batch_submit, plugin};
use sha2::{Digest as _, Sha256};
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::target::{LaunchSpec, SubmitError, Target};

/// Pause before a submission is repeated. It doubles up to the maximum.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(15);
/// Number of bytes of the secret's hash that a launch's tag contains. These bytes reveal nothing about the secret.
const TAG_BYTES: usize = 4;
/// Without this variable, Java cannot use file names and arguments with letters such as `ä`. Workers often lack it.
const CHARACTER_SET: (&str, &str) = ("LC_CTYPE", "C.UTF-8");

/// Everything that launches need. All launches of this process share it.
pub(super) struct Launcher {
    pub(super) service: BackgroundService,
    pub(super) registry: RaftRegistry,
    pub(super) identity: NodeIdentity,
    /// Where drivers run.
    pub(super) launch: Launch,
    pub(super) target: Box<dyn Target>,
    /// The plug-in's jar, once it is built.
    pub(super) plugin: Mutex<Option<PathBuf>>,
}

impl Launcher {
    /// Launches a new driver, and repeats the submission until the cluster manager answers.
    pub(super) async fn launch(self: Arc<Self>, batch: Arc<BatchRecord>) {
        let secret = new_secret();
        let before = batch.launch.as_ref().map_or(0, |launch| launch.attempt);
        let mut launch = BatchLaunch {
            attempt: before.saturating_add(1),
            node_id: self.registry.node_id().0,
            boot_id: self.identity.boot_id(),
            at_ms: self.service.now_ms(),
            secret_hash: Sha256::digest(&secret).to_vec(),
            ..BatchLaunch::default()
        };
        // Before a driver can exist, the registry must have its secret.
        if !self.record(&batch, &launch).await {
            return;
        }
        let spec = match self.spec(&batch, &launch, &secret).await {
            Ok(spec) => spec,
            Err(reason) => return self.fail(&batch, launch.attempt, &reason).await,
        };
        let mut pause = MIN_PAUSE;
        loop {
            let waits_for = match self.target.submit(&spec).await {
                Ok(submission) => {
                    tracing::info!(batch = spec.batch, submission, "launched a driver");
                    launch.submission.clone_from(&submission);
                    launch.waits_for.clear();
                    if !self.record(&batch, &launch).await && !self.is_needed(&batch, &launch) {
                        self.target.kill(&submission).await;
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
                tracing::warn!(batch = spec.batch, waits_for, "cannot submit a driver yet");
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

    async fn spec(
        &self,
        batch: &BatchRecord,
        launch: &BatchLaunch,
        secret: &str,
    ) -> Result<LaunchSpec, String> {
        let config = self.service.config();
        let built = match &self.launch.jar {
            Some(_) => PathBuf::new(),
            None => self.plugin(&config).await?,
        };
        let coordinators = self.service.rest_urls(self.registry.node_id().0);
        let own = coordinators.first().cloned().unwrap_or_default();
        let jar = jar(&self.launch, &built, &format!("{own}{}", plugin::JAR_PATH));
        let certificates = certificates(&config);
        let environment = driver_environment(secret, &certificates);
        let environment = environment.into_iter().chain([CHARACTER_SET]);
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let tag = launch.secret_hash.iter().take(TAG_BYTES);
        Ok(LaunchSpec {
            batch: BatchId(batch.batch).to_string(),
            attempt: launch.attempt,
            tag: tag.map(|byte| format!("{byte:02x}")).collect(),
            environment: environment.collect(),
            coordinators,
            jar,
            conf: batch_submit(&config, &self.launch, batch).conf,
        })
    }

    /// Builds the plug-in if necessary, and returns the path of its jar.
    pub(super) async fn plugin(&self, config: &Config) -> Result<PathBuf, String> {
        let mut built = self.plugin.lock().await;
        if let Some(jar) = &*built {
            return Ok(jar.clone());
        }
        let folder = plugin::folder(config);
        let created = tokio::fs::create_dir_all(&folder).await;
        created.map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        let jar = libra_applications::plugin_jar(&folder, &self.launch.spark_home).await?;
        *built = Some(jar.clone());
        Ok(jar)
    }
}
