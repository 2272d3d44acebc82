//! The runs for OpenLineage that the registry still has, and how far the leader has sent them.

use std::sync::Arc;

use libra_proto::admin::LineageStatus;
use libra_proto::registry::LineageProgress;
use libra_proto::types::{JobId, LineageRun};

use crate::state::Registry;
use crate::state::records::Submission;

/// How long an ended statement waits for the record of its tables, in milliseconds. That usually takes 10 s.
const TABLES_WAIT_MS: u64 = 60_000;
/// Nodes get this many milliseconds to write the tables to their histories. Each node writes once a second.
const HISTORY_WAIT_MS: u64 = 3_000;
/// For how long `doctor` reports a loss, in milliseconds.
const RECENT_LOSS_MS: u64 = 86_400_000;

impl Registry {
    /// Whether any node has a receiver for lineage.
    pub fn has_lineage(&self) -> bool {
        self.records.nodes.values().any(|it| it.sends_lineage)
    }

    /// How far the runs are sent.
    pub fn lineage(&self) -> &LineageProgress {
        &self.records.lineage
    }

    /// What `doctor` needs to know about the runs. `None` if lineage is off.
    pub fn lineage_status(&self, now_ms: u64) -> Option<LineageStatus> {
        let progress = self.lineage();
        let loss_ms = progress.last_loss_at_ms;
        self.has_lineage().then(|| LineageStatus {
            unsent: progress.unsent(),
            problem: progress.problem.clone(),
            dropped: progress.dropped,
            rejected: progress.rejected,
            has_recent_loss: loss_ms != 0 && now_ms.saturating_sub(loss_ms) < RECENT_LOSS_MS,
        })
    }

    /// At most `limit` runs with the number `first` or a higher one, in order. Retired runs are only in the history.
    pub fn lineage_runs(&self, first: u64, limit: usize) -> Vec<LineageRun> {
        let from = (first, Submission::Statement(JobId(0)));
        let ids = self.index.lineage.range(from..).take(limit);
        ids.filter_map(|(_, id)| match *id {
            Submission::Statement(job) => self
                .statement(job)
                .map(|it| LineageRun::Statement(Arc::clone(it))),
            Submission::Batch(id) => self.batch(id).map(|it| LineageRun::Batch(Arc::clone(it))),
        })
        .collect()
    }

    /// Whether an ended statement must stay, because its tables may not be in the histories yet.
    pub(crate) fn is_kept_for_lineage(&self, job: JobId, now_ms: u64) -> bool {
        let until_ms = self
            .statement(job)
            .map_or(0, |statement| match statement.usage_at_ms {
                0 => statement.completed_at_ms.saturating_add(TABLES_WAIT_MS),
                at_ms => at_ms.saturating_add(HISTORY_WAIT_MS),
            });
        now_ms < until_ms && self.has_lineage()
    }
}

/// The progress after a restore. The backup's history can have runs that are newer than the backup's registry, so
/// `skipped` numbers stay unused. Nobody knows whether the unsent runs were sent later, so they count as dropped.
pub(crate) fn restored(backup: LineageProgress, skipped: u64, now_ms: u64) -> LineageProgress {
    let last_number = backup.last_number.saturating_add(skipped);
    LineageProgress {
        last_number,
        position: last_number,
        dropped: backup.dropped.saturating_add(backup.unsent()),
        last_loss_at_ms: match backup.unsent() {
            0 => backup.last_loss_at_ms,
            _ => now_ms,
        },
        problem: String::new(),
        ..backup
    }
}
