//! Share settings of pools, and the comparison of two pools.

use std::cmp::Ordering;

use libra_proto::registry::SchedulingMode;
use libra_proto::types::{JobId, PoolDemand};

/// Scheduling order, between pools or within one pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchedulingOrder {
    /// The statement that was accepted first starts first.
    Fifo,
    /// The pool or user with the fewest slots, relative to its share, comes first.
    Fair,
}

impl From<SchedulingMode> for SchedulingOrder {
    fn from(mode: SchedulingMode) -> Self {
        match mode {
            SchedulingMode::Fifo => Self::Fifo,
            SchedulingMode::Fair | SchedulingMode::Unspecified => Self::Fair,
        }
    }
}

/// Settings that decide a pool's share of the slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PoolShare {
    /// Weight relative to the other pools, at least 1.
    pub weight: u32,
    /// Number of slots that the pool gets before other pools get more than their own minimum.
    pub min_share: u32,
    /// Maximum number of running statements. `None` = no limit.
    pub max_running: Option<u32>,
}

impl From<&PoolDemand> for PoolShare {
    fn from(pool: &PoolDemand) -> Self {
        Self {
            weight: pool.weight,
            min_share: pool.min_share,
            max_running: pool.max_running,
        }
    }
}

impl PoolShare {
    /// How many more slots the pool may take if it holds `running` slots now.
    pub fn room(&self, running: u32) -> u32 {
        self.max_running
            .map_or(u32::MAX, |max| max.saturating_sub(running))
    }
}

/// A statement that a pool would start next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    pub job: JobId,
    /// The pool's oldest waiting statement at the moment when `job` would start. This may be `job` itself. If pools
    /// are ordered FIFO, the slot goes to the pool whose `oldest` was accepted first.
    pub oldest: JobId,
}

/// A pool that competes for free slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contender {
    /// Share settings of the pool.
    pub share: PoolShare,
    /// Number of slots that the pool holds.
    pub running: u32,
    /// Statements that the pool would start next, in the order in which they would start.
    pub candidates: Vec<Candidate>,
}

/// Compares two pools, each with the number of slots that it uses now. `Less` means that pool `a` gets the next slot.
/// The rules are those of Spark's `FairSchedulingAlgorithm`. A pool below its minShare goes first. If both pools are
/// below their minShare, the pool with fewer used slots per minShare goes first. If neither is, the pool with fewer
/// used slots per weight goes first. The caller must decide between equal pools.
pub fn compare(a: (&PoolShare, u32), b: (&PoolShare, u32)) -> Ordering {
    let needy = |(share, running): (&PoolShare, u32)| running < share.min_share;
    match (needy(a), needy(b)) {
        (true, false) => Ordering::Less,
        (false, true) => Ordering::Greater,
        (true, true) => ratios((a.1, a.0.min_share), (b.1, b.0.min_share)),
        (false, false) => ratios((a.1, a.0.weight), (b.1, b.0.weight)),
    }
}

/// Compares two fractions (numerator, denominator) without a division. A denominator of 0 counts as 1.
fn ratios(a: (u32, u32), b: (u32, u32)) -> Ordering {
    let product = |n: u32, d: u32| u64::from(n) * u64::from(d.max(1));
    product(a.0, b.1).cmp(&product(b.0, a.1))
}
