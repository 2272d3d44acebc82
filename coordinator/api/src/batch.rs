//! API types of batches: programs that run as with `spark-submit`.

use std::collections::BTreeMap;

use libra_proto::registry::{self, BatchRecord};
use libra_proto::text::hex;
use libra_proto::types::BatchId;
use libra_proto::{admin, secrets};
use serde::{Deserialize, Serialize};

use crate::statement::{Error, between, non_empty};
use crate::{Stream, Timestamp, Usage};

/// Request body that submits a batch.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SubmitBatchRequest {
    /// The program: a jar or a Python file. `libra:` and a name = an uploaded file, anything else = a path or URL that
    /// Spark can read. With `?sha256=` and the hash after the name, no later upload with this name is used.
    #[schema(example = "libra:job.py", min_length = 1, max_length = 4096)]
    pub file: String,
    /// The main class of a jar. If this field is missing, the jar has to name it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,
    /// The arguments of the program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    /// Spark settings of the program's application.
    #[schema(example = json!({"spark.executor.instances": "2"}))]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub conf: BTreeMap<String, String>,
    /// Python files and archives that the program can import.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub py_files: Vec<String>,
    /// Jars for the driver and the executors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jars: Vec<String>,
    /// Files for the working directory of each executor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// Archives that are unpacked in the working directory of each executor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub archives: Vec<String>,
    /// A name that is shown with the batch; at most 256 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The batch's pool. If this field is missing: the user's default pool, or `default` if there is none.
    #[schema(pattern = "^[!-.0-~]([ -.0-~]{0,126}[!-.0-~])?$")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// Labels for finding and counting batches; at most 16, of 1 to 64 characters each.
    #[schema(max_items = 16)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The batch fails with `LIBRA_TIMEOUT` after this many seconds, queue time included.
    #[schema(exclusive_minimum = 0, maximum = 31536000)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_seconds: Option<f64>,
    /// Whether the program runs again after a failure. The default is `never`.
    #[serde(default)]
    pub restart: Restart,
    /// Maximum number of restarts; only with `on-failure`. If this field is missing, there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_restarts: Option<u32>,
}

/// When the program of a batch runs again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Restart {
    /// The program runs at most once.
    #[default]
    Never,
    /// After a failure or an unknown outcome, once the program has certainly ended. Not after a cancel or a timeout.
    OnFailure,
}

/// State of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BatchState {
    /// It waits for a slot, or for its restart.
    Queued,
    /// Its driver starts. The program has not begun.
    Starting,
    /// The program runs.
    Running,
    /// The program has ended with exit code 0.
    Succeeded,
    /// The program has failed, or its outcome is unknown: `error` says which.
    Failed,
    /// Somebody has cancelled the batch.
    Cancelled,
}

impl BatchState {
    /// All states, in the order in which a batch can reach them.
    pub const ALL: [Self; 6] = [
        Self::Queued,
        Self::Starting,
        Self::Running,
        Self::Succeeded,
        Self::Failed,
        Self::Cancelled,
    ];

    /// The state as the API writes it.
    pub fn label(self) -> &'static str {
        registry::BatchState::from(self).label()
    }

    /// The state of a statement that means the same.
    pub fn of_statement(self) -> registry::StatementState {
        match self {
            Self::Queued | Self::Starting => registry::StatementState::Queued,
            Self::Running => registry::StatementState::Running,
            Self::Succeeded => registry::StatementState::Succeeded,
            Self::Failed => registry::StatementState::Failed,
            Self::Cancelled => registry::StatementState::Cancelled,
        }
    }

    /// Whether a batch in this state has reached its end.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Cancelled)
    }
}

impl From<registry::BatchState> for BatchState {
    fn from(state: registry::BatchState) -> Self {
        match state {
            registry::BatchState::Unspecified | registry::BatchState::Queued => Self::Queued,
            registry::BatchState::Starting => Self::Starting,
            registry::BatchState::Running => Self::Running,
            registry::BatchState::Succeeded => Self::Succeeded,
            registry::BatchState::Failed => Self::Failed,
            registry::BatchState::Cancelled => Self::Cancelled,
        }
    }
}

impl From<BatchState> for registry::BatchState {
    fn from(state: BatchState) -> Self {
        match state {
            BatchState::Queued => Self::Queued,
            BatchState::Starting => Self::Starting,
            BatchState::Running => Self::Running,
            BatchState::Succeeded => Self::Succeeded,
            BatchState::Failed => Self::Failed,
            BatchState::Cancelled => Self::Cancelled,
        }
    }
}

/// A program that runs once, unless its request asks for restarts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Batch {
    /// The batch's id, unique in the cluster. Ids are numbered in order of acceptance.
    #[schema(example = "batch-1")]
    pub batch_id: String,
    /// The batch's state. Only a restart returns to an earlier one, `queued`.
    pub state: BatchState,
    /// How often the program has been started.
    pub attempts: u32,
    /// Whether the program runs again after a failure.
    pub restart: Restart,
    /// The limit of restarts from the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_restarts: Option<u32>,
    /// When the pause before the next attempt ends; only during that pause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_at: Option<Timestamp>,
    /// The failure that has caused the last restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_cause: Option<Error>,
    /// The user who submitted the batch.
    #[schema(example = "anonymous")]
    pub user: String,
    /// The batch's pool.
    #[schema(example = "default")]
    pub pool: String,
    /// The name from the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The tags from the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The program's file.
    #[schema(example = "libra:job.py")]
    pub file: String,
    /// The program's main class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,
    /// The program's arguments; secrets are hidden.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    /// The Spark settings from the request; secrets are hidden.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub conf: BTreeMap<String, String>,
    /// Python files and archives that the program can import.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub py_files: Vec<String>,
    /// Jars for the driver and the executors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jars: Vec<String>,
    /// Files for the working directory of each executor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// Archives that are unpacked in the working directory of each executor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub archives: Vec<String>,
    /// When the batch was accepted.
    pub submitted_at: Timestamp,
    /// When the first attempt began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    /// When the batch ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Timestamp>,
    /// When somebody requested to cancel the batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancel_requested_at: Option<Timestamp>,
    /// Milliseconds from acceptance to the program's begin, or to the end if it never began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_time_ms: Option<u64>,
    /// Milliseconds from the program's begin to its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub execution_time_ms: Option<u64>,
    /// The timeout from the request, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// What the start of the driver waits for, in the words of the cluster manager. While `running`: the driver is
    /// lost, and the restart waits for confirmation that the program has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// The id of the program's Spark application.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub application_id: Option<String>,
    /// The web UI of the program's Spark application.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ui_url: Option<String>,
    /// The program's exit code; missing if nobody knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Why the batch failed: an error of Libra, or the last lines of the program's exception.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
    /// The program's output, once the batch has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<BatchLog>,
    /// What the program has consumed in Spark. It grows while the program runs.
    pub usage: Usage,
    /// The tables and views that the program has read so far.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reads: Vec<String>,
    /// The tables and views that the program has changed, created or dropped so far.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub writes: Vec<String>,
    /// The streaming queries that the program has started, at most 100. Ended ones keep their last progress.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub streams: Vec<Stream>,
}

/// The stored output of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchLog {
    /// Its length in bytes, with all attempts.
    pub length: u64,
    /// True if the output was longer than the limit, so that its end is missing.
    pub truncated: bool,
}

/// A page of a list of batches, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BatchList {
    /// The batches.
    pub batches: Vec<Batch>,
    /// The value of `after` for the next page; missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "batch-17")]
    pub next: Option<String>,
}

/// An uploaded file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoredFile {
    /// The file's name. Batches of the same user refer to it as `libra:{name}`.
    #[schema(example = "job.py")]
    pub name: String,
    /// Length of the content in bytes.
    pub length: u64,
    /// SHA-256 of the content, in hex.
    pub sha256: String,
}

impl StoredFile {
    /// Converts the record of the registry.
    pub fn of(file: &registry::StoredFile) -> Self {
        Self {
            name: file.name.clone(),
            length: file.length,
            sha256: hex(&file.sha256),
        }
    }
}

impl Batch {
    /// Converts a batch's registry record, and hides the secrets in its texts.
    pub fn of(record: &BatchRecord) -> Self {
        let program = record.program.as_ref().map(secrets::redact_program);
        let program = program.unwrap_or_default();
        let (launch, driver) = (record.launch.as_ref(), record.driver.as_ref());
        let state = BatchState::from(record.state());
        let log = record.logs().next_back().filter(|_| state.has_ended());
        let started_or_ended = match record.started_at_ms {
            0 => record.completed_at_ms,
            started => started,
        };
        Self {
            batch_id: BatchId(record.batch).to_string(),
            state,
            attempts: record.attempts,
            restart: record
                .restart_policy
                .as_ref()
                .map_or(Restart::Never, |_| Restart::OnFailure),
            max_restarts: record
                .restart_policy
                .as_ref()
                .and_then(|it| it.max_restarts),
            restart_at: record.restart_at_ms().map(Timestamp::at),
            restart_cause: record
                .restarts
                .as_ref()
                .and_then(|it| it.last_error.as_ref())
                .map(Error::of),
            user: record.user.clone(),
            pool: record.pool.clone(),
            name: non_empty(&record.name),
            tags: record.tags.clone(),
            file: program.file,
            class_name: non_empty(&program.class_name),
            args: program.args,
            conf: program.conf,
            py_files: program.py_files,
            jars: program.jars,
            files: program.files,
            archives: program.archives,
            submitted_at: Timestamp::at(record.submitted_at_ms),
            started_at: Timestamp::if_set(record.started_at_ms),
            completed_at: Timestamp::if_set(record.completed_at_ms),
            cancel_requested_at: Timestamp::if_set(record.cancel_requested_at_ms),
            queue_time_ms: between(record.submitted_at_ms, started_or_ended),
            execution_time_ms: between(record.started_at_ms, record.completed_at_ms),
            timeout_ms: (record.timeout_ms != 0).then_some(record.timeout_ms),
            waits_for: launch
                .filter(|_| !state.has_ended())
                .and_then(|launch| non_empty(&launch.waits_for)),
            application_id: driver.and_then(|driver| non_empty(&driver.application_id)),
            ui_url: driver.and_then(|driver| non_empty(&driver.ui_url)),
            exit_code: record.exit_code,
            error: record.error.as_ref().map(Error::of),
            log: log.map(|log| BatchLog {
                length: log.end(),
                truncated: log.truncated,
            }),
            usage: record.usage.unwrap_or_default().into(),
            reads: record.reads.clone(),
            writes: record.writes.clone(),
            streams: record.streams.iter().map(Stream::from).collect(),
        }
    }

    /// The number in the batch's id.
    pub fn number(&self) -> u64 {
        self.batch_id.parse::<BatchId>().map_or(0, |id| id.0)
    }
}

/// A batch as a row in an operator's list of statements.
impl From<Batch> for admin::Statement {
    fn from(batch: Batch) -> Self {
        let millis = |time: Option<Timestamp>| time.map_or(0, |time| time.millis());
        Self {
            job_id: batch.batch_id,
            user: batch.user,
            pool: batch.pool,
            state: admin::StatementState::from(batch.state.of_statement()).into(),
            code: batch.file,
            description: batch.name.unwrap_or_default(),
            kind: "batch".to_owned(),
            submitted_at_ms: batch.submitted_at.millis(),
            started_at_ms: millis(batch.started_at),
            completed_at_ms: millis(batch.completed_at),
            cancel_requested_at_ms: millis(batch.cancel_requested_at),
            ..Self::default()
        }
    }
}
