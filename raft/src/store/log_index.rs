//! Keeps the sizes of all log entries, and the newest entries themselves, in memory. Each entry is read soon after it
//! was written, to apply it and to send it to the followers.
//!
//! **Invariant:** the indexes of the entries are consecutive. The cached entries are the last ones in the log.

use std::collections::VecDeque;
use std::ops::Range;

use crate::type_config::{Entry, LogId, log_id};

/// Maximum size of the log entries that stay in memory, in bytes.
const MAX_CACHED_BYTES: u64 = 4 << 20;
/// Maximum number of these entries. A small entry takes many times its encoded size in memory.
const MAX_CACHED_ENTRIES: usize = 1_024;

/// Term, size and number of chunks of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Slot {
    pub(crate) term: u64,
    /// Encoded size of the entry in bytes, without keys and checksums.
    pub(crate) bytes: u32,
    pub(crate) chunks: u32,
}

/// Log entries to delete from the store: the index and the number of chunks of each.
pub(crate) type Removed = Vec<(u64, u32)>;

#[derive(Debug, Default)]
pub(crate) struct LogIndex {
    purged: Option<LogId>,
    /// Log index of the first entry in `slots`.
    first: u64,
    slots: VecDeque<Slot>,
    bytes: u64,
    newest: VecDeque<Entry>,
    newest_bytes: u64,
}

impl LogIndex {
    pub(crate) fn new(purged: Option<LogId>) -> Self {
        Self {
            purged,
            ..Self::default()
        }
    }

    pub(crate) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    /// Total size of all entries, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Id of the last entry. If the log is empty, the id of the last purged entry.
    pub(crate) fn last(&self) -> Option<LogId> {
        let last = self.slots.back();
        let last = last.map(|slot| log_id(slot.term, self.end() - 1));
        last.or(self.purged)
    }

    /// The index after the last entry.
    pub(crate) fn next(&self) -> u64 {
        self.last().map_or(0, |last| last.index + 1)
    }

    /// The part of the range `wanted` for which the log has entries.
    pub(crate) fn clip(&self, wanted: &Range<u64>) -> Range<u64> {
        let start = wanted.start.max(self.first);
        start..wanted.end.min(self.end()).max(start)
    }

    /// The longest prefix of `range` whose entries total at most `max_bytes`. The prefix contains at least one entry,
    /// even if that entry is larger than `max_bytes`.
    pub(crate) fn head(&self, range: Range<u64>, max_bytes: u64) -> Range<u64> {
        let mut bytes = 0;
        let mut end = range.start;
        while end < range.end {
            bytes += self.bytes_of(end);
            if bytes > max_bytes && end > range.start {
                break;
            }
            end += 1;
        }
        range.start..end
    }

    /// Adds the next entry. An empty log accepts any index. Returns the expected index if the entry does not follow the
    /// last one.
    pub(crate) fn push(&mut self, index: u64, slot: Slot) -> Result<(), u64> {
        if self.slots.is_empty() {
            self.first = index;
        } else if index != self.end() {
            return Err(self.end());
        }
        self.bytes += u64::from(slot.bytes);
        self.slots.push_back(slot);
        Ok(())
    }

    /// Caches the entry that was just pushed. If the cache is too large, drops its oldest entries.
    pub(crate) fn keep(&mut self, entry: Entry) {
        self.newest_bytes += self.bytes_of(entry.log_id.index);
        self.newest.push_back(entry);
        while self.newest_bytes > MAX_CACHED_BYTES || self.newest.len() > MAX_CACHED_ENTRIES {
            self.forget_oldest();
        }
    }

    /// The entries in `range`; `None` if not all of them are cached.
    pub(crate) fn newest(&self, range: &Range<u64>) -> Option<Vec<Entry>> {
        let first = self.newest.front()?.log_id.index;
        let from = usize::try_from(range.start.checked_sub(first)?).ok()?;
        let to = usize::try_from(range.end.checked_sub(first)?).ok()?;
        (from <= to && to <= self.newest.len())
            .then(|| self.newest.range(from..to).cloned().collect())
    }

    fn forget_oldest(&mut self) {
        if let Some(entry) = self.newest.pop_front() {
            self.newest_bytes -= self.bytes_of(entry.log_id.index);
        }
    }

    fn bytes_of(&self, index: u64) -> u64 {
        self.slot(index).map_or(0, |slot| u64::from(slot.bytes))
    }

    /// Removes all entries from index `next` on. Returns them, so that the caller can delete them from the store.
    pub(crate) fn truncate_from(&mut self, next: u64) -> Removed {
        let mut removed = Vec::new();
        while let Some(entry) = self.newest.pop_back_if(|entry| entry.log_id.index >= next) {
            self.newest_bytes -= self.bytes_of(entry.log_id.index);
        }
        while self.end() > next.max(self.first) {
            if let Some(slot) = self.slots.pop_back() {
                self.bytes -= u64::from(slot.bytes);
                removed.push((self.end(), slot.chunks));
            }
        }
        removed
    }

    /// Removes all entries up to `upto`, inclusive. Returns them, so that the caller can delete them from the store.
    pub(crate) fn purge(&mut self, upto: LogId) -> Removed {
        let mut removed = Vec::new();
        let is_purged = |entry: &Entry| entry.log_id.index <= upto.index;
        while self.newest.front().is_some_and(is_purged) {
            self.forget_oldest();
        }
        while self.first <= upto.index {
            let Some(slot) = self.slots.pop_front() else {
                break;
            };
            self.bytes -= u64::from(slot.bytes);
            removed.push((self.first, slot.chunks));
            self.first += 1;
        }
        self.purged = self.purged.max(Some(upto));
        removed
    }

    fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    fn slot(&self, index: u64) -> Option<&Slot> {
        let place = index.checked_sub(self.first)?;
        self.slots.get(usize::try_from(place).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use openraft::entry::RaftEntry as _;

    use super::*;

    fn filled(indexes: Range<u64>) -> LogIndex {
        let mut index = LogIndex::default();
        for i in indexes {
            let slot = Slot {
                term: 1,
                bytes: 10,
                chunks: 1,
            };
            index.push(i, slot).unwrap();
        }
        index
    }

    #[test]
    fn an_entry_that_leaves_an_index_gap_is_rejected() {
        let mut index = filled(3..6);
        let slot = Slot {
            term: 1,
            bytes: 1,
            chunks: 1,
        };
        assert_eq!(index.push(7, slot), Err(6));
        assert_eq!(index.last(), Some(log_id(1, 5)));
    }

    #[test]
    fn truncating_and_purging_remove_opposite_ends_of_the_log() {
        let mut index = filled(0..10);
        assert_eq!(index.truncate_from(8), vec![(9, 1), (8, 1)]);
        assert_eq!(index.purge(log_id(1, 2)).len(), 3);
        assert_eq!((index.bytes(), index.next()), (50, 8));
        assert_eq!(index.clip(&(0..100)), 3..8);
        assert_eq!(index.clip(&(0..2)), 3..3);
        assert_eq!(index.truncate_from(0).len(), 5);
        assert_eq!(index.last(), Some(log_id(1, 2)));
        assert_eq!(index.bytes(), 0);
    }

    #[test]
    fn a_purge_beyond_the_last_entry_advances_the_next_index() {
        let mut index = filled(0..3);
        assert_eq!(index.purge(log_id(4, 20)).len(), 3);
        assert_eq!((index.last(), index.next()), (Some(log_id(4, 20)), 21));
    }

    #[test]
    fn the_entry_cache_holds_a_bounded_tail_of_the_log() {
        let mut index = LogIndex::default();
        let add = |index: &mut LogIndex, at: u64, bytes| {
            let (term, chunks) = (1, 1);
            let slot = Slot {
                term,
                bytes,
                chunks,
            };
            index.push(at, slot).unwrap();
            index.keep(Entry::new_blank(log_id(1, at)));
        };
        for at in 3..10 {
            add(&mut index, at, 1 << 20);
        }
        let found = |index: &LogIndex, range| {
            let entries = index.newest(&range)?;
            Some(
                entries
                    .iter()
                    .map(|entry| entry.log_id.index)
                    .collect::<Vec<_>>(),
            )
        };
        assert_eq!(found(&index, 6..9), Some(vec![6, 7, 8]));
        assert_eq!(found(&index, 5..9), None, "four MB are kept");
        assert_eq!(found(&index, 9..11), None);
        index.truncate_from(8);
        assert_eq!(found(&index, 6..9), None);
        add(&mut index, 8, 1 << 20);
        index.purge(log_id(1, 6));
        assert_eq!(
            (found(&index, 6..9), found(&index, 7..9)),
            (None, Some(vec![7, 8]))
        );
        add(&mut index, 9, 5 << 20);
        assert_eq!((found(&index, 9..10), found(&index, 10..10)), (None, None));
        assert_eq!(index.newest_bytes, 0);
        index.purge(log_id(1, 20));
        add(&mut index, 21, 1);
        assert_eq!(found(&index, 21..22), Some(vec![21]));
        for at in (22..).take(MAX_CACHED_ENTRIES) {
            add(&mut index, at, 1);
        }
        assert_eq!(
            (found(&index, 21..22), found(&index, 22..23)),
            (None, Some(vec![22]))
        );
    }

    #[test]
    fn a_range_includes_one_entry_even_if_it_exceeds_the_byte_limit() {
        let index = filled(0..10);
        assert_eq!(index.head(2..9, 1), 2..3);
        assert_eq!(index.head(2..9, 35), 2..5);
        assert_eq!(index.head(2..9, 1000), 2..9);
    }
}
