//! Tracing of requests. Continues the client's trace (`traceparent`), creates a span if spans are exported, and returns
//! the trace id in the response.
//!
//! **Invariant:** only the API is traced, not the actuator and the console.

use axum::extract::{MatchedPath, Request};
use axum::response::Response;
use http::{HeaderName, HeaderValue};
use libra_proto::trace::{self, TARGET};
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

/// Response header with the trace of the request, in the format of `traceparent` (W3C draft).
const TRACERESPONSE: HeaderName = HeaderName::from_static("traceresponse");
/// Only requests whose path begins with this prefix are traced.
const TRACED_PREFIX: &str = "/api/";

/// Traces a request. Must run inside the router, because the span needs the matched route.
pub(crate) async fn traced<F: Future<Output = Response>>(
    mut request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    if !request.uri().path().starts_with(TRACED_PREFIX) {
        return next(request).await;
    }
    let parent = trace::extract(request.headers());
    let span = match trace::is_on() {
        true => trace::child_of(span_of(&request), parent.as_ref()),
        false => Span::none(),
    };
    let Some(context) = trace::context_of(&span).or(parent) else {
        return next(request).await;
    };
    // The request's log lines get the trace id too.
    Span::current().record("trace_id", context.trace());
    // Statements store the context, because they can outlive the request.
    request.extensions_mut().insert(context.clone());
    let mut response = next(request).instrument(span.clone()).await;
    if span.is_disabled() {
        return response;
    }
    let status = response.status();
    span.record("http.response.status_code", status.as_u16());
    if status.is_server_error() {
        span.record("otel.status_code", "ERROR");
    }
    if let Ok(value) = HeaderValue::from_str(&context.to_string()) {
        response.headers_mut().insert(TRACERESPONSE, value);
    }
    response
}

fn span_of(request: &Request) -> Span {
    let route = request.extensions().get::<MatchedPath>();
    let route = route.map_or("unmatched", MatchedPath::as_str);
    let method = super::super::metrics::method_label(request.method());
    let id = request.extensions().get::<super::observe::RequestId>();
    let id = id.and_then(|id| id.0.to_str().ok()).unwrap_or_default();
    tracing::debug_span!(target: TARGET, "request",
        otel.name = format!("{method} {route}"), otel.kind = "server", otel.status_code = Empty,
        http.request.method = method, http.route = route, http.response.status_code = Empty,
        request_id = id)
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::middleware::{Next, from_fn};
    use axum::routing::get;
    use axum::{Extension, Router};
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;

    const PARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    async fn seen(path: &str, parent: &str) -> (String, bool) {
        let handler = |context: Option<Extension<trace::TraceContext>>| async move {
            let context = context.map(|Extension(context)| context.to_string());
            context.unwrap_or_default()
        };
        let router = Router::new()
            .route("/api/v1/pools", get(handler))
            .route("/actuator/health", get(handler))
            .layer(from_fn(|request, next: Next| {
                traced(request, |request| next.run(request))
            }));
        let request = Request::get(path).header("traceparent", parent);
        let request = request.body(Body::empty()).unwrap();
        let response = router.oneshot(request).await.unwrap();
        let named = response.headers().contains_key(TRACERESPONSE);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (String::from_utf8(body.to_vec()).unwrap(), named)
    }

    /// Without an exporter, the client's trace context is passed on, but there is no span and no `traceresponse`.
    #[tokio::test]
    async fn the_trace_context_is_propagated_even_if_no_exporter_is_configured() {
        let expected = (PARENT.to_owned(), false);
        assert_eq!(seen("/api/v1/pools", PARENT).await, expected);
        let none = (String::new(), false);
        assert_eq!(seen("/api/v1/pools", "00-4bf9-00f0-01").await, none);
        assert_eq!(seen("/actuator/health", PARENT).await, none);
    }
}
