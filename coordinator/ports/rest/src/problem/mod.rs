//! Error responses, in the format `application/problem+json` (RFC 9457).
//!
//! A handler returns a [`Problem`]. The layer `layers::problems` writes the body, because it knows the path and the
//! request id.
//!
//! **Invariant:** all errors have this format, including those that axum creates.

use axum::Extension;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};

pub use libra_api::Problem as ProblemBody;

use libra_service::{Allowed, ErrorCode, FieldError, ServiceError};

/// The media type of errors.
pub(crate) const PROBLEM_JSON: &str = "application/problem+json";

/// An error response without its body. Boxed, to keep `Result` small.
#[derive(Debug, Clone)]
pub struct Problem {
    inner: Box<Inner>,
}

#[derive(Debug, Clone)]
struct Inner {
    error: ServiceError,
    headers: HeaderMap,
}

impl From<ServiceError> for Problem {
    fn from(error: ServiceError) -> Self {
        if let Some(cause) = &error.cause {
            tracing::error!(%cause, code = error.code.kind().name, "request failed");
        }
        let seconds = error.retry_after_seconds;
        let mut headers = HeaderMap::new();
        if error.code == ErrorCode::Unauthenticated {
            let challenge = HeaderValue::from_static("Bearer realm=\"libra\"");
            headers.insert(header::WWW_AUTHENTICATE, challenge);
        }
        let problem = Self {
            inner: Box::new(Inner { error, headers }),
        };
        match seconds {
            Some(seconds) => problem.with_header(header::RETRY_AFTER, seconds.max(1).into()),
            None => problem,
        }
    }
}

impl Problem {
    /// `detail` describes the problem for people.
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        ServiceError::new(code, detail).into()
    }

    /// 400 for one invalid value.
    pub fn invalid(field: &str, value: impl Into<String>, allowed: impl Into<Allowed>) -> Self {
        ServiceError::invalid(field, value, allowed).into()
    }

    /// The problem for a body that was not complete.
    pub fn cut_off_body() -> Self {
        let detail = "the request body is incomplete";
        Self::new(ErrorCode::InvalidRequest, detail)
    }

    /// The problem for an error status without a body, as axum creates it.
    pub fn of_status(status: StatusCode) -> Self {
        let (code, detail) = match status {
            StatusCode::NOT_FOUND => (ErrorCode::NotFound, "there is nothing at this path"),
            StatusCode::METHOD_NOT_ALLOWED => (
                ErrorCode::MethodNotAllowed,
                "this path does not support the method; the header `Allow` lists the supported methods",
            ),
            StatusCode::NOT_ACCEPTABLE => (ErrorCode::NotAcceptable, "no acceptable format"),
            StatusCode::PAYLOAD_TOO_LARGE => (ErrorCode::BodyTooLarge, "the body is too long"),
            StatusCode::UNSUPPORTED_MEDIA_TYPE => {
                (ErrorCode::UnsupportedMediaType, "the body must be JSON")
            }
            status if status.is_client_error() => (
                ErrorCode::InvalidRequest,
                "the request is not valid for this path; /swagger-ui shows the valid requests",
            ),
            _ => (ErrorCode::Internal, "internal error"),
        };
        Self::new(code, detail)
    }

    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.inner.headers.insert(name, value);
        self
    }

    /// Adds the list of fields whose values are invalid to the error response.
    pub fn with_errors(mut self, errors: Vec<FieldError>) -> Self {
        self.inner.error.fields = errors;
        self
    }

    /// The error from which the response is created.
    pub fn error(&self) -> &ServiceError {
        &self.inner.error
    }

    /// The problem's code.
    pub fn code(&self) -> ErrorCode {
        self.inner.error.code
    }

    /// Creates the body of the response. `instance` = the path of the request.
    pub fn body(&self, instance: &str, request_id: Option<&str>) -> ProblemBody {
        let kind = self.inner.error.code.kind();
        ProblemBody {
            kind: format!("urn:libra:problem:{}", kind.name),
            code: kind.name.into(),
            title: kind.title.into(),
            status: kind.status,
            detail: self.inner.error.message.clone(),
            instance: instance.to_owned(),
            errors: self.inner.error.fields.clone(),
            outcome: self.inner.error.outcome_unknown.then_some("unknown".into()),
            request_id: request_id.map(ToOwned::to_owned),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.inner.error.code.kind().status)
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = self.inner.headers.clone();
        (
            status,
            headers,
            [(header::CONTENT_TYPE, PROBLEM_JSON)],
            Extension(self),
        )
            .into_response()
    }
}
