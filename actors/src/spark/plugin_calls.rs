//! Calls to Libra's plug-in in Spark (`coordinator/spark-plugin`). Each call uses Spark Connect's method `Config` and a
//! header that no client can send. Without the plug-in, Spark treats the call's key as an unknown setting.
//! `proto/plugin` describes the protocol, and has an example of each message.
//!
//! Each statement names the revision of the state that it relies on. If the plug-in has an older state, or none, the
//! plug-in refuses the statement before anything runs. Then Libra pushes the current state and resends the statement.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use libra_proto::admin::PromiseState;
use libra_proto::registry::{ReuseReport, StatementAccess};
use libra_proto::spark::config_request::operation::OpType;
use libra_proto::spark::config_request::{GetOption, Operation, Set};
use libra_proto::spark::{ConfigRequest, KeyValue};
use libra_proto::types::{LockAnswer, LockReport, PLUGIN_PROTOCOL};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status};

use super::client::{Client, Rpc, user_context};
use super::error::{SparkError, SparkErrorKind};
use super::pushed_state::{GrantMessage, PushedState};

/// Id of the Spark session for calls that are about the server. All nodes use the same id, so that these calls leave
/// only one session in Spark.
pub(super) const PROBE_SESSION: &str = "6c696272-6100-4000-8000-70726f626500";
/// The request header that makes the plug-in answer a call itself. Its value is [`PLUGIN_PROTOCOL`].
const CALL_HEADER: &str = "libra-call";
/// The request header with the revision that a statement relies on.
const REVISION_HEADER: &str = "libra-revision";
/// The trailer by which the plug-in says that it has refused a statement because its state is too old.
const BEHIND_TRAILER: &str = "libra-behind";
/// The request header with the id of the registry in which a statement takes its locks.
const REGISTRY_HEADER: &str = "libra-registry";
/// The request header that asks for the result key of a query.
pub(super) const REUSE_HEADER: &str = "libra-reuse-bin";

const STATE_KEY: &str = "libra.state";
const OPERATIONS_KEY: &str = "libra.operations";
/// The id of an operation follows.
const PROFILE_KEY: &str = "libra.profile/";
const GRANT_REQUESTS_KEY: &str = "libra.grant-requests";
const GRANT_ANSWER_KEY: &str = "libra.grant-answer";
/// A table, schema or catalog follows, as JSON.
const OBJECT_KEY: &str = "libra.object/";
/// The name of a user follows.
const OWNED_KEY: &str = "libra.owned/";
const MISSING_RIGHTS_KEY: &str = "libra.missing-rights";
/// The answer is the number of running tasks of each operation that has some.
const TASKS_KEY: &str = "libra.tasks";
const LOCKS_KEY: &str = "libra.locks";
const PROMISES_KEY: &str = "libra.promises";
/// The ids of a Spark session and of its operation follow, with a slash between them.
const STOPPED_WRITE_KEY: &str = "libra.stopped-write/";
/// The same ids follow.
const REUSE_KEY: &str = "libra.reuse/";
const SPARK_VERSION_KEY: &str = "libra.spark-version";
const CATALOG_ID_KEY: &str = "libra.catalog-id";
const VIEW_OWNERS_KEY: &str = "libra.view-owners";
const METASTORE_KEY: &str = "libra.metastore";
const CORES_KEY: &str = "libra.cores";

/// How long one call to the plug-in may take, retries included.
const CALL_LIMIT: Duration = Duration::from_secs(3);
/// For a result key, the plug-in may have to list all partitions of a large table.
const REUSE_LIMIT: Duration = Duration::from_secs(30);
/// To find what a user owns, the plug-in reads all tables of all catalogs.
const OWNED_LIMIT: Duration = Duration::from_secs(25);
/// Maximum number of times that a statement is sent, if the plug-in refuses it each time.
const MAX_ATTEMPTS: usize = 4;
/// After this time, this module stops resending a refused statement, because the session may have another owner by
/// then. The caller gets an error and decides what to do.
const REPEAT_WITHIN: Duration = Duration::from_secs(10);

/// The answer of the plug-in about Spark's operations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operations {
    /// Pass this number to [`Client::operations`] to get only later changes.
    pub next: u64,
    /// The operations by id.
    pub operations: BTreeMap<String, SparkOperation>,
}

/// What an operation does in Spark now, and what it has consumed so far.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SparkOperation {
    /// Number of tasks in Spark's scheduler, including cancelled ones that still run.
    pub running_tasks: u64,
    /// Total core time of the operation's tasks, in ms.
    pub core_ms: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
    pub shuffle_bytes: u64,
    pub spill_bytes: u64,
    /// Number of ended tasks, including the failed ones.
    pub tasks: u64,
    pub failed_tasks: u64,
    /// How long all its tasks have waited for cores, in ms.
    pub core_wait_ms: u64,
    /// Tasks that were killed for another pool, and their time. They count in no other field.
    pub preempted_tasks: u64,
    pub preempted_core_ms: u64,
    /// Set while all its tasks wait for cores.
    pub core_wait: Option<CoreWait>,
    /// The table that the operation waits for, because other operations are writing to the table.
    pub waits_for: Option<TableWait>,
    /// Names of the tables and views that the operation has read and changed.
    pub reads: Vec<String>,
    pub writes: Vec<String>,
    /// Rights that the operation lacked.
    pub missing_rights: Vec<GrantMessage>,
}

/// A GRANT or REVOKE statement that runs in Spark, and waits until Libra has committed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantRequest {
    pub id: String,
    pub user: String,
    pub revoke: bool,
    pub grants: Vec<GrantMessage>,
    /// The names that the statement marks as users, with the word `USER`.
    pub users: Vec<String>,
    /// Whether the statement says `ALL` in place of the rights.
    pub all: bool,
    /// The object of the grants.
    pub object: CatalogObject,
}

/// The end of a [`GrantRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GrantAnswer {
    /// Why the statement fails. Empty if Libra has committed it.
    pub error: String,
    /// Whether the error is that a REVOKE would not take the right away.
    pub is_not_revoked: bool,
    /// The rows of the statement's result.
    pub warnings: Vec<String>,
}

#[derive(Serialize)]
struct AnswerToRequest<'a> {
    id: &'a str,
    #[serde(flatten)]
    answer: &'a GrantAnswer,
}

/// What Spark's catalog knows about a table, view, schema or catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogObject {
    /// False only if the catalog has said that there is no such object.
    pub exists: bool,
    /// The owners of the object and of its schema, each as a grant of `OWN`.
    pub owners: Vec<GrantMessage>,
}

/// The schemas, tables and views of one owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedObjects {
    /// Each object as a grant of `OWN`.
    pub objects: Vec<GrantMessage>,
    /// What could not be searched, as sentences.
    pub problems: Vec<String>,
}

/// The cores of a server's executors. A core is the room for one task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cores {
    pub used: u32,
    pub total: u32,
}

/// Why an operation has no core.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CoreWait {
    /// Ids of the operations that hold the most cores.
    pub holders: Vec<String>,
    /// The kinds of work that preemption would have to kill, but must not.
    pub spared_work: Vec<String>,
}

/// A table that an operation waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableWait {
    pub table: String,
    /// Ids of the operations that must end first.
    pub operations: Vec<String>,
}

/// Whether one of Libra's promises holds on a server. The texts are empty if it does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseReport {
    pub promise: String,
    pub state: PromiseState,
    pub reason: String,
    pub cure: String,
}

/// What the plug-in knows about an operation that has failed, or that somebody has tried to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoppedWrite {
    pub changes: VisibleChanges,
    /// The plug-in holds interrupts back, and the write will end by itself.
    pub is_ending: bool,
}

/// What an operation has changed in tables, files and the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VisibleChanges {
    /// Nothing, and the plug-in will refuse each change.
    None,
    /// Nothing yet. If the operation still runs, the plug-in cannot refuse its next change of the catalog.
    NoneSoFar,
    /// One DDL command has begun whose changes the plug-in cannot see. Nothing else has changed.
    InCommand,
    /// Something may have changed.
    Possible,
    /// The commit of a write has begun, and was not undone.
    InCommit,
}

impl Client {
    /// A text that is equal for servers with the same tables. It is empty if the server has a catalog of its own.
    /// `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn catalog_id(&self) -> Result<Option<String>, SparkError> {
        self.ask(CATALOG_ID_KEY.to_owned()).await
    }

    /// Why Spark cannot use its remote metastore; empty if it can. `None` if it has no such metastore, or no plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn metastore_problem(&self) -> Result<Option<String>, SparkError> {
        let answer = self.ask(METASTORE_KEY.to_owned());
        Ok(answer.await?.flatten())
    }

    /// The names of all views, by owner. The plug-in reads all catalogs for that. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer within `limit`.
    pub async fn views_by_owner(
        &self,
        limit: Duration,
    ) -> Result<Option<BTreeMap<String, Vec<String>>>, SparkError> {
        self.ask_within(limit, VIEW_OWNERS_KEY.to_owned()).await
    }

    /// The version of Spark. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn spark_version(&self) -> Result<Option<String>, SparkError> {
        self.ask(SPARK_VERSION_KEY.to_owned()).await
    }

    /// The cores of the server. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn cores(&self) -> Result<Option<Cores>, SparkError> {
        self.ask(CORES_KEY.to_owned()).await
    }

    /// Gives the plug-in the answer to its last report, and waits up to 2 s for its next one. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn exchange_locks(
        &self,
        answer: &LockAnswer,
    ) -> Result<Option<LockReport>, SparkError> {
        let report = self.set_in_plugin(LOCKS_KEY, json!(answer).to_string(), 2 * CALL_LIMIT);
        report.await?.map(|report| self.read(&report)).transpose()
    }

    /// Which promises hold on this server. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn promises(&self) -> Result<Option<Vec<PromiseReport>>, SparkError> {
        self.ask(PROMISES_KEY.to_owned()).await
    }

    /// What the plug-in knows about an operation that has failed or was interrupted; `None` if nothing. Afterwards the
    /// plug-in refuses the operation's first commit.
    pub(crate) async fn stopped_write(
        &self,
        session_id: &str,
        operation_id: &str,
    ) -> Result<Option<StoppedWrite>, SparkError> {
        let key = format!("{STOPPED_WRITE_KEY}{session_id}/{operation_id}");
        let write = self.ask(key).await?;
        Ok(write.flatten())
    }

    /// The result key of a query that has sent its last response, or why it has none.
    pub(super) async fn reuse_report(&self, session_id: &str, operation_id: &str) -> ReuseReport {
        let key = format!("{REUSE_KEY}{session_id}/{operation_id}");
        match self.ask_within(REUSE_LIMIT, key).await {
            Ok(Some(Some(report))) => report,
            Ok(None) => ReuseReport::refused("Spark has no plug-in of Libra"),
            Ok(Some(None)) | Err(_) => ReuseReport::refused("Spark did not report its key"),
        }
    }

    async fn ask<T: DeserializeOwned>(&self, key: String) -> Result<Option<T>, SparkError> {
        self.ask_within(CALL_LIMIT, key).await
    }

    async fn ask_within<T: DeserializeOwned>(
        &self,
        limit: Duration,
        key: String,
    ) -> Result<Option<T>, SparkError> {
        let get = GetOption { keys: vec![key] };
        let answer = self.call_plugin(OpType::GetOption(get), limit).await?;
        answer.map(|answer| self.read(&answer)).transpose()
    }

    /// Parses an answer of the plug-in.
    pub(super) fn read<T: DeserializeOwned>(&self, answer: &str) -> Result<T, SparkError> {
        serde_json::from_str(answer).map_err(|error| {
            let what = self.at_endpoint("an answer of the plug-in");
            SparkError::unreadable(&format!("{what}: {error}"))
        })
    }

    /// Whether Spark may still run tasks of an operation. Generated code can ignore an interrupt, so tasks can run for
    /// minutes after their operation has ended. Also true if Spark does not answer. False if Spark has no plug-in.
    pub(super) async fn may_have_tasks(&self, operation_id: &str) -> bool {
        match self.ask_plugin(TASKS_KEY.to_owned()).await {
            Ok(answer) => answer
                .and_then(|answer| self.read::<BTreeMap<String, u64>>(&answer).ok())
                .is_some_and(|tasks| tasks.contains_key(operation_id)),
            Err(error) => matches!(
                error.kind,
                SparkErrorKind::Refused | SparkErrorKind::Unreachable
            ),
        }
    }

    /// The operations on this Spark server that have changed since an earlier answer. `since` is that answer's
    /// [`Operations::next`], or 0 for all operations that the plug-in knows. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn operations(&self, since: u64) -> Result<Option<Operations>, SparkError> {
        let key = match since {
            0 => OPERATIONS_KEY.to_owned(),
            since => format!("{OPERATIONS_KEY}/{since}"),
        };
        let answer = self.ask_plugin(key).await?;
        answer.map(|answer| self.read(&answer)).transpose()
    }

    /// An operation's plans and the stages that compute them, as JSON. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn profile(&self, operation_id: &str) -> Result<Option<String>, SparkError> {
        self.ask_plugin(format!("{PROFILE_KEY}{operation_id}"))
            .await
    }

    /// Waits some seconds for the next GRANT or REVOKE statement of this Spark. `Ok(None)` if there was none.
    ///
    /// # Errors
    /// When Spark gives no answer in time, or has no plug-in.
    pub async fn grant_request(&self) -> Result<Option<GrantRequest>, SparkError> {
        let answer = self.ask_plugin(GRANT_REQUESTS_KEY.to_owned()).await?;
        let no_plugin = || SparkError::unreadable(&self.at_endpoint("the plug-in is missing"));
        let answer = answer.ok_or_else(no_plugin)?;
        (!answer.is_empty()).then(|| self.read(&answer)).transpose()
    }

    /// What Spark's catalog knows about the object of a grant. `None` if Spark has no plug-in that tells it in time.
    pub async fn catalog_object(&self, grant: &GrantMessage) -> Option<CatalogObject> {
        let key = format!("{OBJECT_KEY}{}", json!(grant));
        self.ask(key).await.ok()?
    }

    /// What a user owns. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn owned_objects(&self, user: &str) -> Result<Option<OwnedObjects>, SparkError> {
        self.ask_within(OWNED_LIMIT, format!("{OWNED_KEY}{user}"))
            .await
    }

    /// The rights that requests have lacked since the last call. `None` if Spark has no plug-in that tells them in time.
    pub async fn take_missing_rights(&self) -> Option<Vec<GrantMessage>> {
        let key = MISSING_RIGHTS_KEY.to_owned();
        self.ask(key).await.ok()?
    }

    /// Ends a GRANT or REVOKE statement.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn answer_grant(&self, id: &str, answer: &GrantAnswer) -> Result<(), SparkError> {
        let answer = json!(AnswerToRequest { id, answer });
        self.set_in_plugin(GRANT_ANSWER_KEY, answer.to_string(), CALL_LIMIT)
            .await
            .map(drop)
    }

    /// The state that the plug-in must have. `None` if the endpoint was made without such a state.
    pub fn state(&self) -> Option<Arc<PushedState>> {
        self.endpoint().state()
    }

    /// Sends this state to the plug-in. If the plug-in already has a later state, it keeps the later state.
    ///
    /// # Errors
    /// When Spark gives no answer in time. Without the state, the plug-in refuses all statements.
    pub async fn push(&self, state: &PushedState) -> Result<(), SparkError> {
        // An error is impossible, because the state consists only of texts and numbers.
        let state = serde_json::to_string(state).unwrap_or_default();
        let revision = self.set_in_plugin(STATE_KEY, state, CALL_LIMIT).await?;
        if revision.is_some() {
            self.note_plugin();
        }
        Ok(())
    }

    /// Returns the answer of the plug-in. `None` without a plug-in.
    pub(super) async fn set_in_plugin(
        &self,
        key: &str,
        value: String,
        limit: Duration,
    ) -> Result<Option<String>, SparkError> {
        let pair = KeyValue {
            key: key.to_owned(),
            value: Some(value),
        };
        let set = Set {
            pairs: vec![pair],
            silent: None,
        };
        self.call_plugin(OpType::Set(set), limit).await
    }

    /// Fails if the sender's rights must be checked but Spark has no plug-in to check them.
    async fn require_plugin(&self, access: &StatementAccess) -> Result<(), Status> {
        let Some(state) = self.state().filter(|state| state.needs_plugin(access)) else {
            return Ok(());
        };
        if !self.has_plugin() {
            let pushed = self.push(&state).await;
            pushed.map_err(not_pushed)?;
        }
        if self.has_plugin() {
            return Ok(());
        }
        let what = self.at_endpoint("nobody checks rights");
        let message =
            format!("{what}: Spark has no plug-in of Libra, so the statement did not run");
        Err(Status::failed_precondition(message))
    }

    /// Like [`Client::forward`], for a client's request to analyse or run a plan. `request` builds a new request for
    /// each attempt.
    ///
    /// # Errors
    /// As [`Client::forward`]. Also fails if the plug-in does not accept the current state, or if rights must be
    /// checked and the plug-in is missing.
    ///
    /// # Cancel safety
    /// If the future is dropped, it is unknown whether Spark has received the request.
    pub async fn forward_statement(
        &self,
        access: &StatementAccess,
        request: impl Fn() -> http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        let send = move |revision: HeaderMap| {
            let mut request = request();
            request.headers_mut().extend(revision);
            async move {
                let response = self.forward(request).await?;
                match Status::from_header_map(response.headers()) {
                    Some(status) if is_behind(&status) => Err(status),
                    _ => Ok(response),
                }
            }
        };
        self.start_statement(access, send).await
    }

    /// Sends a statement by calling `send` with the revision header. If the plug-in refuses the statement because the
    /// plug-in's state is too old, this method pushes the current state and sends the statement again.
    pub(super) async fn start_statement<T, F>(
        &self,
        access: &StatementAccess,
        send: impl Fn(HeaderMap) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        self.require_plugin(access).await?;
        let begun = Instant::now();
        for _ in 0..MAX_ATTEMPTS {
            let state = self.state();
            match send(state_headers(state.as_deref())).await {
                Err(status) if is_behind(&status) => {}
                answer => return answer,
            }
            if let Some(state) = state {
                let pushed = self.push(&state).await;
                pushed.map_err(not_pushed)?;
            }
            if begun.elapsed() > REPEAT_WITHIN {
                return Err(Status::unavailable("Libra's plug-in in Spark is slow"));
            }
        }
        Err(Status::failed_precondition(
            "Libra's plug-in in Spark does not take the present pools, so the statement did not run; see Spark's log",
        ))
    }

    /// What the plug-in answers for a key. `None` without a plug-in.
    pub(super) async fn ask_plugin(&self, key: String) -> Result<Option<String>, SparkError> {
        self.ask_plugin_within(key, CALL_LIMIT).await
    }

    pub(super) async fn ask_plugin_within(
        &self,
        key: String,
        limit: Duration,
    ) -> Result<Option<String>, SparkError> {
        let get = GetOption { keys: vec![key] };
        self.call_plugin(OpType::GetOption(get), limit).await
    }

    async fn call_plugin(
        &self,
        what: OpType,
        limit: Duration,
    ) -> Result<Option<String>, SparkError> {
        let message = ConfigRequest {
            session_id: PROBE_SESSION.to_owned(),
            user_context: user_context(self.endpoint().user_id()),
            client_type: Some(self.client_type()),
            operation: Some(Operation {
                op_type: Some(what),
            }),
            ..ConfigRequest::default()
        };
        let call = |mut rpc: Rpc, mut request: Request<ConfigRequest>| async move {
            let headers = request.metadata_mut();
            headers.insert(CALL_HEADER, MetadataValue::from(PLUGIN_PROTOCOL));
            rpc.config(request).await
        };
        let answer = self.unary("Config", limit, message, call).await;
        let answer = answer.map_err(|status| {
            SparkError::of(&self.at_endpoint("a call to the plug-in"), &status)
        })?;
        Ok(answer.pairs.into_iter().find_map(|pair| pair.value))
    }
}

fn state_headers(state: Option<&PushedState>) -> HeaderMap {
    let revision = state.map(|it| (REVISION_HEADER, it.revision.to_string()));
    let registry = state.and_then(|it| Some((REGISTRY_HEADER, it.registry_id.clone()?)));
    let header = |(name, value)| {
        Some((
            HeaderName::from_static(name),
            HeaderValue::try_from(value).ok()?,
        ))
    };
    revision
        .into_iter()
        .chain(registry)
        .filter_map(header)
        .collect()
}

fn not_pushed(error: SparkError) -> Status {
    match error.kind {
        SparkErrorKind::Rejected => Status::failed_precondition(error.error.message),
        _ => Status::unavailable(error.to_string()),
    }
}

fn is_behind(status: &Status) -> bool {
    status.metadata().contains_key(BEHIND_TRAILER)
}

#[cfg(test)]
mod tests {
    use libra_proto::admin::SchedulingMode;
    use serde_json::{Value, from_slice, from_value};
    use tonic::metadata::MetadataMap;

    use super::super::conf::DEFAULTS_HEADER;
    use super::super::pushed_state::{CALLER_HEADER, PushedPool, PushedRights, Revision};
    use super::super::session::{CANCEL_JOBS_HEADER, POOL_HEADER, USER_HEADER};
    use super::super::session_state as session;
    use super::*;

    /// The plug-in's tests read the same files.
    fn example(name: &str) -> Value {
        let path = format!("{}/../proto/plugin/{name}.json", env!("CARGO_MANIFEST_DIR"));
        from_slice(&std::fs::read(path).unwrap()).unwrap()
    }

    fn check<T: Serialize + DeserializeOwned>(name: &str) {
        let message: T = from_value(example(name)).unwrap();
        assert_eq!(json!(message), example(name), "{name}");
    }

    #[test]
    fn names_and_messages_are_as_in_the_examples() {
        let names = json!({
            "protocol": PLUGIN_PROTOCOL,
            "keys": [STATE_KEY, OPERATIONS_KEY, TASKS_KEY, PROFILE_KEY, GRANT_REQUESTS_KEY, GRANT_ANSWER_KEY, OBJECT_KEY,
                MISSING_RIGHTS_KEY, session::OPEN_KEY, session::CHANGES_KEY, LOCKS_KEY, PROMISES_KEY, STOPPED_WRITE_KEY, REUSE_KEY, CATALOG_ID_KEY, CORES_KEY, OWNED_KEY, VIEW_OWNERS_KEY, METASTORE_KEY, SPARK_VERSION_KEY],
            "headers": [CALL_HEADER, REVISION_HEADER, BEHIND_TRAILER, POOL_HEADER, USER_HEADER, CALLER_HEADER,
                CANCEL_JOBS_HEADER, DEFAULTS_HEADER, REGISTRY_HEADER, REUSE_HEADER],
        });
        assert_eq!(names, example("names"));
        check::<OwnedObjects>("owned");
        check::<Cores>("cores");
        check::<LockReport>("lock-report");
        check::<LockAnswer>("lock-answer");
        check::<PromiseReport>("promise");
        check::<StoppedWrite>("stopped-write");
        check::<ReuseReport>("reuse-report");
        check::<libra_proto::types::ReuseRequest>("reuse-request");
        check::<Operations>("operations");
        check::<GrantRequest>("grant-request");
        check::<session::Open>("session-open");
        check::<session::NotRestored>("session-not-restored");
        check::<session::ChangesRequest>("session-changes-request");
        check::<session::Changes>("session-changes");
        let (id, answer) = ("request-1", &from_value(example("grant-answer")).unwrap());
        assert_eq!(
            json!(AnswerToRequest { id, answer }),
            example("grant-answer")
        );
    }

    #[test]
    fn state_and_caller_are_as_in_the_examples() {
        let (rights, groups) = (&example("state")["rights"], ["analysts".to_owned()]);
        let state = PushedState {
            registry_id: None,
            revision: Revision {
                clock_ms: 1_767_225_600_042,
                index: 17,
            },
            pools: vec![PushedPool {
                name: "etl".to_owned(),
                weight: 1,
                min_share: 2,
                reserved_cores: 1,
                preempt_after_ms: Some(500),
                scheduling_mode: SchedulingMode::Fair,
            }],
            rights: PushedRights {
                mode: "ON",
                grants: from_value(rights["grants"].clone()).unwrap(),
                users: from_value(rights["users"].clone()).unwrap(),
                groups: groups.clone().into(),
            },
        };
        assert_eq!(json!(state), example("state"));
        let header = state.caller_header(&StatementAccess {
            groups: groups.into(),
            is_admin: true,
            is_reader: true,
            runs_again: true,
        });
        let headers = MetadataMap::from_headers([header].into_iter().collect());
        let caller = headers.get_bin(CALLER_HEADER).unwrap().to_bytes().unwrap();
        assert_eq!(from_slice::<Value>(&caller).unwrap(), example("caller"));
    }
}
