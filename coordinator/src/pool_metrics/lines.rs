//! Log lines of statements, one for each state, and the trace span of a statement's time in the queue. Only the node
//! that owns the statement's session writes them.
//!
//! **Invariant:** a line contains neither the SQL text nor a message of Spark, because these may contain secrets.

use libra_proto::events::event::Kind;
use libra_proto::registry::StatementRecord;
use libra_proto::trace::TraceContext;
use libra_proto::types::JobId;

use crate::telemetry::traces::record_queue_time;

/// Log target of these lines, so that `libra.log.level` can exclude them.
const TARGET: &str = "libra::statement";

/// Logs an event of a statement. When the statement starts, also records the trace span of its time in the queue.
pub(super) fn log(kind: &Kind, statement: &StatementRecord, epoch: u64, log_index: u64) {
    let trace = TraceContext::read(&statement.traceparent, Some(&statement.tracestate));
    let trace_id = trace.as_ref().map(TraceContext::trace);
    let (job_id, session_id) = (JobId(statement.job), statement.session_id.as_str());
    let (pool, user) = (statement.pool.as_str(), statement.user.as_str());
    match kind {
        // The statement has started at once. So only the next event, its start, is logged.
        Kind::StatementAccepted(_) if starts_at_once(statement) => {}
        Kind::StatementAccepted(_) => tracing::info!(target: TARGET,
            %job_id, session_id, pool, user, epoch, log_index, trace_id, "statement queued"),
        Kind::StatementStarted(it) => {
            let queued_ms = it.queue_time_ms;
            tracing::info!(target: TARGET, %job_id, session_id, pool, user, epoch, log_index,
                queued_ms, trace_id, "statement started");
            if let Some(trace) = trace.filter(|_| !starts_at_once(statement)) {
                record_queue_time(&trace, statement);
            }
        }
        Kind::StatementEnded(it) => {
            let error_class = statement.error.as_ref().map(|e| e.error_class.as_str());
            let rows = statement.result.as_ref().map(|result| result.rows);
            let bytes = statement.result.as_ref().map(|result| result.bytes);
            let run_ms = it.execution_time_ms;
            tracing::info!(target: TARGET, %job_id, session_id, pool, user, epoch, log_index,
                state = statement.state().label(), error_class, rows, bytes, run_ms, trace_id,
                "statement ended");
        }
        _ => {}
    }
}

/// Whether the statement started without waiting: one command has accepted and started it.
fn starts_at_once(statement: &StatementRecord) -> bool {
    statement.started_at_ms != 0 && statement.started_at_ms == statement.submitted_at_ms
}
