//! An operation: its responses, which of them can still be read, and its final state.

use std::sync::Arc;

use super::{Kind, Millis, OperationState, Script, SessionKey, SparkError, StreamId, mix, uuid_of};

/// Size of a response without its payload, in bytes: four ids and framing.
const RESPONSE_OVERHEAD: u64 = 154;
/// `spark.connect.execute.reattachable.observerRetryBufferSize`.
const RETRY_BUFFER_BYTES: u64 = 10 << 20;

/// Result of reading the response at an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadResponse {
    Response(Kind, u64),
    Gone,
    NotYet,
    Finished,
}

#[derive(Debug, Clone, Copy)]
struct Produced {
    kind: Kind,
    bytes: u64,
    /// Bytes of all responses before this one.
    before: u64,
}

/// The request that created an operation.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) session: SessionKey,
    pub(super) id: String,
    pub(super) plan: Arc<str>,
    pub(super) source_info: String,
    pub(super) script: Arc<Script>,
    pub(super) reattachable: bool,
    pub(super) chunk_bytes: Option<u64>,
    pub(super) tags: Vec<String>,
    /// The operation does not start before Libra allows long work.
    pub(super) needs_permit: bool,
}

#[derive(Debug)]
pub(super) struct Operation {
    pub(super) request: Request,
    /// Time when the operation starts to run.
    pub(super) started: Millis,
    /// Index in the ledger. `None` until the operation runs.
    pub(super) execution: Option<usize>,
    pub(super) attached: Option<StreamId>,
    pub(super) detached_since: Option<Millis>,
    /// The final state: succeeded, failed or cancelled.
    pub(super) ended: Option<OperationState>,
    pub(super) error: Option<SparkError>,
    seed: u64,
    has_schema: bool,
    batches: usize,
    produced: Vec<Produced>,
    /// Index of the first response that can still be read.
    released: usize,
}

impl Operation {
    pub(super) fn new(request: Request, started: Millis, seed: u64) -> Self {
        Self {
            request,
            started,
            execution: None,
            attached: None,
            detached_since: None,
            ended: None,
            error: None,
            seed,
            has_schema: false,
            batches: 0,
            produced: Vec::new(),
            released: 0,
        }
    }

    /// Produces all responses that are due by `now`. With `progress`, a progress report follows the
    /// schema.
    pub(super) fn catch_up(&mut self, now: Millis, progress: bool) {
        if self.ended.is_some() || self.request.needs_permit {
            return;
        }
        let script = self.request.script.clone();
        let elapsed = now.saturating_sub(self.started);
        if !self.has_schema && script.schema_at().is_some_and(|at| at <= elapsed) {
            self.has_schema = true;
            self.push(Kind::Schema, 64);
            if progress {
                self.push(Kind::Progress(self.produced.len()), 16);
            }
        }
        while self.has_schema
            && self.batches < script.batches.len()
            && script.batch_at(self.batches) <= elapsed
        {
            self.push_batch(self.batches, script.batch_bytes(self.batches));
            self.batches += 1;
        }
    }

    /// Adds a progress report for a reader that has read everything and waits.
    pub(super) fn report_progress_at(&mut self, index: usize) {
        if self.ended.is_none() && index == self.produced.len() {
            self.push(Kind::Progress(index), 16);
        }
    }

    /// Ends the operation normally, with or without a failure.
    pub(super) fn finish(&mut self, now: Millis, failure: Option<SparkError>) {
        self.catch_up(now, false);
        if failure.is_none() {
            self.push(Kind::Metrics, 64);
            if self.request.reattachable {
                self.push(Kind::Complete, 0);
            }
        }
        self.ended = Some(if failure.is_some() {
            OperationState::Failed
        } else {
            OperationState::Succeeded
        });
        self.error = failure;
    }

    /// Cancels the current and future jobs.
    pub(super) fn cancel_jobs(&mut self, now: Millis) {
        let after = now.saturating_sub(self.started);
        if let Some(script) = self.request.script.without_jobs(after) {
            self.request.script = Arc::new(script);
        }
    }

    /// Ends the operation by an interrupt. Unread responses are lost.
    pub(super) fn cancel(&mut self) {
        self.ended = Some(OperationState::Cancelled);
        self.error = Some(SparkError::operation_canceled());
        self.released = self.produced.len();
    }

    /// Time of the next response with a schema or batch. `None` after the last, or if the operation
    /// has ended.
    pub(super) fn next_response_at(&self) -> Option<Millis> {
        let script = &self.request.script;
        let more = self.ended.is_none() && self.batches < script.batches.len();
        let after = match self.has_schema {
            true => more.then(|| script.batch_at(self.batches)),
            false => script.schema_at().filter(|_| self.ended.is_none()),
        };
        let after = after.filter(|_| !self.request.needs_permit)?;
        Some(self.started.saturating_add(after))
    }

    /// Time when a command commits. `None` for queries.
    pub(super) fn commits_at(&self) -> Option<Millis> {
        let after = self.request.script.commit_at()?;
        Some(self.started.saturating_add(after))
    }

    /// Time when the operation ends by itself. `None` if it never does, or has ended.
    pub(super) fn ends_at(&self) -> Option<Millis> {
        let after = self
            .request
            .script
            .end_at()
            .filter(|_| self.ended.is_none() && !self.request.needs_permit)?;
        Some(self.started.saturating_add(after))
    }

    /// Whether it has ended and nothing is left to read.
    pub(super) fn is_cleaned(&self) -> bool {
        self.ended.is_some() && self.released == self.produced.len()
    }

    /// Reads a response. This releases responses that are too far behind it.
    pub(super) fn consume(&mut self, index: usize) -> ReadResponse {
        match self.produced.get(index).copied() {
            _ if self.is_cleaned() => ReadResponse::Finished,
            Some(_) if index < self.released => ReadResponse::Gone,
            Some(response) => {
                self.trim_retry_buffer(response.before);
                ReadResponse::Response(response.kind, response.bytes)
            }
            None if self.ended.is_some() => ReadResponse::Finished,
            None => ReadResponse::NotYet,
        }
    }

    /// Keeps as few responses before this point as are needed to fill the retry buffer.
    fn trim_retry_buffer(&mut self, bytes_before: u64) {
        let Some(limit) = bytes_before.checked_sub(RETRY_BUFFER_BYTES) else {
            return;
        };
        let first = self
            .produced
            .partition_point(|response| response.before <= limit);
        self.released = self.released.max(first.saturating_sub(1));
    }

    /// Releases all responses up to this one.
    pub(super) fn release_until(&mut self, response_id: &str) -> Result<(), SparkError> {
        let index = self.position(response_id)?;
        self.released = self.released.max(index + 1);
        Ok(())
    }

    /// Id of a response.
    pub(super) fn response_id(&self, index: usize) -> String {
        let low = mix(self.seed ^ 0x5EED) & !0xFFFF_FFFF;
        let place = (index as u64 ^ self.seed) & 0xFFFF_FFFF;
        uuid_of(mix(self.seed), low | place)
    }

    /// Index of a response.
    pub(super) fn position(&self, response_id: &str) -> Result<usize, SparkError> {
        let unknown = || SparkError::position_not_found(response_id);
        let id = uuid::Uuid::parse_str(response_id).map_err(|_| unknown())?;
        let place = (id.as_u64_pair().1 ^ self.seed) & 0xFFFF_FFFF;
        let index = usize::try_from(place).map_err(|_| unknown())?;
        if index >= self.produced.len() || self.response_id(index) != id.to_string() {
            return Err(unknown());
        }
        Ok(index)
    }

    fn push_batch(&mut self, batch: usize, bytes: u64) {
        let most = self.request.chunk_bytes.unwrap_or(u64::MAX).max(1);
        let of = bytes.div_ceil(most);
        if of <= 1 {
            return self.push(Kind::Batch(batch), bytes);
        }
        for index in 0..of {
            let payload = most.min(bytes - index * most);
            self.push(Kind::Chunk { batch, index, of }, payload);
        }
    }

    fn push(&mut self, kind: Kind, payload: u64) {
        let before = self
            .produced
            .last()
            .map_or(0, |last| last.before + last.bytes);
        self.produced.push(Produced {
            kind,
            bytes: payload + RESPONSE_OVERHEAD,
            before,
        });
    }
}
