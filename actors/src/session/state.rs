//! State of a session actor. All of it can be read again from the registry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use libra_proto::registry::{Incarnation, StatementRecord};
use libra_proto::types::{Epoch, JobId, SessionId};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio_util::task::TaskTracker;

use crate::lease::Fence;
use crate::pump::AbortOnDrop;
use crate::spark::{Client, ClientOptions, ServerAddress, SparkSession};
use crate::statement::Ports;
use crate::statement::machine::Intents;

use super::begun::SentStatements;
use super::message::Proposal;
use super::{Arguments, DefaultConf, FindServer};

/// Maximum delay between two attempts to open the Spark session or to stop an old operation.
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// The task of a running statement.
pub(crate) struct Running {
    pub(crate) intents: watch::Sender<Intents>,
    pub(crate) task: AbortHandle,
    /// Whether the task only watches the statement, because a Spark Connect client has sent it to Spark itself.
    pub(crate) only_watches: bool,
}

pub(crate) struct State {
    pub(crate) id: SessionId,
    pub(crate) epoch: Epoch,
    pub(crate) address: Arc<ServerAddress>,
    find_server: FindServer,
    pub(crate) client_options: ClientOptions,
    /// The connection to Spark: opened when needed, closed when idle.
    client: Option<Client>,
    pub(crate) conf: Arc<DefaultConf>,
    pub(crate) ports: Ports,
    pub(crate) fence: Fence,
    pub(crate) tasks: Arc<TaskTracker>,
    pub(crate) reconcile_pending: Arc<AtomicBool>,
    /// The current Spark session, as committed in the registry.
    pub(crate) incarnation: Option<Incarnation>,
    pub(crate) runners: BTreeMap<JobId, Running>,
    /// The tasks that probe queued statements in the current Spark session.
    pub(crate) probes: BTreeMap<JobId, AbortOnDrop>,
    /// The tasks that wait for the analysis of running statements, by statement and operation.
    pub(crate) analyses: BTreeMap<(JobId, String), AbortOnDrop>,
    /// Running statements that may already have been sent to Spark.
    pub(crate) sent: SentStatements,
    /// Running statements that Spark never received, because their Spark session was already gone.
    pub(crate) never_sent: BTreeSet<JobId>,
    pub(crate) cleaning: BTreeSet<JobId>,
    /// Pending proposals.
    pub(crate) proposing: BTreeSet<Proposal>,
    /// Id of the Spark session that is being opened.
    pub(crate) opening: Option<String>,
    /// Whether a keep-alive call is pending.
    pub(crate) probing: bool,
    /// Whether the release of the Spark session is pending.
    pub(crate) releasing: bool,
    /// Number of failed calls to Spark since the last success.
    pub(crate) failed_attempts: u32,
    /// Number of proposals with an unknown outcome since the registry last answered.
    pub(crate) unanswered: u32,
    /// Interval and timer task of the keep-alive calls.
    pub(crate) keep_alive: Option<(Duration, AbortHandle)>,
    /// Background tasks. They are aborted when the actor stops.
    pub(crate) helpers: Vec<AbortHandle>,
}

impl State {
    pub(super) fn new(arguments: Arguments) -> Self {
        let Arguments {
            id,
            epoch,
            address,
            find_server,
            client,
            conf,
            ports,
            tasks,
            reconcile_pending,
        } = arguments;
        let (lease, registry) = (ports.lease.clone(), Arc::clone(&ports.registry));
        let fence = Fence::new(lease, registry, id.clone(), epoch);
        Self {
            fence,
            id,
            epoch,
            address,
            find_server,
            client_options: client,
            client: None,
            conf,
            ports,
            tasks,
            reconcile_pending,
            incarnation: None,
            runners: BTreeMap::new(),
            probes: BTreeMap::new(),
            analyses: BTreeMap::new(),
            sent: SentStatements::default(),
            never_sent: BTreeSet::new(),
            cleaning: BTreeSet::new(),
            proposing: BTreeSet::new(),
            opening: None,
            probing: false,
            releasing: false,
            failed_attempts: 0,
            unanswered: 0,
            keep_alive: None,
            helpers: Vec::new(),
        }
    }

    /// Returns the connection to Spark, and creates it if there is none. `None` if this fails.
    pub(super) fn client(&mut self) -> Option<Client> {
        if self.client.is_none() {
            match Client::new(&self.address, self.client_options) {
                Ok(client) => self.client = Some(client),
                Err(error) => tracing::error!(session_id = %self.id, %error, "no channel to Spark"),
            }
        }
        self.client.clone()
    }

    /// A connection to the server of an orphaned operation. The session may have moved to another server in the meantime.
    /// `None` if this node cannot connect.
    pub(super) fn client_at(&mut self, server: &str) -> Option<Client> {
        let address = (self.find_server)(server).ok().flatten()?;
        if address.name() == self.address.name() {
            return self.client();
        }
        Client::new(&address, self.client_options).ok()
    }

    /// The current Spark session, ready for calls. `None` if the registry has none yet, or if there is no
    /// connection to Spark.
    pub(super) fn spark(&mut self) -> Option<SparkSession> {
        let client = self.client()?;
        let incarnation = self.incarnation.as_ref()?;
        Some(self.spark_session(&client, incarnation))
    }

    /// The Spark session of `incarnation`, ready for calls. Each call names this node and the session's epoch.
    pub(super) fn spark_session(&self, client: &Client, incarnation: &Incarnation) -> SparkSession {
        let node = self.ports.registry.node_id();
        client.session(incarnation).with_owner(node, self.epoch)
    }

    /// Sets the Spark user of new Spark sessions.
    pub(super) fn set_spark_user(&mut self, spark_user_id: &str) {
        if self.address.user_id() != spark_user_id {
            let address = ServerAddress::clone(&self.address).with_user(spark_user_id);
            self.address = Arc::new(address);
            self.client = None;
        }
    }

    /// Stops the tasks that watch statements which have ended.
    pub(super) fn stop_watching(&mut self, has_ended: impl Fn(JobId) -> bool) {
        self.runners.retain(|job, running| {
            let stops = running.only_watches && has_ended(*job);
            if stops {
                running.task.abort();
            }
            !stops
        });
    }

    /// Closes the connection to Spark if nothing uses it.
    pub(super) fn close_idle_channel(&mut self) {
        let idle = self.runners.is_empty() && self.cleaning.is_empty();
        if idle && self.opening.is_none() && !self.probing && !self.releasing {
            self.client = None;
        }
    }

    /// Id of the current Spark session, as committed in the registry. Empty if there is none.
    pub(super) fn spark_session_id(&self) -> String {
        self.incarnation
            .as_ref()
            .map(|held| held.spark_session_id.clone())
            .unwrap_or_default()
    }

    /// Delay before the next call to Spark.
    pub(super) fn backoff(&self) -> Duration {
        Self::wait_after(self.failed_attempts)
    }

    /// Delay before the next proposal. Without this delay, the actor would repeat proposals continuously while
    /// the registry has no leader.
    pub(super) fn proposal_backoff(&self) -> Duration {
        Self::wait_after(self.unanswered)
    }

    fn wait_after(failures: u32) -> Duration {
        if failures == 0 {
            return Duration::ZERO;
        }
        Duration::from_millis(100_u64 << failures.min(8)).min(MAX_BACKOFF)
    }
}

impl Drop for State {
    fn drop(&mut self) {
        for running in self.runners.values() {
            running.task.abort();
        }
        let clock = self.keep_alive.iter().map(|(_, task)| task);
        for helper in self.helpers.iter().chain(clock) {
            helper.abort();
        }
    }
}

/// Reads from a statement's record whether somebody has requested to stop the statement.
pub(super) fn intents_of(statement: &StatementRecord) -> Intents {
    Intents {
        cancel: statement.cancel_requested_at_ms != 0,
        timeout: statement.timed_out_at_ms != 0,
    }
}
