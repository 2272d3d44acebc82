//! Slots that are kept free for a pool (invariant I18 in `ARCHITECTURE.md`).

use std::collections::BTreeMap;

use libra_proto::registry::{PoolRecord, StatementRecord};
use libra_proto::types::{PoolShare, free_for_pool, shares};

use crate::state::Registry;
use crate::state::indexes::ServerUsage;
use crate::state::records::has_intent;

/// A statement uses up its pool's reservation for this long. The plug-in uses the same time for cores.
const YOUNG_FOR_MS: u64 = 10_000;

impl Registry {
    /// The reserved slots of each pool with a reservation on the server. An exclusive server has no reserved slots.
    pub fn slot_reservations(&self, server: &str) -> Vec<(&PoolRecord, u32)> {
        let record = self.shared_server(server);
        record.map_or_else(Vec::new, |record| {
            self.reservations_in_group(record.group(), self.slots_of(server))
        })
    }

    /// How many free slots of the server the pool may take. The pool's own limit does not matter here.
    pub fn free_slots(&self, server: &str, pool: &str) -> u32 {
        let reservations = self.unused_reservations(server);
        let free = self
            .slots_of(server)
            .saturating_sub(self.slots_taken(server));
        free_for_pool(
            free,
            reservations.get(pool).copied().unwrap_or(0),
            reservations.values().sum(),
        )
    }

    /// The number of slots that are kept free now, by pool. A pool that runs less than its reservation always gets the
    /// unused part. Slots that are kept to make up for long statements come second, and leave one slot to the pools
    /// without a reservation.
    pub(super) fn unused_reservations(&self, server: &str) -> BTreeMap<&str, u32> {
        let reservations = self.slot_reservations(server);
        let found = self.index.servers.get(server);
        let taken = |pool: &PoolRecord| {
            found
                .and_then(|it| it.pools.get(&pool.name))
                .map_or(0, |it| it.taken)
        };
        let with_reservations: u32 = reservations.iter().map(|(pool, _)| taken(pool)).sum();
        let others = self.slots_taken(server).saturating_sub(with_reservations);
        let claimed: u32 = reservations
            .iter()
            .map(|(pool, reservation)| taken(pool).max(*reservation))
            .sum();
        let mut left = self
            .slots_of(server)
            .saturating_sub(claimed + others.max(1));
        let mut kept = BTreeMap::new();
        for (pool, reservation) in reservations {
            let guaranteed = reservation.saturating_sub(taken(pool));
            let wanted = self.unused_reservation(server, &pool.name, reservation);
            let more = wanted.saturating_sub(guaranteed).min(left);
            left -= more;
            kept.insert(pool.name.as_str(), guaranteed + more);
        }
        kept
    }

    /// Long statements do not use up the reservation. So that long statements cannot push other pools out, nothing is
    /// kept beyond twice the reservation, or the pool's share if that is larger.
    fn unused_reservation(&self, server: &str, pool: &str, reservation: u32) -> u32 {
        let found = self.index.servers.get(server);
        let Some((found, usage)) = found.and_then(|it| Some((it, it.pools.get(pool)?))) else {
            return reservation;
        };
        let running = usage
            .running
            .iter()
            .rev()
            .filter_map(|job| self.statement(*job));
        let young = running
            .filter(|it| self.counts_as_reservation(it))
            .take(reservation as usize);
        let unused = reservation - young.count() as u32;
        let slots = self.slots_of(server);
        let limit = 2 * reservation;
        if unused == 0 || usage.taken + unused <= limit {
            return unused;
        }
        let limit = limit.max(self.share_among_busy_pools(slots, found, pool));
        unused.min(limit.saturating_sub(usage.taken))
    }

    fn counts_as_reservation(&self, statement: &StatementRecord) -> bool {
        let mut own_locks = self
            .locks()
            .filter(|(_, lock)| lock.operation == statement.operation_id);
        self.clock_ms() < statement.started_at_ms + YOUNG_FOR_MS
            && !has_intent(statement)
            && own_locks.all(|(_, lock)| self.locks_before(lock).next().is_none())
    }

    fn share_among_busy_pools(&self, slots: u32, server: &ServerUsage, pool: &str) -> u32 {
        let busy: Vec<_> = server
            .pools
            .keys()
            .filter_map(|name| self.pool(name))
            .collect();
        let terms: Vec<_> = busy.iter().copied().map(PoolShare::from).collect();
        let mut shares = busy.iter().zip(shares(slots, &terms));
        shares
            .find(|(it, _)| it.name == pool)
            .map_or(0, |(_, share)| share)
    }
}
