//! `/sessions/{sessionId}/statements` and `/statements`.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures::{Stream, stream};
use http::{StatusCode, header};
use libra_api::{CancelRequest, Statement, StatementList, SubmitRequest, Timestamp};
use libra_proto::types::{SessionId, UserName};
use libra_service::{Caller, Client, ServiceError, StatementFilter, StatementPage, Submission};
use libra_storage::history::CONDITIONS;
use tokio::time::Instant;

use super::present::{self, RowOptions};
use super::{AnyHead, Head, NoQuery};
use crate::extract::accept::{JSON, JSON_LINES, negotiate};
use crate::extract::{JsonBody, OptionalJsonBody, SessionPath, StatementPath, headers};
use crate::problem::Problem;
use crate::{Api, Services};

/// Maximum number of statements in one page.
const MAX_PAGE_SIZE: u64 = 1_000;
/// Timeout for reading one page of an export.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_WAIT_SECONDS: u32 = 60;
const DEFAULT_WAIT: Duration = Duration::from_secs(10);

/// Runs a statement.
///
/// A Spark session remembers which files a table has. If another program adds files, run
/// `REFRESH TABLE` before you read them.
#[utoipa::path(post, path = "/api/v1/sessions/{sessionId}/statements", operation_id = "submitStatement", tag = "statements",
    params(
        ("wait" = Option<f64>, Query, minimum = 0, maximum = 60,
            description =
                "How many seconds to wait for the statement to end; 10 by default. The answer \
                 comes after 45 s at the latest, before common proxies time out"),
        ("rows" = Option<u64>, Query, minimum = 0, maximum = 1000,
            description = "How many rows to return; 1000 by default"),
        ("all-rows" = Option<bool>, Query,
            description = "Return all rows, whatever `rows` says. If they exceed 32 MiB, the status is 406"),
        ("bigint" = Option<String>, Query, description = "`string`: bigints as strings"),
        ("Idempotency-Key" = Option<String>, Header, description =
            super::IDEMPOTENCY_KEY_HELP),
        ("X-Libra-User" = Option<String>, Header, description = "The user as whom the request runs"),
        ("X-Libra-Cache" = Option<bool>, Header, description =
            "`false`: Spark runs the query, even if its result is cached"),
        ("X-Libra-Client-Session" = Option<String>, Header, pattern = "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$", description =
            "A UUID chosen by your program. Statements with this UUID run in a separate Spark session, not in the \
             session in the URL. The response names that session; close it when you are done"),
    ),
    request_body = SubmitRequest,
    responses(
        (status = 200, description = "The statement has ended", body = Statement,
            headers(("Location" = String, description = "Its URL"))),
        (status = 202, description = "The statement was accepted", body = Statement,
            headers(("Location" = String, description = "Its URL"))),
        (status = 404, description = "No such session"),
        (status = 409, description = "The session is closing or has failed"),
        (status = 410, description = "The statement for this Idempotency-Key has expired"),
        (status = 413, description = "Body or text too long"),
        (status = 422, description = "The Idempotency-Key was used with another body"),
        (status = 429, description = "A limit is reached"),
    ))]
pub(crate) async fn submit(
    State(api): State<Api>,
    SessionPath(session): SessionPath,
    head: Head,
    body: JsonBody<SubmitRequest>,
) -> Result<Response, Problem> {
    let mut query = head.query(&["wait", "rows", "all-rows", "bigint"]);
    let wait = query.seconds("wait", MAX_WAIT_SECONDS, DEFAULT_WAIT);
    let row_options = RowOptions::read(&mut query);
    query.finish()?;
    let (user, submission) = submission(&head, session, body)?;
    // The wait for the leader is limited from now on, not from the request's arrival, because the upload of a long
    // text may have taken seconds.
    let caller = head.caller_from(&api, Instant::now());
    let caller = api.services().auth.act_for(caller, user).await?;
    let wait = head.limit_wait(wait);
    let submitting = api
        .services()
        .statements
        .submit_and_wait(&caller, submission, wait);
    let submitted = submitting.await?;
    let snapshot = &submitted.statement;
    let view = present::statement_with_rows(&api, &caller, snapshot, row_options).await?;
    let status = if snapshot.has_ended() {
        StatusCode::OK
    } else {
        StatusCode::ACCEPTED
    };
    let location = format!(
        "/api/v1/sessions/{}/statements/{}",
        view.session_id,
        snapshot.job()
    );
    let time = |name, at_ms| Timestamp::if_set(at_ms).map(|at| [(name, at.to_string())]);
    let headers = (
        [(header::LOCATION, location)],
        time("libra-session-reset", submitted.session_reset_ms),
        time("libra-session-moved", submitted.session_moved_ms),
        submitted.replayed.then_some(headers::REPLAYED),
    );
    Ok((status, headers, Json(view)).into_response())
}

fn submission(
    head: &Head,
    session: SessionId,
    body: JsonBody<SubmitRequest>,
) -> Result<(Option<UserName>, Submission), Problem> {
    let path = format!("/api/v1/sessions/{session}/statements");
    let (idempotency_key, body_hash) = body.idempotency(head.headers(), &path)?;
    let user = super::sessions::user(body.value.user.clone())?;
    // The headers of the other ports count here too. A field of the body overrides its header.
    let mut request = body.value;
    request.cache = request
        .cache
        .or(libra_middleware::wants_cache(head.headers())?);
    request.pool = request
        .pool
        .or(libra_middleware::named_pool(head.headers())?);
    if request.tags.is_empty() {
        request.tags = libra_middleware::statement_tags(head.headers());
    }
    let submission = Submission {
        session,
        request,
        idempotency_key,
        body_hash,
        source: headers::source(head.headers()),
        client: headers::client_session(head.headers())?.map(Client::Program),
        trace_context: head.trace(),
    };
    Ok((user, submission))
}

/// Lists the statements of a session, newest first, without rows.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements", operation_id = "listStatementsOfSession", tag = "statements",
    params(
        ("limit" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "The most entries to return; 100 by default"),
        ("after" = Option<String>, Query, description = "Only statements accepted before this one"),
    ),
    responses(
        (status = 200, description = "The statements", content(
            (StatementList = "application/json"),
            (String = "application/x-ndjson"),
        )),
        (status = 404, description = "No such session"),
    ))]
pub(crate) async fn list_of_session(
    State(api): State<Api>,
    SessionPath(session): SessionPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    list(&api, &head, Some(session)).await
}

/// Lists the statements of all sessions, newest first, without rows.
///
/// A search for a text stops after about half a second. Its page can then be short or empty, and `next` continues it.
///
/// With `Accept: application/x-ndjson` the answer has all matching statements, or the first `limit` of them, each as a
/// line of JSON. Spark reads such a file with `spark.read.json`.
#[utoipa::path(get, path = "/api/v1/statements", operation_id = "listStatements", tag = "statements",
    params(
        ("limit" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "The most entries to return; 100 by default"),
        ("after" = Option<String>, Query, description = "Only statements accepted before this one"),
    ),
    responses(
        (status = 200, description = "The statements", content(
            (StatementList = "application/json"),
            (String = "application/x-ndjson"),
        )),
    ))]
pub(crate) async fn list_all(
    State(api): State<Api>,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    list(&api, &head, None).await
}

async fn list(api: &Api, head: &Head, of_session: Option<SessionId>) -> Result<Response, Problem> {
    let names = CONDITIONS.iter().map(|condition| condition.name);
    // If the path names the session, there is no query parameter for the session.
    let names = names.filter(|name| of_session.is_none() || *name != "session");
    let known: Vec<_> = names.chain(["limit", "after"]).collect();
    let mut query = head.query(&known);
    let mut filter = query.statement_filter();
    if let Some(session) = of_session {
        filter.session = Some(session);
    }
    let after = query.parsed("after", "a job id, `job-` and a number");
    let limit = query.number_opt("limit", &(1..=MAX_PAGE_SIZE));
    query.finish()?;
    let form = negotiate(head.headers(), &[JSON, JSON_LINES])?;
    let caller = head.caller(api);
    let default_limit = if form == JSON { 100 } else { MAX_PAGE_SIZE };
    let count = usize::try_from(limit.unwrap_or(default_limit)).unwrap_or(usize::MAX);
    let listing = api
        .services()
        .statements
        .statements(&caller, &filter, after, count);
    let page = listing.await?;
    if form == JSON_LINES {
        let wanted = limit.map_or(usize::MAX, |_| count);
        let lines = lines(api.services().clone(), caller, filter, page, wanted);
        let content_type = [(header::CONTENT_TYPE, JSON_LINES)];
        let response = (content_type, Body::from_stream(lines)).into_response();
        return Ok(response);
    }
    let services = api.services();
    let batches = services
        .batches
        .batches_with_table(&caller, &filter, after.is_none(), count);
    let batches = batches.await?.batches;
    let statements = page.statements.iter();
    let statements = statements.map(|it| present::statement(&caller, it));
    let view = StatementList {
        batches,
        statements: statements.collect::<Result<_, _>>()?,
        next: page.next.map(|job| job.to_string()),
    };
    Ok(Json(view).into_response())
}

/// Sends a list of statements as JSON lines. Sends the page `first`, and later pages until it has `wanted` statements.
fn lines(
    services: Services,
    caller: Caller,
    filter: StatementFilter,
    first: StatementPage,
    wanted: usize,
) -> impl Stream<Item = Result<Vec<u8>, ServiceError>> {
    stream::try_unfold((Some(first), wanted), move |(page, wanted)| {
        let (services, filter) = (services.clone(), filter.clone());
        // A new deadline for each page, because the whole list may take longer than a normal request.
        let deadline = Instant::now() + PAGE_TIMEOUT;
        let caller = caller.clone().with_leader_deadline(deadline);
        async move {
            let Some(page) = page else {
                return Ok(None);
            };
            let mut lines = Vec::new();
            for statement in &page.statements {
                let view = present::statement(&caller, statement)?;
                serde_json::to_writer(&mut lines, &view).map_err(ServiceError::internal)?;
                lines.push(b'\n');
            }
            let wanted = wanted.saturating_sub(page.statements.len());
            let next = match page.next.filter(|_| wanted > 0) {
                Some(next) => {
                    let limit = wanted.min(usize::try_from(MAX_PAGE_SIZE).unwrap_or(usize::MAX));
                    let listing =
                        services
                            .statements
                            .statements(&caller, &filter, Some(next), limit);
                    Some(listing.await?)
                }
                None => None,
            };
            Ok(Some((lines, (next, wanted))))
        }
    })
}

/// Shows a statement. With `wait`, waits for the statement's end first.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements/{jobId}", operation_id = "getStatement", tag = "statements",
    params(
        ("wait" = Option<f64>, Query, minimum = 0, maximum = 60,
            description =
                "How many seconds to wait for the statement to end; 0 by default. The answer comes \
                 after 45 s at the latest, before common proxies time out"),
        ("rows" = Option<u64>, Query, minimum = 0, maximum = 1000,
            description = "How many rows to return; 1000 by default"),
        ("all-rows" = Option<bool>, Query,
            description = "Return all rows, whatever `rows` says. If they exceed 32 MiB, the status is 406"),
        ("bigint" = Option<String>, Query, description = "`string`: bigints as strings"),
    ),
    responses(
        (status = 200, description = "The statement", body = Statement),
        (status = 404, description = "No such statement"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    path: StatementPath,
    head: Head,
) -> Result<Response, Problem> {
    let mut query = head.query(&["wait", "rows", "all-rows", "bigint"]);
    let wait = query.seconds("wait", MAX_WAIT_SECONDS, Duration::ZERO);
    let row_options = RowOptions::read(&mut query);
    query.finish()?;
    let caller = head.caller(&api);
    let until = Instant::now() + head.limit_wait(wait);
    let session = path.session.as_ref();
    let services = api.services();
    let waiting = services
        .statements
        .await_statement(&caller, path.job, session, until);
    let statement = waiting.await?;
    let view = present::statement_with_rows(&api, &caller, &statement, row_options).await?;
    Ok(Json(view).into_response())
}

/// Cancels a statement.
#[utoipa::path(post, path = "/api/v1/sessions/{sessionId}/statements/{jobId}/cancel",
    operation_id = "cancelStatement", tag = "statements",
    request_body(content = Option<CancelRequest>, description = "The body is optional"),
    responses(
        (status = 200, description =
            "The statement is being cancelled, or has already ended", body = Statement),
        (status = 404, description = "No such statement"),
    ))]
pub(crate) async fn cancel(
    State(api): State<Api>,
    path: StatementPath,
    NoQuery(caller): NoQuery,
    OptionalJsonBody(body): OptionalJsonBody<CancelRequest>,
) -> Result<Response, Problem> {
    let session = path.session.as_ref();
    let reason = body.value.reason.unwrap_or_default();
    let statement = api
        .services()
        .statements
        .cancel_with_reason(&caller, path.job, session, &reason)
        .await?;
    Ok(Json(present::statement(&caller, &statement)?).into_response())
}
