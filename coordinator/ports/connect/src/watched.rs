//! Reads events of an operation from the response stream that is forwarded to the client.
//!
//! **Invariant:** responses are forwarded unchanged. They are delayed only when an event must be committed before the
//! client sees it.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::HeaderMap;
use http_body_util::BodyExt as _;
use hyper::body::{Body as HttpBody, Frame};
use libra_actors::spark::started;
use libra_proto::registry::StreamingQuery;
use libra_proto::spark::ExecutePlanResponse;
use libra_proto::spark::execute_plan_response::ResponseType;
use prost::Message as _;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;

use super::frames::{PREFIX_BYTES, response_of, trailers_of};

/// Longer responses are not decoded: they contain rows. The exception is the schema of a result with many columns.
const MAX_EVENT_BYTES: usize = 4 << 10;
/// A response begins with the field `session_id`, a UUID: its tag, its length and 36 bytes. The next tag follows.
const HEAD_BYTES: usize = 39;
/// The tag of the field `schema`, which has the number 7.
const SCHEMA_TAG: u8 = 0x3a;
/// How long [`read_to_end`] reads for a client that has left.
const READ_TO_END_TIME: Duration = Duration::from_secs(3);

/// An event of an operation.
#[derive(Debug)]
pub(super) enum StreamEvent {
    /// The id of a response that has no rows, and has come before all rows of its stream.
    BeforeRows(String),
    /// Number of completed tasks, and of all tasks known so far.
    Progress(u64, u64),
    /// The operation has started a streaming query.
    StreamStarted(StreamingQuery),
    /// The operation has succeeded, and the client has all of its result.
    Complete,
    /// The stream has ended without an error. A reattachable operation may still be running.
    Ended,
    /// The stream has ended with an error.
    Failed(Status),
}

/// A response that has an event is held back until this future has completed. If the future returns an error, the
/// client gets this error instead of the response.
pub(super) type HoldBack = BoxFuture<'static, Option<Status>>;

/// Gets the events of a stream. Dropped when the stream ends, for whatever reason.
pub(super) trait Listener: Send + Unpin + 'static {
    /// Handles an event. `None` = the client gets the response at once.
    fn on_event(&mut self, event: StreamEvent) -> Option<HoldBack>;
}

/// The body of a response, which passes its events to a listener.
pub(super) struct WatchedBody<L> {
    body: Body,
    messages: MessageScanner,
    listener: L,
    /// A frame that is held back until this future has completed.
    held_frame: Option<(HoldBack, Frame<Bytes>)>,
    /// When this future completes, the stream ends with its status, but not in the middle of a message.
    early_end: BoxFuture<'static, Status>,
    /// Sends the request again, if the connection to Spark breaks before the client has got a row.
    again: Option<BoxFuture<'static, http::Response<Body>>>,
    /// Whether the connection to Spark has broken and `again` is running.
    is_sent_again: bool,
    /// Whether a short message had rows.
    has_rows: bool,
    has_ended: bool,
}

impl<L: Listener> WatchedBody<L> {
    /// Returns the response for the client. While the client reads the response, `listener` gets the response's events.
    /// When `early_end` completes, the response ends early. If the connection to Spark breaks before the first row, the
    /// client gets the response that `again` returns.
    pub(super) fn response(
        response: http::Response<Body>,
        mut listener: L,
        early_end: BoxFuture<'static, Status>,
        again: Option<BoxFuture<'static, http::Response<Body>>>,
    ) -> http::Response<Body> {
        let mut held_frame = None;
        let response = match error_in(response.headers()) {
            None => response,
            // The response is an error without a body. If the listener holds the error back, the error is sent later,
            // as the trailers of an empty body.
            Some(status) => {
                let trailers = Frame::trailers(trailers_of(&status));
                match listener.on_event(StreamEvent::Failed(status)) {
                    None => return response,
                    Some(wait) => held_frame = Some((wait, trailers)),
                }
                response_of(Body::empty())
            }
        };
        response.map(|body| {
            Body::new(Self {
                body,
                messages: MessageScanner::default(),
                listener,
                held_frame,
                early_end,
                again,
                is_sent_again: false,
                has_rows: false,
                has_ended: false,
            })
        })
    }

    /// Whether the client has got no row yet, and no part of a message.
    fn is_before_rows(&self) -> bool {
        self.messages.is_between() && !self.messages.has_long && !self.has_rows
    }

    fn end_with(&mut self, status: &Status) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.has_ended = true;
        Poll::Ready(Some(Ok(Frame::trailers(trailers_of(status)))))
    }

    fn inspect(&mut self, frame: &Frame<Bytes>) -> Option<HoldBack> {
        if let Some(data) = frame.data_ref() {
            let mut wait = None;
            let (listener, has_rows) = (&mut self.listener, &mut self.has_rows);
            self.messages.read(data.clone(), |message, after_long| {
                let Ok(response) = ExecutePlanResponse::decode(message) else {
                    return;
                };
                let content = response.response_type;
                *has_rows |= matches!(content, Some(ResponseType::ArrowBatch(_)));
                if !*has_rows && !after_long {
                    listener.on_event(StreamEvent::BeforeRows(response.response_id));
                }
                if let Some(event) = content.and_then(event_of) {
                    wait = listener.on_event(event).or(wait.take());
                }
            });
            return wait;
        }
        let event = error_in(frame.trailers_ref()?).map_or(StreamEvent::Ended, StreamEvent::Failed);
        self.listener.on_event(event)
    }
}

/// Wraps a body, so that this node briefly keeps reading it if the client disconnects early.
///
/// ADBC closes its stream as soon as it has what it needs. If the node closed the stream from Spark too, Spark would
/// cancel an operation whose work is done, and the body's listener would not learn that it has succeeded.
pub(super) fn read_to_end(body: Body) -> Body {
    Body::new(ReadToEnd(body))
}

struct ReadToEnd(Body);

impl HttpBody for ReadToEnd {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.0).poll_frame(context));
        if !matches!(&frame, Some(Ok(frame)) if frame.is_data()) {
            self.0 = Body::empty();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }
}

impl Drop for ReadToEnd {
    fn drop(&mut self) {
        let mut rest = std::mem::take(&mut self.0);
        if !rest.is_end_stream() {
            let read = async move { while let Some(Ok(_)) = rest.frame().await {} };
            tokio::spawn(timeout(READ_TO_END_TIME, read));
        }
    }
}

/// A response without messages. It makes the client reattach.
pub(super) fn reattach_response() -> http::Response<Body> {
    Status::ok("").into_http()
}

impl<L: Listener> HttpBody for WatchedBody<L> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if self.has_ended {
                return Poll::Ready(None);
            }
            if self.is_sent_again
                && let Some(again) = &mut self.again
            {
                let response = ready!(again.poll_unpin(context));
                self.again = None;
                // A response without messages has its trailers among the headers.
                if let Some(status) = Status::from_header_map(response.headers()) {
                    return self.end_with(&status);
                }
                self.body = response.into_body();
            }
            if self.is_sent_again {
                // The new response has a listener of its own.
                return Pin::new(&mut self.body).poll_frame(context);
            }
            if let Some((wait, _)) = &mut self.held_frame {
                let error = ready!(wait.poll_unpin(context));
                let held_frame = self.held_frame.take().map(|(_, frame)| frame);
                let is_lost = error
                    .as_ref()
                    .is_some_and(|it| it.code() == tonic::Code::Unavailable);
                if is_lost && self.again.is_some() && self.is_before_rows() {
                    self.is_sent_again = true;
                    continue;
                }
                return match error {
                    Some(error) => self.end_with(&error),
                    None => Poll::Ready(held_frame.map(Ok)),
                };
            }
            if self.messages.is_between()
                && let Poll::Ready(status) = self.early_end.poll_unpin(context)
            {
                return self.end_with(&status);
            }
            let frame = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(read) if is_broken(&read) && self.again.is_some() && self.is_before_rows() => {
                    self.is_sent_again = true;
                    continue;
                }
                Some(Ok(frame)) => frame,
                None => return Poll::Ready(None),
                // The connection to Spark broke. The client gets an error and reattaches.
                Some(Err(error)) => {
                    let message = format!("the connection to Spark broke: {error}");
                    return self.end_with(&Status::unavailable(message));
                }
            };
            match self.inspect(&frame) {
                Some(wait) => self.held_frame = Some((wait, frame)),
                None => return Poll::Ready(Some(Ok(frame))),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.held_frame.is_none() && self.body.is_end_stream()
    }
}

/// Whether the connection to Spark has broken. A proxy reports that as UNAVAILABLE in the trailers.
fn is_broken(read: &Result<Frame<Bytes>, Status>) -> bool {
    let Ok(frame) = read else { return true };
    let error = frame.trailers_ref().and_then(error_in);
    error.is_some_and(|it| it.code() == tonic::Code::Unavailable)
}

/// The gRPC error in headers or trailers. `None` if there is none.
fn error_in(headers: &HeaderMap) -> Option<Status> {
    Status::from_header_map(headers).filter(|status| status.code() != tonic::Code::Ok)
}

fn event_of(content: ResponseType) -> Option<StreamEvent> {
    match content {
        ResponseType::ResultComplete(_) => Some(StreamEvent::Complete),
        ResponseType::WriteStreamOperationStartResult(result) => {
            started(result).map(StreamEvent::StreamStarted)
        }
        ResponseType::ExecutionProgress(progress) => {
            let count = |number: i64| u64::try_from(number).unwrap_or_default();
            let stages = progress.stages.iter();
            let tasks =
                stages.map(|stage| (count(stage.num_completed_tasks), count(stage.num_tasks)));
            let (done, all) = tasks.fold((0, 0), |sum, next| (sum.0 + next.0, sum.1 + next.1));
            Some(StreamEvent::Progress(done, all))
        }
        _ => None,
    }
}

/// Splits a gRPC stream into messages. Collects only the bytes of short messages and of schemas.
#[derive(Debug, Default)]
struct MessageScanner {
    prefix: Vec<u8>,
    /// Bytes of the current message that have not arrived yet.
    left: usize,
    /// The bytes of the current message that have arrived, if it is collected.
    collected: Vec<u8>,
    is_collected: bool,
    /// Whether the current message is long, and too little of it has arrived to tell whether it is a schema.
    lacks_head: bool,
    /// Whether a message has begun that is not collected.
    has_long: bool,
}

impl MessageScanner {
    /// Whether the stream is between two messages.
    fn is_between(&self) -> bool {
        self.prefix.is_empty() && self.left == 0
    }

    /// Calls `whole` with each collected message. The flag is true if the scanner has skipped an earlier message.
    fn read(&mut self, mut data: Bytes, mut whole: impl FnMut(&[u8], bool)) {
        while !data.is_empty() {
            if self.left == 0 {
                let missing = PREFIX_BYTES - self.prefix.len();
                let more = data.split_to(missing.min(data.len()));
                self.prefix.extend_from_slice(&more);
                if self.prefix.len() < PREFIX_BYTES {
                    return;
                }
                let length = (&self.prefix[1..]).get_u32();
                self.left = usize::try_from(length).unwrap_or(usize::MAX);
                self.is_collected = self.prefix[0] == 0;
                self.lacks_head = self.is_collected && self.left > MAX_EVENT_BYTES;
                self.has_long |= !self.is_collected;
                self.prefix.clear();
                self.collected.clear();
            }
            let wanted = if self.lacks_head {
                HEAD_BYTES - self.collected.len()
            } else {
                self.left
            };
            let part = data.split_to(wanted.min(data.len()));
            self.left -= part.len();
            if self.is_collected {
                self.collected.extend_from_slice(&part);
            }
            if self.lacks_head && self.collected.len() == HEAD_BYTES {
                self.lacks_head = false;
                self.is_collected = matches!(self.collected[..], [0x0a, 36, .., SCHEMA_TAG]);
                self.has_long |= !self.is_collected;
            }
            if self.is_collected && self.left == 0 {
                whole(&self.collected, self.has_long);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::stream;
    use http_body_util::StreamBody;

    use super::*;

    struct NoListener;

    impl Listener for NoListener {
        fn on_event(&mut self, _: StreamEvent) -> Option<HoldBack> {
            None
        }
    }

    #[tokio::test]
    async fn the_client_is_made_to_reattach_after_a_long_server_outage() {
        let lost = stream::iter([Err::<Frame<Bytes>, _>(Status::unavailable("gone"))]);
        let response = http::Response::new(Body::new(StreamBody::new(lost)));
        let again = async { reattach_response() }.boxed();
        let early_end = pending().boxed();
        let response = WatchedBody::response(response, NoListener, early_end, Some(again));
        let end = response.into_body().frame().await.unwrap().unwrap();
        assert_eq!(end.trailers_ref().unwrap()["grpc-status"], "0");
    }
}
