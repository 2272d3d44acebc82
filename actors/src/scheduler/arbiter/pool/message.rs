//! Messages to a pool actor.

use std::sync::Arc;

use libra_proto::types::{JobId, SessionId};
use ractor::ActorRef;

use crate::fair::model::SchedulingOrder;
use crate::pump::Handled;
use crate::scheduler::arbiter;

#[derive(Debug)]
pub(crate) enum Message {
    /// Changes of the registry that may concern this pool.
    Changed {
        /// Changed statements of this pool, and statements of any pool that the registry no longer has.
        jobs: Vec<JobId>,
        /// Sessions whose statements can start now but could not before, or the reverse.
        sessions: Arc<[SessionId]>,
        /// The pool actor drops this value when it has handled the message.
        handled: Option<Arc<Handled>>,
    },
    /// Some changes were missed: read all statements of the pool again.
    Reread(Option<Arc<Handled>>),
    /// Send the arbiter the statements that this pool would start next.
    GetCandidates(CandidateRequest),
}

/// The arbiter's request for candidates.
#[derive(Debug)]
pub(crate) struct CandidateRequest {
    /// Number of the scheduling round. The response contains the same number.
    pub(crate) round: u64,
    /// The scheduling order within the pool.
    pub(crate) order: SchedulingOrder,
    /// Maximum number of candidates. According to the registry, at least this many statements of the pool may start.
    /// If the pool's queue has fewer, the queue is out of date.
    pub(crate) max: u32,
    /// Receives the response.
    pub(crate) arbiter: ActorRef<arbiter::Message>,
}
