//! The HTTP transport: one POST for each call, to any path.

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use bytes::Bytes;
use libra_middleware::tls::Peer;
use libra_middleware::{
    ForeignUsers, LEADER_WAIT, authorization, check_query, counted_until_sent, named_user,
    read_body,
};
use libra_service::{ErrorCode, ServiceError};

use crate::call::{Sender, Thrift};
use crate::methods::answer;

pub(crate) fn router(thrift: Thrift) -> Router {
    Router::new().fallback_service(post(respond).with_state(thrift))
}

async fn respond(State(thrift): State<Thrift>, request: Request) -> Response {
    let next = |request| to_response(&thrift, request);
    thrift
        .middleware
        .negotiate(request, LEADER_WAIT, next)
        .await
}

async fn to_response(thrift: &Thrift, request: Request) -> Response {
    match read_and_answer(thrift, request).await {
        Ok(answer) => ([(header::CONTENT_TYPE, "application/x-thrift")], answer).into_response(),
        // Never answer: JDBC gives up after any error status, but tries another node if the connection just ends.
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

async fn read_and_answer(thrift: &Thrift, request: Request) -> Result<Bytes, ServiceError> {
    thrift.middleware.check_proxy(&request)?;
    let (parts, body) = request.into_parts();
    let (headers, uri) = (&parts.headers, &parts.uri);
    // Browsers send this header with each POST. They would add the user's password or certificate for any web site.
    if headers.contains_key(header::ORIGIN) {
        return Err(ServiceError::new(
            ErrorCode::Forbidden,
            "the Thrift port refuses browser requests (this request has an `Origin` header)",
        ));
    }
    let sender = Sender {
        peer: Peer::of(&parts),
        authorization: authorization(headers).map(Vec::from),
        named: check_query(uri, &[])
            .and_then(|()| named_user(headers, uri))
            .transpose(),
        foreign_users: ForeignUsers::of(headers, uri),
        sessions: None,
    };
    let access = thrift.log_in(&sender).await?;
    let limit = thrift.services.core.config().limits.body_bytes;
    let message = read_body(body, access.holder(), limit).await;
    let message = message.inspect_err(|error| access.record_error(error))?;
    let answer = answer(thrift, &sender, message).await?;
    Ok(counted_until_sent(answer.into(), &access.holder()))
}
