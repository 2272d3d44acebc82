//! Timing of leases.

use std::sync::Arc;
use std::time::Duration;

use crate::ports::LeasePort;

use super::clocks::LeaseTiming;

/// Maximum time between two renewals.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_millis(250);

/// Timing of leases. Must be the same on all nodes of a cluster.
///
/// A real node uses [`Options::for_length`] with the setting `cluster.lease-ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The length of a lease. Default 1.2 s.
    pub length: Duration,
    /// Extra time that the leader waits after a lease has expired. A sixth of `length` is enough if the rates of the
    /// clocks differ by less than a seventh.
    pub margin: Duration,
    /// Interval between two checks of all leases by the leader. Default 50 ms.
    pub tick: Duration,
    /// If a check is late by more than this, the leader itself was paused. The time beyond it does not count
    /// against any node.
    pub late: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self::for_length(Duration::from_millis(1_200))
    }
}

impl Options {
    /// Derives the timing from the length of a lease. The leader then declares a dead node down within three leases, even
    /// if each check is a third of a lease late.
    pub fn for_length(length: Duration) -> Self {
        Self {
            length,
            margin: length / 6,
            tick: Duration::from_millis(50),
            late: length / 4,
        }
    }

    /// Interval between two renewals.
    pub fn renewal(&self) -> Duration {
        (self.length / 5).min(MAX_RENEWAL_INTERVAL)
    }

    /// Returns the times with which the leader decides that a node's lease has expired.
    pub fn timing(&self) -> LeaseTiming {
        LeaseTiming {
            lease: self.length,
            margin: self.margin,
            tick: self.tick,
            late: self.late,
        }
    }
}

/// Lease configuration of a node.
#[derive(Clone)]
pub struct Setup {
    /// Renews this node's lease.
    pub port: Arc<dyn LeasePort>,
    pub options: Options,
}
