//! The envelope of all calls to Libra's plug-in in Spark. `proto/plugin` describes it, and has an example of each message.
//!
//! A call reads one key with Spark Connect's method `Config`, and passes its request as the default value. So a Spark
//! without the plug-in stores nothing. The plug-in answers only if the call has a header that no client can send.

use std::time::Duration;

use http::HeaderMap;
use libra_proto::spark::config_request::operation::OpType;
use libra_proto::spark::config_request::{GetWithDefault, Operation};
use libra_proto::spark::{ConfigRequest, KeyValue};
use libra_proto::types::{CommitQuery, LockAnswer, PLUGIN_PROTOCOL};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tonic::{Request, Status};

use super::client::{Client, Rpc, user_context};
use super::end_request::EndRequest;
use super::error::SparkError;
use super::files::FileExchange;
use super::probe_request::ProbeRequest;
use super::pushed_state::{GrantMessage, PolicyMessage, PoolSettings, PushedState, Sender};
use super::session_messages::{ChangesRequest, Open};
use super::system_tables::RowsAnswer;

/// Id of the Spark session for calls that are about the server. All nodes use the same id, so that these calls leave
/// only one session in Spark.
pub(super) const PROBE_SESSION: &str = "6c696272-6100-4000-8000-70726f626500";
/// The request header with the protocol version of a statement or of a call. A plug-in refuses any version but its own.
/// It answers a `Config` request with this header itself.
pub(super) const CALL_HEADER: &str = "libra-call";
pub(super) const CALL_KEY: &str = "libra.call";
/// The key under which the plug-in returns its result. It differs from [`CALL_KEY`], which Spark itself would return,
/// so neither the default value nor a setting can be mistaken for a result.
pub(super) const RESULT_KEY: &str = "libra.result";

/// A request to the plug-in. The plug-in's class `CoordinatorCalls` has a row for each variant.
#[derive(Serialize)]
#[serde(tag = "call", content = "argument", rename_all = "kebab-case")]
pub(super) enum Call<'a> {
    SparkVersion,
    CatalogId,
    MetastoreProblem,
    CatalogProblems,
    Cores,
    Guarantees,
    PushState(&'a PushedState),
    ExchangeLocks(&'a LockAnswer),
    /// With the id of an earlier process at the same address.
    HasEnded(&'a str),
    FindCommit(&'a CommitQuery),
    BlockCommit(&'a CommitQuery),
    /// With the cursor of the last result, or 0.
    Operations(u64),
    RunningTasks,
    /// With the id of an operation.
    Profile(&'a str),
    StatementEnd(&'a EndRequest),
    StatementLog(StatementKey<'a>),
    StoppedWrite(OperationKey<'a>),
    AllowLongWork(&'a [OperationName]),
    NextGrantRequest,
    AnswerGrant {
        id: &'a str,
        #[serde(flatten)]
        answer: &'a GrantAnswer,
    },
    CatalogObject(&'a GrantMessage),
    BindPolicy(&'a PolicyMessage),
    /// With the name of a user.
    OwnedObjects(&'a str),
    ViewsByOwner,
    TakeMissingPrivileges,
    PushSettings(&'a PoolSettings),
    OpenSession(&'a Open),
    SessionChanges(&'a ChangesRequest),
    /// With `SESSION/OPERATION/USER`.
    IsAnalyzed(&'a str),
    ExchangeFile(&'a FileExchange),
    Probe(&'a ProbeRequest),
    /// With the id of this cluster's registry.
    NextRowsRequest(&'a str),
    AnswerRows(&'a RowsAnswer),
}

/// The ids of a Spark session and of one of its operations.
#[derive(Clone, Copy, Serialize)]
pub(super) struct OperationKey<'a> {
    pub(super) session: &'a str,
    pub(super) operation: &'a str,
}

/// Like `OperationKey`, but it owns the ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationName {
    pub session: String,
    pub operation: String,
}

/// Identifies a statement. The user is needed because Spark Connect clients choose their own operation ids.
#[derive(Clone, Copy, Serialize)]
pub(super) struct StatementKey<'a> {
    pub(super) user: &'a str,
    pub(super) operation: &'a str,
}

/// The outcome of a GRANT or REVOKE statement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GrantAnswer {
    /// Why the statement fails. Empty if Libra has committed it.
    pub error: String,
    /// Whether Libra has refused the request itself. If so, nothing was changed.
    pub is_refused: bool,
    /// Whether the error is that a REVOKE would not take the privilege away.
    pub is_not_revoked: bool,
    /// Warnings, which become the rows of the statement's result.
    pub warnings: Vec<String>,
}

impl Client {
    /// Calls the plug-in, and returns its result. `None` if Spark has no plug-in. `limit` includes retries.
    pub(super) async fn call_plugin<T: DeserializeOwned>(
        &self,
        call: Call<'_>,
        limit: Duration,
    ) -> Result<Option<T>, SparkError> {
        let answer = self.send_to_plugin(&call, self.call_headers(), limit);
        self.read_result(answer.await)
    }

    /// Like [`Client::call_plugin`], but adds `headers` and the headers that a statement of `sender` would have. As for
    /// a statement, the plug-in first gets the current state and the pool's settings if it lacks them.
    pub(super) async fn call_plugin_as<T: DeserializeOwned>(
        &self,
        sender: Sender<'_>,
        headers: HeaderMap,
        call: Call<'_>,
        limit: Duration,
    ) -> Result<Option<T>, SparkError> {
        let send = |mut required: HeaderMap| {
            required.extend(headers.clone());
            self.send_to_plugin(&call, required, limit)
        };
        let answer = self.start_statement(sender, send).await;
        self.read_result(answer)
    }

    /// Sends the call, and returns the plug-in's result as JSON.
    async fn send_to_plugin(
        &self,
        call: &Call<'_>,
        headers: HeaderMap,
        limit: Duration,
    ) -> Result<Option<String>, Status> {
        let pairs = vec![KeyValue {
            key: CALL_KEY.to_owned(),
            value: Some(json!(call).to_string()),
        }];
        let message = ConfigRequest {
            session_id: PROBE_SESSION.to_owned(),
            user_context: user_context(self.address().user_id()),
            client_type: Some(self.client_type()),
            operation: Some(Operation {
                op_type: Some(OpType::GetWithDefault(GetWithDefault { pairs })),
            }),
            ..ConfigRequest::default()
        };
        let send = |mut rpc: Rpc, mut request: Request<ConfigRequest>| {
            let metadata: &mut HeaderMap = request.metadata_mut().as_mut();
            metadata.insert(CALL_HEADER, PLUGIN_PROTOCOL.into());
            metadata.extend(headers.clone());
            async move { rpc.config(request).await }
        };
        let response = self.unary("Config", limit, message, send).await?;
        let result = response.pairs.into_iter().find(|it| it.key == RESULT_KEY);
        Ok(result.and_then(|it| it.value))
    }

    fn read_result<T: DeserializeOwned>(
        &self,
        answer: Result<Option<String>, Status>,
    ) -> Result<Option<T>, SparkError> {
        let result = answer
            .map_err(|status| SparkError::of(&self.at_server("a call to the plug-in"), &status))?;
        let result = result.map(|json| serde_json::from_str(&json)).transpose();
        result.map_err(|error| {
            let what = self.at_server("an answer of the plug-in");
            SparkError::unreadable(&format!("{what}: {error}"))
        })
    }
}
