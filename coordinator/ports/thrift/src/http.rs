//! The HTTP transport: one POST for each call, to any path.

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use bytes::BytesMut;
use futures::StreamExt as _;
use libra_front::tls::Peer;
use libra_front::{ForeignUsers, check_query, named_user};
use libra_service::{ErrorCode, Limit, ServiceError};

use crate::call::{Sender, Thrift, invalid_request, too_large};
use crate::methods::answer;

pub(crate) fn router(thrift: Thrift) -> Router {
    Router::new().fallback_service(post(respond).with_state(thrift))
}

async fn respond(State(thrift): State<Thrift>, request: Request) -> Response {
    match read_and_answer(&thrift, request).await {
        Ok(answer) => ([(header::CONTENT_TYPE, "application/x-thrift")], answer).into_response(),
        // JDBC gives up after any status. But if the connection ends without one, it asks another node.
        Err(error) if error.code == ErrorCode::Draining => std::future::pending().await,
        Err(error) => {
            let status = StatusCode::from_u16(error.code.kind().status)
                .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            let mut response = (status, error.message).into_response();
            if status == StatusCode::UNAUTHORIZED {
                let challenge = HeaderValue::from_static("Basic realm=\"Libra\"");
                response
                    .headers_mut()
                    .insert(header::WWW_AUTHENTICATE, challenge);
            }
            response
        }
    }
}

async fn read_and_answer(thrift: &Thrift, request: Request) -> Result<Vec<u8>, ServiceError> {
    // Browsers send this header with each POST. They would add the user's password or certificate for any web site.
    if request.headers().contains_key(header::ORIGIN) {
        return Err(ServiceError::new(
            ErrorCode::Forbidden,
            "web pages may not use the Thrift port",
        ));
    }
    let sender = Sender {
        peer: request
            .extensions()
            .get::<Peer>()
            .cloned()
            .unwrap_or_default(),
        authorization: request
            .headers()
            .get(header::AUTHORIZATION)
            .map(|it| it.as_bytes().to_vec()),
        named: check_query(request.uri(), &[])
            .and_then(|()| named_user(request.headers(), request.uri()))
            .transpose(),
        foreign_users: ForeignUsers::of(request.headers(), request.uri()),
        sessions: None,
    };
    let access = thrift.log_in(&sender).await?;
    let memory = access.holder().hold(Limit::RequestBytes, 0)?;
    let limit = thrift.services.core.config().limits.body_bytes;
    let (mut parts, mut message) = (request.into_body().into_data_stream(), BytesMut::new());
    while let Some(part) = parts.next().await {
        let part = part.map_err(|_| invalid_request("its body has ended early"))?;
        if message.len() + part.len() > limit {
            return Err(too_large(limit));
        }
        memory
            .grow(part.len() as u64)
            .inspect_err(|error| access.record_error(error))?;
        message.extend_from_slice(&part);
    }
    answer(thrift, &sender, message.freeze()).await
}
