//! Reads the bodies of requests.

use axum::extract::{FromRequest, Request};
use libra_middleware::read_body;
use libra_service::ServiceError;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::refusal::Refusal;
use crate::request::invalid_request;

/// A JSON body. Clients do not always send a Content-Type, so it is not checked.
pub(crate) struct Body<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for Body<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, _: &S) -> Result<Self, Refusal> {
        let (mut parts, body) = request.into_parts();
        let call = parts.extensions.remove::<Call>();
        let call = call.ok_or_else(|| ServiceError::internal("a request without a caller"))?;
        let core = &call.services.core;
        let limit = core.config().limits.body_bytes;
        let bytes = read_body(body, core.holder(call.caller.identity()), limit).await?;
        let value = serde_json::from_slice(&bytes).map_err(|error| {
            let message = format!("the body is not valid: {error}");
            invalid_request(message)
        })?;
        Ok(Self(value))
    }
}
