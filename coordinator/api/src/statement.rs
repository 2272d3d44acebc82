//! API types of statements.

use std::borrow::Cow;

use libra_proto::admin::{self, StatementState, WaitReason};
use libra_proto::registry::{self, StatementRecord};
use libra_proto::secrets;
use libra_proto::types::{JobId, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::request::parameters_schema;
use crate::{Cause, Rows, StatementResult, Stream, Timestamp, Usage};

/// A statement, with its state and its result.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Statement {
    /// The statement's id, unique in the cluster. Ids are numbered in order of acceptance.
    #[schema(example = "job-17")]
    pub job_id: String,
    /// The id of the statement's session.
    #[schema(example = "default")]
    pub session_id: String,
    /// The id of the Spark session for which the statement was accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spark_session_id: Option<String>,
    /// The kind of statement. Always `sql`.
    #[schema(example = "sql")]
    pub kind: String,
    /// The interface that the statement came from: `rest`, `cli` (`libra sql`), `connect` (PySpark, JDBC, dbt),
    /// `flight` (ADBC, BI tools), `thrift` (beeline, Hive's JDBC driver) or `mcp` (agents).
    #[schema(value_type = String, example = "rest")]
    pub source: Cow<'static, str>,
    /// The statement's pool.
    #[schema(example = "default")]
    pub pool: String,
    /// The user as whom the statement runs.
    #[schema(example = "anonymous")]
    pub user: String,
    /// The proxy or administrator who sent the statement for `user`. Missing if the user sent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "superset")]
    pub proxy: Option<String>,
    /// The statement's state: `queued`, `running`, `succeeded`, `failed` or `cancelled`. A statement never returns to
    /// an earlier state.
    #[schema(value_type = String, example = "succeeded")]
    pub state: StatementState,
    /// Whether the statement has changed tables, files or the catalog. `yes`: it ran to its end. `no`: it has changed
    /// nothing, so it is safe to run it again. `unknown`: it may have, also in part. Missing until the statement has ended,
    /// and for a statement that cannot write, such as a query or `SET`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written: Option<Written>,
    /// Number of the statement's runs in Spark. A statement can run again after the loss of its server, and a
    /// write also after it has lost a conflict.
    #[serde(default)]
    pub attempts: u32,
    /// True if the server of a write was lost, and its commit was then found in the table's log. The result has no rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovered: Option<bool>,
    /// What the statement waits for: while it is queued, or while it runs and needs a table that others write, or a core
    /// of Spark.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<WaitingFor>,
    /// True if the statement has ended, but Spark still computes it. It keeps its slot until then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spark_busy: Option<bool>,
    /// True while the connection to Spark is lost and is being restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reconnecting: Option<bool>,
    /// The statement's text; secrets are hidden.
    #[schema(example = "SELECT 1")]
    pub code: String,
    /// The values for the parameter markers in the statement's text.
    #[schema(schema_with = parameters_schema)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Value>,
    /// The description from the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The tags from the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The id of the coordinator that runs the statement, or ran it.
    #[schema(example = 1)]
    pub owner_node_id: u64,
    /// The id of the statement's operation in Spark.
    pub operation_id: String,
    /// When the statement was accepted.
    pub submitted_at: Timestamp,
    /// When the statement got a slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    /// When the statement ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Timestamp>,
    /// When somebody requested to cancel the statement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancel_requested_at: Option<Timestamp>,
    /// The user who requested that. Absent if Libra itself did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelled_by: Option<String>,
    /// Why the statement is cancelled. Absent if the user gave no reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancel_reason: Option<String>,
    /// Milliseconds from acceptance to start, or to the end if the statement never started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_time_ms: Option<u64>,
    /// Milliseconds from start to end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub execution_time_ms: Option<u64>,
    /// The statement's progress, while it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// What the statement has consumed in Spark so far. It can grow for some seconds after the statement's end. Missing
    /// if the statement had no tasks, or if Spark has no plug-in of Libra.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// The tables and views that the statement has read. Known some seconds after the statement's end, if Spark has the
    /// plug-in of Libra. A streaming query has them while it runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reads: Vec<String>,
    /// The tables and views that the statement has changed, created or dropped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub writes: Vec<String>,
    /// The row filters, masks and hidden columns that applied. With any, `usage` has only times: its bytes and tasks are 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(example = json!(["by_region on spark_catalog.hr.pay"]))]
    pub policies: Vec<String>,
    /// True if the statement's query took the small path; otherwise missing. Known like `usage`. A statement with
    /// `policies` never has it, because the path tells the size of hidden rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub small_query: Option<bool>,
    /// The streaming queries that the statement has started, at most 100. Ended ones keep their last progress.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub streams: Vec<Stream>,
    /// Whether the result came from the result cache.
    #[serde(default)]
    #[schema(required = true)]
    pub cache: CacheStatus,
    /// What a successful load has skipped in its file, or has kept as text. Only the response for one statement has
    /// them, and only for a caller who may read the result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(example = json!(["skipped lines 1 to 2 of a.csv, above the header"]))]
    pub notes: Vec<String>,
    /// Why the statement failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
    /// The statement's result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<StatementResult>,
}

/// Whether a statement has changed data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Written {
    /// It ran to its end.
    Yes,
    /// It has changed nothing.
    No,
    /// It may have changed data, also in part.
    Unknown,
}

impl Written {
    fn of(written: registry::Written) -> Option<Self> {
        match written {
            registry::Written::Unspecified => None,
            registry::Written::Yes => Some(Self::Yes),
            registry::Written::No => Some(Self::No),
            registry::Written::Unknown => Some(Self::Unknown),
        }
    }
}

/// What a statement waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitingFor {
    /// The reason. `slot`: all slots of Spark are taken, or other statements come first. `pool-limit`: the statement's
    /// pool already runs its maximum number of statements. `pool-paused`: an operator has paused the pool.
    /// `session-starting`: the statement's session has no Spark session yet. `spark-unreachable`: Spark does not
    /// answer. `table`: the statement runs, and needs a table that other statements write. `spark-busy`: Spark still
    /// computes statements that have ended. `earlier-statement`: an earlier statement of its session comes first,
    /// such as a `USE`. `core`: the statement runs, but all its tasks wait for cores. `equal-query`: an equal
    /// query runs, and this one will get its result. `server-starting`: a Spark server of its server group is starting.
    /// `group-at-max`: its server group needs more servers than it may have. `no-capacity`: Spark's cluster has no capacity
    /// for another server. `recovery`: its server was lost during its commit, and the outcome is not known yet.
    /// `shared-work`: the statement runs, and needs work that other statements have begun, such as filling a cache.
    #[schema(value_type = String, example = "slot")]
    pub reason: WaitReason,
    /// Number of statements that this one waits for. If it is queued, these are the statements of the same pool that
    /// will start before it. In a FAIR pool users take turns, so this number can also rise.
    #[schema(example = 3)]
    pub ahead: u64,
    /// The table that the statement waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "spark_catalog.default.orders")]
    pub table: Option<String>,
    /// The ids of the statements that this one waits for, if Libra knows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub job_ids: Vec<String>,
    /// With `spark-unreachable`: why Libra cannot use a Spark server that accepts connections, and what helps. With
    /// `table`: which server or batch has the lock. With `core`: why preemption spares the tasks that hold the cores.
    /// With `server-starting`, `group-at-max` and `no-capacity`: the server, the limit, or why the last start has failed.
    /// With `slot`: that its Spark server was lost, and another statement runs again first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl From<admin::WaitingFor> for WaitingFor {
    fn from(waiting_for: admin::WaitingFor) -> Self {
        Self {
            reason: waiting_for.reason(),
            ahead: waiting_for.ahead,
            table: non_empty(&waiting_for.table),
            message: non_empty(&waiting_for.message),
            job_ids: waiting_for.job_ids,
        }
    }
}

/// The progress of a running statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// Number of Spark tasks that are done.
    pub completed_tasks: u64,
    /// Number of Spark tasks that are known so far, including those that are done.
    pub total_tasks: u64,
}

/// Why a statement or a session failed. The error comes from Spark or, if its class begins with `LIBRA_`, from Libra.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Error {
    /// The error class, from Spark or Libra.
    #[schema(example = "TABLE_OR_VIEW_NOT_FOUND")]
    pub error_class: String,
    /// The SQLSTATE.
    #[schema(example = "42P01")]
    pub sql_state: String,
    /// The message.
    pub message: String,
    /// The parts of the statement's text that caused the error.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub query_context: Vec<QueryContext>,
    /// The exceptions that have led to the error, the outermost first. The last one is the root cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<Cause>,
}

/// The part of a statement, or of a view's definition, that caused an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueryContext {
    /// The type of the object whose definition contains the text, such as a view.
    pub object_type: String,
    /// The name of the object whose definition contains the text.
    pub object_name: String,
    /// Index of the first character of the part, from 0.
    pub start_index: i32,
    /// Index of the last character of the part.
    pub stop_index: i32,
    /// The part of the text that caused the error.
    pub fragment: String,
    /// The place in the client's program that sent the statement.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub call_site: String,
    /// A readable summary of this context.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub summary: String,
}

/// The outcome of a statement's lookup in the result cache.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CacheStatus {
    /// True if the statement got the result of an equal query, so that Spark did not run it.
    pub hit: bool,
    /// The cache level that had the hit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<CacheLevel>,
    /// The id of the query that computed the result, if the caller may see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "job-17")]
    pub source_job_id: Option<String>,
    /// Set if only the pool's `maxStalenessSeconds` has allowed the hit. The result has all writes that are older.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<f64>,
    /// Why the query missed the cache. After a hit in Spark: why it missed the coordinator cache. A new query or a changed
    /// table is an ordinary miss, and has no reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "it reads no table")]
    pub miss_reason: Option<String>,
}

impl CacheStatus {
    fn of(record: &StatementRecord) -> Self {
        let level = record.cache_source().map(|_| {
            if record.is_coordinator_hit() {
                CacheLevel::Coordinator
            } else {
                CacheLevel::Spark
            }
        });
        let age_ms = record.cache.as_ref().and_then(|it| it.age_ms);
        let reasons = [record.spark_miss_reason(), record.coordinator_miss_reason()];
        let reasons: Vec<_> = reasons.into_iter().flatten().collect();
        Self {
            hit: level.is_some(),
            level,
            source_job_id: None,
            age_seconds: age_ms.map(|ms| ms as f64 / 1e3),
            miss_reason: non_empty(&reasons.join("; ")),
        }
    }
}

/// A level of the result cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum CacheLevel {
    /// The coordinators have answered alone.
    Coordinator,
    /// Spark has analysed the query, and skipped its execution.
    Spark,
}

impl Statement {
    /// Converts a statement's registry record, and hides the secrets in its texts. `owner` is the current owner of the
    /// session. The caller adds `result`, `waiting_for`, `spark_busy`, `cache.source_job_id`, and two fields that only the
    /// owner knows: `progress` and `reconnecting`.
    pub fn of(record: &StatementRecord, owner: NodeId) -> Self {
        let record = &*secrets::redact_statement(record);
        let owner_node_id = match record.ended_on_node {
            0 => owner.0,
            ended_on => ended_on,
        };
        Self {
            job_id: JobId(record.job).to_string(),
            session_id: record.session_id.clone(),
            spark_session_id: non_empty(&record.spark_session_id),
            kind: record.kind.clone(),
            source: record.source().label().into(),
            pool: record.pool.clone(),
            user: record.user.clone(),
            proxy: non_empty(&record.proxy),
            state: record.state().into(),
            written: Written::of(record.written()),
            attempts: record.runs(),
            recovered: record.recovered.then_some(true),
            waiting_for: None,
            spark_busy: None,
            reconnecting: None,
            code: record.code.clone(),
            parameters: serde_json::from_str(&record.parameters).ok(),
            description: record.description.clone(),
            tags: record.tags.clone(),
            owner_node_id,
            operation_id: record.operation_id.clone(),
            submitted_at: Timestamp::at(record.submitted_at_ms),
            started_at: Timestamp::if_set(record.started_at_ms),
            completed_at: Timestamp::if_set(record.completed_at_ms),
            cancel_requested_at: Timestamp::if_set(record.cancel_requested_at_ms),
            cancelled_by: record.canceller().map(str::to_owned),
            cancel_reason: Some(record.cancel_reason.clone()).filter(|it| !it.is_empty()),
            queue_time_ms: Self::queue_time_ms(record),
            execution_time_ms: Self::execution_time_ms(record),
            progress: None,
            usage: record.usage.map(Usage::from),
            reads: record.reads.clone(),
            writes: record.writes.clone(),
            policies: record.policies.clone(),
            small_query: record.small_query.then_some(true),
            streams: record.streams.iter().map(Stream::from).collect(),
            cache: CacheStatus::of(record),
            notes: Vec::new(),
            error: record.error.as_ref().map(Error::of),
            result: None,
        }
    }

    /// Milliseconds from acceptance to start, or to the end if the statement never started. `None` while it is queued.
    pub fn queue_time_ms(record: &StatementRecord) -> Option<u64> {
        between(record.submitted_at_ms, record.started_at_ms).or(Self::total_time_ms(record))
    }

    /// Milliseconds from start to end. `None` unless the statement has both.
    pub fn execution_time_ms(record: &StatementRecord) -> Option<u64> {
        between(record.started_at_ms, record.completed_at_ms)
    }

    /// Milliseconds from acceptance to end. `None` until the statement has ended.
    pub fn total_time_ms(record: &StatementRecord) -> Option<u64> {
        between(record.submitted_at_ms, record.completed_at_ms)
    }

    /// The error class, if the statement has failed.
    pub fn error_class(&self) -> Option<&str> {
        self.error.as_ref().map(|error| error.error_class.as_str())
    }

    /// The rows in the statement's result; empty if there is no result, or if it has no rows.
    pub fn rows(&self) -> Vec<Vec<Value>> {
        let rows = self.result.as_ref().and_then(|result| result.rows.as_ref());
        rows.map(Rows::values).unwrap_or_default()
    }
}

impl Error {
    /// Converts an error in the registry, and hides the secrets in its message.
    pub fn of(error: &registry::StatementError) -> Self {
        let cause = |cause: &registry::ErrorCause| Cause {
            class: cause.r#type.clone(),
            message: secrets::redact(&cause.message).into_owned(),
        };
        Self {
            error_class: error.error_class.clone(),
            sql_state: error.sql_state.clone(),
            message: secrets::redact(&error.message).into_owned(),
            query_context: error.query_context.iter().map(QueryContext::of).collect(),
            causes: error.causes.iter().map(cause).collect(),
        }
    }
}

impl QueryContext {
    fn of(context: &registry::QueryContext) -> Self {
        Self {
            object_type: context.object_type.clone(),
            object_name: context.object_name.clone(),
            start_index: context.start_index,
            stop_index: context.stop_index,
            fragment: context.fragment.clone(),
            call_site: context.call_site.clone(),
            summary: context.summary.clone(),
        }
    }
}

/// Milliseconds between two times. `None` if one of the times is 0, which means that it is not set.
pub(crate) fn between(from_ms: u64, to_ms: u64) -> Option<u64> {
    (from_ms != 0 && to_ms != 0).then(|| to_ms.saturating_sub(from_ms))
}

pub(crate) fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ended_statement_reports_the_node_that_ran_it() {
        let mut record = StatementRecord {
            state: registry::StatementState::Failed.into(),
            submitted_at_ms: 1_000,
            started_at_ms: 3_000,
            completed_at_ms: 7_000,
            ..StatementRecord::default()
        };
        let statement = Statement::of(&record, NodeId(3));
        assert_eq!(
            (statement.queue_time_ms, statement.execution_time_ms),
            (Some(2_000), Some(4_000))
        );
        assert_eq!(statement.owner_node_id, 3);
        record.ended_on_node = 2;
        assert_eq!(Statement::of(&record, NodeId(3)).owner_node_id, 2);
    }

    /// Clients rely on the names of these fields.
    #[test]
    fn statement_json_has_the_field_names_of_the_api_contract() {
        let record = StatementRecord {
            spark_session_id: "s".to_owned(),
            description: Some("d".to_owned()),
            submitted_at_ms: 1_000,
            started_at_ms: 3_000,
            completed_at_ms: 7_000,
            cancel_requested_at_ms: 6_000,
            error: Some(registry::StatementError::default()),
            usage: Some(registry::Usage::default()),
            written: registry::Written::No.into(),
            ..StatementRecord::default()
        };
        let names = |statement: &Statement| {
            let json = serde_json::to_value(statement).unwrap();
            json.as_object()
                .unwrap()
                .keys()
                .cloned()
                .collect::<Vec<_>>()
                .join(" ")
        };
        let bare = Statement::of(&StatementRecord::default(), NodeId(3));
        assert_eq!(
            names(&bare),
            "attempts cache code jobId kind operationId ownerNodeId pool sessionId source state submittedAt user"
        );
        let full = Statement {
            spark_busy: Some(true),
            reconnecting: Some(true),
            progress: Some(Progress {
                completed_tasks: 1,
                total_tasks: 2,
            }),
            ..Statement::of(&record, NodeId(3))
        };
        assert_eq!(
            names(&full),
            "attempts cache cancelRequestedAt code completedAt description error executionTimeMs jobId kind operationId \
             ownerNodeId pool progress queueTimeMs reconnecting sessionId source sparkBusy sparkSessionId startedAt \
             state submittedAt usage user written"
        );
    }
}
