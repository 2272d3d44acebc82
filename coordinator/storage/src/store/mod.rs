//! The files of the results: one append-only file per (job, epoch) below `<data-dir>/results/`.
//!
//! - `format`, `scan`, `index`: file format, check of a file, positions of rows.
//! - `growth`: lets readers follow a result while it is written. `reader`: tracks the client that reads the rows
//!   beyond the size limit.
//! - `fence`: refuses writers of older epochs.
//! - `pages`: limits how much of the page cache long results occupy.
//!
//! **Invariant:** all file access runs through `disk::Disk`, never on an async thread. A result is stored if and only
//! if its file is in the directory; there is no other list of results. The cache only has files that matched their
//! manifest.

pub(super) mod cache;
pub(super) mod disk;
mod fence;
pub(super) mod format;
pub(super) mod growth;
pub(super) mod index;
pub(super) mod names;
pub(super) mod pages;
pub(super) mod reader;
pub(super) mod scan;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use libra_proto::registry::Replica;
use libra_proto::types::{Epoch, JobId, NodeId};

use cache::Cache;
pub use disk::{Disk, Threads};
use fence::Fence;
use growth::GrowingResults;
use libra_config::cluster_settings::EffectiveConfig;
use pages::Pages;

use super::metrics::ResultMetrics;
use crate::peer::Peers;

/// Maximum number of concurrent disk calls of writers.
const MAX_CONCURRENT_WRITES: usize = 16;
/// Maximum number of concurrent disk calls of readers.
const MAX_CONCURRENT_READS: usize = 16;
/// Maximum number of concurrent reads from other nodes. Local reads have a separate limit, so slow nodes do not block
/// them.
const MAX_CONCURRENT_REMOTE_READS: usize = 64;

/// Maximum size of a stored result. Longer results are cut, and marked as truncated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of rows. Longer results are cut after exactly this many rows.
    pub max_rows: u64,
    /// Maximum number of Arrow bytes. Larger results are cut after the last batch that fits.
    pub max_bytes: u64,
}

/// Options of a [`ResultStore`].
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// The directory of the results: `<data-dir>/results`.
    pub dir: PathBuf,
    /// This node's id, for the replicas in manifests.
    pub node_id: NodeId,
    /// Id of this node's data directory. The id changes if the directory is deleted, so that old manifests no longer count
    /// this node as a replica.
    pub store_uuid: String,
    /// Maximum size of a stored result.
    pub limits: Limits,
    /// Maximum size in bytes of a result that is stored in the registry, if the registry has room. 0 = the registry
    /// stores no results.
    pub inline_bytes: usize,
}

/// The part of the registry that the result store uses.
#[async_trait]
pub trait ReplicaRegistry: Send + Sync + 'static {
    /// Records the nodes that have replicas of an unfinished result, the owner first. The call may fail, and nobody waits
    /// for it, because the list of nodes is only needed if the owner dies.
    async fn record_replicas(&self, job: JobId, epoch: Epoch, nodes: Vec<NodeId>);

    /// Whether the registry has room for a result with this many bytes. A result in the registry needs no file.
    fn has_room(&self, bytes: u64) -> bool;
}

/// A file in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredResult {
    pub job: JobId,
    pub epoch: Epoch,
    /// Length of the file in bytes.
    pub length: u64,
    /// Time since the last write to the file.
    pub age: Duration,
}

/// The results on this node's disk. Cheap to clone.
#[derive(Clone)]
pub struct ResultStore {
    inner: Arc<Inner>,
}

impl fmt::Debug for ResultStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = &self.inner.options;
        f.debug_struct("ResultStore")
            .field("options", options)
            .finish_non_exhaustive()
    }
}

struct Inner {
    options: StoreOptions,
    writes: Disk,
    reads: Disk,
    remote_reads: Disk,
    workbooks: Disk,
    cache: Cache,
    peers: OnceLock<Peers>,
    replica_registry: OnceLock<Arc<dyn ReplicaRegistry>>,
    settings: OnceLock<EffectiveConfig>,
    fence: Fence,
    pages: Arc<Pages>,
    growing: GrowingResults,
    metrics: ResultMetrics,
}

impl ResultStore {
    /// Opens the store. Creates its directory if necessary.
    ///
    /// # Errors
    /// When the directory cannot be created.
    pub async fn open(options: StoreOptions) -> io::Result<Self> {
        Self::open_on(options, Threads::Own).await
    }

    /// Like [`ResultStore::open`], but runs blocking work on `threads`.
    pub async fn open_on(options: StoreOptions, threads: Threads) -> io::Result<Self> {
        let writes = Disk::new(MAX_CONCURRENT_WRITES, threads);
        let dir = options.dir.clone();
        writes.run(move || names::create_root(&dir)).await??;
        Ok(Self {
            inner: Arc::new(Inner {
                options,
                writes,
                reads: Disk::new(MAX_CONCURRENT_READS, threads),
                // These reads wait for the network, so they never run on the caller's thread.
                remote_reads: Disk::new(MAX_CONCURRENT_REMOTE_READS, Threads::Own),
                // Unpacking a workbook takes a whole core, and memory for all its texts.
                workbooks: Disk::new(1, threads),
                cache: Cache::default(),
                peers: OnceLock::new(),
                replica_registry: OnceLock::new(),
                settings: OnceLock::new(),
                fence: Fence::default(),
                pages: Arc::default(),
                growing: GrowingResults::default(),
                metrics: ResultMetrics::new().map_err(io::Error::other)?,
            }),
        })
    }

    /// The store's metrics.
    pub fn metrics(&self) -> &ResultMetrics {
        &self.inner.metrics
    }

    /// Connects the store to other nodes. Without this call, the store only uses its own disk. Only the first call has
    /// an effect.
    pub fn set_peers(&self, peers: Peers) {
        let _ = self.inner.peers.set(peers);
    }

    /// Sets the registry that records which nodes have replicas of an unfinished result. Only the first call has an
    /// effect.
    pub fn set_replica_registry(&self, replica_registry: Arc<dyn ReplicaRegistry>) {
        let _ = self.inner.replica_registry.set(replica_registry);
    }

    /// Takes the limits from the cluster's settings from now on. Only the first call has an effect.
    pub fn follow_settings(&self, settings: EffectiveConfig) {
        let _ = self.inner.settings.set(settings);
    }

    /// The limits for a stored result, and the maximum size in bytes of a result that the registry stores.
    pub(super) fn limits(&self) -> (Limits, usize) {
        let options = &self.inner.options;
        let Some(settings) = self.inner.settings.get() else {
            return (options.limits, options.inline_bytes);
        };
        let results = &settings.config().results;
        let limits = Limits {
            max_rows: results.row_limit(),
            max_bytes: results.max_bytes,
        };
        (limits, usize::try_from(results.inline_bytes).unwrap_or(0))
    }

    /// Removes the files of an ended job, except for the job's result: the file of the epoch `keep`. Returns the
    /// number of removed files.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn remove_other_epochs(&self, job: JobId, keep: Epoch) -> io::Result<usize> {
        let dir = self.inner.options.dir.clone();
        self.writes()
            .run(move || names::remove(&dir, job, Some(keep)))
            .await?
    }

    /// Removes all files of a job. Returns the number of removed files. Readers that have a file open can continue.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn remove(&self, job: JobId) -> io::Result<usize> {
        self.inner.cache.forget(job);
        self.inner.fence.forget(job);
        let dir = self.inner.options.dir.clone();
        self.writes()
            .run(move || names::remove(&dir, job, None))
            .await?
    }

    /// All files in the store, in no particular order.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn list(&self) -> io::Result<Vec<StoredResult>> {
        let dir = self.inner.options.dir.clone();
        self.reads().run(move || names::list(&dir)).await?
    }

    pub(super) fn path(&self, job: JobId, epoch: Epoch) -> PathBuf {
        names::path(&self.inner.options.dir, job, epoch)
    }

    pub(super) fn writes(&self) -> &Disk {
        &self.inner.writes
    }

    pub(super) fn pages(&self) -> &Arc<Pages> {
        &self.inner.pages
    }

    pub(super) fn growing(&self) -> &GrowingResults {
        &self.inner.growing
    }

    pub fn fence(&self) -> &Fence {
        &self.inner.fence
    }

    pub(super) fn replica_registry(&self) -> Option<&Arc<dyn ReplicaRegistry>> {
        self.inner.replica_registry.get()
    }

    pub(super) fn reads(&self) -> &Disk {
        &self.inner.reads
    }

    pub(super) fn remote_reads(&self) -> &Disk {
        &self.inner.remote_reads
    }

    pub(super) fn workbooks(&self) -> &Disk {
        &self.inner.workbooks
    }

    pub fn peers(&self) -> Option<&Peers> {
        self.inner.peers.get()
    }

    pub(super) fn cache(&self) -> &Cache {
        &self.inner.cache
    }

    pub(super) fn replica(&self) -> Replica {
        Replica {
            node_id: self.inner.options.node_id.0,
            store_uuid: self.inner.options.store_uuid.clone(),
        }
    }

    /// Whether the registry has room for a result with this many bytes.
    pub(super) fn has_room_inline(&self, bytes: u64) -> bool {
        self.replica_registry()
            .is_some_and(|replica_registry| replica_registry.has_room(bytes))
    }

    /// The directory of the store.
    pub fn dir(&self) -> &Path {
        &self.inner.options.dir
    }
}
