//! Opens and closes a data directory.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use super::backend::{LockedBackend, OpenError, SledBackend, StorageBackend};
use super::flusher::{Flusher, FlusherTask};
use super::guards;
use super::housekeeper::{Housekeeper, HousekeeperTask};
use super::log_store::{LogStore, StoredLog};
use super::marker::Marker;
use super::snapshot_dir::SnapshotDir;
use super::space::Space;
use super::state_machine::{SharedRegistry, StateMachine};
use super::stats::LogStats;
use crate::error::StartError;
use crate::feed::Publisher;
use crate::lock::DirLock;
use crate::options::Options;

/// How long [`Store::close`] waits for other users of the log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// An open data directory.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) marker: Arc<Marker>,
    pub(crate) space: Arc<Space>,
    pub(crate) log: LogStore,
    pub(crate) stats: Arc<LogStats>,
    pub(crate) shared: Arc<SharedRegistry>,
    pub(crate) snapshots: Arc<SnapshotDir>,
    threads: Vec<JoinHandle<()>>,
}

/// Opens the data directory in `options`, with the log in sled.
pub(crate) fn open(options: &Options) -> Result<(Store, StateMachine), StartError> {
    let lock = lock_of(options)?;
    let log_dir = options.data_dir.join("log");
    let marker = guards::check_dir(options, &log_dir)?;
    guards::check_database(&marker, &log_dir)?;
    let backend = SledBackend::open(&log_dir).map_err(|error| not_opened(&log_dir, error))?;
    assemble(options, lock, marker, Arc::new(backend))
}

/// Opens the data directory in `options`, with the log on `backend`.
pub(crate) fn open_on(
    options: &Options,
    backend: Arc<dyn StorageBackend>,
) -> Result<(Store, StateMachine), StartError> {
    let lock = lock_of(options)?;
    let marker = guards::check_dir(options, &options.data_dir.join("log"))?;
    assemble(options, lock, marker, backend)
}

fn lock_of(options: &Options) -> Result<DirLock, StartError> {
    match &options.lock {
        Some(lock) => Ok(lock.clone()),
        None => DirLock::acquire(&options.data_dir),
    }
}

fn assemble(
    options: &Options,
    lock: DirLock,
    marker: Marker,
    backend: Arc<dyn StorageBackend>,
) -> Result<(Store, StateMachine), StartError> {
    let dir = &options.data_dir;
    let log_dir = dir.join("log");
    let backend: Arc<dyn StorageBackend> = Arc::new(LockedBackend::new(backend, lock));
    // From now on, the content counts as durable. So it must be synced first, because a killed process may not have
    // synced all of it.
    let synced = backend.sync();
    synced.map_err(|error| StartError::io("sync", &log_dir, error))?;
    let found = StoredLog::read(&*backend).map_err(|error| damaged_or_io(&log_dir, error))?;
    let snapshot_dir = dir.join("snapshots");
    let purged = found.index.purged();
    let (snapshots, restored) = SnapshotDir::open(&snapshot_dir, &options.cluster_name, purged)?;
    let next = restored.meta.last_log_id.map_or(0, |id| id.index + 1);
    guards::check_content(&marker, &log_dir, &found, next)?;

    marker.record_durable(found.index.next());
    let marker = Arc::new(marker);
    let space = Arc::new(Space::new(dir, options.disk));
    let checked = space.refresh();
    checked.map_err(|e| StartError::io("check the free space of", dir, e))?;
    let stats = Arc::new(LogStats::default());
    let (flusher, flushing) = Flusher::new(
        Arc::clone(&backend),
        Arc::clone(&marker),
        Arc::clone(&stats),
        options.on_fatal.clone(),
    );
    let (housekeeper, housekeeping) = Housekeeper::new(
        Arc::clone(&backend),
        Arc::clone(&marker),
        Arc::clone(&space),
    );

    let publisher = Publisher::new(options.feed_capacity);
    let shared = Arc::new(SharedRegistry::new(restored.registry, publisher, next));
    let snapshots = Arc::new(snapshots);
    let state_machine = StateMachine::new(
        Arc::clone(&shared),
        Arc::clone(&snapshots),
        Arc::clone(&space),
        restored.meta,
    );
    let store = Store {
        log: LogStore::new(
            backend,
            found,
            Arc::clone(&marker),
            flusher,
            housekeeper,
            Arc::clone(&stats),
        ),
        marker,
        space,
        stats,
        shared,
        snapshots,
        threads: run_tasks(options, flushing, housekeeping)?,
    };
    Ok((store, state_machine))
}

/// Starts the background tasks of the store: each on a thread of its own, or as an async task if the disk is
/// simulated. Returns the threads.
fn run_tasks(
    options: &Options,
    flushing: FlusherTask,
    housekeeping: HousekeeperTask,
) -> Result<Vec<JoinHandle<()>>, StartError> {
    #[cfg(feature = "simulation")]
    if let Some(takes) = options.simulated_disk {
        tokio::spawn(flushing.run_as_task(move || tokio::time::sleep(takes)));
        tokio::spawn(housekeeping.run_as_task());
        return Ok(Vec::new());
    }
    let spawned = |e| StartError::io("start a thread for", &options.data_dir, e);
    let thread = |name, work: Box<dyn FnOnce() + Send>| {
        super::spawn(name, options.on_fatal.clone(), work).map_err(spawned)
    };
    Ok(vec![
        thread("libra-flush", Box::new(move || flushing.run()))?,
        thread("libra-housekeeping", Box::new(move || housekeeping.run()))?,
    ])
}

pub(super) fn not_opened(log_dir: &Path, error: OpenError) -> StartError {
    match error {
        OpenError::Damaged(found) => StartError::Damaged {
            path: log_dir.to_owned(),
            found,
        },
        OpenError::Io(error) => damaged_or_io(log_dir, error),
    }
}

pub(super) fn damaged_or_io(path: &Path, error: io::Error) -> StartError {
    match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => StartError::Damaged {
            path: path.to_owned(),
            found: error.to_string(),
        },
        _ => StartError::io("open", path, error),
    }
}

impl Store {
    /// Makes all written data durable, and releases the data directory. Raft must have been shut down before. Returns
    /// an error if the last sync failed, or the log is still being read after ten seconds.
    pub(crate) async fn close(self) -> io::Result<()> {
        let flushed = self.log.flush().await;
        let is_held = self.log.release();
        let deadline = tokio::time::Instant::now() + CLOSE_TIMEOUT;
        while is_held() {
            if tokio::time::Instant::now() > deadline {
                let reason = "the log is still being read";
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }
            tokio::time::sleep(CLOSE_POLL_INTERVAL).await;
        }
        // The threads end when their channels are closed.
        for thread in self.threads {
            // A panic was reported already, by the fatal hook.
            let _ = tokio::task::spawn_blocking(|| thread.join()).await;
        }
        flushed
    }
}
