//! Replicates a result file, or its first part, from another node to this one.
//!
//! **Invariant:** the file gets its final name only after all bytes have arrived, match the requested hash, and are
//! durable. Less than 2 MiB are in memory.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use libra_proto::peer::{FileId, ReadResultRequest, ReadResultResponse};
use libra_proto::registry::Replica;
use libra_proto::types::{Epoch, JobId, NodeId};
use thiserror::Error;
use tonic::Streaming;
use xxhash_rust::xxh3::Xxh3;

use crate::peer::{PeerError, next_within};
use crate::read::{OutgoingFile, ReadError, open_timeout};
use crate::store::format::{self, HEADER_LEN};
use crate::store::{ResultStore, names};

/// A result file could not be replicated.
#[derive(Debug, Error)]
pub enum ReplicationError {
    /// The store is not connected to other nodes.
    #[error("there is no other node")]
    Alone,
    /// The other node does not answer, or does not have the file.
    #[error("cannot get the file from the other node")]
    Peer(#[from] PeerError),
    /// This node's own file cannot be read.
    #[error("the file cannot be read")]
    Read(#[from] ReadError),
    /// The received bytes do not match the requested file.
    #[error("received {length} bytes with the wrong hash {hash:016x}")]
    Other {
        /// Number of received bytes.
        length: u64,
        /// XXH3-64 hash of the received bytes.
        hash: u64,
    },
    #[error("the replica cannot be stored")]
    Io(#[from] io::Error),
}

/// The node from which the bytes of a replicated file come.
enum Source {
    Here(OutgoingFile),
    There(NodeId, Streaming<ReadResultResponse>),
}

/// A file that is being received. It has a temporary name until it is complete.
struct IncomingFile {
    part: PathBuf,
    file: File,
    /// Hash of the received bytes.
    hash: Xxh3,
    received: u64,
    header: Vec<u8>,
}

impl ResultStore {
    /// Replicates a sealed result from another node to this one. Does nothing if this node already
    /// has the result.
    ///
    /// # Errors
    /// When the other node does not return the file, or the disk fails.
    ///
    /// # Cancel safety
    /// May be dropped at any time. Then nothing is stored, and the next call starts from the beginning.
    pub(crate) async fn replicate_result(
        &self,
        file: FileId,
        from: NodeId,
    ) -> Result<Replica, ReplicationError> {
        if !self.is_here(file).await {
            self.fetch(file, Some(from), Epoch(file.epoch), false)
                .await?;
        }
        Ok(self.replica())
    }

    /// Replicates `file` from the node `from` (`None` = from this node's own disk) to this node's file for `epoch`.
    /// `prefix` = the source file is longer, and only its first part is replicated.
    pub(super) async fn fetch(
        &self,
        file: FileId,
        from: Option<NodeId>,
        epoch: Epoch,
        prefix: bool,
    ) -> Result<(), ReplicationError> {
        let request = ReadResultRequest {
            file: Some(file),
            to: file.length,
            prefix,
            ..ReadResultRequest::default()
        };
        let mut source = match from {
            None => Source::Here(self.serve(file, &request).await?),
            Some(node) => {
                let peers = self.peers().ok_or(ReplicationError::Alone)?;
                let limit = open_timeout(peers, file.length);
                Source::There(node, peers.read_result(node, limit, request).await?)
            }
        };
        let path = self.path(JobId(file.job), epoch);
        let header = format::encode_header(JobId(file.job), epoch);
        let begin = move || IncomingFile::begin(&path, header);
        let mut incoming = self.writes().run(begin).await??;
        while let Some(bytes) = self.next(&mut source).await? {
            let append = move || incoming.append(&bytes).map(|()| incoming);
            incoming = self.writes().run(append).await??;
        }
        let path = self.path(JobId(file.job), epoch);
        let finish = move || incoming.finish(&path, file);
        self.writes().run(finish).await?
    }

    async fn next(&self, source: &mut Source) -> Result<Option<Bytes>, ReplicationError> {
        match source {
            Source::Here(serving) => Ok(serving.next().await?),
            Source::There(node, stream) => {
                let limit = self
                    .peers()
                    .ok_or(ReplicationError::Alone)?
                    .response_timeout();
                let next = next_within(*node, limit, stream).await?;
                Ok(next.map(|next| next.data))
            }
        }
    }
}

impl IncomingFile {
    fn begin(path: &Path, header: Vec<u8>) -> io::Result<Self> {
        let part = names::temporary_path(path);
        let file = names::lock(&part)?.ok_or(io::ErrorKind::ResourceBusy)?;
        file.set_len(0)?;
        Ok(Self {
            part,
            file,
            hash: Xxh3::new(),
            received: 0,
            header,
        })
    }

    /// Writes the next bytes. Replaces the header of the source file with this file's header.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.received == 0 {
            self.file.write_all(&self.header)?;
        }
        self.hash.update(bytes);
        let header_left = HEADER_LEN.saturating_sub(self.received);
        self.received += bytes.len() as u64;
        let skipped = usize::try_from(header_left).unwrap_or(usize::MAX);
        self.file
            .write_all(bytes.get(skipped..).unwrap_or_default())
    }

    fn finish(self, path: &Path, expected: FileId) -> Result<(), ReplicationError> {
        let (length, hash) = (self.received, self.hash.digest());
        if length != expected.length || hash != expected.hash {
            std::fs::remove_file(&self.part)?;
            return Err(ReplicationError::Other { length, hash });
        }
        self.file.sync_data()?;
        std::fs::rename(&self.part, path)?;
        path.parent().map_or(Ok(()), names::sync)?;
        Ok(())
    }
}
