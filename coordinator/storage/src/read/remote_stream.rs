//! A stream with which a reader gets a file from another node.
//!
//! **Invariant:** one message is in memory. Further messages wait on the other node, or in the flow-control window of
//! the stream.

use bytes::Bytes;
use libra_proto::peer::ReadResultResponse;
use libra_proto::types::NodeId;
use tonic::Streaming;

use crate::peer::{PeerError, Peers};

/// Maximum number of bytes that are skipped by reading and discarding them. To skip more, a new stream is opened. For
/// fewer bytes, a new stream would not be faster, because this many bytes may already be on their way.
const MAX_SKIPPED_BYTES: u64 = 512 << 10;

/// A stream with the bytes of a file on another node, and the position in the file.
#[derive(Debug, Default)]
pub(super) struct RemoteStream {
    /// Selects the replica from which to read. Increased after each failure, which selects the next replica.
    pub(super) turn: usize,
    /// Position in the file of the first byte of `chunk`.
    at: u64,
    chunk: Bytes,
    stream: Option<(NodeId, Streaming<ReadResultResponse>)>,
}

impl RemoteStream {
    /// Moves to a position in the file. Keeps the open stream if the position is not far ahead.
    pub(super) fn seek(&mut self, at: u64) {
        let near = at >= self.at && at - self.at <= MAX_SKIPPED_BYTES + self.chunk.len() as u64;
        if !near {
            self.stream = None;
        }
        if !near || self.stream.is_none() {
            let ahead = at
                .checked_sub(self.at)
                .and_then(|skip| usize::try_from(skip).ok());
            match ahead.filter(|ahead| *ahead <= self.chunk.len()) {
                Some(ahead) => drop(self.chunk.split_to(ahead)),
                None => self.chunk = Bytes::new(),
            }
            self.at = at;
        }
    }

    /// Removes and returns at most `max` of the received bytes, starting at position `at`. Empty if the next message
    /// must be received first.
    pub(super) fn take(&mut self, at: u64, max: usize) -> Bytes {
        let skipped = usize::try_from(at - self.at)
            .map_or(self.chunk.len(), |skip| skip.min(self.chunk.len()));
        drop(self.chunk.split_to(skipped));
        let taken = self.chunk.split_to(max.min(self.chunk.len()));
        self.at += (skipped + taken.len()) as u64;
        taken
    }

    /// Whether a stream is open.
    pub(super) fn is_open(&self) -> bool {
        self.stream.is_some()
    }

    /// Position in the file of the next byte to receive.
    pub(super) fn next_at(&self) -> u64 {
        self.at + self.chunk.len() as u64
    }

    pub(super) fn open(&mut self, node: NodeId, stream: Streaming<ReadResultResponse>) {
        self.stream = Some((node, stream));
    }

    /// Closes the stream, and selects the next replica.
    pub(super) fn switch_replica(&mut self) {
        self.stream = None;
        self.turn += 1;
    }

    /// Receives the next message. Only call this when [`Self::take`] has returned all received bytes, because the
    /// message replaces them.
    pub(super) async fn receive(&mut self, peers: &Peers) -> Result<(), PeerError> {
        let Some((node, stream)) = &mut self.stream else {
            return Ok(());
        };
        let node = *node;
        let limit = peers.response_timeout();
        let next = crate::peer::next_within(node, limit, stream).await?;
        let ended = PeerError::InvalidResponse {
            node,
            what: "with fewer bytes than it was asked for",
        };
        self.chunk = next.filter(|next| !next.data.is_empty()).ok_or(ended)?.data;
        Ok(())
    }
}
