//! Finds the stored results that a query can reuse, and the pools whose queries it may wait for.

use std::sync::Arc;

use libra_proto::registry::{PoolRecord, StatementRecord};
use libra_proto::types::ReuseRequest;

use super::state::Registry;

/// Spark limits the size of headers, and other headers need room too.
const MAX_STORED_KEYS: usize = 8;
const MAX_FOLLOWED_POOLS: usize = 8;

impl Registry {
    /// Whether the cluster reuses results.
    pub fn reuses_results(&self) -> bool {
        self.settings().is_some_and(|it| it.reuse_results)
    }

    /// What the plug-in gets with a query. `None` if the statement takes no part in reuse.
    pub fn reuse_request(&self, statement: &StatementRecord) -> Option<ReuseRequest> {
        let reuse = statement.active_reuse()?;
        let keys = self
            .reusable_results(&reuse.query)
            .map(|(key, _)| key.to_owned());
        let own = self.pool(&statement.pool);
        let higher = self
            .pools()
            .filter(|it| own.is_some_and(|own| it.name != own.name && is_at_least(it, own)));
        let pools = own.into_iter().chain(higher).map(|it| it.name.clone());
        Some(ReuseRequest {
            query: reuse.query.clone(),
            may_skip: statement.may_be_skipped(),
            stored_keys: keys.take(MAX_STORED_KEYS).collect(),
            followed_pools: pools.take(MAX_FOLLOWED_POOLS).collect(),
            ignored_operation: reuse.equal_operation_id.clone(),
            wants_shortcut: statement
                .shortcut
                .as_ref()
                .is_some_and(|it| !it.address.is_empty()),
        })
    }

    /// The newest statement that has the query of `statement` and this key, and whose result a working node has.
    pub fn reusable_result(
        &self,
        statement: &StatementRecord,
        key: &str,
    ) -> Option<&Arc<StatementRecord>> {
        let mut results = self.reusable_results(&statement.active_reuse()?.query);
        results.find(|(it, _)| *it == key).map(|(_, source)| source)
    }

    /// The statement whose result `statement` has got; `None` if it has reused none.
    pub fn result_source(&self, statement: &StatementRecord) -> Option<&Arc<StatementRecord>> {
        self.statement(statement.reused_from()?)
    }

    /// Keys and their statements, the newest first.
    fn reusable_results<'a>(
        &'a self,
        query: &str,
    ) -> impl Iterator<Item = (&'a str, &'a Arc<StatementRecord>)> + use<'a> {
        let jobs = self.index.reusable.get(query).into_iter().flatten().rev();
        jobs.filter_map(|job| {
            let source = self
                .statement(*job)
                .filter(|it| self.has_whole_result(it))?;
            Some((source.reuse.as_ref()?.key.as_str(), source))
        })
    }

    /// Whether a working node has all rows of the statement.
    pub(super) fn has_whole_result(&self, statement: &StatementRecord) -> bool {
        let result = statement.result.as_ref().filter(|it| !it.truncated);
        result.is_some_and(|it| {
            !it.inline.is_empty() || it.holders.iter().any(|it| self.is_reachable(it))
        })
    }
}

/// Whether `pool` gets cores at least as soon as `other`, by each of its terms.
fn is_at_least(pool: &PoolRecord, other: &PoolRecord) -> bool {
    let patience_ms = |it: &PoolRecord| it.preempt_after_ms.unwrap_or(u32::MAX);
    pool.weight >= other.weight
        && pool.min_share >= other.min_share
        && pool.reserved_cores >= other.reserved_cores
        && patience_ms(pool) <= patience_ms(other)
}
