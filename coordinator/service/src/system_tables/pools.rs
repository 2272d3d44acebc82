//! `libra.system.pools`, in one page.

use libra_actors::spark::RowsRequest;
use serde_json::{Value, json};

use super::page::{Page, Row};
use crate::{BackgroundService, Caller, PoolSnapshot, ServiceError};

pub(super) async fn read(
    service: &BackgroundService,
    caller: &Caller,
    request: &RowsRequest,
) -> Result<Page, ServiceError> {
    Page::of(request, service.pools.pools(caller).await?, None)
}

impl Row for PoolSnapshot {
    fn value(&self, column: &str) -> Option<Value> {
        let pool = &self.record;
        // The registry has 0 for no limit.
        let limit = |limit: u64| json!((limit != 0).then_some(limit));
        Some(match column {
            "pool" => json!(pool.name),
            "state" => json!(if pool.paused { "paused" } else { "active" }),
            "scheduling_mode" => json!(pool.scheduling_mode()),
            "weight" => json!(pool.weight),
            "min_share" => json!(pool.min_share),
            "reserved_slots" => json!(pool.reserved_slots),
            "reserved_cores" => json!(pool.reserved_cores),
            "server_group" => json!(pool.group()),
            "max_running" => limit(pool.max_running.into()),
            "max_run_seconds" => limit(pool.max_run_seconds.into()),
            "max_queue_seconds" => limit(pool.max_queue_seconds.into()),
            "max_read_bytes" => limit(pool.max_read_bytes),
            "max_scan_bytes" => limit(pool.max_scan_bytes),
            "max_scan_partitions" => limit(pool.max_scan_partitions.into()),
            "max_core_seconds_per_day" => limit(pool.max_core_seconds_per_day),
            "core_seconds_today" => json!(self.core_seconds_today()),
            "queued_statements" => json!(self.load.queued),
            "running_statements" => json!(self.load.running),
            _ => return None,
        })
    }
}
