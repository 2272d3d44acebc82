//! The use cases of a node, for all interfaces: REST, Spark Connect, Flight SQL and the operators' gRPC service. Each
//! use case is a method of a service, such as [`SessionService`]. This crate depends on no interface.
//! The fields of a service name the services that it uses. They are private, so a port reaches only the services that it gets.
//! The node itself and its background tasks have a [`BackgroundService`], which can do more.
//!
//! Each subject has a directory, with its background [`tasks`]: `statements`, `results`, `sessions`, `failover` (of
//! sessions), `writes`, `pools`, `batches`, `spark` (servers and their groups), `cluster` (use cases of operators), `users`,
//! `auth`, `issuer` (of tokens for catalogs), `privileges`, `setup` (export and apply), `system_tables`, `lineage` and `audit`.
//! All of them use `registry` and `error`.
//!
//! Reads are linearizable unless the caller accepts stale data. A call that changes something returns once this node
//! has applied the change. Every wait ends at the caller's deadline.
//!
//! **Invariant:** each public method that a port can call takes a [`Caller`], or `tests/checks/service.py` lists it with a
//! reason.
//!
//! **Invariant:** no answer depends on state that only the service has. All answers come from the registry, the result
//! store, the status of running statements and Spark. Interfaces read and change the registry only through the service.

mod audit;
mod auth;
mod background;
mod batches;
mod caller;
mod client_kind;
pub mod clock;
mod cluster;
mod error;
mod failover;
mod issuer;
mod lineage;
mod options;
pub mod plugin;
mod polling;
mod pools;
mod privileges;
mod registry;
mod results;
mod sessions;
mod setup;
mod snapshots;
mod spark;
mod statements;
mod system_tables;
pub mod tasks;
mod users;
mod writes;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use libra_actors::panic_exit::spawn_task;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use audit::refusals::Refusals;
pub use audit::{check_audit_file, describe_change};
pub use auth::authentication::Credentials;
pub use auth::authentication::{Purpose, bearer_token, name_and_password, password_as_token};
pub use auth::proxy_users::Created;
use auth::shares::Shares;
pub use auth::shares::{Held, Holder};
pub use auth::sign_on::AuthorizationResponse;
pub use auth::tokens::NewToken;
pub use auth::tokens::{LOGIN_NAME, READER, new_token, random_secret};
pub use batches::command::{batch_application_id, batch_submit};
pub use batches::{BatchFilter, BatchSubmission, FileStream, LogStream, NewFile, SubmittedBatch};
pub use caller::{Caller, Identity, Role};
pub use client_kind::client_of_statement;
pub use cluster::backup::{BackupError, back_up_stopped_node};
pub use cluster::diagnostics::{Diagnostics, DiagnosticsChanges};
pub use cluster::events::EventReader;
pub use cluster::health::LEVEL_TOO_LOW;
pub use cluster::health::kerberos::KerberosProbe;
pub use cluster::health::probes::{PortProbe, Probes};
pub use cluster::health::{ComponentHealth, Health, HealthProbe};
pub use cluster::nodes::{NodeLoad, NodeWatch};
pub use cluster::overview::Overview;
pub use cluster::server_status::SparkServer;
pub use error::code::{ErrorCode, ErrorKind};
pub use error::proposal::ProposalError;
use error::rejection::refused;
pub use error::{Limit, ServiceError};
pub use failover::shared_session::ensure_shared_session;
pub use libra_actors::panic_exit::exit_on_panic;
pub use libra_actors::spark::{NameQuery, SHOW_METADATA};
pub use libra_api::{Allowed, FieldChanges, FieldError};
pub use libra_identity::jwt::Claims;
pub use libra_identity::node::{Boot, NodeIdentity};
pub use libra_proto::canonical::body_hash;
pub use libra_proto::types::PoolName;
pub use libra_raft::registry::ListedStream;
pub use libra_storage::history::StatementFilter;
pub use options::{ProcessInfo, ServiceOptions, TokenSource};
pub use pools::PoolSnapshot;
pub use privileges::explain::{ObjectPrivileges, PrivilegeQuestion};
pub use privileges::grants::{ALL, GrantFilter, GrantOutcome, ListedGrant, parse_grants};
pub use privileges::refusals::MissingPrivilege;
pub use privileges::rules::AskedGrant;
pub use registry::RaftRegistry;
pub use registry::changes::VisibleChanges;
pub use registry::secrets::with_new_secrets;
pub use registry::waits::Waiter;
pub use results::already_read;
pub use results::memory::SMALL_RESPONSE_BYTES;
pub use results::read_once::OneTimeResult;
pub use results::{OpenResult, ResultSummary, unreadable};
pub use sessions::clients::{NewClientSession, client_session_id};
pub use sessions::losses::{losses, move_blockers};
pub use sessions::moves::MoveOutcome;
pub use sessions::{NewSession, SessionFilter, SessionPage};
pub use snapshots::{SessionSnapshot, StatementSnapshot};
pub use spark::directory::{Defect, PortState, ServerDirectory, servers_of_file};
pub use spark::drivers::{end_failed_server, end_lost_server, put_server};
pub use spark::group_load::GroupLoad;
pub use spark::placement::launch_conf;
pub use spark::server_groups::OtherSettings;
pub use statements::agents::{Agent, AgentWork};
pub use statements::dbt::without_dbt_comment;
pub use statements::history::StatementPage;
pub use statements::operations::{ClientOperation, InterruptTarget};
pub use statements::result_cache::CacheSummary;
pub use statements::submit::{Client, Submission, Submitted};
pub use statements::usage::{DailyUsage, Grouping, MeasuredUsage};

pub use libra_config::cluster_settings::SettingView;

use clock::now_ms;
use libra_config::Config;
use libra_config::cluster_settings::EffectiveConfig;
use libra_identity::jwt::Provider;
use libra_storage::ResultStore;
use libra_storage::live::LiveStatuses;
use registry::StoredSettings;
use registry::waits::Waiters;
use spark::clients::SharedClients;
use spark::drivers::ReportTimes;
use spark::operations::SparkOperations;

/// What all services of a node share: the registry, stored results, the configuration, limits and the audit log.
pub struct Core {
    registry: RaftRegistry,
    results: ResultStore,
    live: LiveStatuses,
    options: ServiceOptions,
    settings: EffectiveConfig,
    waiters: Waiters,
    shares: Shares,
    /// Limits the number of concurrent queries for names of tables and columns.
    name_queries: Semaphore,
    draining: CancellationToken,
    /// Why the last line of the audit log was lost; `None` if it was written.
    audit_failure: Mutex<Option<String>>,
    /// Refused requests, counted for the audit.
    refusals: Mutex<Refusals>,
    _forwarding: AbortOnDropHandle<()>,
}

/// Finds out who a caller is, and for whom the caller may act.
pub struct AuthService {
    core: Arc<Core>,
    provider: Provider,
    issuer: Option<issuer::Issuer>,
    passwords: auth::passwords::Passwords,
    proxy_lookups: auth::proxy_users::Lookups,
    recent_uses: users::RecentUses,
}

/// Spark servers and their groups, and what their plug-ins report: operations, locks and guarantees.
pub struct ServerService {
    core: Arc<Core>,
    report_times: ReportTimes,
    spark_operations: SparkOperations,
    clients: SharedClients,
}

/// Grants, and what they allow each user.
pub struct PrivilegeService {
    core: Arc<Core>,
    auth: Arc<AuthService>,
}

/// Pools, and who may use them.
pub struct PoolService {
    core: Arc<Core>,
    auth: Arc<AuthService>,
    servers: Arc<ServerService>,
    privileges: Arc<PrivilegeService>,
}

/// Users, their groups and their tokens.
pub struct UserService {
    core: Arc<Core>,
    auth: Arc<AuthService>,
    privileges: Arc<PrivilegeService>,
    pools: Arc<PoolService>,
}

/// Opens, lists, moves and closes sessions.
pub struct SessionService {
    core: Arc<Core>,
    auth: Arc<AuthService>,
    servers: Arc<ServerService>,
    privileges: Arc<PrivilegeService>,
    pools: Arc<PoolService>,
}

/// Submits, awaits and cancels statements. Reads their history, usage and profiles.
pub struct StatementService {
    core: Arc<Core>,
    servers: Arc<ServerService>,
    privileges: Arc<PrivilegeService>,
    pools: Arc<PoolService>,
    sessions: Arc<SessionService>,
}

/// Keeps the records of operations that the Spark Connect port forwards to Spark.
pub struct OperationService {
    core: Arc<Core>,
    privileges: Arc<PrivilegeService>,
    pools: Arc<PoolService>,
}

/// Reads the results of statements.
pub struct ResultService {
    core: Arc<Core>,
    statements: Arc<StatementService>,
}

/// Batches, with their files, logs and drivers.
pub struct BatchService {
    core: Arc<Core>,
    servers: Arc<ServerService>,
    privileges: Arc<PrivilegeService>,
    pools: Arc<PoolService>,
    report_times: ReportTimes,
}

/// The cluster as a whole: members, health, settings, events and backups.
pub struct ClusterService {
    core: Arc<Core>,
    auth: Arc<AuthService>,
    servers: Arc<ServerService>,
    privileges: Arc<PrivilegeService>,
    pools: Arc<PoolService>,
    statements: Arc<StatementService>,
    probes: Vec<Arc<dyn HealthProbe>>,
    started_at_ms: u64,
    has_started: AtomicBool,
    diagnostics_monitor: cluster::diagnostics::DiagnosticsMonitor,
}

/// All services of a node, and further methods that check no privileges, because they work for no user. A port never gets
/// this type, and cannot create it from its services. Cheap to clone.
#[derive(Clone)]
pub struct BackgroundService {
    pub core: Arc<Core>,
    pub auth: Arc<AuthService>,
    pub servers: Arc<ServerService>,
    pub privileges: Arc<PrivilegeService>,
    pub pools: Arc<PoolService>,
    pub users: Arc<UserService>,
    pub sessions: Arc<SessionService>,
    pub statements: Arc<StatementService>,
    pub operations: Arc<OperationService>,
    pub results: Arc<ResultService>,
    pub batches: Arc<BatchService>,
    pub cluster: Arc<ClusterService>,
}

impl Deref for BackgroundService {
    type Target = Core;

    fn deref(&self) -> &Core {
        &self.core
    }
}

impl Core {
    pub fn options(&self) -> &ServiceOptions {
        &self.options
    }

    /// The configuration that is in force: this node's configuration file, overridden by the settings of the cluster.
    pub fn config(&self) -> Arc<Config> {
        self.settings.config()
    }

    /// Gives other parts of the node access to the configuration that is in force.
    pub(crate) fn effective_config(&self) -> &EffectiveConfig {
        &self.settings
    }

    /// Waits until [`BackgroundService::drain`] is called.
    ///
    /// # Cancel safety
    /// May be dropped at any time.
    pub async fn drained(&self) {
        self.draining.cancelled().await;
    }
}

impl BackgroundService {
    /// From now on, the node refuses new statements and sessions, and load balancers see it as not ready.
    pub fn drain(&self) {
        self.core.draining.cancel();
    }

    /// Starts the services of a node on the current Tokio runtime. `/actuator/health` shows the state of Raft and of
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
        let settings =
            EffectiveConfig::new(StoredSettings(raft.clone()), Arc::clone(&options.config));
        let core = Arc::new(Core {
            registry,
            results,
            live,
            options,
            settings,
            waiters,
            shares: Shares::default(),
            name_queries: Semaphore::new(spark::names::MAX_CONCURRENT_QUERIES),
            draining: CancellationToken::new(),
            audit_failure: Mutex::default(),
            refusals: Mutex::default(),
            _forwarding: spawn_task("change-feed", forwarding),
        });
        let auth = Arc::new(AuthService {
            core: core.clone(),
            provider: Provider::new(core.options.config.security.jwt.clone()),
            issuer: issuer::Issuer::new(&core.options),
            passwords: auth::passwords::Passwords::new(core.options.config.security.ldap.clone()),
            proxy_lookups: auth::proxy_users::Lookups::default(),
            recent_uses: users::RecentUses::default(),
        });
        let servers = Arc::new(ServerService {
            core: core.clone(),
            report_times: ReportTimes::default(),
            spark_operations: SparkOperations::default(),
            clients: SharedClients::default(),
        });
        let privileges = Arc::new(PrivilegeService {
            core: core.clone(),
            auth: auth.clone(),
        });
        let pools = Arc::new(PoolService {
            core: core.clone(),
            auth: auth.clone(),
            servers: servers.clone(),
            privileges: privileges.clone(),
        });
        let users = Arc::new(UserService {
            core: core.clone(),
            auth: auth.clone(),
            privileges: privileges.clone(),
            pools: pools.clone(),
        });
        let sessions = Arc::new(SessionService {
            core: core.clone(),
            auth: auth.clone(),
            servers: servers.clone(),
            privileges: privileges.clone(),
            pools: pools.clone(),
        });
        let statements = Arc::new(StatementService {
            core: core.clone(),
            servers: servers.clone(),
            privileges: privileges.clone(),
            pools: pools.clone(),
            sessions: sessions.clone(),
        });
        let operations = Arc::new(OperationService {
            core: core.clone(),
            privileges: privileges.clone(),
            pools: pools.clone(),
        });
        let results = Arc::new(ResultService {
            core: core.clone(),
            statements: statements.clone(),
        });
        let batches = Arc::new(BatchService {
            core: core.clone(),
            servers: servers.clone(),
            privileges: privileges.clone(),
            pools: pools.clone(),
            report_times: ReportTimes::default(),
        });
        let cluster = Arc::new(ClusterService {
            core: core.clone(),
            auth: auth.clone(),
            servers: servers.clone(),
            privileges: privileges.clone(),
            pools: pools.clone(),
            statements: statements.clone(),
            probes,
            started_at_ms: now_ms(),
            has_started: AtomicBool::new(false),
            diagnostics_monitor: cluster::diagnostics::DiagnosticsMonitor::default(),
        });
        Self {
            core,
            auth,
            servers,
            privileges,
            pools,
            users,
            sessions,
            statements,
            operations,
            results,
            batches,
            cluster,
        }
    }
}
