//! The actor of one pool on one endpoint. It keeps the pool's queue in order. When the arbiter asks, it returns
//! the statements that it would start next.
//!
//! Messages contain only ids of statements. The actor reads the statements themselves from the registry. After a
//! crash, it reads all of them again.
//!
//! **Invariant:** a pool actor proposes no commands. Only the arbiter assigns slots.

mod handler;
mod message;
mod state;

use std::sync::Arc;

use libra_proto::types::QueueId;
use ractor::{Actor, ActorProcessingErr, ActorRef};

use crate::ports::RegistryPort;

pub(crate) use message::{CandidateRequest, Message};
use state::State;

pub(crate) struct PoolActor;

pub(crate) struct Arguments {
    pub(crate) queue_id: QueueId,
    pub(crate) registry: Arc<dyn RegistryPort>,
}

impl Actor for PoolActor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        _me: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        Ok(State::read(arguments))
    }

    async fn handle(
        &self,
        _me: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        handler::handle(message, state);
        Ok(())
    }
}
