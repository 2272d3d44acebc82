//! The output of batches. The driver of a batch sends it to several nodes, and each node can show it.
//! Each attempt has a file of its own. A reader gets them one after another, as one log.
//!
//! **Invariant:** a reader gets each byte once, in order. If a node fails, the next one that has the log continues at the
//! same byte.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use libra_actors::ports::RegistryPort as _;
use libra_proto::registry::{BatchLog, BatchRecord};
use libra_proto::types::BatchId;
use libra_storage::files::{BatchFileError, BatchFileKey};
use tokio::time::{Instant, sleep};

use crate::caller::forbidden;
use crate::{BatchService, Caller, ErrorCode, ServiceError};

/// Interval between two reads at the end of a log that still grows.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(250);
/// How long a reader waits for a node that has the next part of a log.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// The bytes of a file or a log, as they are read.
pub type LogStream = Pin<Box<dyn Stream<Item = Result<Bytes, ServiceError>> + Send>>;

/// The reader of a log.
struct Reader {
    service: Arc<BatchService>,
    batch: BatchId,
    /// The only attempt to read; `None` = all. `at` counts from the first byte of what is read.
    attempt: Option<u32>,
    at: u64,
    follows: bool,
    /// When the last bytes were read.
    since: Instant,
}

impl BatchService {
    /// Reads a batch's output, starting at the byte `from`. If `follows` is true, the stream continues until the batch
    /// has ended. Otherwise the stream ends after the output that exists now. With `attempt`, the output is only
    /// that of this attempt.
    ///
    /// # Errors
    /// When there is no such batch or attempt, the caller may not read its output, or there is no leader.
    pub async fn batch_log(
        self: &Arc<Self>,
        caller: &Caller,
        id: BatchId,
        attempt: Option<u32>,
        from: u64,
        follows: bool,
    ) -> Result<LogStream, ServiceError> {
        let found = self.batch_record(caller, id).await?;
        if !caller.owns(&found.user) {
            let message = format!("only the user who submitted `{id}` may read its log");
            return Err(forbidden(message));
        }
        if let Some(wrong) = attempt.filter(|it| !(1..=found.attempts).contains(it)) {
            let allowed = format!(
                "a number from 1 to the number of attempts (`{id}` has had {})",
                found.attempts
            );
            return Err(ServiceError::invalid("attempt", wrong.to_string(), allowed));
        }
        self.core.audit_log_read(caller, &found);
        let mut reader = Reader {
            service: self.clone(),
            batch: id,
            attempt,
            at: from,
            follows,
            since: Instant::now(),
        };
        // An error before the first byte becomes an error response, not a broken stream. But a program may write no
        // output for a long time.
        let is_stored = reader
            .part(&found)
            .is_some_and(|(log, _)| !found.runs_attempt(log.attempt));
        let may_be_silent = follows && !found.state().has_ended() && !is_stored;
        let first = if may_be_silent {
            None
        } else {
            reader.next().await?
        };
        let has_ended = first.is_none() && !may_be_silent;
        let rest = stream::try_unfold(reader, |mut reader| async {
            let next = reader.next().await?;
            Ok(next.map(|data| (data, reader)))
        });
        let first = stream::iter(first.map(Ok));
        Ok(if has_ended {
            Box::pin(first)
        } else {
            Box::pin(first.chain(rest))
        })
    }

    /// Reads at most the last `max` bytes of the latest attempt. Also returns the offset of the first byte that was
    /// read.
    ///
    /// # Errors
    /// As [`Self::batch_log`].
    pub async fn batch_log_end(
        self: &Arc<Self>,
        caller: &Caller,
        id: BatchId,
        max: u64,
    ) -> Result<(u64, Vec<u8>), ServiceError> {
        let found = self.batch_record(caller, id).await?;
        let log = found.logs().next_back().cloned().unwrap_or_default();
        let length = if found.runs_attempt(log.attempt) {
            let files = self.core.results.batch_files();
            let key = BatchFileKey::Log(id, log.attempt);
            match files.length_here(&key).await {
                Ok(Some(length)) => length,
                Ok(None) | Err(_) => self.stored_log(&found).await.0,
            }
        } else {
            log.length
        };
        let from = log.offset + length.saturating_sub(max);
        let mut parts = self.batch_log(caller, id, None, from, false).await?;
        let mut end = Vec::new();
        while let Some(part) = parts.next().await {
            end.extend_from_slice(&part?);
        }
        Ok((from, end))
    }

    /// The length of the longest replica of the latest attempt's log, in bytes, and the nodes that have such a replica.
    pub(super) async fn stored_log(&self, batch: &BatchRecord) -> (u64, Vec<u64>) {
        let replicas = batch.log.clone().unwrap_or_default().replicas;
        let key = BatchFileKey::Log(BatchId(batch.batch), batch.attempts);
        let files = self.core.results.batch_files();
        let lengths = files
            .lengths(&key, self.core.registry.node_id(), &replicas)
            .await;
        let longest = lengths.iter().map(|(_, length)| *length).max();
        let longest = longest.unwrap_or_default();
        let complete = lengths.iter().filter(|(_, length)| *length == longest);
        (longest, complete.map(|(node, _)| node.0).collect())
    }

    /// Stores a part of a batch's output on this node, as the driver sends it. Returns the new length of this node's
    /// replica. If that length is less than `offset`, the driver continues from that length.
    ///
    /// # Errors
    /// When the batch has no driver with this secret, or the disk fails.
    pub async fn store_batch_log(
        &self,
        caller: &Caller,
        id: BatchId,
        secret: &str,
        offset: u64,
        data: Bytes,
    ) -> Result<u64, ServiceError> {
        let batch = self.batch_of_driver(caller, id, secret).await?;
        let limit = self.core.config().batches.log_bytes;
        let room = usize::try_from(limit.saturating_sub(offset)).unwrap_or(usize::MAX);
        let data = data.slice(..data.len().min(room));
        let files = self.core.results.batch_files();
        match files.append(id, batch.attempts, offset, data).await {
            Ok(length) | Err(BatchFileError::Gap { length }) => Ok(length),
            Err(error) => Err(unreadable(format!("the log of `{id}`"), &error)),
        }
    }
}

impl Reader {
    /// Waits for the next bytes. `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, ServiceError> {
        loop {
            // Reads the batch's state before the log. So if an attempt has ended, the read finds all of its output.
            let batch = self.service.find_batch(self.batch).await?;
            let files = self.service.core.results.batch_files();
            let none = BatchLog::default();
            let (log, at) = match self.part(&batch) {
                Some((log, Some(at))) => (log, at),
                // The record no longer has the oldest attempts.
                Some((log, None)) => {
                    return Err(self.deleted(&batch, log.attempt.saturating_sub(1)));
                }
                None if batch.state().has_ended() || self.attempt.is_some() => return Ok(None),
                None => (&none, 0),
            };
            // Only the log of an ended attempt has a length.
            let has_ended = log.length > 0;
            let key = BatchFileKey::Log(self.batch, log.attempt);
            let read = if log.replicas.is_empty() {
                // The next attempt has not begun.
                Ok(Bytes::new())
            } else {
                files.read(&key, &log.replicas, at).await
            };
            let has_nothing = matches!(&read, Ok(data) if data.is_empty());
            if has_ended && has_nothing && files.is_deleted(&key, &log.replicas).await {
                return Err(self.deleted(&batch, log.attempt));
            }
            match read {
                Ok(mut data) if !data.is_empty() => {
                    if has_ended {
                        let left = usize::try_from(log.length - at).unwrap_or(usize::MAX);
                        data.truncate(left);
                    }
                    self.at += data.len() as u64;
                    self.since = Instant::now();
                    return Ok(Some(data));
                }
                Ok(_) if !has_ended && !self.follows => return Ok(None),
                Ok(_) if !has_ended => self.since = Instant::now(),
                // Another node may have the rest in a moment.
                Ok(_) | Err(_) if self.since.elapsed() < MAX_SILENCE => {}
                read => {
                    let file = key.to_string();
                    let error = read.err().unwrap_or(BatchFileError::Nowhere { file });
                    return Err(unreadable(key.to_string(), &error));
                }
            }
            tokio::select! {
                () = sleep(FOLLOW_INTERVAL) => {}
                () = self.service.core.drained() => return Ok(None),
            }
        }
    }

    /// The error for a log that the nodes have deleted.
    fn deleted(&self, batch: &BatchRecord, attempt: u32) -> ServiceError {
        let (part, hint) = if attempt < batch.attempts {
            (
                format!("attempt {attempt} of "),
                ". Ask for a later attempt with `attempt` or --attempt",
            )
        } else {
            (String::new(), "")
        };
        let limit = self.service.core.config().batches.all_log_bytes();
        let message = format!(
            "the log of {part}`{}` was deleted: a coordinator keeps at most {limit} bytes of logs (100 times \
             libra.batches.log-bytes) and deletes the oldest first{hint}",
            self.batch
        );
        ServiceError::new(ErrorCode::ResultExpired, message)
    }

    /// The log of the attempt that has the next byte, and the byte's position in that log. The position is `None` if
    /// the byte was in an earlier log, which the batch's record no longer lists.
    fn part<'a>(&self, batch: &'a BatchRecord) -> Option<(&'a BatchLog, Option<u64>)> {
        let oldest = batch.logs().next()?;
        if oldest.offset > 0 && self.attempt.is_some_and(|it| it < oldest.attempt) {
            return Some((oldest, None));
        }
        let mut wanted = batch
            .logs()
            .filter(|log| self.attempt.is_none_or(|it| it == log.attempt));
        wanted.find_map(|log| {
            let start = if self.attempt.is_some() {
                0
            } else {
                log.offset
            };
            let has_byte = batch.runs_attempt(log.attempt) || self.at < start + log.length;
            has_byte.then(|| (log, self.at.checked_sub(start)))
        })
    }
}

/// The error for a file that no node can read now.
pub(super) fn unreadable(what: String, error: &BatchFileError) -> ServiceError {
    ServiceError {
        cause: Some(format!("{error:?}")),
        ..ServiceError::new(
            ErrorCode::FileUnavailable,
            format!("{what} cannot be read or written now: {error}"),
        )
    }
}
