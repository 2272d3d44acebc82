//! Calls to Libra's plug-in in Spark (`coordinator/spark-plugin`). [`Call`] lists them.
//!
//! Each statement names the revision of the state that it relies on. If the plug-in has an older state, or none, the
//! plug-in refuses the statement before anything runs. Then Libra pushes the current state and resends the statement.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use libra_proto::admin::GuaranteeState;
use libra_proto::registry::{LifecycleChange, StatementAccess, StreamProgress, Usage};
use libra_proto::types::{CommitLookup, CommitQuery, LockAnswer, LockReport, PLUGIN_PROTOCOL};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

use super::client::Client;
use super::error::{SparkError, SparkErrorKind};
use super::files::{FileExchange, WantedPart};
use super::plugin_protocol::{CALL_HEADER, Call, GrantAnswer, OperationKey, OperationName};
use super::pushed_state::{
    GrantMessage, OwnershipMessage, PolicyMessage, PoolSettings, PushedState, Revision, Sender,
};
use super::system_tables::{RowsAnswer, RowsRequest};

/// Time limit for a look-up in the log of a table, or for a commit to it.
const RECOVERY_LIMIT: Duration = Duration::from_secs(120);
/// The request header with the revision that a statement relies on.
const REVISION_HEADER: &str = "libra-revision";
/// The trailer by which the plug-in says that it has refused a statement because its state is too old.
const BEHIND_TRAILER: &str = "libra-behind";
/// The request header with the id of the registry in which a statement takes its locks.
const REGISTRY_HEADER: &str = "libra-registry";
/// The request header with the id of the [`PoolSettings`] that the session must have, or `none`.
const SETTINGS_HEADER: &str = "libra-settings";
/// The request header that asks for the result key of a query.
pub(super) const CACHE_HEADER: &str = "libra-cache-bin";

/// How long one call to the plug-in may take, retries included.
const CALL_LIMIT: Duration = Duration::from_secs(3);
/// Timeout for pushing a state with Ranger's policies: it can be many megabytes, and the plug-in builds an engine from
/// it.
const RANGER_PUSH_LIMIT: Duration = Duration::from_secs(20);
/// Timeout for checking a policy. The check loads its tables, and may be the first use of their catalog.
const BIND_LIMIT: Duration = Duration::from_secs(60);
/// Timeout for finding what a user owns, for which the plug-in reads all tables of all catalogs.
const OWNED_LIMIT: Duration = Duration::from_secs(25);
/// Timeout for sending a part of a file, which can exceed a megabyte.
const FILE_PART_LIMIT: Duration = Duration::from_secs(30);
/// Timeout for sending a page of a system table, which can contain many megabytes of statement texts.
const PAGE_LIMIT: Duration = Duration::from_secs(30);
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
    pub written_files: u64,
    pub shuffle_bytes: u64,
    pub spill_bytes: u64,
    /// Number of ended tasks, including the failed ones.
    pub tasks: u64,
    pub failed_tasks: u64,
    /// How long all its tasks have waited for cores, in ms.
    pub core_wait_ms: u64,
    /// Number and core time of the tasks that were killed for another pool. No other field includes them.
    pub preempted_tasks: u64,
    pub preempted_core_ms: u64,
    /// Set while all its tasks wait for cores.
    pub core_wait: Option<CoreWait>,
    /// While the operation waits for work that other operations have begun: the ids of those operations.
    pub shared_work: Option<Vec<String>>,
    /// Whether the operation's query took the small path.
    pub small_query: bool,
    /// The table that the operation waits for, because other operations are writing to the table.
    pub waits_for: Option<TableWait>,
    /// Names of the tables and views that the operation has read and changed.
    pub reads: Vec<String>,
    pub writes: Vec<String>,
    /// Changes such as `CREATE` or `DROP` of objects in `writes`.
    pub lifecycle_changes: Vec<LifecycleChange>,
    /// The policies that applied. If there are any, only administrators may see the byte and task counts.
    pub policies: Vec<String>,
    /// The streaming queries that the operation has started.
    pub streams: Vec<StreamProgress>,
    /// Privileges that the operation lacked.
    pub missing_privileges: Vec<GrantMessage>,
}

impl SparkOperation {
    /// What the operation has consumed, without the counts that a policy hides.
    #[must_use]
    pub fn visible_usage(&self) -> Usage {
        let usage = Usage {
            core_ms: self.core_ms,
            read_bytes: self.read_bytes,
            written_bytes: self.written_bytes,
            written_files: self.written_files,
            shuffle_bytes: self.shuffle_bytes,
            spill_bytes: self.spill_bytes,
            tasks: self.tasks,
            failed_tasks: self.failed_tasks,
            core_wait_ms: self.core_wait_ms,
            preempted_tasks: self.preempted_tasks,
            preempted_core_ms: self.preempted_core_ms,
            ..Usage::default()
        };
        if self.policies.is_empty() {
            usage
        } else {
            usage.with_counts_hidden()
        }
    }
}

/// A GRANT, a REVOKE or a change of a policy or owner that runs in Spark, and waits until Libra has committed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantRequest {
    pub id: String,
    pub user: String,
    pub revoke: bool,
    pub grants: Vec<GrantMessage>,
    /// If set, `grants` is empty.
    pub policy: Option<PolicyRequest>,
    /// If set, `grants` is empty.
    pub ownership: Option<OwnershipMessage>,
    /// If set, `grants` is empty.
    pub objects: Option<ObjectChanges>,
    /// The names that the statement marks as users, with the word `USER`.
    pub users: Vec<String>,
    /// Whether the statement says `ALL` in place of the privileges.
    pub all: bool,
    /// The object of the grants.
    pub object: CatalogObject,
}

/// The tables, views and schemas with grants that a statement drops, renames or creates: see `NoteObjects`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectChanges {
    pub dropped: Vec<OwnershipMessage>,
    pub existing: Vec<OwnershipMessage>,
}

/// A statement that creates or drops a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyRequest {
    /// See [`libra_proto::registry::PolicyAction::parse`].
    pub action: String,
    pub policy: PolicyMessage,
}

/// What Spark's catalog knows about a table, view, schema or catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogObject {
    /// False only if the catalog has said that there is no such object.
    pub exists: bool,
    /// The owners of the object and of its schema, each as a grant of `OWN`.
    pub owners: Vec<GrantMessage>,
    /// The canonical name: in lower case where the catalog ignores case.
    pub name: Vec<String>,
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

/// Whether one of Libra's guarantees holds on a server. The texts are empty if it does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuaranteeReport {
    pub guarantee: String,
    pub state: GuaranteeState,
    pub reason: String,
    pub cure: String,
}

/// What the plug-in knows about an operation that has failed, or that somebody has tried to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoppedWrite {
    pub changes: VisibleChanges,
    /// Whether the plug-in defers interrupts, because the write will end by itself.
    pub is_ending: bool,
}

/// What an operation has changed in tables, files and the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VisibleChanges {
    /// Nothing, and the plug-in will refuse any later change.
    None,
    /// Nothing yet. But if the operation still runs, the plug-in cannot stop it from changing the catalog.
    NoneSoFar,
    /// One DDL command has begun whose changes the plug-in cannot see. Nothing else has changed.
    InCommand,
    /// Something may have changed.
    Possible,
    /// The commit of a write has begun, and was not undone.
    InCommit,
}

/// What Spark says about a policy. Both texts are empty if one of its tables is missing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyBinding {
    /// What the names in the policy resolve to, if the policy is valid.
    pub bindings: String,
    /// Why it is not valid.
    pub problem: String,
}

impl Client {
    /// An id that is equal for servers that share their tables. It is empty if the server has a catalog of its own.
    /// `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn catalog_id(&self) -> Result<Option<String>, SparkError> {
        self.call_plugin(Call::CatalogId, CALL_LIMIT).await
    }

    /// Why Spark cannot use its remote metastore; empty if it can. `None` if it has no such metastore, or no plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn metastore_problem(&self) -> Result<Option<String>, SparkError> {
        let problem = self.call_plugin(Call::MetastoreProblem, CALL_LIMIT).await?;
        Ok(problem.flatten())
    }

    /// Why Spark cannot use each catalog other than its own; an empty text if it can.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn catalog_problems(&self) -> Result<BTreeMap<String, String>, SparkError> {
        let problems = self.call_plugin(Call::CatalogProblems, CALL_LIMIT).await?;
        Ok(problems.unwrap_or_default())
    }

    /// The names of all views, by owner. The plug-in reads all catalogs for that. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer within `limit`.
    pub async fn views_by_owner(
        &self,
        limit: Duration,
    ) -> Result<Option<BTreeMap<String, Vec<String>>>, SparkError> {
        self.call_plugin(Call::ViewsByOwner, limit).await
    }

    /// The version of Spark. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn spark_version(&self) -> Result<Option<String>, SparkError> {
        self.call_plugin(Call::SparkVersion, CALL_LIMIT).await
    }

    /// The cores of the server. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn cores(&self) -> Result<Option<Cores>, SparkError> {
        self.call_plugin(Call::Cores, CALL_LIMIT).await
    }

    /// Answers the plug-in's last lock report, and waits up to 2 s for its next report. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn exchange_locks(
        &self,
        answer: &LockAnswer,
    ) -> Result<Option<LockReport>, SparkError> {
        self.call_plugin(Call::ExchangeLocks(answer), 2 * CALL_LIMIT)
            .await
    }

    pub(super) async fn exchange_file(
        &self,
        exchange: &FileExchange,
    ) -> Result<Option<WantedPart>, SparkError> {
        let wanted = self
            .call_plugin(Call::ExchangeFile(exchange), FILE_PART_LIMIT)
            .await?;
        wanted.ok_or_else(|| SparkError::rejected("Spark has no plug-in of Libra"))
    }

    /// Whether an earlier process at this address ran on the same machine, and no longer exists there.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn has_ended(&self, process: &str) -> Result<bool, SparkError> {
        Ok(self
            .call_plugin(Call::HasEnded(process), CALL_LIMIT)
            .await?
            == Some(true))
    }

    /// Looks the commit of a lost server up in the table's log.
    ///
    /// # Errors
    /// When Spark gives no answer in time, or cannot read the log.
    pub async fn find_commit(&self, query: &CommitQuery) -> Result<CommitLookup, SparkError> {
        let lookup = self
            .call_plugin(Call::FindCommit(query), RECOVERY_LIMIT)
            .await?;
        lookup.ok_or_else(|| SparkError::rejected("Spark has no plug-in of Libra"))
    }

    /// Makes sure that a lost server's commit can no longer take effect. False if that is not possible yet.
    ///
    /// # Errors
    /// When Spark gives no answer in time, or cannot commit a barrier.
    pub async fn block_commit(&self, query: &CommitQuery) -> Result<bool, SparkError> {
        Ok(self
            .call_plugin(Call::BlockCommit(query), RECOVERY_LIMIT)
            .await?
            == Some(true))
    }

    /// Which guarantees hold on this server. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn guarantees(&self) -> Result<Option<Vec<GuaranteeReport>>, SparkError> {
        self.call_plugin(Call::Guarantees, CALL_LIMIT).await
    }

    /// What the plug-in knows about an operation that has failed or was interrupted: `Some(None)` if nothing, and `None`
    /// without a plug-in. After this call, the plug-in does not let the operation begin a commit.
    pub(crate) async fn stopped_write(
        &self,
        session: &str,
        operation: &str,
    ) -> Result<Option<Option<StoppedWrite>>, SparkError> {
        let call = Call::StoppedWrite(OperationKey { session, operation });
        self.call_plugin(call, CALL_LIMIT).await
    }

    /// Lets these operations do more work than a small query. Returns those that still wait for this permission.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn allow_long_work(
        &self,
        allowed: &[OperationName],
    ) -> Result<Vec<OperationName>, SparkError> {
        let waiting = self.call_plugin(Call::AllowLongWork(allowed), CALL_LIMIT);
        Ok(waiting.await?.unwrap_or_default())
    }

    /// Whether Spark may still run tasks of an operation. Generated code can ignore an interrupt, so tasks can run for
    /// minutes after their operation has ended. Also true if Spark does not answer. False if Spark has no plug-in.
    pub(super) async fn may_have_tasks(&self, operation_id: &str) -> bool {
        let tasks = self.call_plugin::<BTreeMap<String, u64>>(Call::RunningTasks, CALL_LIMIT);
        match tasks.await {
            Ok(tasks) => tasks.is_some_and(|tasks| tasks.contains_key(operation_id)),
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
        self.call_plugin(Call::Operations(since), CALL_LIMIT).await
    }

    /// An operation's plans and the stages that compute them. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn profile<T: DeserializeOwned>(
        &self,
        operation_id: &str,
    ) -> Result<Option<T>, SparkError> {
        self.call_plugin(Call::Profile(operation_id), CALL_LIMIT)
            .await
    }

    /// Waits some seconds for the next GRANT or REVOKE statement of this Spark. `Ok(None)` if there was none.
    ///
    /// # Errors
    /// When Spark gives no answer in time, or has no plug-in.
    pub async fn grant_request(&self) -> Result<Option<GrantRequest>, SparkError> {
        let request = self.call_plugin(Call::NextGrantRequest, CALL_LIMIT).await?;
        request.ok_or_else(|| SparkError::unreadable(&self.at_server("the plug-in is missing")))
    }

    /// What Spark's catalog knows about the object of a grant. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn catalog_object(
        &self,
        grant: &GrantMessage,
    ) -> Result<Option<CatalogObject>, SparkError> {
        self.call_plugin(Call::CatalogObject(grant), CALL_LIMIT)
            .await
    }

    /// Tries a policy on its table. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn bind_policy(
        &self,
        policy: &PolicyMessage,
    ) -> Result<Option<PolicyBinding>, SparkError> {
        self.call_plugin(Call::BindPolicy(policy), BIND_LIMIT).await
    }

    /// What a user owns. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn owned_objects(&self, user: &str) -> Result<Option<OwnedObjects>, SparkError> {
        self.call_plugin(Call::OwnedObjects(user), OWNED_LIMIT)
            .await
    }

    /// The privileges that requests have lacked since the last call. `None` without a plug-in, or if the call fails.
    pub async fn take_missing_privileges(&self) -> Option<Vec<GrantMessage>> {
        self.call_plugin(Call::TakeMissingPrivileges, CALL_LIMIT)
            .await
            .ok()?
    }

    /// Ends a GRANT or REVOKE statement.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn answer_grant(&self, id: &str, answer: &GrantAnswer) -> Result<(), SparkError> {
        let call = Call::AnswerGrant { id, answer };
        self.call_plugin::<()>(call, CALL_LIMIT).await.map(drop)
    }

    /// Waits some seconds until a statement of this Spark needs rows of a system table. `Ok(None)` if none does.
    ///
    /// # Errors
    /// When Spark gives no answer in time, or has no plug-in with system tables.
    pub async fn rows_request(&self) -> Result<Option<RowsRequest>, SparkError> {
        let registry = self.state().and_then(|state| state.registry_id.clone());
        let call = Call::NextRowsRequest(registry.as_deref().unwrap_or_default());
        let request = self.call_plugin(call, CALL_LIMIT).await?;
        request.ok_or_else(|| SparkError::unreadable(&self.at_server("the plug-in is missing")))
    }

    /// Delivers a page of a system table.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn answer_rows(&self, answer: &RowsAnswer) -> Result<(), SparkError> {
        let call = Call::AnswerRows(answer);
        self.call_plugin::<()>(call, PAGE_LIMIT).await.map(drop)
    }

    /// The state that the plug-in must have. `None` if the address was made without such a state.
    pub fn state(&self) -> Option<Arc<PushedState>> {
        self.address().state()
    }

    /// Sends this state to the plug-in. If the plug-in already has a later state, it keeps the later state.
    ///
    /// # Errors
    /// When Spark gives no answer in time. Without the state, the plug-in refuses all statements.
    pub async fn push(&self, state: &PushedState) -> Result<(), SparkError> {
        self.push_to_plugin(state, CALL_LIMIT).await.map(drop)
    }

    /// Like [`Self::push`], for a plug-in that probably has the state. The state grows with the number of grants, so it is
    /// sent only if the plug-in lacks it.
    ///
    /// # Errors
    /// As [`Self::push`].
    pub async fn push_if_behind(&self, state: &PushedState) -> Result<(), SparkError> {
        self.ensure_state(state, CALL_LIMIT).await.map(drop)
    }

    /// Pushes `state` unless the plug-in is up to date. Returns false if Spark has no plug-in. `limit` applies to each
    /// of up to two calls.
    pub(super) async fn ensure_state(
        &self,
        state: &PushedState,
        limit: Duration,
    ) -> Result<bool, SparkError> {
        // Push a placeholder to learn the plug-in's revision.
        let placeholder = state.placeholder();
        if placeholder.revision == state.revision {
            // If the plug-in kept the placeholder, it would ignore this state, which has the same revision.
            return self.push_to_plugin(state, limit).await;
        }
        let answer = self
            .call_plugin::<Option<String>>(Call::PushState(&placeholder), limit)
            .await;
        if let Ok(Some(revision)) = &answer
            && revision.as_deref().and_then(Revision::parse) < Some(state.revision)
        {
            return self.push_to_plugin(state, limit).await;
        }
        self.record_push(state, matches!(answer, Ok(Some(_))));
        answer.map(|it| it.is_some())
    }

    /// False if Spark has no plug-in.
    async fn push_to_plugin(
        &self,
        state: &PushedState,
        limit: Duration,
    ) -> Result<bool, SparkError> {
        let limit = match state.privileges.ranger {
            Some(_) => limit.max(RANGER_PUSH_LIMIT),
            None => limit,
        };
        let revision = self
            .call_plugin::<String>(Call::PushState(state), limit)
            .await;
        self.record_push(state, matches!(revision, Ok(Some(_))));
        revision.map(|it| it.is_some())
    }

    /// Sends the settings of a pool to the plug-in. Returns why Spark refuses some of them, by key. `None` without a plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn push_settings(
        &self,
        settings: &PoolSettings,
    ) -> Result<Option<BTreeMap<String, String>>, SparkError> {
        self.call_plugin(Call::PushSettings(settings), CALL_LIMIT)
            .await
    }

    /// Returns the header that applies a pool's settings to the session of a request. The settings are pushed each
    /// time, because only a successful push proves that the server will obey the header.
    ///
    /// # Errors
    /// When the server cannot enforce the settings, or gives no answer in time.
    pub async fn settings_header(&self, access: &StatementAccess) -> Result<HeaderMap, Status> {
        let pool = &access.settings_pool;
        let Some(state) = self.state().filter(|_| !pool.is_empty()) else {
            return Ok(HeaderMap::new());
        };
        let settings = state.settings.get(pool);
        if let Some(settings) = settings {
            let problem = match self.push_settings(settings).await.map_err(not_pushed)? {
                Some(refused) => refused
                    .into_keys()
                    .next()
                    .map(|key| format!("Spark refuses {key} or its value")),
                None => Some("Libra's plug-in is not installed there".to_owned()),
            };
            if let Some(problem) = problem {
                let what = self.at_server(&format!(
                    "Libra cannot apply the Spark settings of the pool `{pool}`"
                ));
                return Err(Status::failed_precondition(format!(
                    "the statement did not run: {what}, because {problem}"
                )));
            }
        }
        let id = HeaderValue::from_str(settings.map_or("none", |it| &it.id));
        let id = id.map_err(|error| Status::internal(error.to_string()))?;
        Ok(HeaderMap::from_iter([(
            HeaderName::from_static(SETTINGS_HEADER),
            id,
        )]))
    }

    /// Fails if the sender's privileges or identity must be enforced, but Spark has no plug-in.
    async fn require_plugin(&self, access: &StatementAccess) -> Result<(), Status> {
        let Some(state) = self.state().filter(|state| state.needs_plugin(access)) else {
            return Ok(());
        };
        if self.has_plugin_for(&state)
            || Box::pin(self.ensure_state(&state, CALL_LIMIT))
                .await
                .map_err(not_pushed)?
        {
            return Ok(());
        }
        let what = self.at_server(match state.catalog_identity {
            Some(_) => "Libra cannot give catalogs your identity",
            None => "Libra cannot check privileges",
        });
        let message = format!(
            "the statement did not run: {what}, because Libra's plug-in is not installed there"
        );
        Err(Status::failed_precondition(message))
    }

    /// Like [`Client::forward`], for a client's request to analyse or run a plan. `request` builds a new request for
    /// each attempt.
    ///
    /// # Errors
    /// As [`Client::forward`]. Also fails if the plug-in does not accept the current state, or if privileges must be
    /// checked and the plug-in is missing.
    ///
    /// # Cancel safety
    /// If the future is dropped, it is unknown whether Spark has received the request.
    pub async fn forward_statement(
        &self,
        sender: Sender<'_>,
        request: impl Fn() -> http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        let send = move |required: HeaderMap| {
            let mut request = request();
            request.headers_mut().extend(required);
            async move {
                let response = self.forward(request).await?;
                match Status::from_header_map(response.headers()) {
                    Some(status) if is_behind(&status) => Err(status),
                    _ => Ok(response),
                }
            }
        };
        self.start_statement(sender, send).await
    }

    /// Sends a statement by calling `send` with Libra's headers. If the plug-in refuses the statement because the
    /// plug-in's state is too old, this method pushes the current state and sends the statement again.
    pub(super) async fn start_statement<T, F>(
        &self,
        sender: Sender<'_>,
        send: impl Fn(HeaderMap) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        self.require_plugin(sender.access).await?;
        let settings = Box::pin(self.settings_header(sender.access)).await?;
        let begun = Instant::now();
        // All attempts require the same revision. If each required the latest one, the plug-in might never catch up.
        let mut required = state_headers(self.state().as_deref());
        required.insert(CALL_HEADER, PLUGIN_PROTOCOL.into());
        required.extend(settings);
        required.extend(self.sender_headers(sender));
        for _ in 0..MAX_ATTEMPTS {
            match send(required.clone()).await {
                Err(status) if is_behind(&status) => {}
                answer => return answer,
            }
            if let Some(state) = self.state() {
                let pushed = self.push(&state).await;
                pushed.map_err(not_pushed)?;
            }
            if begun.elapsed() > REPEAT_WITHIN {
                return Err(Status::unavailable("Libra's plug-in in Spark is slow"));
            }
        }
        Err(Status::failed_precondition(
            "Libra's plug-in in Spark did not accept the current pool settings, so the statement did not run; see \
             Spark's log",
        ))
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
        SparkErrorKind::Rejected | SparkErrorKind::Unimplemented => {
            Status::failed_precondition(error.error.message)
        }
        // The caller must learn that the server is down, and so has not received the statement.
        SparkErrorKind::Refused => {
            let mut status = Status::unavailable(error.to_string());
            status.set_source(Arc::new(io::Error::from(io::ErrorKind::ConnectionRefused)));
            status
        }
        _ => Status::unavailable(error.to_string()),
    }
}

fn is_behind(status: &Status) -> bool {
    status.metadata().contains_key(BEHIND_TRAILER)
}

#[cfg(test)]
mod tests {
    use libra_proto::admin::SchedulingMode;
    use serde_json::{Value, from_slice, from_value, json};
    use tonic::metadata::MetadataMap;

    use super::super::binding::{OWNER_HEADER, SECRET_HEADER};
    use super::super::conf::DEFAULTS_HEADER;
    use super::super::end_request::EndRequest;
    use super::super::plugin_protocol::{CALL_KEY, RESULT_KEY, StatementKey};
    use super::super::pushed_state::{CALLER_HEADER, PushedPool, PushedPrivileges};
    use super::super::sender::{
        SCAN_LIMITS_HEADER, SMALL_WORK_HEADER, TICKET_HEADER, scan_limits_message,
    };
    use super::super::session::{
        CANCEL_JOBS_HEADER, NEEDS_STATEMENT_TRAILER, NO_JOBS_HEADER, OPERATION_HEADER, POOL_HEADER,
        STATEMENT_HEADER, USER_HEADER,
    };
    use super::super::session_messages as session;
    use super::super::statement_end::EndAnswer;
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
    fn the_plugin_protocol_matches_the_example_files() {
        let names = json!({
            "protocol": PLUGIN_PROTOCOL,
            "keys": [CALL_KEY, RESULT_KEY],
            "headers": [CALL_HEADER, REVISION_HEADER, BEHIND_TRAILER, POOL_HEADER, USER_HEADER, CALLER_HEADER,
                CANCEL_JOBS_HEADER, DEFAULTS_HEADER, REGISTRY_HEADER, CACHE_HEADER, STATEMENT_HEADER, SETTINGS_HEADER,
                SMALL_WORK_HEADER, SCAN_LIMITS_HEADER, TICKET_HEADER, OPERATION_HEADER, NO_JOBS_HEADER,
                NEEDS_STATEMENT_TRAILER, SECRET_HEADER, OWNER_HEADER],
        });
        assert_eq!(names, example("names"));
        let limit = libra_proto::registry::ScanLimit {
            pool: "reports".to_owned(),
            max_bytes: 1_000_000,
            max_partitions: 0,
        };
        assert_eq!(scan_limits_message(&[limit]), example("scan-limits"));
        check::<OwnedObjects>("owned");
        check::<Cores>("cores");
        check::<OperationName>("operation-key");
        check::<super::super::probe_request::ProbeRequest>("probe");
        check::<FileExchange>("file-exchange");
        check::<WantedPart>("wanted-part");
        check::<RowsRequest>("rows-request");
        check::<RowsAnswer>("rows-answer");
        check::<PoolSettings>("pool-settings");
        check::<super::super::DriverLog>("statement-log");
        check::<LockReport>("lock-report");
        check::<LockAnswer>("lock-answer");
        check::<CommitQuery>("commit-query");
        check::<CommitLookup>("commit-lookup");
        check::<GuaranteeReport>("guarantee");
        check::<StoppedWrite>("stopped-write");
        check::<EndRequest>("statement-end");
        check::<EndAnswer>("end-report");
        check::<libra_proto::types::CacheRequest>("cache-request");
        check::<Operations>("operations");
        check::<GrantRequest>("grant-request");
        check::<session::Open>("session-open");
        check::<session::Opened>("session-opened");
        check::<session::ChangesRequest>("session-changes-request");
        check::<session::Changes>("session-changes");
    }

    #[test]
    fn serialized_calls_match_the_example_files() {
        fn read<T: DeserializeOwned>(name: &str) -> T {
            from_value(example(name)).unwrap()
        }
        let (id, answer) = ("request-1", &read("grant-answer"));
        let grant = &read::<GrantRequest>("grant-request").grants[0];
        let key = OperationKey {
            session: "session-1",
            operation: "operation-1",
        };
        assert_eq!(json!(Call::StoppedWrite(key)), example("call"));
        assert_eq!(json!(key), example("operation-key"));
        let statement = StatementKey {
            user: "alice",
            operation: "operation-1",
        };
        assert_eq!(json!(statement), example("statement-key"));
        assert_eq!(
            json!(Call::AnswerGrant { id, answer })["argument"],
            example("grant-answer")
        );
        let names = [
            Call::SparkVersion,
            Call::CatalogId,
            Call::MetastoreProblem,
            Call::CatalogProblems,
            Call::Cores,
            Call::Guarantees,
            Call::PushState(&example_state()),
            Call::ExchangeLocks(&read("lock-answer")),
            Call::HasEnded(""),
            Call::FindCommit(&read("commit-query")),
            Call::BlockCommit(&read("commit-query")),
            Call::Operations(0),
            Call::RunningTasks,
            Call::Profile(""),
            Call::StatementEnd(&read("statement-end")),
            Call::StatementLog(statement),
            Call::StoppedWrite(key),
            Call::AllowLongWork(&[]),
            Call::NextGrantRequest,
            Call::AnswerGrant { id, answer },
            Call::CatalogObject(grant),
            Call::BindPolicy(&PolicyMessage::default()),
            Call::OwnedObjects(""),
            Call::ViewsByOwner,
            Call::TakeMissingPrivileges,
            Call::PushSettings(&read("pool-settings")),
            Call::OpenSession(&read("session-open")),
            Call::SessionChanges(&read("session-changes-request")),
            Call::IsAnalyzed(""),
            Call::ExchangeFile(&read("file-exchange")),
            Call::Probe(&read("probe")),
            Call::NextRowsRequest(""),
            Call::AnswerRows(&read("rows-answer")),
        ]
        .map(|call| json!(call)["call"].take());
        assert_eq!(json!(names[..]), example("calls"));
        assert_eq!(
            json!(read::<PolicyBinding>("policy-binding")),
            example("policy-binding")
        );
    }

    fn example_state() -> PushedState {
        let privileges = &example("state")["privileges"];
        PushedState {
            registry_id: None,
            catalog_identity: from_value(example("state")["catalogIdentity"].take()).unwrap(),
            requires_plugin: true,
            settings: BTreeMap::new(),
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
            privileges: PushedPrivileges {
                mode: "ON",
                grants: from_value(privileges["grants"].clone()).unwrap(),
                policies: from_value(privileges["policies"].clone()).unwrap(),
                owners: from_value(privileges["owners"].clone()).unwrap(),
                ranger: from_value(privileges["ranger"].clone()).unwrap(),
                own_groups: from_value(privileges["ownGroups"].clone()).unwrap(),
                users: from_value(privileges["users"].clone()).unwrap(),
                groups: ["analysts".to_owned()].into(),
            },
        }
    }

    #[test]
    fn serialized_state_and_caller_header_match_the_example_files() {
        let state = example_state();
        assert_eq!(json!(state), example("state"));
        let header = state.caller_header(&StatementAccess {
            groups: ["analysts".to_owned()].into(),
            own_groups: ["analysts".to_owned()].into(),
            is_admin: true,
            is_reader: true,
            runs_again: true,
            ..StatementAccess::default()
        });
        let headers = MetadataMap::from_headers([header].into_iter().collect());
        let caller = headers.get_bin(CALLER_HEADER).unwrap().to_bytes().unwrap();
        assert_eq!(from_slice::<Value>(&caller).unwrap(), example("caller"));
    }

    #[test]
    fn an_oversized_caller_header_keeps_only_the_referenced_groups() {
        for (others, sent, has_all_groups) in [(200, 202, true), (400, 2, false)] {
            let groups = (0..others).map(|n| format!("team-{n:05}"));
            let header = example_state().caller_header(&StatementAccess {
                groups: groups
                    .chain(["Analysts", "analysts"].map(str::to_owned))
                    .collect(),
                ..StatementAccess::default()
            });
            assert!(header.1.len() <= 4_096);
            let headers = MetadataMap::from_headers([header].into_iter().collect());
            let caller = headers.get_bin(CALLER_HEADER).unwrap().to_bytes().unwrap();
            let caller: Value = from_slice(&caller).unwrap();
            assert_eq!(caller["groups"].as_array().unwrap().len(), sent);
            assert_eq!(caller["groups"][sent - 1], "analysts");
            assert_eq!(caller["hasAllGroups"], has_all_groups);
        }
    }
}
