//! Estimates the current registry time.
//!
//! The registry clock is the same on every node, but stands still while nothing is committed. A node's wall
//! clock always runs, but may be wrong by minutes, and may jump. So the estimate is the last registry time that
//! this node has seen, plus the machine's uptime since then.
//!
//! **Invariant:** after a commit, the estimate advances at least as fast as real time. So a time limit is
//! enforced in time, whichever node owns the session.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::ports::RegistryPort;

/// The estimated registry clock of one node, shared by its actors.
pub(crate) struct RegistryClock {
    registry: Arc<dyn RegistryPort>,
    estimate: Mutex<ClockEstimate>,
}

impl RegistryClock {
    /// Creates a clock that starts at the last registry time that this node has seen. Call this only after
    /// this node has caught up with the registry.
    pub(crate) fn new(registry: Arc<dyn RegistryPort>) -> Self {
        let estimate = ClockEstimate {
            clock_ms: registry.clock_ms(),
            uptime_ms: registry.uptime_ms(),
        };
        Self {
            registry,
            estimate: Mutex::new(estimate),
        }
    }

    /// Estimated registry time, in ms since the Unix epoch. Frequent calls improve the estimate.
    pub(crate) fn now_ms(&self) -> u64 {
        let clock_ms = self.registry.clock_ms();
        let uptime_ms = self.registry.uptime_ms();
        let mut estimate = self.estimate.lock();
        estimate.now_ms(clock_ms, uptime_ms)
    }
}

/// The registry time and the uptime from which the estimate is calculated. Both are updated when the registry
/// clock is ahead of the estimate.
#[derive(Debug, Clone, Copy)]
pub struct ClockEstimate {
    /// Registry time at the last update, in ms since the Unix epoch.
    pub clock_ms: u64,
    /// Uptime of this machine at the last update, in ms.
    pub uptime_ms: u64,
}

impl ClockEstimate {
    /// The estimated registry time, in ms since the Unix epoch. `clock_ms` is the registry clock on this node,
    /// and `uptime_ms` the uptime of this machine.
    pub fn now_ms(&mut self, clock_ms: u64, uptime_ms: u64) -> u64 {
        let passed = uptime_ms.saturating_sub(self.uptime_ms);
        let estimated = self.clock_ms.saturating_add(passed);
        if clock_ms <= estimated {
            return estimated;
        }
        *self = Self {
            clock_ms,
            uptime_ms,
        };
        clock_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row: description, registry clock, uptime, expected estimate.
    #[test]
    fn the_clock_estimate_advances_between_registry_commits() {
        let rows = [
            ("nothing has passed", 1_000, 50, 1_000),
            ("time passes", 1_000, 350, 1_300),
            ("something was committed late", 1_200, 450, 1_400),
            ("the proposer's clock is ahead", 9_000, 550, 9_000),
            ("it goes on from there", 9_000, 650, 9_100),
            ("the machine slept", 9_000, 60_550, 69_000),
        ];
        let mut estimate = ClockEstimate {
            clock_ms: 1_000,
            uptime_ms: 50,
        };
        for (what, clock_ms, uptime_ms, expected) in rows {
            assert_eq!(estimate.now_ms(clock_ms, uptime_ms), expected, "{what}");
        }
    }
}
