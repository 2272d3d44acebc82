//! The typed configuration. Each field declares its key, with default, parser and documentation: see [`Section`].

mod catalogs;
mod node;
mod observability;
mod security;
mod spark;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use libra_config_derive::Section;
use libra_proto::registry::{AuthorizationMode, PoolRecord};
use libra_proto::types::{Address, DEFAULT_GROUP};

pub use self::catalogs::{CatalogLogin, ExchangeGrant, Issuer, TokenExchange};
pub use self::node::{Cluster, Http, Node};
pub use self::observability::{Audit, AuditedSql, Lineage, Log, LogFormat, Telemetry};
pub(super) use self::security::AUTHORIZATION_MODES;
pub use self::security::{
    Authentication, Jwt, Kerberos, Ldap, Login, Protection, Ranger, Secret, Security, Tls,
};
pub use self::spark::{REDACTION_KEY, Spark};
pub(super) use self::workload::TABLE_WRITERS;
pub use self::workload::{Batches, History, Limits, Results, Scheduler, Session, Tables};
use super::launch::{Launch, Manager};
use super::parse::word;
use super::ports::Port;

/// The configuration of a node. `Config::default()` has the defaults of all keys, and [`super::KEYS`] lists the keys.
#[derive(Debug, Clone, PartialEq, Eq, Section)]
#[key(prefix = "libra")]
pub struct Config {
    #[key(section)]
    pub node: Node,
    #[key(section)]
    pub cluster: Cluster,
    #[key(section)]
    pub session: Session,
    #[key(section)]
    pub scheduler: Scheduler,
    #[key(section)]
    pub results: Results,
    #[key(section)]
    pub tables: Tables,
    #[key(section)]
    pub history: History,
    #[key(section)]
    pub batches: Batches,
    #[key(section)]
    pub limits: Limits,
    #[key(section)]
    pub http: Http,
    /// Access of AI agents through the MCP endpoint /mcp: read, write or off.
    #[key(default = "read", one = |v| word(v, &MCP_MODES))]
    pub mcp: McpMode,
    #[key(section)]
    pub security: Security,
    #[key(section)]
    pub ranger: Ranger,
    /// Whom each Iceberg REST catalog sees, service or user: {lake: {identity: user}}; see docs/catalog-tokens.md.
    #[key(default = "{}", map = catalogs::insert)]
    pub catalogs: BTreeMap<String, CatalogLogin>,
    #[key(section)]
    pub issuer: Issuer,
    #[key(section)]
    pub tls: Tls,
    #[key(section)]
    pub audit: Audit,
    #[key(section)]
    pub lineage: Lineage,
    #[key(section)]
    pub log: Log,
    #[key(section)]
    pub telemetry: Telemetry,
    #[key(section)]
    pub spark: Spark,
    /// The pools of a new cluster. They come from the allocation file. Without that file, they are the default pools.
    #[key(skip)]
    pub pools: Vec<PoolRecord>,
    #[key(skip)]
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

const MCP_MODES: [(&str, McpMode); 3] = [
    ("read", McpMode::Read),
    ("write", McpMode::Write),
    ("off", McpMode::Off),
];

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

impl Config {
    /// Takes the session mode from the sharing level of the group `default`, if only that level is given.
    pub(super) fn derive_mode(&mut self) {
        let group = self.spark.server_groups.get(DEFAULT_GROUP);
        if let Some(mode) = group.and_then(|it| it.sharing().mode())
            && !self.given.contains("libra.session.mode")
        {
            self.session.mode = mode;
        }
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

    pub fn users_log_in(&self) -> bool {
        match &self.security.authentication {
            Some(methods) => !methods.is_empty(),
            None => !self.listens_on_loopback(),
        }
    }

    /// The value of `libra.authorization`, or its default.
    pub fn authorization(&self) -> AuthorizationMode {
        match self.security.authorization {
            AuthorizationMode::Unspecified => self.default_authorization(),
            given => given,
        }
    }

    pub(crate) fn default_authorization(&self) -> AuthorizationMode {
        if self.users_log_in() {
            AuthorizationMode::On
        } else {
            AuthorizationMode::Off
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
            tables: Tables::default(),
            history: History::default(),
            batches: Batches::default(),
            limits: Limits::default(),
            http: Http::default(),
            security: Security::default(),
            ranger: Ranger::default(),
            catalogs: BTreeMap::new(),
            issuer: Issuer::default(),
            tls: Tls::default(),
            audit: Audit::default(),
            lineage: Lineage::default(),
            log: Log::default(),
            telemetry: Telemetry::default(),
            spark: Spark::default(),
            pools: Vec::new(),
            given: GivenKeys::default(),
        }
    }
}
