//! Limits how much of the page cache long results occupy.
//!
//! A long result is written once, and usually read once soon after. Without a limit, these results would fill the page
//! cache and displace everything else, and each write would need new pages. New pages are expensive in a virtual
//! machine that returns unused memory to its host: the first write to 100 MB of new pages takes 0.2 s of CPU time, ten
//! times as long as a write to pages that the kernel already has. So the oldest pages are dropped when new ones are
//! written, and the kernel reuses them.
//!
//! **Invariant:** this module is only an optimization. Dropped pages are read from the disk again. Files are
//! identified by path and never kept open.

use std::collections::VecDeque;
use std::fs::File;
use std::num::NonZeroU64;
use std::ops::Range;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};

/// Maximum number of cached bytes: enough for five results with a million rows (the default limit) of 50 bytes each.
const MAX_CACHED_BYTES: u64 = 256 << 20;

/// Files are tracked and dropped in parts of at least this many bytes. Shorter files are left to the kernel.
const PART_BYTES: u64 = 1 << 20;

/// The cached parts of long results, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Pages {
    written: Mutex<Written>,
}

#[derive(Debug, Default)]
struct Written {
    parts: VecDeque<Part>,
    bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Part {
    path: PathBuf,
    range: Range<u64>,
}

/// Tracks how many bytes of a file are recorded in [`Pages`].
#[derive(Debug, Default)]
pub(crate) struct TrackedFile {
    recorded: u64,
}

impl Pages {
    /// Records that a file has grown to `len` bytes, and drops the oldest pages if there are too many. May block.
    pub(crate) fn file_grew(&self, tracked: &mut TrackedFile, path: &Path, len: u64) {
        if len < tracked.recorded + PART_BYTES {
            return;
        }
        let range = std::mem::replace(&mut tracked.recorded, len)..len;
        let path = path.to_owned();
        for part in self.add(Part { path, range }) {
            drop_cached_pages(&part);
        }
    }

    /// Adds a part of a file. Returns the oldest parts if there are too many cached bytes: the caller must drop them.
    fn add(&self, part: Part) -> Vec<Part> {
        let mut written = self.written.lock();
        written.bytes += length(&part);
        written.parts.push_back(part);
        let mut gone = Vec::new();
        while written.bytes > MAX_CACHED_BYTES
            && let Some(oldest) = written.parts.pop_front()
        {
            written.bytes -= length(&oldest);
            gone.push(oldest);
        }
        gone
    }
}

fn length(part: &Part) -> u64 {
    part.range.end.saturating_sub(part.range.start)
}

/// Drops the pages of a part from the page cache. Pages that are not durable yet stay in the cache. Does nothing if the
/// file was removed.
fn drop_cached_pages(part: &Part) {
    if let (Ok(file), Some(length)) = (File::open(&part.path), NonZeroU64::new(length(part))) {
        let _ = fadvise(file, part.range.start, Some(length), Advice::DontNeed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(name: &str, range: Range<u64>) -> Part {
        Part {
            path: name.into(),
            range,
        }
    }

    #[test]
    fn the_oldest_ranges_are_evicted_above_the_page_cache_limit() {
        let pages = Pages::default();
        assert_eq!(pages.add(part("a", 0..MAX_CACHED_BYTES / 2)), []);
        assert_eq!(pages.add(part("b", 0..MAX_CACHED_BYTES / 2)), []);
        assert_eq!(
            pages.add(part("c", 0..1)),
            [part("a", 0..MAX_CACHED_BYTES / 2)]
        );
        assert_eq!(pages.add(part("c", 1..MAX_CACHED_BYTES / 2)), []);
        let rest = [part("b", 0..MAX_CACHED_BYTES / 2), part("c", 0..1)];
        assert_eq!(pages.add(part("d", 0..MAX_CACHED_BYTES / 2 + 1)), rest);
    }

    #[test]
    fn a_growing_file_is_tracked_in_contiguous_ranges() {
        let pages = Pages::default();
        let mut tracked = TrackedFile::default();
        let recorded = || {
            let written = pages.written.lock();
            (written.parts.len(), written.bytes)
        };
        let path = Path::new("long");
        pages.file_grew(&mut tracked, path, PART_BYTES - 1);
        assert_eq!(recorded(), (0, 0), "short files are left alone");
        pages.file_grew(&mut tracked, path, PART_BYTES + 5);
        pages.file_grew(&mut tracked, path, PART_BYTES + 6);
        assert_eq!(recorded(), (1, PART_BYTES + 5));
        pages.file_grew(&mut tracked, path, 3 * PART_BYTES);
        assert_eq!(recorded(), (2, 3 * PART_BYTES));
    }

    #[test]
    fn dropping_cached_pages_does_not_change_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("result");
        let bytes: Vec<u8> = (0..3 * PART_BYTES).map(|n| (n % 251) as u8).collect();
        std::fs::write(&path, &bytes).unwrap();
        File::open(&path).unwrap().sync_all().unwrap();
        let whole = Part {
            path: path.clone(),
            range: 0..3 * PART_BYTES,
        };
        drop_cached_pages(&whole);
        assert_eq!(std::fs::read(&path).unwrap(), bytes);
        std::fs::remove_file(&path).unwrap();
        drop_cached_pages(&whole);
    }
}
