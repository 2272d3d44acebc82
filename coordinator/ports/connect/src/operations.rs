//! The operations whose clients are connected to this node: their open response streams, and the plans that wait for a
//! slot.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use libra_actors::ports::ProgressReporter as _;
use libra_actors::probes::Prober;
use libra_actors::spark::{OperationState, SparkError, unknown_changes};
use libra_actors::statement::{end_of_cancelled, end_of_failed, parts_of_failed};
use libra_proto::registry::{StatementError, StatementRecord, StatementState, Written};
use libra_proto::types::{ErrorClass, JobId, SessionId};
use libra_storage::live::LiveStatuses;
use parking_lot::Mutex;
use tokio::time::{interval, sleep};
use tonic::Status;

use super::error_details::ErrorDetails;
use super::lost_writes::is_attempt_lost;
use super::queries::Queries;
use super::status;
use super::upstreams::Upstream;
use super::watched::{HoldBack, Listener, StreamEvent};
use crate::Services;

/// A client that does not reattach within this time after its stream ended counts as disconnected.
const REATTACH_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of times that Spark is asked whether an operation has ended. An operation can end a moment after its
/// last response.
const MAX_STATUS_CHECKS: usize = 10;
const STATUS_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Interval of [`Operations::sync_with_registry`].
const REGISTRY_SYNC_INTERVAL: Duration = Duration::from_secs(3);

/// All operations of this node.
pub(super) struct Operations {
    services: Services,
    live: LiveStatuses,
    connected: Mutex<HashMap<JobId, ConnectedOperation>>,
    pub(super) queries: Queries,
    pub(super) prober: Prober,
    pub(super) error_details: ErrorDetails,
    /// Number of [`SentBeforeCommit`] permits in use.
    sent_before_commit: AtomicUsize,
    /// For each operation, the last release request that was not forwarded to Spark yet.
    pub(super) releases: Mutex<HashMap<OperationId, Bytes>>,
}

/// The session of an operation, and the operation's id in this session.
pub(super) type OperationId = (SessionId, String);

/// Permit to send a query to Spark before its statement is committed. Dropped after the commit.
pub(super) struct SentBeforeCommit(Arc<Operations>);

impl Drop for SentBeforeCommit {
    fn drop(&mut self) {
        self.0.sent_before_commit.fetch_sub(1, Ordering::Relaxed);
    }
}

/// An operation whose client is connected to this node, or was until a moment ago.
#[derive(Default)]
struct ConnectedOperation {
    /// Number of open response streams.
    streams: usize,
    /// Number of streams that were opened so far. If this number has grown, the client has reattached.
    generation: u64,
    /// The ExecutePlan request, until it is sent to Spark.
    plan: Option<Plan>,
    /// The Spark session whose ids are in `plan`.
    plan_session_id: String,
    /// The upstream of the last stream.
    upstream: Option<Arc<Upstream>>,
}

/// An ExecutePlan request, in parts.
pub(super) type Plan = Vec<Bytes>;

impl Operations {
    pub(super) fn new(services: Services, live: LiveStatuses) -> Self {
        Self {
            prober: services.operations.new_prober(),
            services,
            live,
            connected: Mutex::default(),
            queries: Queries::default(),
            error_details: ErrorDetails::default(),
            sent_before_commit: AtomicUsize::new(0),
            releases: Mutex::default(),
        }
    }

    /// Returns a permit to send a query to Spark before its statement is committed. `is_allowed` gets the number of
    /// other permits in use. Returns `None` if `is_allowed` returns false.
    pub(super) fn send_before_commit(
        self: &Arc<Self>,
        is_allowed: impl FnOnce(usize) -> bool,
    ) -> Option<SentBeforeCommit> {
        let others = self.sent_before_commit.fetch_add(1, Ordering::Relaxed);
        let permit = SentBeforeCommit(self.clone());
        is_allowed(others).then_some(permit)
    }

    /// Registers a response stream for an operation. `plan` is the operation's request, if this request must still be
    /// sent to Spark.
    pub(super) fn open_stream(
        self: &Arc<Self>,
        record: &Arc<StatementRecord>,
        upstream: Arc<Upstream>,
        plan: Option<Plan>,
    ) -> OperationStream {
        let job = JobId(record.job);
        let mut all = self.connected.lock();
        let operation = all.entry(job).or_default();
        operation.streams += 1;
        operation.generation += 1;
        operation.upstream = Some(Arc::clone(&upstream));
        if plan.is_some() {
            operation.plan = plan;
            operation
                .plan_session_id
                .clone_from(&upstream.incarnation.spark_session_id);
        }
        OperationStream {
            operations: self.clone(),
            record: Arc::clone(record),
            upstream,
            has_ended: false,
        }
    }

    /// Registers another stream for an operation whose client was connected here a moment ago.
    pub(super) fn reopen_stream(
        self: &Arc<Self>,
        record: &Arc<StatementRecord>,
    ) -> Option<OperationStream> {
        let upstream = self
            .connected
            .lock()
            .get(&JobId(record.job))?
            .upstream
            .clone()?;
        Some(self.open_stream(record, upstream, None))
    }

    /// Corrects the registry's record of the clients that are connected to this node. Never returns.
    ///
    /// The registry may list a client of this node as disconnected, because the node was considered dead. The registry
    /// may also contain operations that no client knows of: the leader stored the operation, but died before it
    /// responded.
    pub(super) async fn sync_with_registry(self: Arc<Self>) {
        let mut clock = interval(REGISTRY_SYNC_INTERVAL);
        let mut missing = BTreeSet::new();
        loop {
            clock.tick().await;
            self.queries
                .retain(|job| self.services.operations.is_active(job));
            let here = |(job, operation): (&JobId, &ConnectedOperation)| {
                (operation.streams > 0).then_some(*job)
            };
            let jobs: Vec<JobId> = self.connected.lock().iter().filter_map(here).collect();
            for job in jobs {
                if self.services.operations.is_abandoned(job) {
                    self.services.operations.record_client(job, false).await;
                }
            }
            let in_registry = self.services.operations.operations_here();
            let is_missing = |job: &JobId| !self.connected.lock().contains_key(job);
            let now_missing: BTreeSet<_> = in_registry.into_iter().filter(is_missing).collect();
            // Reports only operations that were missing on this node in two checks in a row. While its client is
            // connecting, an operation can be missing in one check.
            for job in now_missing.intersection(&missing) {
                self.services.operations.record_client(*job, true).await;
            }
            missing = now_missing;
        }
    }

    /// Removes and returns the operation's plan, if this node has it and has not sent it yet.
    pub(super) fn take_plan(&self, job: JobId) -> Option<Plan> {
        self.connected.lock().get_mut(&job)?.plan.take()
    }

    /// Whether this node has the operation's plan for this upstream, and has not sent it yet. After a move, the client
    /// must send the plan again.
    pub(super) fn has_plan(&self, job: JobId, upstream: &Upstream) -> bool {
        let connected = self.connected.lock();
        connected.get(&job).is_some_and(|it| {
            it.plan.is_some() && it.plan_session_id == upstream.incarnation.spark_session_id
        })
    }

    /// Removes a response stream. If the client does not reattach, it is reported to the registry as disconnected.
    fn close_stream(
        self: &Arc<Self>,
        record: Arc<StatementRecord>,
        upstream: Arc<Upstream>,
        has_ended: bool,
    ) {
        let job = JobId(record.job);
        let mut all = self.connected.lock();
        let Some(operation) = all.get_mut(&job) else {
            return;
        };
        operation.streams = operation.streams.saturating_sub(1);
        let generation = operation.generation;
        if operation.streams > 0 {
            return;
        }
        if has_ended {
            all.remove(&job);
            return;
        }
        drop(all);
        let operations = self.clone();
        tokio::spawn(async move {
            if is_reattachable(&record) {
                sleep(REATTACH_TIMEOUT).await;
            } else {
                let has_succeeded = has_succeeded(&record, &upstream).await;
                record_changes(&record, &upstream).await;
                if has_succeeded {
                    operations.forget(job, generation);
                    return operations
                        .services
                        .operations
                        .end_operation(
                            upstream.attempt_of(&record),
                            StatementState::Succeeded,
                            None,
                            false,
                            None,
                        )
                        .await;
                }
            }
            if operations.forget(job, generation) {
                operations
                    .services
                    .operations
                    .record_client(job, true)
                    .await;
            }
        });
    }

    /// The error for the client of a write. `status` comes from Spark. `failure` is `None` after a cancellation.
    fn error_for_client(
        &self,
        status: &Status,
        failure: Option<&(Written, StatementError)>,
    ) -> Status {
        let written = failure.map_or(Written::No, |(written, _)| *written);
        match failure {
            Some((_, error)) if error.error_class == ErrorClass::OutcomeUnknown.name() => {
                status::with_written(&status::of_spark(error), written)
            }
            _ => {
                self.error_details.remember(status, written);
                status::with_written(status, written)
            }
        }
    }

    /// Removes an operation, unless its client has reattached. Returns whether it was removed.
    fn forget(&self, job: JobId, generation: u64) -> bool {
        let mut all = self.connected.lock();
        let is_same = all.get(&job).is_some_and(|it| it.generation == generation);
        if is_same {
            all.remove(&job);
        }
        is_same
    }
}

/// Records what an operation has changed in its session, if its client has not waited for the last response.
pub(super) async fn record_changes(record: &StatementRecord, upstream: &Upstream) {
    let forwarded = record.forwarded.as_ref();
    if !upstream.keeps_state || forwarded.is_some_and(|it| it.leaves_session_unchanged) {
        return;
    }
    // After an error, the next statement that changes the session reports these changes too.
    if let Ok(changes) = upstream.state_changes().await {
        upstream
            .services
            .operations
            .record_session_state(&upstream.id, changes)
            .await;
    }
}

/// Whether an operation has succeeded although its client disconnected. Some clients do not wait for the last response.
pub(super) async fn has_succeeded(record: &StatementRecord, upstream: &Upstream) -> bool {
    let spark = upstream.spark();
    for _ in 0..MAX_STATUS_CHECKS {
        match spark.status(&record.operation_id).await {
            Ok(Some(OperationState::Succeeded)) => return true,
            Ok(Some(OperationState::Terminating)) => sleep(STATUS_CHECK_INTERVAL).await,
            _ => return false,
        }
    }
    false
}

pub(super) fn is_reattachable(record: &StatementRecord) -> bool {
    let forwarded = record.forwarded.as_ref();
    forwarded.is_some_and(|forwarded| forwarded.reattachable)
}

/// Whether the operation starts a streaming query. The statement then lasts as long as this query.
pub(super) fn starts_stream(record: &StatementRecord) -> bool {
    let forwarded = record.forwarded.as_ref();
    forwarded.is_some_and(|forwarded| forwarded.starts_stream)
}

/// The response stream of an operation, from Spark to the client. Dropped when the stream ends or the client
/// disconnects.
pub(super) struct OperationStream {
    operations: Arc<Operations>,
    record: Arc<StatementRecord>,
    upstream: Arc<Upstream>,
    has_ended: bool,
}

impl OperationStream {
    pub(super) fn job(&self) -> JobId {
        JobId(self.record.job)
    }

    /// Whether the operation's statement has not ended.
    pub(super) fn is_active(&self) -> bool {
        self.operations.services.operations.is_active(self.job())
    }

    /// Starts to commit the end of the operation. Some versions of Spark cannot be asked afterwards how an operation
    /// has ended. For these versions, the client must not get the last response before the commit.
    ///
    /// Spark does not know why an operation was cancelled. So the client gets Libra's error for a limit, or for
    /// somebody's cancellation, instead of Spark's. The error of a statement that can write says what it has written.
    fn end(
        &mut self,
        state: StatementState,
        failure: Option<(Status, StatementError)>,
    ) -> Option<HoldBack> {
        let (status, error) = failure.unzip();
        // A JVM that shuts down fails its jobs before it closes its port. That is a loss, not an error of the statement.
        let may_be_lost = self.upstream.keeps_state
            && status.as_ref().is_some_and(|status| {
                let error = SparkError::of("ExecutePlan", status);
                error.is_of_stopped_context()
                    || (self.record.can_write() && !error.is_out_of_memory())
            });
        let status = status.filter(|_| self.record.can_write());
        let (tells_written, operations) = (status.is_some(), self.operations.clone());
        self.has_ended = true;
        let Operations { services, live, .. } = &*self.operations;
        live.clear(self.job());
        let (job, records, services) = (self.job(), services.operations.clone(), services.clone());
        let (record, upstream) = (Arc::clone(&self.record), Arc::clone(&self.upstream));
        let is_cancelled = state == StatementState::Cancelled;
        let forwarded = record.forwarded.as_ref();
        let only_reads = forwarded.is_some_and(|forwarded| forwarded.only_reads);
        // Such an operation can be left behind by a move, and its server may stop as soon as the operation ends.
        let has_no_changes = forwarded.is_some_and(|it| it.leaves_session_unchanged);
        let may_change_session = upstream.keeps_state && !only_reads;
        let committed = tokio::spawn(async move {
            let (attempt, id) = (upstream.attempt_of(&record), &record.operation_id);
            if may_be_lost && is_attempt_lost(&upstream, id).await {
                return Some(status::session_moves());
            }
            // The registry ignores the end of a lost attempt, so its client must not see it either.
            let is_superseded = || {
                let now = upstream
                    .statement(id)
                    .filter(|it| !it.is_query() && !upstream.has_run(it));
                let is_superseded = now.is_some_and(|it| {
                    it.has_run_again && (!it.state().has_ended() || tells_written)
                });
                if !is_superseded {
                    operations.queries.remove(job);
                }
                is_superseded
            };
            let (state, error) = if is_cancelled {
                end_of_cancelled(&upstream.spark(), &record, error.as_ref()).await
            } else {
                (state, error)
            };
            let parts = match state {
                StatementState::Succeeded => Vec::new(),
                _ => parts_of_failed(&record, error.as_ref()),
            };
            let mut report = upstream
                .end_report(&record, parts, may_change_session)
                .await;
            let changes = match report.take_changes() {
                Ok(changes) => changes,
                Err(_) if has_no_changes || state != StatementState::Succeeded => None,
                Err(lost) => {
                    let error = unknown_changes(&lost.to_string());
                    let written = record.written_if_it_can(Written::Unknown);
                    let status = status::with_written(&status::of_spark(&error), written);
                    services
                        .operations
                        .end_operation(
                            attempt,
                            StatementState::Failed,
                            Some((written, error)),
                            false,
                            None,
                        )
                        .await;
                    return Some(status);
                }
            };
            if state == StatementState::Succeeded {
                services
                    .operations
                    .end_operation(attempt, state, None, false, changes)
                    .await;
                return is_superseded().then(status::session_moves);
            }
            let failure = error.map(|error| end_of_failed(&report, &record, error));
            let status = status.map(|it| operations.error_for_client(&it, failure.as_ref()));
            let is_unknown = matches!(failure, Some((Written::Unknown, _)));
            services
                .operations
                .end_operation(attempt, state, failure, report.may_have_tasks(), changes)
                .await;
            if is_superseded() {
                return Some(status::session_moves());
            }
            // The registry may know that nothing was written, although Spark has not said so.
            if let Some(ended) = upstream
                .statement(id)
                .filter(|it| is_unknown && it.written() == Written::No)
            {
                return Some(status::ended(&ended));
            }
            if state == StatementState::Cancelled
                && tells_written
                && let Some(record) = services.operations.stopped(job).await
                && let Some(error) = status::why_stopped(&record)
            {
                return Some(status::with_written(&status::of_spark(&error), Written::No));
            }
            status
        });
        let waits_for_commit = !self.upstream.supports_operation_status
            || may_change_session
            || tells_written
            || may_be_lost;
        (is_cancelled || waits_for_commit).then(|| {
            let wait = async move {
                if waits_for_commit && let Ok(Some(error)) = committed.await {
                    return Some(error);
                }
                if !is_cancelled {
                    return None;
                }
                let error = status::why_stopped(&*records.stopped(job).await?)?;
                Some(status::of_spark(&error))
            };
            wait.boxed()
        })
    }
}

impl Listener for OperationStream {
    fn on_event(&mut self, event: StreamEvent) -> Option<HoldBack> {
        match event {
            StreamEvent::BeforeRows(response) => {
                let queries = &self.operations.queries;
                queries.record_response(self.job(), response, &self.upstream);
                None
            }
            StreamEvent::Progress(done, all) => {
                let job = self.job();
                self.operations.live.progress(job, done, all);
                None
            }
            StreamEvent::StreamStarted(_) if !starts_stream(&self.record) => None,
            StreamEvent::StreamStarted(query) => {
                // The client gets the response only after the commit, so that the registry never lacks a running
                // streaming query.
                let (services, job) = (self.operations.services.clone(), self.job());
                let recorded =
                    async move { services.operations.record_streaming_query(job, query).await };
                Some(recorded.map(|()| None).boxed())
            }
            StreamEvent::Complete | StreamEvent::Ended if starts_stream(&self.record) => {
                // The end of the response stream does not end the statement: the statement lasts as long as the
                // streaming query, which needs no client.
                let is_whole =
                    matches!(event, StreamEvent::Complete) || !is_reattachable(&self.record);
                self.has_ended |= is_whole;
                None
            }
            StreamEvent::Ended if is_reattachable(&self.record) || self.has_ended => None,
            StreamEvent::Complete | StreamEvent::Ended => self.end(StatementState::Succeeded, None),
            StreamEvent::Failed(status) => {
                let (state, error) = end_of(&status)?;
                self.end(state, error.map(|error| (status, error)))
            }
        }
    }
}

impl Drop for OperationStream {
    fn drop(&mut self) {
        let (record, upstream) = (Arc::clone(&self.record), Arc::clone(&self.upstream));
        self.operations
            .close_stream(record, upstream, self.has_ended);
    }
}

/// Returns the final state of an operation whose stream ended with `status`, and the error to store. `None` if the
/// operation may still be running.
fn end_of(status: &Status) -> Option<(StatementState, Option<StatementError>)> {
    let error = SparkError::of("ExecutePlan", status);
    let state = if error.is_of_statement() || error.is_of_stopped_context() {
        StatementState::Failed
    } else if error.is_cancel() {
        StatementState::Cancelled
    } else {
        return None;
    };
    Some((state, Some(*error.error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grpc_error_ends_a_statement_only_if_it_failed_or_was_cancelled() {
        let of = |status: Status| end_of(&status).map(|(state, _)| state);
        let canceled = status::ended(&StatementRecord::default());
        assert_eq!(of(canceled), Some(StatementState::Cancelled));
        assert_eq!(of(status::operation_not_found("a")), None);
        assert_eq!(of(status::session_changed("a")), None);
        assert_eq!(of(Status::unavailable("gone")), None);
        let failed = Status::internal("[TABLE_OR_VIEW_NOT_FOUND] no t SQLSTATE: 42P01");
        assert_eq!(of(failed), Some(StatementState::Failed));
        let stopped = Status::internal("[LIBRA_SPARK_STOPPED] The SparkContext has stopped");
        assert_eq!(of(stopped), Some(StatementState::Failed));
    }
}
