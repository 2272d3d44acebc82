//! The shares of pools. The arbiter assigns slots by them, and the registry limits reservations by them.
//!
//! PURE: no runtime and no clock.

use std::cmp::Ordering;

use super::demand::PoolDemand;
use crate::registry::PoolRecord;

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

impl From<&PoolRecord> for PoolShare {
    fn from(pool: &PoolRecord) -> Self {
        Self {
            weight: pool.weight,
            min_share: pool.min_share,
            max_running: (pool.max_running != 0).then_some(pool.max_running),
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

/// Number of slots that each pool gets if no pool ever runs out of waiting statements. The numbers are in the order of
/// `pools`, which must be sorted by name.
pub fn shares(slots: u32, pools: &[PoolShare]) -> Vec<u32> {
    let mut running = vec![0_u32; pools.len()];
    for _ in 0..slots {
        let open = (0..pools.len()).filter(|n| pools[*n].room(running[*n]) > 0);
        let first =
            open.min_by(|a, b| compare_pools((&pools[*a], running[*a]), (&pools[*b], running[*b])));
        let Some(pool) = first else { break };
        running[pool] += 1;
    }
    running
}

/// Compares two pools, each with the number of slots that it uses now. `Less` means that pool `a` gets the next slot.
/// The rules are those of Spark's `FairSchedulingAlgorithm`. A pool below its minShare goes first. If both pools are
/// below their minShare, the pool with fewer used slots per minShare goes first. If neither is, the pool with fewer
/// used slots per weight goes first. The caller must decide between equal pools.
pub fn compare_pools(a: (&PoolShare, u32), b: (&PoolShare, u32)) -> Ordering {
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
