//! Limits for the size, the number and the duration of requests.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use futures::FutureExt;
use http::Method;
use libra_middleware::CountedResponse;
use libra_service::{Caller, ErrorCode, FieldError, Limit, ServiceError};
use tokio::time::timeout;

use crate::Api;
use crate::problem::Problem;

/// Path of uploaded files.
const FILES: &str = "/api/v1/files/";
const MAX_URI_BYTES: usize = 8 << 10;

/// Refuses URIs and headers that are too long.
pub(crate) async fn head<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let uri_bytes = request
        .uri()
        .path_and_query()
        .map_or(0, |p| p.as_str().len());
    if uri_bytes > MAX_URI_BYTES {
        return too_long(ErrorCode::UriTooLong, "URI", uri_bytes, MAX_URI_BYTES);
    }
    let headers = request.headers().iter();
    let header_bytes: usize = headers.map(|(n, v)| n.as_str().len() + v.len() + 4).sum();
    let limit = api.options().header_bytes;
    if header_bytes > limit {
        return too_long(ErrorCode::HeadersTooLarge, "headers", header_bytes, limit);
    }
    next(request).await
}

fn too_long(code: ErrorCode, what: &str, bytes: usize, limit: usize) -> Response {
    let value = format!("{bytes} bytes");
    let detail = format!("{what}: {value}, at most {limit} are allowed");
    let error = FieldError::new(what, value, format!("at most {limit} bytes"));
    Problem::new(code, detail)
        .with_errors(vec![error])
        .into_response()
}

/// Limits the number of concurrent requests, both in total and per user, and counts the memory of their responses.
pub(crate) async fn concurrency<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let caller = request.extensions().get().and_then(Caller::identity);
    let holder = api.services().core.holder(caller);
    match holder.hold(Limit::Requests, 1) {
        Ok(_held) => next(request)
            .await
            .map(|body| Body::new(CountedResponse { body, holder })),
        Err(error) => Problem::from(error).into_response(),
    }
}

/// Limits the time until the first byte of the response.
pub(crate) async fn deadline<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    // An upload can take long. Its handler limits the time for each part.
    if request.method() == Method::PUT && request.uri().path().starts_with(FILES) {
        return next(request).await;
    }
    let limit = api.options().request_deadline;
    match timeout(limit, next(request)).await {
        Ok(response) => response,
        Err(_) => Problem::from(late(limit)).into_response(),
    }
}

fn late(limit: Duration) -> ServiceError {
    let message = format!("no answer within {} s", limit.as_secs());
    ServiceError::new(ErrorCode::DeadlineExceeded, message)
}

/// Turns a panic of a handler into an error response.
pub(crate) async fn catch_panic<F: Future<Output = Response>>(
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    match AssertUnwindSafe(next(request)).catch_unwind().await {
        Ok(response) => response,
        Err(panic) => {
            let message = panic.downcast_ref::<&str>().map(ToString::to_string);
            let message = message.or_else(|| panic.downcast_ref::<String>().cloned());
            let cause = format!("a handler panicked: {}", message.unwrap_or_default());
            Problem::from(ServiceError::internal(cause)).into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::Body;
    use axum::middleware::{Next, from_fn};
    use axum::routing::get;
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;
    use crate::layers::problems::problems;

    async fn falls_over() -> &'static str {
        panic!("on purpose");
    }

    #[tokio::test]
    async fn a_panic_returns_500_without_the_panic_message() {
        let router =
            Router::new()
                .route("/", get(falls_over))
                .layer(from_fn(|request, next: Next| {
                    let next = |request| next.run(request);
                    problems(request, |request| catch_panic(request, next))
                }));
        let request = Request::get("/").body(Body::empty()).unwrap();
        let response = router.oneshot(request).await.unwrap();
        assert_eq!(response.status(), 500);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let text = String::from_utf8(body.to_vec()).unwrap();
        assert!(text.contains("urn:libra:problem:internal"), "{text}");
        assert!(!text.contains("on purpose"), "{text}");
    }
}
