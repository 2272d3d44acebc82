//! `…/{jobId}/result`: a page as JSON, or rows as CSV, JSON lines or Arrow.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use http::{HeaderValue, header};
use libra_api::{ResultPage, Rows};
use libra_proto::types::JobId;
use libra_service::{Caller, OpenResult, ServiceError, unreadable};
use libra_storage::{DownloadFormat, LineFormat, RenderOptions, ResultReader};
use tokio::time::timeout;

use super::present::{self, columns, render_options};
use super::{AnyHead, Head, unbuffered};
use crate::Api;
use crate::extract::StatementPath;
use crate::extract::accept::{ARROW, CSV, JSON, JSON_LINES, negotiate};
use crate::problem::Problem;

/// The response starts after this time at the latest, even without rows, because common proxies would time out soon.
const FIRST_ROWS_TIMEOUT: Duration = Duration::from_secs(45);
pub(super) const CSV_TYPE: &str = "text/csv; charset=utf-8; header=present";

/// Maximum of `offset` and `limit`, which have the type int64 in the OpenAPI document.
const MAX_ROWS: u64 = i64::MAX.unsigned_abs();

/// Returns the result of a statement, in the format that `Accept` asks for.
///
/// Arrow streams are as Spark writes them. If several fields of a struct have the same name `x`, they are renamed to
/// `x_0`, `x_1`. pyarrow cannot read year-month intervals: `CAST` them to `STRING`.
///
/// `application/x-ndjson` is an array of the columns, then an array for each row, each on a line of its own.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements/{jobId}/result",
    operation_id = "getResult", tag = "statements",
    params(
        ("offset" = Option<u64>, Query, description = "The first row (JSON and CSV)"),
        ("limit" = Option<u64>, Query, minimum = 1,
            description =
                "Maximum number of rows to return. JSON: up to 10000, by default 1000. CSV: any number, by \
                 default all"),
        ("follow" = Option<bool>, Query, description =
            "Stream the rows as they arrive, even if the statement is still running (not for JSON)"),
        ("bigint" = Option<String>, Query, description = "`string`: bigints as strings (JSON)"),
        ("Prefer" = Option<String>, Header, description =
            "`timezone=session`: timestamps in the session's time zone, with their offsets (JSON and JSON lines)"),
    ),
    responses(
        (status = 200, description = "The result", content(
            (ResultPage = "application/json"),
            (String = "text/csv"),
            (String = "application/x-ndjson"),
            (Vec<u8> = "application/vnd.apache.arrow.stream"),
        )),
        (status = 404, description = "No such statement"),
        (status = 409, description = "The statement has not ended, or has no result"),
        (status = 410, description = "The result is no longer kept"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    path: StatementPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    let format = negotiate(head.headers(), &[JSON, CSV, ARROW, JSON_LINES])?;
    let mut response = in_format(&api, &head, &path, format).await?;
    let varies = HeaderValue::from_static("accept, prefer");
    response.headers_mut().append(header::VARY, varies);
    Ok(response)
}

/// Whether the request has `Prefer: timezone=session`. It is no query parameter, because older nodes would refuse that.
fn prefers_session_zone(head: &Head) -> bool {
    let values = head.headers().get_all("prefer").iter();
    values
        .flat_map(|it| it.to_str().unwrap_or_default().split(','))
        .any(|it| it.trim().eq_ignore_ascii_case("timezone=session"))
}

/// The result in one of the formats that [`get`] supports.
pub(crate) async fn in_format(
    api: &Api,
    head: &Head,
    path: &StatementPath,
    format: &str,
) -> Result<Response, Problem> {
    match format {
        CSV => {
            rows(
                api,
                head,
                path,
                DownloadFormat::Lines(LineFormat::Csv),
                CSV_TYPE,
            )
            .await
        }
        JSON_LINES => {
            let options = RenderOptions {
                in_session_zone: prefers_session_zone(head),
                ..RenderOptions::default()
            };
            rows(
                api,
                head,
                path,
                DownloadFormat::Lines(LineFormat::Json(options)),
                JSON_LINES,
            )
            .await
        }
        ARROW => rows(api, head, path, DownloadFormat::Arrow, ARROW).await,
        _ => json(api, head, path).await,
    }
}

pub(crate) async fn open(
    api: &Api,
    head: &Head,
    path: &StatementPath,
) -> Result<OpenResult, ServiceError> {
    let caller = head.caller(api);
    let session = path.session.as_ref();
    api.services()
        .results
        .result(&caller, path.job, session)
        .await
}

async fn json(api: &Api, head: &Head, path: &StatementPath) -> Result<Response, Problem> {
    let mut query = head.query(&["offset", "limit", "bigint"]);
    let offset = query.number("offset", &(0..=MAX_ROWS), 0);
    let limit = query.number("limit", &(1..=10_000), 1000);
    let options = RenderOptions {
        in_session_zone: prefers_session_zone(head),
        ..render_options(&mut query)
    };
    query.finish()?;
    let opened = open(api, head, path).await?;
    let job_id = opened.job.to_string();
    let page = match opened.reader {
        None => ResultPage {
            job_id,
            schema: Vec::new(),
            offset,
            row_count: 0,
            truncated: false,
            rows: present::no_rows()?,
            next: None,
        },
        Some(reader) => {
            let page = reader.page(offset, limit, options).await;
            let page = page.map_err(|error| unreadable(opened.job, error))?;
            ResultPage {
                job_id,
                schema: columns(reader.schema()),
                offset: page.offset,
                row_count: page.row_count,
                truncated: page.truncated,
                rows: Rows(page.rows),
                next: page.next,
            }
        }
    };
    Ok(Json(page).into_response())
}

/// Streams the rows. With `follow`, those of a running statement are sent as they arrive.
async fn rows(
    api: &Api,
    head: &Head,
    path: &StatementPath,
    format: DownloadFormat,
    content_type: &str,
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
    let (caller, job) = (head.caller(api), path.job);
    let content_type = [(header::CONTENT_TYPE, content_type)];
    if follows {
        let rows = api
            .services()
            .results
            .follow(&caller, job, path.session.as_ref(), format)
            .await?;
        let body = download(api, &caller, job, rows, FIRST_ROWS_TIMEOUT).await?;
        return Ok(unbuffered((content_type, body)));
    }
    let opened = open(api, head, path).await?;
    let reader = opened.reader.as_ref();
    let body = match (reader, format) {
        (None, DownloadFormat::Lines(_)) => Body::empty(),
        (None, DownloadFormat::Arrow) => Body::from(OpenResult::empty_arrow()?),
        (Some(reader), _) => {
            let rows = match format {
                DownloadFormat::Lines(format) => reader.lines(format, offset, limit).boxed(),
                DownloadFormat::Arrow => reader.arrow_stream().boxed(),
            };
            let rows = rows.map_err(move |error| unreadable(job, error));
            download(api, &caller, job, rows, Duration::MAX).await?
        }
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
    Ok(unbuffered((content_type, size, body)))
}

/// Creates a response body from a stream. First waits up to `max_wait` for the first chunk. Most errors occur before
/// that chunk, while the response can still get an error status.
pub(crate) async fn download(
    api: &Api,
    caller: &Caller,
    job: JobId,
    stream: impl Stream<Item = Result<Bytes, ServiceError>> + Send + 'static,
    max_wait: Duration,
) -> Result<Body, Problem> {
    let open = api.open_stream(caller)?;
    let mut stream = Box::pin(stream.peekable());
    if let Ok(Some(Err(error))) = timeout(max_wait, stream.as_mut().peek()).await {
        return Err(error.clone().into());
    }
    let guarded = stream.inspect_err(move |error| {
        let _held = &open;
        tracing::warn!(job_id = %job, ?error, "a download was interrupted");
    });
    Ok(Body::from_stream(guarded))
}
