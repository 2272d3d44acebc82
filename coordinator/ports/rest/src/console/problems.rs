//! Shows errors as HTML pages to browsers.

use axum::extract::Request;
use axum::response::Response;
use http::Method;
use libra_service::Diagnostics;
use maud::html;

use super::page::{accepts, error_page};
use crate::layers::problems::KeepBody;
use crate::problem::Problem;

/// For paths with these prefixes, errors stay JSON, even for browsers.
const API_PREFIXES: [&str; 4] = ["/api/", "/api-docs", "/actuator", "/swagger-ui"];

/// Whether a browser asks for a page of the console.
pub(super) fn is_page(request: &Request) -> bool {
    let path = request.uri().path();
    accepts(request.headers(), "text/html")
        && !API_PREFIXES.iter().any(|prefix| path.starts_with(prefix))
}

/// Replaces error responses by HTML pages, if the client accepts HTML.
pub(crate) async fn as_pages<F: Future<Output = Response>>(
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    if !is_page(&request) {
        return next(request).await;
    }
    let path = request.uri().path();
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    // A link that begins with two slashes would lead to another web site.
    let back = if is_read && !path.starts_with("//") {
        request.uri().to_string()
    } else {
        "/".to_owned()
    };
    let response = next(request).await;
    let status = response.status();
    let is_error = status.is_client_error() || status.is_server_error();
    if !is_error || response.extensions().get::<KeepBody>().is_some() {
        return response;
    }
    let problem = response.extensions().get::<Problem>().cloned();
    let problem = problem.unwrap_or_else(|| Problem::of_status(status));
    let body = problem.body(&back, None);
    let content = html! {
        section.problem role="alert" {
            h1 { (body.title) }
            p { (body.detail) }
            p { a href=(back) { "Try again" } " or go to the " a href="/" { "overview" } "." }
        }
    };
    error_page(response, &body.title, &Diagnostics::default(), &content)
}
