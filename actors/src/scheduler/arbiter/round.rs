//! One scheduling round: says how many candidates to request from each pool, and decides which candidates get a
//! slot.
//!
//! PURE: no runtime and no clock.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::types::{JobId, PoolDemand, PoolShare, ServerDemand, free_for_pool};

use crate::fair::allocate::assignments;
use crate::fair::express;
use crate::fair::model::{Candidate, Contender};

/// The state of one scheduling round.
#[derive(Debug)]
pub struct Round {
    demand: ServerDemand,
    /// The pools that were asked for candidates and have not answered yet.
    awaited: BTreeSet<String>,
    offers: BTreeMap<String, Vec<Candidate>>,
    express_jobs: Vec<JobId>,
}

/// Result of a round: the statements that get a slot.
#[derive(Debug, PartialEq, Eq)]
pub struct Assignments {
    /// The statements in the order in which they start.
    pub jobs: Vec<JobId>,
    /// The statements that then get an express slot.
    pub express_jobs: Vec<JobId>,
    /// The statements of `jobs`, by pool.
    pub by_pool: BTreeMap<String, Vec<JobId>>,
}

impl Round {
    /// Starts a round with the current `demand` of a server; `None` if no slot can be assigned.
    pub fn of(mut demand: ServerDemand) -> Option<Self> {
        let express_jobs = express::assignments(std::mem::take(&mut demand.express));
        let mut round = Self {
            demand,
            awaited: BTreeSet::new(),
            offers: BTreeMap::new(),
            express_jobs,
        };
        for pool in &round.demand.pools {
            if !pool.promotions.is_empty() && round.free_for(pool) > 0 {
                let jobs = pool.promotions.iter().copied();
                let candidates = jobs.map(|job| Candidate { job, oldest: job });
                round.offers.insert(pool.name.clone(), candidates.collect());
            }
        }
        let has_candidates = !round.offers.is_empty()
            || !round.express_jobs.is_empty()
            || round.demand.pools.iter().any(|it| round.wanted(it) > 0);
        has_candidates.then_some(round)
    }

    /// The pools to ask for candidates, each with the maximum number of candidates.
    pub fn requests(&self) -> Vec<(PoolDemand, u32)> {
        let asked = self.demand.pools.iter();
        asked
            .map(|pool| (pool.clone(), self.wanted(pool)))
            .filter(|(_, max)| *max > 0)
            .collect()
    }

    /// Records that this round waits for the queued statements that the pool would start next.
    pub fn await_pool(&mut self, pool: &str) {
        self.awaited.insert(pool.to_owned());
    }

    pub fn offered(&mut self, pool: &str, candidates: Vec<Candidate>) {
        if self.awaited.remove(pool) {
            self.offers.insert(pool.to_owned(), candidates);
        }
    }

    /// Records that the pool will not answer.
    pub fn give_up(&mut self, pool: &str) {
        self.awaited.remove(pool);
    }

    /// Whether the round no longer waits for the answer of any pool.
    pub fn is_complete(&self) -> bool {
        self.awaited.is_empty()
    }

    /// Decides the assignments, from the candidates of all pools.
    pub fn assignments(mut self) -> Assignments {
        let contenders: Vec<Contender> = self
            .demand
            .pools
            .iter()
            .map(|pool| Contender {
                share: share_of(pool),
                running: pool.running,
                unused_reservation: pool.unused_reservation,
                candidates: self.offers.get(&pool.name).cloned().unwrap_or_default(),
            })
            .collect();
        let jobs = assignments(self.demand.order.into(), self.free(), &contenders);
        let assigned: BTreeSet<JobId> = jobs.iter().copied().collect();
        let mut by_pool = BTreeMap::new();
        for (pool, offered) in std::mem::take(&mut self.offers) {
            let offered = offered.into_iter().map(|candidate| candidate.job);
            let own: Vec<JobId> = offered.filter(|job| assigned.contains(job)).collect();
            if !own.is_empty() {
                by_pool.insert(pool, own);
            }
        }
        Assignments {
            jobs,
            express_jobs: self.express_jobs,
            by_pool,
        }
    }

    fn free(&self) -> u32 {
        self.demand.slots.saturating_sub(self.demand.taken)
    }

    fn wanted(&self, pool: &PoolDemand) -> u32 {
        let room = PoolShare::from(pool).room(pool.running);
        self.free_for(pool).min(room).min(pool.eligible)
    }

    fn free_for(&self, pool: &PoolDemand) -> u32 {
        let all_reservations = self
            .demand
            .pools
            .iter()
            .map(|it| it.unused_reservation)
            .sum();
        free_for_pool(self.free(), pool.unused_reservation, all_reservations)
    }
}

/// The pool's share in this round. `max_running` does not apply to [`PoolDemand::promotions`], which already run.
fn share_of(pool: &PoolDemand) -> PoolShare {
    let share = PoolShare::from(pool);
    PoolShare {
        max_running: share.max_running.filter(|_| pool.promotions.is_empty()),
        ..share
    }
}
