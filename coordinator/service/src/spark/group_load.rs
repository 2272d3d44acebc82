//! Describes a server group for the rule in `libra_scaling`.

use libra_config::Config;
use libra_proto::registry::{ServerRecord, ServerState, SessionRecord};
use libra_raft::registry::{Registry, SessionDemand};
use libra_scaling::{FailedStarts, Group, Limits, Server, Session, Stage};

use crate::sessions::losses::move_blockers;
use crate::spark::directory::ServerDirectory;

/// A driver must wait this long for resources before the cluster counts as full. A shorter wait is normal scheduling.
const NO_CAPACITY_AFTER_MS: u64 = 15_000;

/// A group with shared servers, as the rule sees it.
#[derive(Debug, Default)]
pub struct GroupLoad {
    pub group: Group,
    /// Id and epoch of each of the group's sessions.
    pub sessions: Vec<(String, u64)>,
}

struct Reader<'a> {
    registry: &'a Registry,
    config: &'a Config,
    directory: &'a ServerDirectory,
    now_ms: u64,
    servers: Vec<&'a ServerRecord>,
    pools: Vec<&'a str>,
}

impl GroupLoad {
    /// Other moves wait at most this long for a session to open on its next server.
    pub const ARRIVAL_TIMEOUT_MS: u64 = 10_000;

    /// Reads the group. `Group::is_cluster_full` stays false, because it depends on the other groups.
    pub fn read(
        registry: &Registry,
        config: &Config,
        directory: &ServerDirectory,
        name: &str,
        now_ms: u64,
    ) -> Self {
        let settings = registry.group_settings(name).filter(|it| it.is_elastic());
        let is_member = |it: &&ServerRecord| {
            it.group() == name
                && if settings.is_some() {
                    it.is_elastic()
                } else {
                    it.is_fixed()
                }
        };
        let servers = registry.servers().filter(is_member).collect();
        let pools = registry.pools().map(|it| it.name.as_str()).collect();
        let reader = Reader {
            registry,
            config,
            directory,
            now_ms,
            servers,
            pools,
        };
        let mut group = Group {
            limits: settings.map(|it| Limits {
                min: it.min,
                max: it.max,
                spare: it.spare,
                idle_ms: it.idle_ms,
            }),
            usable_slots: reader.usable_slots(name),
            servers: reader.servers.iter().map(|it| reader.server(it)).collect(),
            failed_starts: Self::failed_starts(registry, name, now_ms),
            ..Group::default()
        };
        let mut sessions = Vec::new();
        for (record, demand) in registry.demand_of_group(name) {
            let session = reader.session(record, &demand);
            let has_work = demand.running + demand.left_behind + demand.waiting > 0;
            let counts = match session.server.map(|it| &mut group.servers[it]) {
                Some(server) => {
                    server.is_pinned |= session.is_pinned;
                    has_work || session.arrives_at.is_some()
                }
                None => record.is_suspended() && (has_work || record.has_waiting_call(now_ms)),
            };
            group.last_use = group.last_use.max(registry.last_use_ms(record));
            if counts {
                group.sessions.push(session);
                sessions.push((record.session_id.clone(), record.epoch));
            }
        }
        Self { group, sessions }
    }

    /// The starts of a group that have failed in a row; `None` if the last one has succeeded.
    pub fn failed_starts(registry: &Registry, name: &str, now_ms: u64) -> Option<FailedStarts> {
        let failed = registry.server_group(name)?.failed_starts.as_ref()?;
        Some(FailedStarts {
            count: failed.count,
            ago_ms: now_ms.saturating_sub(failed.at_ms),
            no_capacity: failed.no_capacity,
        })
    }

    /// Whether Spark's cluster has no resources for the server.
    pub fn lacks_capacity(server: &ServerRecord, now_ms: u64) -> bool {
        !server.waits_for().is_empty()
            && now_ms.saturating_sub(server.since_ms) >= NO_CAPACITY_AFTER_MS
    }
}

impl Reader<'_> {
    fn since(&self, at_ms: u64) -> u64 {
        self.now_ms.saturating_sub(at_ms)
    }

    fn index_of(&self, id: &str) -> Option<usize> {
        self.servers.iter().position(|it| it.id == id)
    }

    fn usable_slots(&self, group: &str) -> Vec<u32> {
        let slots = self.registry.slots_of_group(group);
        let reservations = self.registry.reservations_in_group(group, slots);
        let of_others = |pool: &str| {
            reservations
                .iter()
                .filter(|it| it.0.name != pool)
                .map(|it| it.1)
                .sum()
        };
        self.pools
            .iter()
            .map(|it| slots.saturating_sub(of_others(it)))
            .collect()
    }

    fn server(&self, record: &ServerRecord) -> Server {
        let (registry, id) = (self.registry, record.id.as_str());
        Server {
            id: id.to_owned(),
            stage: match record.state() {
                ServerState::Unspecified | ServerState::Starting => Stage::Starting,
                ServerState::Ready if record.warm => Stage::Ready,
                ServerState::Ready => Stage::Warming,
                ServerState::Ending => Stage::Ending,
            },
            age_ms: self.since(record.since_ms),
            is_draining: record.draining,
            is_retired: record.is_retired,
            is_outdated: !record.outdated_reason.is_empty(),
            replaces: self.index_of(&record.replaces),
            lacks_capacity: GroupLoad::lacks_capacity(record, self.now_ms),
            is_down: self.directory.is_up(id) == Some(false),
            is_in_use: registry.is_server_in_use(id),
            is_pinned: false,
            taken: registry.slots_taken(id),
            free_slots: self
                .pools
                .iter()
                .map(|pool| registry.free_slots(id, pool))
                .collect(),
            // All elastic servers count as having the same catalog: their sessions must move eventually, so blocking a
            // move would save no table. `doctor` warns if such a server has a catalog of its own.
            catalog: if record.is_fixed() {
                self.directory.catalog(id)
            } else {
                Some(0)
            },
        }
    }

    fn session(&self, record: &SessionRecord, demand: &SessionDemand) -> Session {
        let server = self.index_of(&record.server);
        let placed_ago_ms = self.since(record.placed_at_ms);
        let is_opening =
            record.incarnation.is_none() && placed_ago_ms < GroupLoad::ARRIVAL_TIMEOUT_MS;
        let target = server
            .and(record.pending_move(self.now_ms))
            .and_then(|it| self.index_of(it));
        Session {
            server,
            arrives_at: target.or(server.filter(|_| is_opening)),
            running: demand.running,
            left_behind: demand.left_behind,
            waiting: demand.waiting,
            waited_ms: self.since(if demand.waiting > 0 {
                demand.waiting_since_ms
            } else {
                record.called_at_ms
            }),
            pool: self
                .pools
                .iter()
                .position(|it| *it == demand.pool)
                .unwrap_or_default(),
            is_pinned: server.is_some()
                && !move_blockers(self.registry, self.config, record).is_empty(),
            moved_ago_ms: (!record.move_target.is_empty()).then_some(placed_ago_ms),
        }
    }
}
