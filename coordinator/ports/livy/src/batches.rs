//! The routes below `/batches`. Livy's batch id is the number in Libra's id, so `/batches/7` is `batch-7`.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_api::{Batch, BatchState, SubmitBatchRequest};
use libra_front::Front;
use libra_proto::types::BatchId;
use libra_service::{BatchSubmission, ErrorCode, ServiceError};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::body::Body;
use crate::call::Call;
use crate::logs::{Logs, Page};
use crate::refusal::Refusal;
use crate::request::NewBatch;

/// Number of lines in a page of a log, if the request has no `size`. Also Livy's default.
const PAGE_LINES: i64 = 100;
/// Number of log lines in a response that describes a batch.
const SHOWN_LINES: i64 = 10;
/// How long the answer to a deletion waits until the program has ended. A program gets 10 s to end by itself.
const STOP_WAIT: Duration = Duration::from_secs(20);

pub(crate) async fn create(
    State(front): State<Front>,
    call: Call,
    Body(body): Body<NewBatch>,
) -> Result<Response, Refusal> {
    let service = front.service();
    let resources = body.resources;
    let call = call.on_behalf_of(resources.proxy_user.as_deref())?;
    let Some(file) = body.file.filter(|file| !file.is_empty()) else {
        let message = "Rejected, Reason: requirement failed: File is required.";
        return Err(ServiceError::new(ErrorCode::InvalidRequest, message).into());
    };
    let args = body.args.unwrap_or_default();
    let request = SubmitBatchRequest {
        file,
        class_name: body.class_name,
        args: args.iter().map(ToString::to_string).collect(),
        conf: resources.conf(),
        pool: Some(call.pool(service, resources.queue.as_deref())),
        py_files: resources.py_files.unwrap_or_default(),
        jars: resources.jars.unwrap_or_default(),
        files: resources.files.unwrap_or_default(),
        archives: resources.archives.unwrap_or_default(),
        name: resources.name,
        tags: call.tags.clone(),
        timeout_seconds: None,
    };
    let submission = BatchSubmission {
        request,
        ..BatchSubmission::default()
    };
    let batch = service.submit_batch(&call.caller, submission).await?.batch;
    let location = [(header::LOCATION, format!("/batches/{}", batch.number()))];
    let view = Json(view(&batch, Vec::new()));
    Ok((StatusCode::CREATED, location, view).into_response())
}

pub(crate) async fn show(
    State(front): State<Front>,
    State(logs): State<Logs>,
    call: Call,
    Path(number): Path<u64>,
) -> Result<Json<Value>, Refusal> {
    let batch = find(&front, &call, number).await?;
    let page = logs.page(
        front.service(),
        &call.caller,
        BatchId(number),
        None,
        SHOWN_LINES,
        end_of(&batch),
    );
    // Without the log, the answer is still useful.
    let lines = page.await.unwrap_or_default().lines;
    Ok(Json(view(&batch, lines)))
}

pub(crate) async fn state(
    State(front): State<Front>,
    call: Call,
    Path(number): Path<u64>,
) -> Result<Json<Value>, Refusal> {
    let batch = find(&front, &call, number).await?;
    Ok(Json(json!({"id": number, "state": label(batch.state)})))
}

/// The lines that a client wants to read.
#[derive(Debug, Deserialize)]
pub(crate) struct Lines {
    from: Option<i64>,
    size: Option<i64>,
}

pub(crate) async fn log(
    State(front): State<Front>,
    State(logs): State<Logs>,
    call: Call,
    Path(number): Path<u64>,
    Query(wanted): Query<Lines>,
) -> Result<Json<Value>, Refusal> {
    let batch = find(&front, &call, number).await?;
    let from = wanted.from.and_then(|from| from.try_into().ok());
    let size = wanted.size.unwrap_or(PAGE_LINES);
    let page = logs.page(
        front.service(),
        &call.caller,
        BatchId(number),
        from,
        size,
        end_of(&batch),
    );
    let page = match page.await {
        // Airflow fails a task whose log cannot be read or is deleted, even if its batch has succeeded.
        Err(error) if error.code.kind().status >= 500 || error.code == ErrorCode::ResultExpired => {
            Page {
                from: 0,
                total: 1,
                lines: vec![format!("[{}]", error.message)],
            }
        }
        page => page?,
    };
    let body = json!({"id": number, "from": page.from, "total": page.total, "log": page.lines});
    Ok(Json(body))
}

/// Cancels a batch. Livy forgets a deleted batch, but Libra keeps the batch visible as `killed`. Otherwise Airflow
/// could not submit the batch again.
pub(crate) async fn delete(
    State(front): State<Front>,
    call: Call,
    Path(number): Path<u64>,
) -> Result<Json<Value>, Refusal> {
    let id = BatchId(number);
    let cancelling = front.service().cancel_batch(&call.caller, id);
    cancelling.await.map_err(|error| not_found(error, number))?;
    // Waits for the program's end, so that the next run of the batch does not overlap with this run.
    let until = Instant::now() + STOP_WAIT;
    let _ended = front.service().batch(&call.caller, id, until).await;
    Ok(Json(json!({"msg": "deleted"})))
}

async fn find(front: &Front, call: &Call, number: u64) -> Result<Batch, ServiceError> {
    let (id, now) = (BatchId(number), Instant::now());
    let found = front.service().batch(&call.caller, id, now);
    found.await.map_err(|error| not_found(error, number))
}

/// Writes the error for an unknown batch as Livy does.
fn not_found(error: ServiceError, number: u64) -> ServiceError {
    if error.code != ErrorCode::BatchNotFound {
        return error;
    }
    ServiceError {
        message: format!("Session '{number}' not found."),
        ..error
    }
}

/// Why a batch has failed, as the last line of its log: Airflow shows nothing else.
fn end_of(batch: &Batch) -> Option<String> {
    let error = batch.error.as_ref()?;
    // The other lines are the end of the log itself.
    let reason = error.message.lines().next().unwrap_or_default();
    let reason = reason.trim_end_matches(':');
    Some(format!("[{}] {reason}", error.error_class))
}

fn label(state: BatchState) -> &'static str {
    match state {
        BatchState::Queued | BatchState::Starting => "starting",
        BatchState::Running => "running",
        BatchState::Succeeded => "success",
        BatchState::Failed => "dead",
        BatchState::Cancelled => "killed",
    }
}

fn view(batch: &Batch, log: Vec<String>) -> Value {
    json!({
        "id": batch.number(),
        "name": batch.name,
        "owner": batch.user,
        "proxyUser": batch.user,
        "state": label(batch.state),
        "appId": batch.application_id,
        "appInfo": {"driverLogUrl": null, "sparkUiUrl": batch.ui_url},
        "log": log,
    })
}
