//! Implements Spark Connect's calls with the engine.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use libra_proto::spark::analyze_plan_request::Analyze;
use libra_proto::spark::interrupt_request::Interrupt;
use libra_proto::spark::spark_connect_service_server::SparkConnectService;
use libra_proto::spark::{
    AnalyzePlanRequest, AnalyzePlanResponse, CloneSessionRequest, CloneSessionResponse,
    ConfigRequest, ConfigResponse, ExecutePlanRequest, ExecutePlanResponse,
    FetchErrorDetailsRequest, FetchErrorDetailsResponse, GetStatusRequest, GetStatusResponse,
    InterruptRequest, InterruptResponse, KeyValue, ReattachExecuteRequest, ReleaseExecuteRequest,
    ReleaseExecuteResponse, ReleaseSessionRequest, ReleaseSessionResponse, analyze_plan_response,
    get_status_response,
};
use serde_json::Value;
use tokio::sync::watch;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Request, Response, Status};

use super::convert::{self, caller};
use super::engine::{Attached, Engine, Millis, RpcError, plug_in_call, plug_in_result, result_in};
use super::faults::{Lose, Method};
use super::lake::{self, Process};
use super::shared::Shared;
use super::status::{detailed, status};
use super::streaming::Responses;

/// Header that makes Libra's plug-in cancel an operation's jobs instead of interrupting its thread.
const CANCEL_JOBS_HEADER: &str = "libra-cancel-jobs";
/// Header with the protocol version of statements, and of calls that Libra's plug-in answers.
const CALL_HEADER: &str = "libra-call";
/// Header with the state that a statement relies on.
const REVISION_HEADER: &str = "libra-revision";
/// Headers with the user and the pool of a statement.
const USER_HEADER: &str = "libra-user";
const POOL_HEADER: &str = "libra-pool";
/// Header that lets Spark get the tokens of a user.
const TICKET_HEADER: &str = "libra-ticket";
/// Header of a statement that has passed the queue as a small one.
const SMALL_WORK_HEADER: &str = "libra-small-work-only";
/// Trailer of a refusal because Libra's plug-in has an older state.
const BEHIND_TRAILER: &str = "libra-behind";

type ResponseStream = Pin<Box<dyn Stream<Item = Result<ExecutePlanResponse, Status>> + Send>>;

/// The gRPC service.
#[derive(Debug, Clone)]
pub(super) struct Service {
    shared: Arc<Shared>,
    process: watch::Receiver<Option<Process>>,
}

impl Service {
    pub(super) fn new(shared: Arc<Shared>, process: watch::Receiver<Option<Process>>) -> Self {
        Self { shared, process }
    }

    fn process(&self) -> Option<Process> {
        self.process.borrow().clone()
    }

    /// Records the calling node.
    fn record_caller(&self, call: &str, session_id: &str, client_type: Option<&str>) {
        let shared = &self.shared;
        shared
            .speakers
            .record_call(shared.now(), session_id, call, client_type);
    }

    fn record_ticket(&self, call: &str, headers: &MetadataMap) {
        if let Some(Ok(ticket)) = headers.get(TICKET_HEADER).map(MetadataValue::to_str) {
            self.shared
                .tickets()
                .insert(call.to_owned(), ticket.to_owned());
        }
    }

    /// Calls the engine, with the next scripted fault of this method.
    async fn call<T: Send + 'static>(
        &self,
        method: Method,
        call: impl FnOnce(&mut Engine, Millis) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, Status> {
        self.with_fault(method, move |shared, _| shared.with(call))
            .await
    }

    /// Runs `call` under the next scripted fault of this method. It gets the fault's `cut_after`.
    async fn with_fault<T: Send + 'static>(
        &self,
        method: Method,
        call: impl FnOnce(Arc<Shared>, Option<u64>) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, Status> {
        let shared = self.shared.clone();
        let Some(fault) = shared.faults.take(method) else {
            return call(shared, None).map_err(|error| status(&error));
        };
        if let Lose::Refused(code) = fault.lose {
            return Err(Status::new(Code::from_i32(code), "refused by a proxy"));
        }
        // A separate task: a delayed request arrives even if its client has disconnected.
        let late = tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(fault.delay_ms)).await;
            if fault.lose == Lose::Request {
                return Err(RpcError::Unavailable);
            }
            let result = call(shared, fault.cut_after)?;
            if fault.lose == Lose::Answer {
                return Err(RpcError::Unavailable);
            }
            Ok(result)
        });
        let result = late.await.unwrap_or(Err(RpcError::Unavailable));
        result.map_err(|error| status(&error))
    }

    /// Fails if Libra's plug-in speaks another protocol than the coordinator.
    fn check_protocol(&self, headers: &MetadataMap) -> Result<(), Status> {
        let own = self.shared.with(|engine, _| {
            let settings = engine.settings();
            settings.plug_in.then(|| settings.protocol.to_string())
        });
        match (own, headers.get(CALL_HEADER)) {
            (Some(own), Some(sent)) if *sent != own => Err(Status::failed_precondition(format!(
                "LIBRA_PLUGIN_MISMATCH: Libra's plug-in speaks protocol {own}, but the coordinator does not."
            ))),
            _ => Ok(()),
        }
    }

    /// Fails if Libra's plug-in has an older state than a statement relies on.
    fn check_revision(&self, headers: &MetadataMap) -> Result<(), Status> {
        let revision = headers.get(REVISION_HEADER);
        let revision = revision.and_then(|revision| revision.to_str().ok());
        let is_behind = |revision| self.shared.with(|engine, _| engine.is_behind(revision));
        if !revision.is_some_and(is_behind) {
            return Ok(());
        }
        let mut trailers = MetadataMap::new();
        trailers.insert(BEHIND_TRAILER, MetadataValue::from_static("1"));
        let message = "the plug-in has an older state";
        Err(Status::with_metadata(
            Code::FailedPrecondition,
            message,
            trailers,
        ))
    }

    /// Answers a probe after the time that it takes. `None` without the plug-in.
    async fn answer_probe(
        &self,
        argument: &Value,
        headers: &MetadataMap,
    ) -> Result<Option<Vec<KeyValue>>, Status> {
        self.check_revision(headers)?;
        let header = |name: &str| headers.get(name).and_then(|it| it.to_str().ok());
        let [user, pool] = [USER_HEADER, POOL_HEADER].map(|it| header(it).unwrap_or_default());
        let answer = self
            .shared
            .with(|engine, now| engine.probe(now, (user, pool), argument, convert::code));
        let Some((verdict, delay_ms)) = answer else {
            return Ok(None);
        };
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        Ok(Some(plug_in_result(&verdict.into())))
    }

    /// Fails if the SparkContext has stopped. Spark then cannot even report a proper error.
    fn needs_context(&self) -> Result<(), Status> {
        if self
            .shared
            .with(|engine, _| engine.settings().context_stopped)
        {
            return Err(Status::unknown("Application error processing RPC"));
        }
        Ok(())
    }

    /// Like `call`, for methods that return a stream.
    async fn attach(
        &self,
        method: Method,
        session_id: String,
        call: impl FnOnce(&mut Engine, Millis) -> Result<Attached, RpcError> + Send + 'static,
    ) -> Result<Response<ResponseStream>, Status> {
        self.needs_context()?;
        let responses = self.with_fault(method, move |shared, cut_after| {
            Responses::attach(shared, session_id, cut_after, call)
        });
        respond_with_first(responses.await?).await
    }
}

/// Responds when there is a first message, like gRPC's Java server: it sends the headers together
/// with the first message, and an earlier error is an error of the call itself.
async fn respond_with_first(mut responses: Responses) -> Result<Response<ResponseStream>, Status> {
    let first = responses.next().await.transpose()?;
    let first = futures::stream::iter(first.map(Ok));
    Ok(Response::new(Box::pin(
        first.chain(responses.into_stream()),
    )))
}

/// Splits a request into its message and its caller.
macro_rules! split_request {
    ($request:expr) => {{
        let mut request = $request.into_inner();
        let caller = caller(
            request.user_context.take(),
            request.session_id.clone(),
            request.client_observed_server_side_session_id.take(),
        );
        (request, caller)
    }};
}

#[tonic::async_trait]
impl SparkConnectService for Service {
    type ExecutePlanStream = ResponseStream;
    type ReattachExecuteStream = ResponseStream;

    async fn execute_plan(
        &self,
        request: Request<ExecutePlanRequest>,
    ) -> Result<Response<ResponseStream>, Status> {
        self.check_protocol(request.metadata())?;
        self.check_revision(request.metadata())?;
        self.record_ticket("ExecutePlan", request.metadata());
        let is_small = request.metadata().contains_key(SMALL_WORK_HEADER);
        let request = request.into_inner();
        let session_id = request.session_id.clone();
        self.record_caller("ExecutePlan", &session_id, request.client_type.as_deref());
        let execute = convert::execute(request, is_small);
        let shared = self.process().map(|it| (self.shared.clone(), it));
        self.attach(Method::ExecutePlan, session_id, move |engine, now| {
            let write = shared.map(|it| (it, execute.caller.clone(), execute.code.clone()));
            let attached = engine.execute(now, execute)?;
            if let Some(((shared, process), caller, sql)) = write {
                lake::start(shared, process, caller, attached.operation_id.clone(), &sql);
            }
            Ok(attached)
        })
        .await
    }

    async fn reattach_execute(
        &self,
        request: Request<ReattachExecuteRequest>,
    ) -> Result<Response<ResponseStream>, Status> {
        let (request, caller) = split_request!(request);
        let session_id = request.session_id.clone();
        let client_type = request.client_type.as_deref();
        self.record_caller("ReattachExecute", &session_id, client_type);
        self.attach(Method::ReattachExecute, session_id, move |engine, now| {
            let last = request.last_response_id.as_deref();
            engine.reattach(now, &caller, &request.operation_id, last)
        })
        .await
    }

    async fn analyze_plan(
        &self,
        request: Request<AnalyzePlanRequest>,
    ) -> Result<Response<AnalyzePlanResponse>, Status> {
        self.record_ticket("AnalyzePlan", request.metadata());
        let (request, caller) = split_request!(request);
        let is_spark_3 = self.shared.with(|engine, _| engine.settings().is_spark_3);
        let if_spark_4 = |id: String| if is_spark_3 { String::new() } else { id };
        match request.analyze {
            Some(Analyze::SparkVersion(_)) => {}
            Some(Analyze::IsLocal(_)) => {
                self.needs_context()?;
                // Libra's probes open no session here, so that tests can count sessions.
                return Ok(Response::new(AnalyzePlanResponse {
                    server_side_session_id: if_spark_4(request.session_id),
                    ..AnalyzePlanResponse::default()
                }));
            }
            None => return Err(Status::unimplemented("the stub does not analyse this")),
        }
        let (server_side_session_id, version) = self
            .call(Method::AnalyzePlan, move |engine, now| {
                engine.spark_version(now, &caller)
            })
            .await?;
        let version = analyze_plan_response::SparkVersion { version };
        Ok(Response::new(AnalyzePlanResponse {
            session_id: request.session_id,
            server_side_session_id: if_spark_4(server_side_session_id),
            result: Some(analyze_plan_response::Result::SparkVersion(version)),
        }))
    }

    async fn config(
        &self,
        request: Request<ConfigRequest>,
    ) -> Result<Response<ConfigResponse>, Status> {
        let headers = request.metadata().clone();
        let (request, caller) = split_request!(request);
        let Some(operation) = request.operation.and_then(|it| it.op_type) else {
            return Err(Status::internal("config operation not set"));
        };
        if headers.contains_key(CALL_HEADER) {
            self.check_protocol(&headers)?;
            let name = plug_in_call(&operation).unwrap_or_default()["call"].take();
            self.record_ticket(name.as_str().unwrap_or_default(), &headers);
            // Libra repeats this call at once, because the real plug-in lets it wait.
            if name == "next-grant-request" {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            let (is_new, first_push_ms) = self.shared.with(|engine, _| {
                (
                    engine.pushed_state().is_null(),
                    engine.settings().first_push_ms,
                )
            });
            if name == "push-state" && is_new && first_push_ms > 0 {
                tokio::time::sleep(Duration::from_millis(first_push_ms)).await;
            }
            if name == "probe"
                && let Some(call) = plug_in_call(&operation)
                && let Some(pairs) = self.answer_probe(&call["argument"], &headers).await?
            {
                return Ok(Response::new(ConfigResponse {
                    pairs,
                    ..ConfigResponse::default()
                }));
            }
            let mut pairs = self
                .shared
                .with(|engine, now| engine.call_plug_in(now, &operation));
            if let Some(process) = self.process()
                && let Some(call) = plug_in_call(&operation)
            {
                if let Some(result) = process.result_of(&call).await {
                    pairs = plug_in_result(&result);
                } else if let Some(mut result) = result_in(&pairs) {
                    process.complete_end_report(&call, &mut result);
                    pairs = plug_in_result(&result);
                }
            }
            return Ok(Response::new(ConfigResponse {
                pairs,
                ..ConfigResponse::default()
            }));
        }
        let (server_side_session_id, pairs) = self
            .call(Method::Config, move |engine, now| {
                engine.config(now, &caller, operation)
            })
            .await?;
        Ok(Response::new(ConfigResponse {
            session_id: request.session_id,
            server_side_session_id,
            pairs,
            warnings: Vec::new(),
        }))
    }

    async fn interrupt(
        &self,
        request: Request<InterruptRequest>,
    ) -> Result<Response<InterruptResponse>, Status> {
        let jobs_only = request.metadata().contains_key(CANCEL_JOBS_HEADER);
        let (request, caller) = split_request!(request);
        let client_type = request.client_type.as_deref();
        self.record_caller("Interrupt", &request.session_id, client_type);
        let session_id = request.session_id.clone();
        // The plug-in holds the interrupt back, and a write to the lake ends by itself.
        let is_held_back = matches!((&request.interrupt, self.process()),
            (Some(Interrupt::OperationId(id)), Some(process)) if process.stop(&session_id, id));
        let jobs_only = jobs_only || is_held_back;
        let (server_side_session_id, interrupted_ids) = self
            .call(Method::Interrupt, move |engine, now| {
                match &request.interrupt {
                    Some(Interrupt::OperationId(id)) if jobs_only && engine.settings().plug_in => {
                        let server_id = engine.cancel_jobs(now, &caller, id)?;
                        Ok((server_id, Vec::new()))
                    }
                    _ => engine.interrupt(now, &caller, &request),
                }
            })
            .await?;
        Ok(Response::new(InterruptResponse {
            session_id,
            server_side_session_id,
            interrupted_ids,
        }))
    }

    async fn release_execute(
        &self,
        request: Request<ReleaseExecuteRequest>,
    ) -> Result<Response<ReleaseExecuteResponse>, Status> {
        let (request, caller) = split_request!(request);
        let Some(release) = request.release else {
            return Err(Status::internal("unknown ReleaseExecute type"));
        };
        let client_type = request.client_type.as_deref();
        self.record_caller("ReleaseExecute", &request.session_id, client_type);
        let operation_id = request.operation_id.clone();
        let (server_side_session_id, found) = self
            .call(Method::ReleaseExecute, move |engine, now| {
                engine.release(now, &caller, &operation_id, &release)
            })
            .await?;
        Ok(Response::new(ReleaseExecuteResponse {
            session_id: request.session_id,
            server_side_session_id,
            operation_id: found.then_some(request.operation_id),
        }))
    }

    async fn release_session(
        &self,
        request: Request<ReleaseSessionRequest>,
    ) -> Result<Response<ReleaseSessionResponse>, Status> {
        let request = request.into_inner();
        let caller = caller(request.user_context, request.session_id.clone(), None);
        let server_side_session_id = self
            .call(Method::ReleaseSession, move |engine, now| {
                Ok(engine.release_session(now, &caller))
            })
            .await?;
        Ok(Response::new(ReleaseSessionResponse {
            session_id: request.session_id,
            server_side_session_id,
        }))
    }

    /// Not supported, like in Spark before 4.1.
    async fn clone_session(
        &self,
        _: Request<CloneSessionRequest>,
    ) -> Result<Response<CloneSessionResponse>, Status> {
        Err(Status::unimplemented("CloneSession"))
    }

    async fn fetch_error_details(
        &self,
        request: Request<FetchErrorDetailsRequest>,
    ) -> Result<Response<FetchErrorDetailsResponse>, Status> {
        let (request, caller) = split_request!(request);
        let (server_side_session_id, found) = self
            .call(Method::FetchErrorDetails, move |engine, now| {
                engine.error_details(now, &caller, &request.error_id)
            })
            .await?;
        Ok(Response::new(FetchErrorDetailsResponse {
            // Like Spark, return a session id only with an error.
            session_id: found
                .as_ref()
                .map(|_| request.session_id)
                .unwrap_or_default(),
            server_side_session_id,
            root_error_idx: found.as_ref().map(|_| 0),
            errors: found.iter().map(detailed).collect(),
        }))
    }

    async fn get_status(
        &self,
        request: Request<GetStatusRequest>,
    ) -> Result<Response<GetStatusResponse>, Status> {
        let (request, caller) = split_request!(request);
        let ids = request.operation_status.unwrap_or_default().operation_ids;
        let (server_side_session_id, states) = self
            .call(Method::GetStatus, move |engine, now| {
                engine.status(now, &caller, ids)
            })
            .await?;
        let operation_statuses = states
            .into_iter()
            .map(
                |(operation_id, state)| get_status_response::OperationStatus {
                    operation_id,
                    state: state.into(),
                },
            )
            .collect();
        Ok(Response::new(GetStatusResponse {
            session_id: request.session_id,
            server_side_session_id,
            operation_statuses,
        }))
    }
}
