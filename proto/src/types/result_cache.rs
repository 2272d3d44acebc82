//! The result cache: the request to the plug-in, and the cache fields of a statement's record.

use serde::{Deserialize, Serialize};

use super::ids::JobId;
use crate::registry::{CacheLookup, CacheReport, StatementRecord};

/// Asks the plug-in for the result key of a query, and says when to skip its execution.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CacheRequest {
    /// Hash of the SQL text (without comments and hints), its parameters and the result's limits. If the text has
    /// hints, a dash follows, and then a second hash that includes the hints.
    pub query: String,
    /// False if the query must run in any case.
    pub may_skip: bool,
    /// The keys of the newest stored results of this query. The plug-in also remembers the keys that it has reported.
    pub stored_keys: Vec<String>,
    /// The query may wait for an equal query in one of these pools.
    pub followed_pools: Vec<String>,
    /// An operation with an equal query that left no result, so this query must not wait for it. Empty = none.
    pub ignored_operation: String,
    /// Whether the plug-in should also report the conditions for a coordinator cache entry.
    pub wants_entry_terms: bool,
}

impl CacheReport {
    /// The report of a query whose result is not cacheable.
    pub fn refused(reason: &str) -> Self {
        Self {
            refusal: reason.to_owned(),
            ..Self::default()
        }
    }
}

impl StatementRecord {
    /// The statement's cache lookup. `None` if it has none, or is known not to be cacheable.
    pub fn active_lookup(&self) -> Option<&CacheLookup> {
        self.cache.as_deref().filter(|it| it.refusal.is_empty())
    }

    /// Why the query is not cacheable.
    pub fn cache_refusal(&self) -> Option<&str> {
        Some(self.cache.as_ref()?.refusal.as_str()).filter(|it| !it.is_empty())
    }

    /// Why the query missed the cache in Spark, if that is known.
    pub fn spark_miss_reason(&self) -> Option<&str> {
        let difference = self.cache.as_ref()?.difference.as_str();
        self.cache_refusal()
            .or(Some(difference).filter(|it| !it.is_empty()))
    }

    /// The statement whose cached result this one has reused.
    pub fn cache_source(&self) -> Option<JobId> {
        Some(JobId(self.cache.as_ref()?.source_job)).filter(|job| job.0 != 0)
    }

    /// The running statement whose result this one waits for.
    pub fn followed_job(&self) -> Option<JobId> {
        Some(JobId(self.cache.as_ref()?.followed_job)).filter(|job| job.0 != 0)
    }

    /// Whether Spark may skip the execution. Never on a second run after the loss of a server, because a client may
    /// already have rows of the first run.
    pub fn may_be_skipped(&self) -> bool {
        !self.has_run_again && self.active_lookup().is_some_and(|it| it.skips_left > 0)
    }

    /// Whether the statement has no slot because Spark has skipped it, and not because a server was lost.
    pub fn waits_after_skip(&self) -> bool {
        let was_skipped = self
            .cache
            .as_ref()
            .is_some_and(|it| !it.first_operation_id.is_empty());
        self.waits_again && was_skipped && !self.has_run_again
    }
}
