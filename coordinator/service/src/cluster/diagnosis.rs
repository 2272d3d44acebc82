//! Reports the state of this node to operators.
//!
//! **Invariant:** the report waits for nothing except a leader, and only briefly. So a node in trouble can still send
//! its report.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::clock::{millis, now_ms};
use crate::registry::stored_settings;
use libra_actors::session::Plugin;
use libra_config::{Address, Config, DeployMode, Key, listeners};
use libra_proto::admin::{
    Build, ComponentDiagnosis, DiagnoseResponse, DiskDiagnosis, FsyncDiagnosis, LeaseDiagnosis,
    PluginState, RaftDiagnosis, Reachable, ServerDiagnosis, SettingDiagnosis, TaskReaper,
};
use libra_proto::registry::{PoolRecord, ServerRecord};
use libra_raft::registry::{FEATURE_LEVEL, Registry};
use libra_raft::{DiskPolicy, Formation, Role, Status};
use tokio::time::Instant;

use crate::{Caller, ClusterService, ServiceError, SettingView, servers_of_file};

/// The report waits at most this long for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);

impl ClusterService {
    /// The state of this node, for operators.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer.
    pub async fn diagnose(&self, caller: &Caller) -> Result<DiagnoseResponse, ServiceError> {
        caller.may_observe()?;
        let brief = Caller::anonymous(Instant::now() + LEADER_TIMEOUT.min(caller.time_left()));
        let ready = self.ready(&brief).await;
        let (status, process) = (
            self.core.registry.handle.status(),
            &self.core.options.process,
        );
        let version = |registry: &Registry| registry.settings().map_or(0, |it| it.version);
        let (in_file, in_cluster) = self.fixed_servers_of_file_and_cluster();
        Ok(DiagnoseResponse {
            node_id: status.node_id.0,
            build: Some(build()),
            started_at_ms: self.started_at_ms,
            boot_id: process.identity.boot_id(),
            disk: Some(self.disk(&status)),
            fsync: Some(self.fsync(&status)),
            lease: Some(self.lease()),
            servers: self.diagnosed_servers(),
            settings: self.compared_settings(),
            servers_only_in_file: in_file.difference(&in_cluster).cloned().collect(),
            servers_only_in_cluster: in_cluster.difference(&in_file).cloned().collect(),
            settings_version: self.core.view(version),
            avoidable_settings: self.pools.avoidable_settings(),
            avoidable_limits: self.pools.avoidable_limits(),
            is_authorization_off_by_file: self.is_authorization_off_by_file(),
            full_history: self.core.registry.history.full(),
            components: self.components(),
            ready: ready.is_ok(),
            not_ready_reason: ready.err().unwrap_or_default().to_owned(),
            metastore: self
                .own_config()
                .spark
                .catalog
                .metastore
                .clone()
                .unwrap_or_default(),
            raft: Some(raft(status)),
            // Read last, so that this is the time of the response.
            wall_clock_ms: now_ms(),
        })
    }

    fn disk(&self, status: &Status) -> DiskDiagnosis {
        let stat = rustix::fs::statvfs(&self.own_config().node.data_dir);
        let (total_bytes, free_bytes) = stat.map_or((0, status.disk_free_bytes), |stat| {
            (
                stat.f_blocks.saturating_mul(stat.f_frsize),
                stat.f_bavail.saturating_mul(stat.f_frsize),
            )
        });
        DiskDiagnosis {
            data_dir: self.own_config().node.data_dir.display().to_string(),
            total_bytes,
            free_bytes,
            min_free_bytes: DiskPolicy::default().min_free_bytes,
            full: status.disk_full,
            readers: self.readers(),
        }
    }

    /// Returns the Spark servers on this machine that run as the same OS user as this node. SQL statements on these
    /// servers can read the node's data directory.
    fn readers(&self) -> Vec<String> {
        if !self.auth.requires_authentication() {
            return Vec::new();
        }
        let own_ports = listeners::own_ports();
        let is_reader = |name: &String| {
            let address = name.strip_prefix("sc://");
            let address = address.and_then(|it| it.parse::<Address>().ok());
            let mut addresses = self.own_config().node.listen.values();
            address.is_some_and(|it| {
                let is_here = it.is_loopback() || addresses.any(|node| node.host() == it.host());
                is_here && own_ports.contains(&it.port())
            })
        };
        let mut readers = self.core.options.servers.names();
        readers.retain(is_reader);
        let has_launched = self.core.view(|it| it.launched_servers().next().is_some());
        if has_launched || self.own_config().launches() {
            let launches = self.own_config().spark.server_launches();
            let local = launches.filter(|it| it.deploy_mode() == DeployMode::Client);
            readers.extend(
                local
                    .filter_map(|it| it.master.clone())
                    .collect::<BTreeSet<_>>(),
            );
        }
        readers
    }

    fn fsync(&self, status: &Status) -> FsyncDiagnosis {
        let total = status.syncs;
        let newest = self.core.registry.handle.sync_times().newest;
        newest.map_or(
            FsyncDiagnosis {
                total,
                ..FsyncDiagnosis::default()
            },
            |newest| FsyncDiagnosis {
                samples: newest.samples as u64,
                p50_us: micros(newest.p50),
                p99_us: micros(newest.p99),
                max_us: micros(newest.max),
                total,
            },
        )
    }

    fn lease(&self) -> LeaseDiagnosis {
        let watch = self.core.options.watch.as_ref();
        let lease = watch.and_then(|watch| watch.lease());
        let cluster = &self.own_config().cluster;
        LeaseDiagnosis {
            // A cluster of one node needs no lease.
            needed: !cluster.peers.is_empty(),
            held: lease.as_ref().is_some_and(|lease| lease.held),
            left_ms: lease.map_or(0, |lease| millis(lease.left)),
            length_ms: millis(cluster.lease),
        }
    }

    fn diagnosed_servers(&self) -> Vec<ServerDiagnosis> {
        let options = &self.core.options;
        let diagnose = |name: String| {
            let plugin = options.process.plugins.of(&name);
            let state = match &plugin {
                Some(Plugin {
                    is_loaded: true, ..
                }) => PluginState::Loaded,
                Some(_) => PluginState::Missing,
                None => PluginState::Unknown,
            };
            let uncounted = |limit: fn(&PoolRecord) -> u64| {
                if state == PluginState::Missing {
                    self.core.view(|it| limited_pools(it, &name, limit))
                } else {
                    Vec::new()
                }
            };
            let defect = options.servers.defect(&name);
            let reachable = match options.servers.is_up(&name) {
                Some(true) => Reachable::Yes,
                Some(false) => Reachable::No,
                None => Reachable::Unknown,
            };
            ServerDiagnosis {
                cure: defect.as_ref().map_or("", |it| it.remedy).to_owned(),
                problem: defect.map(|it| it.problem).unwrap_or_default(),
                pools_without_read_limit: uncounted(|it| it.max_read_bytes),
                pools_without_scan_limits: uncounted(|it| it.scan_limit().is_some().into()),
                pools_with_uncounted_budget: uncounted(|it| it.max_core_seconds_per_day),
                reachable: reachable.into(),
                pool_interceptor: state.into(),
                reads_stale_files: plugin.as_ref().is_some_and(|it| it.reads_stale_files),
                loses_concurrent_writes: plugin
                    .as_ref()
                    .is_some_and(|it| it.loses_concurrent_writes),
                task_reaper: plugin
                    .as_ref()
                    .map_or(TaskReaper::Unspecified, |it| it.task_reaper)
                    .into(),
                metastore: plugin.and_then(|it| it.metastore),
                ..self.core.view(|registry| registry_facts(registry, &name))
            }
        };
        // Libra itself gives launched servers their plug-in and their settings.
        let (fixed, names) = (options.servers.fixed(), options.servers.names());
        names
            .into_iter()
            .filter(|it| fixed.contains(it))
            .map(diagnose)
            .collect()
    }

    /// Older example files have `authorization: off`, so that line alone does not show a decision.
    fn is_authorization_off_by_file(&self) -> bool {
        self.auth.requires_authentication()
            && !self.privileges.authorization_is_on()
            && self
                .core
                .view(stored_settings)
                .is_authorization_off_by_file()
    }

    /// Compares the settings that are in force in the cluster with those in this node's configuration file.
    fn compared_settings(&self) -> Vec<SettingDiagnosis> {
        let is_seeded = self.core.view(|registry| registry.settings().is_some());
        let compared = |setting: SettingView| SettingDiagnosis {
            differs: is_seeded && setting.differs_from_file(),
            key: Key::find(&setting.name).map_or(setting.name, |key| key.path.to_owned()),
            in_force: if is_seeded {
                setting.value
            } else {
                String::new()
            },
            configured: setting.file,
        };
        let settings = self.settings_here().into_iter();
        settings.map(compared).collect()
    }

    /// The ids of the fixed servers in the configuration file and in the registry, without groups that launch their
    /// servers.
    fn fixed_servers_of_file_and_cluster(&self) -> (BTreeSet<String>, BTreeSet<String>) {
        let in_file = servers_of_file(self.own_config());
        self.core.view(|registry| {
            let id = |it: &ServerRecord| registry.has_addresses(it.group()).then(|| it.id.clone());
            (
                in_file.iter().filter_map(id).collect(),
                registry.fixed_servers().filter_map(id).collect(),
            )
        })
    }

    fn own_config(&self) -> &Config {
        self.core.effective_config().own()
    }

    fn components(&self) -> Vec<ComponentDiagnosis> {
        let components = self.health().components.into_iter();
        components
            .map(|(name, health)| ComponentDiagnosis {
                name: name.to_owned(),
                up: health.up,
                details: health
                    .details
                    .into_iter()
                    .map(|(key, value)| (key, value.to_string()))
                    .collect(),
            })
            .collect()
    }
}

fn build() -> Build {
    Build {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        feature_level: FEATURE_LEVEL,
        platform: format!("{}-{}", std::env::consts::OS, std::env::consts::ARCH),
        for_tests: cfg!(feature = "failpoints"),
    }
}

fn raft(status: Status) -> RaftDiagnosis {
    RaftDiagnosis {
        role: role(status.role).to_owned(),
        leader: status.leader.map_or(0, |leader| leader.0),
        term: status.term,
        last_log_index: status.last_log_index,
        durable_index: status.durable_index,
        applied_index: status.applied_index,
        snapshot_index: status.snapshot_index,
        purged_index: status.purged_index,
        log_bytes: status.log_bytes,
        formation: formation(status.formation),
        failure: status.failure.unwrap_or_default(),
        store_uuid: status.store_uuid,
    }
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Learner => "learner",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Stopped => "stopped",
    }
}

fn formation(formation: Formation) -> String {
    match formation {
        Formation::Waiting { reason } => format!("waiting: {reason}"),
        Formation::Member => "member".to_owned(),
        Formation::Refused { reason } => format!("refused: {reason}"),
        Formation::Removed => "removed".to_owned(),
    }
}

/// The pools that have this limit, and can run statements on the server.
fn limited_pools(registry: &Registry, server: &str, limit: fn(&PoolRecord) -> u64) -> Vec<String> {
    let server = registry.server(server);
    let limited = registry
        .pools()
        .filter(|pool| limit(pool) != 0 && server.is_none_or(|it| it.group() == pool.group()));
    limited.map(|pool| pool.name.clone()).collect()
}

/// Returns what the registry knows about a server. The other fields stay empty.
fn registry_facts(registry: &Registry, name: &str) -> ServerDiagnosis {
    let live: Vec<_> = registry.live_sessions_at(name).collect();
    let incarnations = live
        .iter()
        .filter_map(|session| session.incarnation.as_ref());
    let versions: BTreeSet<&String> = incarnations.clone().map(|i| &i.spark_version).collect();
    let newest = incarnations.max_by_key(|incarnation| incarnation.opened_at_ms);
    ServerDiagnosis {
        name: name.to_owned(),
        spark_versions: versions.into_iter().cloned().collect(),
        sessions: live.len() as u64,
        running: registry.demand(name).taken.into(),
        remembers_operations: newest.map(|incarnation| incarnation.remembers_operations),
        ..ServerDiagnosis::default()
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
