//! Caches data about recently used files: their indexes, so that the next page does not read the whole file again, and
//! the bytes of small files.
//!
//! **Invariant:** a file's data is only returned to callers that pass the id against which the file was checked.
//! Cached bytes have been compared with the hash in this id.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use libra_proto::peer::FileId;
use libra_proto::registry::ResultManifest;
use libra_proto::types::JobId;
use parking_lot::Mutex;

use super::index::Index;

/// Cached data of a sealed file.
#[derive(Debug, Clone, Default)]
pub(crate) struct CachedFile {
    pub index: Arc<Index>,
    /// All bytes of the file. `None` if the file is not small.
    pub whole: Option<Bytes>,
}

/// Maximum number of cached files. An index has a few hundred KB at most, a small file a few KB.
const MAX_FILES: usize = 64;

/// The id of a manifest's file.
pub fn file_id(job: JobId, manifest: &ResultManifest) -> FileId {
    FileId {
        job: job.0,
        epoch: manifest.epoch,
        length: manifest.file_length,
        hash: manifest.file_hash,
    }
}

/// The most recently used files, the latest first.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    entries: Mutex<VecDeque<(FileId, CachedFile)>>,
}

impl Cache {
    pub(crate) fn get(&self, key: FileId) -> Option<CachedFile> {
        let mut entries = self.entries.lock();
        let at = entries.iter().position(|(other, _)| *other == key)?;
        let entry = entries.remove(at)?;
        let cached = entry.1.clone();
        entries.push_front(entry);
        Some(cached)
    }

    pub(crate) fn put(&self, key: FileId, cached: CachedFile) {
        let mut entries = self.entries.lock();
        entries.retain(|(other, _)| *other != key);
        entries.push_front((key, cached));
        entries.truncate(MAX_FILES);
    }

    pub(crate) fn forget(&self, job: JobId) {
        self.entries.lock().retain(|(key, _)| key.job != job.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(job: u64, hash: u64) -> FileId {
        FileId {
            job,
            hash,
            ..FileId::default()
        }
    }

    #[test]
    fn a_full_file_cache_evicts_its_oldest_entry() {
        let cache = Cache::default();
        for job in 0..=MAX_FILES as u64 {
            cache.put(file(job, 1), CachedFile::default());
            assert!(cache.get(file(1, 1)).is_some() || job < 1);
        }
        assert!(cache.get(file(0, 1)).is_none(), "the oldest went");
        assert!(cache.get(file(1, 2)).is_none(), "another file");
        cache.forget(JobId(1));
        assert!(cache.get(file(1, 1)).is_none());
    }
}
