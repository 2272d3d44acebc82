//! The actor of one pool on one server. It keeps the pool's queue in order. When the arbiter asks, it returns
//! the statements that it would start next.
//!
//! Messages contain only ids of statements. The actor reads the statements themselves from the registry. After a
//! crash, it reads all of them again.
//!
//! **Invariant:** a pool actor proposes no commands. Only the arbiter assigns slots.

use std::sync::Arc;

use libra_proto::types::{JobId, QueueId, SessionId};
use ractor::{Actor, ActorProcessingErr, ActorRef};

use crate::failpoint;
use crate::fair::model::SchedulingOrder;
use crate::fair::queue::Queue;
use crate::ports::RegistryPort;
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

pub(crate) struct State {
    queue_id: QueueId,
    registry: Arc<dyn RegistryPort>,
    queue: Queue,
}

impl State {
    /// Rebuilds the queue from the registry.
    fn reread(&mut self) {
        self.queue = Queue::of(&self.registry.backlog(&self.queue_id));
    }
}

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
        let Arguments { queue_id, registry } = arguments;
        let queue = Queue::of(&registry.backlog(&queue_id));
        Ok(State {
            queue_id,
            registry,
            queue,
        })
    }

    async fn handle(
        &self,
        _me: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        failpoint::hit("pool-actor-panic");
        match message {
            Message::Changed {
                jobs,
                sessions,
                handled,
            } => {
                apply_changes(&jobs, &sessions, state);
                drop(handled);
            }
            Message::Reread(handled) => {
                state.reread();
                drop(handled);
            }
            Message::GetCandidates(request) => answer(&request, state),
        }
        Ok(())
    }
}

fn apply_changes(jobs: &[JobId], sessions: &[SessionId], state: &mut State) {
    let entries = state.registry.queue_entries(jobs);
    for (job, entry) in jobs.iter().zip(entries) {
        match entry {
            Some(entry) => state.queue.put(&entry),
            None => state.queue.forget(*job),
        }
    }
    if !sessions.is_empty() {
        let open = state.registry.are_open(sessions);
        for (session, open) in sessions.iter().zip(open) {
            state.queue.set_open(session, open);
        }
    }
}

fn answer(request: &CandidateRequest, state: &mut State) {
    let mut candidates = state.queue.head(request.order, request.max);
    if candidates.len() < request.max as usize {
        // The registry has more startable statements than this queue has. So an update is late or was lost.
        state.reread();
        candidates = state.queue.head(request.order, request.max);
    }
    // This fails if the arbiter has stopped. Then this actor stops too, because the arbiter is its supervisor.
    let _ = request.arbiter.cast(arbiter::Message::Offered {
        round: request.round,
        pool: state.queue_id.pool.clone(),
        candidates,
    });
}
