//! Which statements use the result cache, and what it has saved.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use libra_actors::ports::ResultStorePort as _;
use libra_api::SubmitRequest;
use libra_proto::registry::{CacheLookup, StatementRecord, StatementState, Submit};
use libra_proto::sql::{classify, may_name_table, query_hash};
use libra_proto::types::JobId;
use serde_json::json;

use crate::{Caller, ServiceError, StatementService};

/// A summary covers this many statements, so that it does not lock the registry for long.
const SUMMARY_STATEMENTS: usize = 10_000;

/// How the latest successful queries have got their results.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CacheSummary {
    /// The setting `results.cache`.
    pub is_on: bool,
    pub queries: u64,
    /// Number of those queries that got an earlier result.
    pub hits: u64,
    /// Number of those that needed no Spark.
    pub coordinator_hits: u64,
    /// The writers that suspend exact hits in the coordinator cache now.
    pub blockers: Vec<String>,
    /// The core time that they would have taken, in milliseconds.
    pub saved_core_ms: u64,
    /// Each miss reason with its number of queries, the most frequent first.
    pub refusals: Vec<(String, u64)>,
}

impl StatementService {
    /// `None` if the statement is no query.
    pub(crate) fn wanted_lookup(
        &self,
        caller: &Caller,
        request: &SubmitRequest,
    ) -> Option<Box<CacheLookup>> {
        if !classify(&request.code).is_query() {
            return None;
        }
        let mut cache = Box::<CacheLookup>::default();
        if request.cache == Some(false) {
            cache.refusal = "the request has switched the result cache off".to_owned();
        } else if may_name_table(&request.code) {
            let limits = &self.core.config().results;
            let max_rows = limits.row_limit().min(request.max_rows.unwrap_or(u64::MAX));
            // With `run-as: user`, a user's code controls the driver, and can make it report any result key.
            // The same holds for users' own servers while a catalog has `identity: user`.
            let is_per_user =
                self.core.options.token_source.is_some() || self.core.has_user_catalogs();
            let user = is_per_user.then(|| caller.user().as_str());
            let context = json!([request.parameters, max_rows, limits.max_bytes, user]);
            cache.query = query_hash(&request.code, &context);
        } else {
            cache.refusal = "it reads no table".to_owned();
        }
        Some(cache)
    }

    /// Excludes the cache entries whose result files cannot be read, because the registry cannot detect lost files.
    pub(crate) async fn exclude_unreadable_results(&self, submit: &mut Submit) {
        for (job, file) in self.core.view(|it| it.cached_files(submit)) {
            if !self.core.results.can_read(job, &file).await {
                submit.unreadable_jobs.push(job.0);
            }
        }
    }

    /// Sums up the queries that the caller may see, among the latest 10,000 statements in the registry.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn cache_summary(&self, caller: &Caller) -> Result<CacheSummary, ServiceError> {
        self.core.catch_up(caller).await?;
        let now_ms = self.core.now_ms();
        Ok(self.core.view(|registry| {
            let blockers = registry.cache_blockers(now_ms);
            let mut summary = CacheSummary {
                is_on: registry.caches_results(),
                blockers: blockers.into_iter().map(|it| it.writer).collect(),
                ..CacheSummary::default()
            };
            let mut refusals = BTreeMap::new();
            let latest = registry
                .statements_before(None, None)
                .take(SUMMARY_STATEMENTS);
            let queries =
                latest.filter(|it| it.cache.is_some() && it.state() == StatementState::Succeeded);
            for query in queries.filter(|it| caller.sees(&it.user)) {
                summary.queries += 1;
                summary.hits += u64::from(query.cache_source().is_some());
                summary.saved_core_ms += query.usage.unwrap_or_default().saved_core_ms;
                summary.coordinator_hits += u64::from(query.is_coordinator_hit());
                if let Some(reason) = query
                    .spark_miss_reason()
                    .or(query.coordinator_miss_reason())
                {
                    *refusals.entry(reason.to_owned()).or_default() += 1;
                }
            }
            summary.refusals.extend(refusals);
            summary.refusals.sort_by_key(|(_, count)| Reverse(*count));
            summary
        }))
    }
}

impl Caller {
    /// The statement whose result `statement` has got, if the caller may see it.
    pub fn visible_source(&self, statement: &StatementRecord) -> Option<JobId> {
        let user = &statement.cache.as_ref()?.source_user;
        statement.cache_source().filter(|_| self.sees(user))
    }
}
