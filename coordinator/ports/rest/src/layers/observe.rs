//! The outermost layer: sets the arrival time and the id of a request, and records metrics and a log line.

use axum::extract::{MatchedPath, Request};
use axum::response::Response;
use http::{HeaderName, HeaderValue};
use tokio::time::Instant;
use tracing::Instrument;
use uuid::Uuid;

use crate::Api;

/// The header with the request id.
pub(crate) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// When the request arrived. The request's timeouts start at this time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival(pub(crate) Instant);

/// The request's id.
#[derive(Debug, Clone)]
pub(crate) struct RequestId(pub(crate) HeaderValue);

/// Adds the matched route to the response, for the layers outside the router.
pub(crate) async fn remember_route<F: Future<Output = Response>>(
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let route = request.extensions().get::<MatchedPath>().cloned();
    let mut response = next(request).await;
    if let Some(route) = route {
        response.extensions_mut().insert(route);
    }
    response
}

/// Gives the request an id, and records its metrics and log line.
pub(crate) async fn observe<F: Future<Output = Response>>(
    api: &Api,
    mut request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let arrival = Instant::now();
    let id = request_id(&request);
    let method = request.method().clone();
    let span = tracing::info_span!(
        "request",
        request_id = id.to_str().unwrap_or_default(),
        method = %method,
        path = request.uri().path(),
        trace_id = tracing::field::Empty
    );
    request.extensions_mut().insert(Arrival(arrival));
    request.extensions_mut().insert(RequestId(id.clone()));
    let active = api.metrics().count_active_request();
    let mut response = next(request).instrument(span.clone()).await;
    drop(active);
    response.headers_mut().insert(X_REQUEST_ID, id);
    let route = response.extensions().get::<MatchedPath>();
    let route = route.map_or("unmatched", MatchedPath::as_str);
    let status = response.status();
    let elapsed = arrival.elapsed();
    let metrics = api.metrics();
    metrics.record_request(&method, route, status.as_u16(), elapsed);
    let _entered = span.enter();
    tracing::debug!(
        status = status.as_u16(),
        elapsed_ms = elapsed.as_secs_f64() * 1e3,
        "request answered"
    );
    response
}

/// Uses the client's request id if it is safe for the log. Otherwise creates a new one.
fn request_id(request: &Request) -> HeaderValue {
    let given = request.headers().get(X_REQUEST_ID);
    let fits = |value: &&HeaderValue| {
        let bytes = value.as_bytes();
        (1..=128).contains(&bytes.len()) && bytes.iter().all(u8::is_ascii_graphic)
    };
    given.filter(fits).cloned().unwrap_or_else(|| {
        let new = Uuid::new_v4().to_string();
        HeaderValue::from_str(&new).unwrap_or(HeaderValue::from_static("none"))
    })
}
