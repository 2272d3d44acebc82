//! A pool's `maxRunning`, which holds on all servers together.
//!
//! **Invariant:** `apply` only checks the limit ([`Registry::room_in_pool`]). If statements wait on several servers,
//! [`Registry::room_to_assign`] divides the room among the servers. All arbiters get the same division, so they do
//! not race for the room, and no server starves.

use std::collections::BTreeMap;

use libra_proto::registry::{OrphanedOperationRecord, PoolRecord, SchedulingMode};
use libra_proto::types::JobId;

use crate::state::Registry;
use crate::state::indexes::PoolUsage;
use crate::state::records::is_open;

/// Number of ended statements that are considered to find out who was served last.
pub(super) const RECENT_ENDS: usize = 1_000;

/// A server on which statements of a pool wait.
struct Claim<'a> {
    server: &'a str,
    /// Number of slots that the pool holds there.
    taken: u32,
    /// The statements that could use room in the pool, oldest first.
    jobs: Vec<JobId>,
    /// How many of `jobs` have got room.
    given: u32,
}

impl Registry {
    /// How many more statements the pool may run on the server. The server's free slots do not matter.
    pub(crate) fn room_in_pool(&self, server: &str, pool: &PoolRecord) -> u32 {
        if pool.paused {
            return 0;
        }
        if pool.max_running == 0 {
            return u32::MAX;
        }
        self.room_in_cluster(pool, Some(server))
    }

    /// The pool's kept slots that count towards its limit on the server.
    pub fn kept_slots_of_pool<'a>(
        &'a self,
        server: &'a str,
        pool: &'a str,
    ) -> impl Iterator<Item = &'a OrphanedOperationRecord> {
        let kept = self.records.orphaned_operations.values();
        kept.filter(move |orphan| {
            orphan.pool == pool && (orphan.server == server || self.counts_everywhere(orphan))
        })
    }

    /// Whether a kept slot also counts on other servers. The slot stops counting there when its session has left the
    /// Spark server. That server may be dead, and would never confirm that the slot is free.
    fn counts_everywhere(&self, kept: &OrphanedOperationRecord) -> bool {
        let session = self.records.sessions.get(&kept.session_id);
        session.is_some_and(|session| is_open(session) && session.server == kept.server)
    }

    /// The pool's limit without the slots that it holds. Kept slots that count only on their own server are subtracted
    /// only for `server`.
    fn room_in_cluster(&self, pool: &PoolRecord, server: Option<&str>) -> u32 {
        let kept = self.kept_slots_of_pool(server.unwrap_or_default(), &pool.name);
        let taken = self.pool_load(&pool.name).running + kept.count() as u64;
        pool.max_running
            .saturating_sub(u32::try_from(taken).unwrap_or(u32::MAX))
    }

    /// The servers on which statements of the pool could start if they got a slot.
    fn waiting_in_pool<'a>(
        &'a self,
        pool: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a PoolUsage)> {
        let servers = self.index.servers.iter();
        let usages =
            servers.filter_map(move |(name, found)| Some((name.as_str(), found.pools.get(pool)?)));
        usages.filter(|(_, usage)| !usage.eligible.is_empty())
    }

    /// The room in the pool that no waiting statement needs, on any server. `None` if there is no limit in the cluster.
    pub(super) fn unclaimed_room(&self, pool: &str) -> Option<u32> {
        let limited = self.pool(pool).filter(|pool| pool.max_running != 0)?;
        let room = self.room_in_cluster(limited, None);
        let claimed: usize = self
            .claims(limited)
            .iter()
            .map(|claim| claim.jobs.len())
            .sum();
        Some(room.saturating_sub(u32::try_from(claimed).unwrap_or(u32::MAX)))
    }

    /// Whether waiting statements need all room in the pool. A new statement must not overtake them.
    pub(crate) fn is_room_taken_by_waiting(&self, pool: &str) -> bool {
        self.unclaimed_room(pool) == Some(0)
    }

    /// The servers on which statements wait in a pool that is below its limit. A change on any other server can give
    /// these servers room.
    pub fn servers_waiting_for_pools(&self) -> Vec<String> {
        let pools = self
            .pools()
            .filter(|pool| !pool.paused && pool.max_running != 0);
        let with_room = pools.filter(|pool| self.room_in_cluster(pool, None) > 0);
        let waiting = with_room.flat_map(|pool| self.waiting_in_pool(&pool.name));
        waiting.map(|(server, _)| server.to_owned()).collect()
    }

    /// How many statements of the pool the server's arbiter may start now.
    ///
    /// In a FIFO pool, the oldest statements get the room. In a FAIR pool, the servers take turns: first comes the
    /// server that runs the fewest statements of the pool, then the server that was served least recently.
    pub(super) fn room_to_assign(&self, server: &str, pool: &PoolRecord) -> u32 {
        let own_room = self.room_in_pool(server, pool);
        if own_room == 0 || pool.max_running == 0 {
            return own_room;
        }
        let room = self.room_in_cluster(pool, None);
        let mut claims = self.claims(pool);
        let claimed: usize = claims.iter().map(|claim| claim.jobs.len()).sum();
        if claimed <= room as usize || claims.iter().all(|claim| claim.server == server) {
            return own_room;
        }
        let is_fair = pool.scheduling_mode() != SchedulingMode::Fifo;
        let served = self.last_served(&pool.name);
        let rank = |claim: &Claim<'_>| {
            let turn = (claim.taken + claim.given, served.get(claim.server).copied());
            (
                is_fair.then_some(turn),
                claim.jobs.get(claim.given as usize).copied(),
            )
        };
        for _ in 0..room {
            let open = claims
                .iter_mut()
                .filter(|claim| (claim.given as usize) < claim.jobs.len());
            if let Some(first) = open.min_by_key(|claim| rank(claim)) {
                first.given += 1;
            }
        }
        let own = claims.iter().find(|claim| claim.server == server);
        own.map_or(0, |claim| claim.given)
    }

    /// What each server could start. A server without a free slot claims one statement if the pool runs nothing there.
    /// Otherwise the other servers could always take the room before this server has a free slot.
    fn claims<'a>(&'a self, pool: &'a PoolRecord) -> Vec<Claim<'a>> {
        let claim = |(server, usage): (&'a str, &'a PoolUsage)| {
            let free = self.free_slots(server, &pool.name);
            let max = free.max(u32::from(usage.taken == 0));
            let max = max.min(self.room_in_pool(server, pool));
            Claim {
                server,
                taken: usage.taken,
                jobs: usage.eligible.iter().copied().take(max as usize).collect(),
                given: 0,
            }
        };
        self.waiting_in_pool(&pool.name).map(claim).collect()
    }

    /// For each server, the end time and id of the last statement that ran there in the pool. Only recent statements
    /// are considered.
    fn last_served(&self, pool: &str) -> BTreeMap<&str, (u64, JobId)> {
        let mut served = BTreeMap::new();
        for end in self.index.ended.iter().rev().take(RECENT_ENDS) {
            let statement = self.statement(end.1);
            if let Some(ran) = statement.filter(|it| it.pool == pool && it.started_at_ms != 0) {
                served.entry(ran.server.as_str()).or_insert(*end);
            }
        }
        served
    }
}
