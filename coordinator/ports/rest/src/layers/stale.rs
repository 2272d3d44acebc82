//! Reads from this node's own data, without the leader.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use libra_service::Caller;

use crate::Api;
use crate::extract::Query;

/// Applies `?stale=true` to the caller of a GET of the API, and marks the response. Must run after authentication.
pub(crate) async fn stale_reads<F: Future<Output = Response>>(
    api: &Api,
    mut request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let is_stale = request.method().is_safe()
        && request.uri().path().starts_with("/api/")
        && Query::of(request.uri(), &["stale"]).flag("stale");
    if is_stale && let Some(caller) = request.extensions_mut().remove::<Caller>() {
        request
            .extensions_mut()
            .insert(caller.with_stale_reads(true));
    }
    let response = next(request).await;
    if is_stale && response.status().is_success() {
        mark_stale(api, response)
    } else {
        response
    }
}

/// Adds headers that mark a response as possibly out of date, because only this node's data was read.
pub(crate) fn mark_stale(api: &Api, response: impl IntoResponse) -> Response {
    let index = api.services().core.applied_index().to_string();
    (
        [
            ("libra-stale", "true"),
            ("libra-applied-index", index.as_str()),
        ],
        response,
    )
        .into_response()
}
