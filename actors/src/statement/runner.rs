//! Performs the actions of the [`Machine`] on Spark, the result store and the registry.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::parameters::with_parameters;
use libra_proto::registry::{GuardedWrite, StatementRecord, StatementSource, Written};
use libra_proto::safety::{self, Safety};
use libra_proto::sql::{Effects, classify};
use libra_proto::types::{Epoch, ErrorClass, JobId, NodeId, UserName};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::Instrument as _;
use uuid::Uuid;

use crate::failpoint;
use crate::lease::{Fence, Lease, Owner};
use crate::ports::{
    AppendOutcome, ProgressReporter, RegistryPort, ReplicationOptions, ResultPart, ResultStorePort,
    ResultWriter, StoreError,
};
use crate::probes::Prober;
use crate::registry_clock::RegistryClock;
use crate::spark::{
    Body, Poisoned, Response, ResponseStream, SparkError, SparkErrorKind, SparkSession,
};

use super::effect::{Evidence, ask_spark, when_stopped};
use super::failure::{failure_of, known, not_stored};
use super::machine::{
    Action, End, Event, Failure, Intents, Limits, Machine, Now, RecoveryState, Stopped,
};
use super::spans;

/// Timeout for poisoning an operation id, see [`crate::spark::poison`].
const POISON_LIMIT: Duration = Duration::from_secs(10);
/// Pause between two attempts while another writer seems to store the result.
pub(super) const CONTESTED_PAUSE: Duration = Duration::from_millis(200);

/// The services that a runner uses.
#[derive(Clone)]
pub(crate) struct Ports {
    pub(crate) registry: Arc<dyn RegistryPort>,
    pub(crate) results: Arc<dyn ResultStorePort>,
    pub(crate) live: Arc<dyn ProgressReporter>,
    pub(crate) lease: Lease,
    pub(crate) clock: Arc<RegistryClock>,
    pub(crate) prober: Prober,
}

/// How a runner has ended.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Outcome {
    /// The end of the statement is committed and applied.
    Ended,
    /// Spark has skipped the query. If the statement runs again, it has a new operation id that was never sent.
    Skipped,
    /// The session has another owner or epoch: nothing was changed.
    NotOurs,
    /// The Spark session is gone; the statement is still `running` in the registry.
    SessionLost {
        reason: String,
        /// Whether the operation certainly never reached the lost Spark session.
        never_sent: bool,
    },
}

impl Outcome {
    /// The outcome as it is written in traces.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Ended => "ended",
            Self::Skipped => "skipped",
            Self::NotOurs => "not-ours",
            Self::SessionLost { .. } => "session-lost",
        }
    }
}

/// What has become of a statement's operation when the statement ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InSpark {
    NotSent,
    /// Spark has ended the operation. Unless it has succeeded, some of its tasks may still run.
    Ended,
    MayRun,
}

/// Removes a statement's progress when its runner ends, for whatever reason.
struct ClearProgress {
    live: Arc<dyn ProgressReporter>,
    job: JobId,
}

impl Drop for ClearProgress {
    fn drop(&mut self) {
        self.live.clear(self.job);
    }
}

/// Result of sending an operation, or of attaching to it.
type SendResult = Result<ResponseStream, SparkError>;

pub(crate) struct Runner {
    pub(crate) ports: Ports,
    pub(crate) spark: SparkSession,
    pub(crate) statement: Arc<StatementRecord>,
    pub(crate) epoch: Epoch,
    /// Checked before each action on Spark, the result or the registry.
    pub(crate) fence: Fence,
    /// Whether the statement was certainly not sent to Spark yet, because it became `running` under this session
    /// actor.
    pub(crate) fresh: bool,
    pub(crate) remembers_operations: bool,
    /// Whether the session can continue on another Spark server, with the same state.
    pub(crate) session_continues: bool,
    pub(crate) intents: watch::Receiver<Intents>,
    pub(crate) limits: Limits,
}

impl Runner {
    /// Runs the statement to its end.
    ///
    /// # Cancel safety
    /// May be dropped at any point: what is stored and committed stays, and another runner continues from there.
    pub(crate) async fn run(mut self) -> Outcome {
        let _clear = ClearProgress {
            live: Arc::clone(&self.ports.live),
            job: self.job(),
        };
        loop {
            if self.fence.pass().await == Owner::Another {
                return Outcome::NotOurs;
            }
            let outcome = tokio::select! {
                biased;
                outcome = self.attempt() => outcome,
                never = self.serve_files() => match never {},
            };
            if let Some(outcome) = outcome {
                return outcome;
            }
            self.fresh = false;
            if self.read_owner().await == Owner::Another {
                return Outcome::NotOurs;
            }
            sleep(CONTESTED_PAUSE).await;
        }
    }

    /// Opens the result for writing, and runs the statement to its end. Returns `None` if another writer stores
    /// the result, perhaps for a new owner.
    async fn attempt(&self) -> Option<Outcome> {
        let replicas = self.statement.replicas.iter();
        let replication = ReplicationOptions {
            nodes: replicas.copied().map(NodeId).collect(),
            fresh: self.fresh,
            reader_timeout: self.reader_timeout(),
            max_rows: Some(self.statement.max_rows).filter(|it| *it != 0),
            trace: spans::trace_context(&self.statement),
        };
        let results = Arc::clone(&self.ports.results);
        let opening = results.replicated_writer(self.job(), self.epoch, &replication);
        // Send the statement while the result file is still being opened, but only if the statement was certainly not
        // sent before.
        let at_once = self.fresh && !self.intents.borrow().any();
        // Boxed, because these futures are large, and this function's future would contain them more than once.
        let (mut opening, mut sending) = (opening, Box::pin(self.execute(&self.spark)));
        let mut answer = None;
        let opened = if at_once {
            tokio::select! {
                biased;
                sent = &mut sending => {
                    answer = Some(sent);
                    opening.await
                }
                opened = &mut opening => opened,
            }
        } else {
            opening.await
        };
        let opened = match opened {
            Ok(writer) if at_once && writer.stored().begun => Err(
                "its result file contains responses, although the statement was never sent"
                    .to_owned(),
            ),
            Ok(writer) => Ok(writer),
            Err(StoreError::Superseded { .. }) => return None,
            Err(error @ StoreError::Io { .. }) => {
                return Some(self.leave(error.to_string()).await);
            }
            Err(error @ (StoreError::Damaged { .. } | StoreError::Unreadable { .. })) => {
                Err(error.to_string())
            }
        };
        Some(match opened {
            Ok(mut writer) => {
                let sent = async {
                    match answer {
                        Some(sent) => sent,
                        None => sending.await,
                    }
                };
                self.drive(writer.as_mut(), at_once.then_some(sent)).await
            }
            Err(cause) => {
                let end = End::Failed(ErrorClass::ResultLost.error(cause), Written::Unknown);
                self.finish(end, None, InSpark::MayRun).await
            }
        })
    }

    /// How long the rows beyond the size limit wait for a client. The statement keeps its slot meanwhile.
    fn reader_timeout(&self) -> Option<Duration> {
        match self.statement.source() {
            _ if self.statement.max_rows != 0 => None,
            // These clients begin to read only when they hear that the rows wait.
            StatementSource::Flight | StatementSource::Thrift => Some(Duration::from_secs(60)),
            _ => Some(Duration::from_secs(5)),
        }
    }

    /// Reads the session's owner linearizably, with retries until there is an answer.
    pub(super) async fn read_owner(&self) -> Owner {
        loop {
            match self.fence.confirm().await {
                Some(owner) => return owner,
                None => sleep(CONTESTED_PAUSE).await,
            }
        }
    }

    /// What the statement can change.
    pub(super) fn effects(&self) -> Effects {
        classify(&self.statement.code)
    }

    /// The statement's write as the registry has it now, if it can continue after the loss of the server.
    pub(super) fn recoverable_write(&self) -> Option<Box<GuardedWrite>> {
        let id = self.statement.session_id.parse().ok()?;
        let running = self.ports.registry.session(&id)?.running;
        let now = running.iter().find(|it| it.job == self.statement.job)?;
        now.write
            .clone()
            .filter(|_| self.session_continues && now.is_recoverable())
    }

    pub(super) fn job(&self) -> JobId {
        JobId(self.statement.job)
    }

    /// Runs the state machine until the runner ends. If the operation was already sent, `sent` is the future that waits
    /// for Spark's answer.
    async fn drive(
        &self,
        writer: &mut dyn ResultWriter,
        mut sent: Option<impl Future<Output = SendResult>>,
    ) -> Outcome {
        let stored = writer.stored();
        let mut machine = Machine::new(
            self.limits,
            RecoveryState {
                fresh: self.fresh,
                remembers_operations: self.remembers_operations,
                seen: stored.begun,
                stored_whole: stored.complete || stored.truncated,
                only_reads: self.effects().only_reads(),
                session_continues: self.session_continues,
            },
        );
        let begun = Instant::now();
        let mut event = Event::Begin;
        let mut stop = pin!(self.stop());
        loop {
            // While `sent` is set, the machine does not know yet that the operation was sent. So the machine gets stop
            // requests only after `sent` is cleared. Otherwise, the machine would end the statement and leave the
            // operation running.
            if sent.is_none() {
                machine.set_intents(*self.intents.borrow());
            }
            let action = machine.on(event, self.now(begun));
            event = match action {
                Action::Finish { end, leaves_orphan } => {
                    let in_spark = if leaves_orphan || writer.stored().truncated {
                        InSpark::MayRun
                    } else if machine.has_sent() {
                        InSpark::Ended
                    } else {
                        InSpark::NotSent
                    };
                    return self.finish(end, Some(writer), in_spark).await;
                }
                Action::SessionLost { reason, never_sent } => {
                    return Outcome::SessionLost { reason, never_sent };
                }
                Action::Leave { cause } => return self.leave(cause).await,
                Action::ReportSkip => return Box::pin(self.report_skip()).await,
                Action::Stop => return Outcome::NotOurs,
                other => {
                    // An interrupt would also stop the poison, which runs with the same operation id.
                    let may_stop = other != Action::Poison;
                    let sent = sent.take();
                    let step = Box::pin(async {
                        match sent {
                            Some(sent) => self.read(sent, writer, &mut machine, begun).await,
                            None => self.perform(other, writer, &mut machine, begun).await,
                        }
                    });
                    tokio::select! {
                        event = step => event,
                        event = &mut stop, if may_stop => event,
                    }
                }
            };
        }
    }

    fn now(&self, begun: Instant) -> Now {
        let monotonic_ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        let now_ms = self.ports.clock.now_ms();
        let running_for_ms = now_ms.saturating_sub(self.statement.started_at_ms);
        Now {
            monotonic_ms,
            running_for_ms,
        }
    }

    async fn perform(
        &self,
        action: Action,
        writer: &mut dyn ResultWriter,
        machine: &mut Machine,
        begun: Instant,
    ) -> Event {
        if calls_spark(&action) && self.fence.pass().await == Owner::Another {
            return Event::Owner(false);
        }
        let operation = &self.statement.operation_id;
        match action {
            Action::Execute => {
                self.read(self.execute(&self.spark), writer, machine, begun)
                    .await
            }
            Action::ExecuteIfMissing => {
                let spark = self.spark.clone().with_distinct_plans();
                self.read(self.execute(&spark), writer, machine, begun)
                    .await
            }
            Action::Reattach => {
                let last = writer.stored().last_response_id.clone();
                let attached = self.spark.reattach(operation, last.as_deref());
                let span = spans::reattach(&self.statement);
                let attached = attached.instrument(span);
                self.read(attached, writer, machine, begun).await
            }
            Action::AskStatus => match self.spark.status(operation).await {
                Ok(status) => Event::Status(known(status, self.effects())),
                Err(error) => Event::Failed(failure_of(error, Stopped::Unclear)),
            },
            Action::Poison => match timeout(POISON_LIMIT, self.spark.poison(operation)).await {
                Ok(Ok(Poisoned::InTime)) => Event::Poisoned,
                Ok(Ok(Poisoned::Arrived)) => Event::Arrived,
                Ok(Err(error)) => Event::Failed(failure_of(error, Stopped::BeforeAnyEffect)),
                Err(_) => Event::StopUnanswered,
            },
            Action::ConfirmEpoch => match self.fence.confirm().await {
                Some(owner) => Event::Owner(owner == Owner::This),
                None => Event::OwnerUnknown,
            },
            Action::Wait { ms, reconnecting } => {
                self.ports.live.reconnecting(self.job(), reconnecting);
                self.wait(Duration::from_millis(ms), machine).await;
                Event::Waited
            }
            Action::Read
            | Action::Finish { .. }
            | Action::SessionLost { .. }
            | Action::ReportSkip
            | Action::Leave { .. }
            | Action::Stop => Event::Waited,
        }
    }

    /// Sends the statement to Spark, with the operation id that is committed in the registry.
    ///
    /// Tests can switch the use of this id off ([`Safety::OperationIdFirst`]): then the statement is sent with a new
    /// random id.
    async fn execute(&self, spark: &SparkSession) -> SendResult {
        failpoint::hit("committed-not-sent");
        let statement = &self.statement;
        let random_id =
            safety::is_off(Safety::OperationIdFirst).then(|| Uuid::new_v4().to_string());
        let operation = random_id.as_ref().unwrap_or(&statement.operation_id);
        let (user, pool) = (&statement.user, &statement.pool);
        // For an anonymous user, no name is sent. Then `current_user()` returns the user that Spark itself runs
        // as.
        let user = if *user == UserName::anonymous().as_str() {
            ""
        } else {
            user
        };
        let mut access = statement.access.as_deref().cloned().unwrap_or_default();
        access.runs_again = statement.has_run_again;
        access.is_limited_to_small_work = statement.is_limited_to_small_work();
        access.scan_limits = self.ports.registry.scan_limits(statement);
        let parameters = serde_json::from_str(&statement.parameters).unwrap_or_default();
        // An error is not expected here, because the parameters were checked when the statement was accepted.
        let sql = with_parameters(statement.code.clone(), &parameters)
            .map_err(|mistake| SparkError::rejected(&mistake.allowed))?;
        let cache = self.ports.registry.cache_request(statement);
        let ids = (Some(self.job()), operation.as_str());
        let sent = spark
            .execute_as(user, &access, ids, sql, pool, cache.as_ref())
            .instrument(spans::execute(statement))
            .await;
        failpoint::hit("sent-not-answered");
        sent
    }

    /// Waits for `time`, or until another request to stop the statement is committed.
    async fn wait(&self, time: Duration, machine: &Machine) {
        let known = machine.intents();
        let mut intents = self.intents.clone();
        let new_intent = async {
            // An error means that the session actor has stopped. Then this runner is aborted, too.
            while intents.wait_for(|now| *now != known).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        let _ = timeout(time, new_intent).await;
    }

    async fn read(
        &self,
        sent: impl Future<Output = SendResult>,
        writer: &mut dyn ResultWriter,
        machine: &mut Machine,
        begun: Instant,
    ) -> Event {
        let mut answered = writer.stored().begun;
        let mut stream = match sent.await {
            Ok(stream) => stream,
            Err(error) => return Event::Failed(self.failure(error, answered).await),
        };
        let mut attached = false;
        loop {
            let response = match stream.next().await {
                Ok(Some(response)) => response,
                Ok(None) => return Event::StreamEnded,
                Err(error) => {
                    return Event::Failed(self.failure(error, answered).await);
                }
            };
            if !attached {
                attached = true;
                let _ = machine.on(Event::Attached, self.now(begun));
                self.ports.live.reconnecting(self.job(), false);
            }
            machine.progressed();
            if self.is_skip(&response) {
                // Spark logs an error if an operation is released before its end.
                while let Ok(Some(_)) = stream.next().await {}
                return Event::Skipped;
            }
            answered |= matches!(
                response.body,
                Body::Result(ResultPart::Schema(_) | ResultPart::Batch { .. })
            );
            // A query that was accepted only as a cache hit stops at its schema, before Spark starts its tasks.
            if answered && let Some(error) = self.statement.cache_miss_error() {
                return Event::CacheMiss(error);
            }
            if let Some(event) = self.store(response, writer).await {
                return event;
            }
        }
    }

    /// Converts Spark's error for this operation. `answered` is true if Spark has already sent a part of the
    /// operation's result.
    async fn failure(&self, error: SparkError, answered: bool) -> Failure {
        let stopping = self.intents.borrow().any();
        let refused = error.kind == SparkErrorKind::Rejected;
        let is_unexplained = matches!(
            error.kind,
            SparkErrorKind::JavaError | SparkErrorKind::Unexplained
        );
        // A JVM that shuts down fails its jobs before it closes its port. Treat that as a lost server, not a failed
        // write.
        if (refused || is_unexplained || error.is_of_statement() || error.is_cancel())
            && !error.is_out_of_memory()
            && self.recoverable_write().is_some()
            && self.spark.has_context().await != Ok(true)
        {
            return Failure::Unreachable(error.error.message);
        }
        if (refused || is_unexplained) && self.spark.has_context().await == Ok(false) {
            return Failure::ContextStopped { refused };
        }
        if error.kind == SparkErrorKind::JobCancelled && !stopping {
            // The job was cancelled in Spark, not by Libra.
            return Failure::Statement(*error.error);
        }
        let has_failed_job = error.kind == SparkErrorKind::JobCancelled;
        let (effects, known) = (
            self.effects(),
            Evidence {
                answered,
                has_failed_job,
            },
        );
        let stopped = if error.is_cancel() {
            ask_spark(effects, &self.spark, &self.statement.operation_id, known).await
        } else {
            when_stopped(effects, known)
        };
        failure_of(error, stopped)
    }

    /// Stores one response. Returns an event if the runner must stop reading responses.
    async fn store(&self, response: Response, writer: &mut dyn ResultWriter) -> Option<Event> {
        let part = match response.body {
            Body::Result(part) => part,
            Body::Progress {
                completed_tasks,
                total_tasks,
            } => {
                self.ports
                    .live
                    .progress(self.job(), completed_tasks, total_tasks);
                return None;
            }
            Body::Other => return None,
        };
        let complete = matches!(part, ResultPart::Complete);
        failpoint::hit("streaming");
        // During this wait, the stream stays open but is not read. So Spark waits too, unless another client
        // attaches.
        if self.fence.pass().await == Owner::Another {
            return Some(Event::Owner(false));
        }
        let passes_rest = writer.stored().truncated;
        let appended = tokio::select! {
            biased;
            appended = writer.append(&response.response_id, part) => appended,
            // The client may read nothing for a long time. Do not wait for the client once the statement is being
            // stopped.
            () = self.until_stopping(), if passes_rest => {
                return complete.then_some(Event::Complete);
            }
        };
        if let Ok(AppendOutcome::PassedToReader) = appended {
            self.ports.live.waits_for_reader(self.job());
        }
        if !passes_rest
            && matches!(
                appended,
                Ok(AppendOutcome::PassedToReader | AppendOutcome::Truncated)
            )
        {
            Box::pin(self.report_too_large()).await;
        }
        let cut = match appended {
            Ok(AppendOutcome::ReaderBusy) => return Some(Event::StreamEnded),
            Ok(AppendOutcome::Stored | AppendOutcome::PassedToReader) if !complete => return None,
            Ok(appended) => appended == AppendOutcome::Truncated,
            Err(error) => return Some(Event::Failed(not_stored(&error))),
        };
        match writer.sync().await {
            Ok(()) if cut => Some(Event::Cut),
            Ok(()) => Some(Event::Complete),
            Err(error) => Some(Event::Failed(not_stored(&error))),
        }
    }
}

/// Whether the action calls Spark.
fn calls_spark(action: &Action) -> bool {
    matches!(
        action,
        Action::Execute
            | Action::ExecuteIfMissing
            | Action::Reattach
            | Action::AskStatus
            | Action::Poison
    )
}
