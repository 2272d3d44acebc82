//! Lets readers follow a result while it is written.
//!
//! After each response, the writer publishes the new state of the result ([`Growth`]). Readers then get the new
//! records in segments.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use libra_proto::types::{Epoch, JobId};
use parking_lot::Mutex;
use rustix::buffer::spare_capacity;
use rustix::io::{pread, retry_on_intr};
use tokio::sync::watch;
use xxhash_rust::xxh3::Xxh3;

use super::format::{HEAD_LEN, HEADER_LEN, Head};
use super::reader::TailGrowth;

/// Maximum length of a segment in bytes. A single record may be longer.
const MAX_PIECE_BYTES: u64 = 1 << 20;

/// Bytes of a result file, with their position in the file.
type Part = (u64, Bytes);

/// The current state of a result that is being written.
#[derive(Debug, Clone, Default)]
pub(crate) struct Growth {
    pub epoch: u64,
    /// Position in the file of the end of the last record.
    pub end: u64,
    /// Number of valid rows so far.
    pub rows: u64,
    pub schema: Bytes,
    pub newest: NewestRecords,
    /// The state of the rows beyond the size limit. `None` = the limit was not reached.
    pub(crate) tail: Option<TailGrowth>,
}

/// The newest records of a result that is being written. Readers get them from memory instead of the file.
#[derive(Debug, Clone, Default)]
pub(crate) struct NewestRecords(Arc<Mutex<Records>>);

#[derive(Debug, Default)]
struct Records {
    /// The result's file. It has all bytes that are no longer in `parts`. `None` while the whole result is in memory.
    file: Option<Arc<File>>,
    /// The newest records. Each record has one part, or two if it has a payload.
    parts: VecDeque<Part>,
}

impl NewestRecords {
    pub(crate) fn set_file(&self, file: &Arc<File>) {
        self.0.lock().file = Some(Arc::clone(file));
    }

    pub(crate) fn push(&self, at: u64, bytes: Bytes) {
        if !bytes.is_empty() {
            self.0.lock().parts.push_back((at, bytes));
        }
    }

    /// Removes the parts before position `at` from memory. These parts must already be in the file, or the client must
    /// have received them.
    pub(crate) fn drop_before(&self, at: u64) {
        let mut records = self.0.lock();
        let gone = records.parts.partition_point(|(from, _)| *from < at);
        records.parts.drain(..gone);
    }

    /// All parts between the positions `from` and `to`. Empty if no part starts at `from`.
    pub(crate) fn parts(&self, from: u64, to: u64) -> Vec<Part> {
        let records = self.0.lock();
        let first = records.parts.partition_point(|(at, _)| *at < from);
        let parts = records.parts.range(first..);
        let parts: Vec<Part> = parts.take_while(|(at, _)| *at < to).cloned().collect();
        if parts.first().is_some_and(|(at, _)| *at != from) {
            return Vec::new();
        }
        parts
    }

    /// Reads at least one and at most `max` bytes, starting at position `at`.
    fn read(&self, at: u64, max: u64) -> io::Result<Bytes> {
        let (file, max) = {
            let records = self.0.lock();
            let after = records.parts.partition_point(|(from, _)| *from <= at);
            if let Some(last) = after.checked_sub(1)
                && let Some((from, bytes)) = records.parts.get(last)
            {
                let begin = usize::try_from(at - from).map_err(io::Error::other)?;
                let rest = bytes.get(begin..).filter(|rest| !rest.is_empty());
                let rest = rest.ok_or(io::ErrorKind::UnexpectedEof)?;
                let end = begin + usize::try_from(max).map_or(rest.len(), |it| it.min(rest.len()));
                return Ok(bytes.slice(begin..end));
            }
            let in_file = records.parts.front().map_or(max, |(from, _)| from - at);
            (records.file.clone(), max.min(in_file))
        };
        let length = usize::try_from(max).map_err(io::Error::other)?;
        let file = file.ok_or(io::ErrorKind::NotFound)?;
        read_whole(&file, at, length).map(Bytes::from)
    }
}

impl Growth {
    /// The records after position `from`, if they are in memory.
    pub(crate) fn newest_piece(&self, from: u64) -> Option<Segment> {
        let parts = self.newest.parts(from, self.end);
        (!parts.is_empty()).then(|| self.piece_of(parts))
    }

    /// The records beyond the size limit that start at position `from`. `None` if there are none yet.
    pub(crate) fn tail_piece(&self, from: u64) -> Option<Segment> {
        let tail = self.tail.as_ref()?;
        let parts = self.newest.parts(from, tail.end);
        let piece = (!parts.is_empty()).then(|| self.piece_of(parts))?;
        Some(Segment {
            is_last: tail.is_whole && from + piece.byte_len() >= tail.end,
            rows: u64::MAX,
            ..piece
        })
    }

    /// Reads complete records after position `from`, from memory or from the file.
    pub(crate) fn segment(&self, from: u64) -> io::Result<Segment> {
        if let Some(segment) = self.newest_piece(from) {
            return Ok(segment);
        }
        let max = MAX_PIECE_BYTES.min(self.end - from);
        let mut bytes = self.newest.read(from, max)?;
        let mut whole = 0;
        while let Some(head) = bytes
            .get(whole..)
            .and_then(|rest| rest.first_chunk::<HEAD_LEN>())
        {
            let head = Head::parse(head).ok_or(io::ErrorKind::InvalidData)?;
            let length = head.record_len();
            let next = whole + usize::try_from(length).map_err(io::Error::other)?;
            if next > bytes.len() {
                if whole == 0 {
                    bytes = self.newest.read(from, length)?;
                    whole = next;
                }
                break;
            }
            whole = next;
        }
        bytes.truncate(whole);
        Ok(self.piece_of(vec![(from, bytes)]))
    }

    fn piece_of(&self, parts: Vec<Part>) -> Segment {
        Segment {
            epoch: Epoch(self.epoch),
            parts,
            rows: self.rows,
            schema: self.schema.clone(),
            is_last: false,
        }
    }

    /// XXH3-64 hash of all records before position `end`.
    pub(crate) fn hash(&self, end: u64) -> io::Result<u64> {
        hash_of_records(end, |at, max| self.newest.read(at, max))
    }
}

/// Some complete records of a result that is being written.
#[derive(Debug, Clone)]
pub struct Segment {
    pub epoch: Epoch,
    pub parts: Vec<Part>,
    /// Number of valid rows in the result so far. The last record may have more rows, which are ignored.
    pub rows: u64,
    /// The encoded schema. Empty until Spark has sent it.
    pub schema: Bytes,
    /// Whether this is the last segment. Only set for a client that also reads the rows beyond the size limit.
    pub is_last: bool,
}

impl Segment {
    pub fn byte_len(&self) -> u64 {
        self.parts.iter().map(|(_, part)| part.len() as u64).sum()
    }

    /// Reads `length` bytes at position `at`. The bytes must be the head, the id or the payload of a record. `None` if
    /// the segment does not contain them.
    pub fn read(&self, at: u64, length: usize) -> Option<Bytes> {
        if length == 0 {
            return Some(Bytes::new());
        }
        let after = self.parts.partition_point(|(from, _)| *from <= at);
        let (from, part) = self.parts.get(after.checked_sub(1)?)?;
        let begin = usize::try_from(at - from).ok()?;
        let end = begin.checked_add(length)?;
        (end <= part.len()).then(|| part.slice(begin..end))
    }
}

/// The results that are being written on this node.
#[derive(Debug, Default)]
pub(crate) struct GrowingResults {
    results: Mutex<HashMap<JobId, Arc<watch::Sender<Growth>>>>,
    /// Signals that a new result was started.
    begun: watch::Sender<()>,
}

impl GrowingResults {
    /// Registers a result that this node starts to write. The writer publishes the result's state with the returned
    /// sender.
    pub(crate) fn begin(&self, job: JobId) -> Arc<watch::Sender<Growth>> {
        let growth = Arc::new(watch::Sender::default());
        self.results.lock().insert(job, Arc::clone(&growth));
        self.begun.send_replace(());
        growth
    }

    /// Removes a result, unless another writer has registered it again.
    pub(crate) fn end(&self, job: JobId, growth: &Arc<watch::Sender<Growth>>) {
        let mut results = self.results.lock();
        if results.get(&job).is_some_and(|it| Arc::ptr_eq(it, growth)) {
            results.remove(&job);
        }
    }

    /// Waits until this node writes the result. Returns a receiver for the result's state.
    pub(crate) async fn watch(&self, job: JobId) -> watch::Receiver<Growth> {
        let mut begun = self.begun.subscribe();
        loop {
            if let Some(sender) = self.results.lock().get(&job) {
                return sender.subscribe();
            }
            // `changed` does not fail, because the sender lives as long as `self`.
            let _ = begun.changed().await;
        }
    }
}

/// XXH3-64 hash of all records before position `end`.
pub(crate) fn hash_of_records<E>(
    end: u64,
    mut read: impl FnMut(u64, u64) -> Result<Bytes, E>,
) -> Result<u64, E> {
    let (mut hash, mut at) = (Xxh3::new(), HEADER_LEN);
    while at < end {
        let bytes = read(at, MAX_PIECE_BYTES.min(end - at))?;
        at += bytes.len() as u64;
        hash.update(&bytes);
    }
    Ok(hash.digest())
}

/// Reads exactly `length` bytes of a file, starting at position `at`.
pub(crate) fn read_whole(file: &File, at: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() < length {
        let from = at + bytes.len() as u64;
        // Reads into uninitialized memory. This may read more than `length` bytes, because the capacity may be larger.
        if retry_on_intr(|| pread(file, spare_capacity(&mut bytes), from))? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    bytes.truncate(length);
    Ok(bytes)
}
