//! Sends one replica of a result to another node, by reading the owner's file while it grows.
//!
//! **Invariant:** all bytes are read from the file, so a slow replica needs no memory. If the other node does not answer
//! within the timeout, the replica is lost and the task ends.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::peer::store_result_request::Kind;
use libra_proto::peer::{AppendReplica, OpenReplica, ReplicaLength, StoreResultRequest};
use libra_proto::trace::TraceContext;
use libra_proto::types::{Epoch, JobId, NodeId};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use xxhash_rust::xxh3::Xxh3;

use crate::peer::{PeerError, Peers, next_within};
use crate::read::prefix_hash;
use crate::store::disk::Disk;
use crate::store::growth::read_whole;

/// Maximum number of bytes in one message.
const CHUNK_BYTES: u64 = 256 << 10;
/// Number of sent bytes after which the other node is asked to sync its file to disk.
const FLUSH_AFTER_BYTES: u64 = 1 << 20;
/// Number of bytes per second that every node can read and hash. Timeouts are calculated with this speed.
const MIN_HASHED_BYTES_PER_SECOND: u64 = 64 << 20;

/// How much of the owner's file the replica should contain.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Goal {
    /// Number of bytes in the owner's file.
    pub(super) written: u64,
    /// The owner waits until this many bytes are durable in the replica.
    pub(super) flush: u64,
}

/// The current state of a replica.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ReplicaState {
    /// Number of durable bytes, up to the end of a complete record.
    pub(super) durable: u64,
    /// XXH3-64 hash of the durable bytes. 0 = unknown.
    pub(super) hash: u64,
    /// Why the replica was given up. `None` = the replica is still active.
    pub(super) lost: Option<String>,
    /// Whether the replica was given up because of a newer epoch.
    pub(super) superseded: bool,
}

/// The file to replicate, and the node that receives it.
#[derive(Clone)]
pub(super) struct ReplicationTask {
    pub(super) peers: Peers,
    pub(super) node: NodeId,
    pub(super) job: JobId,
    pub(super) epoch: Epoch,
    pub(super) file: Arc<File>,
    pub(super) disk: Disk,
    pub(super) trace_parent: Option<TraceContext>,
}

/// Why a replica was given up.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("{0}")]
    Peer(#[from] PeerError),
    #[error("cannot read this node's file: {0}")]
    Io(#[from] io::Error),
    #[error("no answer for {0:?}")]
    Silent(Duration),
    #[error("the other node ended the replication")]
    Ended,
}

/// Sends a replica to another node, and reports its progress in `state`. Ends when the owner's writer is gone or the replica
/// is lost.
pub(super) async fn run(
    task: ReplicationTask,
    goal: watch::Receiver<Goal>,
    state: watch::Sender<ReplicaState>,
) {
    let written = goal.borrow().written;
    let outcome = match Pump::begin(task, written, &state).await {
        Ok(pump) => pump.run(goal, &state).await,
        Err(lost) => Err(lost),
    };
    if let Err(lost) = outcome {
        state.send_modify(|state| {
            state.superseded = lost.is_superseded();
            state.lost = Some(lost.to_string());
        });
    }
}

impl Failure {
    fn is_superseded(&self) -> bool {
        matches!(self, Self::Peer(error) if error.is_superseded())
    }
}

struct Pump {
    task: ReplicationTask,
    requests: mpsc::Sender<StoreResultRequest>,
    responses: Streaming<ReplicaLength>,
    sent: u64,
    /// Hash of all sent bytes.
    hash: Xxh3,
    /// The other node was asked to sync its file to disk up to this byte.
    flush_requested: u64,
    /// Number of sync requests that the other node has not answered yet.
    pending_responses: u64,
    restart: bool,
}

impl Pump {
    async fn begin(
        task: ReplicationTask,
        written: u64,
        state: &watch::Sender<ReplicaState>,
    ) -> Result<Self, Failure> {
        let node = task.node;
        // The other node reads its whole replica before it answers, so the timeout depends on the length.
        let limit = task.peers.replication_timeout()
            + Duration::from_secs(written / MIN_HASHED_BYTES_PER_SECOND);
        let (requests, receiver) = mpsc::channel(1);
        let open = Kind::Open(OpenReplica {
            call: task.peers.peer_identity().call(node),
            job: task.job.0,
            epoch: task.epoch.0,
        });
        let open = StoreResultRequest { kind: Some(open) };
        requests.send(open).await.map_err(|_| Failure::Ended)?;
        let stream = ReceiverStream::new(receiver);
        let (peers, parent) = (&task.peers, task.trace_parent.as_ref());
        let mut responses = peers.store_result(node, limit, parent, stream).await?;
        let first = next_within(node, limit, &mut responses).await?;
        let there = first.ok_or(Failure::Ended)?;
        let file = Arc::clone(&task.file);
        let same = move || -> io::Result<_> {
            if there.length > file.metadata()?.len() {
                return Ok(None);
            }
            let hash = prefix_hash(&file, there.length)?;
            Ok((hash.digest() == there.hash).then_some(hash))
        };
        let same = task.disk.run(same).await??;
        let restart = same.is_none() && there.length > 0;
        let sent = if same.is_some() { there.length } else { 0 };
        let hash = same.unwrap_or_else(Xxh3::new);
        if sent > 0 {
            set_durable(state, sent, there.hash);
        }
        Ok(Self {
            task,
            requests,
            responses,
            sent,
            hash,
            flush_requested: sent,
            pending_responses: 0,
            restart,
        })
    }

    async fn run(
        mut self,
        mut goal: watch::Receiver<Goal>,
        state: &watch::Sender<ReplicaState>,
    ) -> Result<(), Failure> {
        let timeout = self.task.peers.replication_timeout();
        let mut due: Option<Instant> = None;
        loop {
            let now = *goal.borrow_and_update();
            let more = self.sent < now.written || self.flush_requested < now.flush;
            let owes = more || self.pending_responses > 0;
            due = owes.then(|| due.unwrap_or_else(|| Instant::now() + timeout));
            let late = due.unwrap_or_else(Instant::now);
            tokio::select! {
                biased;
                response = self.responses.message() => {
                    let node = self.task.node;
                    let response = response.map_err(|status| PeerError::failed(node, status))?;
                    let response = response.ok_or(Failure::Ended)?;
                    set_durable(state, response.length, response.hash);
                    self.pending_responses = self.pending_responses.saturating_sub(1);
                    due = None;
                }
                changed = goal.changed() => if changed.is_err() { return Ok(()) },
                () = sleep_until(late), if due.is_some() => return Err(Failure::Silent(timeout)),
                permit = self.requests.clone().reserve_owned(), if more => {
                    // If there is no permit to send a message, the connection has ended. Then the stream of responses
                    // returns the error.
                    if let Ok(permit) = permit {
                        let append = self.next(now).await?;
                        permit.send(StoreResultRequest { kind: Some(Kind::Append(append)) });
                    }
                }
            }
        }
    }

    /// Reads the next bytes of the owner's file, and returns the message that sends them.
    async fn next(&mut self, goal: Goal) -> Result<AppendReplica, Failure> {
        let length = goal.written.saturating_sub(self.sent).min(CHUNK_BYTES);
        let (file, at) = (Arc::clone(&self.task.file), self.sent);
        let read = move || read_whole(&file, at, length as usize);
        let data = self.task.disk.run(read).await??;
        let hash = self.hash.digest();
        self.hash.update(&data);
        self.sent += length;
        let wanted = self.sent >= goal.flush && self.flush_requested < goal.flush;
        let flush = wanted || self.sent - self.flush_requested >= FLUSH_AFTER_BYTES;
        if flush {
            self.flush_requested = self.sent;
            self.pending_responses += 1;
        }
        Ok(AppendReplica {
            offset: at,
            hash,
            data: data.into(),
            flush,
            restart: std::mem::take(&mut self.restart),
        })
    }
}

fn set_durable(state: &watch::Sender<ReplicaState>, durable: u64, hash: u64) {
    state.send_modify(|state| {
        (state.durable, state.hash) = (durable, hash);
    });
}
