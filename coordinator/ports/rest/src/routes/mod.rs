//! The routes below `/api/v1`, with one file for each resource. A handler parses the request, calls the service, and
//! writes the response.
//!
//! **Invariant:** handlers have no state, and make no decisions.

pub(crate) mod batches;
pub(crate) mod cluster;
pub(crate) mod download;
pub(crate) mod events;
pub(crate) mod groups;
pub(crate) mod log;
pub(crate) mod me;
pub(crate) mod message;
pub(crate) mod pools;
pub(crate) mod present;
pub(crate) mod privileges;
pub(crate) mod profile;
pub(crate) mod result;
pub(crate) mod server_groups;
pub(crate) mod sessions;
pub(crate) mod settings;
pub(crate) mod statements;
pub(crate) mod usage;
pub(crate) mod users;

use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Uri};
use libra_proto::trace::TraceContext;
use libra_service::{Caller, ServiceError};
use tokio::time::Instant;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::extract::Query;
use super::extract::accept::{JSON, negotiate};
use super::layers::observe::Arrival;
use super::problem::Problem;

/// Describes the header `Idempotency-Key` in the OpenAPI document.
const IDEMPOTENCY_KEY_HELP: &str =
    "A unique key of your choice: requests with the same key take effect once";
/// Maximum duration of a long poll, from the arrival of the request. Common proxies time out after 50 or 60 s, and then
/// the client gets an error without a job id. Access to the registry can take some seconds more.
const MAX_LONG_POLL_WAIT: Duration = Duration::from_secs(43);

/// The routes of the API, each with its documentation.
pub(crate) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(sessions::list, sessions::create))
        .routes(routes!(sessions::get, sessions::close))
        .routes(routes!(sessions::server))
        .routes(routes!(statements::list_of_session, statements::submit))
        .routes(routes!(statements::list_all))
        .routes(routes!(statements::get))
        .routes(routes!(statements::cancel))
        .routes(routes!(result::get))
        .routes(routes!(events::get))
        .routes(routes!(profile::get))
        .routes(routes!(log::get))
        .routes(routes!(batches::list, batches::submit))
        .routes(routes!(batches::get))
        .routes(routes!(batches::log))
        .routes(routes!(batches::cancel))
        .routes(routes!(batches::put_file, batches::delete_file))
        .routes(routes!(pools::list))
        .routes(routes!(pools::put, pools::patch, pools::delete))
        .routes(routes!(server_groups::list))
        .routes(routes!(
            server_groups::get,
            server_groups::put,
            server_groups::delete
        ))
        .routes(routes!(server_groups::replace))
        .routes(routes!(users::list))
        .routes(routes!(users::get))
        .routes(routes!(users::disable))
        .routes(routes!(users::enable))
        .routes(routes!(users::reassign_owned))
        .routes(routes!(groups::list))
        .routes(routes!(groups::get))
        .routes(routes!(groups::add, groups::remove))
        .routes(routes!(
            privileges::list,
            privileges::grant,
            privileges::revoke
        ))
        .routes(routes!(privileges::reasons))
        .routes(routes!(privileges::policies))
        .routes(routes!(settings::list, settings::change))
        .routes(routes!(cluster::get))
        .routes(routes!(me::get))
        .routes(routes!(me::token))
        .routes(routes!(usage::get))
}

/// The head of a request with a JSON response, and its authenticated caller. Refuses clients that do not accept JSON.
#[derive(Debug)]
pub(crate) struct Head {
    is_read: bool,
    /// HTTP/1.0 has no chunks, so a body that breaks off looks complete unless its length is known.
    needs_length: bool,
    uri: Uri,
    headers: HeaderMap,
    arrival: Instant,
    trace: Option<TraceContext>,
    caller: Caller,
}

impl<S: Send + Sync> FromRequestParts<S> for Head {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        negotiate(&parts.headers, &[JSON])?;
        AnyHead::from_request_parts(parts, state)
            .await
            .map(|AnyHead(head)| head)
    }
}

/// The head of a request whose response is not always JSON.
#[derive(Debug)]
pub(crate) struct AnyHead(pub(crate) Head);

impl<S: Send + Sync> FromRequestParts<S> for AnyHead {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        let arrival = parts.extensions.get::<Arrival>();
        let arrival = arrival.map_or_else(Instant::now, |Arrival(at)| *at);

        let caller = parts.extensions.get::<Caller>();
        let caller = caller
            .ok_or_else(|| ServiceError::internal("this API path has no authenticated caller"))?;
        Ok(Self(Head {
            is_read: parts.method.is_safe(),
            needs_length: parts.version < http::Version::HTTP_11,
            uri: parts.uri.clone(),
            headers: parts.headers.clone(),
            arrival,
            trace: parts.extensions.get().cloned(),
            caller: caller.clone(),
        }))
    }
}

/// The caller of a request with a JSON response. Refuses all query parameters, except `stale` in a GET.
pub(crate) struct NoQuery(Caller);

impl FromRequestParts<Api> for NoQuery {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Problem> {
        let head = Head::from_request_parts(parts, api).await?;
        head.query(&[]).finish()?;
        Ok(Self(head.caller(api)))
    }
}

impl Head {
    pub(crate) fn headers(&self) -> &HeaderMap {
        &self.headers
    }

    pub(crate) fn uri(&self) -> &Uri {
        &self.uri
    }

    /// The query parameters. Only those in `known` are allowed, and `stale` in a GET.
    pub(crate) fn query(&self, known: &[&str]) -> Query {
        if self.is_read {
            Query::of_read(&self.uri, known)
        } else {
            Query::of(&self.uri, known)
        }
    }

    /// The trace context of the request.
    pub(crate) fn trace(&self) -> Option<TraceContext> {
        self.trace.clone()
    }

    /// Shortens the time that a client wants to wait for a statement, if the wait would exceed [`MAX_LONG_POLL_WAIT`].
    pub(crate) fn limit_wait(&self, wait: Duration) -> Duration {
        wait.min(MAX_LONG_POLL_WAIT.saturating_sub(self.arrival.elapsed()))
    }

    /// Returns the caller. The caller's operations wait for the registry's leader for at most `leader_wait`, counted
    /// from the request's arrival.
    pub(crate) fn caller(&self, api: &Api) -> Caller {
        self.caller_from(api, self.arrival)
    }

    /// As [`Self::caller`], for work that may take as long as a long poll.
    pub(crate) fn patient_caller(&self, api: &Api) -> Caller {
        self.caller(api)
            .with_deadline(self.arrival + MAX_LONG_POLL_WAIT)
    }

    /// As [`Self::caller`], but the wait for the leader starts at `arrival`.
    pub(crate) fn caller_from(&self, api: &Api, arrival: Instant) -> Caller {
        let leader_wait = api.services().core.options().leader_wait;
        self.caller
            .clone()
            .with_leader_deadline(arrival + leader_wait)
    }
}

/// Tells proxies not to buffer the body. By default, nginx buffers bodies, even on disk.
pub(crate) fn unbuffered(response: impl IntoResponse) -> Response {
    let headers = [
        ("x-accel-buffering", "no"),
        ("cache-control", "no-cache, no-transform"),
    ];
    (headers, response).into_response()
}

/// Adds a header `Libra-Warning` for each warning.
fn with_warnings(response: impl IntoResponse, warnings: &[String]) -> Response {
    const MAX_CHARS: usize = 1_000;
    let mut response = response.into_response();
    for warning in warnings {
        // A header can have only visible ASCII, and proxies limit its length.
        let letters = warning.chars().take(MAX_CHARS);
        let visible = letters.map(|it| if (' '..='~').contains(&it) { it } else { '?' });
        if let Ok(value) = HeaderValue::from_str(&visible.collect::<String>()) {
            response.headers_mut().append("libra-warning", value);
        }
    }
    response
}
