//! Writes the body of every [`Problem`]. Creates a problem for error responses that have none, such as axum's own
//! errors. Responds to OPTIONS requests, for which the routes have no handlers.

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, Method, StatusCode, header};

use super::observe::RequestId;
use crate::extract::headers::text_of;
use crate::problem::{PROBLEM_JSON, Problem};

/// Marks an error response whose body must not be replaced. For example, health checks have their own body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeepBody;

/// Writes the body of each error response, and responds to OPTIONS requests.
pub(crate) async fn problems<F: Future<Output = Response>>(
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    let id = request.extensions().get::<RequestId>().cloned();
    let mut response = next(request).await;
    let refused = response.status() == StatusCode::METHOD_NOT_ALLOWED;
    if refused {
        allow_options(&mut response);
    }
    if refused && method == Method::OPTIONS {
        let allow = response.headers_mut().remove(header::ALLOW);
        return (
            StatusCode::NO_CONTENT,
            allow.map(|it| [(header::ALLOW, it)]),
            (),
        )
            .into_response();
    }
    if !response.status().is_client_error() && !response.status().is_server_error() {
        return response;
    }
    if response.extensions_mut().remove::<KeepBody>().is_some() {
        return response;
    }
    let problem = response.extensions_mut().remove::<Problem>();
    let problem = problem.unwrap_or_else(|| Problem::of_status(response.status()));
    let id = id.as_ref().and_then(|RequestId(id)| id.to_str().ok());
    let body = serde_json::to_vec(&problem.body(&path, id)).unwrap_or_default();
    finish(response, &method, body)
}

fn finish(response: Response, method: &Method, body: Vec<u8>) -> Response {
    let (mut parts, _) = response.into_parts();
    let problem_json = HeaderValue::from_static(PROBLEM_JSON);
    parts.headers.insert(header::CONTENT_TYPE, problem_json);
    let length = HeaderValue::from(body.len());
    parts.headers.insert(header::CONTENT_LENGTH, length);
    let body = if *method == Method::HEAD {
        Body::empty()
    } else {
        Body::from(body)
    };
    Response::from_parts(parts, body)
}

/// Adds OPTIONS to the header `Allow`, in which axum lists only the methods with handlers.
fn allow_options(response: &mut Response) {
    let allowed = text_of(response.headers(), header::ALLOW).unwrap_or_default();
    let mut methods: Vec<&str> = allowed.split(',').map(str::trim).collect();
    methods.retain(|m| !m.is_empty());
    methods.push("OPTIONS");
    if let Ok(value) = HeaderValue::from_str(&methods.join(", ")) {
        response.headers_mut().insert(header::ALLOW, value);
    }
}
