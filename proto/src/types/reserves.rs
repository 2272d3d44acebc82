//! The rules of reserves: slots and cores that only one pool may take.
//!
//! PURE: no runtime and no clock.

use std::cmp::Reverse;

use crate::registry::PoolRecord;

/// How many of a server's `free` slots a pool may take. `own_reserve` of them are kept for it, and `all_reserves` for all
/// pools together. If there are too few for all reserves, each pool with a reserve may take them.
pub fn free_for_pool(free: u32, own_reserve: u32, all_reserves: u32) -> u32 {
    free.min(free.saturating_sub(all_reserves) + own_reserve)
}

/// The reserves on a server with `slots` slots. Together they take at most half. Beyond that they shrink in proportion,
/// by the largest remainder method; the first one wins between equals. The plug-in does the same for cores.
pub fn fit_reserves(slots: u32, configured: &[u32]) -> Vec<u32> {
    let total: u64 = configured.iter().copied().map(u64::from).sum();
    let max = slots / 2;
    if total <= max.into() {
        return configured.to_vec();
    }
    let scaled = |n: usize| u64::from(configured[n]) * u64::from(max);
    let mut order: Vec<usize> = (0..configured.len()).collect();
    let mut reserves: Vec<u32> = order.iter().map(|n| (scaled(*n) / total) as u32).collect();
    order.sort_by_key(|n| Reverse(scaled(*n) % total));
    let left = max - reserves.iter().sum::<u32>();
    for n in order.into_iter().take(left as usize) {
        reserves[n] += 1;
    }
    reserves
}

impl PoolRecord {
    /// How long the pool waits for cores before tasks of other pools are killed. `None` = never.
    pub fn preempt_after_seconds(&self) -> Option<f64> {
        self.preempt_after_ms.map(|ms| f64::from(ms) / 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserves_shrink_to_half_of_the_slots() {
        assert_eq!(fit_reserves(10, &[1, 4]), [1, 4]);
        assert_eq!(fit_reserves(10, &[2, 8]), [1, 4]);
        assert_eq!(fit_reserves(9, &[3, 0, 6]), [1, 0, 3]);
        assert_eq!(fit_reserves(3, &[1, 1]), [1, 0]);
        assert_eq!(fit_reserves(1, &[1]), [0]);
    }
}
