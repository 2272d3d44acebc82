//! Streams the rows of a result as CSV, JSON lines, Arrow or a workbook.
//!
//! **Invariant (I39):** a response that ends normally has all rows that its client has asked for.

use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use http::header;
use libra_proto::types::JobId;
use libra_service::{ErrorCode, OpenResult, ServiceError, unreadable};
use libra_storage::{DownloadFormat, LineFormat, ResultReader};
use tokio::time::{Instant, timeout};
use tokio_util::io::ReaderStream;

use super::{Head, unbuffered};
use crate::Api;
use crate::extract::StatementPath;
use crate::extract::accept::{ARROW, JSON_LINES, XLSX};
use crate::problem::Problem;

/// The response starts after this time at the latest, even without rows, because common proxies would time out soon.
const FIRST_ROWS_TIMEOUT: Duration = Duration::from_secs(45);
/// Longer than any statement runs.
const ONE_YEAR: Duration = Duration::from_secs(31_536_000);
pub(super) const CSV_TYPE: &str = "text/csv; charset=utf-8; header=present";
/// Excel reads UTF-8 only after a byte order mark.
const BYTE_ORDER_MARK: Bytes = Bytes::from_static("\u{feff}".as_bytes());

/// Maximum of `offset` and `limit`, which have the type int64 in the OpenAPI document.
pub(super) const MAX_ROWS: u64 = i64::MAX.unsigned_abs();

type Chunks = BoxStream<'static, Result<Bytes, ServiceError>>;

pub(crate) async fn open(
    api: &Api,
    head: &Head,
    path: &StatementPath,
) -> Result<OpenResult, ServiceError> {
    let (results, caller) = (&api.services().results, head.caller(api));
    results
        .result(&caller, path.job, path.session.as_ref())
        .await
}

/// Opens a stored result, and refuses a truncated one. With `follows`, it first waits for the statement's end, and
/// accepts a result that `maxRows` has truncated.
async fn open_whole(
    api: &Api,
    head: &Head,
    path: &StatementPath,
    follows: bool,
) -> Result<OpenResult, ServiceError> {
    let (services, caller) = (api.services(), head.caller(api));
    let statements = &services.statements;
    let mut statement = statements
        .statement(&caller, path.job, path.session.as_ref())
        .await?;
    if follows && !statement.has_ended() {
        let _open = api.open_stream(&caller)?;
        statement = statements
            .until_ended(path.job, None, Instant::now() + ONE_YEAR)
            .await?;
    }
    let opened = services.results.open_result(&caller, &statement).await?;
    opened.require_rows(follows && statement.record.max_rows != 0)?;
    Ok(opened)
}

/// Streams the rows. With `follow`, those of a running statement are sent as they arrive.
pub(crate) async fn rows(
    api: &Api,
    head: &Head,
    path: &StatementPath,
    format: DownloadFormat,
) -> Result<Response, Problem> {
    let mut query = match format {
        DownloadFormat::Lines(_) => head.query(&["offset", "limit", "follow"]),
        DownloadFormat::Arrow => head.query(&["follow"]),
    };
    let follows = query.flag("follow");
    let offset = query.number("offset", &(0..=MAX_ROWS), 0);
    let limit = query.number_opt("limit", &(1..=MAX_ROWS));
    if follows && (offset > 0 || limit.is_some()) {
        query.refuse("follow", "only without `offset` and `limit`");
    }
    query.finish()?;
    let (content_type, mark) = match format {
        DownloadFormat::Arrow => (ARROW, None),
        DownloadFormat::Lines(LineFormat::Json(_)) => (JSON_LINES, None),
        DownloadFormat::Lines(LineFormat::Csv) => (CSV_TYPE, None),
        DownloadFormat::Lines(LineFormat::GuardedCsv) => (CSV_TYPE, Some(BYTE_ORDER_MARK)),
    };
    let content_type = [(header::CONTENT_TYPE, content_type)];
    if follows && !head.needs_length {
        let (results, caller) = (&api.services().results, head.caller(api));
        let rows = results
            .follow(&caller, path.job, path.session.as_ref(), format)
            .await?;
        let body = body_of(api, head, path.job, after(mark, rows), FIRST_ROWS_TIMEOUT).await?;
        return Ok(unbuffered((content_type, body)));
    }
    let opened = match limit {
        Some(_) => open(api, head, path).await?,
        None => open_whole(api, head, path, follows).await?,
    };
    let (job, reader) = (opened.job, opened.reader.as_ref());
    if let (Some(reader), Some(limit)) = (reader, limit) {
        opened.require_rows(offset.saturating_add(limit) <= reader.row_count())?;
    }
    let chunks = || {
        let rows = match (reader, format) {
            (None, DownloadFormat::Lines(_)) => return stream::empty().boxed(),
            (None, DownloadFormat::Arrow) => {
                return stream::iter([OpenResult::empty_arrow()]).boxed();
            }
            (Some(reader), DownloadFormat::Lines(format)) => {
                reader.lines(format, offset, limit).boxed()
            }
            (Some(reader), DownloadFormat::Arrow) => reader.arrow_stream().boxed(),
        };
        after(
            mark.clone(),
            rows.map_err(move |error| unreadable(job, error)),
        )
    };
    // These formats have no place for the size of the result.
    let size = [
        (
            "libra-row-count",
            reader.map_or(0, ResultReader::row_count).to_string(),
        ),
        (
            "libra-truncated",
            reader.is_some_and(ResultReader::is_truncated).to_string(),
        ),
    ];
    let (length, body) = stored(api, head, job, chunks).await?;
    Ok(unbuffered((content_type, size, length, body)))
}

/// Joins a mark to the first chunk, so that an error before that chunk still becomes the response's status.
fn after(
    mut mark: Option<Bytes>,
    rows: impl Stream<Item = Result<Bytes, ServiceError>> + Send + 'static,
) -> Chunks {
    let marked = rows.map_ok(move |chunk| match mark.take() {
        Some(mark) => [mark, chunk].concat().into(),
        None => chunk,
    });
    marked.boxed()
}

/// The whole result as an Excel workbook.
pub(crate) async fn workbook(
    api: &Api,
    head: &Head,
    path: &StatementPath,
) -> Result<Response, Problem> {
    let mut query = head.query(&["follow"]);
    let follows = query.flag("follow");
    query.finish()?;
    let job = path.job;
    let Some(reader) = open_whole(api, head, path, follows).await?.reader else {
        let message = format!("{job} has no columns");
        return Err(ServiceError::new(ErrorCode::NotAcceptable, message).into());
    };
    let directory = api.services().core.options().config.node.data_dir.clone();
    // The file is written only after the download has been admitted as one of the caller's streams.
    let open = api.open_stream(&head.caller(api))?;
    let file = reader.workbook(directory).await;
    let file = file.map_err(|error| unreadable(job, error))?;
    let length = file.metadata().map_err(ServiceError::internal)?.len();
    let chunks = ReaderStream::new(tokio::fs::File::from_std(file)).inspect(move |_| {
        let _held = &open;
    });
    let headers = [
        (header::CONTENT_TYPE, XLSX.to_owned()),
        (header::CONTENT_LENGTH, length.to_string()),
    ];
    Ok(unbuffered((headers, Body::from_stream(chunks))))
}

/// The body of a stored result, and its length if the client needs that. `chunks` is then rendered twice, which needs
/// neither memory nor a file.
pub(crate) async fn stored(
    api: &Api,
    head: &Head,
    job: JobId,
    chunks: impl Fn() -> Chunks,
) -> Result<(Option<[(header::HeaderName, String); 1]>, Body), Problem> {
    let mut length = None;
    if head.needs_length {
        let _open = api.open_stream(&head.caller(api))?;
        let bytes = chunks().try_fold(0, |sum, chunk| async move { Ok(sum + chunk.len()) });
        length = Some([(header::CONTENT_LENGTH, bytes.await?.to_string())]);
    }
    Ok((
        length,
        body_of(api, head, job, chunks(), Duration::MAX).await?,
    ))
}

/// Creates a response body from a stream. First waits up to `max_wait` for the first chunk. Most errors occur before
/// that chunk, while the response can still get an error status.
async fn body_of(
    api: &Api,
    head: &Head,
    job: JobId,
    chunks: Chunks,
    max_wait: Duration,
) -> Result<Body, Problem> {
    let open = api.open_stream(&head.caller(api))?;
    let mut chunks = Box::pin(chunks.peekable());
    if let Ok(Some(Err(error))) = timeout(max_wait, chunks.as_mut().peek()).await {
        return Err(error.clone().into());
    }
    let guarded = chunks.inspect_err(move |error| {
        let _held = &open;
        tracing::warn!(job_id = %job, ?error, "a download was interrupted");
    });
    Ok(Body::from_stream(guarded))
}
