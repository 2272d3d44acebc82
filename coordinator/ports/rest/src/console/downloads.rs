//! The files that a browser saves of a result.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use http::header;
use libra_proto::types::JobId;
use libra_service::{OpenResult, ServiceError};
use libra_storage::{Column, DownloadFormat, LineFormat, RenderOptions};

use crate::Api;
use crate::extract::StatementPath;
use crate::extract::accept::JSON;
use crate::problem::Problem;
use crate::routes::present::columns;
use crate::routes::{AnyHead, download, unbuffered};

/// Number of rows that are rendered at once.
const PAGE_ROWS: u64 = 10_000;

pub(super) async fn csv(
    State(api): State<Api>,
    path: StatementPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    let format = DownloadFormat::Lines(LineFormat::GuardedCsv);
    let rows = download::rows(&api, &head, &path, format).await?;
    Ok(attached(rows, path.job, "csv"))
}

pub(super) async fn xlsx(
    State(api): State<Api>,
    path: StatementPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    let workbook = download::workbook(&api, &head, &path).await?;
    Ok(attached(workbook, path.job, "xlsx"))
}

pub(super) async fn arrow(
    State(api): State<Api>,
    path: StatementPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    let rows = download::rows(&api, &head, &path, DownloadFormat::Arrow).await?;
    Ok(attached(rows, path.job, "arrow"))
}

/// The whole result as one JSON document. Rows have the same format as in the API.
pub(super) async fn json(
    State(api): State<Api>,
    path: StatementPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let opened = download::open(&api, &head, &path).await?;
    opened.require_rows(false)?;
    let job = opened.job;
    let chunks = || match &opened.reader {
        None => stream::iter([Ok(Bytes::from_static(br#"{"schema":[],"rows":[]}"#))]).boxed(),
        Some(reader) => document(reader.schema(), &opened).boxed(),
    };
    let (length, body) = download::stored(&api, &head, job, chunks).await?;
    let response = unbuffered(([(header::CONTENT_TYPE, JSON)], length, body));
    Ok(attached(response, job, "json"))
}

fn document(
    schema: &[Column],
    opened: &OpenResult,
) -> impl Stream<Item = Result<Bytes, ServiceError>> + Send + 'static {
    let schema = serde_json::to_string(&columns(schema)).unwrap_or_default();
    let pages = stream::try_unfold((opened.clone(), Some(0)), move |(opened, offset)| {
        let begin = match offset {
            Some(0) => format!(r#"{{"schema":{schema},"rows":["#),
            _ => ",".to_owned(),
        };
        async move {
            let Some(offset) = offset else {
                return Ok(None);
            };
            let Some(page) = opened
                .page(offset, PAGE_ROWS, RenderOptions::default())
                .await?
            else {
                return Ok(None);
            };
            // Remove the brackets of the page, to join the rows of all pages to one list.
            let rows = page.rows.get().strip_prefix('[');
            let rows = rows.and_then(|rows| rows.strip_suffix(']'));
            let text = begin + rows.unwrap_or_default();
            Ok(Some((Bytes::from(text), (opened, page.next))))
        }
    });
    pages.chain(stream::iter([Ok(Bytes::from_static(b"]}"))]))
}

fn attached(response: Response, job: JobId, extension: &str) -> Response {
    let disposition = format!("attachment; filename=\"{job}.{extension}\"");
    let headers = [
        (header::CONTENT_DISPOSITION, disposition.as_str()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, response).into_response()
}
