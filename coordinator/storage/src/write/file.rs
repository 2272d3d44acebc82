//! Writes a result file. All functions may block.
//!
//! Records are buffered and written together. A small result needs only one write, and stays in memory for its first
//! readers. A result that is small enough for the registry has no file.
//!
//! **Invariant:** bytes are only appended, and only an incomplete last record is ever removed. After a failed write or
//! sync, the file accepts no more data.

use std::fs::File;
use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use libra_actors::ports::{AppendOutcome, ResultPart, StoreError, StoredProgress};
use libra_proto::registry::{Replica, ResultManifest};
use libra_proto::types::{Epoch, JobId};
use rustix::io::{pwritev, retry_on_intr};
use xxhash_rust::xxh3::Xxh3;

use super::contents::{self, Contents, Decision};
use crate::ipc;
use crate::store::cache::CachedFile;
use crate::store::format::{self, BadHeader, HEAD_LEN, HEADER_LEN, Head, Kind};
use crate::store::growth::{Growth, NewestRecords};
use crate::store::pages::{Pages, TrackedFile};
use crate::store::scan::{self, Stop};
use crate::store::{Limits, names};

/// Number of written bytes after which a sync starts.
const SYNC_AFTER_BYTES: u64 = 1 << 20;

/// Maximum number of stored bytes that are not durable yet. After a crash, Spark must send these bytes again, but it
/// can repeat only its last 10 MB. Two other things must fit into these 10 MB: the next piece of a batch (2 MiB), and
/// the stream's window (2 MiB). Spark 4.0 does not split batches into pieces, but its batches have at most 2.8 MB.
const MAX_UNSYNCED_BYTES: u64 = 4 << 20;

/// Maximum number of buffered bytes.
const MAX_BUFFERED_BYTES: u64 = 1 << 20;

/// Maximum number of parts in one write call: `IOV_MAX` on Linux.
const MAX_PARTS_PER_WRITE: usize = 1024;

/// Maximum size in bytes of a file that stays in memory for its first readers.
const MAX_BYTES_IN_MEMORY: u64 = 4 << 10;

/// Maximum number of invalid bytes that recovery removes at the end of a file. Spark can send this many bytes again. A
/// longer invalid part is damage, not an unfinished write.
const MAX_REMOVED_TAIL_BYTES: u64 = 10 << 20;

/// The result to write, with its path and limits.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub path: PathBuf,
    pub job: JobId,
    pub epoch: Epoch,
    pub limits: Limits,
    /// Maximum size in bytes of a result that the registry stores instead of a file.
    pub(crate) max_inline_bytes: usize,
    /// Whether a client gets the rows beyond the limits directly.
    pub passes_rest: bool,
    pub pages: Arc<Pages>,
}

impl Target {
    fn io(&self, error: &io::Error) -> StoreError {
        StoreError::io(self.job, error)
    }

    fn damaged(&self, cause: impl Into<String>) -> StoreError {
        StoreError::Damaged {
            job: self.job,
            cause: cause.into(),
        }
    }
}

pub(crate) struct ResultFile {
    /// The open file. `None` while the result is only in memory.
    file: Option<Arc<File>>,
    target: Target,
    contents: Contents,
    hash: Xxh3,
    /// Length of the file in bytes, including buffered records.
    len: u64,
    /// Number of bytes that were written to the file. These are always complete records.
    written: u64,
    /// The buffered records, and those of the last write.
    newest: NewestRecords,
    /// The whole file, if it is small enough to stay in memory.
    whole: Option<Bytes>,
    /// Number of bytes that were added since the last sync began.
    unsynced: u64,
    /// Number of bytes that the running sync makes durable. 0 = no sync is running.
    syncing: u64,
    tracked: TrackedFile,
    /// The summary as it was before the result was cut. Responses that go directly to a client are checked against it.
    uncut: Option<Contents>,
    failed: Option<StoreError>,
}

impl ResultFile {
    /// Opens or creates the file, removes an incomplete record at its end, and makes the rest durable. Also syncs the
    /// file's name now, while Spark is working, so that nobody has to wait for that sync at the end of the result.
    /// `None` if another writer has the file open.
    pub(crate) fn open(target: Target) -> Result<Option<Box<Self>>, StoreError> {
        let Some(file) = lock(&target)? else {
            return Ok(None);
        };
        let mut contents = Contents::default();
        let visit = |record| contents.add_scanned(record);
        let scanned = scan::scan(&file, target.job, target.epoch, visit)
            .map_err(|error| target.io(&error))?;
        if let Some(stop) = &scanned.stop {
            check_unfinished_write(&target, stop, scanned.len - scanned.valid)?;
        }
        let mut opened = Self {
            contents,
            hash: scanned.hash,
            len: scanned.valid,
            written: scanned.valid,
            ..Self::empty(target)
        };
        opened.take_file(file);
        opened.recover(scanned.len)?;
        Ok(Some(Box::new(opened)))
    }

    /// Starts a new result in memory, without a file.
    pub(crate) fn in_memory(target: Target) -> Box<Self> {
        let header = format::encode_header(target.job, target.epoch);
        let mut begun = Self::empty(target);
        begun.buffer(header.into());
        Box::new(begun)
    }

    fn empty(target: Target) -> Self {
        Self {
            file: None,
            target,
            contents: Contents::default(),
            hash: Xxh3::new(),
            len: 0,
            written: 0,
            newest: NewestRecords::default(),
            whole: None,
            unsynced: 0,
            syncing: 0,
            tracked: TrackedFile::default(),
            uncut: None,
            failed: None,
        }
    }

    /// Whether the result has no file yet.
    pub(crate) fn is_in_memory(&self) -> bool {
        self.file.is_none()
    }

    /// Creates the file of a result that is only in memory. Returns false if another writer has the file open.
    pub(crate) fn create_file(&mut self) -> Result<bool, StoreError> {
        let Some(file) = lock(&self.target)? else {
            return Ok(false);
        };
        let found = file.metadata().map_err(|error| self.target.io(&error))?;
        if found.len() > HEADER_LEN {
            let cause = "there are responses in it already";
            return Err(self.target.damaged(cause));
        }
        self.take_file(file);
        self.sync_name()?;
        Ok(true)
    }

    fn take_file(&mut self, file: File) {
        let file = Arc::new(file);
        self.newest.set_file(&file);
        self.file = Some(file);
    }

    /// Recovers a file that an earlier writer has left: removes an incomplete record at the end, and makes everything
    /// durable. If the result was cut at a limit, also adds the record that marks the cut, because the earlier writer
    /// may have stopped before writing that record. `found` is the length of the file before the recovery.
    fn recover(&mut self, found: u64) -> Result<(), StoreError> {
        if found > self.len {
            let cut = self.file().and_then(|file| file.set_len(self.len));
            cut.map_err(|error| self.target.io(&error))?;
            self.unsynced += 1;
        }
        if self.len == 0 {
            let header = format::encode_header(self.target.job, self.target.epoch);
            self.buffer(header.into());
            return self.sync_name();
        }
        let max_rows = self.target.limits.max_rows;
        if self.contents.rows > max_rows && !self.contents.cut {
            let id = self.contents.last_id.clone().unwrap_or_default();
            self.record(Kind::Cut, &id, max_rows, &Bytes::new())?;
        }
        self.unsynced += 1;
        self.sync()?;
        self.sync_name()
    }

    fn sync_name(&mut self) -> Result<(), StoreError> {
        let synced = self.target.path.parent().map_or(Ok(()), names::sync);
        self.check(synced)
    }

    fn file(&self) -> io::Result<&Arc<File>> {
        let not_begun = || io::Error::other("the file was not begun");
        self.file.as_ref().ok_or_else(not_begun)
    }

    /// The open file, for readers and for replication. `None` while the result is only in memory.
    pub(crate) fn shared(&self) -> Option<Arc<File>> {
        self.file.clone()
    }

    /// The current state of the result, for readers that follow it.
    pub(crate) fn growth(&self) -> Growth {
        Growth {
            epoch: self.target.epoch.0,
            end: self.len,
            rows: self.contents.rows,
            schema: self.contents.schema.clone().unwrap_or_default(),
            newest: self.newest.clone(),
            tail: None,
        }
    }

    /// Length of the file in bytes, including buffered records.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Number of bytes that were written to the file. These are always complete records.
    pub(crate) fn written(&self) -> u64 {
        self.written
    }

    /// A summary of all stored responses, durable or not.
    pub(crate) fn progress(&self) -> StoredProgress {
        self.contents.progress()
    }

    /// Whether Spark has sent the end of the result.
    pub(crate) fn is_complete(&self) -> bool {
        self.contents.complete
    }

    /// Whether all stored responses are durable.
    pub(crate) fn is_synced(&self) -> bool {
        self.unsynced + self.syncing == 0
    }

    /// Whether this response can be buffered without a write.
    pub(crate) fn can_buffer(&self, id: &str, part: &ResultPart) -> bool {
        // Counts two record heads, because the result may be cut after this response, which adds a record.
        let bytes = contents::payload(part).len() + 2 * (HEAD_LEN + id.len());
        let max = if self.is_in_memory() {
            self.target.max_inline_bytes as u64
        } else {
            MAX_BUFFERED_BYTES
        };
        self.len - self.written + bytes as u64 <= max && !self.must_wait(part)
    }

    /// Whether this response must wait for the running sync.
    pub(crate) fn must_wait(&self, part: &ResultPart) -> bool {
        let stored = self.unsynced + self.syncing;
        self.syncing > 0 && stored + contents::payload(part).len() as u64 > MAX_UNSYNCED_BYTES
    }

    /// Returns the file if enough of its written bytes are not durable yet. The caller syncs the file, and passes the
    /// outcome to [`ResultFile::end_sync`]. Meanwhile, more records can be appended.
    pub(crate) fn begin_sync(&mut self) -> Option<Arc<File>> {
        let written = self.unsynced.saturating_sub(self.len - self.written);
        if self.syncing > 0 || written < SYNC_AFTER_BYTES {
            return None;
        }
        let file = self.shared()?;
        (self.syncing, self.unsynced) = (written, self.unsynced - written);
        Some(file)
    }

    /// Records the outcome of a sync from [`ResultFile::begin_sync`].
    pub(crate) fn end_sync(&mut self, outcome: io::Result<()>) -> Result<(), StoreError> {
        self.check(outcome)?;
        self.syncing = 0;
        Ok(())
    }

    /// Appends a response, unless it is a duplicate.
    pub(crate) fn append(
        &mut self,
        id: &str,
        part: &ResultPart,
    ) -> Result<AppendOutcome, StoreError> {
        self.check_usable()?;
        match self.contents.decide(id, part, &self.target.limits) {
            Decision::Skip => {}
            Decision::Store => {
                self.check_readable(part)?;
                self.store(id, part)?;
            }
            Decision::StoreAndCut { rows } => {
                self.check_readable(part)?;
                self.store(id, part)?;
                self.cut(id, rows)?;
            }
            Decision::Cut { rows } => self.cut(id, rows)?,
            Decision::Refuse { why } => return Err(self.target.damaged(why)),
        }
        Ok(if self.contents.cut {
            AppendOutcome::Truncated
        } else {
            AppendOutcome::Stored
        })
    }

    fn cut(&mut self, id: &str, rows: u64) -> Result<(), StoreError> {
        self.uncut = self.target.passes_rest.then(|| self.contents.clone());
        self.record(Kind::Cut, id, rows, &Bytes::new())
    }

    /// If the result was cut, returns a second result, which is in memory and has no limits. The second result takes
    /// the rows that go directly to a client.
    pub(crate) fn take_rest(&mut self) -> Option<Box<Self>> {
        let contents = self.uncut.take()?;
        let limits = Limits {
            max_rows: u64::MAX,
            max_bytes: u64::MAX,
        };
        let target = Target {
            limits,
            ..self.target.clone()
        };
        Some(Box::new(Self {
            contents,
            len: self.len,
            written: self.len,
            newest: self.newest.clone(),
            ..Self::empty(target)
        }))
    }

    pub(crate) fn sync(&mut self) -> Result<(), StoreError> {
        self.check_usable()?;
        self.write_buffered()?;
        if !self.is_synced() {
            let synced = self.file().and_then(|file| file.sync_data());
            self.check(synced)?;
            (self.unsynced, self.syncing) = (0, 0);
        }
        Ok(())
    }

    /// Makes the whole file durable, and returns its manifest.
    pub(crate) fn seal(&mut self, replica: Replica) -> Result<ResultManifest, StoreError> {
        let manifest = self.manifest()?;
        self.sync()?;
        Ok(ResultManifest {
            replicas: vec![replica],
            ..manifest
        })
    }

    /// Returns the manifest, with the whole result in it. The result is durable as soon as the registry has the
    /// manifest.
    pub(crate) fn seal_inline(&mut self) -> Result<ResultManifest, StoreError> {
        let manifest = self.manifest()?;
        let inline = joined(&self.newest.parts(0, self.len));
        self.whole = Some(inline.clone());
        Ok(ResultManifest { inline, ..manifest })
    }

    fn manifest(&self) -> Result<ResultManifest, StoreError> {
        self.check_usable()?;
        if !self.contents.ended() {
            let cause =
                "it is incomplete: it has neither `result_complete` nor a truncation marker";
            return Err(self.target.damaged(cause));
        }
        Ok(ResultManifest {
            schema: self.contents.schema.clone().unwrap_or_default().into(),
            rows: self.contents.rows,
            bytes: self.contents.bytes,
            batches: self.contents.batches,
            truncated: self.contents.cut,
            epoch: self.target.epoch.0,
            file_length: self.len,
            file_hash: self.hash.digest(),
            ..ResultManifest::default()
        })
    }

    /// Data for the cache: the index, and all bytes of a small file.
    pub(crate) fn cache_entry(&self) -> CachedFile {
        CachedFile {
            index: Arc::new(self.contents.index.clone()),
            whole: self.whole.clone(),
        }
    }

    /// If this response starts the first batch, checks that clients will be able to read the result.
    fn check_readable(&self, part: &ResultPart) -> Result<(), StoreError> {
        let (ResultPart::Batch { data, .. } | ResultPart::Chunk { data, .. }) = part else {
            return Ok(());
        };
        let Some(columns) = self.contents.columns_of_first_batch() else {
            return Ok(());
        };
        ipc::check_start(data, columns).map_err(|error| StoreError::Unreadable {
            job: self.target.job,
            cause: error.to_string(),
        })
    }

    fn store(&mut self, id: &str, part: &ResultPart) -> Result<(), StoreError> {
        let rows = match part {
            ResultPart::Batch { rows, .. } | ResultPart::Chunk { rows, .. } => *rows,
            ResultPart::Schema(_) | ResultPart::Complete => 0,
        };
        self.record(contents::kind(part), id, rows, contents::payload(part))
    }

    fn record(
        &mut self,
        kind: Kind,
        id: &str,
        rows: u64,
        payload: &Bytes,
    ) -> Result<(), StoreError> {
        let start = self.contents.rows;
        let bytes = format::encode_head(kind, id, rows, start, payload)
            .map_err(|error| self.target.damaged(error.to_string()))?;
        let at = self.len;
        let head = bytes.first_chunk::<HEAD_LEN>().and_then(Head::parse);
        self.buffer(bytes.into());
        self.buffer(payload.clone());
        if let Some(head) = head {
            let schema = (kind == Kind::Schema).then(|| payload.clone());
            self.contents.add(at, &head, id, schema);
        }
        Ok(())
    }

    fn buffer(&mut self, bytes: Bytes) {
        let (at, length) = (self.len, bytes.len() as u64);
        self.hash.update(&bytes);
        self.newest.push(at, bytes);
        self.len += length;
        self.unsynced += length;
    }

    pub(crate) fn write_buffered(&mut self) -> Result<(), StoreError> {
        let at = self.written;
        let parts = self.newest.parts(at, self.len);
        if parts.is_empty() {
            return Ok(());
        }
        let written = self.file().and_then(|file| write_all(file, &parts));
        self.check(written)?;
        let kept = at == 0 && self.len <= MAX_BYTES_IN_MEMORY;
        self.whole = kept.then(|| joined(&parts));
        // Most readers are at most one write behind, so older records are removed from memory.
        self.newest.drop_before(at);
        self.written = self.len;
        let (pages, path) = (&self.target.pages, &self.target.path);
        pages.file_grew(&mut self.tracked, path, self.len);
        Ok(())
    }

    /// Passes on the outcome of a write or sync. After an error, the file never accepts data again, because the kernel
    /// may have dropped unwritten data.
    fn check(&mut self, outcome: io::Result<()>) -> Result<(), StoreError> {
        outcome.map_err(|error| {
            let failed = self.target.io(&error);
            self.failed = Some(failed.clone());
            failed
        })
    }

    fn check_usable(&self) -> Result<(), StoreError> {
        self.failed.clone().map_or(Ok(()), Err)
    }
}

fn joined(parts: &[(u64, Bytes)]) -> Bytes {
    let parts = parts.iter().map(|(_, bytes)| bytes.as_ref());
    parts.collect::<Vec<_>>().concat().into()
}

/// Writes all parts to the file. Each part must start where the previous one ends.
fn write_all(file: &File, parts: &[(u64, Bytes)]) -> io::Result<()> {
    for parts in parts.chunks(MAX_PARTS_PER_WRITE) {
        let mut at = parts.first().map_or(0, |(at, _)| *at);
        let mut slices: Vec<_> = parts.iter().map(|(_, it)| IoSlice::new(it)).collect();
        let mut left = slices.as_mut_slice();
        while !left.is_empty() {
            let written = retry_on_intr(|| pwritev(file, left, at))?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            at += written as u64;
            IoSlice::advance_slices(&mut left, written);
        }
    }
    Ok(())
}

fn lock(target: &Target) -> Result<Option<File>, StoreError> {
    names::lock(&target.path).map_err(|error| target.io(&error))
}

fn check_unfinished_write(target: &Target, stop: &Stop, tail: u64) -> Result<(), StoreError> {
    let foreign = matches!(stop, Stop::Header(BadHeader::Foreign { .. }));
    if foreign || tail > MAX_REMOVED_TAIL_BYTES {
        let cause =
            format!("{stop}; an interrupted write cannot explain the remaining {tail} bytes");
        return Err(target.damaged(cause));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{JOB, UNLIMITED};

    #[test]
    fn a_file_rejects_further_changes_after_a_failed_write() {
        let dir = tempfile::tempdir().unwrap();
        let target = crate::write::tests::target(dir.path(), UNLIMITED);
        let Some(mut file) = ResultFile::open(target.clone()).unwrap() else {
            panic!("busy");
        };
        // A read-only file makes all writes fail.
        let writable = file.file.replace(File::open(&target.path).unwrap().into());
        assert!(file.can_buffer("a", &ResultPart::Complete));
        file.append("a", &ResultPart::Complete).unwrap();
        let failed = file.sync().unwrap_err();
        assert!(matches!(failed, StoreError::Io { job: JOB, .. }));
        file.file = writable;
        assert!(file.append("b", &ResultPart::Complete).is_err());
        assert!(file.sync().is_err());
        assert!(file.seal(Replica::default()).is_err());
        assert!(!file.is_synced());
    }
}
