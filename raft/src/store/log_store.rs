//! openraft's log, stored in a [`StorageBackend`].
//!
//! **Invariant:** a log entry can be read once `append` returns, but is only acknowledged when it is durable. Purged
//! entries cannot be read, even if they are not deleted yet.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, ControlFlow, Range, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use libra_proto::raft as disk;
use openraft::storage::RaftLogStorage;
use openraft::type_config::TypeConfigExt;
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use prost::Message;
use tokio::time::Instant;

use super::backend::{Batch, StorageBackend};
use super::codec::{
    Assembler, entries_end, entry_key, log_id_from_disk, log_id_to_disk, meta_key, parse_entry_key,
    put_entry, vote_from_disk, vote_to_disk,
};
use super::flusher::Flusher;
use super::housekeeper::Housekeeper;
use super::log_index::{LogIndex, Removed};
use super::marker::Marker;
use super::stats::LogStats;
use crate::options::MAX_READ_BYTES;
use crate::type_config::{Entry, IoFlushed, LogId, LogState, TypeConfig, Vote};

/// The committed index is written to the store each time it has advanced by this many log entries.
const COMMITTED_INTERVAL: u64 = 256;
/// The committed index is also written at the first commit after this time. A node that restarts without a quorum
/// applies its log only up to the stored index, and must know recent tokens so that operators can diagnose it.
const COMMITTED_MAX_AGE: Duration = Duration::from_secs(1);

const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";

/// A handle to the log, for openraft's writer and its readers. All clones share one log.
#[derive(Debug, Clone)]
pub(crate) struct LogStore {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    backend: Arc<dyn StorageBackend>,
    index: Mutex<LogIndex>,
    marker: Arc<Marker>,
    flusher: Flusher,
    housekeeper: Housekeeper,
    stats: Arc<LogStats>,
    /// The committed index that was last written to the store, and when. `None` = none since the start.
    committed: Mutex<Option<(u64, Instant)>>,
}

/// The content of a log store when it is opened.
#[derive(Debug)]
pub(crate) struct StoredLog {
    pub(crate) index: LogIndex,
    pub(crate) vote: Option<Vote>,
    /// Purged entries that are not deleted yet.
    pub(crate) leftovers: Removed,
}

impl StoredLog {
    /// Reads the whole log and checks all checksums.
    pub(crate) fn read(backend: &dyn StorageBackend) -> io::Result<Self> {
        let purged = read_meta(backend, PURGED)?.map(|id: disk::LogId| log_id_from_disk(&id));
        let vote = read_meta(backend, VOTE)?.map(|vote: disk::Vote| vote_from_disk(&vote));
        let mut found = Self {
            index: LogIndex::new(purged),
            vote,
            leftovers: Removed::new(),
        };
        let first = entry_key(purged.map_or(0, |id| id.index + 1), 0);
        scan(backend, &[0], &first, |key, _| {
            if let Some((index, chunk)) = parse_entry_key(key) {
                found.leftovers.push((index, chunk + 1));
            }
            Ok(())
        })?;
        let mut assembler = Assembler::default();
        scan(backend, &first, &entries_end(), |key, value| {
            if let Some((entry, slot)) = assembler.push(key, value).map_err(damaged)? {
                let at = entry.log_id.index;
                let pushed = found.index.push(at, slot);
                pushed.map_err(|e| damaged(format!("entry {e} is missing, {at} is there")))?;
            }
            Ok(())
        })?;
        assembler.finish().map_err(damaged)?;
        Ok(found)
    }
}

impl LogStore {
    pub(crate) fn new(
        backend: Arc<dyn StorageBackend>,
        found: StoredLog,
        marker: Arc<Marker>,
        flusher: Flusher,
        housekeeper: Housekeeper,
        stats: Arc<LogStats>,
    ) -> Self {
        housekeeper.delete(found.leftovers);
        stats.set_bytes(found.index.bytes());
        stats.add_appended(found.index.bytes());
        Self {
            inner: Arc::new(Inner {
                backend,
                index: Mutex::new(found.index),
                marker,
                flusher,
                housekeeper,
                stats,
                committed: Mutex::default(),
            }),
        }
    }

    /// Drops this handle. Returns a function that says whether other handles still use the log.
    pub(crate) fn release(self) -> impl Fn() -> bool {
        let inner = Arc::downgrade(&self.inner);
        move || inner.strong_count() > 0
    }

    /// Waits until everything written so far is durable.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        self.inner.flusher.barrier(None).await
    }
}

impl Inner {
    fn change_index<T>(&self, change: impl FnOnce(&mut LogIndex) -> T) -> T {
        let mut index = self.index.lock();
        let changed = change(&mut index);
        self.stats.set_bytes(index.bytes());
        changed
    }

    fn read(&self, wanted: &Range<u64>) -> io::Result<Vec<Entry>> {
        let available = {
            let index = self.index.lock();
            let available = index.clip(wanted);
            if let Some(entries) = index.newest(&available) {
                return Ok(entries);
            }
            available
        };
        let mut entries = Vec::new();
        let mut assembler = Assembler::default();
        let mut read = || {
            let from = entry_key(available.start, 0);
            let to = entry_key(available.end, 0);
            scan(&*self.backend, &from, &to, |key, value| {
                let entry = assembler.push(key, value).map_err(damaged)?;
                entries.extend(entry.map(|(entry, _)| entry));
                Ok(())
            })
        };
        let result = if available.is_empty() { Ok(()) } else { read() };
        // If entries were purged or truncated during the read, some of their chunks may be missing. This is not an
        // error.
        let still = self.index.lock().clip(wanted);
        if still == available {
            result?;
            assembler.finish().map_err(damaged)?;
        }
        entries.retain(|entry| still.contains(&entry.log_id.index));
        let (from, to) = (
            still.start.max(available.start),
            still.end.min(available.end),
        );
        let (found, expected) = (entries.len() as u64, to.saturating_sub(from));
        if found != expected {
            let reason = format!("{found} of {expected} entries in {available:?}");
            return Err(damaged(reason));
        }
        Ok(entries)
    }

    fn put_meta(&self, name: &str, message: Option<&impl Message>) -> io::Result<()> {
        let mut batch = Batch::default();
        match message {
            Some(message) => batch.put(meta_key(name), message.encode_to_vec()),
            None => batch.remove(meta_key(name)),
        }
        self.backend.write(batch)
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.inner.read(&plain_range(&range))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let vote = read_meta(&*self.inner.backend, VOTE)?;
        Ok(vote.map(|vote: disk::Vote| vote_from_disk(&vote)))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let head = {
            let index = self.inner.index.lock();
            index.head(index.clip(&(start..end)), MAX_READ_BYTES)
        };
        self.inner.read(&head)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState, io::Error> {
        let index = self.inner.index.lock();
        Ok(LogState {
            last_purged_log_id: index.purged(),
            last_log_id: index.last(),
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.inner.put_meta(VOTE, Some(&vote_to_disk(vote)))?;
        self.inner.flusher.barrier(Some(*vote)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        // The committed index is not stored after each commit. An older index does no harm: after a restart, the node
        // applies the log up to this index, and the rest when it hears from a leader.
        let index = committed.map_or(0, |id| id.index);
        let is_recent = |(saved, at): (u64, Instant)| {
            saved != 0
                && (saved..saved + COMMITTED_INTERVAL).contains(&index)
                && at.elapsed() < COMMITTED_MAX_AGE
        };
        if self.inner.committed.lock().is_some_and(is_recent) {
            return Ok(());
        }
        *self.inner.committed.lock() = Some((index, Instant::now()));
        let committed = committed.as_ref().map(log_id_to_disk);
        self.inner.put_meta(COMMITTED, committed.as_ref())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        let committed = read_meta(&*self.inner.backend, COMMITTED)?;
        Ok(committed.map(|id: disk::LogId| log_id_from_disk(&id)))
    }

    async fn append<I>(&mut self, entries: I, callback: IoFlushed) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // Each entry is written separately, because sled is slower with several changes at once. So after a crash, the
        // disk may have only the first of these entries. This does no harm: the other entries were not acknowledged
        // yet, and the log has no gap.
        let mut appended = Vec::new();
        for entry in entries {
            let mut batch = Batch::default();
            let slot = put_entry(&mut batch, &entry);
            self.inner.backend.write(batch)?;
            appended.push((entry, slot));
        }
        let next = {
            let mut index = self.inner.index.lock();
            for (entry, slot) in appended {
                self.inner.stats.add_appended(u64::from(slot.bytes));
                let at = entry.log_id.index;
                let pushed = index.push(at, slot);
                pushed.map_err(|e| damaged(format!("append of entry {at}, expected {e}")))?;
                index.keep(entry);
            }
            self.inner.stats.set_bytes(index.bytes());
            index.next()
        };
        self.inner.flusher.append(next, callback).await
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let next = last_log_id.map_or(0, |id| id.index + 1);
        // First wait until all pending appends are answered, because their entries may be removed now. Then update the
        // marker, which says how long the log must be, and only then shorten the log. If the log were shortened first,
        // a crash before the marker's update would look like a loss of data.
        self.inner.flusher.barrier(None).await?;
        let marker = Arc::clone(&self.inner.marker);
        TypeConfig::spawn_blocking(move || marker.lower_floor(next)).await??;
        let removed = self.inner.change_index(|index| index.truncate_from(next));
        let mut batch = Batch::default();
        for (index, chunks) in removed {
            for chunk in (0..chunks).rev() {
                batch.remove(entry_key(index, chunk));
            }
        }
        self.inner.backend.write(batch)?;
        self.inner.flusher.barrier(None).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.inner
            .put_meta(PURGED, Some(&log_id_to_disk(&log_id)))?;
        let removed = self.inner.change_index(|index| index.purge(log_id));
        self.inner.housekeeper.delete(removed);
        Ok(())
    }
}

/// Calls `take` for each stored entry from the index `first` on, in order.
pub(super) fn for_each_entry(
    backend: &dyn StorageBackend,
    first: u64,
    mut take: impl FnMut(Entry) -> io::Result<()>,
) -> io::Result<()> {
    let mut assembler = Assembler::default();
    scan(
        backend,
        &entry_key(first, 0),
        &entries_end(),
        |key, value| {
            let complete = assembler.push(key, value).map_err(damaged)?;
            complete.map_or(Ok(()), |(entry, _)| take(entry))
        },
    )
}

fn damaged(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

fn read_meta<M: Message + Default>(
    backend: &dyn StorageBackend,
    name: &str,
) -> io::Result<Option<M>> {
    let Some(bytes) = backend.get(&meta_key(name))? else {
        return Ok(None);
    };
    let message = M::decode(bytes.as_slice()).map_err(|e| damaged(format!("{name}: {e}")))?;
    Ok(Some(message))
}

/// Calls `take` for all pairs with `from <= key < to`. Stops at the first error of `take`, and returns it.
fn scan(
    backend: &dyn StorageBackend,
    from: &[u8],
    to: &[u8],
    mut take: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut outcome = Ok(());
    backend.scan(from, to, &mut |key, value| {
        outcome = take(key, value);
        if outcome.is_ok() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    outcome
}

fn plain_range(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}
