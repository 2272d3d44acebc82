//! `…/{jobId}/result`: a page as JSON, or all rows as a [`download`].

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, header};
use libra_api::{ResultPage, Rows};
use libra_storage::{DownloadFormat, LineFormat, RenderOptions};

use super::download::{self, MAX_ROWS};
use super::present::{self, columns, render_options};
use super::{AnyHead, Head};
use crate::Api;
use crate::extract::StatementPath;
use crate::extract::accept::{ARROW, CSV, JSON, JSON_LINES, XLSX, negotiate};
use crate::problem::Problem;

/// Returns the result of a statement, in the format that `Accept` asks for.
///
/// Arrow streams are as Spark writes them. If several fields of a struct have the same name `x`, they are renamed to
/// `x_0`, `x_1`. pyarrow cannot read year-month intervals: `CAST` them to `STRING`.
///
/// `application/x-ndjson` is an array of the columns, then an array for each row, each on a line of its own.
///
/// All formats but JSON have every row, or fail. They refuse a `truncated` result, unless `limit` or `follow` is given.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements/{jobId}/result",
    operation_id = "getResult", tag = "statements",
    params(
        ("offset" = Option<u64>, Query, description = "The first row (JSON and CSV)"),
        ("limit" = Option<u64>, Query, minimum = 1,
            description =
                "Maximum number of rows to return. JSON: up to 10000, by default 1000. CSV: any number, by \
                 default all"),
        ("follow" = Option<bool>, Query, description =
            "Stream the rows as they arrive, even if the statement is still running. The first such reader also gets \
             the rows that are too many to store (not for JSON)"),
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
            (Vec<u8> = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        )),
        (status = 404, description = "No such statement"),
        (status = 409, description = "The statement has not ended, has no result, or not all its rows are stored"),
        (status = 410, description = "The result is no longer kept"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    path: StatementPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    let in_session_zone = prefers_session_zone(&head);
    let rows = |format| download::rows(&api, &head, &path, format);
    let mut response = match negotiate(head.headers(), &[JSON, CSV, ARROW, JSON_LINES, XLSX])? {
        CSV => rows(DownloadFormat::Lines(LineFormat::Csv)).await,
        JSON_LINES => {
            let options = RenderOptions {
                in_session_zone,
                ..RenderOptions::default()
            };
            rows(DownloadFormat::Lines(LineFormat::Json(options))).await
        }
        ARROW => rows(DownloadFormat::Arrow).await,
        XLSX => download::workbook(&api, &head, &path).await,
        _ => json(&api, &head, &path).await,
    }?;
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

async fn json(api: &Api, head: &Head, path: &StatementPath) -> Result<Response, Problem> {
    let mut query = head.query(&["offset", "limit", "bigint"]);
    let offset = query.number("offset", &(0..=MAX_ROWS), 0);
    let limit = query.number("limit", &(1..=10_000), 1000);
    let options = RenderOptions {
        in_session_zone: prefers_session_zone(head),
        ..render_options(&mut query)
    };
    query.finish()?;
    let opened = download::open(api, head, path).await?;
    let job_id = opened.job.to_string();
    let page = opened.page(offset, limit, options).await?;
    let page = match opened.reader.zip(page) {
        None => ResultPage {
            job_id,
            schema: Vec::new(),
            offset,
            row_count: 0,
            truncated: false,
            rows: present::no_rows()?,
            next: None,
        },
        Some((reader, page)) => ResultPage {
            job_id,
            schema: columns(reader.schema()),
            offset: page.offset,
            row_count: page.row_count,
            truncated: page.truncated,
            rows: Rows(page.rows),
            next: page.next,
        },
    };
    Ok(Json(page).into_response())
}
