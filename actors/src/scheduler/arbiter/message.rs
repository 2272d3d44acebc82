//! Messages to an arbiter.

use std::collections::BTreeMap;
use std::sync::Arc;

use libra_proto::types::{JobId, SessionId};

use crate::fair::model::Candidate;
use crate::ports::Proposed;
use crate::pump::Handled;

#[derive(Debug)]
pub(crate) enum Message {
    /// Changes of the registry that may concern this endpoint. [`Handled`] is dropped when all actors that get
    /// the changes have handled them.
    Changed(Changes, Arc<Handled>),
    /// Some changes were missed, so all pools of this endpoint must read their statements again.
    Reread(Arc<Handled>),
    /// Check whether a slot can be assigned.
    Check,
    /// The response of a pool: the statements that it would start next.
    Offered {
        round: u64,
        pool: String,
        /// The statements that the pool would start next, in the order in which they would start.
        candidates: Vec<Candidate>,
    },
    /// Outcome of the pending batch of assignments.
    Assigned(Proposed),
    /// Start this pool's actor: its restart delay is over.
    StartPool(String),
    /// Crash the actor of this pool, for tests.
    CrashPool(String),
}

/// The ids of the statements and sessions that have changed in the registry.
#[derive(Debug)]
pub(crate) struct Changes {
    /// Statements of this endpoint, by pool.
    pub(crate) jobs: BTreeMap<String, Vec<JobId>>,
    /// Statements that the registry no longer has. Their pool is unknown.
    pub(crate) forgotten: Vec<JobId>,
    /// Sessions that have opened or closed. Only the statements of an open session may start.
    pub(crate) sessions: Arc<[SessionId]>,
    /// Whether slots, scheduling orders or pools have changed.
    pub(crate) settings: bool,
}

impl Changes {
    /// Whether there is nothing to send to the arbiter.
    pub(crate) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
            && self.forgotten.is_empty()
            && self.sessions.is_empty()
            && !self.settings
    }
}
