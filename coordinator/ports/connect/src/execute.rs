//! Runs the operations of Spark Connect clients. Each operation is a statement, which waits for a slot and is then
//! forwarded to Spark.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use http_body_util::BodyExt as _;
use libra_actors::spark::{
    EndPart, EndQuestions, MAX_OPERATION_START_TIME, NEEDS_STATEMENT_TRAILER, SparkError,
    SparkErrorKind, classify,
};
use libra_middleware::{Failure, named_pool, statement_tags};
use libra_proto::registry::{StatementRecord, StatementState, Written};
use libra_proto::spark::release_execute_request::Release;
use libra_proto::spark::{ReattachExecuteRequest, ReleaseExecuteRequest, ReleaseExecuteResponse};
use libra_proto::types::{ErrorClass, JobId, refusal_of_set};
use libra_service::{Caller, ClientOperation, ErrorCode, InterruptTarget, ServiceError};
use prost::Message as _;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tonic::body::Body;
use tonic::{Code, Status};

use super::call::{Call, Connect};
use super::frames::one_message;
use super::operations::{
    OperationId, OperationStream, SentBeforeCommit, has_succeeded, is_reattachable, record_changes,
    starts_stream,
};
use super::plan::{Execution, Kind};
use super::probes::probe_if_waiting;
use super::recorded::is_unknown_to_spark;
use super::request::Method;
use super::status::{self, malformed};
use super::upstreams::Upstream;
use super::watched::{
    HoldBack, Listener, StreamEvent, WatchedBody, read_to_end, reattach_response,
};
use crate::Services;

/// Longest time that one call waits for a slot. The client then continues the wait with a new call, because proxies
/// abort longer calls.
const MAX_SLOT_WAIT: Duration = Duration::from_secs(50);
/// A Spark server that does not answer within this time is slow, not gone.
const SERVER_CHECK_TIME: Duration = Duration::from_secs(5);
/// After a client has released an operation, the node waits this long for the commit of the operation's end. Then the
/// node cancels the operation.
const END_COMMIT_TIME: Duration = Duration::from_secs(1);
/// Clients release the responses that they have read. The releases of one operation are collected for this long, and
/// then forwarded to Spark as one.
const RELEASE_DELAY: Duration = Duration::from_millis(100);
/// Pause before a client asks again for a write whose commit is being looked up.
const RECOVERY_PAUSE: Duration = Duration::from_secs(1);
/// For this many milliseconds after its end, an operation can be sent to Spark again: Spark still knows the
/// operation's id, and does not run the operation twice.
const REPLAYABLE_MS: u64 = 240_000;

impl Connect {
    pub(super) async fn execute(
        &self,
        mut call: Call,
        message: Bytes,
    ) -> Result<http::Response<Body>, Failure> {
        let max = self.services.core.config().limits.code_bytes;
        let execution = Execution::read(&message, max);
        let operation_id = call.ids.operation_id.clone().unwrap_or_default();
        let is_new = call.upstream.statement(&operation_id).is_none();
        if is_new {
            self.services
                .operations
                .check_operation_id(&call.caller, &operation_id)?;
        }
        let plan = call.with_spark_user(&message, Some(&operation_id))?;
        let kind = match execution.kind {
            // The query may refer to lost session state. As a statement, it is refused with an error that names the
            // loss.
            Kind::Analysis if self.has_unreported_loss(&call) => Kind::Work,
            // The client repeats a request that has become a statement.
            Kind::Analysis | Kind::Housekeeping | Kind::Cleanup if !is_new => Kind::Work,
            kind => kind,
        };
        let mut operation = self.operation(&call, execution, operation_id)?;
        if let Some(error) = refusal_of_set(&operation.code, false) {
            operation.failed = Some(error);
            let refused = self
                .services
                .operations
                .begin_operation(&call.caller, operation)
                .await?;
            return Err(status::ended(&refused).into());
        }
        match kind {
            Kind::Waiting => return call.send(plan, None).await,
            Kind::Housekeeping | Kind::Cleanup => {
                if let Some(response) = self.send_unrecorded(&call, plan.clone()).await? {
                    return Ok(response);
                }
            }
            Kind::Analysis => {
                let _turn = call.upstream.analyses.acquire().await;
                if let Some(response) = self.send_unrecorded(&call, plan.clone()).await? {
                    let analysis = Analysis {
                        services: self.services.clone(),
                        caller: call.caller,
                        operation: Some(operation),
                        upstream: Arc::clone(&call.upstream),
                    };
                    let early_end = pending().boxed();
                    return Ok(WatchedBody::response(response, analysis, early_end, None));
                }
            }
            Kind::ResourceProfile if self.services.core.config().limits_exclusive_servers() => {
                let allowed = "a DataFrame without a resource profile; a profile could bypass spark.launch.limits";
                let error = ServiceError::invalid("resource profile", "of a DataFrame", allowed);
                return Err(error.into());
            }
            Kind::Work | Kind::ResourceProfile => {}
        }
        self.check_server(&call, &operation).await?;
        if !operation.forwarded.starts_stream && call.upstream.keeps_state {
            call.query = Some(message);
        }
        if operation.forwarded.only_reads && operation.forwarded.reattachable {
            let operations = &self.services.operations;
            let is_allowed =
                |others| operations.may_send_before_commit(&call.caller, &operation, others);
            if let Some(permit) = self.operations.send_before_commit(is_allowed) {
                return self
                    .execute_before_commit(call, operation, plan, permit)
                    .await;
            }
        }
        let (record, stream) = self.begin_operation(&call, operation, plan.clone()).await?;
        match stream {
            Some(stream) => self.run(call, &record, stream).await,
            None => self.replay(&call, &record, plan).await,
        }
    }

    /// Sends a short call that is no statement, and waits for its whole response. Returns `None` if the call needs a
    /// Spark job: the plug-in has refused the job, and the call must be sent again as a statement.
    ///
    /// A move does not wait for such a call, and Spark cancels it with the old Spark session. Then this fails, so that
    /// the call is repeated on the next server.
    pub(super) async fn send_unrecorded(
        &self,
        call: &Call,
        plan: Vec<Bytes>,
    ) -> Result<Option<http::Response<Body>>, Failure> {
        let (parts, mut body) = call.send(plan, None).await?.into_parts();
        let mut end = Status::from_header_map(&parts.headers);
        if end.is_none() {
            let whole = body.collect().await?;
            end = whole.trailers().and_then(Status::from_header_map);
            body = Body::new(whole);
        }
        let needs_statement = |end: &Status| end.metadata().contains_key(NEEDS_STATEMENT_TRAILER);
        if end.as_ref().is_some_and(needs_statement) {
            return Ok(None);
        }
        let upstream = &call.upstream;
        let is_stopped = |end: &Status| SparkError::of("", end).is_of_stopped_context();
        if upstream.keeps_state && end.as_ref().is_some_and(is_stopped) {
            return Err(status::session_moves().into());
        }
        if upstream.keeps_state && end.is_none_or(|it| it.code() != Code::Ok) {
            // Another node may have moved the session. Without a leader, this node uses what it knows.
            let _ = self.services.core.read_index(&call.caller).await;
            if !upstream.is_current() {
                return Err(status::session_moves().into());
            }
        }
        Ok(Some(http::Response::from_parts(parts, body)))
    }

    /// Fails if the operation is new and its Spark server is gone. The call then waits for the next server. If the
    /// statement were stored now, the next server could not know that it has never run.
    async fn check_server(&self, call: &Call, operation: &ClientOperation) -> Result<(), Status> {
        let (upstream, id) = (&call.upstream, &operation.operation_id);
        let servers = &self.services.core.options().servers;
        // A query can run again, so it need not wait for an answer from a server that seems to be there.
        let is_worth_asking = !operation.forwarded.only_reads
            || servers.refuses_connections(upstream.client.address().name());
        if !upstream.keeps_state || !is_worth_asking || upstream.statement(id).is_some() {
            return Ok(());
        }
        let spark = upstream.spark();
        // If an earlier attempt found no server, the current server has just started, and is slow to answer.
        let limit = if call.is_unsent {
            SERVER_CHECK_TIME
        } else {
            Duration::MAX
        };
        let Ok(Err(error)) = timeout(limit, spark.keep_alive()).await else {
            return Ok(());
        };
        match error.kind {
            SparkErrorKind::Refused | SparkErrorKind::Unreachable => {
                Err(Status::unavailable(error.to_string()))
            }
            kind if kind.is_session_lost() => Err(status::of_spark(&error.error)),
            _ => Ok(()),
        }
    }

    pub(super) fn has_unreported_loss(&self, call: &Call) -> bool {
        let session = &call.upstream.id;
        call.upstream.keeps_state
            && self
                .services
                .sessions
                .has_unreported_loss(&call.caller, session)
    }

    /// Returns the statement that is stored for the operation of a call.
    pub(super) fn operation(
        &self,
        call: &Call,
        execution: Execution,
        operation_id: String,
    ) -> Result<ClientOperation, Failure> {
        let pool = named_pool(&call.headers)?;
        Ok(ClientOperation {
            session: call.upstream.id.clone(),
            operation_id,
            pool: pool.unwrap_or_else(|| self.services.pools.default_pool(&call.caller)),
            code: execution.code,
            description: execution.description,
            forwarded: execution.forwarded,
            statement_tags: statement_tags(&call.headers),
            failed: None,
        })
    }

    /// Sends a query to Spark and commits its statement at the same time. The client gets the response when both have
    /// succeeded.
    ///
    /// If the registry makes the statement wait for a slot, or if the commit is lost, any node can send the query again
    /// later. Sending the query again is safe, because Spark runs each operation id only once.
    async fn execute_before_commit(
        &self,
        call: Call,
        operation: ClientOperation,
        plan: Vec<Bytes>,
        permit: SentBeforeCommit,
    ) -> Result<http::Response<Body>, Failure> {
        let (id, pool) = (operation.operation_id.clone(), operation.pool.clone());
        let begun = self.begin_operation(&call, operation, plan.clone());
        let begun = async {
            let begun = begun.await;
            drop(permit);
            begun
        };
        let sent = call.send(plan.clone(), Some(&pool));
        let (begun, response) = tokio::join!(begun, sent);
        let (record, stream) = match begun {
            Ok((record, Some(stream))) => (record, stream),
            // The query is not interrupted in Spark: the client will retry with the same id, and then needs the result
            // of this run.
            Err(Failure::Refused(error)) if error.is_worth_retrying() => {
                return Err(Failure::Refused(error));
            }
            refused => {
                // The registry refused the statement, or the statement had already ended: the query is stopped in
                // Spark.
                let spark = call.upstream.spark();
                tokio::spawn(async move {
                    let _ = spark.interrupt(&id, false).await;
                });
                let (record, _) = refused?;
                return self.replay(&call, &record, plan).await;
            }
        };
        if record.state() != StatementState::Running
            || (call.upstream.keeps_state && !call.upstream.has_run(&record))
        {
            return self.run(call, &record, stream).await;
        }
        self.operations.take_plan(JobId(record.job));
        Ok(self.watch(&call, response?, stream, true))
    }

    /// Commits the statement of an operation. Returns the statement and the operation's response stream. The stream is
    /// `None` if the statement has already ended. Runs in its own task: if the client disconnects meanwhile, the
    /// registry still learns that the client has left.
    pub(super) async fn begin_operation(
        &self,
        call: &Call,
        operation: ClientOperation,
        plan: Vec<Bytes>,
    ) -> Result<(Arc<StatementRecord>, Option<OperationStream>), Failure> {
        let operations = self.operations.clone();
        let (caller, upstream) = (call.caller.clone(), Arc::clone(&call.upstream));
        let query = call.query.clone();
        let (method, access) = (call.method, call.privileges.clone());
        let begun = tokio::spawn(async move {
            let record = upstream
                .services
                .operations
                .begin_operation(&caller, operation)
                .await?;
            // The id belongs to a statement that Spark does not know as an operation. The plan could run after that
            // statement has ended, or end it.
            if method == Method::ExecutePlan && is_unknown_to_spark(&record) {
                let (id, allowed) = (&record.operation_id, "a new random UUID");
                return Err(ServiceError::invalid("operation_id", id, allowed));
            }
            let is_open = !record.state().has_ended();
            if let Some(query) = query.filter(|_| is_open && is_reattachable(&record)) {
                let (job, upstream) = (JobId(record.job), Arc::clone(&upstream));
                operations.queries.keep(job, query, upstream);
            }
            let (prober, sender) = (&operations.prober, (&upstream, access));
            probe_if_waiting(prober, sender, &record, (method, &plan));
            let stream = is_open.then(|| operations.open_stream(&record, upstream, Some(plan)));
            Ok::<_, ServiceError>((record, stream))
        });
        let begun = begun
            .await
            .map_err(|error| Status::internal(error.to_string()))?;
        Ok(begun?)
    }

    /// Responds to an ExecutePlan whose operation has already ended in the registry.
    async fn replay(
        &self,
        call: &Call,
        record: &StatementRecord,
        plan: Vec<Bytes>,
    ) -> Result<http::Response<Body>, Failure> {
        if is_ended_by_libra(record) || !call.upstream.has_run(record) {
            return Err(status::ended(record).into());
        }
        let age_ms = self
            .services
            .core
            .now_ms()
            .saturating_sub(record.completed_at_ms);
        if age_ms > REPLAYABLE_MS {
            return Err(status::operation_abandoned(&record.operation_id).into());
        }
        // Spark repeats the responses, or fails because it no longer has them.
        call.send(plan, Some(&record.pool)).await
    }

    /// Waits until a statement has a slot, and returns the statement. `None` if the wait is too long for one call, so
    /// that the client must reattach.
    pub(super) async fn until_started(
        &self,
        record: &StatementRecord,
    ) -> Result<Option<Arc<StatementRecord>>, Failure> {
        let started = self.services.operations.until_started(JobId(record.job));
        let limit = if is_reattachable(record) {
            MAX_SLOT_WAIT
        } else {
            Duration::MAX
        };
        let record = tokio::select! {
            started = timeout(limit, started) => match started {
                Ok(started) => started?,
                Err(_) => return Ok(None),
            },
            () = self.services.core.drained() => {
                let error = ServiceError::new(ErrorCode::Draining, "this node is shutting down");
                return Err(error.into());
            }
        };
        if record.state().has_ended() {
            return Err(status::ended(&record).into());
        }
        Ok(Some(record))
    }

    /// Waits for a slot, then sends the operation's plan to Spark.
    pub(super) async fn run(
        &self,
        mut call: Call,
        record: &StatementRecord,
        stream: OperationStream,
    ) -> Result<http::Response<Body>, Failure> {
        let (job, reattachable) = (JobId(record.job), is_reattachable(record));
        let Some(record) = self.until_started(record).await? else {
            return Ok(reattach_response());
        };
        if call.upstream.keeps_state && !call.upstream.has_run(&record) {
            // The session has moved while the statement waited. This error makes the call find the new server.
            return Err(status::session_changed(&call.ids.session_id).into());
        }
        let Some(plan) = self.operations.take_plan(job) else {
            return Err(status::operation_not_found(&record.operation_id).into());
        };
        call.privileges.runs_again =
            record.has_run_again && (record.write.is_some() || !call.is_unsent);
        call.privileges.is_limited_to_small_work = record.is_limited_to_small_work();
        let response = call.send(plan, Some(&record.pool)).await?;
        // The call may send the query again, to another server and on another slot.
        call.privileges.is_limited_to_small_work = false;
        Ok(self.watch(&call, response, stream, reattachable))
    }

    pub(super) fn watch(
        &self,
        call: &Call,
        response: http::Response<Body>,
        stream: OperationStream,
        reattachable: bool,
    ) -> http::Response<Body> {
        let (services, access) = (self.services.clone(), call.access.clone());
        let has_submitted = access.has_submitted(stream.job());
        let early_end = async move {
            tokio::select! {
                // The client reattaches at another node.
                () = services.core.drained(), if reattachable => Status::ok(""),
                error = access.until_invalid(has_submitted) => Status::unauthenticated(error.message),
            }
        };
        let query = call.query.clone();
        let again = query.map(|query| self.execute_again(call.clone(), query));
        let response = WatchedBody::response(response, stream, early_end.boxed(), again);
        if reattachable {
            return response;
        }
        response.map(read_to_end)
    }

    pub(super) async fn reattach(
        &self,
        call: Call,
        message: Bytes,
    ) -> Result<http::Response<Body>, Failure> {
        let request = ReattachExecuteRequest::decode(message.clone()).map_err(malformed)?;
        let has_responses = request.last_response_id.is_some();
        let Some(record) = self.statement_of(&call)? else {
            if has_responses {
                return call.forward(&message).await;
            }
            // The error is delayed, because it makes the client send the operation again with the same id. The client's
            // previous node may have sent the operation to Spark just before that node died. Spark must have started
            // that operation before the same id arrives again, see `MAX_OPERATION_START_TIME`.
            sleep(MAX_OPERATION_START_TIME).await;
            return Err(status::operation_not_found(&request.operation_id).into());
        };
        let job = JobId(record.job);
        let last_response = request.last_response_id.as_deref();
        let queries = &self.operations.queries;
        if let Some(query) = call.query.clone()
            && !record.state().has_ended()
            && last_response.is_some_and(|id| queries.is_from_lost_server(job, id, &call.upstream))
        {
            // This node sends the request again, because a client that has received a response does not.
            return self.execute(call.into_execution(), query).await;
        }
        let open_stream = || {
            self.operations
                .open_stream(&record, Arc::clone(&call.upstream), None)
        };
        let is_here = self.services.operations.has_client_here(&record);
        if self.operations.has_plan(job, &call.upstream) && !record.state().has_ended() {
            let stream = open_stream();
            if !is_here {
                self.services.operations.record_client(job, false).await;
            }
            return self.run(call.into_execution(), &record, stream).await;
        }
        match record.state() {
            StatementState::Queued => Err(status::operation_not_found(&record.operation_id).into()),
            StatementState::Running if record.waits_again && has_responses => {
                if call.query.is_some() {
                    // The session has moved just now. This error makes the call find the new server.
                    return Err(status::session_changed(&call.ids.session_id).into());
                }
                if record.is_in_doubt() {
                    // The write's commit may still be found, so the client must keep waiting.
                    let _connected = open_stream();
                    sleep(RECOVERY_PAUSE).await;
                    return Ok(reattach_response());
                }
                Err(end_without_request(&call.upstream, &record).await.into())
            }
            // The Spark server was lost. The client sends the operation again.
            StatementState::Running if record.waits_again => {
                Err(status::operation_not_found(&record.operation_id).into())
            }
            StatementState::Running => {
                let stream = open_stream();
                if !has_responses {
                    let age_ms = self
                        .services
                        .core
                        .now_ms()
                        .saturating_sub(record.started_at_ms);
                    sleep(MAX_OPERATION_START_TIME.saturating_sub(Duration::from_millis(age_ms)))
                        .await;
                }
                let response = call.forward(&message).await?;
                let error = Status::from_header_map(response.headers());
                let is_unknown =
                    error.is_some_and(|it| classify(&it) == SparkErrorKind::OperationNotFound);
                if is_unknown && has_responses && record.has_run_again {
                    // The statement has got a slot on the next server, but nobody has sent it there.
                    return Err(end_without_request(&call.upstream, &record).await.into());
                }
                if !is_here {
                    let services = self.services.clone();
                    tokio::spawn(
                        async move { services.operations.record_client(job, false).await },
                    );
                }
                Ok(self.watch(&call, response, stream, true))
            }
            _ if is_ended_by_libra(&record) || !call.upstream.has_run(&record) => {
                Err(status::ended(&record).into())
            }
            _ => call.forward(&message).await,
        }
    }

    /// Releases responses of an operation in Spark. A client that releases a whole operation while it is running has
    /// given up the operation.
    pub(super) async fn release(
        &self,
        call: Call,
        message: Bytes,
    ) -> Result<http::Response<Body>, Failure> {
        let record = self.statement_of(&call)?;
        let request = ReleaseExecuteRequest::decode(message.clone()).map_err(malformed)?;
        let operation = (call.upstream.id.clone(), request.operation_id);
        if let Some(Release::ReleaseUntil(_)) = request.release {
            return Ok(self.release_soon(call, operation, message));
        }
        self.operations.releases.lock().remove(&operation);
        let is_whole = matches!(request.release, Some(Release::ReleaseAll(_)));
        // Spark refuses to release an operation that is not reattachable. Such an operation ends with its stream.
        let gives_up = |it: &Arc<StatementRecord>| {
            is_whole && is_reattachable(it) && !it.state().has_ended() && !starts_stream(it)
        };
        if let Some(record) = record.filter(gives_up) {
            let given_up = give_up(call.caller.clone(), Arc::clone(&call.upstream), record);
            if call.upstream.supports_operation_status {
                tokio::spawn(given_up);
            } else {
                given_up.await;
            }
        }
        call.forward(&message).await
    }

    /// Responds to a request that releases some responses, and forwards the request to Spark later. Clients send such a
    /// request for each response, but Spark needs only the last request. Spark needs no such request at all if the
    /// whole operation is released soon after.
    fn release_soon(
        &self,
        call: Call,
        operation: OperationId,
        message: Bytes,
    ) -> http::Response<Body> {
        let response = ReleaseExecuteResponse {
            session_id: call.ids.session_id.clone(),
            server_side_session_id: call.upstream.public_server_session_id.clone(),
            operation_id: Some(operation.1.clone()),
        };
        let earlier = self
            .operations
            .releases
            .lock()
            .insert(operation.clone(), message);
        if earlier.is_none() {
            let operations = self.operations.clone();
            tokio::spawn(async move {
                sleep(RELEASE_DELAY).await;
                let last = operations.releases.lock().remove(&operation);
                if let Some(message) = last {
                    // Ignore errors: the next release includes these responses.
                    let _ = call.forward(&message).await;
                }
            });
        }
        one_message(response.encode_to_vec())
    }

    /// The statement of the call's operation. `None` if Libra has no statement for this operation.
    ///
    /// # Errors
    /// When the caller's credential has expired, and the statement was not submitted with this credential.
    pub(super) fn statement_of(
        &self,
        call: &Call,
    ) -> Result<Option<Arc<StatementRecord>>, Failure> {
        let id = call.ids.operation_id.as_deref().unwrap_or_default();
        let record = call.upstream.statement(id);
        if !call.caller.may_continue(record.as_deref()) {
            call.access.caller()?;
        }
        Ok(record)
    }
}

/// Whether the client must get the statement's error instead of Spark's answer. True if Spark never had the operation,
/// if Libra has stopped the operation because of a limit, or if its session has lost something that it may need.
fn is_ended_by_libra(record: &StatementRecord) -> bool {
    let has_failed = record.state() == StatementState::Failed;
    let class = record
        .error
        .as_ref()
        .map(|error| error.error_class.as_str());
    let is_reset = matches!(
        class.and_then(ErrorClass::of_name),
        Some(ErrorClass::SessionReset | ErrorClass::ServerLost)
    );
    // Spark's own error would not say that the statement may have written.
    let may_have_written = record.written() == Written::Unknown;
    record.started_at_ms == 0
        || record.recovered
        || (has_failed && (record.exceeded_limit.is_some() || is_reset || may_have_written))
}

/// Ends an operation that cannot be sent again after the loss of its Spark server. Returns the error for the client.
async fn end_without_request(upstream: &Upstream, record: &StatementRecord) -> Status {
    let error = if record.is_query() {
        ErrorClass::ResultLost.error(
            "the Spark server was lost before the client received the whole result. The query has changed nothing: run \
             it again",
        )
    } else {
        ErrorClass::ServerLost.error(
            "the Spark server was lost, and nothing was written. Run the operation again. Libra cannot retry it, \
             because the client had disconnected from the coordinator that held the request",
        )
    };
    let (attempt, failure) = ((JobId(record.job), ""), Some((Written::No, error)));
    let operations = &upstream.services.operations;
    operations
        .end_operation(
            attempt,
            StatementState::Failed,
            failure,
            !record.waits_again,
            None,
        )
        .await;
    // Read the outcome back: the registry corrects it if the write has got a commit grant meanwhile.
    let ended = upstream
        .statement(&record.operation_id)
        .filter(|it| it.state().has_ended());
    ended.map_or_else(status::session_moves, |it| status::ended(&it))
}

/// Cancels an operation that its client has released, unless the operation ends within a moment. Most released
/// operations have already succeeded, and only the commit of their end is missing. A node that died may have lost this
/// commit, so Spark is asked too.
async fn give_up(caller: Caller, upstream: Arc<Upstream>, record: Arc<StatementRecord>) {
    sleep(END_COMMIT_TIME).await;
    let (services, id) = (&upstream.services, &record.operation_id);
    let now = upstream.statement(id);
    let Some(now) = now.filter(|now| !now.state().has_ended()) else {
        return;
    };
    if now.waits_again && now.has_run_again && !now.is_in_doubt() {
        // Nobody has cancelled it: the client has stopped waiting for the lost server.
        end_without_request(&upstream, &now).await;
        return;
    }
    record_changes(&record, &upstream).await;
    if has_succeeded(&record, &upstream).await {
        let (attempt, state) = (upstream.attempt_of(&record), StatementState::Succeeded);
        return services
            .operations
            .end_operation(attempt, state, None, false, None)
            .await;
    }
    let which = InterruptTarget::Operation(id.clone());
    let ended = services
        .operations
        .interrupt_operations(&caller, &upstream.id, &which)
        .await;
    if let Err(error) = ended {
        tracing::debug!(%error, "a released operation is not cancelled yet");
    }
}

/// Adds a query to the history if Spark cannot analyse the query. Successful analyses are not stored.
struct Analysis {
    services: Services,
    caller: Caller,
    operation: Option<ClientOperation>,
    upstream: Arc<Upstream>,
}

impl Listener for Analysis {
    fn on_event(&mut self, event: StreamEvent) -> Option<HoldBack> {
        let StreamEvent::Failed(status) = event else {
            return None;
        };
        let error = SparkError::of("ExecutePlan", &status);
        if !error.is_of_statement() {
            return None;
        }
        let (mut operation, mut error) = (self.operation.take()?, *error.error);
        let (services, caller) = (self.services.clone(), self.caller.clone());
        let upstream = Arc::clone(&self.upstream);
        let (asking, asked) = oneshot::channel::<()>();
        tokio::spawn(async move {
            let (spark, id) = (upstream.spark(), &operation.operation_id);
            let questions = EndQuestions::new(&upstream.user, id, vec![EndPart::Causes]);
            error.causes = spark.end_report(questions).await.visible_causes(Vec::new());
            drop(asking);
            operation.failed = Some(error);
            if let Err(error) = services
                .operations
                .begin_operation(&caller, operation)
                .await
            {
                tracing::debug!(%error, "cannot record a failed query in the history");
            }
        });
        // Hold the error back until Spark has given its causes. Otherwise the client could close its session before the
        // statement is recorded.
        Some(asked.map(|_| None).boxed())
    }
}
