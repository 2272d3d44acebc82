//! Watches a running operation that a Spark Connect client, and not Libra, has sent to Spark.
//!
//! Normally, the node that the client is connected to commits the end of the statement. The watcher handles the
//! other cases: a client that reads slowly or not at all must not keep the slot, a streaming query continues
//! without its client, and a stop request must take effect even if no client is connected.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{
    Finish, StatementError, StatementRecord, StatementState, StreamingQuery, UpdateOperation,
    Written, command,
};
use libra_proto::types::{Epoch, ErrorClass};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::lease::{Fence, Owner};
use crate::ports::{Proposed, ResultPart};
use crate::spark::{
    Body, EndQuestions, OperationState, SparkError, SparkErrorKind, SparkSession, StreamState,
};

use super::effect::{end_of_cancelled, end_of_failed, parts_of_failed};
use super::machine::{Intents, Limits};
use super::orphans::{Cleaned, end_operation};
use super::runner::{Outcome, Ports};

/// Interval between status requests to Spark.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between status requests to Spark while the client is connected to no node. It is shorter, because
/// the statement's slot may soon be free.
const LOST_CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// While a client is lost, the watcher reads at most this many bytes of its result. Without the plug-in, Spark keeps
/// only the last 10 MB that it has sent (`observerRetryBufferSize`), and a client that comes back needs all of them.
/// Spark sends up to two batches of 2.8 MB and a flow-control window of 2 MiB beyond this limit.
const MAX_READ_BYTES: usize = 1 << 20;
/// Pause between two interrupts.
const INTERRUPT_PAUSE: Duration = Duration::from_millis(250);
/// If Spark does not report the end of an interrupted operation within this time, the watcher ends the operation
/// itself.
const STOP_WITHIN: Duration = Duration::from_secs(3);

/// A streaming query has ended if its server has refused connections for this long.
const MIN_REFUSAL: Duration = Duration::from_millis(1_500);

/// The watcher of one statement.
pub(crate) struct Watcher {
    pub(crate) ports: Ports,
    pub(crate) spark: SparkSession,
    pub(crate) epoch: Epoch,
    pub(crate) fence: Fence,
    pub(crate) intents: watch::Receiver<Intents>,
    pub(crate) statement: Arc<StatementRecord>,
}

/// Result of the last check of the operation.
#[derive(Default)]
struct LastCheck {
    had_ended: bool,
    /// Whether the watcher has read the result, because the client is lost.
    has_read: bool,
    /// Since when the Spark server refuses connections.
    refused_since: Option<Instant>,
}

impl Watcher {
    /// Watches until the statement has ended. The session actor ends this task when another node has committed
    /// the end.
    pub(crate) async fn run(mut self) -> Outcome {
        let (mut last_check, mut stops_since) = (LastCheck::default(), None);
        loop {
            if stops_since.is_some() {
                sleep(INTERRUPT_PAUSE).await;
            } else if !self.must_stop() {
                let mut intents = self.intents.clone();
                let pause = if self.has_lost_client() || last_check.refused_since.is_some() {
                    LOST_CLIENT_CHECK_INTERVAL
                } else {
                    CHECK_INTERVAL
                };
                tokio::select! {
                    () = sleep(pause) => {}
                    Ok(_) = intents.wait_for(|now| now.any()) => {}
                }
            }
            if self.fence.pass().await == Owner::Another {
                return Outcome::NotOurs;
            }
            let end = if self.must_stop() || stops_since.is_some() {
                let since = stops_since.get_or_insert_with(Instant::now);
                self.stop(since).await
            } else {
                self.check(&mut last_check).await
            };
            match self.or_end_of_server(end, &mut last_check) {
                Ok(Some(end)) => {
                    let (state, error) = with_lost_client(end, &self.current_record());
                    if let Some(outcome) = self.finish(state, error).await {
                        return outcome;
                    }
                }
                Ok(None) => {}
                Err(error) => match error.kind {
                    SparkErrorKind::SessionChanged
                    | SparkErrorKind::SessionNotFound
                    | SparkErrorKind::SessionClosed => {
                        return Outcome::SessionLost {
                            reason: error.error.message,
                            never_sent: false,
                        };
                    }
                    _ => tracing::debug!(job = self.statement.job, %error, "cannot ask Spark"),
                },
            }
        }
    }

    /// Ends a streaming query whose server refuses connections. The session may wait long for another server, but the
    /// query has ended with the process.
    fn or_end_of_server(
        &self,
        answer: Result<Option<End>, SparkError>,
        last: &mut LastCheck,
    ) -> Result<Option<End>, SparkError> {
        let forwarded = self.statement.forwarded.as_ref();
        let is_refused = matches!(&answer, Err(error) if error.kind == SparkErrorKind::Refused);
        if !is_refused || !forwarded.is_some_and(|it| it.starts_stream) {
            last.refused_since = None;
            return answer;
        }
        let since = last.refused_since.get_or_insert_with(Instant::now);
        if since.elapsed() < MIN_REFUSAL {
            return answer;
        }
        let error = ErrorClass::OutcomeUnknown.error(format!(
            "the Spark server at {} has stopped, which ended the streaming query. Batches that were already committed \
             are kept",
            self.statement.server
        ));
        Ok(Some((StatementState::Failed, Some(error))))
    }

    fn must_stop(&mut self) -> bool {
        self.intents.borrow_and_update().any()
    }

    /// The statement as the registry has it now.
    fn current_record(&self) -> Arc<StatementRecord> {
        let session = self.statement.session_id.parse().ok();
        let view = session.and_then(|id| self.ports.registry.session(&id));
        let mut running = view.into_iter().flat_map(|view| view.running);
        let found = running.find(|it| it.job == self.statement.job);
        found.unwrap_or_else(|| Arc::clone(&self.statement))
    }

    /// Whether the client may come back, but is not connected to any node now.
    fn has_lost_client(&self) -> bool {
        let record = self.current_record();
        let forwarded = record.forwarded.as_ref();
        forwarded.is_some_and(|forwarded| forwarded.left_at_ms != 0)
    }

    /// Reads the result of an operation whose client is lost, to find out how the operation has ended. `None` if
    /// this is still unknown after [`MAX_READ_BYTES`]. The watcher reads no more, because a client that comes
    /// back would miss data.
    async fn read_end(&self) -> Option<End> {
        let operation = &self.statement.operation_id;
        let mut responses = self.spark.reattach(operation, None).await.ok()?;
        let mut bytes = 0;
        loop {
            match responses.next().await {
                Ok(Some(response)) => match response.body {
                    Body::Result(ResultPart::Complete) => {
                        return Some((StatementState::Succeeded, None));
                    }
                    Body::Result(
                        ResultPart::Batch { data, .. } | ResultPart::Chunk { data, .. },
                    ) => bytes += data.len(),
                    Body::Result(ResultPart::Schema(_)) | Body::Progress { .. } | Body::Other => {}
                },
                Err(error) if error.is_of_statement() => {
                    return Some((StatementState::Failed, Some(*error.error)));
                }
                Ok(None) | Err(_) => return None,
            }
            if bytes > MAX_READ_BYTES {
                return None;
            }
        }
    }

    /// Interrupts the operation. `since` is the time of the first interrupt. If [`STOP_WITHIN`] has passed since
    /// then, also makes sure that the operation does not run. Returns how the statement ends; `None` = the
    /// operation has not ended yet.
    async fn stop(&self, since: &mut Instant) -> Result<Option<End>, SparkError> {
        let operation = &self.statement.operation_id;
        if let Some(query) = self.streaming_query().await {
            self.spark.stop_stream(&query).await?;
            let state = self.spark.stream_state(&query).await?;
            let has_ended = state != StreamState::Running;
            return Ok(has_ended.then_some((StatementState::Cancelled, None)));
        }
        // The status `Succeeded` could be that of a poison: a harmless query that takes the operation's id. This
        // watcher sends a poison only after `STOP_WITHIN`. An earlier watcher can have sent one only if the statement
        // was cancelled or timed out before this watcher started.
        let first = &self.statement;
        let is_unpoisoned = since.elapsed() < STOP_WITHIN
            && first.cancel_requested_at_ms == 0
            && first.timed_out_at_ms == 0;
        self.spark.interrupt(operation, false).await?;
        let write = self.spark.stopped_write(operation).await;
        if matches!(write, Ok(Some(Some(it))) if it.is_ending) {
            // To release the operation now would interrupt its commit.
            *since = Instant::now();
        }
        let state = self.spark.status(operation).await?;
        if state == Some(OperationState::Succeeded) && is_unpoisoned {
            return Ok(Some((StatementState::Succeeded, None)));
        }
        if state == Some(OperationState::Cancelled) {
            return Ok(Some(
                end_of_cancelled(&self.spark, &self.statement, None).await,
            ));
        }
        if since.elapsed() < STOP_WITHIN {
            return Ok(None);
        }
        if end_operation(&self.spark, operation).await != Cleaned::Done {
            return Ok(None);
        }
        if state == Some(OperationState::Unknown)
            && let Some(end) =
                end_of_forgotten_write(&self.current_record(), self.ports.clock.now_ms())
        {
            return Ok(Some(end));
        }
        if state == Some(OperationState::Terminating) {
            // The operation may have ended before the stop was requested. Spark reports this only after the
            // operation is released.
            let released = self.spark.status(operation).await?;
            let released = released.filter(|it| *it != OperationState::Cancelled);
            if let Some(end) = released.and_then(end_of) {
                return Ok(Some(end));
            }
        }
        Ok(Some(
            end_of_cancelled(&self.spark, &self.statement, None).await,
        ))
    }

    /// The streaming query that the operation has started. If the client was lost before it received the
    /// response, Spark still has the response.
    async fn streaming_query(&self) -> Option<StreamingQuery> {
        let forwarded = self.current_record().forwarded.clone()?;
        if !forwarded.starts_stream || forwarded.streaming_query.is_some() {
            return forwarded.streaming_query;
        }
        let started = self.spark.started_stream(&self.statement.operation_id);
        started.await.ok().flatten()
    }

    /// Checks whether the operation has ended. Normally returns the end only when two checks in a row have found it,
    /// so that the client's node has time to commit the end itself.
    async fn check(&self, last: &mut LastCheck) -> Result<Option<End>, SparkError> {
        let Some(forwarded) = self.current_record().forwarded.clone() else {
            return Ok(None);
        };
        if let Some(query) = &forwarded.streaming_query {
            return Ok(end_of_stream(self.spark.stream_state(query).await?));
        }
        let has_left = forwarded.left_at_ms != 0;
        let state = self.spark.status(&self.statement.operation_id).await?;
        let end = match state {
            // The operation is not released yet: its client may come back and read the result.
            Some(OperationState::Terminating) => {
                if forwarded.starts_stream {
                    if has_left {
                        self.record(false, self.streaming_query().await).await;
                    }
                    return Ok(None);
                }
                // Read the result only once each time that the client is lost, because Spark has to send the
                // whole result.
                let is_read = std::mem::replace(&mut last.has_read, has_left);
                if has_left
                    && !is_read
                    && let Some(end) = self.read_end().await
                {
                    return Ok(Some(end));
                }
                if !forwarded.is_finished {
                    self.record(true, None).await;
                }
                None
            }
            Some(OperationState::Unknown) if has_left => {
                end_of_unknown_operation(&self.current_record(), self.ports.clock.now_ms())
            }
            Some(OperationState::Cancelled) => {
                Some(end_of_cancelled(&self.spark, &self.statement, None).await)
            }
            state => state.and_then(end_of),
        };
        let before = std::mem::replace(&mut last.had_ended, end.is_some());
        Ok(end.filter(|_| before))
    }

    /// Records in the registry that the operation no longer needs a slot, or which streaming query it has
    /// started.
    async fn record(&self, is_finished: bool, streaming_query: Option<StreamingQuery>) {
        let update = command::Kind::UpdateOperation(UpdateOperation {
            job: self.statement.job,
            is_finished,
            streaming_query,
        });
        // The next check repeats an update that was not committed.
        let _ = self.ports.registry.propose(update).await;
    }

    /// Commits the end. Returns `None` if the outcome is unknown.
    async fn finish(
        &self,
        state: StatementState,
        error: Option<StatementError>,
    ) -> Option<Outcome> {
        // After a success, an operation has no tasks left.
        let parts = match state {
            StatementState::Succeeded => Vec::new(),
            _ => parts_of_failed(&self.statement, error.as_ref()),
        };
        let questions =
            EndQuestions::new(&self.statement.user, &self.statement.operation_id, parts);
        let report = self.spark.end_report(questions).await;
        let (written, error) = match error {
            Some(error) => {
                let (written, error) = end_of_failed(&report, &self.statement, error);
                (written, Some(error))
            }
            None => (Written::Unspecified, None),
        };
        let finish = Finish {
            written: written.into(),
            job: self.statement.job,
            epoch: self.epoch.0,
            state: state.into(),
            error,
            leaves_orphan: report.may_have_tasks(),
            ..Finish::default()
        };
        match self
            .ports
            .registry
            .propose(command::Kind::Finish(finish))
            .await
        {
            Proposed::Applied(_) => Some(Outcome::Ended),
            Proposed::Rejected(_) => Some(Outcome::NotOurs),
            Proposed::Unknown(_) => None,
        }
    }
}

type End = (StatementState, Option<StatementError>);

/// If a statement was stopped because its client was lost, adds this reason to its end. Such a stop is a cancellation
/// without a client address, because it comes from a node.
fn with_lost_client(end: End, statement: &StatementRecord) -> End {
    let forwarded = statement.forwarded.as_ref();
    let sender = statement.cancelled_by.as_ref();
    let is_lost = statement.cancel_requested_at_ms != 0
        && sender.is_none_or(|it| it.client.is_empty())
        && forwarded.is_some_and(|it| it.left_at_ms != 0 || !it.reattachable);
    let reason = "the client disconnected, so Libra stopped the statement";
    let error = match &end {
        (StatementState::Cancelled, _) if is_lost => ErrorClass::Interrupted.error(reason),
        (_, Some(error)) if is_lost && error.error_class == ErrorClass::OutcomeUnknown.name() => {
            ErrorClass::OutcomeUnknown.error(format!("{reason}. It may already have written data"))
        }
        _ => return end,
    };
    (StatementState::Failed, Some(error))
}

/// The end of a statement whose client is lost, and whose operation Spark does not know.
fn end_of_unknown_operation(statement: &StatementRecord, now_ms: u64) -> Option<End> {
    // After this error the client may send the operation again.
    let never_ran = ErrorClass::ClientLost
        .error("the client disconnected before Spark received the operation: it never ran");
    let reattachable = statement.forwarded.as_ref()?.reattachable;
    end_of_forgotten_write(statement, now_ms)
        .or(reattachable.then_some((StatementState::Failed, Some(never_ran))))
}

/// The end of a write that Spark does not know, if Spark may have run and forgotten it. That happens, for example,
/// while all coordinators are down.
fn end_of_forgotten_write(statement: &StatementRecord, now_ms: u64) -> Option<End> {
    let age_ms = now_ms.saturating_sub(statement.started_at_ms);
    let may_be_forgotten =
        statement.forwarded.as_ref()?.is_finished || age_ms >= Limits::default().resend_within_ms;
    let error = ErrorClass::OutcomeUnknown
        .error("the operation may have run, but Spark has no record of its outcome");
    (may_be_forgotten && statement.can_write()).then_some((StatementState::Failed, Some(error)))
}

/// The end of a statement whose streaming query is in this state; `None` while the query runs.
fn end_of_stream(state: StreamState) -> Option<End> {
    match state {
        StreamState::Running => None,
        StreamState::Ended => Some((StatementState::Succeeded, None)),
        StreamState::Failed(error) => Some((StatementState::Failed, Some(error))),
    }
}

/// The end of a statement whose operation is in this state; `None` if the operation runs or is unknown.
fn end_of(state: OperationState) -> Option<End> {
    match state {
        OperationState::Succeeded => Some((StatementState::Succeeded, None)),
        OperationState::Cancelled => Some((StatementState::Cancelled, None)),
        OperationState::Failed => {
            let message =
                "the operation failed in Spark; no details, as the client did not fetch them";
            Some((
                StatementState::Failed,
                Some(ErrorClass::ResultLost.error(message)),
            ))
        }
        OperationState::Unspecified
        | OperationState::Unknown
        | OperationState::Running
        | OperationState::Terminating => None,
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::Forwarded;

    use super::*;

    #[test]
    fn a_write_that_spark_may_have_forgotten_has_an_unknown_outcome() {
        let (minute, hour) = (60_000, 3_600_000);
        for (code, is_finished, age_ms, expected) in [
            ("DROP TABLE t", false, minute, ErrorClass::ClientLost),
            ("DROP TABLE t", true, minute, ErrorClass::OutcomeUnknown),
            ("DROP TABLE t", false, hour, ErrorClass::OutcomeUnknown),
            ("SELECT 1", true, hour, ErrorClass::ClientLost),
        ] {
            let forwarded = Forwarded {
                is_finished,
                reattachable: true,
                only_reads: code.starts_with("SELECT"),
                ..Forwarded::default()
            };
            let statement = StatementRecord {
                code: code.to_owned(),
                forwarded: Some(forwarded.into()),
                ..StatementRecord::default()
            };
            let (_, error) = end_of_unknown_operation(&statement, age_ms).unwrap();
            assert_eq!(
                error.unwrap().error_class,
                expected.name(),
                "{code} after {age_ms} ms"
            );
        }
    }
}
