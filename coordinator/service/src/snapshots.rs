//! Snapshots of sessions and statements: their records at one log index, and the progress of statements as this node
//! knows it.

use std::sync::Arc;

use libra_proto::admin::{self, WaitingFor};
use libra_proto::registry::{
    ResultManifest, ServerRecord, SessionRecord, SessionState, SessionStateRecord, StatementRecord,
    StatementState, Usage,
};
use libra_proto::types::{ErrorClass, JobId, NodeId, SessionId};
use libra_raft::registry::{Registry, StatementCounts};
use libra_storage::live::LiveStatus;

use crate::client_kind::client_of_session;
use crate::{SessionService, StatementService};

/// Maximum number of active statements in the snapshot of a session.
pub(crate) const MAX_ACTIVE: usize = 100;

#[derive(Debug, Clone)]
pub struct StatementSnapshot {
    pub record: Arc<StatementRecord>,
    /// Current owner of the statement's session.
    pub owner: NodeId,
    /// Time of the session's last reset (loss of its Spark session), in milliseconds since the Unix epoch. 0 if there
    /// was no reset after the statement was accepted.
    pub reset_ms: u64,
    /// Progress and connection state, as this node knows them.
    pub live: LiveStatus,
    /// What the statement waits for, if anything.
    pub waiting_for: Option<WaitingFor>,
    /// Whether the statement has ended but keeps its slot, because Spark still computes the statement.
    pub is_spark_busy: bool,
    /// What the statement has consumed so far; `None` if it had no tasks, or if its usage is not measured.
    pub usage: Option<Usage>,
    /// The policies that have applied so far. With any, `usage` has only times.
    pub policies: Vec<String>,
    /// Whether the statement's query is known to have taken the small path. Never true under a policy.
    pub is_small_query: bool,
    /// True if only the history still has the statement.
    pub is_past: bool,
    /// The statement whose result this one has got, and where that result is stored.
    pub cached_result: Option<(JobId, Box<ResultManifest>)>,
}

#[derive(Debug, Clone)]
pub struct SessionSnapshot {
    pub record: SessionRecord,
    /// The session's state as the APIs show it.
    pub state: admin::SessionState,
    /// The server on which the session runs, if it has one now.
    pub server: Option<ServerRecord>,
    /// REST address of the node that owns the session; empty if this node is not registered.
    pub owner_http: String,
    /// The kind of client, in words.
    pub client: &'static str,
    pub counts: StatementCounts,
    /// What the session has changed in Spark. `None` if it has changed nothing, or if its changes are not recorded.
    pub spark_state: Option<Arc<SessionStateRecord>>,
    /// Statements that have not ended, in order of acceptance, at most 100.
    pub active: Vec<Arc<StatementRecord>>,
}

impl StatementSnapshot {
    pub fn job(&self) -> JobId {
        JobId(self.record.job)
    }

    pub fn has_ended(&self) -> bool {
        self.record.state().has_ended()
    }

    /// Whether a client can start to read the result. True if the statement has ended, or if it has too many rows to
    /// store and waits for a client to read them.
    pub fn is_readable(&self) -> bool {
        self.has_ended() || self.live.waits_for_reader
    }

    /// Where the rows are stored: the statement that has written them, and its manifest.
    pub fn stored_result(&self) -> Option<(JobId, &ResultManifest)> {
        match &self.cached_result {
            Some((job, manifest)) => Some((*job, manifest)),
            None => Some((self.job(), self.record.result.as_ref()?)),
        }
    }

    /// Whether the statement has lost its connection to Spark, or its Spark server.
    pub fn is_reconnecting(&self) -> bool {
        self.live.reconnecting || (self.record.waits_again && !self.record.waits_after_skip())
    }

    /// Whether Libra has the result. False if a Spark Connect client has read the result directly from Spark.
    pub fn has_result(&self) -> bool {
        self.record.state() == StatementState::Succeeded && self.record.forwarded.is_none()
    }
}

impl StatementService {
    pub(crate) fn statement_snapshot(
        &self,
        registry: &Registry,
        record: &Arc<StatementRecord>,
    ) -> StatementSnapshot {
        StatementSnapshot {
            waiting_for: self
                .waiting_for(registry, [&**record])
                .remove(&JobId(record.job)),
            ..self.snapshot_of(registry, record)
        }
    }

    /// Returns snapshots of many statements. Reads each queue of waiting statements only once.
    pub(crate) fn statement_snapshots(
        &self,
        registry: &Registry,
        records: &[&Arc<StatementRecord>],
    ) -> Vec<StatementSnapshot> {
        let mut waiting = self.waiting_for(registry, records.iter().map(|record| &***record));
        let snapshots = records.iter().map(|record| StatementSnapshot {
            waiting_for: waiting.remove(&JobId(record.job)),
            ..self.snapshot_of(registry, record)
        });
        snapshots.collect()
    }

    pub(crate) fn snapshot_of(
        &self,
        registry: &Registry,
        record: &Arc<StatementRecord>,
    ) -> StatementSnapshot {
        let session = record.session_id.parse::<SessionId>();
        let session = session.ok().and_then(|id| registry.session(&id));
        let resets = session.and_then(|s| s.resets.last()).map_or(0, |r| r.at_ms);
        let measured = || {
            let measured = self.measured_usage(&record.server, &record.operation_id);
            // The last report of Spark may be from before the first task's end. Its zeros are not the statement's usage.
            let may_have_tasks = record.state() != StatementState::Succeeded;
            measured
                .filter(|it| it.is_bound || it.has_tasks && may_have_tasks || it.usage.tasks > 0)
        };
        let operation = self
            .servers
            .spark_operation(&record.server, &record.operation_id);
        let policies = match &operation {
            Some(operation) if record.policies.is_empty() => operation.policies.clone(),
            _ => record.policies.clone(),
        };
        let is_small_query = policies.is_empty()
            && (record.small_query || operation.is_some_and(|it| it.small_query));
        let mut live = self.core.live.status(JobId(record.job));
        live.progress = live.progress.filter(|_| policies.is_empty());
        StatementSnapshot {
            record: Arc::clone(record),
            policies,
            is_small_query,
            owner: NodeId(session.map_or(0, |s| s.owner_node)),
            reset_ms: if resets >= record.submitted_at_ms {
                resets
            } else {
                0
            },
            live,
            waiting_for: None,
            is_spark_busy: registry.keeps_slot(JobId(record.job)),
            usage: record.usage.or_else(|| Some(measured()?.usage)),
            is_past: false,
            cached_result: registry
                .result_source(record)
                .and_then(|it| Some((JobId(it.job), Box::new(it.result.clone()?)))),
        }
    }
}

impl SessionService {
    /// Returns the snapshot of a session. If the session cannot start because of its Spark server, the record's `error`
    /// says why.
    pub(crate) fn session_snapshot(
        &self,
        registry: &Registry,
        record: &SessionRecord,
    ) -> SessionSnapshot {
        let mut snapshot = session_snapshot(registry, record);
        if record.state() == SessionState::Starting
            && let Some(defect) = self.servers.describe_defect(&record.server)
        {
            snapshot.record.error = Some(ErrorClass::SparkUnreachable.error(defect));
        }
        snapshot
    }
}

/// Returns the session's state as the APIs show it.
pub(crate) fn shown_state(registry: &Registry, record: &SessionRecord) -> admin::SessionState {
    let id = record.session_id.parse::<SessionId>();
    let counts = id.map(|id| registry.counts(&id)).unwrap_or_default();
    match record.state() {
        SessionState::Unspecified => admin::SessionState::Unspecified,
        // Clients of a suspended session must go on sending statements: only those start a server.
        SessionState::Starting if record.is_suspended() && counts.queued + counts.running == 0 => {
            admin::SessionState::Idle
        }
        SessionState::Starting => admin::SessionState::Starting,
        SessionState::Open if counts.queued + counts.running > 0 => admin::SessionState::Busy,
        SessionState::Open => admin::SessionState::Idle,
        SessionState::Closing => admin::SessionState::Closing,
        SessionState::Closed => admin::SessionState::Closed,
        SessionState::Failed => admin::SessionState::Failed,
    }
}

fn session_snapshot(registry: &Registry, record: &SessionRecord) -> SessionSnapshot {
    let owner = registry.node(NodeId(record.owner_node));
    let owner_http = owner.map_or_else(String::new, |node| node.http.clone());
    let id = record.session_id.parse::<SessionId>().ok();
    let active = id.iter().flat_map(|id| registry.active_of(id));
    SessionSnapshot {
        state: shown_state(registry, record),
        owner_http,
        client: client_of_session(registry, record),
        counts: id
            .as_ref()
            .map(|id| registry.counts(id))
            .unwrap_or_default(),
        active: active.take(MAX_ACTIVE).map(Arc::clone).collect(),
        spark_state: id
            .as_ref()
            .and_then(|id| registry.session_state(id).cloned()),
        server: registry
            .server_at(&record.server)
            .filter(|_| record.state().is_live())
            .cloned(),
        record: record.clone(),
    }
}
