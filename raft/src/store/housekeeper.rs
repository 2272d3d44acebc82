//! Background work of the store: deletes purged log entries, records in the marker file up to which index the log is
//! durable, and checks the free disk space.
//!
//! **Invariant:** nothing waits for this work, except the shutdown of the node.

use std::collections::VecDeque;
use std::sync::Arc;
#[cfg(feature = "simulation")]
use std::sync::mpsc::TryRecvError;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use super::backend::{Batch, StorageBackend};
use super::codec::entry_key;
use super::log_index::Removed;
use super::marker::Marker;
use super::space::Space;

/// Interval at which the marker file is updated and the free disk space is checked. So the marker can lag behind the
/// log by this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of keys that are deleted in one batch. A longer batch would delay appends.
const MAX_DELETED_KEYS: usize = 256;

/// Passes purged log entries to the housekeeper's task, which deletes them. The task ends when all clones of this
/// value are dropped.
#[derive(Debug, Clone)]
pub(crate) struct Housekeeper {
    /// Passes purged log entries to the task. The queue needs no limit, because each entry is purged only once.
    purged: Sender<Removed>,
}

impl Housekeeper {
    /// Returns a housekeeper, and its task, which the caller must run.
    pub(crate) fn new(
        backend: Arc<dyn StorageBackend>,
        marker: Arc<Marker>,
        space: Arc<Space>,
    ) -> (Self, HousekeeperTask) {
        let (purged, inbox) = channel();
        let work = HousekeeperTask {
            backend,
            marker,
            space,
            inbox,
        };
        (Self { purged }, work)
    }

    /// Deletes purged log entries in the background. Readers of the log already ignore these entries.
    pub(crate) fn delete(&self, removed: Removed) {
        if !removed.is_empty() {
            // The send fails if the node is stopping. Then the next start deletes the entries.
            let _ = self.purged.send(removed);
        }
    }
}

/// The task of a [`Housekeeper`].
pub(crate) struct HousekeeperTask {
    backend: Arc<dyn StorageBackend>,
    marker: Arc<Marker>,
    space: Arc<Space>,
    inbox: Receiver<Removed>,
}

impl HousekeeperTask {
    /// Runs until the queue is closed. Needs its own thread.
    pub(crate) fn run(self) {
        let mut next_check = Instant::now();
        loop {
            let now = Instant::now();
            if now >= next_check {
                self.check();
                next_check = now + CHECK_INTERVAL;
            }
            let left = next_check.saturating_duration_since(now);
            match self.inbox.recv_timeout(left) {
                Ok(removed) => self.delete(removed),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        self.check();
    }

    /// Like [`Self::run`], but as an async task with simulated time.
    #[cfg(feature = "simulation")]
    pub(crate) async fn run_as_task(self) {
        loop {
            self.check();
            tokio::time::sleep(CHECK_INTERVAL).await;
            loop {
                match self.inbox.try_recv() {
                    Ok(removed) => self.delete(removed),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return,
                }
            }
        }
    }

    fn check(&self) {
        // If the marker cannot be updated, the next check tries again. That is safe, because each attempt writes a new
        // file. An old marker only means that the loss of newer log entries would not be noticed.
        if let Err(error) = self.marker.raise_floor() {
            tracing::error!(error = %error, "cannot update the marker file");
        }
        if let Err(error) = self.space.refresh() {
            tracing::warn!(error = %error, "cannot read the free space of the data directory");
        }
    }

    fn delete(&self, removed: Removed) {
        let mut keys: VecDeque<_> = removed
            .into_iter()
            .flat_map(|(index, chunks)| (0..chunks).map(move |chunk| entry_key(index, chunk)))
            .collect();
        while !keys.is_empty() {
            let mut batch = Batch::default();
            for key in keys.drain(..keys.len().min(MAX_DELETED_KEYS)) {
                batch.remove(key);
            }
            if let Err(error) = self.backend.write(batch) {
                tracing::warn!(error = %error, "cannot delete purged log entries");
                return;
            }
        }
    }
}
