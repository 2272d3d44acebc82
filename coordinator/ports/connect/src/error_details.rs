//! Says in the details of an error what its statement has written. Clients fetch these details after each error, and
//! show their message in place of the status's message.

use std::collections::VecDeque;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use libra_proto::registry::Written;
use parking_lot::Mutex;
use tonic::Status;
use tonic::body::Body;
use tonic_types::StatusExt as _;

use super::frames::{GRPC_STATUS, PREFIX_BYTES, body_of, with_prefix};
use super::wire::{Fields, only_bytes, put_bytes};

/// A client fetches the details at once, so the last errors are enough.
const MAX_ERRORS: usize = 1_000;

// Field numbers in `FetchErrorDetailsRequest`, `FetchErrorDetailsResponse` and its `Error`.
const ERROR_ID: u32 = 3;
const ERRORS: u32 = 2;
const MESSAGE: u32 = 2;

/// What the last failed statements on this node have written, by Spark's id of their error.
#[derive(Default)]
pub(super) struct ErrorDetails(Mutex<VecDeque<(String, Written)>>);

impl ErrorDetails {
    pub(super) fn remember(&self, error: &Status, written: Written) {
        let info = error.get_details_error_info();
        let Some(id) = info.and_then(|mut it| it.metadata.remove("errorId")) else {
            return;
        };
        let mut errors = self.0.lock();
        errors.push_front((id, written));
        errors.truncate(MAX_ERRORS);
    }

    /// Returns Spark's response to a FetchErrorDetails request, with the longer message.
    pub(super) async fn complete(
        &self,
        request: &[u8],
        response: http::Response<Body>,
    ) -> Result<http::Response<Body>, Status> {
        let id = only_bytes(request, ERROR_ID);
        let is_requested = |it: &&(String, Written)| Some(it.0.as_bytes()) == id;
        let written = self.0.lock().iter().find(is_requested).map(|it| it.1);
        let Some(written) = written.filter(|_| !response.headers().contains_key(GRPC_STATUS))
        else {
            return Ok(response);
        };
        let (parts, body) = response.into_parts();
        let whole = body.collect().await?;
        let trailers = whole.trailers().cloned().unwrap_or_default();
        let data = whole.to_bytes();
        let data = with_written(&data, written).unwrap_or_else(|| vec![data]);
        Ok(http::Response::from_parts(
            parts,
            body_of(data, Some(trailers)),
        ))
    }
}

/// Extends the message of the first error; the others are its causes. `None` if the response has no error, or is
/// compressed.
fn with_written(framed: &[u8], written: Written) -> Option<Vec<Bytes>> {
    let response = framed.strip_prefix(&[0])?.get(PREFIX_BYTES - 1..)?;
    let first = Fields::of(response)
        .flatten()
        .find(|it| it.number == ERRORS)?;
    let mut error = first.value.bytes()?.to_vec();
    let message = written.appended_to(str::from_utf8(only_bytes(&error, MESSAGE)?).ok()?);
    // Appending is enough: if a protobuf field occurs twice, the last value wins.
    put_bytes(&mut error, MESSAGE, message.as_bytes());
    let mut changed = response[..first.range.start].to_vec();
    put_bytes(&mut changed, ERRORS, &error);
    changed.extend_from_slice(&response[first.range.end..]);
    with_prefix(vec![changed.into()]).ok()
}
