//! Counts the bodies of requests and responses against the node's limits.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use futures::StreamExt as _;
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use libra_service::{ErrorCode, Held, Holder, Limit, SMALL_RESPONSE_BYTES, ServiceError};
use tonic::Status;
use tonic::body::Body;

use super::Access;

/// Returns the response, which keeps `held` until its body has been sent or the client has disconnected.
pub fn until_sent(response: http::Response<Body>, held: Held) -> http::Response<Body> {
    response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            let _held = &held;
            frame
        }))
    })
}

/// The body of a response, whose large parts count for `holder` until the connection has sent them.
#[derive(Debug)]
pub struct CountedResponse<B> {
    pub body: B,
    pub holder: Holder,
}

impl<B: HttpBody<Data = Bytes> + Unpin> HttpBody for CountedResponse<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        polled.map_ok(|frame| frame.map_data(|data| counted_until_sent(data, &self.holder)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Returns the same bytes of a response. If they are many, they count for `holder` until they are dropped.
pub fn counted_until_sent(data: Bytes, holder: &Holder) -> Bytes {
    if data.len() <= SMALL_RESPONSE_BYTES {
        return data;
    }
    holder.count_response(data.len()).until_dropped(data)
}

/// Returns the body of a request, which adds its bytes to `memory` as they arrive.
pub fn counted(body: Body, memory: Arc<Held>, access: Access) -> Body {
    let frames = BodyStream::new(body).map(move |frame| {
        let frame = frame?;
        let bytes = frame.data_ref().map_or(0, Bytes::len);
        let grown = memory.grow(bytes as u64);
        grown.map_err(|error| access.driver_status(error.into()))?;
        Ok::<_, Status>(frame)
    });
    Body::new(StreamBody::new(frames))
}

/// Reads the whole body of an HTTP request. Its memory counts for `holder` until the result is dropped.
///
/// # Errors
/// When the body is incomplete or has more than `limit` bytes, or its sender holds too much memory.
pub async fn read_body(
    body: axum::body::Body,
    holder: Holder,
    limit: usize,
) -> Result<Bytes, ServiceError> {
    let memory = holder.hold(Limit::RequestBytes, 0)?;
    let (mut parts, mut bytes) = (body.into_data_stream(), BytesMut::new());
    while let Some(part) = parts.next().await {
        let incomplete = "the request body is incomplete";
        let part = part.map_err(|_| ServiceError::new(ErrorCode::InvalidRequest, incomplete))?;
        if bytes.len() + part.len() > limit {
            let message = format!("the body has more than {limit} bytes (libra.limits.body-bytes)");
            return Err(ServiceError::new(ErrorCode::BodyTooLarge, message));
        }
        memory.grow(part.len() as u64)?;
        bytes.extend_from_slice(&part);
    }
    Ok(memory.until_dropped(bytes.freeze()))
}
