//! Appends commands to the leader's log. Commands that arrive together share a log entry, because it costs more to
//! store, send and acknowledge an entry than to apply most commands.
//!
//! **Invariant:** each command is in one log entry at most. If the caller stops waiting before the command is
//! appended, the command is dropped.

use std::sync::Arc;

use futures::future::join_all;
use libra_proto::registry::{Applied, Command};
use openraft::errors::RaftError;
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};

use crate::groups::{MAX_GROUP_COMMANDS, groups};
use crate::store::Raft;
use crate::store::codec::CHUNK_BYTES;
use crate::type_config::{ClientWriteError, Fatal, LogId, Proposal, TypeConfig};

/// Maximum number of commands in the queue. When the queue is full, callers wait.
const MAX_QUEUED_COMMANDS: usize = 1024;
/// Maximum size of the commands in one log entry, in bytes, unless a single command is larger. The log store splits
/// larger entries into chunks of [`CHUNK_BYTES`]. An entry of this size fits into one chunk, together with its log id.
const MAX_ENTRY_BYTES: usize = CHUNK_BYTES - 64;

type WriteError = RaftError<TypeConfig, ClientWriteError>;

struct Waiting {
    command: Arc<Command>,
    answer: oneshot::Sender<Result<(Applied, LogId), WriteError>>,
}

/// Appends commands to the leader's log. Clones share one queue.
#[derive(Debug, Clone)]
pub(crate) struct Writer(mpsc::Sender<Waiting>);

impl Writer {
    /// Returns a writer, and a future that does its work. The caller must run this future.
    pub(crate) fn new(raft: Raft) -> (Self, impl Future<Output = ()>) {
        let (queue, waiting) = mpsc::channel(MAX_QUEUED_COMMANDS);
        (Self(queue), write(raft, waiting))
    }

    /// Appends a command to the log, and waits until this node has applied it.
    pub(super) async fn append(
        &self,
        command: Arc<Command>,
    ) -> Result<(Applied, LogId), WriteError> {
        let (answer, answered) = oneshot::channel();
        // If the queue is closed, `answer` is dropped, and `answered` fails.
        let _ = self.0.send(Waiting { command, answer }).await;
        let stopped = |_| RaftError::Fatal(Fatal::Stopped);
        answered.await.map_err(stopped)?
    }
}

/// Appends all commands that wait. Until these are applied, new commands gather for the next entry.
async fn write(raft: Raft, mut queue: mpsc::Receiver<Waiting>) {
    let mut waiting = Vec::new();
    let mut is_busy = false;
    while queue.recv_many(&mut waiting, MAX_GROUP_COMMANDS).await > 0 {
        if is_busy {
            // Yield, so that other ready tasks can add their commands. On an idle node, that would only wake other
            // threads.
            tokio::task::yield_now().await;
            let room = MAX_GROUP_COMMANDS - waiting.len();
            waiting.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(room));
        }
        let is_shared = waiting.len() > 1;
        let wanted = waiting.drain(..).filter(|it| !it.answer.is_closed());
        let groups = groups(wanted, |it| it.command.encoded_len(), MAX_ENTRY_BYTES);
        join_all(groups.into_iter().map(|group| append(&raft, group))).await;
        is_busy = is_shared || !queue.is_empty();
    }
}

async fn append(raft: &Raft, group: Vec<Waiting>) {
    let commands = group.iter().map(|it| Arc::clone(&it.command)).collect();
    match raft.client_write(Proposal(commands)).await {
        Ok(written) => {
            for (waiting, applied) in group.into_iter().zip(written.data) {
                // The send fails if the caller no longer waits.
                let _ = waiting.answer.send(Ok((applied, written.log_id)));
            }
        }
        Err(error) => {
            for waiting in group {
                let _ = waiting.answer.send(Err(error.clone()));
            }
        }
    }
}
