//! Queries about Spark servers and server groups.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use libra_proto::registry::{
    NodeState, PoolRecord, ServerGroupRecord, ServerGroupSettings, ServerRecord, ServerState,
    SessionRecord, Sharing,
};
use libra_proto::types::{DEFAULT_GROUP, JobId, NodeId, fit_reservations, session_of_server};

use crate::state::Registry;
use crate::state::records::{holds_slot, waits_for_other, waits_for_slot};

/// A server is replaced if it has kept the slot of an ended statement for this long.
const MAX_KEPT_SLOT_MS: u64 = 300_000;

/// The slots that a session holds and waits for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SessionDemand<'a> {
    /// Slots that the session holds on its own server.
    pub running: u32,
    /// Slots of the statements that the session has left behind on other servers.
    pub left_behind: u32,
    /// Statements that wait for nothing but a slot or a server.
    pub waiting: u32,
    /// When the oldest waiting statement was accepted.
    pub waiting_since_ms: u64,
    /// The pool of the oldest waiting statement, or else of a running statement. Empty if there is neither.
    pub pool: &'a str,
}

impl Registry {
    /// All Spark servers by id, including those that are ending.
    pub fn servers(&self) -> impl Iterator<Item = &ServerRecord> {
        self.records.servers.values()
    }

    pub fn server(&self, id: &str) -> Option<&ServerRecord> {
        self.records.servers.get(id)
    }

    pub fn fixed_servers(&self) -> impl Iterator<Item = &ServerRecord> {
        self.servers().filter(|it| it.is_fixed())
    }

    pub fn fixed_in<'a>(&'a self, group: &'a str) -> impl Iterator<Item = &'a ServerRecord> {
        self.fixed_servers().filter(move |it| it.group() == group)
    }

    pub fn launched_servers(&self) -> impl Iterator<Item = &ServerRecord> {
        self.servers().filter(|it| !it.is_fixed())
    }

    /// The servers that count towards the group's `max`: all launched ones, until they have certainly ended.
    pub fn launched_in<'a>(&'a self, group: &'a str) -> impl Iterator<Item = &'a ServerRecord> {
        self.launched_servers()
            .filter(move |it| it.group() == group)
    }

    /// The fixed or elastic server with this id.
    pub fn shared_server(&self, id: &str) -> Option<&ServerRecord> {
        self.server(id).filter(|it| !it.is_exclusive())
    }

    /// The server with this name, if there is one now.
    pub fn server_at(&self, server: &str) -> Option<&ServerRecord> {
        match session_of_server(server) {
            Some(id) => self.server(&self.records.sessions.get(id)?.exclusive_server_id),
            None => self.server(server),
        }
    }

    /// The user whose session has this server for itself; `None` for a shared, spare or ending server.
    pub fn user_of_server(&self, server: &ServerRecord) -> Option<&str> {
        Some(&self.records.sessions.get(&server.session_id)?.user)
    }

    /// The spare server for a new session with these settings. A server that is ready is preferred.
    pub(crate) fn spare_server(
        &self,
        group: &str,
        conf: &BTreeMap<String, String>,
    ) -> Option<&ServerRecord> {
        let fitting = self
            .servers()
            .filter(|it| it.is_spare() && it.group() == group && it.conf == *conf);
        fitting.max_by_key(|server| {
            (
                server.state() == ServerState::Ready,
                server.warm,
                Reverse(server.since_ms),
            )
        })
    }

    /// Number of exclusive servers whose driver is lost and may still run.
    pub(crate) fn lost_exclusive_servers(&self) -> usize {
        self.servers()
            .filter(|it| it.lost && it.is_exclusive())
            .count()
    }

    /// The node that launches, watches and ends a server. `None` = the leader.
    pub fn controller_of(&self, server: &ServerRecord) -> Option<u64> {
        if let Some(session) = self.records.sessions.get(&server.session_id) {
            return Some(session.owner_node);
        }
        let node = self.node(NodeId(server.controller_node))?;
        node.state().is_up().then_some(node.node_id)
    }

    /// Whether the sessions of a shared server must leave: it is drained, or elastic servers have replaced the fixed ones.
    pub fn is_being_emptied(&self, server: &ServerRecord) -> bool {
        server.draining || server.is_fixed() && self.is_elastic(server.group())
    }

    /// The live sessions that should leave their server: it is being emptied, or they have a pending move. A session
    /// with both reasons comes twice.
    pub fn leaving_sessions(&self, now_ms: u64) -> impl Iterator<Item = &SessionRecord> {
        let emptied = self.servers().filter(|it| self.is_being_emptied(it));
        let moving = self.index.moving_sessions.iter();
        moving
            .filter_map(|id| Some(self.records.sessions.get(id)?.as_ref()))
            .filter(move |it| it.pending_move(now_ms).is_some())
            .chain(emptied.flat_map(|it| self.live_sessions_at(&it.id)))
    }

    /// Whether a session, a statement, an unread result or a lock still needs the server. Kept slots do not.
    pub fn is_server_in_use(&self, id: &str) -> bool {
        self.unended_sessions().any(|it| it.server == id)
            || self.running_statements().any(|it| it.server == id)
            || self.locks().any(|(owner, _)| owner.server == id)
    }

    /// The live sessions, and those that are closing.
    pub(crate) fn unended_sessions(&self) -> impl Iterator<Item = &SessionRecord> {
        let ids = self.index.unended_sessions.iter();
        ids.filter_map(|id| Some(self.records.sessions.get(id)?.as_ref()))
    }

    /// The names of all server groups, `default` first.
    pub fn server_group_names(&self) -> impl Iterator<Item = &str> {
        let recorded = self.records.server_groups.keys().map(String::as_str);
        std::iter::once(DEFAULT_GROUP).chain(recorded.filter(|it| *it != DEFAULT_GROUP))
    }

    /// The record of a server group.
    pub fn server_group(&self, name: &str) -> Option<&ServerGroupRecord> {
        self.records.server_groups.get(name)
    }

    /// `None` for an unknown group, and for `default` until the first node has started.
    pub fn group_settings(&self, name: &str) -> Option<&ServerGroupSettings> {
        self.server_group(name)?.settings.as_ref()
    }

    /// Whether the group's servers are shared, and are started and stopped by autoscaling.
    pub fn is_elastic(&self, group: &str) -> bool {
        self.group_settings(group)
            .is_some_and(ServerGroupSettings::is_elastic)
    }

    /// Whether new sessions of the group go to fixed servers.
    pub fn has_addresses(&self, group: &str) -> bool {
        self.group_settings(group)
            .map_or(group == DEFAULT_GROUP, |it| it.has_addresses)
    }

    /// The sharing level that applies in the group. `Auto` only until the first node has started.
    pub fn sharing(&self, group: &str) -> Sharing {
        let own = |name: &str| {
            self.group_settings(name)
                .map_or(Sharing::Auto, ServerGroupSettings::sharing)
        };
        own(group).or_inherited(own(DEFAULT_GROUP))
    }

    /// The server group of a pool; `default` for an unknown pool.
    pub fn group_of_pool(&self, pool: &str) -> &str {
        self.pool(pool).map_or(DEFAULT_GROUP, PoolRecord::group)
    }

    /// The slots of each server of the group that has no number of its own.
    pub fn slots_of_group(&self, group: &str) -> u32 {
        match self.group_settings(group).map_or(0, |it| it.slots) {
            0 => self.settings().map_or(0, |it| it.slots),
            slots => slots,
        }
    }

    /// The reserved slots of each pool of the group that has a reservation, on a server with `slots` slots.
    pub fn reservations_in_group(&self, group: &str, slots: u32) -> Vec<(&PoolRecord, u32)> {
        let pools = self
            .pools()
            .filter(|it| it.reserved_slots > 0 && it.group() == group);
        let pools: Vec<_> = pools.collect();
        let configured: Vec<u32> = pools.iter().map(|it| it.reserved_slots).collect();
        pools
            .into_iter()
            .zip(fit_reservations(slots, &configured))
            .collect()
    }

    /// The hash of plug-in and Spark settings, if all nodes report the same. So an upgrade replaces each server once.
    fn agreed_launch_hash(&self, group: &str) -> Option<&str> {
        let nodes = self.nodes().filter(|it| it.state() != NodeState::Down);
        let mut hashes = nodes.map(|it| hash_for_group(&it.launch_hash, group));
        let hash = hashes.next()?;
        (!hash.is_empty() && hashes.all(|it| it == hash)).then_some(hash)
    }

    /// Why a launched server must be replaced; `None` if the server is up to date. `conf` = the settings that the
    /// server should have.
    pub fn why_outdated(
        &self,
        server: &ServerRecord,
        conf: &BTreeMap<String, String>,
        max_age_ms: u64,
        now_ms: u64,
    ) -> Option<&'static str> {
        let launch = server.launch.as_ref();
        let own = launch.map(|it| hash_for_group(&it.launch_hash, server.group()));
        let hashes = own.zip(self.agreed_launch_hash(server.group()));
        let mut kept = self
            .kept_slots(&server.id)
            .filter_map(|it| self.statement(JobId(it.job)));
        if server.conf != *conf {
            Some("the Spark settings of its group have changed")
        } else if hashes.is_some_and(|(own, agreed)| own != agreed) {
            Some("the plug-in or the Spark settings on the nodes have changed")
        } else if server.warm
            && max_age_ms != 0
            && now_ms.saturating_sub(server.since_ms) >= max_age_ms
        {
            Some("it has reached max-age-hours")
        } else if kept.any(|it| now_ms.saturating_sub(it.completed_at_ms) >= MAX_KEPT_SLOT_MS) {
            Some("a statement that ended 5 minutes ago still has tasks on this server")
        } else {
            None
        }
    }

    /// The live sessions of a group that share its servers, each with its demand. Statements that a paused pool or a
    /// pool's limit holds back do not count.
    pub fn demand_of_group<'a>(
        &'a self,
        group: &'a str,
    ) -> impl Iterator<Item = (&'a SessionRecord, SessionDemand<'a>)> {
        let room = |pool: &'a PoolRecord| (pool.name.as_str(), self.room_in_pool("", pool));
        let mut room: BTreeMap<&str, u32> = self.pools().map(room).collect();
        self.live_sessions()
            .filter(move |it| it.group() == group && session_of_server(&it.server).is_none())
            .map(move |session| (session, self.demand_of_session(session, &mut room)))
    }

    /// `room` = how many more statements each pool may run. The session's waiting statements are subtracted from
    /// `room`.
    fn demand_of_session(
        &self,
        session: &SessionRecord,
        room: &mut BTreeMap<&str, u32>,
    ) -> SessionDemand<'_> {
        let mut demand = SessionDemand::default();
        let jobs = self.index.sessions.get(&session.session_id).into_iter();
        for statement in jobs
            .flat_map(|it| &it.active)
            .filter_map(|it| self.statement(*it))
        {
            if demand.pool.is_empty() {
                demand.pool = &statement.pool;
            }
            if !waits_for_slot(statement) {
                let count = match statement.left_behind_in {
                    Some(_) => &mut demand.left_behind,
                    None => &mut demand.running,
                };
                *count += u32::from(holds_slot(statement));
                continue;
            }
            let has_client = statement
                .forwarded
                .as_ref()
                .is_none_or(|it| it.left_at_ms == 0);
            if has_client
                // The look-up of a commit needs a server too.
                && (!waits_for_other(statement) || statement.is_in_doubt())
                && let Some(room) = room.get_mut(statement.pool.as_str()).filter(|it| **it > 0)
            {
                *room -= 1;
                demand.waiting += 1;
                if demand.waiting == 1 {
                    (demand.pool, demand.waiting_since_ms) =
                        (&statement.pool, statement.submitted_at_ms);
                }
            }
        }
        demand
    }

    /// When the session last opened or started a statement in Spark; 0 = never.
    pub fn last_use_ms(&self, session: &SessionRecord) -> u64 {
        let last = self.statement(JobId(session.last_spark_job));
        // A move to another server is not activity, so only the first Spark session counts.
        let first = session
            .incarnation
            .as_ref()
            .filter(|_| session.resets.is_empty());
        last.map_or(0, |it| it.started_at_ms)
            .max(first.map_or(0, |it| it.opened_at_ms))
    }
}

/// The part of a launch hash that applies to a group: its word `GROUP=HASH`, or else the first word.
fn hash_for_group<'a>(launch_hash: &'a str, group: &str) -> &'a str {
    let mut words = launch_hash.split(' ');
    let common = words.next().unwrap_or_default();
    let own = words.find_map(|it| it.strip_prefix(group)?.strip_prefix('='));
    own.unwrap_or(common)
}
