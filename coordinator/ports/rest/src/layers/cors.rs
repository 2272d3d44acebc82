//! CORS: allows calls from the pages of other web sites, if `libra.http.cors-origins` contains their origin.

use axum::extract::Request;
use axum::response::Response;
use http::{HeaderValue, Method, header};

use crate::Api;

const REQUEST_HEADERS: &str = "Accept, Authorization, Content-Type, Idempotency-Key, Last-Event-ID, X-Libra-User, X-Request-Id, \
     Prefer, traceparent, tracestate, X-Libra-Pool, Mcp-Method, Mcp-Name, Mcp-Protocol-Version, Mcp-Session-Id";
const RESPONSE_HEADERS: &str = "Libra-Applied-Index, Libra-Session-Moved, Libra-Session-Reset, Libra-Stale, Location, \
                              Retry-After, WWW-Authenticate, X-Request-Id, traceresponse, Mcp-Session-Id";

/// Adds the CORS headers to the response.
pub(crate) async fn cors<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let origins = &api.options().cors_origins;
    if origins.is_empty() {
        return next(request).await;
    }
    let origin = request.headers().get(header::ORIGIN).cloned();
    let preflight = request.method() == Method::OPTIONS;
    let mut response = next(request).await;
    let headers = response.headers_mut();
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    let Some(origin) = origin.filter(|o| is_allowed(origins, o)) else {
        return response;
    };
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    if preflight {
        let methods = headers.get(header::ALLOW).cloned();
        if let Some(methods) = methods {
            headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
        }
        let allowed = HeaderValue::from_static(REQUEST_HEADERS);
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, allowed);
        let max_age = HeaderValue::from_static("600");
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, max_age);
    } else {
        let exposed = HeaderValue::from_static(RESPONSE_HEADERS);
        headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    }
    response
}

fn is_allowed(origins: &[String], origin: &HeaderValue) -> bool {
    origins
        .iter()
        .any(|o| o == "*" || o.as_bytes() == origin.as_bytes())
}
