//! The scheduler assigns the slots of each server to the statements that wait in its pools.
//!
//! It has one child actor for each server, the arbiter. Each arbiter has one child actor for each pool. The
//! scheduler itself only forwards the registry's changes to the arbiters, and restarts them after crashes.
//! [`crate::fair`] contains the scheduling rules; `apply` in the registry checks every assignment.
//!
//! **Invariant:** the actors own no data: each can be rebuilt from the registry at any time. Their commands are
//! valid only in their own term.

pub(crate) mod arbiter;
mod drill;
mod handler;

use std::collections::BTreeSet;
use std::sync::Arc;

use libra_proto::types::SessionId;
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};

use crate::children::{Children, stopped_child};
use crate::leader::LeaderHandle;
use crate::ports::{Feed, RegistryPort};
use crate::pump::{self, AbortOnDrop, Handled};
use crate::restart::RestartPolicy;

pub use arbiter::{Assignments, Round};
pub use drill::StandaloneScheduler;

/// The scheduler of one term. It runs on the node that leads the registry.
pub(crate) struct Scheduler;

pub(crate) struct Arguments {
    pub(crate) leader: LeaderHandle,
    /// Rules for restarting crashed arbiters and pool actors.
    pub(crate) policy: RestartPolicy,
}

impl Actor for Scheduler {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        me: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        Ok(State::new(&me, arguments))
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
    /// The registry has changed.
    Feed(Feed, Handled),
    /// Start this server's arbiter: its restart delay is over.
    Start(String),
    /// Crash an actor, for tests.
    Crash {
        server: String,
        /// Crash the actor of this pool. `None` = crash the arbiter of the server.
        pool: Option<String>,
    },
}

pub(crate) struct State {
    leader: LeaderHandle,
    registry: Arc<dyn RegistryPort>,
    policy: RestartPolicy,
    /// The arbiters, by server.
    arbiters: Children<String, ActorRef<arbiter::Message>>,
    /// Sessions whose statements may start, according to the last change of each session.
    open: BTreeSet<SessionId>,
    _pump: AbortOnDrop,
}

impl State {
    fn new(me: &ActorRef<Message>, arguments: Arguments) -> Self {
        let Arguments { leader, policy } = arguments;
        let registry = Arc::clone(leader.registry());
        Self {
            _pump: pump::start(registry.as_ref(), me, Message::Feed),
            leader,
            registry,
            policy,
            arbiters: Children::new(policy),
            open: BTreeSet::new(),
        }
    }

    /// Returns those of `sessions` that now allow their statements to start but did not before, or the reverse.
    fn opened_or_closed(&mut self, sessions: Vec<SessionId>) -> Vec<SessionId> {
        let open = self.registry.are_open(&sessions);
        let mut changed = Vec::new();
        for (session, open) in sessions.into_iter().zip(open) {
            if open && self.open.insert(session.clone()) || !open && self.open.remove(&session) {
                changed.push(session);
            }
        }
        changed
    }
}
