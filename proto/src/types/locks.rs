//! What a Spark process and a coordinator tell each other about the locks and versions of tables.
//!
//! A process always reports all its locks. So a message that is lost or repeated does no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::admin::{LockState, TableLock};
use crate::registry::{Lock, WriteRequest};

/// A process that is silent for this long loses its locks, except those that have a commit grant.
pub const LOCK_TIMEOUT: Duration = Duration::from_secs(20);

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
    /// The commits whose process has died or stopped answering. Queries of their tables fail.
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
}

impl TableLock {
    /// Whether the owner has stopped answering during a commit. No timeout frees such a lock.
    pub fn is_stuck(&self) -> bool {
        self.owner_is_silent && self.state() == LockState::Granted
    }
}
