//! The pools that compete for slots, and their statements.

use libra_proto::registry::SchedulingMode;
use libra_proto::types::{JobId, PoolShare};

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
    /// How many of the free slots are kept for this pool.
    pub unused_reservation: u32,
    /// Statements that the pool would start next, in the order in which they would start.
    pub candidates: Vec<Candidate>,
}
