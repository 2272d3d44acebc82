//! A [`StorageBackend`] that also holds the lock of its directory.
//!
//! **Invariant:** the directory stays locked until the last user of the backend is gone, even if a node is
//! dropped without a shutdown.

use std::io;
use std::sync::Arc;

use super::{Batch, StorageBackend, Visit};
use crate::lock::DirLock;

#[derive(Debug)]
pub(crate) struct LockedBackend {
    // Rust drops fields in the order of their declaration, so the lock is released last.
    backend: Arc<dyn StorageBackend>,
    _lock: DirLock,
}

impl LockedBackend {
    pub(crate) fn new(backend: Arc<dyn StorageBackend>, lock: DirLock) -> Self {
        Self {
            backend,
            _lock: lock,
        }
    }
}

impl StorageBackend for LockedBackend {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.backend.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> io::Result<()> {
        self.backend.scan(from, to, visit)
    }

    fn write(&self, batch: Batch) -> io::Result<()> {
        self.backend.write(batch)
    }

    fn sync(&self) -> io::Result<()> {
        self.backend.sync()
    }
}
