//! Writes ended statements, and the usage of streaming queries, to the history.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::types::JobId;
use libra_raft::Handle;
use tokio::time::sleep;

use super::batch_table::counted_fields;
use super::store::{History, Written};
use super::sums::Work;

/// Maximum number of statements in one transaction.
const MAX_BATCH: usize = 500;
/// Pause after each write, so that statements that end meanwhile share one transaction.
const BATCH_PAUSE: Duration = Duration::from_secs(1);
/// Time between two additions of what running streaming queries have consumed.
const STREAMS_PAUSE: Duration = Duration::from_secs(5);
/// Pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Writes each statement to the history soon after the statement's end, until the registry closes. Starts with all
/// ended statements in the registry, because after a crash the latest ones may be missing in the history.
pub async fn record(raft: Handle, history: History) {
    let mut changes = raft.subscribe();
    let mut from = (0, JobId(0));
    let mut ended_at_until = HashSet::new();
    loop {
        let ended = raft.view(|registry| registry.ended_from(from, MAX_BATCH));
        let is_last = ended.len() < MAX_BATCH;
        if let Some(last) = ended.last() {
            let (until_ms, next) = (last.completed_at_ms, JobId(last.job + 1));
            if until_ms > from.0 {
                ended_at_until.clear();
            }
            let newest = ended.iter().filter(|it| it.completed_at_ms == until_ms);
            let newest: Vec<_> = newest.map(|it| JobId(it.job)).collect();
            if let Err(error) = history.write(ended).await {
                tracing::warn!(%error, "cannot write ended statements to the history yet");
                sleep(RETRY_PAUSE).await;
                continue;
            }
            ended_at_until.extend(newest);
            from = (until_ms, next);
        }
        if is_last {
            // More statements can still end in the same millisecond as the last written statement. So the next round
            // reads all statements of that millisecond again.
            from.1 = JobId(0);
            let (until_ms, ended_at_until) = (from.0, ended_at_until.clone());
            history.set_written(Written {
                until_ms,
                ended_at_until,
            });
            sleep(BATCH_PAUSE).await;
            if !changes.changed().await {
                return;
            }
        }
    }
}

/// Adds each statement's usage to the history soon after the usage reaches the registry. Runs until the registry
/// closes. The usage arrives some time after the statement's end, so [`record`] has usually written the statement by
/// then.
pub async fn record_usage(raft: Handle, history: History) {
    let mut changes = raft.subscribe();
    let mut from = (0, JobId(0));
    loop {
        let statements = raft.view(|registry| registry.usage_from(from, MAX_BATCH));
        if let Some(last) = statements.last() {
            let next = (last.usage_at_ms, JobId(last.job + 1));
            if let Err(error) = history.write(statements).await {
                tracing::warn!(%error, "cannot write statement usage to the history yet");
                sleep(RETRY_PAUSE).await;
            } else {
                from = next;
            }
            continue;
        }
        sleep(BATCH_PAUSE).await;
        if !changes.changed().await {
            return;
        }
    }
}

/// Adds what running streaming queries consume to the daily sums, until the registry closes.
pub async fn record_streams(raft: Handle, history: History) {
    let mut changes = raft.subscribe();
    loop {
        let running: Vec<_> = raft.view(|registry| {
            let statements = registry
                .running_statements()
                .filter(|it| !it.running_totals.is_empty());
            let batches = registry
                .unfinished_batches()
                .filter(|it| !it.running_totals.is_empty());
            statements
                .map(|it| (Work::Statement(it.job), Arc::clone(it)))
                .chain(batches.map(|it| (Work::Batch(it.batch), Arc::new(counted_fields(it)))))
                .collect()
        });
        if !running.is_empty()
            && let Err(error) = history.count_running(running).await
        {
            tracing::warn!(%error, "cannot write streaming query usage to the history yet");
        }
        sleep(STREAMS_PAUSE).await;
        if !changes.changed().await {
            return;
        }
    }
}
