//! The arbiter of one endpoint. It is the only actor that assigns the endpoint's slots.
//!
//! After a change in the registry, the arbiter reads the number of free slots and requests candidates from the
//! pool actors, which are its children. It selects statements by the rules of [`crate::fair`], and commits the
//! assignments in one batch.
//!
//! **Invariant:** the arbiter stores neither a queue nor the number of slots, and at most one batch of assignments is
//! pending. After each batch, whatever its outcome, the pools read the statements of the batch again before the
//! next round.

mod handler;
mod message;
mod pool;
mod round;
mod state;

use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};

use crate::leader::LeaderHandle;
use crate::restart::RestartPolicy;

pub(crate) use message::{Changes, Message};
pub use round::{Assignments, Round};
use state::State;

pub(crate) struct Arbiter;

pub(crate) struct Arguments {
    pub(crate) endpoint: String,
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
