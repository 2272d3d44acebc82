//! The scheduler assigns the slots of each endpoint to the statements that wait in its pools.
//!
//! It has one child actor for each endpoint, the arbiter. Each arbiter has one child actor for each pool. The
//! scheduler itself only forwards the registry's changes to the arbiters, and restarts them after crashes.
//! [`crate::fair`] contains the scheduling rules; `apply` in the registry checks every assignment.
//!
//! **Invariant:** the actors own no data: each can be rebuilt from the registry at any time. Their commands are
//! valid only in their own term.

pub(crate) mod arbiter;
mod drill;
mod handler;
mod message;
mod state;

use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};

use crate::leader::LeaderHandle;
use crate::restart::RestartPolicy;

pub use arbiter::{Assignments, Round};
pub use drill::StandaloneScheduler;
pub(crate) use message::Message;
use state::State;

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
        match event {
            SupervisionEvent::ActorFailed(cell, error) => {
                handler::lost(&me, state, cell.get_id(), &error.to_string())
            }
            SupervisionEvent::ActorTerminated(cell, _, reason) => {
                handler::lost(&me, state, cell.get_id(), &reason.unwrap_or_default())
            }
            SupervisionEvent::ActorStarted(_) | SupervisionEvent::ProcessGroupChanged(_) => Ok(()),
        }
    }
}
