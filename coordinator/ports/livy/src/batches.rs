//! The routes below `/batches`. Livy's batch id is the number in Libra's id, so `/batches/7` is `batch-7`.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_api::{Batch, BatchState, SubmitBatchRequest};
use libra_middleware::gateway_keys::meaning;
use libra_proto::types::BatchId;
use libra_service::{BatchFilter, BatchSubmission, ErrorCode, ServiceError};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::body::Body;
use crate::call::Call;
use crate::logs::{Logs, Page};
use crate::paths;
use crate::refusal::Refusal;
use crate::request::{IdOrName, NewBatch, Window, invalid_request};

/// How long an ended batch stays in the list. The oldest batch comes first, so old ones would push the others off the
/// first page. Livy forgets a batch after 10 minutes.
const LISTED_AFTER_END: Duration = Duration::from_secs(3_600);
/// Number of log lines in a response that describes a batch.
const SHOWN_LINES: i64 = 10;
/// How long the answer to a deletion waits until the program has ended. A program gets 10 s to end by itself.
const STOP_WAIT: Duration = Duration::from_secs(20);

pub(crate) async fn create(call: Call, Body(body): Body<NewBatch>) -> Result<Response, Refusal> {
    body.other.check(&[])?;
    let resources = body.resources;
    let call = call.for_proxy_user(resources.proxy_user.as_deref()).await?;
    let Some(file) = body.file.filter(|file| !file.is_empty()) else {
        let message = "Rejected, Reason: requirement failed: File is required.";
        return Err(invalid_request(message).into());
    };
    let args = body.args.unwrap_or_default();
    let mut conf = resources.conf(call.caller.user().as_str(), meaning)?;
    paths::resolve_in_settings(&mut conf);
    let request = SubmitBatchRequest {
        file: paths::resolve(&file),
        class_name: body.class_name,
        args: args.iter().map(ToString::to_string).collect(),
        conf,
        pool: Some(call.pool(resources.queue.as_deref())),
        py_files: paths::resolve_all(resources.py_files),
        jars: paths::resolve_all(resources.jars),
        files: paths::resolve_all(resources.files),
        archives: paths::resolve_all(resources.archives),
        name: resources.name,
        tags: call.tags.clone(),
        ..SubmitBatchRequest::default()
    };
    let submission = BatchSubmission {
        request,
        ..BatchSubmission::default()
    };
    let batch = call
        .services
        .batches
        .submit_batch(&call.caller, submission)
        .await?
        .batch;
    let location = [(header::LOCATION, format!("/batches/{}", batch.number()))];
    let view = Json(view(&batch, Vec::new()));
    Ok((StatusCode::CREATED, location, view).into_response())
}

/// Lists the batches without their logs.
pub(crate) async fn list(call: Call, Query(window): Query<Window>) -> Result<Json<Value>, Refusal> {
    let recent = call
        .services
        .batches
        .recent_batches(&call.caller, LISTED_AFTER_END)
        .await?;
    Ok(Json(
        window.list(recent, |it| view(&Batch::of(it), Vec::new())),
    ))
}

pub(crate) async fn show(
    State(logs): State<Logs>,
    call: Call,
    Path(named): Path<IdOrName>,
) -> Result<Json<Value>, Refusal> {
    let batch = find(&call, &named).await?;
    let page = logs.page(&call, &batch, None, SHOWN_LINES);
    // Without the log, the answer is still useful.
    let lines = page.await.unwrap_or_default().lines;
    Ok(Json(view(&batch, lines)))
}

pub(crate) async fn state(call: Call, Path(named): Path<IdOrName>) -> Result<Json<Value>, Refusal> {
    let batch = find(&call, &named).await?;
    Ok(Json(
        json!({"id": batch.number(), "state": label(batch.state)}),
    ))
}

pub(crate) async fn log(
    State(logs): State<Logs>,
    call: Call,
    Path(named): Path<IdOrName>,
    Query(wanted): Query<Window>,
) -> Result<Json<Value>, Refusal> {
    let batch = find(&call, &named).await?;
    let (from, size) = (wanted.start(), wanted.size());
    let page = logs.page(&call, &batch, from, size);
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
    let body =
        json!({"id": batch.number(), "from": page.from, "total": page.total, "log": page.lines});
    Ok(Json(body))
}

/// Cancels a batch. Livy forgets a deleted batch, but Libra keeps the batch visible as `killed`. Otherwise Airflow
/// could not submit the batch again.
pub(crate) async fn delete(
    call: Call,
    Path(named): Path<IdOrName>,
) -> Result<Json<Value>, Refusal> {
    let id = BatchId(find(&call, &named).await?.number());
    call.services.batches.cancel_batch(&call.caller, id).await?;
    // Waits for the program's end, so that the next run of the batch does not overlap with this run.
    let until = Instant::now() + STOP_WAIT;
    let _ended = call.services.batches.batch(&call.caller, id, until).await;
    Ok(Json(json!({"msg": "deleted"})))
}

async fn find(call: &Call, named: &IdOrName) -> Result<Batch, ServiceError> {
    let caller = &call.caller;
    let unknown = || ServiceError::new(ErrorCode::BatchNotFound, named.not_found());
    let id = match named {
        IdOrName::Id(number) => Some(*number),
        IdOrName::Name(name) => newest_with_name(call, name).await?,
    };
    let id = BatchId(id.ok_or_else(unknown)?);
    let found = call
        .services
        .batches
        .batch(caller, id, Instant::now())
        .await;
    found.map_err(|error| match error.code {
        ErrorCode::BatchNotFound => ServiceError {
            is_hidden: error.is_hidden,
            ..unknown()
        },
        _ => error,
    })
}

/// The number of the caller's newest batch with this name. Falls back to other users' batches that the caller may see.
async fn newest_with_name(call: &Call, name: &str) -> Result<Option<u64>, ServiceError> {
    for user in [Some(call.caller.user().to_string()), None] {
        let filter = BatchFilter {
            user,
            name: Some(name.to_owned()),
            ..BatchFilter::default()
        };
        let found = call
            .services
            .batches
            .batches(&call.caller, &filter, None, 1);
        if let Some(batch) = found.await?.batches.first() {
            return Ok(Some(batch.number()));
        }
    }
    Ok(None)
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
