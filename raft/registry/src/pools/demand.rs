//! Queries about slots: how many are in use, and which statements wait for one.

use libra_proto::registry::{PoolRecord, StatementRecord, StatementState};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{
    EntryState, JobId, PoolDemand, QueueEntry, QueueId, ServerDemand, SessionId,
};

use super::pool_limits::RECENT_ENDS;
use crate::state::Registry;
use crate::state::indexes::PoolUsage;
use crate::state::records::{holds_slot, is_open, is_streaming, waits_for_other, waits_for_slot};

impl Registry {
    /// The names of the servers that have queued statements or slots in use.
    pub fn servers_in_use(&self) -> impl Iterator<Item = &str> {
        self.index.servers.keys().map(String::as_str)
    }

    /// The names of the servers on which statements run, or are still being stopped.
    pub fn busy_servers(&self) -> impl Iterator<Item = &str> {
        let servers = self.index.servers.iter();
        let busy =
            servers.filter(|(_, it)| it.taken > 0 || it.streaming > 0 || !it.express.is_empty());
        busy.map(|(name, _)| name.as_str())
    }

    /// Number of ordinary slots in use on a server.
    pub fn slots_taken(&self, server: &str) -> u32 {
        let found = self.index.servers.get(server);
        found.map_or(0, |server| server.taken)
    }

    /// The demand for slots of a server: the pools with statements or a reservation on it, and the number of slots in use.
    pub fn demand(&self, server: &str) -> ServerDemand {
        let order = self.records.settings.map(|s| s.scheduler_mode());
        let found = self.index.servers.get(server);
        let (reservations, idle) = (self.unused_reservations(server), PoolUsage::default());
        let pools = self.pools().filter_map(|pool| {
            let reservation = reservations.get(pool.name.as_str()).copied();
            let usage = found.and_then(|server| server.pools.get(&pool.name));
            let usage = usage.or(reservation.map(|_| &idle))?;
            Some(self.pool_demand(server, pool, usage, reservation.unwrap_or(0)))
        });
        ServerDemand {
            slots: self.slots_of(server),
            taken: found.map_or(0, |server| server.taken),
            order: order.unwrap_or_default(),
            pools: pools.collect(),
            express: self.express_demand(server),
        }
    }

    /// The server and the pool of the statement; `None` if the registry no longer has the statement.
    pub fn queue_id(&self, job: JobId) -> Option<QueueId> {
        self.statement(job).map(|statement| QueueId {
            server: statement.server.clone(),
            pool: statement.pool.clone(),
        })
    }

    /// The statement's state in the queue of its pool; `None` if the registry no longer has the statement.
    pub fn queue_entry(&self, job: JobId) -> Option<QueueEntry> {
        let statement = self.statement(job)?;
        Some(QueueEntry {
            job,
            user: statement.user.clone(),
            session: statement.session_id.parse().ok()?,
            state: self.entry_state(job, statement),
            started_at_ms: match statement.promoted_at_ms {
                0 if !statement.is_express() => statement.started_at_ms,
                promoted_at_ms => promoted_at_ms,
            },
            has_passed_queue: statement.is_express() || statement.promoted_at_ms != 0,
        })
    }

    fn entry_state(&self, job: JobId, statement: &StatementRecord) -> EntryState {
        if waits_for_other(statement) {
            // The statement stays out of the queue while it cannot start, so that it does not block later statements.
            return EntryState::Ended;
        }
        if waits_for_slot(statement) {
            return EntryState::Waiting {
                open: self.lets_start(statement),
            };
        }
        if self.is_promotable(statement) {
            return EntryState::Waiting { open: true };
        }
        if statement.is_express() {
            return EntryState::Ended;
        }
        match statement.state() {
            StatementState::Running if holds_slot(statement) => EntryState::Holding,
            StatementState::Succeeded | StatementState::Failed | StatementState::Cancelled
                if self.records.orphaned_operations.contains_key(&job) =>
            {
                EntryState::Holding
            }
            StatementState::Queued
            | StatementState::Running
            | StatementState::Succeeded
            | StatementState::Failed
            | StatementState::Cancelled
            | StatementState::Unspecified => EntryState::Ended,
        }
    }

    /// The statements of a pool on one server: those that wait or hold a slot, and those that have ended recently
    /// (among the last [`RECENT_ENDS`] of the registry). The ended statements show which user was served last.
    pub fn backlog(&self, place: &QueueId) -> Vec<QueueEntry> {
        let orphaned_operations = self.records.orphaned_operations.keys();
        let active = self.index.active.iter().chain(orphaned_operations).copied();
        let ended = self.index.ended.iter().rev().take(RECENT_ENDS);
        let ended = ended
            .map(|(_, job)| *job)
            .filter(|job| !self.records.orphaned_operations.contains_key(job));
        let ours = |job: &JobId| {
            self.statement(*job).is_some_and(|statement| {
                statement.server == place.server && statement.pool == place.pool
            })
        };
        let jobs = active.chain(ended).filter(ours);
        jobs.filter_map(|job| self.queue_entry(job)).collect()
    }

    /// Whether the session is open, so that its statements can run.
    pub fn is_session_open(&self, id: &SessionId) -> bool {
        self.session(id).is_some_and(is_open)
    }

    /// Number of slots that the server has; 0 before the settings are committed.
    pub fn slots_of(&self, server: &str) -> u32 {
        match self.server_at(server) {
            Some(record) if record.slots != 0 => record.slots,
            Some(record) => self.slots_of_group(record.group()),
            None => self.settings().map_or(0, |settings| settings.slots),
        }
    }

    /// Number of running streaming queries on the server.
    pub(crate) fn streaming_queries(&self, server: &str) -> u64 {
        let found = self.index.servers.get(server);
        found.map_or(0, |server| server.streaming)
    }

    /// Number of running streaming queries of one user on the server.
    pub(crate) fn streaming_queries_of(&self, user: &str, server: &str) -> u64 {
        let running = self.running_statements();
        let own = running.filter(|it| it.user == user && it.server == server);
        own.filter(|it| is_streaming(it)).count() as u64
    }

    /// Number of new statements of the pool that could start at once on the server.
    pub fn spare_slots(&self, server: &str, pool: &str) -> u32 {
        if !self.has_room(server, pool) || self.has_waiting(server) {
            return 0;
        }
        let room = self
            .pool(pool)
            .map_or(0, |limits| self.room_in_pool(server, limits));
        let room = room.min(self.unclaimed_room(pool).unwrap_or(u32::MAX));
        room.min(self.free_slots(server, pool))
    }

    /// Whether the server and the pool have a free slot for another statement.
    ///
    /// Tests can switch this check off ([`Safety::SlotCheck`]): then every existing pool has a free slot.
    pub(crate) fn has_room(&self, server: &str, pool: &str) -> bool {
        let Some(limits) = self.records.pools.get(pool) else {
            return false;
        };
        if safety::is_off(Safety::SlotCheck) {
            return true;
        }
        self.free_slots(server, pool) > 0 && self.room_in_pool(server, limits) > 0
    }

    /// Whether a waiting statement could take a free slot of the server now. New statements must be queued behind such
    /// a statement.
    pub(crate) fn has_waiting(&self, server: &str) -> bool {
        // New statements must then bypass the queue, because the scheduler enforces the slot limit too.
        if safety::is_off(Safety::SlotCheck) {
            return false;
        }
        self.index.servers.get(server).is_some_and(|found| {
            found.pools.iter().any(|(pool, usage)| {
                !usage.eligible.is_empty() && self.has_room(server, pool)
                    || !usage.promotable.is_empty() && self.free_slots(server, pool) > 0
            })
        })
    }

    /// Whether the queued statement may start now (invariant I7 in `ARCHITECTURE.md`): its session is open, a slot is
    /// free, and its pool has not reached its limit of running statements.
    pub(crate) fn may_start(&self, statement: &StatementRecord) -> bool {
        self.is_eligible(statement) && self.has_room(&statement.server, &statement.pool)
    }

    /// Whether the statement waits, and can start as soon as it gets a slot.
    pub(super) fn is_eligible(&self, statement: &StatementRecord) -> bool {
        let usage = self.usage_of(statement);
        usage.is_some_and(|it| it.eligible.contains(&JobId(statement.job)))
    }

    /// Whether the statement has passed the queue, is long, and waits for an ordinary slot.
    pub(super) fn is_promotable(&self, statement: &StatementRecord) -> bool {
        let usage = self.usage_of(statement);
        usage.is_some_and(|it| it.promotable.contains(&JobId(statement.job)))
    }

    fn usage_of(&self, statement: &StatementRecord) -> Option<&PoolUsage> {
        let server = self.index.servers.get(&statement.server)?;
        server.pools.get(&statement.pool)
    }

    /// The demand of a pool on the server. If the pool is paused, none of its statements can start.
    fn pool_demand(
        &self,
        server: &str,
        pool: &PoolRecord,
        usage: &PoolUsage,
        unused_reservation: u32,
    ) -> PoolDemand {
        let eligible = if pool.paused { 0 } else { usage.eligible.len() };
        let room = self.room_to_assign(server, pool);
        let max_running = (pool.max_running != 0).then(|| usage.taken.saturating_add(room));
        let (eligible, promotions) = match room {
            0 => (eligible, usage.promotable.iter().copied().collect()),
            _ => (eligible + usage.promotable.len(), Vec::new()),
        };
        PoolDemand {
            name: pool.name.clone(),
            weight: pool.weight,
            min_share: pool.min_share,
            max_running,
            order: pool.scheduling_mode(),
            running: usage.taken,
            unused_reservation,
            eligible: u32::try_from(eligible).unwrap_or(u32::MAX),
            promotions,
        }
    }
}
