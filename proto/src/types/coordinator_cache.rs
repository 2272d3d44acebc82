//! What a statement's record says about the coordinator cache, which answers without Spark.

use super::ids::JobId;
use crate::registry::{CacheEntryTerms, StatementRecord, StatementState};
use crate::sql::{is_one_of, words};

impl StatementRecord {
    /// The statement whose cache entry this one has hit. `None` unless it was a hit in the coordinator cache.
    pub fn cache_entry_job(&self) -> Option<JobId> {
        Some(JobId(self.cache.as_ref()?.entry_job)).filter(|job| job.0 != 0)
    }

    /// Whether the statement was answered from the coordinator cache, without Spark.
    pub fn is_coordinator_hit(&self) -> bool {
        self.cache_entry_job().is_some()
    }

    /// The conditions under which later statements may reuse this one's result without Spark.
    pub fn cache_entry_terms(&self) -> Option<&CacheEntryTerms> {
        let terms = self.cache_entry.as_ref()?.terms.as_ref();
        terms.filter(|_| self.state() == StatementState::Succeeded)
    }

    /// Why the query needed Spark although the coordinator cache is on. `None` for an ordinary miss: the query is new,
    /// or something has changed.
    pub fn coordinator_miss_reason(&self) -> Option<&str> {
        let miss_reason = self.cache_entry.as_ref()?.miss_reason.as_str();
        Some(miss_reason).filter(|it| !it.is_empty() && self.active_lookup().is_some())
    }

    /// Whether the statement can change the result of a query in another session. This includes `REFRESH`, which
    /// announces a change made outside Libra.
    pub fn is_writer(&self) -> bool {
        let refreshes = || {
            words(&self.code)
                .next()
                .is_some_and(|it| is_one_of(it, &["REFRESH"]))
        };
        !self.is_query() && (self.can_write() || refreshes())
    }

    /// The directory below which a writer changes files. Empty if it can change anything.
    pub fn write_scope(&self) -> &str {
        let directory = self.written_directory.as_deref();
        // A second attempt resolves table names again, so it may write to another directory.
        directory
            .filter(|_| !self.has_run_again)
            .unwrap_or_default()
    }

    /// Whether Libra sends the statement to Spark itself, and it may change the state of its session.
    pub fn may_change_session(&self) -> bool {
        !self.only_reads && self.forwarded.is_none() && self.sql_effects().may_change_session
    }
}
