//! Reads a result from other nodes.
//!
//! **Invariant:** a node only sends a file with the requested length and hash. If a node fails, even in the middle,
//! the next replica continues at the same byte. The time to wait for a byte is
//! limited, and does not grow with the number of replicas.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use libra_proto::peer::{FileId, ReadResultRequest};
use libra_proto::registry::ResultManifest;
use libra_proto::types::{JobId, NodeId};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::remote_stream::RemoteStream;
use super::{ReadError, Source};
use crate::peer::{PeerError, Peers, next_within};
use crate::store::ResultStore;
use crate::store::cache::{CachedFile, file_id};
use crate::store::index::Index;

/// Maximum time to wait for the next byte of a file, for all its replicas together.
const NEXT_BYTE_TIMEOUT: Duration = Duration::from_secs(6);
/// Pause before all replicas of a file are asked a second time.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of requests to each replica of a file while no byte arrives.
const MAX_ROUNDS: usize = 2;
/// Number of bytes per second that every replica can hash. A replica hashes the whole file before it sends the first
/// byte, so timeouts are calculated with this speed.
const MIN_HASHED_BYTES_PER_SECOND: u64 = 64 << 20;
/// Files of at most this many bytes are fetched completely when they are opened.
const MAX_WHOLE_FILE_BYTES: u64 = 4 << 10;

/// A sealed file on other nodes.
#[derive(Debug)]
pub(super) struct Remote {
    peers: Peers,
    file: FileId,
    replicas: Vec<NodeId>,
    /// Replicas that sent damaged data.
    damaged: Mutex<BTreeSet<NodeId>>,
    runtime: Handle,
}

/// Timeout for a replica to open a file of this length.
pub(crate) fn open_timeout(peers: &Peers, length: u64) -> Duration {
    peers.response_timeout() + Duration::from_secs(length / MIN_HASHED_BYTES_PER_SECOND)
}

impl ResultStore {
    /// Opens a result on another node. `here` is the error that occurred when this node's own file was opened.
    pub(super) async fn remote_source(
        &self,
        job: JobId,
        manifest: &ResultManifest,
        here: ReadError,
    ) -> Result<(Source, Arc<Index>), ReadError> {
        let Some(peers) = self.peers() else {
            return Err(here);
        };
        let is_gone_here = matches!(here, ReadError::NotHere { .. } | ReadError::Damaged { .. });
        let Some(remote) = remote(peers, job, manifest) else {
            return Err(match is_gone_here {
                true => gone(job, format!("; {here}")),
                false => here,
            });
        };
        if !matches!(here, ReadError::NotHere { .. }) {
            tracing::warn!(error = %here, "result read from another node");
        }
        if let Some(known) = self.cache().get(remote.file) {
            return Ok((Source::Remote(remote), known.index));
        }
        let opened = remote.open().await;
        let (index, whole) = opened.map_err(|no_replica| match here {
            _ if no_replica.is_gone && is_gone_here => gone(job, no_replica.errors),
            ReadError::NotHere { job, .. } => ReadError::NotHere {
                job,
                tried: no_replica.errors,
            },
            other => other,
        })?;
        let known = CachedFile {
            index: Arc::new(index),
            whole,
        };
        self.cache().put(remote.file, known.clone());
        let source = known.whole.map_or(Source::Remote(remote), Source::Memory);
        Ok((source, known.index))
    }
}

/// Finds the other nodes that have the result. `None` if there are none.
fn remote(peers: &Peers, job: JobId, manifest: &ResultManifest) -> Option<Remote> {
    let replicas = peers.other_replicas(&manifest.replicas);
    (!replicas.is_empty()).then(|| Remote {
        peers: peers.clone(),
        file: file_id(job, manifest),
        replicas,
        damaged: Mutex::default(),
        runtime: Handle::current(),
    })
}

fn gone(job: JobId, errors: String) -> ReadError {
    ReadError::Gone { job, tried: errors }
}

/// No replica could return the file.
#[derive(Debug)]
struct NoReplica {
    /// The replicas' errors, each with `; ` before it.
    errors: String,
    /// Whether all replicas answered that they do not have the file.
    is_gone: bool,
}

/// Failed requests since the last received byte.
struct Attempts {
    begun: Instant,
    failed: Vec<(NodeId, PeerError)>,
}

impl Attempts {
    fn begin() -> Self {
        Self {
            begun: Instant::now(),
            failed: Vec::new(),
        }
    }

    fn errors(&self) -> String {
        let mut nodes = BTreeSet::new();
        let latest = self.failed.iter().rev();
        let latest = latest.filter(|(node, _)| nodes.insert(*node));
        latest.map(|(_, error)| format!("; {error}")).collect()
    }
}

impl Remote {
    /// Reads exactly `length` bytes from position `at` on. Never call this on an async thread, because it blocks.
    pub(super) fn read(
        &self,
        remote_stream: &mut RemoteStream,
        at: u64,
        length: usize,
    ) -> io::Result<Vec<u8>> {
        let reading = self.bytes(remote_stream, at, length);
        let read = self.runtime.block_on(reading);
        read.map_err(|no_replica| {
            io::Error::other(format!("no node could return it{}", no_replica.errors))
        })
    }

    /// Excludes the current replica, because it sent damaged data. Returns false if no replica is left.
    pub(super) fn exclude_replica(&self, remote_stream: &mut RemoteStream) -> bool {
        let mut damaged = self.damaged.lock();
        let node = self.replica(remote_stream.turn, &damaged);
        damaged.extend(node);
        tracing::warn!(file = ?self.file, nodes = ?damaged, "damaged bytes of a result received");
        *remote_stream = RemoteStream::default();
        damaged.len() < self.replicas.len()
    }

    fn replica(&self, turn: usize, damaged: &BTreeSet<NodeId>) -> Option<NodeId> {
        let left = self.replicas.iter().filter(|node| !damaged.contains(node));
        let left: Vec<NodeId> = left.copied().collect();
        left.get(turn.checked_rem(left.len())?).copied()
    }

    async fn bytes(
        &self,
        remote_stream: &mut RemoteStream,
        at: u64,
        length: usize,
    ) -> Result<Vec<u8>, NoReplica> {
        let mut bytes = Vec::with_capacity(length);
        let mut attempts = Attempts::begin();
        remote_stream.seek(at);
        loop {
            let taken = remote_stream.take(at + bytes.len() as u64, length - bytes.len());
            bytes.extend_from_slice(&taken);
            if bytes.len() == length {
                return Ok(bytes);
            }
            if taken.is_empty() {
                self.receive_next(remote_stream, &mut attempts).await?;
            } else {
                attempts = Attempts::begin();
            }
        }
    }

    /// Receives the next message from a replica. If this fails, adds the error to `attempts`, and selects the next
    /// replica.
    async fn receive_next(
        &self,
        remote_stream: &mut RemoteStream,
        attempts: &mut Attempts,
    ) -> Result<(), NoReplica> {
        let left = NEXT_BYTE_TIMEOUT.saturating_sub(attempts.begun.elapsed());
        let node = self.next_replica(remote_stream, attempts).await?;
        let step = async {
            if !remote_stream.is_open() {
                let request = self.request(remote_stream.next_at(), self.file.length, false);
                let limit = open_timeout(&self.peers, self.file.length);
                let stream = self.peers.read_result(node, limit, request).await?;
                remote_stream.open(node, stream);
            }
            remote_stream.receive(&self.peers).await
        };
        let limit = left.max(open_timeout(&self.peers, self.file.length));
        let outcome = tokio::time::timeout(limit, step).await;
        let outcome = outcome.unwrap_or(Err(PeerError::TimedOut { node, limit }));
        if let Err(error) = outcome {
            tracing::debug!(%error, "cannot continue to read the result");
            attempts.failed.push((node, error));
            remote_stream.switch_replica();
        }
        Ok(())
    }

    /// Returns the replica to ask next, or an error if all attempts have failed.
    async fn next_replica(
        &self,
        remote_stream: &RemoteStream,
        attempts: &Attempts,
    ) -> Result<NodeId, NoReplica> {
        let failed = attempts.failed.len();
        let not_there = |(_, error): &(NodeId, PeerError)| error.is_not_found();
        let round = self.replicas.len();
        let is_gone = failed >= round && attempts.failed.iter().rev().take(round).all(not_there);
        let no_replica = |is_gone| NoReplica {
            errors: attempts.errors(),
            is_gone,
        };
        if is_gone || failed >= MAX_ROUNDS * round || attempts.begun.elapsed() > NEXT_BYTE_TIMEOUT {
            return Err(no_replica(is_gone));
        }
        if failed == round {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        let damaged = self.damaged.lock();
        self.replica(remote_stream.turn, &damaged)
            .ok_or_else(|| no_replica(false))
    }

    fn request(&self, from: u64, to: u64, with_index: bool) -> ReadResultRequest {
        ReadResultRequest {
            file: Some(self.file),
            from,
            to,
            with_index,
            ..ReadResultRequest::default()
        }
    }

    /// Whether one of the replicas answers that it has the file.
    pub(super) async fn has_replica(&self) -> bool {
        self.open().await.is_ok()
    }

    /// Requests the index of the file from a replica, and also all bytes if the file is small.
    async fn open(&self) -> Result<(Index, Option<Bytes>), NoReplica> {
        let mut attempts = Attempts::begin();
        let mut remote_stream = RemoteStream::default();
        loop {
            let node = self.next_replica(&remote_stream, &attempts).await?;
            match self.open_at(node).await {
                Ok(opened) => return Ok(opened),
                Err(error) => {
                    tracing::debug!(%error, "cannot open the result");
                    attempts.failed.push((node, error));
                    remote_stream.switch_replica();
                }
            }
        }
    }

    async fn open_at(&self, node: NodeId) -> Result<(Index, Option<Bytes>), PeerError> {
        let length = self.file.length;
        let to = if length <= MAX_WHOLE_FILE_BYTES {
            length
        } else {
            0
        };
        let limit = open_timeout(&self.peers, length);
        let request = self.request(0, to, true);
        let mut stream = self.peers.read_result(node, limit, request).await?;
        let (mut index, mut whole) = (None, BytesMut::new());
        let limit = self.peers.response_timeout();
        while let Some(answer) = next_within(node, limit, &mut stream).await? {
            if let Some(marks) = answer.index {
                index = Index::from_marks(&marks.rows, &marks.places, length);
            }
            if whole.len() as u64 + answer.data.len() as u64 > to {
                break;
            }
            whole.extend_from_slice(&answer.data);
        }
        let nonsense = |what| PeerError::InvalidResponse { node, what };
        let index = index.ok_or_else(|| nonsense("without the batch index"))?;
        if to == 0 {
            return Ok((index, None));
        }
        if whole.len() as u64 != length || xxh3_64(&whole) != self.file.hash {
            return Err(nonsense("with another file"));
        }
        Ok((index, Some(whole.freeze())))
    }
}
