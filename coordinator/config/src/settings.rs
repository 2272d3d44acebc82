//! The typed configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use libra_proto::registry::{
    DefaultSession, Members, Mode, PoolRecord, RightsMode, SchedulingMode, ServerGroupSettings,
};
use libra_proto::types::{Address, NodeId};

use super::catalog::Catalog;
use super::launch::{Launch, Manager};
use super::ports::{PORTS, Port, PortRow};
use super::proxies::Proxy;
use super::remote::Remote;

/// The configuration of a node. `Config::default()` has the defaults of all keys. The keys are documented in
/// [`super::KEYS`] and `deploy/application.yml`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// `libra.node`: this coordinator.
    pub node: Node,
    /// `libra.cluster`: all nodes, and Raft's timeouts.
    pub cluster: Cluster,
    pub session: Session,
    pub scheduler: Scheduler,
    pub results: Results,
    pub history: History,
    pub batches: Batches,
    pub limits: Limits,
    pub http: Http,
    pub mcp: McpMode,
    /// `libra.security`: authentication and roles.
    pub security: Security,
    pub tls: Tls,
    pub audit: Audit,
    pub log: Log,
    pub telemetry: Telemetry,
    pub spark: Spark,
    /// The pools of a new cluster. They come from the allocation file. Without that file, they are the default pools.
    pub pools: Vec<PoolRecord>,
    pub given: GivenKeys,
}

/// What agents may do through `/mcp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum McpMode {
    Off,
    #[default]
    Read,
    Write,
}

/// The keys that the file, the environment or `--set` has set. All values of this type compare as equal, so two
/// configurations with the same values are equal.
#[derive(Debug, Clone, Default)]
pub struct GivenKeys(pub(super) BTreeSet<&'static str>);

impl GivenKeys {
    /// Whether the key was set, even if to its default. `path` is a key's full path, such as `spark.remote`.
    pub fn contains(&self, path: &str) -> bool {
        self.0.contains(path)
    }
}

impl PartialEq for GivenKeys {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for GivenKeys {}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Node {
    /// Id of this node: a number from 1, unique in the cluster.
    pub id: NodeId,
    /// Folder of the Raft log, the registry and the results.
    pub data_dir: PathBuf,
    /// Whether `libra serve` runs the coordinator as the child of a watchdog process.
    pub watchdog: bool,
    /// Listen address of each port; 0 = any free port. Without an address, this node does not have the port.
    pub listen: BTreeMap<Port, Address>,
    /// The addresses at which other machines reach the ports. Only has addresses that differ from those in `listen`.
    pub advertise: BTreeMap<Port, Address>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Cluster {
    /// Name of the cluster. It is also stored in the data folder: a node refuses the data folder of another cluster.
    pub name: String,
    /// gRPC addresses of all nodes, including this one. Empty = a cluster of one node.
    pub peers: BTreeMap<NodeId, Address>,
    /// Interval between the leader's heartbeats.
    pub heartbeat: Duration,
    /// Shortest time without a leader after which a node starts an election.
    pub election_min: Duration,
    /// Longest time without a leader after which a node starts an election.
    pub election_max: Duration,
    /// How long a node still owns its sessions after the last renewal of its lease.
    pub lease: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Session {
    /// SHARED = one Spark session for all users, ISOLATED = one for each session id. Never unspecified.
    pub mode: Mode,
    /// What the session name `default` means in SHARED mode. Unspecified if the node's configuration does not say it.
    pub default: DefaultSession,
    /// Maximum number of sessions in the cluster. Closed and failed sessions do not count.
    pub max_sessions: u32,
    /// Idle time after which a session is closed; `None` = never.
    pub idle_timeout: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Scheduler {
    /// Maximum number of statements that run at once on one Spark endpoint.
    pub slots: u32,
    /// Maximum number of queued statements in one pool.
    pub max_queued: u32,
    /// Default pool of each user, by user name. Entries for a pool are ignored once an operator has set the pool's
    /// `defaultForUsers` in the running cluster.
    pub default_pools: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Results {
    /// Maximum number of rows in a result. Longer results are cut.
    pub max_rows: u64,
    /// Maximum size of a result in bytes, in Arrow format. Larger results are cut at the end of a batch.
    pub max_bytes: u64,
    /// Maximum size in bytes of a result that the registry itself stores.
    pub inline_bytes: u64,
    /// How long ended statements and their results are kept.
    pub retention: Duration,
    /// Minimum time for which the Idempotency-Key of a statement that writes data is kept after the statement's end.
    pub key_retention: Duration,
    /// Maximum number of ended statements to keep.
    pub retention_statements: u32,
    /// Number of nodes that store each result.
    pub replicas: u32,
    /// Whether equal queries share their results.
    pub reuse: bool,
}

/// Limits of the history, which keeps ended statements without their results.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct History {
    /// How long a statement is kept after its end.
    pub time: Duration,
    /// Maximum number of statements to keep.
    pub statements: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Batches {
    /// URL of the Spark cluster on which batches run; `None` = `spark.launch.master`.
    pub master: Option<String>,
    /// Maximum number of batches that are starting or running in the whole cluster.
    pub max_running: u32,
    /// Maximum size of the stored output of each batch, in bytes.
    pub log_bytes: u64,
    /// Maximum size of all uploaded files together, in bytes.
    pub upload_bytes: u64,
}

impl Batches {
    /// Maximum size of the stored output of all ended batches on one node, in bytes. Beyond this, the node deletes the
    /// oldest logs.
    pub fn all_log_bytes(&self) -> u64 {
        self.log_bytes.saturating_mul(100)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Limits {
    /// Maximum size of a request's body, in bytes.
    pub body_bytes: usize,
    /// Maximum size of a statement's text, in bytes.
    pub code_bytes: usize,
    /// Maximum size of all queued statement texts together, in bytes.
    pub queued_bytes: u64,
    /// Maximum size of a request's headers, in bytes.
    pub header_bytes: usize,
    /// Maximum number of concurrent requests, long polls included.
    pub concurrent_requests: usize,
    /// Maximum number of open event streams and downloads.
    pub open_streams: usize,
    /// Maximum number of connections of clients.
    pub connections: u64,
    /// Maximum size of all requests in the node's memory, in bytes.
    pub request_bytes: u64,
    /// How much of each limit one user can hold, in thousandths.
    pub user_share: u16,
    /// Maximum number of sessions of Spark Connect clients in the whole cluster. Only sessions on shared Spark servers
    /// count.
    pub client_sessions: u32,
    /// Maximum number of streaming queries that run at once on each Spark server.
    pub streaming_queries: u32,
    /// Maximum number of queued and running statements in one session.
    pub statements_per_session: u32,
    /// Maximum number of queued and running statements of one user.
    pub statements_per_user: u32,
    /// Maximum time from the arrival of a request to the start of its response.
    pub request_timeout: Duration,
    /// How long a client may read nothing of its response before it is disconnected.
    pub stalled_reader: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Http {
    /// Origins that browsers may call from: `*`, or `scheme://host[:port]`. Empty = CORS is off.
    pub cors_origins: Vec<String>,
    /// Host names that browsers may use besides `localhost`. Applies if the node only listens on loopback addresses.
    /// Also the names under which `/mcp` is the audience of OAuth tokens.
    pub hosts: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Security {
    /// Accepted authentication methods. Empty = no authentication. `None` = the default: no authentication if the node
    /// only listens on loopback addresses, and otherwise only tokens.
    pub authentication: Option<Vec<Authentication>>,
    /// Users with the role `admin`.
    pub admins: Members,
    /// Users with the role `viewer`.
    pub viewers: Members,
    /// The users who may use a pool, by the pool's name. A pool that is not listed is open to all users. If the
    /// registry has a list of users for a pool, that list applies instead.
    pub pools: BTreeMap<String, Members>,
    /// The accounts that may act for other users, by name.
    pub proxies: BTreeMap<String, Proxy>,
    /// Whether Spark checks the rights of users on tables.
    pub rights: RightsMode,
    /// Whether clients can read metrics without authentication.
    pub open_metrics: bool,
    /// How long an expired credential can still access the statements that it started.
    pub expired_grace: Duration,
    /// The identity provider, for [`Authentication::Jwt`].
    pub jwt: Jwt,
    /// The directory, for [`Authentication::Ldap`].
    pub ldap: Ldap,
    /// Browser login at the identity provider.
    pub login: Login,
    /// A token that works as an administrator's token, but only until Libra has issued a token to an administrator.
    pub bootstrap_token: Option<Secret>,
}

/// TLS files, in PEM format. Without [`Tls::certificate`] no port uses TLS.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tls {
    /// The node's certificate, followed by its intermediate certificates.
    pub certificate: Option<PathBuf>,
    /// The private key of `certificate`.
    pub key: Option<PathBuf>,
    /// CAs that sign users' certificates.
    pub client_ca: Option<PathBuf>,
    /// CAs that sign only the certificates of this cluster's nodes.
    pub node_ca: Option<PathBuf>,
    /// Certificate for the gRPC port and for connections to other nodes. `None` = the same as `certificate`.
    pub node_certificate: Option<PathBuf>,
    /// The private key of `node_certificate`.
    pub node_key: Option<PathBuf>,
    /// Interval after which the certificate and key files are read again.
    pub reload: Duration,
    /// Whether connections without TLS are accepted too.
    pub optional: bool,
}

/// The values of `libra.rights`.
pub(super) const RIGHTS_MODES: [(&str, RightsMode); 3] = [
    ("off", RightsMode::Off),
    ("report", RightsMode::Report),
    ("on", RightsMode::On),
];

/// The values of `libra.session.default`.
pub(super) const DEFAULT_SESSIONS: [(&str, DefaultSession); 2] = [
    ("shared", DefaultSession::Shared),
    ("per-user", DefaultSession::PerUser),
];

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Audit {
    /// File of the audit log. `None` = no audit log.
    pub file: Option<PathBuf>,
    pub sql: AuditedSql,
}

/// How much of a statement's text the audit log contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AuditedSql {
    /// The text without its string and number literals.
    #[default]
    Redacted,
    Full,
    None,
}

/// An authentication method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// A token that Libra has issued.
    Token,
    /// A JSON Web Token of an identity provider.
    Jwt,
    /// A name and a password that an LDAP directory checks.
    Ldap,
    /// A client certificate that [`Tls::client_ca`] has signed.
    Certificate,
}

/// The identity provider that issues JSON Web Tokens, and the claims that they must have.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Jwt {
    pub issuer: String,
    pub audience: String,
    /// URL or file of the provider's public keys. Empty = ask the provider for the URL.
    pub keys: String,
    pub user_claim: String,
    pub groups_claim: String,
}

/// The LDAP directory that checks passwords and knows groups.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ldap {
    pub url: String,
    /// CAs of the directory's certificate. `None` = those of the system.
    pub ca: Option<PathBuf>,
    pub allow_unencrypted: bool,
    /// The account that searches. Empty = anonymous.
    pub bind_dn: String,
    pub bind_password: Option<Secret>,
    pub user_base: String,
    pub user_filter: String,
    /// Empty = users have no groups.
    pub group_base: String,
    pub group_filter: String,
    /// Whether groups count at any depth below `group_base`, and not only directly below it.
    pub has_group_subtree: bool,
}

/// Settings for the browser login, in which Libra is a client of the identity provider.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Login {
    /// The id with which Libra is registered at the identity provider. Empty = no browser login.
    pub client_id: String,
    /// The secret for `client_id`. `None` = the identity provider requires no secret.
    pub client_secret: Option<Secret>,
    /// Scopes that Libra requests from the identity provider, besides `openid`.
    pub scopes: Vec<String>,
    /// How long a login lasts.
    pub lifetime: Duration,
}

/// A text that `Debug` never prints.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// Readable text.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Log {
    pub format: LogFormat,
    /// Filter directives of `tracing`, such as `info,libra_raft=debug`.
    pub level: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Telemetry {
    /// URL of the trace collector (OTLP over gRPC). `None` = no traces.
    pub otlp_endpoint: Option<String>,
    /// Number of traces that are kept, out of 1,000 that start at this node.
    pub sampled_in_1000: u16,
}

#[derive(Clone, PartialEq, Eq, Default)]
pub struct Spark {
    /// Spark Connect endpoints, at least one.
    pub remote: Vec<Remote>,
    /// Scheduling order between pools: FAIR or FIFO, never unspecified.
    pub scheduler_mode: SchedulingMode,
    /// File that defines the pools in Spark's format. `None` = the default pools.
    pub allocation_file: Option<PathBuf>,
    /// All other settings in `spark.config`, as written. They are defaults for Spark sessions, and for the server that
    /// `cargo dev` starts.
    pub conf: BTreeMap<String, String>,
    /// `spark.catalog`: the catalog of all Spark applications that Libra starts.
    pub catalog: Catalog,
    /// `spark.launch`: how Libra starts Spark applications.
    pub launch: Launch,
    /// `spark.server-groups`, by name. They seed the registry.
    pub server_groups: BTreeMap<String, ServerGroupSettings>,
}

impl fmt::Debug for Spark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Shows only the keys of `conf`, because the values may be secrets, such as the keys of object stores.
        f.debug_struct("Spark")
            .field("remote", &self.remote)
            .field("scheduler_mode", &self.scheduler_mode)
            .field("allocation_file", &self.allocation_file)
            .field("conf", &self.conf.keys())
            .field("catalog", &self.catalog)
            .field("launch", &self.launch)
            .field("server_groups", &self.server_groups.keys())
            .finish()
    }
}

impl Node {
    /// The ports that this node has, with their listen addresses.
    pub fn ports(&self) -> impl Iterator<Item = (&'static PortRow, &Address)> {
        let address = |row: &'static PortRow| Some((row, self.listen.get(&row.port)?));
        PORTS.iter().filter_map(address)
    }
}

impl Config {
    /// Whether `session.mode` and `spark.launch` make the server group `default` exclusive: each session gets a server of its own.
    pub fn is_default_exclusive(&self) -> bool {
        self.session.mode == Mode::Isolated && self.spark.launch.master.is_some()
    }

    /// Whether this file makes Libra launch Spark servers.
    pub fn launches(&self) -> bool {
        self.is_default_exclusive() || !self.spark.server_groups.is_empty()
    }

    /// Whether Libra starts a Spark application for each session, with limited resources.
    pub fn limits_applications(&self) -> bool {
        self.is_default_exclusive() && !self.spark.launch.limits.is_empty()
    }

    /// Whether the drivers that this node launches get an address under which they can report to it.
    pub(super) fn can_be_reached_by_drivers(&self) -> bool {
        let mut own = self.clone();
        own.advertise_as_peer();
        let public = own
            .node
            .advertise
            .get(&Port::Http)
            .or(own.node.listen.get(&Port::Http));
        self.spark.launch.manager().is_some_and(Manager::is_local)
            || !public.is_some_and(Address::is_any_host)
    }

    /// How drivers of batches are launched. `None` = there is no cluster for them, so batches are refused.
    pub fn batch_launch(&self) -> Option<Launch> {
        let launch = &self.spark.launch;
        let master = self.batches.master.clone().or(launch.master.clone())?;
        Some(Launch {
            master: Some(master),
            ..launch.clone()
        })
    }

    /// The value of `session.default` for a new cluster whose configuration has none: `per-user` if users log in.
    pub(super) fn usual_default_session(&self) -> DefaultSession {
        let users_log_in = match &self.security.authentication {
            Some(methods) => !methods.is_empty(),
            None => !self.listens_on_loopback(),
        };
        if users_log_in {
            DefaultSession::PerUser
        } else {
            DefaultSession::Shared
        }
    }

    /// Whether all ports listen on loopback addresses, so that only programs on this machine can connect.
    pub fn listens_on_loopback(&self) -> bool {
        self.node.listen.values().all(Address::is_loopback)
    }

    /// If the node listens on all interfaces and no advertised address is set, uses the host that `cluster.peers`
    /// gives for this node.
    pub(super) fn advertise_as_peer(&mut self) {
        let node = &mut self.node;
        let Some(peer) = self.cluster.peers.get(&node.id) else {
            return;
        };
        for (port, address) in &node.listen {
            let advertised = match (port, address.port()) {
                _ if !address.is_any_host() => continue,
                (Port::Grpc, _) => peer.clone(),
                // The real port is not known yet.
                (_, 0) => continue,
                (_, number) => Address::new(peer.host(), number),
            };
            node.advertise.entry(*port).or_insert(advertised);
        }
    }

    /// A configuration in which all fields are empty. The loader then sets the defaults.
    pub(super) fn blank() -> Self {
        Self {
            mcp: McpMode::default(),
            node: Node::default(),
            cluster: Cluster::default(),
            session: Session::default(),
            scheduler: Scheduler::default(),
            results: Results::default(),
            history: History::default(),
            batches: Batches::default(),
            limits: Limits::default(),
            http: Http::default(),
            security: Security::default(),
            tls: Tls::default(),
            audit: Audit::default(),
            log: Log::default(),
            telemetry: Telemetry::default(),
            spark: Spark::default(),
            pools: Vec::new(),
            given: GivenKeys::default(),
        }
    }
}
