//! Finds the cached results of a query, and the pools whose equal queries the query may wait for.

use std::sync::Arc;

use libra_proto::registry::{PoolRecord, StatementRecord, Submit};
use libra_proto::types::CacheRequest;

use crate::state::Registry;

/// Spark limits the size of headers, and other headers need room too.
const MAX_STORED_KEYS: usize = 8;
const MAX_FOLLOWED_POOLS: usize = 8;

impl Registry {
    /// Whether the result cache is on.
    pub fn caches_results(&self) -> bool {
        self.settings().is_some_and(|it| it.result_cache)
    }

    /// The cache lookup that is sent to the plug-in with a query. `None` if the statement is not cacheable.
    pub fn cache_request(&self, statement: &StatementRecord) -> Option<CacheRequest> {
        let cache = statement.active_lookup()?;
        let keys = self
            .cached_results(&cache.query)
            .map(|(key, _)| key.to_owned());
        let own = self.pool(&statement.pool);
        let higher = self
            .pools()
            .filter(|it| own.is_some_and(|own| it.name != own.name && is_at_least(it, own)));
        let pools = own.into_iter().chain(higher).map(|it| it.name.clone());
        Some(CacheRequest {
            query: cache.query.clone(),
            may_skip: statement.may_be_skipped(),
            stored_keys: keys.take(MAX_STORED_KEYS).collect(),
            followed_pools: pools.take(MAX_FOLLOWED_POOLS).collect(),
            ignored_operation: cache.equal_operation_id.clone(),
            wants_entry_terms: statement
                .cache_entry
                .as_ref()
                .is_some_and(|it| !it.cache_key.is_empty()),
        })
    }

    /// The newest statement that has the query of `statement` and this key, and whose result a working node has.
    pub fn cached_result(
        &self,
        statement: &StatementRecord,
        key: &str,
    ) -> Option<&Arc<StatementRecord>> {
        let mut results = self.cached_results(&statement.active_lookup()?.query);
        results.find(|(it, _)| *it == key).map(|(_, source)| source)
    }

    /// The statement whose result `statement` has got; `None` unless it is a cache hit.
    pub fn result_source(&self, statement: &StatementRecord) -> Option<&Arc<StatementRecord>> {
        self.statement(statement.cache_source()?)
    }

    /// Whether a result of the new query is stored, which Spark may find valid. Only results of the same pool or user
    /// count, because the answer must not reveal which queries other users run.
    pub(crate) fn may_hit_in_spark(&self, command: &Submit) -> bool {
        let cache = command.cache.as_ref();
        let Some(cache) = cache.filter(|it| it.refusal.is_empty() && self.caches_results()) else {
            return false;
        };
        self.cached_results(&cache.query).any(|(_, source)| {
            let hits = self.index.dependents.get(&source.job).into_iter().flatten();
            std::iter::once(source)
                .chain(hits.filter_map(|job| self.statement(*job)))
                .any(|it| it.pool == command.pool || it.user == command.user)
        })
    }

    /// Keys and their statements, the newest first.
    fn cached_results<'a>(
        &'a self,
        query: &str,
    ) -> impl Iterator<Item = (&'a str, &'a Arc<StatementRecord>)> + use<'a> {
        let jobs = self
            .index
            .cached_results
            .get(query)
            .into_iter()
            .flatten()
            .rev();
        jobs.filter_map(|job| {
            let source = self
                .statement(*job)
                .filter(|it| self.has_whole_result(it))?;
            Some((source.cache.as_ref()?.key.as_str(), source))
        })
    }

    /// Whether a working node has all rows of the statement.
    pub(super) fn has_whole_result(&self, statement: &StatementRecord) -> bool {
        let result = statement.result.as_ref().filter(|it| !it.truncated);
        result.is_some_and(|result| {
            !result.inline.is_empty() || result.replicas.iter().any(|it| self.is_reachable(it))
        })
    }
}

/// Whether `pool` gets cores at least as soon as `other`, according to each scheduling setting.
fn is_at_least(pool: &PoolRecord, other: &PoolRecord) -> bool {
    let patience_ms = |it: &PoolRecord| it.preempt_after_ms.unwrap_or(u32::MAX);
    pool.weight >= other.weight
        && pool.min_share >= other.min_share
        && pool.reserved_cores >= other.reserved_cores
        && patience_ms(pool) <= patience_ms(other)
}
