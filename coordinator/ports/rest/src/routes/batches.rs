//! `/batches` and `/files`.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::{StatusCode, header};
use libra_api::{Batch, BatchList, StoredFile, SubmitBatchRequest};
use libra_service::{BatchSubmission, LogStream, ServiceError};
use tokio::time::{Instant, timeout};

use super::{AnyHead, Head, NoQuery, unbuffered};
use crate::Api;
use crate::extract::accept::{JSON_LINES, TEXT, negotiate};
use crate::extract::headers::text_of;
use crate::extract::{BatchPath, FilePath, JsonBody, NoBody, headers};
use crate::problem::Problem;

const PATH: &str = "/api/v1/batches";
/// Maximum number of batches in one page.
const MAX_PAGE_SIZE: u64 = 1_000;
const MAX_WAIT_SECONDS: u32 = 60;
/// Maximum time until the next part of an upload arrives.
const NEXT_PART_TIMEOUT: Duration = Duration::from_secs(60);
const TEXT_TYPE: &str = "text/plain; charset=utf-8";

/// Runs a program once, as `spark-submit` does.
///
/// The program's main class runs at most once, whatever fails. If its outcome cannot be known, the batch fails with
/// `LIBRA_OUTCOME_UNKNOWN`.
#[utoipa::path(post, path = "/api/v1/batches", operation_id = "submitBatch", tag = "batches",
    params(
        ("Idempotency-Key" = Option<String>, Header, description =
            super::IDEMPOTENCY_KEY_HELP),
        ("X-Libra-User" = Option<String>, Header, description = "The user as whom the request runs"),
    ),
    request_body = SubmitBatchRequest,
    responses(
        (status = 201, description = "The batch was accepted", body = Batch,
            headers(("Location" = String, description = "Its URL"))),
        (status = 409, description = "No Spark cluster runs batches"),
        (status = 410, description = "The batch for this Idempotency-Key has expired"),
        (status = 422, description = "The Idempotency-Key was used with another body"),
        (status = 429, description = "A limit is reached"),
    ))]
pub(crate) async fn submit(
    State(api): State<Api>,
    head: Head,
    body: JsonBody<SubmitBatchRequest>,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let (idempotency_key, body_hash) = body.idempotency(head.headers(), PATH)?;
    let submission = BatchSubmission {
        request: body.value,
        idempotency_key,
        body_hash,
    };
    let caller = head.caller_from(&api, Instant::now());
    let submitted = api
        .services()
        .batches
        .submit_batch(&caller, submission)
        .await?;
    let location = format!("{PATH}/{}", submitted.batch.batch_id);
    let replayed = submitted.replayed.then_some(headers::REPLAYED);
    Ok((
        StatusCode::CREATED,
        [(header::LOCATION, location)],
        replayed,
        Json(submitted.batch),
    )
        .into_response())
}

/// Lists batches, newest first.
#[utoipa::path(get, path = "/api/v1/batches", operation_id = "listBatches", tag = "batches",
    params(
        ("state" = Option<String>, Query, description = "Only batches in this state"),
        ("pool" = Option<String>, Query, description = "Only batches of this pool"),
        ("user" = Option<String>, Query, description = "Only batches of this user"),
        ("table" = Option<String>, Query, description = "Only batches that have read or changed this table or view"),
        ("limit" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "The most entries to return; 100 by default"),
        ("after" = Option<String>, Query,
            description = "Only batches accepted before this one"),
    ),
    responses((status = 200, description = "The batches", body = BatchList)))]
pub(crate) async fn list(State(api): State<Api>, head: Head) -> Result<Response, Problem> {
    let mut query = head.query(&["state", "pool", "user", "table", "limit", "after"]);
    let filter = query.batch_filter();
    let after = query.parsed("after", "a batch id, `batch-` and a number");
    let limit = query.number("limit", &(1..=MAX_PAGE_SIZE), 100);
    query.finish()?;
    let caller = head.caller(&api);
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let page = api
        .services()
        .batches
        .batches(&caller, &filter, after, limit)
        .await?;
    Ok(Json(page).into_response())
}

/// Shows a batch. With `wait`, waits for the batch's end first.
#[utoipa::path(get, path = "/api/v1/batches/{batchId}", operation_id = "getBatch", tag = "batches",
    params(
        ("wait" = Option<f64>, Query, minimum = 0, maximum = 60,
            description =
                "How many seconds to wait for the batch to end; 0 by default. The answer comes \
                 after 45 s at the latest, before common proxies time out"),
    ),
    responses(
        (status = 200, description = "The batch", body = Batch),
        (status = 404, description = "No such batch"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    BatchPath(id): BatchPath,
    head: Head,
) -> Result<Response, Problem> {
    let mut query = head.query(&["wait"]);
    let wait = query.seconds("wait", MAX_WAIT_SECONDS, Duration::ZERO);
    query.finish()?;
    let caller = head.caller(&api);
    let until = Instant::now() + head.limit_wait(wait);
    let batch = api.services().batches.batch(&caller, id, until).await?;
    Ok(Json(batch).into_response())
}

/// Reads the output of a batch: what its driver has written to stdout and stderr.
///
/// With `Accept: application/x-ndjson`, each line is an object with the field `line`.
#[utoipa::path(get, path = "/api/v1/batches/{batchId}/log", operation_id = "getBatchLog", tag = "batches",
    params(
        ("from" = Option<u64>, Query, minimum = 0,
            description = "The first byte to read; 0 by default"),
        ("attempt" = Option<u32>, Query, minimum = 1,
            description = "Only the output of this attempt; all attempts by default"),
        ("follow" = Option<bool>, Query,
            description = "Stream the output until the batch ends, like `tail -f`"),
    ),
    responses(
        (status = 200, description = "The output", content(
            (String = "text/plain"),
            (String = "application/x-ndjson"),
        )),
        (status = 404, description = "No such batch"),
        (status = 410, description = "The log is no longer kept"),
    ))]
pub(crate) async fn log(
    State(api): State<Api>,
    BatchPath(id): BatchPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    let format = negotiate(head.headers(), &[TEXT, JSON_LINES])?;
    let mut query = head.query(&["from", "attempt", "follow"]);
    let attempt = query.parsed("attempt", "a whole number from 1");
    let from = query.number("from", &(0..=u64::MAX), 0);
    let follows = query.flag("follow");
    query.finish()?;
    let caller = head.caller(&api);
    let open = api.open_stream(&caller)?;
    let log = api
        .services()
        .batches
        .batch_log(&caller, id, attempt, from, follows)
        .await?;
    let log = log.inspect_err(move |error| {
        let _held = &open;
        tracing::warn!(batch_id = %id, ?error, "the reading of a log was interrupted");
    });
    let (content_type, body) = if format == JSON_LINES {
        let lines = json_lines(Box::pin(log));
        (JSON_LINES, Body::from_stream(lines))
    } else {
        (TEXT_TYPE, Body::from_stream(log))
    };
    Ok(unbuffered(([(header::CONTENT_TYPE, content_type)], body)))
}

/// Converts a log to JSON lines. A line without an end is sent at the end of the stream.
fn json_lines(
    log: LogStream,
) -> impl futures::Stream<Item = Result<Vec<u8>, ServiceError>> + Send + 'static {
    let start = (Some(log), Vec::new());
    stream::try_unfold(start, |(log, mut rest)| async move {
        let Some(mut log) = log else {
            return Ok(None);
        };
        let next = log.next().await.transpose()?;
        let is_last = next.is_none();
        rest.extend(next.unwrap_or_default());
        let complete = match rest.iter().rposition(|byte| *byte == b'\n') {
            _ if is_last => rest.len(),
            Some(end) => end + 1,
            None => 0,
        };
        let mut lines = Vec::new();
        for line in rest
            .drain(..complete)
            .as_slice()
            .split_inclusive(|it| *it == b'\n')
        {
            let text = String::from_utf8_lossy(line);
            let text = text.trim_end_matches(['\n', '\r']);
            let line = serde_json::json!({ "line": text });
            serde_json::to_writer(&mut lines, &line).map_err(ServiceError::internal)?;
            lines.push(b'\n');
        }
        let log = Some(log).filter(|_| !is_last);
        Ok(Some((lines, (log, rest))))
    })
}

/// Cancels a batch.
#[utoipa::path(post, path = "/api/v1/batches/{batchId}/cancel", operation_id = "cancelBatch", tag = "batches",
    responses(
        (status = 200, description =
            "The batch is being cancelled, or has already ended", body = Batch),
        (status = 404, description = "No such batch"),
    ))]
pub(crate) async fn cancel(
    State(api): State<Api>,
    BatchPath(id): BatchPath,
    NoQuery(caller): NoQuery,
    _: NoBody,
) -> Result<Response, Problem> {
    let batch = api.services().batches.cancel_batch(&caller, id).await?;
    Ok(Json(batch).into_response())
}

/// Stores a file for batches, which refer to it as `libra:{name}`.
///
/// The file replaces an earlier one with this name. Batches that were submitted before keep the earlier content. Each
/// user has names of their own.
///
/// A file whose name begins with `staged~` is for statements, which read it with `uploaded_file('{name}')`. It needs no
/// privilege, and expires after an hour. If it ends with `.xlsx`, the cells of the workbook are stored in its place.
#[utoipa::path(put, path = "/api/v1/files/{name}", operation_id = "putFile", tag = "batches",
    params(
        ("X-Libra-User" = Option<String>, Header, description = "The user as whom the request runs"),
    ),
    request_body(content = Option<String>, content_type = "application/octet-stream", description = "The content"),
    responses(
        (status = 200, description = "The file is stored", body = StoredFile),
        (status = 429, description = "A limit is reached"),
    ))]
pub(crate) async fn put_file(
    State(api): State<Api>,
    FilePath(name): FilePath,
    head: Head,
    request: Request,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let caller = head.caller_from(&api, Instant::now());
    let _open = api.open_stream(&caller)?;
    let length = text_of(request.headers(), header::CONTENT_LENGTH).and_then(|it| it.parse().ok());
    let mut file = api
        .services()
        .batches
        .new_file(&caller, name, length)
        .await?;
    let mut body = request.into_body().into_data_stream();
    loop {
        let part = timeout(NEXT_PART_TIMEOUT, body.try_next()).await;
        match part {
            Ok(Ok(Some(part))) => {
                api.services()
                    .batches
                    .write_file(&caller, &mut file, part)
                    .await?
            }
            Ok(Ok(None)) => break,
            Ok(Err(_)) | Err(_) => return Err(Problem::cut_off_body()),
        }
    }
    let stored = api.services().batches.put_file(&caller, file).await?;
    Ok(Json(stored).into_response())
}

/// Deletes an uploaded file.
///
/// Batches that were submitted before keep its content.
#[utoipa::path(delete, path = "/api/v1/files/{name}", operation_id = "deleteFile", tag = "batches",
    params(
        ("X-Libra-User" = Option<String>, Header, description = "The user as whom the request runs"),
    ),
    responses((status = 204, description = "The caller has no file with this name any more")))]
pub(crate) async fn delete_file(
    State(api): State<Api>,
    FilePath(name): FilePath,
    head: Head,
) -> Result<StatusCode, Problem> {
    head.query(&[]).finish()?;
    let caller = head.caller(&api);
    api.services().batches.delete_file(&caller, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}
