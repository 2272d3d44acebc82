//! A log in memory that can simulate power cuts.

use std::collections::BTreeMap;
use std::io;
use std::ops::{Bound, ControlFlow};

use parking_lot::Mutex;

use super::{Batch, Change, StorageBackend, Visit};

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

/// A backend in memory that separates synced writes from those that a power cut would lose.
#[derive(Debug, Default)]
pub struct MemoryBackend {
    state: Mutex<State>,
    /// Whether `sync` succeeds without doing anything.
    lying: bool,
}

#[derive(Debug, Default)]
struct State {
    written: Map,
    durable: Map,
    /// Batches written since the last sync.
    unsynced: Vec<Vec<Change>>,
}

impl MemoryBackend {
    /// Creates a backend whose `sync` succeeds but does nothing. Tests must notice the loss of data.
    pub fn lying() -> Self {
        Self {
            lying: true,
            ..Self::default()
        }
    }

    /// Returns a backend with the content that would remain after a power cut at this moment.
    pub fn after_power_cut(&self) -> Self {
        self.after_torn_power_cut(0)
    }

    /// Number of batches that were written since the last sync.
    pub fn unsynced_batches(&self) -> usize {
        self.state.lock().unsynced.len()
    }

    /// Like [`Self::after_power_cut`], but as if the disk had already written the first `kept` of the unsynced
    /// batches.
    pub fn after_torn_power_cut(&self, kept: usize) -> Self {
        let state = self.state.lock();
        let mut durable = state.durable.clone();
        for change in state.unsynced.iter().take(kept).flatten() {
            apply(&mut durable, change.clone());
        }
        drop(state);
        Self {
            state: Mutex::new(State {
                written: durable.clone(),
                durable,
                unsynced: Vec::new(),
            }),
            lying: self.lying,
        }
    }
}

fn apply(map: &mut Map, (key, value): Change) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

impl StorageBackend for MemoryBackend {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Ok(self.state.lock().written.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> io::Result<()> {
        let state = self.state.lock();
        let range = (Bound::Included(from), Bound::Excluded(to));
        for (key, value) in state.written.range::<[u8], _>(range) {
            if let ControlFlow::Break(()) = visit(key, value) {
                break;
            }
        }
        Ok(())
    }

    fn write(&self, batch: Batch) -> io::Result<()> {
        let mut state = self.state.lock();
        let changes = batch.into_changes();
        for change in &changes {
            apply(&mut state.written, change.clone());
        }
        state.unsynced.push(changes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        if !self.lying {
            for change in std::mem::take(&mut state.unsynced).into_iter().flatten() {
                apply(&mut state.durable, change);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(backend: &MemoryBackend, key: &str) {
        let mut batch = Batch::default();
        batch.put(key, "v");
        backend.write(batch).unwrap();
    }

    #[test]
    fn a_power_cut_loses_only_unsynced_writes() {
        let backend = MemoryBackend::default();
        put(&backend, "a");
        backend.sync().unwrap();
        put(&backend, "b");
        let left = backend.after_power_cut();
        assert!(left.get(b"a").unwrap().is_some());
        assert!(left.get(b"b").unwrap().is_none());
        assert!(backend.get(b"b").unwrap().is_some());
    }

    #[test]
    fn a_power_cut_can_keep_a_prefix_of_the_unsynced_writes() {
        let backend = MemoryBackend::default();
        for key in ["a", "b", "c"] {
            put(&backend, key);
        }
        assert_eq!(backend.unsynced_batches(), 3);
        let left = backend.after_torn_power_cut(2);
        let there = ["a", "b", "c"].map(|key| left.get(key.as_bytes()).unwrap().is_some());
        assert_eq!(there, [true, true, false]);
        assert_eq!(left.unsynced_batches(), 0);
    }

    #[test]
    fn a_backend_that_ignores_sync_loses_its_writes_in_a_power_cut() {
        let backend = MemoryBackend::lying();
        put(&backend, "a");
        backend.sync().unwrap();
        assert!(backend.after_power_cut().get(b"a").unwrap().is_none());
    }
}
