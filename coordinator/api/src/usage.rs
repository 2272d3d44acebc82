//! API types of what statements consume.

use libra_proto::registry;
use serde::{Deserialize, Serialize};

/// What tasks have consumed in Spark.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    /// The time for which the tasks have used processor cores, in seconds.
    #[schema(example = 12.5)]
    pub core_seconds: f64,
    /// Bytes read from tables and files.
    pub read_bytes: u64,
    /// Bytes written to tables and files.
    pub written_bytes: u64,
    /// Number of data files that the writes have created.
    #[serde(default)]
    pub written_files: u64,
    /// Bytes that the tasks have written for other tasks, in a shuffle.
    pub shuffle_bytes: u64,
    /// Bytes that were written to disk because they did not fit into memory.
    pub spill_bytes: u64,
    /// Number of ended tasks, including the failed ones.
    pub tasks: u64,
    /// Number of failed tasks.
    pub failed_tasks: u64,
    /// The time in which all tasks have waited for cores, in seconds.
    #[serde(default)]
    pub core_wait_seconds: f64,
    /// Number of tasks that were killed for another pool. They count neither as tasks nor as failed ones.
    #[serde(default)]
    pub preempted_tasks: u64,
    /// The core time of those tasks, in seconds. It is not part of `coreSeconds`.
    #[serde(default)]
    pub preempted_core_seconds: f64,
}

impl From<registry::Usage> for Usage {
    fn from(usage: registry::Usage) -> Self {
        Self {
            core_seconds: usage.core_ms as f64 / 1_000.0,
            read_bytes: usage.read_bytes,
            written_bytes: usage.written_bytes,
            written_files: usage.written_files,
            shuffle_bytes: usage.shuffle_bytes,
            spill_bytes: usage.spill_bytes,
            tasks: usage.tasks,
            failed_tasks: usage.failed_tasks,
            core_wait_seconds: usage.core_wait_ms as f64 / 1_000.0,
            preempted_tasks: usage.preempted_tasks,
            preempted_core_seconds: usage.preempted_core_ms as f64 / 1_000.0,
        }
    }
}

impl From<Usage> for registry::Usage {
    fn from(usage: Usage) -> Self {
        Self {
            core_ms: (usage.core_seconds * 1_000.0) as u64,
            read_bytes: usage.read_bytes,
            written_bytes: usage.written_bytes,
            written_files: usage.written_files,
            shuffle_bytes: usage.shuffle_bytes,
            spill_bytes: usage.spill_bytes,
            tasks: usage.tasks,
            failed_tasks: usage.failed_tasks,
            // Only batches report their own usage, and they share their cores with nobody.
            ..Self::default()
        }
    }
}

/// What the statements of one user, of one pool or with one tag have consumed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UsageSum {
    /// The name of the user or of the pool, or the tag. In a report by pool and user, it is `POOL/USER`.
    #[schema(example = "alice")]
    pub name: String,
    /// The pool, only in a report by pool and user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// The user, only in a report by pool and user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Number of ended statements, including those without tasks.
    pub statements: u64,
    /// What they have consumed.
    #[serde(flatten)]
    pub usage: Usage,
    /// Number of statements that got the result of an equal query.
    #[serde(default)]
    pub cache_hits: u64,
    /// The core time that those statements would have taken, in seconds.
    #[serde(default)]
    pub saved_core_seconds: f64,
}

/// The usage of a period. The longest core time comes first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UsageList {
    /// One entry for each user, pool or tag.
    pub usage: Vec<UsageSum>,
}
