//! Handles one call of a client, from the request to the response.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use http_body_util::StreamBody;
use hyper::body::Frame;
use libra_actors::spark::{
    NO_JOBS_HEADER, OPERATION_HEADER, POOL_HEADER, Sender, SparkErrorKind, TicketScope,
    USER_HEADER, classify,
};
use libra_middleware::{
    Access, Failure, Middleware, SESSION, claimed_user, named_pool, parse_header, until_sent,
};
use libra_proto::registry::StatementAccess;

use libra_proto::spark::{
    CloneSessionRequest, CloneSessionResponse, GetStatusRequest, InterruptResponse,
    ReattachExecuteRequest,
};
use libra_proto::types::JobId;
use libra_service::{Caller, ErrorCode, Limit, NewClientSession, client_session_id};
use prost::Message as _;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::body::Body;

use super::frames::{Messages, body_of, one_message, with_prefix};
use super::lost_writes;
use super::operations::{OperationStream, Operations, is_reattachable};
use super::reads::{copied_to, is_valid_upload};
use super::request::{Defaults, EXECUTE_PLAN, Method, RequestIds, replace_user};
use super::status::{malformed, session_moves};
use super::suspended;
use super::upstreams::{Upstream, Upstreams};
use super::watched::reattach_response;
use super::wire::put_bytes;
use crate::Services;

/// The Spark Connect service of this node. A handle, cheap to clone.
#[derive(Clone)]
pub(super) struct Connect {
    pub(super) middleware: Middleware,
    pub(super) services: Services,
    pub(super) upstreams: Upstreams,
    pub(super) operations: Arc<Operations>,
}

/// How long a call is retried while its session moves to another Spark server.
const MOVE_TIMEOUT: Duration = Duration::from_secs(50);
/// Pause between two attempts.
const MOVE_PAUSE: Duration = Duration::from_millis(100);

/// The error in a response, if it means that the Spark session is lost, or that its server cannot be reached.
fn loss_in(response: &Result<http::Response<Body>, Failure>) -> Option<Status> {
    let status = match response {
        Ok(response) => Status::from_header_map(response.headers())?,
        Err(Failure::Status(status)) => Status::clone(status),
        Err(Failure::Refused(_)) => return None,
    };
    (classify(&status).is_session_lost() || is_about_connection(&status)).then_some(status)
}

fn is_about_connection(status: &Status) -> bool {
    let kind = classify(status);
    matches!(kind, SparkErrorKind::Refused | SparkErrorKind::Unreachable)
}

/// Whether a call has failed because its session has no Spark server yet.
fn has_no_server(response: &Result<http::Response<Body>, Failure>) -> bool {
    let is_starting = matches!(response, Err(Failure::Refused(error)) if error.code == ErrorCode::SessionStarting);
    is_starting || loss_in(response).is_some()
}

/// Replaces the error of an unavailable Spark server with one that tells the client whether to retry.
/// `executed` is the operation id of an ExecutePlan call.
fn explain_loss(
    response: Result<http::Response<Body>, Failure>,
    upstream: &Upstream,
    executed: Option<&str>,
) -> Result<http::Response<Body>, Failure> {
    if !has_no_server(&response) {
        return response;
    }
    let record = executed.and_then(|id| upstream.statement(id));
    response.map_err(|failure| lost_writes::unanswered(failure, record.as_deref()))
}

/// Whether Spark no longer has the first responses of a repeated request. This happens if only the connection broke:
/// Spark then replays from the first response, which the client may have released.
fn has_lost_beginning(response: &Result<http::Response<Body>, Failure>) -> bool {
    let headers = response.as_ref().ok().map(http::Response::headers);
    let status = headers.and_then(Status::from_header_map);
    status.is_some_and(|it| classify(&it) == SparkErrorKind::PositionNotAvailable)
}

/// A call with an authenticated caller, and the connection to the Spark server of the caller's session.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) access: Access,
    pub(super) method: Method,
    pub(super) path: http::Uri,
    pub(super) headers: HeaderMap,
    pub(super) caller: Caller,
    pub(super) ids: RequestIds,
    pub(super) upstream: Arc<Upstream>,
    /// What the caller may do in Spark.
    pub(super) privileges: StatementAccess,
    /// The client's request, if it may have to be sent again after the loss of its Spark server.
    pub(super) query: Option<Bytes>,
    /// True while it is certain that no Spark server has received the call's operation.
    pub(super) is_unsent: bool,
}

impl Connect {
    /// Handles one call, which is aborted when the caller's credential becomes invalid.
    pub(super) async fn handle(self, request: http::Request<Body>) -> http::Response<Body> {
        let (parts, body) = request.into_parts();
        let access = self.middleware.driver_access(&parts).await;
        let response = Box::pin(self.try_handle(parts, body, &access));
        let response = access.run_while_valid(true, response).await;
        match response.unwrap_or_else(|error| Err(error.into())) {
            Ok(response) => response,
            Err(failure) => access.driver_status(repeatable(failure)).into_http(),
        }
    }

    async fn try_handle(
        &self,
        parts: Parts,
        body: Body,
        access: &Access,
    ) -> Result<http::Response<Body>, Failure> {
        let path = parts.uri.path();
        let method = Method::parse(path);
        let method = method.ok_or_else(|| Status::unimplemented(format!("no method at {path}")))?;
        let caller = if is_about_operations(method) {
            access.caller_for_statement()?
        } else {
            access.caller()?
        };
        let held = access.holder().hold(limit_of(method), 1)?;
        let mut messages = Messages::new(&parts.headers, body, access.holder());
        let first = messages.next().await?;
        let first = first.ok_or_else(|| Status::invalid_argument("the request is empty"))?;
        let mut ids = RequestIds::read(method, &first).map_err(malformed)?;
        if method == Method::ExecutePlan && ids.operation_id.is_none() {
            ids.operation_id = Some(uuid::Uuid::new_v4().to_string());
        }
        self.services
            .auth
            .check_client_name(&caller, "user_id", &ids.user_id)?;
        let claimed = (!access.has_named_user()).then(|| claimed_user(&ids.user_id));
        let caller = caller.with_unchecked_name(claimed);
        if method == Method::ReleaseSession {
            return Ok(one_message(
                suspended::release_session(&self.services, &caller, &ids).await?,
            ));
        }
        if let Some(answer) =
            suspended::answer(&self.services, &caller, method, &ids, &first).await?
        {
            return Ok(one_message(answer));
        }
        let new = NewClientSession {
            host: parse_header(&parts.headers, SESSION)?,
            pool: named_pool(&parts.headers)?.unwrap_or_default(),
            ..NewClientSession::default()
        };
        // With this stream the client counts as connected, also while its session has no server.
        let (query, stream) = self
            .query_before_rows(method, &caller, &ids, &first)
            .unzip();
        let stream = stream.or_else(|| self.stream_while_suspended(&caller, &ids));
        let response = async {
            if method == Method::ExecutePlan
                && let Some(session) = client_session_id(caller.user(), &ids.session_id)
            {
                self.services
                    .sessions
                    .wait_for_drain(&caller, &session)
                    .await;
            }
            let upstream = self.upstreams.find(&caller, method, &ids, new).await?;
            let is_new = |id| upstream.statement(id).is_none();
            let call = Call {
                access: access.clone(),
                is_unsent: method == Method::ExecutePlan
                    && ids.operation_id.as_deref().is_some_and(is_new),
                upstream,
                method,
                path: parts.uri,
                headers: parts.headers,
                privileges: self.services.pools.access_in_own_session(&caller),
                caller,
                ids,
                query,
            };
            call.upstream.send_heartbeat();
            let (upstream, operation) = (Arc::clone(&call.upstream), call.ids.operation_id.clone());
            let response = match method {
                Method::AddArtifacts => return self.add_artifacts(call, first, messages).await,
                _ if call.upstream.keeps_state => {
                    Box::pin(self.dispatch_until_moved(call, first)).await
                }
                _ => self.dispatch(call, first).await,
            };
            let executed = operation.filter(|_| method == Method::ExecutePlan);
            explain_loss(response, &upstream, executed.as_deref())
        };
        let response = Box::pin(response).await;
        if stream.is_some_and(|stream| stream.is_active()) && has_no_server(&response) {
            // Clients give up after a few errors, but they reattach indefinitely.
            return Ok(reattach_response());
        }
        Ok(until_sent(response?, held))
    }

    /// If a client reattaches to a query of which it has no row yet, returns the query's request, and opens a stream.
    fn query_before_rows(
        &self,
        method: Method,
        caller: &Caller,
        ids: &RequestIds,
        message: &Bytes,
    ) -> Option<(Bytes, OperationStream)> {
        (method == Method::ReattachExecute).then_some(())?;
        let request = ReattachExecuteRequest::decode(message.clone()).ok()?;
        let session = client_session_id(caller.user(), &ids.session_id)?;
        let record = self
            .services
            .operations
            .client_operation(&session, &request.operation_id)
            .filter(|it| !it.state().has_ended() && caller.may_continue(Some(it)))?;
        let last_response = request.last_response_id.as_deref();
        let queries = &self.operations.queries;
        let (query, upstream) = queries.before_rows(JobId(record.job), last_response)?;
        Some((query, self.operations.open_stream(&record, upstream, None)))
    }

    /// Opens a stream if the call is about an operation that waits for a server. Without it, the operation would count as
    /// abandoned during a long start.
    fn stream_while_suspended(&self, caller: &Caller, ids: &RequestIds) -> Option<OperationStream> {
        let session = client_session_id(caller.user(), &ids.session_id)
            .filter(|it| self.services.sessions.is_suspended(it))?;
        let record = self
            .services
            .operations
            .client_operation(&session, ids.operation_id.as_deref()?)?;
        let waits = is_reattachable(&record)
            && record.left_behind_in.is_none()
            && caller.may_continue(Some(&record));
        waits.then(|| self.operations.reopen_stream(&record))?
    }

    /// Like [`Connect::dispatch`], but if the Spark server is lost, retries until the session is on another server.
    async fn dispatch_until_moved(
        &self,
        mut call: Call,
        message: Bytes,
    ) -> Result<http::Response<Body>, Failure> {
        let until = Instant::now() + MOVE_TIMEOUT;
        loop {
            let response = self.dispatch(call.clone(), message.clone()).await;
            if response.is_err()
                && matches!(call.method, Method::ExecutePlan | Method::ReattachExecute)
                && let Some(record) = self.statement_of(&call)?.filter(|it| it.recovered)
            {
                return Ok(lost_writes::recovered(
                    &record,
                    &call.ids.session_id,
                    &call.upstream,
                ));
            }
            if matches!(&response, Err(Failure::Refused(error)) if error.code == ErrorCode::SessionClosed)
                && self.services.sessions.can_resume(&call.upstream.id)
                && Instant::now() < until
            {
                // The session was displaced after this call had found it open.
                let (ids, new) = (&call.ids, NewClientSession::default());
                let upstream = self.upstreams.find(&call.caller, call.method, ids, new);
                call.upstream = upstream.await?;
                call.caller = self.services.core.with_new_deadline(&call.caller);
                continue;
            }
            let Some(loss) = loss_in(&response) else {
                return response;
            };
            call.is_unsent &= classify(&loss) != SparkErrorKind::Unreachable;
            let lost = Arc::clone(&call.upstream);
            if !is_about_connection(&loss) {
                lost.continue_session(loss.message()).await;
            }
            // Each attempt commits a change to the registry, so no attempt is made while the server refuses
            // connections.
            loop {
                if Instant::now() > until && is_about_connection(&loss) {
                    return response;
                }
                if Instant::now() > until {
                    // Spark's own error is replaced, because it would make the client abandon its session.
                    return Err(session_moves().into());
                }
                sleep(MOVE_PAUSE).await;
                let answer = suspended::answer(
                    &self.services,
                    &call.caller,
                    call.method,
                    &call.ids,
                    &message,
                );
                if let Some(answer) = answer.await? {
                    return Ok(one_message(answer));
                }
                let (ids, new) = (&call.ids, NewClientSession::default());
                let upstream = self.upstreams.find(&call.caller, call.method, ids, new);
                call.upstream = upstream.await?;
                let servers = &self.services.core.options().servers;
                let refuses = servers.refuses_connections(lost.client.address().name());
                if !refuses || !Arc::ptr_eq(&call.upstream, &lost) {
                    break;
                }
            }
        }
    }

    /// Runs an operation again after its Spark server was lost. Returns the whole response to the client's request. If no
    /// server is back in time for one call, the response makes the client reattach, and [`Connect::reattach`] continues.
    /// A client that cannot reattach waits in this call: it would take such a response for an empty result.
    pub(super) fn execute_again(
        &self,
        mut call: Call,
        message: Bytes,
    ) -> BoxFuture<'static, http::Response<Body>> {
        call.is_unsent = false;
        let call = call.into_execution();
        let connect = self.clone();
        Box::pin(async move {
            let id = call.ids.operation_id.as_deref().unwrap_or_default();
            // A write is sent again only as a new attempt, because its server may still be alive and have forgotten the
            // operation.
            if let Some(status) = lost_writes::unless_repeatable(&call.upstream, id).await {
                return status.into_http();
            }
            let response = loop {
                let response =
                    Box::pin(connect.dispatch_until_moved(call.clone(), message.clone())).await;
                let record = call.upstream.statement(id);
                match record.filter(|it| !it.state().has_ended()) {
                    Some(record)
                        if is_reattachable(&record)
                            && (has_no_server(&response) || has_lost_beginning(&response)) =>
                    {
                        return reattach_response();
                    }
                    Some(_) if has_no_server(&response) => {}
                    _ => break response,
                }
            };
            let response = explain_loss(response, &call.upstream, Some(id));
            let access = call.access;
            response.unwrap_or_else(|failure| access.driver_status(repeatable(failure)).into_http())
        })
    }

    async fn dispatch(&self, call: Call, message: Bytes) -> Result<http::Response<Body>, Failure> {
        match call.method {
            Method::ExecutePlan => self.execute(call, message).await,
            Method::ReattachExecute => self.reattach(call, message).await,
            Method::ReleaseExecute => self.release(call, message).await,
            Method::Interrupt => self.interrupt(call, message).await,
            Method::CloneSession => self.clone_session(call, &message).await,
            Method::ReleaseSession => {
                Err(Status::internal("a session is released without Spark").into())
            }
            Method::AnalyzePlan => self.analyze(call, message).await,
            Method::Config => self.configure(&call, &message).await,
            Method::AddArtifacts | Method::ArtifactStatus => call.forward(&message).await,
            Method::FetchErrorDetails => {
                let response = call.forward(&message).await?;
                Ok(self
                    .operations
                    .error_details
                    .complete(&message, response)
                    .await?)
            }
            Method::GetStatus => {
                call.check_status_request(&message)?;
                call.forward(&message).await
            }
        }
    }

    /// Forwards the messages of an upload to Spark as they arrive. `may_copy` = whether the upload may write to
    /// Spark's file system, which is allowed only if Libra has recorded the upload as a statement.
    pub(super) async fn upload(
        &self,
        call: &Arc<Call>,
        first: Bytes,
        rest: Messages,
        may_copy: bool,
    ) -> Result<http::Response<Body>, Failure> {
        // An upload commits nothing, and its messages cannot be sent again. So the plug-in must get the latest grants
        // before the upload starts. The plug-in must also learn if privileges are no longer checked.
        let checks_privileges = self.services.privileges.checks_privileges(&call.caller);
        if checks_privileges {
            self.services.core.read_index(&call.caller).await?;
        }
        let client = &call.upstream.client;
        if let Some(state) = client
            .state()
            .filter(|_| checks_privileges || call.upstream.keeps_state)
        {
            let pushed = client.push_if_behind(&state).await;
            pushed.map_err(|error| {
                Status::unavailable(format!(
                    "nothing was uploaded, because the session's Spark server is unavailable. Try again. Cause: {error}"
                ))
            })?;
        }
        let unread = (Some(first), rest, Arc::clone(call));
        let messages = stream::try_unfold(unread, move |(mut next, mut rest, call)| async move {
            if next.is_none() {
                next = rest
                    .next()
                    .await
                    .map_err(|failure| call.access.driver_status(failure))?;
            }
            let Some(message) = next else {
                return Ok(None);
            };
            if !is_valid_upload(&message) {
                return Err(malformed(()));
            }
            if !may_copy && copied_to(&message).is_some() {
                return Err(Status::invalid_argument(
                    "an artifact for copyFromLocalToFs must be sent in a separate call",
                ));
            }
            let parts = with_prefix(call.with_spark_user(&message, None)?)?;
            let frames = stream::iter(parts).map(Frame::data).map(Ok::<_, Status>);
            Ok(Some((frames, (None, rest, call))))
        });
        // An invalid message also breaks the call to Spark. Keep its error, so that the client is not told to retry.
        let refusal = Arc::new(OnceLock::new());
        let first_error = Arc::clone(&refusal);
        let frames = messages.try_flatten().inspect_err(move |status: &Status| {
            first_error.get_or_init(|| status.clone());
        });
        let request = call.request(Body::new(StreamBody::new(frames)), None);
        let response = client.forward(request).await.map_err(Failure::from);
        if let Some(refusal) = refusal.get() {
            return Err(refusal.clone().into());
        }
        // Libra does not keep the messages, so the client has to send them again. That only replaces the same files.
        let upstream = &call.upstream;
        if let Some(loss) =
            loss_in(&response).filter(|it| upstream.keeps_state && !is_about_connection(it))
        {
            upstream.continue_session(loss.message()).await;
            return Err(session_moves().into());
        }
        Ok(upstream.with_public_ids(explain_loss(response, upstream, None)?))
    }

    /// Cancels the operations that the client selects, here and in Spark. Spark does not know the queued operations,
    /// and may already have stopped the running ones. So Libra adds the ids that are missing in Spark's response.
    async fn interrupt(&self, call: Call, request: Bytes) -> Result<http::Response<Body>, Failure> {
        let which = suspended::interrupt_target(&request)?;
        let interrupted =
            self.services
                .operations
                .interrupt_operations(&call.caller, &call.upstream.id, &which);
        let interrupted = interrupted.await?;
        if call.caller.has_expired() {
            // With an expired credential, the request is not forwarded to Spark. Spark would also stop operations that
            // were submitted with other credentials.
            let response = InterruptResponse {
                session_id: call.ids.session_id,
                server_side_session_id: call.upstream.public_server_session_id.clone(),
                interrupted_ids: interrupted,
            };
            return Ok(one_message(response.encode_to_vec()));
        }
        let response = call.forward(&request).await?;
        if interrupted.is_empty() {
            return Ok(response);
        }
        let (parts, body) = response.into_parts();
        let mut messages = Messages::new(&parts.headers, body, call.access.holder());
        let Some(response) = messages.next().await? else {
            return Ok(http::Response::from_parts(parts, messages.into_body()));
        };
        let known = InterruptResponse::decode(response.clone()).map_err(malformed)?;
        let mut response = response.to_vec();
        for id in interrupted {
            if !known.interrupted_ids.contains(&id) {
                put_bytes(&mut response, INTERRUPTED_IDS, id.as_bytes());
            }
        }
        Ok(one_message(response))
    }

    /// Clones a session. The clone is stored in the registry before Spark creates it.
    async fn clone_session(
        &self,
        call: Call,
        request: &Bytes,
    ) -> Result<http::Response<Body>, Failure> {
        let clone = CloneSessionRequest::decode(request.clone()).map_err(|_| malformed(()))?;
        let new_session_id = clone.new_session_id.filter(|id| !id.is_empty());
        if let Some(id) = new_session_id.as_deref()
            && uuid::Uuid::parse_str(id).is_err()
        {
            // The id of the new session is invalid. Spark responds with the right error.
            return call.forward(request).await;
        }
        let ids = RequestIds {
            session_id: new_session_id.unwrap_or_else(|| uuid::Uuid::new_v4().to_string()),
            ..RequestIds::default()
        };
        let new = NewClientSession {
            clone_of: Some(call.upstream.id.clone()),
            pool: named_pool(&call.headers)?.unwrap_or_default(),
            ..NewClientSession::default()
        };
        let copy = self
            .upstreams
            .find(&call.caller, call.method, &ids, new)
            .await?;
        let response = CloneSessionResponse {
            session_id: clone.session_id,
            server_side_session_id: call.upstream.public_server_session_id.clone(),
            new_session_id: ids.session_id,
            new_server_side_session_id: copy.public_server_session_id.clone(),
        };
        Ok(one_message(response.encode_to_vec()))
    }
}

/// The field number of `interrupted_ids` in the response.
const INTERRUPTED_IDS: u32 = 2;

impl Call {
    /// Returns the parts of a request's message, with the verified user, and with defaults for ids that the client
    /// left out.
    pub(super) fn with_spark_user(
        &self,
        message: &Bytes,
        operation_id: Option<&str>,
    ) -> Result<Vec<Bytes>, Status> {
        let defaults = Defaults {
            server_session_id: Some(&self.upstream.incarnation.server_side_session_id),
            operation_id,
            moved_to: self.upstream.moved_to(),
        };
        replace_user(self.method, message, &self.upstream.spark_user(), &defaults)
            .map_err(malformed)
    }

    /// Converts a client's reattach call into the ExecutePlan call that sends the operation to Spark.
    pub(super) fn into_execution(self) -> Self {
        Self {
            method: Method::ExecutePlan,
            path: http::Uri::from_static(EXECUTE_PLAN),
            ..self
        }
    }

    /// Forwards a request to Spark, in the name of the verified user.
    pub(super) async fn forward(&self, message: &Bytes) -> Result<http::Response<Body>, Failure> {
        let parts = self.with_spark_user(message, None)?;
        self.send(parts, None).await
    }

    /// Sends a request to Spark. `parts` = the parts of the request's message, `pool` = the pool of the statement that
    /// the request starts. A plan without a statement may start no Spark job (I33).
    pub(super) async fn send(
        &self,
        parts: Vec<Bytes>,
        pool: Option<&str>,
    ) -> Result<http::Response<Body>, Failure> {
        let parts = with_prefix(parts)?;
        let request = || self.request(body_of(parts.clone(), None), pool);
        let client = &self.upstream.client;
        let response = match self.method {
            Method::ExecutePlan | Method::AnalyzePlan => {
                let operation = self.ids.operation_id.as_deref();
                let mut access = self.privileges.clone();
                if let Some(pool) = pool {
                    access.scan_limits = self
                        .upstream
                        .services
                        .operations
                        .scan_limits(&self.caller, pool);
                }
                let sender = Sender {
                    user: &self.upstream.user,
                    access: &access,
                    scope: operation.map_or(TicketScope::Request, TicketScope::Operation),
                };
                client.forward_statement(sender, request).await?
            }
            Method::Config => {
                let settings = client.settings_header(&self.privileges).await?;
                let mut request = request();
                request.headers_mut().extend(settings);
                client.forward(request).await?
            }
            _ => client.forward(request()).await?,
        };
        Ok(self.upstream.with_public_ids(response))
    }

    /// Refuses a request for the status of operations if the caller's credential has expired, unless all these
    /// operations were submitted with this credential.
    fn check_status_request(&self, message: &Bytes) -> Result<(), Failure> {
        if !self.caller.has_expired() {
            return Ok(());
        }
        let request = GetStatusRequest::decode(message.clone()).map_err(malformed)?;
        let ids = request.operation_status.unwrap_or_default().operation_ids;
        let may_read = |id: &String| {
            self.caller
                .may_continue(self.upstream.statement(id).as_deref())
        };
        if ids.is_empty() || !ids.iter().all(may_read) {
            self.access.caller()?;
        }
        Ok(())
    }

    fn request(&self, body: Body, pool: Option<&str>) -> http::Request<Body> {
        let mut request = http::Request::new(body);
        *request.method_mut() = http::Method::POST;
        *request.version_mut() = http::Version::HTTP_2;
        *request.uri_mut() = self.path.path().parse().unwrap_or_default();
        let forwarded = self
            .headers
            .iter()
            .filter(|(name, _)| is_forwarded_header(name));
        let headers = request.headers_mut();
        for (name, value) in forwarded {
            headers.append(name, value.clone());
        }
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        let grpc = HeaderValue::from_static("application/grpc");
        headers.insert(header::CONTENT_TYPE, grpc);
        if let Some(state) = self.upstream.client.state() {
            headers.extend([state.caller_header(&self.privileges)]);
        }
        let is_analysis = self.method == Method::AnalyzePlan;
        let has_plan = is_analysis || self.method == Method::ExecutePlan;
        let operation = self.ids.operation_id.as_deref().filter(|_| is_analysis);
        let named = [
            (NO_JOBS_HEADER, (has_plan && pool.is_none()).then_some("1")),
            (OPERATION_HEADER, operation),
            (POOL_HEADER, pool),
            (USER_HEADER, Some(self.upstream.user.as_str())),
        ];
        for (name, value) in named {
            let value = value.and_then(|value| HeaderValue::from_str(value).ok());
            if let Some(value) = value {
                headers.insert(HeaderName::from_static(name), value);
            }
        }
        request
    }
}

/// Whether a client's header is forwarded to Spark. Users can set headers of their own as URL parameters, for gRPC
/// interceptors in the Spark server.
fn is_forwarded_header(name: &HeaderName) -> bool {
    let name = name.as_str();
    let own = ["libra-", "x-libra-", "grpc-", "content-"];
    let http = [
        "authorization",
        "te",
        "host",
        "user-agent",
        "connection",
        "accept-encoding",
    ];
    !own.iter().any(|prefix| name.starts_with(prefix)) && !http.contains(&name)
}

/// The limit that calls of this method count against. The response to an operation is a stream, and lasts as long as
/// the operation.
fn limit_of(method: Method) -> Limit {
    match method {
        Method::ExecutePlan | Method::ReattachExecute => Limit::Streams,
        _ => Limit::Requests,
    }
}

/// Whether calls of this method are only about existing operations.
fn is_about_operations(method: Method) -> bool {
    matches!(
        method,
        Method::ReattachExecute
            | Method::ReleaseExecute
            | Method::Interrupt
            | Method::GetStatus
            | Method::FetchErrorDetails
    )
}

/// Marks a failed call as safe to retry, even if its outcome is unknown: Spark runs each operation id only once.
fn repeatable(mut failure: Failure) -> Failure {
    if let Failure::Refused(error) = &mut failure {
        error.outcome_unknown = false;
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_headers_from_clients_are_not_forwarded_to_spark() {
        for name in [
            "libra-call",
            "libra-revision",
            "libra-user",
            "libra-pool",
            "libra-ticket",
            "libra-cancel-jobs",
            "libra-operation",
        ] {
            for name in [name.to_owned(), name.to_uppercase(), format!("{name}-bin")] {
                let name = HeaderName::from_bytes(name.as_bytes()).unwrap();
                assert!(!is_forwarded_header(&name), "{name}");
            }
        }
        assert!(is_forwarded_header(&HeaderName::from_static("team")));
    }
}
