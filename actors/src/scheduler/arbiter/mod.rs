//! The arbiter of one server. It is the only actor that assigns the server's slots.
//!
//! After a change in the registry, the arbiter reads the number of free slots and requests candidates from the
//! pool actors, which are its children. It selects statements by the rules of [`crate::fair`], and commits the
//! assignments in one batch.
//!
//! **Invariant:** the arbiter stores neither a queue nor the number of slots, and at most one batch of assignments is
//! pending. After each batch, whatever its outcome, the pools read the statements of the batch again before the
//! next round.

mod handler;
mod pool;
mod round;

use std::collections::BTreeMap;
use std::sync::Arc;

use libra_proto::types::{JobId, SessionId};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};

use crate::children::{Children, stopped_child};
use crate::fair::model::Candidate;
use crate::leader::LeaderHandle;
use crate::ports::{Proposed, RegistryPort};
use crate::pump::{AbortOnDrop, Handled};
use crate::restart::RestartPolicy;

pub use round::{Assignments, Round};

pub(crate) struct Arbiter;

pub(crate) struct Arguments {
    pub(crate) server: String,
    pub(crate) leader: LeaderHandle,
    pub(crate) policy: RestartPolicy,
}

impl Actor for Arbiter {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        me: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        me.cast(Message::Check)?;
        Ok(State::new(arguments))
    }

    async fn handle(
        &self,
        me: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        handler::handle(&me, message, state).await;
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        me: ActorRef<Message>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match stopped_child(event) {
            Some((actor, error)) => handler::lost(&me, state, actor, &error),
            None => Ok(()),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Message {
    /// Changes of the registry that may concern this server. [`Handled`] is dropped when all actors that get
    /// the changes have handled them.
    Changed(Changes, Arc<Handled>),
    /// Some changes were missed, so all pools of this server must read their statements again.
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
    /// Statements of this server, by pool.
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

pub(crate) struct State {
    server: String,
    leader: LeaderHandle,
    registry: Arc<dyn RegistryPort>,
    pools: Children<String, ActorRef<pool::Message>>,
    phase: Phase,
    /// Whether the registry has changed since the current round began.
    has_changed: bool,
    /// Number of the current round. Responses to earlier rounds are ignored.
    rounds: u64,
    /// Timer that starts the next round after a pause.
    retry_timer: Option<AbortOnDrop>,
}

/// What the arbiter waits for in the current round.
#[derive(Debug)]
enum Phase {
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
    fn new(arguments: Arguments) -> Self {
        Self {
            server: arguments.server,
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
