//! The injected faults and their times. PURE.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::history::{Micros, Span};

/// One injected fault, from its beginning to full recovery.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Injection {
    /// Number of the injection in the run, from 0.
    pub(crate) turn: usize,
    /// Description of the actions.
    pub(crate) what: String,
    /// Nodes that the fault hit.
    pub(crate) victims: Vec<u64>,
    /// Whether each cancel must have a known outcome, because every running node could call Spark.
    pub(crate) cancels_reach_spark: bool,
    /// Leader when the fault began. 0 = unknown.
    pub(crate) leader: u64,
    /// Owner of each probed session when the fault began.
    pub(crate) owners: BTreeMap<String, u64>,
    /// Number of acknowledged statements that had not ended when the fault began.
    pub(crate) in_flight: usize,
    /// Time when the fault began.
    pub(crate) began: Micros,
    /// Time when the fault was undone: links restored, dead nodes restarted.
    pub(crate) healed: Micros,
    /// Time when all sessions were available and all nodes ready again. `None` if that took too
    /// long.
    pub(crate) well: Option<Micros>,
    /// Responses of nodes while there was no majority.
    pub(crate) refusals: Vec<Refusal>,
    /// Requests that failed, and failed again when retried.
    pub(crate) failed_after_retry: usize,
    /// Lease readings of isolated nodes.
    pub(crate) leases: Vec<LeaseSeen>,
}

/// A reading of a node's own lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseSeen {
    pub(crate) node: u64,
    /// Time of the request.
    pub(crate) span: Span,
    /// Whether the node held its lease.
    pub(crate) held: bool,
}

/// A response of a node without a majority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Refusal {
    /// HTTP status. `None` without a response.
    pub(crate) status: Option<u16>,
    /// Response time.
    pub(crate) took: Micros,
}
