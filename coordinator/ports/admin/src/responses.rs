//! Converts the service's snapshots to protobuf messages.

use libra_proto::admin::{
    Pool, Session, SessionReset, Statement, StatementError, StatementResult, StatementState,
};
use libra_proto::registry::{self, ResultManifest};
use libra_proto::secrets;
use libra_service::{PoolSnapshot, SessionSnapshot, StatementSnapshot};

use crate::Services;

/// In lists, a statement's text is cut after this many characters.
const MAX_LISTED_CODE_CHARS: usize = 200;

pub(super) fn session(snapshot: SessionSnapshot) -> Session {
    let (record, counts) = (snapshot.record, snapshot.counts);
    let incarnation = record.incarnation.clone().unwrap_or_default();
    Session {
        state: snapshot.state.into(),
        mode: record.mode().label().to_owned(),
        owner_node: record.owner_node,
        epoch: record.epoch,
        server_group: record.group().to_owned(),
        suspended: record.is_suspended(),
        app_id: incarnation.app_id,
        spark_version: incarnation.spark_version,
        spark_ui_url: incarnation.spark_ui_url,
        conf: secrets::redact_conf(&record.conf).into_iter().collect(),
        created_at_ms: record.created_at_ms,
        last_activity_ms: record.last_activity_ms,
        closed_at_ms: record.closed_at_ms,
        idle_timeout_ms: record.idle_timeout_ms,
        queued: counts.queued,
        running: counts.running,
        total: counts.total,
        resets: record.resets.into_iter().map(reset).collect(),
        error: record.error.as_ref().map(error),
        session_id: record.session_id,
        user: record.user,
        server: record.server,
        spark_session_id: record.spark_session_id,
        close_reason: record.close_reason,
    }
}

fn reset(reset: registry::SessionReset) -> SessionReset {
    SessionReset {
        at_ms: reset.at_ms,
        reason: reset.reason,
        old_spark_session_id: reset.old_spark_session_id,
    }
}

fn error(error: &registry::StatementError) -> StatementError {
    StatementError {
        error_class: error.error_class.clone(),
        sql_state: error.sql_state.clone(),
        message: secrets::redact(&error.with_causes(&error.message)).into_owned(),
    }
}

/// A statement for a list, with its text cut.
pub(super) fn statement_in_list(services: &Services, snapshot: &StatementSnapshot) -> Statement {
    let mut message = statement(services, snapshot);
    if let Some((end, _)) = message.code.char_indices().nth(MAX_LISTED_CODE_CHARS) {
        message.code.truncate(end);
        message.code_cut = true;
    }
    message
}

/// A statement with its whole text.
pub(super) fn statement(services: &Services, snapshot: &StatementSnapshot) -> Statement {
    let record = &*secrets::redact_statement(&snapshot.record);
    let result = |manifest: &ResultManifest| StatementResult {
        rows: manifest.rows.max(manifest.streamed_rows),
        bytes: manifest.bytes,
        truncated: manifest.truncated && manifest.streamed_rows == 0,
        replicas: services.results.replicas(manifest),
    };
    Statement {
        job_id: snapshot.job().to_string(),
        session_id: record.session_id.clone(),
        user: record.user.clone(),
        proxy: record.proxy.clone(),
        pool: record.pool.clone(),
        state: StatementState::from(record.state()).into(),
        code: record.code.clone(),
        code_cut: false,
        description: record.description.clone().unwrap_or_default(),
        kind: record.kind.clone(),
        owner_node: match record.ended_on_node {
            0 => snapshot.owner.0,
            ended => ended,
        },
        server: record.server.clone(),
        operation_id: record.operation_id.clone(),
        spark_session_id: record.spark_session_id.clone(),
        submitted_at_ms: record.submitted_at_ms,
        started_at_ms: record.started_at_ms,
        completed_at_ms: record.completed_at_ms,
        cancel_requested_at_ms: record.cancel_requested_at_ms,
        cancelled_by: record.canceller().unwrap_or_default().to_owned(),
        cancel_reason: record.cancel_reason.clone(),
        timed_out_at_ms: record.timed_out_at_ms,
        timeout_ms: record.timeout_ms,
        error: record.error.as_ref().map(error),
        result: snapshot.stored_result().map(|(_, it)| result(it)),
        reconnecting: snapshot.is_reconnecting(),
        waiting_for: snapshot.waiting_for.clone(),
        source: record.source().label().to_owned(),
        spark_busy: snapshot.is_spark_busy,
        written: record.written().label().to_owned(),
        attempts: record.runs(),
        recovered: record.recovered,
    }
}

pub(super) fn pool(snapshot: PoolSnapshot) -> Pool {
    Pool {
        core_seconds_today: snapshot.core_seconds_today(),
        record: Some(snapshot.record),
        queued: snapshot.load.queued,
        running: snapshot.load.running,
    }
}
