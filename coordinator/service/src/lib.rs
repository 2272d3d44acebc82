//! The use cases of a node, for all interfaces: REST, Spark Connect, Flight SQL and the operators' gRPC service. Each
//! use case is a method of [`Service`], and its first argument is a [`Caller`]. This crate depends on no interface.
//!
//! - For users: `submit`, `statements`, `results`, `follow`, `sessions`, `pools`, `settings`, `names`, `usage`,
//!   `profile`.
//! - For programs that run once: `batches`.
//! - For Spark Connect clients: `clients`.
//! - For operators: `rights`, `members`, `moves`, `endpoints`, `diagnosis`, `events`, `backup`, `restore`, `tokens`.
//! - Authentication: `authentication`, `sign_on`.
//!
//! Reads are linearizable unless the caller accepts stale data. A call that changes something returns once this node
//! has applied the change. Every wait ends at the caller's deadline.
//!
//! **Invariant:** no answer depends on state that only the service has. All answers come from the registry, the result
//! store, the status of running statements and Spark. Interfaces read and change the registry only through the service.

mod applications;
mod audit;
mod authentication;
mod backup;
mod batch_command;
mod batches;
mod caller;
mod canonical;
mod changes;
mod clients;
mod cluster;
mod conf;
mod consensus;
mod default_session;
mod diagnosis;
mod discovery;
mod endpoints;
mod error;
mod error_code;
mod events;
mod follow;
mod grant_review;
mod health;
mod history;
mod jwk;
mod jwt;
mod listeners;
mod losses;
mod members;
mod moves;
mod names;
mod node_identity;
mod options;
mod overview;
pub mod plugin;
mod plugin_state;
mod pool_members;
mod pools;
mod profile;
mod read_once;
mod redaction;
mod refusals;
mod registry;
mod rejection;
mod replicas;
mod restore;
mod results;
mod rights;
mod session_names;
mod sessions;
mod settings;
mod shares;
mod sign_on;
mod snapshots;
mod spark_operations;
mod statements;
mod submit;
mod tags;
mod tokens;
mod usage;
mod waiting;
mod waits;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

pub use applications::waits_for;
pub use applications::{
    end_failed_application, end_lost_application, launch_conf, put_application,
};
pub use authentication::Credentials;
pub use authentication::bearer_token;
pub use batch_command::{batch_application_id, batch_submit};
pub use batches::{BatchFilter, BatchSubmission, FileStream, LogStream, NewFile, SubmittedBatch};
pub use caller::{Caller, Identity, Role};
pub use canonical::body_hash;
pub use changes::VisibleChanges;
pub use clients::{ClientOperation, InterruptTarget, NewClientSession, client_session_id};
pub use cluster::{NodeLoad, NodeWatch};
pub use conf::ignored_in_livy_session;
pub use endpoints::{Defect, Endpoints, PortState, endpoints_of_file};
pub use error::{Limit, ServiceError};
pub use error_code::{ErrorCode, ErrorKind};
pub use events::{EventFilter, EventReader};
pub use grant_review::AskedGrant;
pub use health::{ComponentHealth, Health, HealthProbe};
pub use history::StatementPage;
pub use jwt::Claims;
pub use libra_actors::watchdog::exit_on_panic;
pub use libra_api::{Allowed, FieldError};
pub use libra_proto::types::PoolName;
pub use libra_results::history::StatementFilter;
pub use losses::losses;
pub use members::DrainOutcome;
pub use moves::MoveOutcome;
pub use names::NameQuery;
pub use node_identity::{Boot, NodeIdentity};
pub use options::ProcessInfo;
pub use options::ServiceOptions;
pub use overview::Overview;
pub use pools::{PoolChange, PoolSnapshot};
pub use read_once::{OneTimeResult, already_read};
use refusals::Refusals;
pub use registry::RaftRegistry;
use rejection::refused;
pub use results::{OpenResult, ResultSummary, unreadable};
pub use rights::{GrantFilter, GrantOutcome, ListedGrant, parse_grant};
pub use sessions::{NewSession, SessionFilter, SessionPage};
use shares::Shares;
pub use shares::{Held, Holder};
pub use sign_on::AuthorizationResponse;
pub use snapshots::{SessionSnapshot, StatementSnapshot};
pub use statements::CancelOutcome;
pub use submit::{Client, Submission, Submitted};
pub use tokens::NewToken;
pub use tokens::{FIRST_ADMIN, READER, bootstrap_record, new_token, random_secret};
pub use usage::MeasuredUsage;
pub use waits::Waiter;

pub use libra_config::cluster_settings::SettingView;

use libra_config::Config;
use libra_config::clock::now_ms;
use libra_config::cluster_settings::EffectiveConfig;
use libra_proto::types::BatchId;
use libra_results::ResultStore;
use libra_results::live::LiveStatuses;
use spark_operations::SparkOperations;
use waits::Waiters;

/// The service of one node, with a method for each use case. Cheap to clone: all clones share the same state.
#[derive(Clone)]
pub struct Service {
    inner: Arc<Inner>,
}

struct Inner {
    registry: RaftRegistry,
    results: ResultStore,
    live: LiveStatuses,
    probes: Vec<Arc<dyn HealthProbe>>,
    options: ServiceOptions,
    settings: EffectiveConfig,
    provider: jwt::Provider,
    waiters: Waiters,
    shares: Shares,
    /// Limits the number of concurrent queries for names of tables and columns.
    name_queries: Semaphore,
    started_at_ms: u64,
    draining: CancellationToken,
    /// Refused requests, counted for the audit.
    refusals: Mutex<Refusals>,
    /// When the driver of each application last sent a report to this node.
    driver_reports: Mutex<BTreeMap<String, Instant>>,
    /// When the driver of each batch last sent a report to this node.
    batch_reports: Mutex<BTreeMap<BatchId, Instant>>,
    spark_operations: SparkOperations,
    _forwarding: AbortOnDropHandle<()>,
}

impl Service {
    /// Starts the service of a node on the current Tokio runtime. `/actuator/health` shows the state of Raft and of
    /// the components in `probes`.
    pub fn start(
        registry: RaftRegistry,
        results: ResultStore,
        live: LiveStatuses,
        probes: Vec<Arc<dyn HealthProbe>>,
        options: ServiceOptions,
    ) -> Self {
        let raft = &registry.handle;
        let waiters = Waiters::default();
        let forwarding = waiters
            .clone()
            .forward_changes(raft.subscribe(), live.subscribe());
        let settings = EffectiveConfig::new(raft.clone(), Arc::clone(&options.config));
        let inner = Inner {
            registry,
            results,
            live,
            probes,
            provider: jwt::Provider::new(options.config.security.jwt.clone()),
            options,
            settings,
            waiters,
            shares: Shares::default(),
            name_queries: Semaphore::new(names::MAX_CONCURRENT_QUERIES),
            started_at_ms: now_ms(),
            draining: CancellationToken::new(),
            refusals: Mutex::default(),
            driver_reports: Mutex::default(),
            batch_reports: Mutex::default(),
            spark_operations: SparkOperations::default(),
            _forwarding: AbortOnDropHandle::new(tokio::spawn(exit_on_panic(
                "change-feed",
                forwarding,
            ))),
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    pub fn options(&self) -> &ServiceOptions {
        &self.inner.options
    }

    /// The configuration that is in force: this node's configuration file, overridden by the settings of the cluster.
    pub fn config(&self) -> Arc<Config> {
        self.inner.settings.config()
    }

    /// Gives other parts of the node access to the configuration that is in force.
    pub fn effective_config(&self) -> &EffectiveConfig {
        &self.inner.settings
    }

    /// From now on, the node refuses new statements and sessions, and load balancers see it as not ready.
    pub fn drain(&self) {
        self.inner.draining.cancel();
    }

    /// Waits until [`Self::drain`] is called.
    ///
    /// # Cancel safety
    /// May be dropped at any time.
    pub async fn drained(&self) {
        self.inner.draining.cancelled().await;
    }

    fn refuse_while_draining(&self) -> Result<(), ServiceError> {
        if self.inner.draining.is_cancelled() {
            Err(ServiceError::new(
                ErrorCode::Draining,
                "this node is shutting down",
            ))
        } else {
            Ok(())
        }
    }
}
