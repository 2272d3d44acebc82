//! Refuses requests from the pages of other web sites. See [`libra_middleware::Middleware::check_page`].

use axum::extract::Request;
use axum::response::{IntoResponse, Response};

use crate::Api;
use crate::problem::Problem;

pub(crate) async fn foreign_pages<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    match api.middleware().check_page(&request) {
        Ok(()) => next(request).await,
        Err(error) => Problem::from(error).into_response(),
    }
}
