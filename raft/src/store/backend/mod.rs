//! The storage below the log: an ordered map of bytes with explicit syncs.
//!
//! [`StorageBackend`] is a trait, so that tests can use a store that loses all unsynced writes, as in a power cut.
//!
//! **Invariant:** a write is visible once [`StorageBackend::write`] has returned. It is durable once a
//! [`StorageBackend::sync`] that started after the write has returned.

mod locked;
mod memory;
mod sled;

use std::fmt;
use std::io;
use std::ops::ControlFlow;

pub(crate) use locked::LockedBackend;
pub use memory::MemoryBackend;
pub(crate) use sled::{OpenError, SledBackend};

/// An ordered map of bytes.
pub trait StorageBackend: fmt::Debug + Send + Sync + 'static {
    /// Reads the value of a key; `None` if there is none.
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>>;

    /// Calls `visit` for all pairs with `from <= key < to`, in the order of their keys, until `visit` returns `Break`.
    fn scan(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> io::Result<()>;

    /// Writes a batch atomically. After an error, nothing more may be written to the store.
    fn write(&self, batch: Batch) -> io::Result<()>;

    /// Makes all earlier writes durable. A failed sync must never be repeated: the kernel may have dropped the data,
    /// and a second sync would succeed without it.
    fn sync(&self) -> io::Result<()>;
}

/// A function that is called with the key and the value of each pair in a scan.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// Changes that are written together.
#[derive(Debug, Default)]
pub struct Batch {
    changes: Vec<Change>,
}

/// A key and its new value; `None` = remove the key.
type Change = (Vec<u8>, Option<Vec<u8>>);

impl Batch {
    pub fn put(&mut self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.changes.push((key.into(), Some(value.into())));
    }

    pub fn remove(&mut self, key: impl Into<Vec<u8>>) {
        self.changes.push((key.into(), None));
    }

    fn into_changes(self) -> Vec<Change> {
        self.changes
    }
}
