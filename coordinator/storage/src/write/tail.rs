//! Passes the rows beyond the size limit, which are not stored, to one client while Spark sends them.
//!
//! **Invariant:** at most `MAX_WAITING_BYTES` bytes and one response are in memory. If the client is slow, the writer
//! waits, and so does Spark.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::ports::{AppendOutcome, ResultPart, StoreError};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::file::ResultFile;
use crate::store::growth::Growth;
use crate::store::reader::{Reader, TailGrowth};

/// Maximum number of bytes that wait for the client.
const MAX_WAITING_BYTES: u64 = 8 << 20;
/// How long to wait for a client that has stopped reading. Meanwhile the statement occupies a slot.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Interval between reattaches to Spark while the client does not read. Spark ends a stream after two minutes, and
/// drops an operation five minutes after its last stream.
const REATTACH_INTERVAL: Duration = Duration::from_secs(50);

/// The writer's side of the connection to the client that reads the rows beyond the size limit.
pub(crate) struct Tail {
    /// A result without a file. Its records stay in memory until the client has received them.
    rest: Box<ResultFile>,
    growth: Arc<watch::Sender<Growth>>,
    sender: Arc<watch::Sender<Reader>>,
    reader: watch::Receiver<Reader>,
    /// When the client last received something.
    last_progress: Instant,
    /// How long to wait for a client if none follows the result.
    start_timeout: Duration,
}

impl Tail {
    pub(crate) fn begin(
        rest: Box<ResultFile>,
        growth: &Arc<watch::Sender<Growth>>,
        start_timeout: Duration,
    ) -> Self {
        let sender: Arc<watch::Sender<Reader>> = Arc::default();
        Self {
            rest,
            growth: Arc::clone(growth),
            reader: sender.subscribe(),
            sender,
            last_progress: Instant::now(),
            start_timeout,
        }
    }

    /// The number of rows in the whole result, if the client has received its end.
    pub(crate) fn delivered_rows(&self) -> Option<u64> {
        let (Reader::At(at) | Reader::Left(at)) = *self.reader.borrow() else {
            return None;
        };
        (self.rest.is_complete() && at >= self.rest.len()).then(|| self.rest.progress().rows)
    }

    /// Id of the last response that was added. After a reattach, Spark continues with the response after it.
    pub(crate) fn last_response_id(&self) -> Option<String> {
        self.rest.progress().last_response_id
    }

    /// Adds a response, unless it is a duplicate.
    pub(crate) fn push(&mut self, id: &str, part: &ResultPart) -> Result<(), StoreError> {
        self.rest.append(id, part)?;
        let (end, is_whole) = (self.rest.len(), self.rest.is_complete());
        let tail = TailGrowth::new(end, is_whole, &self.sender);
        self.growth.send_modify(|growth| growth.tail = Some(tail));
        Ok(())
    }

    /// Adds a response as soon as the client has received enough of the earlier ones. After the last response, waits
    /// until the client has received everything. If the future is dropped, the response was added completely or not at
    /// all.
    pub(crate) async fn append(
        &mut self,
        id: &str,
        part: &ResultPart,
    ) -> Result<AppendOutcome, StoreError> {
        let until = Instant::now() + REATTACH_INTERVAL;
        match self.wait(MAX_WAITING_BYTES, until).await {
            Wait::Ready => {}
            Wait::TimedOut => return Ok(AppendOutcome::ReaderBusy),
            Wait::NoReader => return Ok(AppendOutcome::Truncated),
        }
        self.push(id, part)?;
        if self.rest.is_complete() {
            // Spark has sent everything. Waits until the client has received everything too, or is gone.
            while let Wait::TimedOut = self.wait(0, Instant::now() + REATTACH_INTERVAL).await {}
        }
        Ok(AppendOutcome::PassedToReader)
    }

    /// Waits until the client lacks at most `max` bytes. The wait ends at `until` at the latest.
    async fn wait(&mut self, max: u64, until: Instant) -> Wait {
        let (begin, end) = (self.rest.written(), self.rest.len());
        loop {
            let (taken, limit) = match *self.reader.borrow_and_update() {
                Reader::Left(_) => return Wait::NoReader,
                // A client may still be busy with stored rows, and claims the rest only with its next request.
                Reader::Awaited if self.growth.receiver_count() > 0 => (begin, STALL_TIMEOUT),
                Reader::Awaited => (begin, self.start_timeout),
                Reader::At(at) => (at.max(begin), STALL_TIMEOUT),
            };
            if end.saturating_sub(taken) <= max {
                return Wait::Ready;
            }
            let gives_up_at = self.last_progress + limit;
            // `changed` does not fail, because the sender lives as long as `self`.
            if timeout_at(until.min(gives_up_at), self.reader.changed())
                .await
                .is_ok()
            {
                self.last_progress = Instant::now();
            } else if until < gives_up_at {
                return Wait::TimedOut;
            } else {
                tracing::info!(?limit, "no client is reading the rest of a large result");
                return Wait::NoReader;
            }
        }
    }
}

/// The outcome of waiting for the client.
enum Wait {
    Ready,
    TimedOut,
    NoReader,
}

#[cfg(test)]
mod tests {
    use super::super::file::Target;
    use super::*;
    use crate::store::Limits;
    use crate::store::pages::Pages;
    use bytes::Bytes;
    use libra_proto::types::{Epoch, JobId};

    fn tail() -> (Tail, watch::Receiver<Growth>) {
        let target = Target {
            path: "unused".into(),
            job: JobId(1),
            epoch: Epoch(1),
            limits: Limits {
                max_rows: 0,
                max_bytes: u64::MAX,
            },
            max_inline_bytes: 1 << 20,
            passes_rest: true,
            pages: Arc::<Pages>::default(),
        };
        let mut file = ResultFile::in_memory(target);
        let cut = file.append("a", &batch(0)).unwrap();
        assert_eq!(cut, AppendOutcome::Truncated);
        let (growth, growing) = watch::channel(file.growth());
        let rest = file.take_rest().unwrap();
        (
            Tail::begin(rest, &Arc::new(growth), Duration::from_secs(5)),
            growing,
        )
    }

    /// A response with one row of 1 MiB.
    fn batch(n: u64) -> ResultPart {
        ResultPart::Batch {
            rows: 1,
            start_offset: Some(n),
            data: Bytes::from(vec![0; 1 << 20]),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_writer_waits_for_a_slow_reader_until_the_reader_disconnects() {
        let (mut tail, growing) = tail();
        for n in 0..8 {
            let appended = tail.append(&n.to_string(), &batch(n)).await.unwrap();
            assert_eq!(appended, AppendOutcome::PassedToReader);
        }
        let growth = growing.borrow().tail.clone().unwrap();
        let claim = growth.claim().unwrap();
        assert!(growth.claim().is_none(), "there is one reader");
        // The writer must reattach regularly, because Spark drops operations without a client.
        for expected in [AppendOutcome::ReaderBusy, AppendOutcome::ReaderBusy] {
            assert_eq!(tail.append("8", &batch(8)).await.unwrap(), expected);
        }
        claim.received_up_to(growth.end);
        assert_eq!(
            tail.append("8", &batch(8)).await.unwrap(),
            AppendOutcome::PassedToReader
        );
        drop(claim);
        assert_eq!(
            tail.append("9", &batch(9)).await.unwrap(),
            AppendOutcome::Truncated
        );
        assert!(growth.claim().is_none(), "it can be read once");
    }

    #[tokio::test(start_paused = true)]
    async fn the_result_is_truncated_if_no_reader_connects_in_time() {
        let (mut tail, growing) = tail();
        drop(growing);
        let begun = Instant::now();
        let mut taken = 0;
        loop {
            match tail.append(&taken.to_string(), &batch(taken)).await {
                Ok(AppendOutcome::PassedToReader) => taken += 1,
                Ok(AppendOutcome::ReaderBusy) => {}
                ended => break assert_eq!(ended.unwrap(), AppendOutcome::Truncated),
            }
        }
        assert_eq!((taken, begun.elapsed().as_secs()), (8, 5));
        assert_eq!(tail.delivered_rows(), None);
    }
}
