//! What a Spark process and a coordinator tell each other about the locks and versions of tables.
//!
//! A process always reports all its locks. So a message that is lost or repeated does no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::admin::{LockState, TableLock};
use crate::registry::{FileCommit, IncompleteTable, Lock, LockOwner, WriteRequest};

/// A process that is silent for this long loses its locks, except those that have a commit grant.
pub const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
/// With more directories, a mark covers its whole table.
const MAX_MARKED_DIRECTORIES: usize = 4_096;

/// The locks that a Spark process holds or wants.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LockReport {
    pub process: String,
    pub sequence: u64,
    pub locks: Vec<Lock>,
    /// The requests of guarded writes that have no answer yet.
    pub writes: Vec<WriteRequest>,
    /// The highest directory version that the process knows.
    pub known_version: u64,
}

/// The state of the registry after a [`LockReport`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LockAnswer {
    pub registry_id: String,
    /// Process and sequence number of the report. The process is empty before the first report.
    pub process: String,
    pub sequence: u64,
    /// The locks that the registry has for the process. A reported lock that is missing here is lost.
    pub locks: Vec<QueuedLock>,
    /// The ids of the write requests that are refused. A refusal is final.
    pub refused_writes: Vec<u64>,
    /// The directories that have changed since [`LockReport::known_version`], with their versions.
    pub versions: BTreeMap<String, u64>,
    /// A lower bound for the versions of all directories.
    pub version_floor: u64,
    /// A cached file list is valid only while this is unchanged. 0 = none may be cached: `tables.writers` is `any`.
    pub listing_epoch: u64,
    /// The directories whose files are being changed now.
    pub changing: BTreeSet<String>,
    /// The commits whose process has stopped answering, or that have left a mark. Queries of their tables fail.
    pub abandoned: Vec<AbandonedCommit>,
    /// The REST addresses of all coordinators. Only for batches.
    pub coordinators: Vec<String>,
}

/// The place of a lock in the queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueuedLock {
    pub id: u64,
    pub ticket: u64,
    /// The operations or batches that are ahead in the queue. Empty = the lock is held.
    pub waits_for: Vec<String>,
}

/// A commit that its process has begun and not finished. Its table may be incomplete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AbandonedCommit {
    /// The server or the batch that holds the locks.
    pub owner: String,
    /// The id of the statement. Empty for a batch or a streaming query.
    pub job_id: String,
    /// What the owner has locked or changed, as in `Lock::name`: tables, partitions, and directories with a trailing
    /// slash.
    pub names: BTreeSet<String>,
    /// The commit has ended, and has left an [`IncompleteTable`]. Otherwise its owner still holds the locks.
    pub has_ended: bool,
}

impl FileCommit {
    /// Whether the owner reports the end of the lock.
    pub fn has_ended(&self) -> bool {
        self.has_failed || !self.replaced.is_empty()
    }
}

impl Lock {
    /// The mark that this lock leaves if its commit does not finish. `owner` is the server or batch.
    pub fn mark(&self, owner: &str, now_ms: u64) -> Option<IncompleteTable> {
        let commit = self.commit.as_ref()?;
        (!commit.directories.is_empty()).then(|| IncompleteTable {
            table: commit.table.clone(),
            directories: commit.directories.clone(),
            owner: owner.to_owned(),
            job: self.job,
            marked_at_ms: now_ms,
        })
    }
}

impl IncompleteTable {
    /// The directories in which queries fail: that of the table, and those of its marked partitions elsewhere.
    pub fn unreadable_directories(&self) -> impl Iterator<Item = &String> {
        let outside = self.directories.iter();
        std::iter::once(&self.table).chain(outside.filter(|it| !it.starts_with(&self.table)))
    }

    /// Adds this mark to those of all tables, and keeps the directories of its table's earlier mark.
    pub fn add_to(mut self, marks: &mut BTreeMap<String, Self>) {
        let earlier = marks.remove(&self.table).unwrap_or_default();
        self.directories.extend(earlier.directories);
        self.directories.sort();
        self.directories.dedup();
        if self.directories.len() > MAX_MARKED_DIRECTORIES {
            let whole = self.unreadable_directories().take(MAX_MARKED_DIRECTORIES);
            self.directories = whole.cloned().collect();
            self.directories.sort();
        }
        marks.insert(self.table.clone(), self);
    }
}

impl LockOwner {
    /// Whether the process has not renewed its locks for [`LOCK_TIMEOUT`].
    pub fn is_silent(&self, now_ms: u64) -> bool {
        u128::from(now_ms.saturating_sub(self.heard_at_ms)) > LOCK_TIMEOUT.as_millis()
    }
}

impl TableLock {
    /// Whether the owner has stopped answering during a commit. No timeout frees such a lock.
    pub fn is_stuck(&self) -> bool {
        self.owner_is_silent && self.state() == LockState::Granted
    }

    /// Whether this is a stuck lock, or the mark of an incomplete table.
    pub fn needs_attention(&self) -> bool {
        self.is_stuck() || self.state() == LockState::Incomplete
    }
}
