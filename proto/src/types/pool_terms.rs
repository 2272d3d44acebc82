//! The rules that a pool sets for its statements: who may submit them, and how much each statement may use.

use crate::registry::{
    Members, PoolRecord, ScanLimit, StatementError, StatementLimit, StatementRecord, Submit,
};

use super::ErrorClass;

impl Members {
    /// Whether the list contains the user or one of the user's groups.
    pub fn include(&self, user: &str, groups: &[String]) -> bool {
        self.users.iter().any(|it| it == user) || self.groups.iter().any(|it| groups.contains(it))
    }
}

impl PoolRecord {
    /// Returns the pool's limits on scans, or `None` if it has none.
    pub fn scan_limit(&self) -> Option<ScanLimit> {
        (self.max_scan_bytes != 0 || self.max_scan_partitions != 0).then(|| ScanLimit {
            pool: self.name.clone(),
            max_bytes: self.max_scan_bytes,
            max_partitions: self.max_scan_partitions,
        })
    }
}

impl Submit {
    /// As [`StatementRecord::pools`].
    pub fn pools(&self) -> [&str; 2] {
        [&self.pool, &self.limiting_pool]
    }
}

impl StatementRecord {
    /// The pools whose limits and budgets apply. The second name is empty if only the statement's own pool counts.
    pub fn pools(&self) -> [&str; 2] {
        [&self.pool, &self.limiting_pool]
    }

    /// If the pool's daily budget is used up, the error with which the query fails on a cache miss. Otherwise `None`.
    pub fn cache_miss_error(&self) -> Option<StatementError> {
        let cache = self.cache.as_ref()?;
        let budget = cache.exceeded_budget?;
        let pool = self.pools()[usize::from(cache.is_budget_of_limiting_pool)];
        Some(ErrorClass::LimitExceeded.error(format!(
            "the query has no valid cached result, and pool `{pool}` has used up its daily budget \
             (maxCoreSecondsPerDay is {budget}); the budget resets at 00:00 UTC"
        )))
    }

    /// The error of a statement that has exceeded a limit of its pool; `None` if it has exceeded none.
    pub fn limit_error(&self) -> Option<StatementError> {
        let exceeded = self.exceeded_limit.as_ref()?;
        let (excess, limit) = match exceeded.limit() {
            StatementLimit::QueueSeconds => (
                "has not run, because it was queued for longer",
                "maxQueueSeconds",
            ),
            StatementLimit::RunSeconds => ("ran longer", "maxRunSeconds"),
            StatementLimit::ReadBytes | StatementLimit::Unspecified => {
                ("read more", "maxReadBytes")
            }
        };
        let pool = self.pools()[usize::from(exceeded.is_of_limiting_pool)];
        let value = exceeded.value;
        Some(ErrorClass::LimitExceeded.error(format!(
            "the statement {excess} than the pool `{pool}` allows: its {limit} is {value}"
        )))
    }
}
