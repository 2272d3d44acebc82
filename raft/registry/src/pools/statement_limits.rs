//! The limits that a pool sets for each of its statements: queue time, run time, bytes read, and scans.
//!
//! A new limit also counts for statements that are queued or running already; one on scans only for those that Spark
//! has not received. Streaming queries have no limits, because they run until somebody stops them.
//!
//! The limits on run time, bytes and scans of a statement's `limiting_pool` apply too.

use std::sync::Arc;

use libra_proto::registry::{
    ExceededLimit, PoolRecord, ScanLimit, StatementLimit, StatementRecord, StatementState,
};
use libra_proto::types::JobId;

use crate::state::Registry;
use crate::state::records::{has_intent, holds_slot};

impl Registry {
    /// The statements that have been queued for longer than their pools allow, the oldest first.
    pub(crate) fn over_queue_time(&self, now_ms: u64) -> impl Iterator<Item = JobId> {
        let limits = self.pools().map(|pool| u64::from(pool.max_queue_seconds));
        let shortest_ms = limits.filter(|it| *it != 0).min().map(|it| it * 1_000);
        // Job ids rise with the time of acceptance, so the search ends at the first statement that is too young.
        let active = self.index.active.iter();
        let old = active.filter_map(|job| self.statement(*job));
        let old = old.take_while(move |statement| {
            shortest_ms.is_some_and(|limit_ms| statement.submitted_at_ms + limit_ms < now_ms)
        });
        old.filter(move |statement| self.exceeded_queue_time(statement, now_ms).is_some())
            .map(|statement| JobId(statement.job))
    }

    /// The statements that have run longer than their pools allow.
    pub(crate) fn over_run_time(&self, now_ms: u64) -> impl Iterator<Item = JobId> {
        let limited = self.running_in(|pool| pool.max_run_seconds != 0);
        let over =
            limited.filter(move |statement| self.exceeded_limit(statement, now_ms, 0).is_some());
        over.map(|statement| JobId(statement.job))
    }

    /// The running statements whose pools limit how many bytes they may read, each with this limit.
    pub fn limited_readers(&self) -> Vec<(Arc<StatementRecord>, u64)> {
        let limited = self.running_in(|pool| pool.max_read_bytes != 0);
        let with_limit = limited.filter_map(|statement| {
            let limits = self.pools_of(statement).map(|pool| pool.max_read_bytes);
            Some((Arc::clone(statement), limits.filter(|it| *it != 0).min()?))
        });
        with_limit.collect()
    }

    /// The limits that the plug-in checks when it plans a statement of these [`StatementRecord::pools`].
    pub fn scan_limits(&self, pools: [&str; 2]) -> Vec<ScanLimit> {
        let pools = pools.into_iter().filter_map(|it| self.pool(it));
        pools.filter_map(PoolRecord::scan_limit).collect()
    }

    /// The pool limit that the statement has exceeded; `None` if it has exceeded no limit. `read_bytes` is how much the
    /// statement has read so far, or 0 if the amount is unknown.
    pub(crate) fn exceeded_limit(
        &self,
        statement: &StatementRecord,
        now_ms: u64,
        read_bytes: u64,
    ) -> Option<ExceededLimit> {
        if let Some(exceeded) = self.exceeded_queue_time(statement, now_ms) {
            return Some(exceeded);
        }
        if !is_limited(statement) {
            return None;
        }
        let run_ms = now_ms.saturating_sub(statement.started_at_ms);
        let is_over = |used, limit| limit != 0 && used > limit;
        self.pools_of(statement).find_map(|pool| {
            let max_run_seconds = u64::from(pool.max_run_seconds);
            let (limit, value) = if is_over(run_ms, max_run_seconds.saturating_mul(1_000)) {
                (StatementLimit::RunSeconds, max_run_seconds)
            } else if is_over(read_bytes, pool.max_read_bytes) {
                (StatementLimit::ReadBytes, pool.max_read_bytes)
            } else {
                return None;
            };
            Some(ExceededLimit {
                limit: limit.into(),
                value,
                is_of_limiting_pool: pool.name != statement.pool,
            })
        })
    }

    fn pools_of(&self, statement: &StatementRecord) -> impl Iterator<Item = &PoolRecord> {
        statement.pools().into_iter().filter_map(|it| self.pool(it))
    }

    /// A statement that waits to run again is not in the state `queued`. Such a statement has started already, so the
    /// limit does not apply.
    fn exceeded_queue_time(
        &self,
        statement: &StatementRecord,
        now_ms: u64,
    ) -> Option<ExceededLimit> {
        let seconds = u64::from(self.pool(&statement.pool)?.max_queue_seconds);
        let is_exceeded = seconds != 0
            && statement.state() == StatementState::Queued
            && now_ms.saturating_sub(statement.submitted_at_ms) > seconds * 1_000;
        is_exceeded.then(|| ExceededLimit {
            limit: StatementLimit::QueueSeconds.into(),
            value: seconds,
            is_of_limiting_pool: false,
        })
    }

    /// The running statements in the pools for which `has_limit` is true. Returns quickly if there is no such pool.
    fn running_in(
        &self,
        has_limit: fn(&PoolRecord) -> bool,
    ) -> impl Iterator<Item = &Arc<StatementRecord>> {
        let is_needed = self.pools().any(has_limit);
        let running = is_needed.then(|| self.running_statements());
        running.into_iter().flatten().filter(move |statement| {
            is_limited(statement) && self.pools_of(statement).any(has_limit)
        })
    }
}

/// Whether the pool's limits apply to the statement: the statement runs, and nobody has stopped it yet.
fn is_limited(statement: &StatementRecord) -> bool {
    let runs = holds_slot(statement) || statement.followed_job().is_some();
    statement.state() == StatementState::Running && runs && !has_intent(statement)
}
