//! Error responses: `{"msg": "…"}`. Many clients show only this text.

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use libra_service::{ErrorCode, ServiceError};
use serde_json::json;

/// An error response. The layer `call::around` records its error.
#[derive(Debug, Clone)]
pub(crate) struct Refusal(pub(crate) Box<ServiceError>);

impl From<ServiceError> for Refusal {
    fn from(error: ServiceError) -> Self {
        Self(Box::new(error))
    }
}

impl Refusal {
    fn status(&self) -> u16 {
        match self.0.code {
            // Clients retry a request after any status of 500 or above, even if the request runs a statement. So
            // clients must not see such a status if the request may have taken effect.
            _ if self.0.outcome_unknown => 409,
            // Livy deletes such sessions, so clients expect 404.
            ErrorCode::SessionClosed | ErrorCode::SessionFailed => 404,
            code => code.kind().status,
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status());
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = Json(json!({"msg": self.0.message}));
        let mut response = (status, body).into_response();
        let headers = response.headers_mut();
        if let Some(seconds) = self.0.retry_after_seconds {
            headers.insert(header::RETRY_AFTER, seconds.max(1).into());
        }
        if self.0.code == ErrorCode::Unauthenticated {
            let challenge = HeaderValue::from_static("Basic realm=\"libra\"");
            headers.insert(header::WWW_AUTHENTICATE, challenge);
        }
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_maps_to_409_instead_of_a_retryable_503() {
        for (error, status) in [
            (ServiceError::no_leader(true), 409),
            (ServiceError::no_leader(false), 503),
            (ServiceError::new(ErrorCode::OutcomeUnknown, ""), 409),
            (ServiceError::new(ErrorCode::SessionClosed, ""), 404),
            (ServiceError::new(ErrorCode::Forbidden, ""), 403),
        ] {
            let refusal = Refusal::from(error);
            assert_eq!(refusal.status(), status, "{refusal:?}");
        }
    }
}
