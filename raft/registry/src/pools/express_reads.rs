//! Queries about express slots: who holds them, and which statements could take one. [`ExpressDemand`] has the limits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libra_proto::registry::{
    ExpressSlot, ProbeVerdict, SchedulingMode, ServerState, StatementRecord,
};
use libra_proto::types::{ExpressClaim, ExpressDemand, JobId, SessionId};

use super::pool_limits::RECENT_ENDS;
use crate::state::Registry;
use crate::state::indexes::{PoolUsage, ServerUsage};
use crate::state::records::{holds_slot, lacks_probe_verdict};

/// While another server of its group has a free slot, a first statement waits this long for its session to move there.
const MOVE_WITHIN_MS: u64 = 5_000;

/// The owner probes only this many of the oldest and of the newest statements, so a long queue does not slow a submission.
const PROBED_AT_EACH_END: usize = 32;

impl Registry {
    /// Number of express slots that each server has.
    pub fn express_slots(&self) -> u32 {
        let settings = self.settings();
        settings.map_or(0, |it| it.express_slots_at(self.feature_level()))
    }

    /// Who uses the express slots of the server. The result has no candidates.
    pub fn express_usage(&self, server: &str) -> ExpressDemand {
        let jobs = self.index.servers.get(server).into_iter();
        let claims = jobs
            .flat_map(|it| &it.express)
            .filter_map(|job| self.statement(*job))
            .map(|it| ExpressClaim::new(it, it.express_slot()));
        ExpressDemand {
            slots: self.express_slots(),
            claims: claims.collect(),
            candidates: Vec::new(),
        }
    }

    /// Like [`Self::express_usage`], with the candidates if an express slot is free.
    pub(super) fn express_demand(&self, server: &str) -> ExpressDemand {
        self.express_demand_at(server, self.clock_ms())
    }

    /// The first statements that may take an express slot at `now_ms`, because their sessions have not moved to a
    /// server with a free slot. This timeout causes no change of the registry, so the scheduler must ask.
    pub fn overdue_first_statements(&self, now_ms: u64) -> Vec<JobId> {
        let mut overdue = Vec::new();
        for server in self.servers_in_use() {
            let demand = self.express_demand_at(server, now_ms);
            let admitted = demand.candidates.iter().filter(|it| demand.admits(it));
            let long = admitted.filter(|it| it.slot == ExpressSlot::Long);
            overdue.extend(long.map(|it| it.job).filter(|job| {
                self.statement(*job)
                    .is_some_and(|it| !it.is_express() && self.has_waited(it.job, now_ms))
            }));
        }
        overdue
    }

    fn has_waited(&self, job: u64, now_ms: u64) -> bool {
        let statement = self.statement(JobId(job));
        statement.is_some_and(|it| it.submitted_at_ms + MOVE_WITHIN_MS <= now_ms)
    }

    /// Whether another server of the server's group could start a statement of the pool at once.
    fn has_free_neighbor(&self, server: &str, pool: &str) -> bool {
        self.shared_server(server).is_some_and(|own| {
            self.servers().any(|other| {
                other.group() == own.group()
                    && !other.is_exclusive()
                    && (other.is_fixed() || other.state() == ServerState::Ready)
                    && !self.is_being_emptied(other)
                    && self.free_slots(&other.id, pool) > 0
            })
        })
    }

    fn express_demand_at(&self, server: &str, now_ms: u64) -> ExpressDemand {
        let mut demand = self.express_usage(server);
        let found = self.index.servers.get(server);
        let Some(found) = found.filter(|_| demand.has_free_slot()) else {
            return demand;
        };
        let held = self.ordinary_slots_by_user(server, found);
        // One user holds more than half of the ordinary slots (invariant I13 in `ARCHITECTURE.md`).
        let is_dominated = held
            .values()
            .any(|it| 2 * it > u64::from(self.slots_of(server)));
        let serves_first_statements = is_dominated && demand.has_room_for_long();
        let mut wanted = BTreeMap::new();
        for (pool, usage) in &found.pools {
            if self.free_slots(server, pool) > 0 {
                continue;
            }
            let suspended = usage.promotable.iter().filter(|job| {
                self.statement(**job)
                    .is_some_and(|it| it.express_slot() == ExpressSlot::Suspended)
            });
            wanted.extend(suspended.map(|job| (*job, ExpressSlot::Long)));
            if !self.has_room_in_pool(server, pool) {
                continue;
            }
            if serves_first_statements {
                let mut first = self.first_statements(found, pool, usage, &held, &demand);
                if !first.is_empty() && self.has_free_neighbor(server, pool) {
                    first.retain(|job| self.has_waited(job.0, now_ms));
                }
                wanted.extend(first.into_iter().map(|job| (job, ExpressSlot::Long)));
            }
            // If a first statement is known to be small, it needs no slot for long statements.
            let lanes = usage.small.values();
            let small = lanes.flat_map(|jobs| jobs.iter().take(demand.slots as usize));
            wanted.extend(small.map(|job| (*job, ExpressSlot::Small)));
        }
        demand.candidates = wanted
            .into_iter()
            .filter_map(|(job, slot)| Some(ExpressClaim::new(self.statement(job)?, slot)))
            .collect();
        self.record_last_turns(&mut demand);
        demand
    }

    fn has_room_in_pool(&self, server: &str, pool: &str) -> bool {
        self.pool(pool)
            .is_some_and(|it| self.room_to_assign(server, it) > 0)
    }

    /// Number of ordinary slots of each user who holds any. The slots of orphaned operations count too.
    fn ordinary_slots_by_user<'a>(
        &'a self,
        server: &'a str,
        usage: &'a ServerUsage,
    ) -> BTreeMap<&'a str, u64> {
        let running = usage.running_by_user.iter();
        let mut held: BTreeMap<&str, u64> = running.map(|(user, n)| (user.as_str(), *n)).collect();
        let kept = self.kept_slots(server).filter(|it| !it.is_express);
        for statement in kept.filter_map(|it| self.statement(JobId(it.job))) {
            *held.entry(&statement.user).or_default() += 1;
        }
        held
    }

    /// The oldest waiting statement in the pool of each user who runs no long statement on the server. Where the order is
    /// FIFO, such a statement must not overtake another.
    fn first_statements(
        &self,
        server: &ServerUsage,
        pool: &str,
        usage: &PoolUsage,
        held: &BTreeMap<&str, u64>,
        demand: &ExpressDemand,
    ) -> Vec<JobId> {
        let has_slot = |user: &str| {
            let mut claims = demand.claims.iter();
            held.contains_key(user)
                || claims.any(|it| it.user == user && it.slot != ExpressSlot::Small)
        };
        let is_fifo = |mode: Option<SchedulingMode>| mode == Some(SchedulingMode::Fifo);
        let mut oldest = None;
        if is_fifo(self.settings().map(|it| it.scheduler_mode())) {
            let pools = server.pools.iter();
            let pools = pools.filter(|(name, _)| self.pool(name).is_some_and(|it| !it.paused));
            oldest = pools.filter_map(|(_, it)| it.eligible.first()).min();
        } else if is_fifo(self.pool(pool).map(|it| it.scheduling_mode())) {
            oldest = usage.eligible.first();
        }
        let users = usage.eligible_by_user.iter();
        users
            .filter(|(user, _)| !has_slot(user))
            .filter_map(|(_, jobs)| jobs.first())
            .filter(|job| oldest.is_none_or(|oldest| oldest == *job))
            .copied()
            .collect()
    }

    /// Records in the candidates when their users and sessions last got an express slot, if several candidates compete.
    fn record_last_turns(&self, demand: &mut ExpressDemand) {
        let mut pairs = demand
            .candidates
            .iter()
            .zip(demand.candidates.iter().skip(1));
        if pairs.all(|(a, b)| (&a.user, &a.session) == (&b.user, &b.session)) {
            return;
        }
        let ended = self.index.ended.iter().rev().take(RECENT_ENDS);
        let jobs = ended
            .map(|(_, job)| *job)
            .chain(demand.claims.iter().map(|it| it.job));
        let mut served: BTreeMap<(&str, Option<&str>), u64> = BTreeMap::new();
        for statement in jobs.filter_map(|job| self.statement(job)) {
            if statement.is_express() || statement.promoted_at_ms != 0 {
                for session in [None, Some(statement.session_id.as_str())] {
                    let last_ms = served.entry((&statement.user, session)).or_default();
                    *last_ms = statement.started_at_ms.max(*last_ms);
                }
            }
        }
        for candidate in &mut demand.candidates {
            let last_ms = |session| served.get(&(candidate.user.as_str(), session)).copied();
            let (user, session) = (last_ms(None), last_ms(Some(candidate.session.as_str())));
            candidate.user_served_ms = user.unwrap_or(0);
            candidate.session_served_ms = session.unwrap_or(0);
        }
    }

    /// Whether a statement waits, and has no verdict.
    pub fn lacks_probe_verdict(statement: &StatementRecord) -> bool {
        lacks_probe_verdict(statement)
    }

    /// The statements that the session's owner should probe now. Of a long backlog, these are only both ends, from which
    /// the probes take their turns.
    pub fn unprobed_of(&self, id: &SessionId) -> Vec<Arc<StatementRecord>> {
        let session = self.index.sessions.get(id.as_str());
        let lanes = session.into_iter().flat_map(|it| it.unprobed.values());
        let ends = lanes.flat_map(|jobs| {
            let oldest = jobs.iter().take(PROBED_AT_EACH_END);
            oldest.chain(jobs.iter().rev().take(PROBED_AT_EACH_END))
        });
        let ends = ends.collect::<BTreeSet<_>>().into_iter();
        ends.filter_map(|job| self.statement(*job))
            .cloned()
            .collect()
    }

    /// Whether a probe could let the statement pass the queue: it has no verdict, and waits only for a slot.
    pub fn is_worth_probing(&self, statement: &StatementRecord) -> bool {
        Self::lacks_probe_verdict(statement)
            && self.is_eligible(statement)
            && self.lacks_only_slots(&statement.server, &statement.pool)
    }

    /// All statements for which [`Self::is_worth_probing`] holds, oldest first within each pool of a server.
    pub fn statements_to_probe(&self) -> impl Iterator<Item = &StatementRecord> {
        let queues = self.index.servers.iter().flat_map(move |(server, found)| {
            let pools = found.pools.iter();
            pools.filter(move |(pool, _)| self.lacks_only_slots(server, pool))
        });
        queues
            .flat_map(|(_, usage)| &usage.eligible)
            .filter_map(|job| Some(self.statement(*job)?.as_ref()))
            .filter(|it| Self::lacks_probe_verdict(it))
    }

    fn lacks_only_slots(&self, server: &str, pool: &str) -> bool {
        self.express_slots() > 0
            && self.free_slots(server, pool) == 0
            && self.has_room_in_pool(server, pool)
    }

    /// The running statements that have started on an express slot as small statements. Each of these statements may
    /// have to wait in Spark.
    pub fn statements_started_as_small(&self) -> impl Iterator<Item = &StatementRecord> {
        let running = self.running_statements().map(AsRef::as_ref);
        running.filter(|statement| {
            holds_slot(statement)
                && (statement.express_slot() == ExpressSlot::Small
                    || statement.probe_verdict() == ProbeVerdict::GaveUp)
        })
    }
}

/// Frees the express slot of a statement that waits, or will run again. `keeps_server`: whether the same Spark process
/// will get the statement. Another process may have another catalog, or a plug-in that does not suspend statements that
/// give up.
pub(crate) fn forget_express_slot(statement: &mut StatementRecord, keeps_server: bool) {
    statement.set_express_slot(ExpressSlot::Unspecified);
    statement.promoted_at_ms = 0;
    if !keeps_server || statement.probe_verdict() == ProbeVerdict::GaveUp {
        statement.set_probe_verdict(ProbeVerdict::Unspecified);
    }
}
