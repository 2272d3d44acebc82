//! API types of sessions.

use std::borrow::Cow;
use std::collections::BTreeMap;

use libra_proto::admin::{SessionState, StatementState};
use serde::{Deserialize, Serialize};

use crate::{Error, Timestamp};

/// A session: a user's context for statements, with settings, current schema and temporary views.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Session {
    /// The session's id.
    #[schema(example = "user-alice")]
    pub session_id: String,
    /// The session's state: `starting`, `idle`, `busy`, `closing`, `closed` or `failed`.
    #[schema(value_type = String, example = "idle")]
    pub state: SessionState,
    /// `SHARED`: all users share this session. `ISOLATED`: each session id has its own Spark session.
    #[schema(value_type = String, example = "SHARED")]
    pub mode: Cow<'static, str>,
    /// The user who created the session.
    #[schema(example = "anonymous")]
    pub user: String,
    /// The coordinator that runs the session's statements.
    pub owner: Owner,
    /// A number that increases whenever the session moves to another node or is reopened.
    pub epoch: u64,
    /// The server group in which the session's statements run.
    #[schema(example = "default")]
    #[serde(default)]
    pub server_group: String,
    /// Whether the session has no server now. It keeps its state, and its next statement gets a server.
    #[serde(default)]
    pub suspended: bool,
    /// The id of the session's Spark server, which `GET /sessions/{sessionId}/server` shows; `group/…` while the session
    /// is suspended.
    #[schema(example = "sc://127.0.0.1:15002")]
    pub server: String,
    /// The id of the session in Spark.
    pub spark_session_id: String,
    /// The id of the Spark application that runs the session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// The version of Spark.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "4.3.0")]
    pub spark_version: Option<String>,
    /// The address of Spark's web UI.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spark_ui_url: Option<String>,
    /// The session's Spark settings; secrets are hidden.
    pub conf: BTreeMap<String, String>,
    /// When the session was created.
    pub created_at: Timestamp,
    /// When the session was last used.
    pub last_activity: Timestamp,
    /// How many statements the session has.
    pub statements: StatementCounts,
    /// The session's queued and running statements, at most 100, in order of acceptance.
    pub active_statements: Vec<ActiveStatement>,
    /// The session's resets. At each reset, the session lost its Spark session and got a new one.
    pub resets: Vec<Reset>,
    /// The session's moves. At each move, it continued in another Spark session, with the same state.
    #[serde(default)]
    pub moves: Vec<Move>,
    /// What the session would lose with its Spark server.
    #[serde(default)]
    pub move_blockers: Vec<MoveBlocker>,
    /// Why the session failed, or why it cannot start on its Spark server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
}

/// The coordinator that runs a session's statements.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// The coordinator's node id.
    #[schema(example = 1)]
    pub node_id: u64,
    /// The coordinator's REST address.
    #[schema(example = "127.0.0.1:8080")]
    pub http: String,
}

/// How many statements a session has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct StatementCounts {
    /// Number of statements that wait for a slot.
    pub queued: u64,
    /// Number of running statements.
    pub running: u64,
    /// Number of all statements that the session has ever had.
    pub total: u64,
}

/// A queued or running statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActiveStatement {
    /// The id of the statement.
    #[schema(example = "job-17")]
    pub job_id: String,
    /// The statement's pool.
    pub pool: String,
    /// The statement's state: `queued` or `running`.
    #[schema(value_type = String, example = "running")]
    pub state: StatementState,
}

/// A reset of a session: it lost its Spark session and got a new one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reset {
    /// When the session was reset.
    pub at: Timestamp,
    /// Why the Spark session was lost.
    pub reason: String,
    /// The id of the lost Spark session.
    pub old_spark_session_id: String,
}

/// A move of a session: it continued in another Spark session, with the same state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Move {
    /// When the session moved.
    pub at: Timestamp,
    /// The server of the earlier Spark session.
    #[schema(example = "sc://spark-1:15002")]
    pub from: String,
    /// The server of the later Spark session. It is the same if the server was restarted.
    #[schema(example = "sc://spark-2:15002")]
    pub to: String,
    /// Why the session moved.
    pub reason: String,
}

/// Something that a session would lose with its Spark server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MoveBlocker {
    /// The name of the thing.
    #[schema(example = "checkpoints")]
    pub what: String,
    /// Why Libra cannot restore it.
    #[schema(example = "their rows are on the server")]
    pub why: String,
}

/// A page of a list of sessions, sorted by id.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SessionList {
    /// The sessions.
    pub sessions: Vec<Session>,
    /// The number of sessions on all pages.
    pub total: u64,
    /// The value of `after` for the next page; missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}
