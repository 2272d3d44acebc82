//! State of an arbiter: its pool actors, and the current round.

use std::collections::BTreeMap;
use std::sync::Arc;

use libra_proto::types::JobId;
use ractor::ActorRef;

use crate::children::Children;
use crate::leader::LeaderHandle;
use crate::ports::RegistryPort;
use crate::pump::AbortOnDrop;

use super::round::Round;
use super::{Arguments, pool};

pub(crate) struct State {
    pub(super) endpoint: String,
    pub(super) leader: LeaderHandle,
    pub(super) registry: Arc<dyn RegistryPort>,
    pub(super) pools: Children<String, ActorRef<pool::Message>>,
    pub(super) phase: Phase,
    /// Whether the registry has changed since the current round began.
    pub(super) has_changed: bool,
    /// Number of the current round. Responses to earlier rounds are ignored.
    pub(super) rounds: u64,
    /// Timer that starts the next round after a pause.
    pub(super) retry_timer: Option<AbortOnDrop>,
}

/// What the arbiter waits for in the current round.
#[derive(Debug)]
pub(super) enum Phase {
    Idle,
    /// Waits for the candidates of the pools.
    Asking(Round),
    /// Waits for the commit of a batch of assignments.
    Assigning {
        /// The statements of the batch, by pool.
        jobs: BTreeMap<String, Vec<JobId>>,
        /// Aborts the proposal when the actor stops.
        _task: AbortOnDrop,
    },
}

impl State {
    pub(super) fn new(arguments: Arguments) -> Self {
        Self {
            endpoint: arguments.endpoint,
            registry: Arc::clone(arguments.leader.registry()),
            leader: arguments.leader,
            pools: Children::new(arguments.policy),
            phase: Phase::Idle,
            has_changed: false,
            rounds: 0,
            retry_timer: None,
        }
    }
}
