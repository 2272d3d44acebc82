//! Reads the bodies of requests.

use axum::extract::{FromRef, FromRequest, Request};
use bytes::BytesMut;
use futures::StreamExt as _;
use libra_service::{Caller, ErrorCode, Limit, ServiceError};
use serde::de::DeserializeOwned;

use crate::Services;
use crate::call::Call;
use crate::refusal::Refusal;

/// A JSON body. Clients do not always send a Content-Type, so it is not checked.
pub(crate) struct Body<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for Body<T>
where
    Services: FromRef<S>,
{
    type Rejection = Refusal;

    async fn from_request(request: Request, state: &S) -> Result<Self, Refusal> {
        let services = Services::from_ref(state);
        let limit = services.core.config().limits.body_bytes;
        let caller = request.extensions().get::<Call>().map(|call| &call.caller);
        let holder = services.core.holder(caller.and_then(Caller::identity));
        let memory = holder.hold(Limit::RequestBytes, 0)?;
        let mut parts = request.into_body().into_data_stream();
        let mut bytes = BytesMut::new();
        while let Some(part) = parts.next().await {
            let incomplete = "the body ended before its length was reached";
            let part =
                part.map_err(|_| ServiceError::new(ErrorCode::InvalidRequest, incomplete))?;
            if bytes.len() + part.len() > limit {
                let message =
                    format!("the body has more than {limit} bytes (libra.limits.body-bytes)");
                return Err(ServiceError::new(ErrorCode::BodyTooLarge, message).into());
            }
            memory.grow(part.len() as u64)?;
            bytes.extend_from_slice(&part);
        }
        let value = serde_json::from_slice(&bytes).map_err(|error| {
            let message = format!("the body is not valid: {error}");
            ServiceError::new(ErrorCode::InvalidRequest, message)
        })?;
        Ok(Self(value))
    }
}
