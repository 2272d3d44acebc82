//! Sends log entries to a follower, one request at a time. While a request waits for its answer, new entries are
//! collected for the next request. One large request costs both nodes less than many small ones.
//!
//! **Invariant:** at most one request is unanswered. So requests to a slow follower do not pile up in the memory of
//! either node. If an answer does not come, the stream fails soon after [`ANSWER_TIMEOUT`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt};
use libra_proto::raft as wire;
use prost::Message as _;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::peers::ConnectionKind;
use super::wire::append_to;
use crate::type_config::AppendRequest;

/// Timeout for a follower's answer. Pings notice a dead connection earlier, so this timeout is for a follower whose
/// disk hangs.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for opening a stream, which does not wait for a disk.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_millis(500);
/// Requests of this size or more are *large*: at 2 Mbit/s they take 260 ms, close to the default ping timeout of 300
/// ms.
const LARGE_REQUEST_BYTES: usize = 64 << 10;

/// Lets one request at a time pass. If this gate is dropped, no more requests follow.
#[derive(Debug)]
pub(super) struct SendGate {
    next: mpsc::Sender<()>,
    awaits_answer: Arc<AtomicBool>,
}

impl SendGate {
    fn answered(&self) {
        self.awaits_answer.store(false, Ordering::Relaxed);
        // The send fails if the stream has ended, or if the next request may pass already.
        let _ = self.next.try_send(());
    }
}

/// Returns the stream of requests to send, and the gate that lets them pass. Only the first request has the envelope.
///
/// Each request updates `last_was_large`. A stream on the bulk connection ends after a small request, so that openraft
/// returns to the connection that detects failures sooner.
pub(super) fn requests<S>(
    input: S,
    envelope: wire::Envelope,
    kind: ConnectionKind,
    last_was_large: Arc<AtomicBool>,
) -> (
    impl Stream<Item = wire::AppendRequest> + Send + 'static,
    SendGate,
)
where
    S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
{
    let (next, turn) = mpsc::channel(1);
    let awaits_answer = Arc::new(AtomicBool::new(false));
    let gate = SendGate {
        next,
        awaits_answer: Arc::clone(&awaits_answer),
    };
    gate.answered();
    let start = (input, Some(envelope), turn);
    let requests = futures::stream::unfold(start, move |(mut input, mut envelope, mut turn)| {
        let awaits_answer = Arc::clone(&awaits_answer);
        let last_was_large = Arc::clone(&last_was_large);
        async move {
            turn.recv().await?;
            if kind == ConnectionKind::Bulk && !last_was_large.load(Ordering::Relaxed) {
                return None;
            }
            let request = append_to(&input.next().await?, envelope.take());
            last_was_large.store(
                request.encoded_len() >= LARGE_REQUEST_BYTES,
                Ordering::Relaxed,
            );
            awaits_answer.store(true, Ordering::Relaxed);
            Some((request, (input, envelope, turn)))
        }
    });
    (requests, gate)
}

/// Why a follower's answer is missing.
pub(super) enum NoAnswer {
    Failed(Status),
    TimedOut(Duration),
}

/// Waits for the follower's next answer; `None` at the end of the stream.
pub(super) async fn next_answer(
    answers: &mut Streaming<wire::AppendResponse>,
    gate: &SendGate,
) -> Result<Option<wire::AppendResponse>, NoAnswer> {
    loop {
        // The timeout below is a failure only if a request already waits for its answer now. A request that is sent
        // later may have had too little time, so the loop waits for its answer again, with the full timeout.
        let owed = gate.awaits_answer.load(Ordering::Relaxed);
        match tokio::time::timeout(ANSWER_TIMEOUT, answers.message()).await {
            Ok(Ok(answer)) => {
                gate.answered();
                return Ok(answer);
            }
            Ok(Err(status)) => return Err(NoAnswer::Failed(status)),
            Err(_elapsed) if owed => return Err(NoAnswer::TimedOut(ANSWER_TIMEOUT)),
            Err(_elapsed) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::stream::repeat_with;

    use super::*;
    use crate::type_config::vote;

    fn small_requests(kind: ConnectionKind) -> (impl Stream<Item = wire::AppendRequest>, SendGate) {
        let request = || AppendRequest {
            vote: vote(1, 1, true),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let last_was_large = Arc::new(AtomicBool::new(kind == ConnectionKind::Bulk));
        requests(
            repeat_with(request),
            wire::Envelope::default(),
            kind,
            last_was_large,
        )
    }

    #[test]
    fn a_bulk_stream_closes_when_the_next_request_is_small() {
        let (requests, gate) = small_requests(ConnectionKind::Bulk);
        let mut requests = Box::pin(requests);
        assert!(requests.next().now_or_never().flatten().is_some());
        gate.answered();
        assert_eq!(requests.next().now_or_never(), Some(None));
    }

    #[test]
    fn an_append_request_waits_for_the_previous_response() {
        let (requests, gate) = small_requests(ConnectionKind::Log);
        let mut requests = Box::pin(requests);
        let mut next = || requests.next().now_or_never();
        let first = next().flatten().unwrap();
        assert!(first.envelope.is_some() && gate.awaits_answer.load(Ordering::Relaxed));
        assert_eq!(next(), None);
        gate.answered();
        assert!(next().flatten().unwrap().envelope.is_none());
        assert_eq!(next(), None);
        drop(gate);
        assert_eq!(next(), Some(None), "nobody reads answers any more");
    }
}
