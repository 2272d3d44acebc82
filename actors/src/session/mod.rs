//! The actor of one session that this node owns. It manages the connection to Spark and the Spark session, and
//! runs the statements that are `running` in the registry under the session's epoch.
//!
//! The actor is a reconciler: after each change, it reads the registry and adjusts what it does. After a crash,
//! it is rebuilt from the registry.
//!
//! **Invariant:** only the registry says what should run. The actor acts only while the registry names this
//! node and this epoch, and while this node holds its lease.

mod analyses;
mod begun;
mod conf;
mod connection;
mod handler;
mod message;
mod state;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use libra_proto::types::{Epoch, SessionId};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio_util::task::TaskTracker;

use crate::spark::{ClientOptions, ServerAddress};
use crate::statement::Ports;

pub use begun::SentStatements;
pub use conf::{DefaultConf, Plugin, Plugins};
pub(crate) use message::Message;
use state::State;

/// Finds the address of the Spark server with this name. An error says why this node cannot use the server. `None` means that the
/// session has no server that accepts calls. When it gets one, its record in the registry changes.
pub type FindServer = Arc<dyn Fn(&str) -> Result<Option<Arc<ServerAddress>>, String> + Send + Sync>;

pub(crate) struct SessionActor;

#[derive(Clone)]
pub(crate) struct Arguments {
    pub(crate) id: SessionId,
    pub(crate) epoch: Epoch,
    pub(crate) address: Arc<ServerAddress>,
    pub(crate) find_server: FindServer,
    pub(crate) client: ClientOptions,
    pub(crate) conf: Arc<DefaultConf>,
    pub(crate) ports: Ports,
    /// Tracks all tasks of the actor. A replacement starts only after they have finished.
    pub(crate) tasks: Arc<TaskTracker>,
    /// Whether a [`Message::Reconcile`] is in the mailbox.
    pub(crate) reconcile_pending: Arc<AtomicBool>,
}

impl Actor for SessionActor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let mut state = State::new(arguments);
        let _ = myself.cast(Message::Reconcile);
        connection::start(&mut state, &myself);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        handler::handle(&myself, message, state);
        Ok(())
    }
}
