//! The demand for slots, which the scheduler reads from the registry.

use super::{ExpressDemand, JobId, SessionId};
use crate::registry::SchedulingMode;

/// The demand of one pool for the slots of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolDemand {
    pub name: String,
    /// The pool's weight, at least 1.
    pub weight: u32,
    /// The pool's minimum share, in slots.
    pub min_share: u32,
    /// Maximum number of slots that the pool may hold on this server now: its part of the pool's limit in the whole
    /// cluster. `None` = no limit.
    pub max_running: Option<u32>,
    pub order: SchedulingMode,
    /// Number of the pool's statements that hold a slot on this server.
    pub running: u32,
    /// Number of the pool's statements that may take a slot: queued ones, and long ones that have passed the queue.
    pub eligible: u32,
    /// Only if the pool is paused or at its limit: its long statements that have passed the queue, oldest first. They
    /// run already, so they may still take a slot.
    pub promotions: Vec<JobId>,
    /// Number of slots that are kept free for the pool.
    pub unused_reservation: u32,
}

/// The slots of one server, and the demand of all pools for them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerDemand {
    /// Maximum number of statements that may run on the server at the same time.
    pub slots: u32,
    /// Number of slots in use, including those of operations that may still run although their statements have ended.
    pub taken: u32,
    /// The order in which the pools get slots.
    pub order: SchedulingMode,
    /// The pools with statements or a reservation on this server, sorted by name.
    pub pools: Vec<PoolDemand>,
    /// `slots` and `taken` do not include the express slots.
    pub express: ExpressDemand,
}

/// Identifies a queue of statements: there is one for each pool on each server. A statement never changes its queue.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueId {
    pub server: String,
    pub pool: String,
}

/// Whether a statement waits, holds a slot or has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryState {
    Waiting {
        /// Whether the statement's session allows it to start.
        open: bool,
    },
    /// The statement holds a slot: it runs, or its operation may still run in Spark.
    Holding,
    /// The statement has ended and holds no slot.
    Ended,
}

/// A statement in the queue of its pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueEntry {
    pub job: JobId,
    pub user: String,
    pub session: SessionId,
    pub state: EntryState,
    /// When the statement got its ordinary slot, in milliseconds since the Unix epoch; 0 if it has had none.
    pub started_at_ms: u64,
    /// Whether the statement has started on an express slot.
    pub has_passed_queue: bool,
}
