//! `/sessions/{session}/statements`: a statement has the number of its job, so `/statements/17` is `job-17`.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query};
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_api::{Cause, Statement, SubmitRequest};
use libra_middleware::gateway_keys::{Meaning, check_same_user, meaning, setting_of};
use libra_proto::registry::{StatementSource, StatementState};
use libra_proto::types::{JobId, SessionId};
use libra_service::{
    Client, ErrorCode, ServiceError, StatementFilter, StatementSnapshot, Submission,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::body::Body;
use crate::call::Call;
use crate::refusal::Refusal;
use crate::request::{IdOrName, NewStatement, Window, invalid_request};
use crate::rows::Table;
use crate::{rows, sessions};

/// How long an answer waits for the end of its statement. dbt asks three times a second, so short statements would take
/// longer without this wait.
const END_WAIT: Duration = Duration::from_secs(1);
/// How long a request waits for a result if the nodes that hold the result do not answer.
const RESULT_WAIT: Duration = Duration::from_secs(30);
const RETRY_EVERY: Duration = Duration::from_millis(200);
/// The list of a session has this many of its newest statements, as in Livy. It also has all that have not ended.
const LISTED: usize = 100;

pub(crate) async fn run(
    call: Call,
    Path(named): Path<IdOrName>,
    Body(body): Body<NewStatement>,
) -> Result<Response, Refusal> {
    body.other.check(&[])?;
    if let Some(kind) = body.kind.filter(|kind| kind != "sql") {
        let message = format!("sessions run SQL only, but the statement has the kind `{kind}`");
        return Err(invalid_request(message).into());
    }
    let session = sessions::find(&call, &named).await?;
    let record = &session.record;
    let call = call.for_proxy_user(Some(&record.user)).await?;
    if let Some((key, value)) = setting_of(&body.code)
        && meaning(key, value)? == Meaning::User
    {
        check_same_user(key, value, &record.user)?;
    }
    let of_session = record.client.as_ref().map(|client| client.pool.as_str());
    // A user who may no longer use the session's pool, as after a change of team, gets the default pool.
    let of_session = of_session.filter(|pool| call.services.pools.may_use_pool(&call.caller, pool));
    let submission = Submission {
        session: record.session_id.parse().map_err(ServiceError::internal)?,
        request: SubmitRequest {
            code: body.code,
            pool: Some(call.pool(of_session)),
            tags: call.tags.clone(),
            cache: call.cache,
            ..SubmitRequest::default()
        },
        idempotency_key: String::new(),
        body_hash: Vec::new(),
        source: StatementSource::Rest,
        client: Some(Client::InOrder),
        trace_context: None,
    };
    let statement = call
        .services
        .statements
        .submit(&call.caller, submission)
        .await?
        .statement;
    let job = statement.job();
    // The statement is accepted, so the client must get its number even if nothing more can be read.
    let wait = if statement.record.waits_for_earlier {
        Duration::ZERO
    } else {
        END_WAIT
    };
    let waiting = call
        .services
        .statements
        .until_ended(job, None, Instant::now() + wait);
    let statement = waiting.await.unwrap_or(statement);
    let view = match view(&call, &statement).await {
        Ok(view) => view,
        Err(_) => View::new(&statement, "running"),
    };
    let number = sessions::number(&session);
    let location = format!("/sessions/{number}/statements/{}", job.0);
    Ok((
        StatusCode::CREATED,
        [(header::LOCATION, location)],
        Json(view),
    )
        .into_response())
}

pub(crate) async fn show(
    call: Call,
    Path((named, statement)): Path<(IdOrName, u64)>,
) -> Result<Json<View>, Refusal> {
    let job = find(&call, &named, statement).await?.job();
    let until = Instant::now() + END_WAIT;
    let waiting = call
        .services
        .statements
        .await_statement(&call.caller, job, None, until);
    let statement = waiting.await?;
    let until = Instant::now() + RESULT_WAIT;
    Ok(Json(view_by(&call, &statement, until).await?))
}

/// The order of a list: `desc`, or else the oldest first.
#[derive(Debug, Deserialize)]
pub(crate) struct ListOrder {
    order: Option<String>,
}

/// The statements of a session. A JSON `Value` is not used, because it would round decimals.
#[derive(Debug, Serialize)]
pub(crate) struct List {
    total_statements: usize,
    statements: Vec<View>,
}

pub(crate) async fn list(
    call: Call,
    Path(named): Path<IdOrName>,
    Query(window): Query<Window>,
    Query(ListOrder { order }): Query<ListOrder>,
) -> Result<Json<List>, Refusal> {
    let session = sessions::find(&call, &named).await?;
    let id = session.record.session_id.parse();
    let mut all = newest(&call, id.map_err(ServiceError::internal)?).await?;
    if !order.is_some_and(|it| it.trim().eq_ignore_ascii_case("desc")) {
        all.reverse();
    }
    let total_statements = all.len();
    let until = Instant::now() + RESULT_WAIT;
    let mut statements = Vec::new();
    for statement in window.of(all, i64::MAX) {
        statements.push(match view_by(&call, &statement, until).await {
            Ok(view) => view,
            Err(error) if error.code == ErrorCode::Forbidden => return Err(error.into()),
            // A result that has expired or is lost must not hide the other statements.
            Err(error) => {
                let message = format!("The statement has succeeded, but {}", error.message);
                View::ended(&statement, Output::error(&statement, message))
            }
        });
    }
    Ok(Json(List {
        total_statements,
        statements,
    }))
}

/// The statements that the list of a session has, the newest first.
async fn newest(call: &Call, session: SessionId) -> Result<Vec<StatementSnapshot>, ServiceError> {
    let filter = StatementFilter {
        session: Some(session),
        ..StatementFilter::default()
    };
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let page = call
            .services
            .statements
            .statements(&call.caller, &filter, after, LISTED)
            .await?;
        for statement in page.statements {
            if all.len() >= LISTED && statement.record.state().has_ended() {
                return Ok(all);
            }
            all.push(statement);
        }
        after = page.next;
        if after.is_none() {
            return Ok(all);
        }
    }
}

/// Like [`view`], but tries again until `until` if no node with the result answers. That node may have just failed, and
/// clients do not ask again after an error.
async fn view_by(
    call: &Call,
    statement: &StatementSnapshot,
    until: Instant,
) -> Result<View, ServiceError> {
    loop {
        match view(call, statement).await {
            Err(error) if error.code.kind().status == 503 && Instant::now() < until => {
                sleep(RETRY_EVERY).await;
            }
            view => return view,
        }
    }
}

pub(crate) async fn cancel(
    call: Call,
    Path((named, statement)): Path<(IdOrName, u64)>,
) -> Result<Json<Value>, Refusal> {
    let found = find(&call, &named, statement).await?;
    call.services
        .statements
        .cancel(&call.caller, found.job(), None)
        .await?;
    Ok(Json(json!({"msg": "canceled"})))
}

/// Finds a statement that belongs to this Livy session.
async fn find(
    call: &Call,
    named: &IdOrName,
    statement: u64,
) -> Result<StatementSnapshot, ServiceError> {
    let session = match named {
        // The statement can be read after its session has ended.
        IdOrName::Id(number) => *number,
        IdOrName::Name(_) => sessions::number(&sessions::find(call, named).await?),
    };
    let unknown = || {
        let message = format!("Statement '{statement}' not found in session '{session}'.");
        ServiceError::new(ErrorCode::StatementNotFound, message)
    };
    let found = call
        .services
        .statements
        .statement(&call.caller, JobId(statement), None);
    let found = found.await.map_err(|error| match error.code {
        ErrorCode::StatementNotFound => ServiceError {
            is_hidden: error.is_hidden,
            ..unknown()
        },
        _ => error,
    })?;
    if crate::numbers::number_of(&found.record.session_id) == Some(session) {
        Ok(found)
    } else {
        Err(unknown())
    }
}

async fn view(call: &Call, statement: &StatementSnapshot) -> Result<View, ServiceError> {
    let record = &statement.record;
    let output = match record.state() {
        StatementState::Succeeded => match rows::read(call, statement).await? {
            Some(table) => Output::Ok {
                execution_count: record.job,
                data: Data { table },
            },
            None => Output::error(statement, rows::too_large(statement.job())),
        },
        // Some clients wait only for the state `available`, so a cancelled statement is reported as failed.
        StatementState::Failed | StatementState::Cancelled => error_of(statement),
        _ if record.cancel_requested_at_ms != 0 => return Ok(View::new(statement, "cancelling")),
        StatementState::Running => return Ok(View::new(statement, "running")),
        _ => return Ok(View::new(statement, "waiting")),
    };
    Ok(View::ended(statement, output))
}

/// A statement as Livy shows it.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    id: u64,
    code: String,
    state: &'static str,
    output: Option<Output>,
    progress: f64,
    /// In milliseconds since the Unix epoch; 0 = not yet.
    started: u64,
    completed: u64,
}

#[derive(Debug, Serialize)]
#[serde(tag = "status", rename_all = "lowercase")]
pub(crate) enum Output {
    Ok {
        execution_count: u64,
        data: Data,
    },
    Error {
        execution_count: u64,
        ename: &'static str,
        evalue: String,
        traceback: Vec<String>,
    },
}

/// The output of a statement, by media type.
#[derive(Debug, Serialize)]
pub(crate) struct Data {
    #[serde(rename = "application/json")]
    table: Table,
}

impl Output {
    fn error(statement: &StatementSnapshot, message: String) -> Self {
        Self::Error {
            execution_count: statement.record.job,
            ename: "Error",
            traceback: message.lines().map(|line| format!("{line}\n")).collect(),
            evalue: message,
        }
    }
}

impl View {
    fn ended(statement: &StatementSnapshot, output: Output) -> Self {
        Self {
            output: Some(output),
            progress: 1.0,
            ..Self::new(statement, "available")
        }
    }

    /// The statement without its output.
    fn new(statement: &StatementSnapshot, state: &'static str) -> Self {
        let record = &statement.record;
        let progress = statement.live.progress.as_ref();
        let progress = progress.filter(|it| it.total_tasks > 0);
        Self {
            id: record.job,
            code: Statement::of(record, statement.owner).code,
            state,
            output: None,
            progress: progress.map_or(0.0, |it| it.completed_tasks as f64 / it.total_tasks as f64),
            started: record.started_at_ms,
            completed: record.completed_at_ms,
        }
    }
}

fn error_of(statement: &StatementSnapshot) -> Output {
    let error = Statement::of(&statement.record, statement.owner).error;
    let message = match error {
        // Spark's messages begin with the class.
        Some(error) if error.message.starts_with('[') => {
            Cause::appended_to(&error.message, &error.causes)
        }
        Some(error) => {
            let message = format!("[{}] {}", error.error_class, error.message);
            Cause::appended_to(&message, &error.causes)
        }
        None => format!("The statement {}", statement.record.cancellation()),
    };
    Output::error(statement, statement.record.written().appended_to(&message))
}
