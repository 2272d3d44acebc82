//! Streams the responses of one operation.
//!
//! **Invariant:** before the consumer asks for more, at most one message is decoded, and at most one HTTP/2 window of
//! data is received. No wait for Spark is longer than the limits of [`ClientOptions`](super::ClientOptions).

use std::future::Future;
use std::pin::pin;

use libra_proto::spark::execute_plan_response::{ArrowBatch, ExecutionProgress, ResponseType};
use libra_proto::spark::{DataType, ExecutePlanResponse};
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status, Streaming};

use crate::ports::ResultPart;

use super::error::{SparkError, SparkErrorKind};
use super::poison::is_poisoned;
use super::session::SparkSession;

/// Limits how long a stream may be silent while Spark still answers other calls. The limit is this number times
/// `idle_limit`. By default, the limit exceeds the two minutes after which Spark ends every stream.
const MAX_IDLE_LIMITS: usize = 5;

/// One response of an operation.
///
/// A message from Spark may contain a schema and other data. It becomes two responses with the same
/// `response_id`, the schema first. Continue after this id only when both have been handled. (Spark 4.3 never
/// sends both in one message.)
#[derive(Debug, Clone, PartialEq)]
pub struct Response {
    /// Id of the response. When a client attaches to the operation again, it can continue after this response.
    pub response_id: String,
    pub body: Body,
}

/// Content of a response.
#[derive(Debug, Clone, PartialEq)]
pub enum Body {
    Result(ResultPart),
    /// Progress of the operation.
    Progress {
        /// Tasks that are done, in all stages known so far.
        completed_tasks: u64,
        /// Tasks in all stages known so far.
        total_tasks: u64,
    },
    Other,
}

/// The responses of one operation: all of them, or those after the response id that was given to
/// [`SparkSession::reattach`].
#[derive(Debug)]
pub struct ResponseStream {
    session: SparkSession,
    operation_id: String,
    responses: Streaming<ExecutePlanResponse>,
    /// The second response of a message that contained two.
    pending: Option<Response>,
    /// A failure whose details are still being fetched.
    failed: Option<Status>,
    ended: bool,
    /// Id of the response that completed the result. If Spark reports the operation as cancelled after this response,
    /// the operation still counts as complete.
    whole_after: Option<String>,
    idle_timer: IdleTimer,
}

impl ResponseStream {
    pub(super) fn new(
        session: SparkSession,
        operation_id: &str,
        responses: Streaming<ExecutePlanResponse>,
    ) -> Self {
        Self {
            session,
            operation_id: operation_id.to_owned(),
            responses,
            pending: None,
            failed: None,
            ended: false,
            whole_after: None,
            idle_timer: IdleTimer::new(),
        }
    }

    /// The next response; `None` when the stream has ended. If no [`ResultPart::Complete`] came before, the operation
    /// continues: Spark ends every stream after a while (2 minutes, or 1 GB). Attach again after the last
    /// response to continue.
    ///
    /// An operation that was cancelled after it had sent its whole result is complete.
    ///
    /// # Errors
    /// The error of the operation or of the connection. [`Unreachable`](super::SparkErrorKind::Unreachable) if
    /// there was no response within the idle limit, and Spark does not answer other calls either.
    /// [`OperationPoisoned`](SparkErrorKind::OperationPoisoned) if the id was poisoned. After an error, the stream
    /// has ended.
    ///
    /// # Cancel safety
    /// No response and no error is lost when the future is dropped.
    pub async fn next(&mut self) -> Result<Option<Response>, SparkError> {
        if let Some(response) = self.pending.take() {
            return Ok(Some(response));
        }
        if self.failed.is_none() {
            if self.ended {
                return Ok(None);
            }
            match self
                .idle_timer
                .wait(&self.session, self.responses.message())
                .await
            {
                Ok(Ok(Some(response))) => return self.read(response).map(Some),
                Ok(Ok(None)) => {
                    self.ended = true;
                    return Ok(None);
                }
                Ok(Err(status)) => {
                    self.session
                        .client()
                        .observer()
                        .stream_failed(status.code());
                    self.failed = Some(status);
                }
                Err(silence) => {
                    let observer = self.session.client().observer();
                    observer.stream_failed(Code::DeadlineExceeded);
                    self.ended = true;
                    return Err(silence);
                }
            }
        }
        self.ended = true;
        let Some(status) = &self.failed else {
            return Ok(None);
        };
        let error = self.session.failure("response stream", status).await;
        self.failed = None;
        match self.whole_after.take() {
            Some(response_id) if error.is_cancel() => Ok(Some(Response {
                response_id,
                body: Body::Result(ResultPart::Complete),
            })),
            _ => Err(error),
        }
    }

    fn read(&mut self, response: ExecutePlanResponse) -> Result<Response, SparkError> {
        let own = self
            .session
            .is_own(&response.session_id, &response.server_side_session_id)
            && response.operation_id == self.operation_id;
        if is_whole(&response) {
            self.whole_after = Some(response.response_id.clone());
        }
        let read = if own {
            bodies(response)
        } else {
            Err("of another session or operation")
        };
        let (first, second) = read.map_err(|what| {
            self.ended = true;
            let operation = &self.operation_id;
            SparkError::unreadable(&format!(
                "{}: a response {what}",
                self.session
                    .client()
                    .at_server(&format!("operation {operation}"))
            ))
        })?;
        self.check_schema(&first)?;
        self.ended = [Some(&first), second.as_ref()]
            .into_iter()
            .flatten()
            .any(|response| response.body == Body::Result(ResultPart::Complete));
        self.pending = second;
        Ok(first)
    }

    /// Returns an error for the schema of a poison (see [`super::poison`]). Until a poisoned id is released, Spark
    /// returns the poison's result, which must never be taken for the statement's result. Also returns an error if the
    /// schema is nested too deeply for the reader of stored results.
    fn check_schema(&mut self, response: &Response) -> Result<(), SparkError> {
        let Body::Result(ResultPart::Schema(schema)) = &response.body else {
            return Ok(());
        };
        let error = if is_poisoned(&self.operation_id, schema) {
            SparkError::local(
                SparkErrorKind::OperationPoisoned,
                &format!("operation {} was poisoned and never ran", self.operation_id),
            )
        } else if DataType::is_too_deep(schema) {
            let max = DataType::MAX_NESTING_LEVELS;
            SparkError::unreadable(&format!(
                "the type of a column is nested too deeply: Libra supports at most {max} levels of structs, arrays \
                 and maps"
            ))
        } else {
            return Ok(());
        };
        self.ended = true;
        Err(error)
    }
}

/// Waits for a call that opens a stream, with the same limits as for the stream itself.
pub(super) async fn open_stream<T>(
    session: &SparkSession,
    what: &'static str,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, SparkError> {
    // Boxed, because the futures of calls are large, and a caller's future contains them more than once.
    let call = session.client().observer().call(what, Box::pin(call));
    match IdleTimer::new().wait(session, call).await? {
        Ok(opened) => Ok(opened),
        Err(status) => Err(session.failure(what, &status).await),
    }
}

/// Detects a dead Spark. Each time that a stream was silent for `idle_limit`, another call checks whether Spark still
/// answers. A server that sends no progress reports, or takes long to plan a query, is silent but alive.
#[derive(Debug)]
struct IdleTimer {
    since: Instant,
    idle_limits: usize,
}

impl IdleTimer {
    fn new() -> Self {
        Self {
            since: Instant::now(),
            idle_limits: 0,
        }
    }

    /// Waits for the future `wait`, as long as Spark answers other calls. If this call is cancelled, the elapsed time
    /// carries over to the next call.
    async fn wait<T>(
        &mut self,
        session: &SparkSession,
        wait: impl Future<Output = T>,
    ) -> Result<T, SparkError> {
        let limit = session.client().options().idle_limit;
        let mut wait = pin!(wait);
        while self.idle_limits <= MAX_IDLE_LIMITS {
            if let Ok(done) = timeout_at(self.since + limit, &mut wait).await {
                *self = Self::new();
                return Ok(done);
            }
            session.keep_alive().await?;
            self.idle_limits += 1;
            self.since = Instant::now();
        }
        let place = session.client().at_server("response stream");
        Err(SparkError::unreachable(&format!(
            "{place}: no data arrives, although Spark answers other calls"
        )))
    }
}

/// Whether this response completes the result. Two kinds of responses do:
/// - a response with metrics, because Spark sends the metrics after the last row
/// - a response with a schema without columns, as for an INSERT, because no rows follow
fn is_whole(response: &ExecutePlanResponse) -> bool {
    /// An encoded `DataType`: a struct without fields.
    const NO_COLUMNS: &[u8] = &[0xAA, 0x01, 0x00];
    response.metrics.is_some() || response.schema == NO_COLUMNS
}

/// Converts a message from Spark to one or two responses. The error says what is wrong with the message.
fn bodies(response: ExecutePlanResponse) -> Result<(Response, Option<Response>), &'static str> {
    let response_id = response.response_id;
    let with = |body| Response {
        response_id: response_id.clone(),
        body,
    };
    let schema =
        (!response.schema.is_empty()).then_some(Body::Result(ResultPart::Schema(response.schema)));
    let other = match response.response_type {
        None => None,
        Some(ResponseType::ArrowBatch(batch)) => Some(Body::Result(rows(batch)?)),
        Some(ResponseType::ExecutionProgress(progress)) => Some(tasks(&progress)),
        Some(ResponseType::ResultComplete(_)) => Some(Body::Result(ResultPart::Complete)),
        Some(
            ResponseType::SqlCommandResult(_)
            | ResponseType::WriteStreamOperationStartResult(_)
            | ResponseType::StreamingQueryCommandResult(_),
        ) => Some(Body::Other),
    };
    Ok(match (schema, other) {
        (Some(schema), other) => (with(schema), other.map(with)),
        (None, other) => (with(other.unwrap_or(Body::Other)), None),
    })
}

fn rows(batch: ArrowBatch) -> Result<ResultPart, &'static str> {
    let start_offset = batch.start_offset.map(u64::try_from).transpose();
    let (Ok(rows), Ok(start_offset)) = (u64::try_from(batch.row_count), start_offset) else {
        return Err("with a negative number of rows");
    };
    let data = batch.data;
    let chunks = batch.num_chunks_in_batch.unwrap_or(1);
    if chunks <= 1 {
        return Ok(ResultPart::Batch {
            rows,
            start_offset,
            data,
        });
    }
    let index = batch.chunk_index.filter(|index| *index < chunks);
    let index = index.and_then(|index| u64::try_from(index).ok());
    Ok(ResultPart::Chunk {
        rows,
        start_offset,
        index: index.ok_or("with a batch chunk whose index is not valid")?,
        last: batch.chunk_index == Some(chunks - 1),
        data,
    })
}

fn tasks(progress: &ExecutionProgress) -> Body {
    let sum = |tasks: fn(&_) -> i64| {
        progress
            .stages
            .iter()
            .map(tasks)
            .map(|n| u64::try_from(n).unwrap_or(0))
            .sum()
    };
    Body::Progress {
        completed_tasks: sum(|stage| stage.num_completed_tasks),
        total_tasks: sum(|stage| stage.num_tasks),
    }
}

#[cfg(test)]
#[path = "stream_tests.rs"]
mod tests;
