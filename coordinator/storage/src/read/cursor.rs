//! Reads the stored batches of a result one after the other, starting at any row.
//!
//! **Invariant:** only one batch is read at a time. The checksum of a batch is checked before the batch is used.

use std::sync::Arc;

use bytes::Bytes;

use super::remote_stream::RemoteStream;
use super::{ReadError, Sealed, Source};
use crate::store::format::{self, HEAD_LEN, HEADER_LEN, Head, Kind};

/// A stored batch.
pub(super) struct StoredBatch {
    /// Index of the batch's first row in the result.
    pub(super) first: u64,
    /// Number of stored rows.
    pub(super) rows: u64,
    /// Number of valid rows. Smaller than `rows` if the batch was cut at a limit.
    pub(super) valid_rows: u64,
    /// The batch, as an Arrow IPC stream.
    pub(super) data: Bytes,
}

/// A position in a result, from which the next batch is read.
pub(super) struct Cursor {
    sealed: Arc<Sealed>,
    at: u64,
    remote_stream: RemoteStream,
    /// If Spark has sent the current batch in pieces: the pieces that were read so far.
    pieces: Vec<u8>,
}

impl Cursor {
    /// Returns a cursor at the first batch.
    pub(super) fn start(sealed: &Arc<Sealed>) -> Self {
        Self {
            sealed: Arc::clone(sealed),
            at: HEADER_LEN,
            remote_stream: RemoteStream::default(),
            pieces: Vec::new(),
        }
    }

    /// Returns a cursor at the batch with this row, or shortly before it.
    pub(super) fn near(sealed: &Arc<Sealed>, row: u64) -> Self {
        Self {
            at: sealed.index.seek(row).unwrap_or(HEADER_LEN),
            ..Self::start(sealed)
        }
    }

    /// Continues at the same position in `sealed`. `sealed` holds the next records of this result, or the whole result.
    pub(super) fn continue_in(&mut self, sealed: &Arc<Sealed>) {
        self.sealed = Arc::clone(sealed);
        self.remote_stream = RemoteStream::default();
    }

    /// The length of the pieces of an incomplete batch.
    pub(super) fn buffered_bytes(&self) -> u64 {
        self.pieces.len() as u64
    }

    pub(super) fn sealed(&self) -> &Arc<Sealed> {
        &self.sealed
    }

    /// The next batch, which may have no rows. `None` at the end of the result.
    pub(super) fn next(&mut self) -> Result<Option<StoredBatch>, ReadError> {
        self.next_where(|_| true)
    }

    /// The next batch that contains `row` or a later row. `None` if there is none.
    pub(super) fn next_from(&mut self, row: u64) -> Result<Option<StoredBatch>, ReadError> {
        self.next_where(|head| head.rows > 0 && head.start.saturating_add(head.rows) > row)
    }

    fn next_where(
        &mut self,
        wanted: impl Fn(&Head) -> bool,
    ) -> Result<Option<StoredBatch>, ReadError> {
        while self.at < self.sealed.end {
            match self.record(self.at, &wanted) {
                Ok((length, None)) => self.at += length,
                Ok((length, stored)) => {
                    self.at += length;
                    return Ok(stored);
                }
                // The node that has sent the damaged record is now excluded. Try again with the next node.
                Err(ReadError::Damaged { .. }) if self.exclude_replica() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Reads the record at position `at`. Returns the record's length and a batch. The batch is `None` in three cases:
    /// the record does not complete a batch, `wanted` refuses the batch, or all rows of the batch are beyond the limit
    /// at which the result was cut.
    fn record(
        &mut self,
        at: u64,
        wanted: impl Fn(&Head) -> bool,
    ) -> Result<(u64, Option<StoredBatch>), ReadError> {
        let (bytes, head) = self.head(at)?;
        let valid_rows = self.sealed.rows.saturating_sub(head.start).min(head.rows);
        // Pieces are always read: while a result grows, a batch has no valid rows until its last piece arrives.
        let counts = valid_rows > 0 || head.rows == 0 || head.kind == Kind::Chunk;
        let is_data = matches!(head.kind, Kind::Batch | Kind::Chunk);
        if !is_data || !counts || !wanted(&head) {
            return Ok((head.record_len(), None));
        }
        let payload = self.payload(at, &bytes, &head)?;
        if head.kind == Kind::Chunk {
            self.pieces.extend_from_slice(&payload);
            return Ok((head.record_len(), None));
        }
        let data = if self.pieces.is_empty() {
            payload
        } else {
            self.pieces.extend_from_slice(&payload);
            std::mem::take(&mut self.pieces).into()
        };
        let stored = StoredBatch {
            first: head.start,
            rows: head.rows,
            valid_rows,
            data,
        };
        Ok((head.record_len(), Some(stored)))
    }

    /// Switches to another node, because the current one has sent damaged data. Returns false if no node is left.
    fn exclude_replica(&mut self) -> bool {
        match &self.sealed.source {
            Source::Remote(remote) => remote.exclude_replica(&mut self.remote_stream),
            Source::File(_) | Source::Memory(_) | Source::Segment(_) => false,
        }
    }

    fn head(&mut self, at: u64) -> Result<([u8; HEAD_LEN], Head), ReadError> {
        let bytes = self.read(at, HEAD_LEN)?;
        bytes
            .first_chunk()
            .and_then(|bytes| Some((*bytes, Head::parse(bytes)?)))
            .filter(|(_, head)| head.record_len() <= self.sealed.end - at)
            .ok_or_else(|| self.bad_record(at))
    }

    fn payload(
        &mut self,
        at: u64,
        bytes: &[u8; HEAD_LEN],
        head: &Head,
    ) -> Result<Bytes, ReadError> {
        let length = usize::try_from(head.payload_len).map_err(|_| self.bad_record(at))?;
        let id = self.read(at + HEAD_LEN as u64, head.id_len)?;
        let payload = self.read(at + head.payload_at(), length)?;
        let mut sum = format::checksum(bytes);
        sum.update(&id);
        sum.update(&payload);
        if sum.finalize() != head.crc {
            return Err(self.bad_record(at));
        }
        Ok(payload)
    }

    fn read(&mut self, at: u64, length: usize) -> Result<Bytes, ReadError> {
        let read = self.sealed.source.read(&mut self.remote_stream, at, length);
        let counters = &self.sealed.counters;
        let from = match &self.sealed.source {
            Source::File(_) => &counters.disk,
            Source::Memory(_) | Source::Segment(_) => &counters.memory,
            Source::Remote(_) => &counters.node,
        };
        from.inc_by(length as u64);
        read.map_err(|error| self.sealed.io(error))
    }

    fn bad_record(&self, at: u64) -> ReadError {
        let cause = format!("the record at byte {at} does not match its checksum");
        self.sealed.damaged(cause)
    }
}
