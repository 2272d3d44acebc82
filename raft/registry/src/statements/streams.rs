//! The streaming queries of statements and batches.

use std::sync::Arc;

use libra_proto::registry::{
    BatchRecord, BatchState, RunningTotal, StatementRecord, StatementState, StreamProgress, Usage,
};
use libra_proto::types::{BatchId, JobId};

use crate::state::Registry;
use crate::state::records::DAY_MS;

/// A little more than the 13 months for which the history keeps its sums.
const MAX_DAYS: usize = 400;

/// A streaming query that was not stopped, with its statement or batch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListedStream {
    /// The id of the statement or of the batch.
    pub part_of: String,
    pub user: String,
    pub pool: String,
    pub progress: StreamProgress,
}

impl Registry {
    /// The streaming queries of all batches and statements that have not ended.
    pub fn running_streams(&self) -> Vec<ListedStream> {
        streams_of(self.unfinished_batches(), self.running_statements())
    }

    /// The streaming queries of the batches and statements that have failed at `since_ms` or later.
    pub fn failed_streams(&self, since_ms: u64) -> Vec<ListedStream> {
        let batches = self.ended_batches_from((since_ms, BatchId(0)), usize::MAX);
        let statements = self
            .index
            .ended
            .range((since_ms, JobId(0))..)
            .filter_map(|(_, job)| self.statement(*job));
        streams_of(
            batches.iter().filter(|it| it.state() == BatchState::Failed),
            statements.filter(|it| it.state() == StatementState::Failed),
        )
    }
}

fn streams_of<'a>(
    batches: impl Iterator<Item = &'a Arc<BatchRecord>>,
    statements: impl Iterator<Item = &'a Arc<StatementRecord>>,
) -> Vec<ListedStream> {
    let mut all = Vec::new();
    let mut add = |id: &dyn ToString, user: &str, pool: &str, streams: &[StreamProgress]| {
        all.extend(
            streams
                .iter()
                .filter(|it| !it.is_stopped)
                .map(|stream| ListedStream {
                    part_of: id.to_string(),
                    user: user.to_owned(),
                    pool: pool.to_owned(),
                    progress: stream.clone(),
                }),
        );
    };
    for it in batches {
        add(&BatchId(it.batch), &it.user, &it.pool, &it.streams);
    }
    for it in statements {
        add(&JobId(it.job), &it.user, &it.pool, &it.streams);
    }
    all
}

/// Makes `usage` the running total of the day of `now_ms`.
pub(crate) fn record_running_total(
    totals: &mut Vec<RunningTotal>,
    usage: Option<Usage>,
    now_ms: u64,
) {
    if totals.last().and_then(|it| it.usage) == usage {
        return;
    }
    let day = now_ms / DAY_MS;
    totals.pop_if(|it| it.day == day);
    totals.push(RunningTotal { day, usage });
    totals.drain(..totals.len().saturating_sub(MAX_DAYS));
}
