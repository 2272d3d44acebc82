//! Makes writes durable, with one sync for all waiting writes (group commit).
//!
//! **Invariant:** a write only counts as durable when a sync that started after the write has returned. A failed sync
//! is never repeated.
//!
//! Tests can switch the syncs off ([`Safety::SyncBeforeAck`]): then writes count as durable at once, and the marker is
//! not updated.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use libra_proto::safety::{self, Safety};
use tokio::sync::{mpsc, oneshot};

use super::backend::StorageBackend;
use super::marker::Marker;
use super::stats::LogStats;
use crate::error::FatalError;
use crate::options::FatalHook;
use crate::type_config::{IoFlushed, Vote};

/// Maximum number of writes that wait for a sync. This is more than openraft ever has pending. Further appends wait.
const MAX_WAITING: usize = 1024;

type Done = oneshot::Sender<io::Result<()>>;

/// A write that waits for a sync.
enum Waiter {
    /// Log entries up to index `next`, exclusive.
    Append { next: u64, flushed: IoFlushed },
    /// Everything that was written before this waiter. Once a vote is durable, it is also written to the marker.
    Barrier { vote: Option<Vote>, done: Done },
}

/// Tells the flusher's task which writes to make durable. The task ends when all clones of this value are dropped.
#[derive(Debug, Clone)]
pub(crate) struct Flusher {
    queue: mpsc::Sender<Waiter>,
}

impl Flusher {
    /// Returns a flusher, and its task, which the caller must run.
    pub(crate) fn new(
        backend: Arc<dyn StorageBackend>,
        marker: Arc<Marker>,
        stats: Arc<LogStats>,
        on_fatal: FatalHook,
    ) -> (Self, FlusherTask) {
        let (queue, waiting) = mpsc::channel(MAX_WAITING);
        let task = FlusherTask {
            backend,
            marker,
            stats,
            on_fatal,
            waiting,
        };
        (Self { queue }, task)
    }

    /// Calls `flushed` once the log is durable up to `next`, exclusive.
    pub(crate) async fn append(&self, next: u64, flushed: IoFlushed) -> io::Result<()> {
        self.send(Waiter::Append { next, flushed }).await
    }

    /// Waits until everything that was written so far is durable, and all earlier waiters have their answer. If `vote`
    /// is given, also waits until the marker has this vote.
    pub(crate) async fn barrier(&self, vote: Option<Vote>) -> io::Result<()> {
        let (done, answer) = oneshot::channel();
        self.send(Waiter::Barrier { vote, done }).await?;
        answer.await.map_err(|_| stopped())?
    }

    async fn send(&self, waiter: Waiter) -> io::Result<()> {
        self.queue.send(waiter).await.map_err(|_| stopped())
    }
}

fn stopped() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log store has stopped")
}

/// The error after a failed sync or a failed write of the marker. Nothing more is written after it.
struct GaveUp;

/// The task of a [`Flusher`].
pub(crate) struct FlusherTask {
    backend: Arc<dyn StorageBackend>,
    marker: Arc<Marker>,
    stats: Arc<LogStats>,
    on_fatal: FatalHook,
    waiting: mpsc::Receiver<Waiter>,
}

impl FlusherTask {
    /// Runs until the queue is closed or a sync fails. Needs its own thread.
    pub(crate) fn run(mut self) {
        let mut group = Vec::new();
        // Waits for the first write, then takes all other writes that wait.
        while self.waiting.blocking_recv_many(&mut group, MAX_WAITING) > 0 {
            if self.sync_and_answer(&mut group).is_err() {
                return;
            }
        }
    }

    /// Like [`Self::run`], but as an async task. `disk` simulates the duration of each sync.
    #[cfg(feature = "simulation")]
    pub(crate) async fn run_as_task<F: Future<Output = ()>>(mut self, disk: impl Fn() -> F) {
        let mut group = Vec::new();
        while self.waiting.recv_many(&mut group, MAX_WAITING).await > 0 {
            disk().await;
            if self.sync_and_answer(&mut group).is_err() {
                return;
            }
        }
    }

    /// Syncs once for all waiting writes, then answers them.
    fn sync_and_answer(&self, group: &mut Vec<Waiter>) -> Result<(), GaveUp> {
        let is_synced = !safety::is_off(Safety::SyncBeforeAck);
        if is_synced {
            let begun = Instant::now();
            if let Err(source) = self.backend.sync() {
                self.give_up(FatalError::Sync { source }, group.drain(..));
                return Err(GaveUp);
            }
            self.stats.syncs.record(begun.elapsed());
        }
        let mut waiters = group.drain(..);
        while let Some(waiter) = waiters.next() {
            if let Err(source) = self.answer(waiter, is_synced) {
                self.give_up(FatalError::Marker { source }, waiters);
                return Err(GaveUp);
            }
        }
        Ok(())
    }

    /// Answers one waiting write. Updates the marker only if the write was really synced.
    fn answer(&self, waiter: Waiter, is_synced: bool) -> io::Result<()> {
        match waiter {
            Waiter::Append { next, flushed } => {
                if is_synced {
                    self.marker.record_durable(next);
                }
                flushed.io_completed(Ok(()));
            }
            Waiter::Barrier { vote, done } => {
                if let Some(vote) = vote.filter(|_| is_synced) {
                    self.marker.set_vote(&vote)?;
                }
                // The send fails if the caller no longer waits.
                let _ = done.send(Ok(()));
            }
        }
        Ok(())
    }

    /// Calls the fatal hook, which should end the process. If the hook returns, all waiting writes fail.
    fn give_up(&self, error: FatalError, group: impl Iterator<Item = Waiter>) {
        self.on_fatal.call(&error);
        for waiter in group {
            let failed = Err(io::Error::other(error.to_string()));
            match waiter {
                Waiter::Append { flushed, .. } => flushed.io_completed(failed),
                Waiter::Barrier { done, .. } => {
                    let _ = done.send(failed);
                }
            }
        }
    }
}
