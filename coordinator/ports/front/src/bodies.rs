//! Counts the bodies of gRPC requests and responses against the node's limits.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use libra_service::Held;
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
