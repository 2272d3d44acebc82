//! `libra.system.daily_usage`: the usage report of each day, by pool and user, the oldest day first.

use libra_actors::spark::RowsRequest;
use libra_storage::history::{DAY_MS, NamedUsage, UsageBy};
use serde_json::{Value, json};

use super::page::{Bounds, PAGE_ROWS, Page, Row, usage_value};
use crate::{BackgroundService, Caller, Grouping, ServiceError};

/// A page has whole days.
pub(super) async fn read(
    service: &BackgroundService,
    caller: &Caller,
    request: &RowsRequest,
) -> Result<Page, ServiceError> {
    let wanted = Bounds(request).numbers("usage_date");
    let first_day = request.after.as_deref().map(str::parse).transpose();
    let first_day = first_day.map_err(ServiceError::internal)?;
    let days = first_day.unwrap_or(*wanted.start())..=*wanted.end();
    let mut rows = Vec::new();
    for day in service.registry.history.usage_days().await? {
        if !days.contains(&day) {
            continue;
        }
        if rows.len() >= PAGE_ROWS {
            return Page::of(request, rows, Some(day.to_string()));
        }
        // The request has just caught up with the leader, and a year has many days.
        let caller = caller.clone().with_stale_reads(true);
        let by = Grouping::Stored(UsageBy::PoolAndUser);
        let period_ms = day * DAY_MS..(day + 1) * DAY_MS;
        let sums = service.statements.usage(&caller, by, period_ms).await?;
        rows.extend(sums.into_iter().map(|sum| UsageRow { day, sum }));
    }
    Page::of(request, rows, None)
}

struct UsageRow {
    /// Number of days since the Unix epoch.
    day: u64,
    sum: NamedUsage,
}

impl Row for UsageRow {
    fn value(&self, column: &str) -> Option<Value> {
        let (pool, user) = self.sum.pool_and_user().unzip();
        Some(match column {
            "usage_date" => json!(self.day),
            "user_name" => json!(user),
            "pool" => json!(pool),
            "statements" => json!(self.sum.statements),
            "cache_hits" => json!(self.sum.usage.cache_hits),
            "saved_task_duration_ms" => json!(self.sum.usage.saved_core_ms),
            other => usage_value(Some(&self.sum.usage), other)?,
        })
    }
}
