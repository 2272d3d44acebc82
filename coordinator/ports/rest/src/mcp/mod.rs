//! The endpoint for agents: the Model Context Protocol over streamable HTTP (modelcontextprotocol.io/specification).
//!
//! - `protocol`: JSON-RPC, and the revisions of MCP. `oauth`: tells clients where they get a token.
//! - `tools`: what the six tools do; `tools.json` describes them to the model. `arguments`: what it sends.
//! - `answer`, `table`: the text that it reads.
//! - `bookmark`: the id with which a client continues a call on any node. `disconnect`: stops a call.
//!
//! **Invariant:** nothing is kept between requests. Clients neither repeat a call nor show the text of an HTTP error. So only
//! a missing credential and a broken message are HTTP errors, and all others are answers.

mod answer;
mod arguments;
mod bookmark;
mod disconnect;
mod oauth;
mod protocol;
mod table;
mod tools;

use std::convert::Infallible;
use std::future::ready;
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequest as _, Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use futures::{Stream, StreamExt as _, stream};
use http::request::Parts;
use http::{HeaderMap, StatusCode, header};
use libra_config::McpMode;
use libra_middleware::{Access, POOL, parse_header, statement_tags, wants_cache};
use libra_service::{Agent, Caller, ErrorCode, Limit, PoolName, ServiceError};
use tokio::time::{Instant, sleep};
use tracing::Instrument as _;

use crate::Api;
use crate::extract::JsonBody;
use crate::extract::accept::{EVENTS, JSON};
use crate::extract::headers::text_of;
use crate::layers::authenticate::RequestCredentials;
use crate::problem::Problem;
use crate::routes::unbuffered;
use answer::Answer;
use arguments::Arguments;
use bookmark::Bookmark;
use disconnect::CancelOnDisconnect;
use oauth::{MCP_PATH, RESOURCE_METADATA_PATH};
use protocol::{Envelope, Message, Method};
use tools::{Call, Started, WAIT};

/// Pause before a credential is checked again because no leader was known.
const RETRY_EVERY: Duration = Duration::from_millis(50);

pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route(MCP_PATH, post(receive).get(resume))
        .route(RESOURCE_METADATA_PATH, get(oauth::document))
}

/// Answers one JSON-RPC message.
async fn receive(State(api): State<Api>, request: Request) -> Result<Response, Problem> {
    let arrival = Instant::now();
    let (mut parts, body) = request.into_parts();
    let (access, caller) = authenticate(&api, &parts, arrival, Access::caller).await?;
    let headers = parts.headers.clone();
    if let Ok(caller) = &caller {
        parts.extensions.insert(caller.clone());
    }
    let body = JsonBody::<Message>::from_request(Request::from_parts(parts, body), &api).await;
    let message = match body {
        Ok(body) => body.value,
        Err(problem) => {
            access.record_error(problem.error());
            return Ok(protocol::unreadable(problem.error()));
        }
    };
    let (envelope, method) = match message.open(&headers) {
        Ok(opened) => opened,
        Err(response) => return Ok(*response),
    };
    let call = caller.and_then(|caller| new_call(&api, &access, caller, arrival));
    let call = call.inspect_err(|error| access.record_error(error));
    Ok(match (method, call) {
        (Method::Initialize, _) => envelope.initialized(&message),
        (Method::Discover, _) => envelope.discovered(),
        (Method::Ping, _) => envelope.pong(),
        (Method::ListTools, Ok(call)) => envelope.listed(&call.tools()),
        (Method::ListTools, Err(error)) => envelope.failed(&Answer::from(error).text),
        (Method::CallTool, Ok(call)) => call_tool(call, envelope, &message, &headers).await,
        (Method::CallTool, Err(error)) => envelope.answered(&error.into()),
    })
}

fn read_call(message: &Message, headers: &HeaderMap) -> Result<(Agent, Arguments), ServiceError> {
    let agent = Agent {
        name: message.client_name(headers),
        pool: parse_header::<PoolName>(headers, POOL)?.map(|it| it.to_string()),
        tags: statement_tags(headers),
        cache: wants_cache(headers)?,
    };
    let arguments = Arguments::parse(message.tool(), &message.params["arguments"])?;
    Ok((agent, arguments))
}

async fn call_tool(
    call: Call,
    envelope: Envelope,
    message: &Message,
    headers: &HeaderMap,
) -> Response {
    let (agent, mut arguments) = match read_call(message, headers) {
        Ok(request) => request,
        Err(error) => return envelope.answered(&call.recorded(error).into()),
    };
    let ignored = std::mem::take(&mut arguments.ignored);
    let tool = message.tool().to_owned();
    let owns_statement = envelope.cancels_on_disconnect() && tool != "result";
    // The task outlives a disconnect during the submission, so that its statement is cancelled too.
    let starting = async move {
        let started = Box::pin(call.start(agent, &tool, arguments)).await;
        let job = match &started {
            Ok(Started::Waiting(it, _)) if owns_statement && !it.is_replay => Some(it.job),
            _ => None,
        };
        (CancelOnDisconnect::new(&call, job), call, started)
    };
    let (guard, call, started) = match tokio::spawn(starting.in_current_span()).await {
        Ok(started) => started,
        Err(error) => return envelope.answered(&ServiceError::internal(error).into()),
    };
    let answer = match started {
        Ok(Started::Waiting(bookmark, until)) => {
            let answering = async move {
                let answer = call.wait(bookmark, until).await;
                guard.disarm();
                answer
            };
            if text_of(headers, "accept").is_some_and(|it| it.contains(EVENTS)) {
                let answering = async move { answering.await.with_ignored(&ignored) };
                return events(envelope, bookmark, answering);
            }
            answering.await
        }
        Ok(Started::Done(answer)) => answer,
        Err(error) => call.recorded(error).into(),
    };
    let answer = answer.with_ignored(&ignored);
    if answer.receipt.is_none() {
        return envelope.answered(&answer);
    }
    let text = envelope.tool_result(&answer).to_string();
    let body = Body::from_stream(last_part(text, answer));
    ([(header::CONTENT_TYPE, JSON)], body).into_response()
}

/// Streams `text` as the end of a response, then records the receipt. The HTTP server polls again only after it has
/// accepted `text` for an open connection.
fn last_part(text: String, answer: Answer) -> impl Stream<Item = Result<String, Infallible>> {
    let mut receipt = answer.receipt;
    let end = stream::poll_fn(move |_| {
        if let Some(receipt) = receipt.take() {
            tokio::spawn(receipt);
        }
        Poll::Ready(None)
    });
    stream::once(ready(Ok(text))).chain(end)
}

/// Continues a call whose event stream was cut, perhaps on another node.
async fn resume(State(api): State<Api>, parts: Parts) -> Result<Response, Problem> {
    let arrival = Instant::now();
    let (access, caller) =
        authenticate(&api, &parts, arrival, Access::caller_for_statement).await?;
    // Without this header, the client asks for messages of the server's own. Libra sends none.
    let Some(event_id) = text_of(&parts.headers, "last-event-id") else {
        return Ok((StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "POST")]).into_response());
    };
    let (bookmark, request_id) = Bookmark::parse(event_id).ok_or_else(|| {
        ServiceError::invalid(
            "Last-Event-ID",
            event_id,
            "the id of an event that /mcp has sent",
        )
    })?;
    let call = caller.and_then(|caller| new_call(&api, &access, caller, arrival));
    Ok(events(
        Envelope::resumed(request_id, &parts.headers),
        bookmark,
        async move {
            match call {
                Ok(call) => call.resume(bookmark).await,
                Err(error) => {
                    access.record_error(&error);
                    Answer::unavailable(bookmark, error)
                }
            }
        },
    ))
}

/// Finds the caller, and waits for a leader if necessary. The inner error is shown to the model.
///
/// # Errors
/// When the endpoint is off, or the credential is missing or not valid.
async fn authenticate(
    api: &Api,
    parts: &Parts,
    arrival: Instant,
    caller_of: fn(&Access) -> Result<Caller, ServiceError>,
) -> Result<(Access, Result<Caller, ServiceError>), Problem> {
    if api.services().core.options().config.mcp == McpMode::Off {
        return Err(Problem::new(
            ErrorCode::NotFound,
            "the MCP endpoint is off (libra.mcp)",
        ));
    }
    let mut credentials = RequestCredentials::of(parts);
    credentials.resource = oauth::audience(api, parts);
    loop {
        let access = credentials.access(api).await;
        match caller_of(&access) {
            Err(error) if error.code == ErrorCode::NoLeader && arrival.elapsed() < WAIT => {
                sleep(RETRY_EVERY).await
            }
            Err(error) if error.retry_after_seconds.is_none() => {
                access.record_error(&error);
                return Err(oauth::challenge(api, parts, error));
            }
            caller => return Ok((access, caller)),
        }
    }
}

fn new_call(
    api: &Api,
    access: &Access,
    caller: Caller,
    arrival: Instant,
) -> Result<Call, ServiceError> {
    Ok(Call {
        _held: access.holder().hold(Limit::Requests, 1)?,
        services: api.services().clone(),
        access: access.clone(),
        caller: caller.with_leader_deadline(arrival + WAIT),
        arrival,
    })
}

/// Sends the bookmark at once, and the answer when it is there.
fn events(
    envelope: Envelope,
    bookmark: Bookmark,
    answer: impl Future<Output = Answer> + Send + 'static,
) -> Response {
    let data = if envelope.takes_empty_events() {
        "data: \n"
    } else {
        ""
    };
    let first = format!(
        "id: {}\nretry: 500\n{data}\n",
        bookmark.event_id(&envelope.id)
    );
    let last = async move {
        let answer = answer.await;
        last_part(
            format!("data: {}\n\n", envelope.tool_result(&answer)),
            answer,
        )
    };
    let body = stream::once(ready(Ok(first))).chain(stream::once(last).flatten());
    unbuffered(([(header::CONTENT_TYPE, EVENTS)], Body::from_stream(body)))
}
