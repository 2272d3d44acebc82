//! All calls to Spark for one incarnation of a session.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::Incarnation;
use libra_proto::spark::get_status_request::OperationStatusRequest;
use libra_proto::spark::get_status_response::operation_status::OperationState;
use libra_proto::spark::interrupt_request::{Interrupt, InterruptType};
use libra_proto::spark::release_execute_request::{Release, ReleaseAll};
use libra_proto::spark::{
    CloneSessionRequest, FetchErrorDetailsRequest, GetStatusRequest, InterruptRequest,
    ReleaseExecuteRequest, ReleaseSessionRequest, UserContext,
};
use libra_proto::types::{Epoch, NodeId};
use tonic::metadata::MetadataValue;
use tonic::{Request, Status};

use super::client::{Client, Rpc, user_context};
use super::details;
use super::error::{SparkError, SparkErrorKind};
use super::files::{FileExchange, FilePart, WantedPart};
use super::plugin_calls::StoppedWrite;

/// The request header with the pool of a statement, for Libra's plug-in in Spark's driver.
pub const POOL_HEADER: &str = "libra-pool";
/// The request header with the user of a statement, for Libra's plug-in in Spark's driver.
pub const USER_HEADER: &str = "libra-user";
/// The request header with the operation id of an `AnalyzePlan` that is a statement. Spark's message has no such field.
pub const OPERATION_HEADER: &str = "libra-operation";
/// The request header that makes the plug-in refuse the Spark jobs of a user's request that is no statement.
pub const NO_JOBS_HEADER: &str = "libra-no-jobs";
/// The trailer with which the plug-in ends a request with [`NO_JOBS_HEADER`] that needed a job.
pub const NEEDS_STATEMENT_TRAILER: &str = "libra-needs-statement";
/// The request header with the id of a statement, which the plug-in adds to Spark's log lines.
pub(super) const STATEMENT_HEADER: &str = "libra-statement";

/// The request header that asks Libra's plug-in to cancel the operation's jobs instead of interrupting its
/// thread.
pub(super) const CANCEL_JOBS_HEADER: &str = "libra-cancel-jobs";

/// Last part of the error class that Spark returns if the clone exists already.
const CLONE_EXISTS: &str = "TARGET_SESSION_ID_ALREADY_EXISTS";

/// How long the details of an error may take to fetch.
const DETAILS_LIMIT: Duration = Duration::from_secs(5);
/// Timeout for checking whether the SparkContext is alive.
const CONTEXT_LIMIT: Duration = Duration::from_secs(5);

/// One Spark session in one driver; cheap to clone.
#[derive(Debug, Clone)]
pub struct SparkSession {
    client: Client,
    incarnation: Arc<Incarnation>,
    client_type: Arc<str>,
    /// Whether its plans name their sender; see [`Self::with_distinct_plans`].
    pub(super) has_distinct_plans: bool,
}

impl Client {
    /// The Spark session of `incarnation`, ready for calls. This sends nothing.
    pub fn session(&self, incarnation: &Incarnation) -> SparkSession {
        SparkSession {
            client: self.clone(),
            incarnation: Arc::new(incarnation.clone()),
            client_type: self.client_type().into(),
            has_distinct_plans: false,
        }
    }
}

impl SparkSession {
    /// Adds this node and the session's epoch to `client_type`, the field of each request that names the client. So
    /// Spark's own records show which node has made a call for a session. The plug-in waits for staged files only in
    /// such a call.
    pub fn with_owner(mut self, node: NodeId, epoch: Epoch) -> Self {
        let agent = self.client.client_type();
        self.client_type = format!("{agent} node/{} epoch/{}", node.0, epoch.0).into();
        self
    }

    /// Makes this owner's plans differ from those of other owners, in a field that Spark only compares. If another
    /// owner has already sent the operation, Spark then answers `OPERATION_ALREADY_EXISTS` instead of attaching. So
    /// resending is safe even within [`MAX_OPERATION_START_TIME`](super::MAX_OPERATION_START_TIME).
    pub fn with_distinct_plans(mut self) -> Self {
        self.has_distinct_plans = true;
        self
    }

    /// Asks Spark to cancel an operation. Returns whether Spark has interrupted the operation. An operation that
    /// arrives in Spark only after this call still runs; [`SparkSession::poison`] prevents this.
    ///
    /// Normally, Spark interrupts the operation's thread. Afterwards, nobody knows whether the operation had
    /// already written data. If `write` is true and Spark has Libra's plug-in, Spark only cancels the
    /// operation's jobs, so that the write fails or succeeds as a whole. In this case, the return value is
    /// false.
    ///
    /// # Errors
    /// When Spark gives no answer in time, or the session is gone.
    pub async fn interrupt(&self, operation_id: &str, write: bool) -> Result<bool, SparkError> {
        let message = InterruptRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            client_type: self.client_type(),
            interrupt_type: InterruptType::OperationId.into(),
            interrupt: Some(Interrupt::OperationId(operation_id.to_owned())),
        };
        let call = |mut rpc: Rpc, mut request: Request<InterruptRequest>| async move {
            if write {
                let headers = request.metadata_mut();
                headers.insert(CANCEL_JOBS_HEADER, MetadataValue::from_static("1"));
            }
            rpc.interrupt(request).await
        };
        let answer = self.unary("Interrupt", message, call).await?;
        Ok(answer.interrupted_ids.iter().any(|id| id == operation_id))
    }

    /// Whether the server of this session has a living SparkContext; see [`Client::context_id`]. After a restart, that is
    /// another context, and only [`Self::keep_alive`] shows that the session is lost.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn has_context(&self) -> Result<bool, SparkError> {
        Ok(self.client.context_id(CONTEXT_LIMIT).await?.is_some())
    }

    /// Whether Spark may still run tasks of an operation that has ended. Also true if Spark does not answer.
    pub(crate) async fn may_have_tasks(&self, operation_id: &str) -> bool {
        self.client.may_have_tasks(operation_id).await
    }

    /// What the plug-in knows about an operation that has failed or was interrupted: `Some(None)` if nothing, and `None`
    /// without a plug-in.
    pub(crate) async fn stopped_write(
        &self,
        operation_id: &str,
    ) -> Result<Option<Option<StoppedWrite>>, SparkError> {
        self.client
            .stopped_write(&self.session_id(), operation_id)
            .await
    }

    /// Sends an operation the file part that it has requested, and waits up to 2 s for its next request.
    pub(crate) async fn exchange_file(
        &self,
        operation_id: &str,
        part: Option<FilePart>,
    ) -> Result<Option<WantedPart>, SparkError> {
        let exchange = FileExchange {
            session: self.session_id(),
            operation: operation_id.to_owned(),
            part,
        };
        self.client.exchange_file(&exchange).await
    }

    /// Removes an operation and all its responses from Spark. An operation that still runs is interrupted. It
    /// is no error if Spark does not know the operation, or if the driver was restarted.
    ///
    /// # Errors
    /// When Spark gives no answer in time, or the session is closed.
    pub async fn release(&self, operation_id: &str) -> Result<(), SparkError> {
        let message = ReleaseExecuteRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            operation_id: operation_id.to_owned(),
            client_type: self.client_type(),
            release: Some(Release::ReleaseAll(ReleaseAll {})),
        };
        let call = |mut rpc: Rpc, request| async move { rpc.release_execute(request).await };
        self.unary("ReleaseExecute", message, call).await.map(drop)
    }

    /// The status of an operation. `None` if Spark does not support the request (before 4.2).
    ///
    /// # Errors
    /// When Spark gives no answer in time, or the session is gone.
    pub async fn status(&self, operation_id: &str) -> Result<Option<OperationState>, SparkError> {
        let message = GetStatusRequest {
            session_id: self.session_id(),
            user_context: self.user_context(),
            client_type: self.client_type(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            operation_status: Some(OperationStatusRequest {
                operation_ids: vec![operation_id.to_owned()],
            }),
        };
        let call = |mut rpc: Rpc, request| async move { rpc.get_status(request).await };
        let answer = match self.unary("GetStatus", message, call).await {
            Ok(answer) => answer,
            Err(error) if error.kind == SparkErrorKind::Unimplemented => return Ok(None),
            Err(error) => return Err(error),
        };
        let mut statuses = answer.operation_statuses.iter();
        let status = statuses.find(|status| status.operation_id == operation_id);
        Ok(Some(
            status.map_or(OperationState::Unknown, |status| status.state()),
        ))
    }

    /// Clones this session with its settings, views and current database. A clone that already exists stays as
    /// it is.
    ///
    /// # Errors
    /// When Spark gives no answer in time, the session is gone, or Spark is older than 4.1.
    pub async fn clone_to(&self, new_session_id: &str) -> Result<(), SparkError> {
        let message = CloneSessionRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            client_type: self.client_type(),
            new_session_id: Some(new_session_id.to_owned()),
        };
        let call = |mut rpc: Rpc, request| async move { rpc.clone_session(request).await };
        match self.unary("CloneSession", message, call).await {
            Err(error) if error.error.error_class.ends_with(CLONE_EXISTS) => Ok(()),
            cloned => cloned.map(drop),
        }
    }

    /// Ends the session in Spark, with all its operations. Its id cannot be used again.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn release_session(&self) -> Result<(), SparkError> {
        let message = ReleaseSessionRequest {
            session_id: self.session_id(),
            user_context: self.user_context(),
            client_type: self.client_type(),
            allow_reconnect: false,
        };
        let call = |mut rpc: Rpc, request| async move { rpc.release_session(request).await };
        self.unary("ReleaseSession", message, call).await.map(drop)
    }

    /// Converts the status of a failed call to an error. Adds the details that Spark has kept, if they can be
    /// fetched.
    pub(super) async fn failure(&self, what: &str, status: &Status) -> SparkError {
        let mut error = self.error(what, status);
        if error.kind != SparkErrorKind::Statement {
            return error;
        }
        let Some(error_id) = details::error_id(status) else {
            return error;
        };
        let message = FetchErrorDetailsRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            error_id,
            client_type: self.client_type(),
        };
        let call = |mut rpc: Rpc, request| async move { rpc.fetch_error_details(request).await };
        let what = "FetchErrorDetails";
        match self.client.unary(what, DETAILS_LIMIT, message, call).await {
            Ok(answer) => details::complete(&mut error.error, answer),
            Err(status) => tracing::debug!(code = ?status.code(), "cannot fetch the error details"),
        }
        error
    }

    pub(super) fn user_id(&self) -> &str {
        &self.incarnation.spark_user_id
    }

    pub(crate) fn session_id(&self) -> String {
        self.incarnation.spark_session_id.clone()
    }

    /// Whether a response comes from this session in this driver.
    pub(super) fn is_own(&self, session_id: &str, server_side_session_id: &str) -> bool {
        session_id == self.incarnation.spark_session_id
            && server_side_session_id == self.incarnation.server_side_session_id
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(super) async fn unary<M, R, F>(
        &self,
        what: &'static str,
        message: M,
        call: impl Fn(Rpc, Request<M>) -> F,
    ) -> Result<R, SparkError>
    where
        M: Clone,
        F: Future<Output = Result<tonic::Response<R>, Status>>,
    {
        let limit = self.client.options().request_timeout;
        let answer = self.client.unary(what, limit, message, call).await;
        answer.map_err(|status| self.error(what, &status))
    }

    fn error(&self, what: &str, status: &Status) -> SparkError {
        SparkError::of(&self.client.at_server(what), status)
    }

    pub(super) fn server_side_session_id(&self) -> Option<String> {
        Some(self.incarnation.server_side_session_id.clone())
    }

    pub(super) fn user_context(&self) -> Option<UserContext> {
        user_context(&self.incarnation.spark_user_id)
    }

    pub(super) fn client_type(&self) -> Option<String> {
        Some(self.client_type.to_string())
    }
}
