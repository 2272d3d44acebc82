//! The envelope of all calls to Libra's plug-in in Spark. `proto/plugin` describes it, and has an example of each message.
//!
//! A call reads one key with Spark Connect's method `Config`, and passes its request as the default value. So a Spark
//! without the plug-in stores nothing. The plug-in answers only if the call has a header that no client can send.

use std::time::Duration;

use http::HeaderMap;
use libra_proto::spark::config_request::operation::OpType;
use libra_proto::spark::config_request::{GetWithDefault, Operation};
use libra_proto::spark::{ConfigRequest, KeyValue};
use libra_proto::types::{
    CommitQuery, LockAnswer, PLUGIN_PROTOCOL, PREVIOUS_PLUGIN_PROTOCOL, PluginFeature,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tonic::{Request, Status};

use super::client::{Client, Rpc, user_context};
use super::error::{SparkError, SparkErrorKind};
use super::files::FileExchange;
use super::probe_request::ProbeRequest;
use super::pushed_state::{GrantMessage, PolicyMessage, PoolSettings, PushedState, Sender};
use super::session_messages::{ChangesRequest, Open};
use super::system_tables::RowsAnswer;

/// Id of the Spark session for calls that are about the server. All nodes use the same id, so that these calls leave
/// only one session in Spark.
pub(super) const PROBE_SESSION: &str = "6c696272-6100-4000-8000-70726f626500";
/// The request header that makes the plug-in answer a call itself. Its value is the protocol version that the call
/// needs. A plug-in refuses a version that it does not know, so it never ignores a feature.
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
    ErrorCauses(StatementKey<'a>),
    StatementLog(StatementKey<'a>),
    StoppedWrite(OperationKey<'a>),
    CacheReport(OperationKey<'a>),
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
    ExchangeFile(&'a FileExchange),
    Probe(&'a ProbeRequest),
    /// With the id of this cluster's registry.
    NextRowsRequest(&'a str),
    AnswerRows(&'a RowsAnswer),
}

impl Call<'_> {
    /// The protocol version that the call needs.
    fn version(&self) -> u32 {
        self.feature()
            .map_or(PREVIOUS_PLUGIN_PROTOCOL, |_| PLUGIN_PROTOCOL)
    }

    /// The feature to which the call belongs, if a plug-in of the previous protocol lacks it.
    fn feature(&self) -> Option<PluginFeature> {
        match self {
            Self::ErrorCauses(_) => Some(PluginFeature::CauseMessages),
            Self::AllowLongWork(_) | Self::Probe(_) => Some(PluginFeature::ExpressSlots),
            Self::BindPolicy(_) => Some(PluginFeature::ApplySetup),
            Self::StatementLog(_) => Some(PluginFeature::StatementLog),
            Self::PushSettings(_) => Some(PluginFeature::PoolSettings),
            Self::NextRowsRequest(_) | Self::AnswerRows(_) => Some(PluginFeature::SystemTables),
            Self::ExchangeFile(_) => Some(PluginFeature::UploadedFiles),
            Self::PushState(state) if state.catalog_identity.is_some() => {
                Some(PluginFeature::CatalogIdentity)
            }
            _ => None,
        }
    }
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
    /// Calls the plug-in, and returns its result. `None` if Spark has no plug-in. `limit` includes retries. If the plug-in
    /// lacks the call's feature, the error names it, and has the kind [`SparkErrorKind::Unimplemented`].
    pub(super) async fn call_plugin<T: DeserializeOwned>(
        &self,
        call: Call<'_>,
        limit: Duration,
    ) -> Result<Option<T>, SparkError> {
        let answer = self.call_in_version(&call, call.version(), limit).await;
        answer.map_err(|error| self.with_missing_feature(&call, error))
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
            self.send_to_plugin(&call, call.version(), required, limit)
        };
        let answer = self.start_statement(sender, send).await;
        self.read_result(answer)
            .map_err(|error| self.with_missing_feature(&call, error))
    }

    /// Names the call's feature in the error of a plug-in that lacks it.
    fn with_missing_feature(&self, call: &Call<'_>, error: SparkError) -> SparkError {
        let Some(feature) = call.feature().filter(|_| is_from_previous_plugin(&error)) else {
            return error;
        };
        let message = format!(
            "{} has the plug-in of the previous Libra release, which lacks {}. An operator must upgrade it",
            self.address().name(),
            feature.name()
        );
        SparkError::local(SparkErrorKind::Unimplemented, &message)
    }

    /// Whether the server has a plug-in of [`PREVIOUS_PLUGIN_PROTOCOL`].
    ///
    /// # Errors
    /// When the server does not tell within `limit`.
    pub async fn has_previous_plugin(&self, limit: Duration) -> Result<bool, SparkError> {
        let answer = self.call_in_version::<String>(&Call::SparkVersion, PLUGIN_PROTOCOL, limit);
        match answer.await {
            Err(error) if is_from_previous_plugin(&error) => Ok(true),
            other => other.map(|_| false),
        }
    }

    async fn call_in_version<T: DeserializeOwned>(
        &self,
        call: &Call<'_>,
        version: u32,
        limit: Duration,
    ) -> Result<Option<T>, SparkError> {
        let answer = self.send_to_plugin(call, version, self.call_headers(), limit);
        self.read_result(answer.await)
    }

    /// Sends the call, and returns the plug-in's result as JSON.
    async fn send_to_plugin(
        &self,
        call: &Call<'_>,
        version: u32,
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
            metadata.insert(CALL_HEADER, version.into());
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

/// Whether a plug-in of the previous protocol has refused a call because of its version.
fn is_from_previous_plugin(error: &SparkError) -> bool {
    let words = format!("Libra's plug-in speaks protocol {PREVIOUS_PLUGIN_PROTOCOL},");
    error
        .unfit_plugin()
        .is_some_and(|it| it.starts_with(&words))
}
