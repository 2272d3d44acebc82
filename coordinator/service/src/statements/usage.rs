//! What statements consume in Spark.

use std::ops::Range;

use libra_proto::registry::Usage;
use libra_storage::history::{NamedUsage, UsageBy, UsageReport};

use crate::{Caller, Service, ServiceError};

/// What a statement has consumed so far, as counted by Libra's plug-in in Spark.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MeasuredUsage {
    pub usage: Usage,
    /// Whether tasks of the statement still run. They can outlive the statement.
    pub has_tasks: bool,
}

impl Service {
    /// Returns what a statement has consumed so far. `None` if it had no tasks and used no table yet, or if Spark has no
    /// plug-in.
    pub(crate) fn measured_usage(
        &self,
        endpoint: &str,
        operation_id: &str,
    ) -> Option<MeasuredUsage> {
        let operation = self.spark_operation(endpoint, operation_id)?;
        let measured = MeasuredUsage {
            usage: Usage {
                core_ms: operation.core_ms,
                read_bytes: operation.read_bytes,
                written_bytes: operation.written_bytes,
                shuffle_bytes: operation.shuffle_bytes,
                spill_bytes: operation.spill_bytes,
                tasks: operation.tasks,
                failed_tasks: operation.failed_tasks,
                core_wait_ms: operation.core_wait_ms,
                preempted_tasks: operation.preempted_tasks,
                preempted_core_ms: operation.preempted_core_ms,
                ..Usage::default()
            },
            has_tasks: operation.running_tasks > 0,
        };
        let uses_tables = !(operation.reads.is_empty() && operation.writes.is_empty());
        (measured.has_tasks || measured.usage != Usage::default() || uses_tables)
            .then_some(measured)
    }

    /// Sums up what statements have consumed, for each user, pool or tag. Sorted by core time, longest first.
    ///
    /// A statement counts on the day (UTC) on which it ended. Every day that overlaps `period_ms` is included in full.
    /// `period_ms` is in milliseconds since the Unix epoch. A caller who sees only their own statements gets only their
    /// own usage.
    ///
    /// # Errors
    /// When there is no leader, or the history cannot be read.
    pub async fn usage(
        &self,
        caller: &Caller,
        by: UsageBy,
        period_ms: Range<u64>,
    ) -> Result<Vec<NamedUsage>, ServiceError> {
        self.catch_up(caller).await?;
        let report = UsageReport {
            by,
            user: caller.sees_only().map(ToString::to_string),
            period_ms,
        };
        let usage = self.inner.registry.history.usage(report).await;
        usage.map_err(ServiceError::internal)
    }
}
