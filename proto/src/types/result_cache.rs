//! The result cache: what the plug-in is asked, and what a statement's record says.

use serde::{Deserialize, Serialize};

use super::ids::JobId;
use crate::registry::{CacheLookup, CacheReport, StatementRecord};

/// Asks the plug-in for the result key of a query, and says when to skip its execution.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CacheRequest {
    /// Hash of the text without comments and hints, the parameters and the limits of the result. If the text has hints, a
    /// dash and the hash of the text with them follow.
    pub query: String,
    /// False if the query must run in any case.
    pub may_skip: bool,
    /// The keys of the newest stored results of this query. The plug-in also remembers the keys that it has reported.
    pub stored_keys: Vec<String>,
    /// The query may wait for an equal query in one of these pools.
    pub followed_pools: Vec<String>,
    /// An operation with an equal query that has left no result; or empty.
    pub ignored_operation: String,
    /// Whether the report should have the terms of a coordinator cache entry.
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
    /// `None` unless the statement is a cacheable query, as far as is known.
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

    /// The statement whose result this one has got.
    pub fn cache_source(&self) -> Option<JobId> {
        Some(JobId(self.cache.as_ref()?.source_job)).filter(|job| job.0 != 0)
    }

    /// The running statement whose result this one waits for.
    pub fn followed_job(&self) -> Option<JobId> {
        Some(JobId(self.cache.as_ref()?.followed_job)).filter(|job| job.0 != 0)
    }

    /// Whether Spark may skip the execution. After the loss of a server, a client may have rows of the first run.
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
