//! Operations: starts, watches and stops their statements.

use std::time::Duration;

use libra_api::SubmitRequest;
use libra_middleware::with_leader_wait;
use libra_proto::registry::StatementState;
use libra_proto::sql::quoted;
use libra_proto::types::{ErrorClass, JobId};
use libra_service::{ErrorCode, SHOW_METADATA, ServiceError, StatementSnapshot};
use serde_json::json;
use tokio::time::Instant;
use uuid::Uuid;

use crate::call::{Call, Failure, invalid_request};
use crate::codec::{Fields, Value};
use crate::hive::{
    Handle, MetadataRequest, Response, TExecuteStatementReq, TGetColumnsReq,
    TGetOperationStatusResp, TGetQueryIdResp, TGetTablesReq, THandleIdentifier, TOperationHandle,
    TOperationState, TOperationType,
};
use crate::sessions::{Session, until_succeeded};
use crate::settings;

/// How long a poll waits. JDBC polls without a pause, and cannot cancel meanwhile.
const JDBC_POLL: Duration = Duration::from_secs(1);
/// How long a poll of a Python client (sequence number 0) waits. These clients sleep between polls: dbt for 5 s.
const PYTHON_POLL: Duration = Duration::from_secs(5);

/// A response with the handle of a statement. It names the session too, because a restore can give the number of a
/// statement to another one. `kind` is a `TOperationType`.
fn with_handle(session: &Session, job: JobId, kind: i32) -> Fields {
    let guid = Uuid::from_u64_pair(session.handle.as_u64_pair().0, job.0);
    let identifier = Fields::new()
        .bytes(THandleIdentifier::GUID, guid)
        .bytes(THandleIdentifier::SECRET, session.handle);
    Fields::new().nested(
        Response::OPERATION_HANDLE,
        &Fields::new()
            .nested(Handle::ID, &identifier)
            .int(TOperationHandle::OPERATION_TYPE, kind)
            .flag(TOperationHandle::HAS_RESULT_SET, true),
    )
}

/// The statement that a call is about, as this node knows it. Hive JDBC 2.3 polls for each row, so this rarely asks the leader.
pub(crate) async fn find(call: &Call<'_>) -> Result<(Session, StatementSnapshot), ServiceError> {
    let session = Session::of(call).await?;
    let job = JobId(call.handle(THandleIdentifier::GUID)?.as_u64_pair().1);
    let is_known = call.services.statements.local_statement(job, None).is_ok();
    let caller = session.caller.clone().with_stale_reads(is_known);
    let statement = call
        .services
        .statements
        .statement(&caller, job, Some(&session.id))
        .await?;
    Ok((session, statement))
}

pub(crate) async fn execute(call: &Call<'_>) -> Result<Fields, Failure> {
    let session = Session::of(call).await?;
    let mut overlay = settings::entries(call.request.field(TExecuteStatementReq::CONF_OVERLAY))?;
    let command = overlay
        .iter()
        .find_map(|(key, value)| command_of_kyuubi(key, value));
    overlay.retain(|(key, value)| command_of_kyuubi(key, value).is_none());
    let text = call
        .request
        .field(TExecuteStatementReq::STATEMENT)
        .text()
        .ok_or_else(|| invalid_request("it has no statement in UTF-8"))?;
    let request = SubmitRequest {
        timeout_seconds: call
            .request
            .field(TExecuteStatementReq::QUERY_TIMEOUT)
            .number()
            .filter(|it| *it > 0)
            .map(|it| it as f64),
        ..SubmitRequest::sql(command.unwrap_or_else(|| text.to_owned()))
    };
    let number = session.call_number(call);
    let statement = session.submit(call, number, request, &overlay).await?;
    if call
        .request
        .field(TExecuteStatementReq::RUN_ASYNC)
        .number()
        .is_none_or(|runs_async| runs_async == 0)
    {
        until_succeeded(call.services, statement.job()).await?;
    }
    Ok(with_handle(
        &session,
        statement.job(),
        TOperationType::EXECUTE_STATEMENT,
    ))
}

/// Kyuubi's JDBC driver sends these commands as settings.
fn command_of_kyuubi(key: &str, value: &str) -> Option<String> {
    Some(match key.strip_prefix("kyuubi.operation.")? {
        "get.current.catalog" => "SELECT current_catalog()".to_owned(),
        "set.current.catalog" => format!("SET CATALOG {}", quoted(value)),
        "get.current.database" => "SELECT current_database()".to_owned(),
        "set.current.database" => format!("USE {}", quoted(value)),
        _ => return None,
    })
}

/// The id under which the history has the statement.
pub(crate) async fn query_id(call: &Call<'_>) -> Result<Fields, Failure> {
    let (_, statement) = find(call).await?;
    Ok(Fields::new().bytes(TGetQueryIdResp::QUERY_ID, statement.job().to_string()))
}

/// Answers a metadata call with a statement for Libra's plug-in: see `listing` in `proto/plugin`. Clients read its rows without a poll.
pub(crate) async fn list(call: &Call<'_>, kind: i32, what: &str) -> Result<Fields, Failure> {
    let session = Session::of(call).await?;
    let text = |id| call.request.field(id).text();
    let types: Vec<_> = call
        .request
        .field(TGetTablesReq::TABLE_TYPES)
        .items()
        .iter()
        .filter_map(Value::text)
        .collect();
    let listing = json!({
        "what": what,
        "catalog": text(MetadataRequest::CATALOG_NAME),
        "schema": text(MetadataRequest::SCHEMA_NAME),
        "name": text(MetadataRequest::OBJECT_NAME),
        "column": text(TGetColumnsReq::COLUMN_NAME),
        "types": types,
    });
    let request = SubmitRequest {
        description: Some(format!("Thrift: a client lists {what}")),
        ..SubmitRequest::sql(format!("{SHOW_METADATA}{listing}"))
    };
    // The call number is 0, so that a repeated call gets a new statement instead of the cancelled one.
    let job = session.submit(call, 0, request, &[]).await?.job();
    let waiting = until_succeeded(call.services, job);
    let Some(outcome) = call.abandoned.run_until_cancelled(waiting).await else {
        // The client has no handle yet, so it could not cancel the statement itself.
        let caller = with_leader_wait(session.caller.clone());
        call.services.statements.cancel(&caller, job, None).await?;
        return Ok(Fields::new());
    };
    match outcome {
        Ok(_) => Ok(with_handle(&session, job, kind)),
        Err(Failure::Statement(record))
            if record
                .error
                .as_ref()
                .is_some_and(|it| it.error_class == "PARSE_SYNTAX_ERROR") =>
        {
            // Only the plug-in's parser knows this statement.
            let message = "metadata calls need Libra's plug-in on the Spark server";
            Err(ServiceError::new(ErrorCode::NotImplemented, message).into())
        }
        Err(failure) => Err(failure),
    }
}

pub(crate) async fn status(call: &Call<'_>) -> Result<Fields, Failure> {
    let (_, mut statement) = find(call).await?;
    if !statement.is_readable() {
        let until = Instant::now()
            + if call.sequence == 0 {
                PYTHON_POLL
            } else {
                JDBC_POLL
            };
        statement = call
            .services
            .statements
            .until_readable(statement.job(), until)
            .await?;
    }
    let record = &statement.record;
    let has_timed_out = record
        .error
        .as_ref()
        .is_some_and(|it| it.error_class == ErrorClass::Timeout.name());
    let state = match record.state() {
        StatementState::Cancelled => TOperationState::CANCELED,
        // Only clients that set a time limit understand `TIMEDOUT`.
        StatementState::Failed if has_timed_out && record.timeout_ms != 0 => {
            TOperationState::TIMEDOUT
        }
        StatementState::Failed => TOperationState::ERROR,
        _ if statement.is_readable() => TOperationState::FINISHED,
        // Queued statements too: PyHive's usual loop stops polling at `PENDING`, and closing the cursor then cancels
        // them.
        _ => TOperationState::RUNNING,
    };
    let response = Fields::new()
        .int(TGetOperationStatusResp::OPERATION_STATE, state)
        .long(
            TGetOperationStatusResp::OPERATION_STARTED,
            record.submitted_at_ms,
        )
        .long(
            TGetOperationStatusResp::OPERATION_COMPLETED,
            record.completed_at_ms,
        )
        .flag(TGetOperationStatusResp::HAS_RESULT_SET, true);
    let is_unexpected = state == TOperationState::CANCELED && !record.is_cancelled_by_its_user();
    if record.error.is_none() && !is_unexpected {
        return Ok(response);
    }
    let (sql_state, message) = Failure::Statement(statement.record).describe();
    Ok(response
        .bytes(TGetOperationStatusResp::SQL_STATE, sql_state)
        .int(TGetOperationStatusResp::ERROR_CODE, 0)
        .bytes(TGetOperationStatusResp::ERROR_MESSAGE, message))
}

/// Cancels the statement if it still runs, and frees what this node has for it.
pub(crate) async fn close(call: &Call<'_>) -> Result<Fields, Failure> {
    let (session, statement) = find(call).await?;
    let was_read = call.thrift.readers.remove(statement.job());
    if !statement.has_ended() && !was_read {
        call.services
            .statements
            .cancel(&session.caller, statement.job(), None)
            .await?;
    }
    Ok(Fields::new())
}
