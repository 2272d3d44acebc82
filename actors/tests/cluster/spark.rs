//! A fake Spark Connect server that records every call. Tests control its operations.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};

use libra_proto::spark::execute_plan_response::{ArrowBatch, ResponseType, ResultComplete};
use libra_proto::spark::get_status_response::OperationStatus;
use libra_proto::spark::get_status_response::operation_status::OperationState;
use libra_proto::spark::spark_connect_service_server::{
    SparkConnectService, SparkConnectServiceServer,
};
use libra_proto::spark::{
    AnalyzePlanRequest, AnalyzePlanResponse, CloneSessionRequest, CloneSessionResponse,
    ConfigRequest, ConfigResponse, ExecutePlanRequest, ExecutePlanResponse,
    FetchErrorDetailsRequest, FetchErrorDetailsResponse, GetStatusRequest, GetStatusResponse,
    InterruptRequest, InterruptResponse, KeyValue, ReattachExecuteRequest, ReleaseExecuteRequest,
    ReleaseExecuteResponse, ReleaseSessionRequest, ReleaseSessionResponse, analyze_plan_response,
    plan, relation,
};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::Stream;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use crate::cluster::registry::operation;

const SERVER_SIDE: &str = "driver-1";

/// A recorded call with its main arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Call {
    /// The operation, and the SQL.
    Execute(String, String),
    /// The operation, and the response after which to continue.
    Reattach(String, Option<String>),
    Status(String),
    Interrupt,
    Release(String),
    ReleaseSession,
    GetVersion,
}

impl Call {
    /// Whether the call would disturb an operation that another node continues.
    pub(crate) fn disturbs(&self) -> bool {
        matches!(
            self,
            Self::Interrupt | Self::Release(_) | Self::ReleaseSession
        )
    }
}

type Answers = mpsc::Sender<Result<ExecutePlanResponse, Status>>;

pub(crate) struct Spark {
    inner: Arc<Mutex<Inner>>,
    gate: Arc<watch::Sender<bool>>,
    address: String,
    server: JoinHandle<()>,
}

#[derive(Default)]
struct Inner {
    calls: Vec<Call>,
    known: BTreeSet<String>,
    attached: BTreeMap<String, (String, Answers)>,
    /// The Spark session is gone.
    lost: bool,
    /// Version requests get an invalid answer.
    refuses: bool,
    /// Operations with running tasks.
    tasks: BTreeSet<String>,
    /// How often the running tasks were requested.
    asked_for_tasks: usize,
}

impl Drop for Spark {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Spark {
    pub(crate) async fn start() -> Self {
        let inner = Arc::new(Mutex::new(Inner::default()));
        let gate = Arc::new(watch::Sender::new(true));
        let service = Service {
            inner: Arc::clone(&inner),
            gate: Arc::clone(&gate),
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = Server::builder().add_service(SparkConnectServiceServer::new(service));
        let server = tokio::spawn(async move {
            let incoming = TcpListenerStream::new(listener);
            server.serve_with_incoming(incoming).await.unwrap();
        });
        Self {
            inner,
            gate,
            address,
            server,
        }
    }

    pub(crate) fn remote(&self) -> String {
        format!("sc://{}", self.address)
    }

    /// Spark has received the statement's operation.
    pub(crate) fn know(&self, job: u64) {
        self.lock().known.insert(operation(job));
    }

    pub(crate) fn calls(&self) -> Vec<Call> {
        self.lock().calls.clone()
    }

    pub(crate) fn has(&self, call: &Call) -> bool {
        self.lock().calls.contains(call)
    }

    pub(crate) fn executions(&self) -> Vec<Call> {
        let calls = self.calls().into_iter();
        calls.filter(|c| matches!(c, Call::Execute(..))).collect()
    }

    pub(crate) fn reattaches(&self) -> usize {
        let calls = self.calls().into_iter();
        calls.filter(|c| matches!(c, Call::Reattach(..))).count()
    }

    /// Whether a client is attached to the statement's operation.
    pub(crate) fn is_attached(&self, job: u64) -> bool {
        let inner = self.lock();
        let attached = inner.attached.get(&operation(job));
        attached.is_some_and(|(_, answers)| !answers.is_closed())
    }

    /// Sends a batch to the attached client. Returns false if there is none.
    pub(crate) fn batch(&self, job: u64, response_id: &str) -> bool {
        let batch = ResponseType::ArrowBatch(ArrowBatch {
            row_count: 1,
            ..ArrowBatch::default()
        });
        self.send(job, response_id, batch)
    }

    pub(crate) fn complete(&self, job: u64, response_id: &str) -> bool {
        let complete = ResponseType::ResultComplete(ResultComplete {});
        self.send(job, response_id, complete)
    }

    fn send(&self, job: u64, response_id: &str, body: ResponseType) -> bool {
        let inner = self.lock();
        let Some((session_id, answers)) = inner.attached.get(&operation(job)) else {
            return false;
        };
        let response = ExecutePlanResponse {
            session_id: session_id.clone(),
            server_side_session_id: SERVER_SIDE.to_owned(),
            operation_id: operation(job),
            response_id: response_id.to_owned(),
            response_type: Some(body),
            ..ExecutePlanResponse::default()
        };
        answers.try_send(Ok(response)).is_ok()
    }

    /// Ends the stream of the attached client with an error of this class.
    pub(crate) fn fail(&self, job: u64, class: &str) {
        if let Some((_, answers)) = self.lock().attached.remove(&operation(job)) {
            let _ = answers.try_send(Err(spark_error(class)));
        }
    }

    /// Whether tasks of the statement run.
    pub(crate) fn set_tasks(&self, job: u64, run: bool) {
        let tasks = &mut self.lock().tasks;
        if run {
            tasks.insert(operation(job));
        } else {
            tasks.remove(&operation(job));
        }
    }

    /// How often the running tasks were requested.
    pub(crate) fn asked_for_tasks(&self) -> usize {
        self.lock().asked_for_tasks
    }

    /// The Spark session is gone.
    pub(crate) fn lose_session(&self) {
        self.lock().lost = true;
    }

    /// All version requests get an invalid answer.
    pub(crate) fn refuse_version_requests(&self) {
        self.lock().refuses = true;
    }

    pub(crate) fn count(&self, call: &Call) -> usize {
        self.lock().calls.iter().filter(|c| *c == call).count()
    }

    /// Holds version requests back, or lets them through.
    pub(crate) fn open_gate(&self, open: bool) {
        self.gate.send_replace(open);
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap()
    }
}

fn spark_error(class: &str) -> Status {
    Status::internal(format!("[{class}] as the test wants it. SQLSTATE: HY000"))
}

struct Service {
    inner: Arc<Mutex<Inner>>,
    gate: Arc<watch::Sender<bool>>,
}

impl Service {
    fn record(&self, call: Call) -> MutexGuard<'_, Inner> {
        let mut inner = self.inner.lock().unwrap();
        inner.calls.push(call);
        inner
    }
}

type Responses = Pin<Box<dyn Stream<Item = Result<ExecutePlanResponse, Status>> + Send>>;

fn attach(inner: &mut Inner, operation: String, session_id: String) -> Response<Responses> {
    let (answers, responses) = mpsc::channel(16);
    inner.attached.insert(operation, (session_id, answers));
    Response::new(Box::pin(ReceiverStream::new(responses)))
}

#[tonic::async_trait]
impl SparkConnectService for Service {
    type ExecutePlanStream = Responses;
    type ReattachExecuteStream = Responses;

    async fn execute_plan(
        &self,
        request: Request<ExecutePlanRequest>,
    ) -> Result<Response<Responses>, Status> {
        let request = request.into_inner();
        let operation = request.operation_id.unwrap_or_default();
        let plan = request.plan.and_then(|plan| plan.op_type);
        let differs = matches!(&plan, Some(plan::OpType::Root(root)) if root.common.is_some());
        if differs && self.inner.lock().unwrap().known.contains(&operation) {
            return Err(spark_error("INVALID_HANDLE.OPERATION_ALREADY_EXISTS"));
        }
        let sql = match plan {
            Some(plan::OpType::Root(root)) => match root.rel_type {
                Some(relation::RelType::Sql(sql)) => sql.query,
                _ => String::new(),
            },
            _ => String::new(),
        };
        let is_poison = sql.contains("libra-poison-");
        let mut inner = self.record(Call::Execute(operation.clone(), sql));
        if inner.lost {
            return Err(spark_error("INVALID_HANDLE.SESSION_NOT_FOUND"));
        }
        inner.known.insert(operation.clone());
        if is_poison {
            // The poison has run to its end.
            return Ok(Response::new(Box::pin(tokio_stream::empty())));
        }
        Ok(attach(&mut inner, operation, request.session_id))
    }

    async fn reattach_execute(
        &self,
        request: Request<ReattachExecuteRequest>,
    ) -> Result<Response<Responses>, Status> {
        let request = request.into_inner();
        let operation = request.operation_id;
        let call = Call::Reattach(operation.clone(), request.last_response_id);
        let mut inner = self.record(call);
        if inner.lost {
            return Err(spark_error("INVALID_HANDLE.SESSION_NOT_FOUND"));
        }
        if !inner.known.contains(&operation) {
            return Err(spark_error("INVALID_HANDLE.OPERATION_NOT_FOUND"));
        }
        Ok(attach(&mut inner, operation, request.session_id))
    }

    async fn get_status(
        &self,
        request: Request<GetStatusRequest>,
    ) -> Result<Response<GetStatusResponse>, Status> {
        let request = request.into_inner();
        let asked = request.operation_status.unwrap_or_default().operation_ids;
        let mut answer = GetStatusResponse {
            session_id: request.session_id,
            server_side_session_id: SERVER_SIDE.to_owned(),
            ..GetStatusResponse::default()
        };
        for operation_id in asked {
            drop(self.record(Call::Status(operation_id.clone())));
            answer.operation_statuses.push(OperationStatus {
                operation_id,
                state: OperationState::Unknown.into(),
            });
        }
        Ok(Response::new(answer))
    }

    async fn interrupt(
        &self,
        _request: Request<InterruptRequest>,
    ) -> Result<Response<InterruptResponse>, Status> {
        drop(self.record(Call::Interrupt));
        Ok(Response::new(InterruptResponse::default()))
    }

    async fn release_execute(
        &self,
        request: Request<ReleaseExecuteRequest>,
    ) -> Result<Response<ReleaseExecuteResponse>, Status> {
        drop(self.record(Call::Release(request.into_inner().operation_id)));
        Ok(Response::new(ReleaseExecuteResponse::default()))
    }

    async fn release_session(
        &self,
        _request: Request<ReleaseSessionRequest>,
    ) -> Result<Response<ReleaseSessionResponse>, Status> {
        drop(self.record(Call::ReleaseSession));
        Ok(Response::new(ReleaseSessionResponse::default()))
    }

    async fn clone_session(
        &self,
        _: Request<CloneSessionRequest>,
    ) -> Result<Response<CloneSessionResponse>, Status> {
        Err(Status::unimplemented("CloneSession"))
    }

    async fn analyze_plan(
        &self,
        request: Request<AnalyzePlanRequest>,
    ) -> Result<Response<AnalyzePlanResponse>, Status> {
        let refuses = self.record(Call::GetVersion).refuses;
        let mut gate = self.gate.subscribe();
        gate.wait_for(|open| *open).await.unwrap();
        let version = analyze_plan_response::SparkVersion {
            version: "4.3.0".to_owned(),
        };
        Ok(Response::new(AnalyzePlanResponse {
            session_id: request.into_inner().session_id,
            server_side_session_id: SERVER_SIDE.to_owned(),
            result: (!refuses).then_some(analyze_plan_response::Result::SparkVersion(version)),
        }))
    }

    async fn config(
        &self,
        request: Request<ConfigRequest>,
    ) -> Result<Response<ConfigResponse>, Status> {
        let mut pairs = Vec::new();
        let call = format!("{:?}", request.get_ref().operation);
        if request.metadata().contains_key("libra-call") && call.contains("tasks") {
            let mut inner = self.inner.lock().unwrap();
            inner.asked_for_tasks += 1;
            let value = if call.contains("statement-end") {
                // Without tasks, this Spark answers as one without the plug-in.
                let has_tasks = inner.tasks.iter().any(|id| call.contains(id.as_str()));
                has_tasks.then(|| r#"{"hasTasks": true}"#.to_owned())
            } else {
                let tasks = inner.tasks.iter().map(|id| format!("{id:?}: 1"));
                Some(format!("{{{}}}", tasks.collect::<Vec<_>>().join(", ")))
            };
            pairs.push(KeyValue {
                key: "libra.result".to_owned(),
                value,
            });
        }
        Ok(Response::new(ConfigResponse {
            pairs,
            session_id: request.into_inner().session_id,
            server_side_session_id: SERVER_SIDE.to_owned(),
            ..ConfigResponse::default()
        }))
    }

    async fn fetch_error_details(
        &self,
        _request: Request<FetchErrorDetailsRequest>,
    ) -> Result<Response<FetchErrorDetailsResponse>, Status> {
        Ok(Response::new(FetchErrorDetailsResponse::default()))
    }
}
