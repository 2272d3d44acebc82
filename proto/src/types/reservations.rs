//! The rules of reservations: slots and cores that only one pool may take.
//!
//! PURE: no runtime and no clock.

use std::cmp::Reverse;

use crate::registry::PoolRecord;

/// How many of a server's `free` slots a pool may take. `own_reservation` of them are kept for this pool, and
/// `all_reservations` for all pools together. Even if the free slots do not cover all reservations, a pool may take up
/// to its own.
pub fn free_for_pool(free: u32, own_reservation: u32, all_reservations: u32) -> u32 {
    free.min(free.saturating_sub(all_reservations) + own_reservation)
}

/// Fits the configured reservations into half of a server's `slots`. If they exceed that, they shrink in proportion, by
/// the largest remainder method; ties go to the first. The plug-in does the same for cores.
pub fn fit_reservations(slots: u32, configured: &[u32]) -> Vec<u32> {
    let total: u64 = configured.iter().copied().map(u64::from).sum();
    let max = slots / 2;
    if total <= max.into() {
        return configured.to_vec();
    }
    let scaled = |n: usize| u64::from(configured[n]) * u64::from(max);
    let mut order: Vec<usize> = (0..configured.len()).collect();
    let mut reservations: Vec<u32> = order.iter().map(|n| (scaled(*n) / total) as u32).collect();
    order.sort_by_key(|n| Reverse(scaled(*n) % total));
    let left = max - reservations.iter().sum::<u32>();
    for n in order.into_iter().take(left as usize) {
        reservations[n] += 1;
    }
    reservations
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
    fn reservations_are_scaled_down_if_they_exceed_half_of_the_slots() {
        assert_eq!(fit_reservations(10, &[1, 4]), [1, 4]);
        assert_eq!(fit_reservations(10, &[2, 8]), [1, 4]);
        assert_eq!(fit_reservations(9, &[3, 0, 6]), [1, 0, 3]);
        assert_eq!(fit_reservations(3, &[1, 1]), [1, 0]);
        assert_eq!(fit_reservations(1, &[1]), [0]);
    }
}
