//! Traits that connect the actors to the rest of the system: the replicated registry, the result store, node
//! leases and progress reports. The other crates of the coordinator implement these traits; tests use fakes.
//!
//! **Invariant:** this module does not use openraft, sled, axum or files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use libra_proto::registry::{
    Applied, ContentRecord, NodeRecord, OrphanedOperationRecord, Rejection, ResultManifest,
    ScanLimit, SessionRecord, SessionStateRecord, StatementRecord, command,
};
use libra_proto::trace::TraceContext;
use libra_proto::types::{
    CacheRequest, Change, Epoch, JobId, NodeId, QueueEntry, QueueId, ServerDemand, SessionId,
};
use thiserror::Error;
use tokio::sync::watch;

/// Outcome of a proposed command.
#[derive(Debug, Clone)]
pub enum Proposed {
    /// The command is committed, and applied on this node.
    Applied(Box<Applied>),
    /// The registry has refused the command. The command has changed nothing, and will not be applied later.
    Rejected(Box<Rejection>),
    /// There was no answer. The command may still be applied, so read the registry before you propose anything
    /// else.
    Unknown(String),
}

/// A session in the registry, with its unfinished statements and orphaned operations.
#[derive(Debug, Clone)]
pub struct SessionView {
    /// Log index at which the session was read.
    pub index: u64,
    pub session: SessionRecord,
    /// Statements in state `running`, in order of acceptance. Statements that wait to run again are left out.
    pub running: Vec<Arc<StatementRecord>>,
    /// What the session has changed in Spark. `None` if nothing has changed, or if no plug-in in Spark reports changes.
    pub state: Option<Arc<SessionStateRecord>>,
    /// Operations that may still run in Spark although their statement has ended.
    pub orphaned_operations: Vec<OrphanedOperationRecord>,
    /// Settings with which the session's own Spark server was launched. They need not be set in the Spark
    /// session again. `None` if the session has no server of its own.
    pub launched_with: Option<BTreeMap<String, String>>,
}

/// Statements and sessions whose retention time is over, so that the registry no longer needs to keep them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Retirable {
    /// Ended statements.
    pub jobs: Vec<JobId>,
    /// Closed or failed sessions without statements.
    pub sessions: Vec<SessionId>,
}

/// Whether a probe can help a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeNeed {
    Now,
    /// The statement waits and has no verdict, but it would not start on an express slot now.
    Later,
    Never,
}

/// Next item of a [`ChangeFeed`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Feed {
    /// All changes since the last call, in log order.
    Changes(Arc<[Change]>),
    /// Some changes were missed, so the subscriber must read the whole registry again.
    Lagged,
    /// The registry has stopped.
    Closed,
}

/// Subscription to changes of the registry.
#[async_trait]
pub trait ChangeFeed: Send {
    /// Waits for the next changes.
    ///
    /// # Cancel safety
    /// No change is lost when the future is dropped.
    async fn next(&mut self) -> Feed;
}

/// The replicated registry, as the actors see it.
#[async_trait]
pub trait RegistryPort: Send + Sync + 'static {
    /// Proposes a command and waits until it is applied on this node, at most for the registry's own timeout.
    async fn propose(&self, command: command::Kind) -> Proposed;

    /// Proposes a command as the leader of `term`. The registry applies the command only in this term, and never
    /// forwards or repeats it. The outcome may be [`Proposed::Unknown`] even if this node certainly does not
    /// lead. In this case, read the registry.
    async fn propose_as_leader(&self, term: u64, command: command::Kind) -> Proposed;

    /// The term in which this node leads. `Some` once this node leads and has applied all log entries of earlier
    /// terms; `None` as soon as this node knows that it no longer leads. The channel closes when the registry
    /// stops.
    fn leadership(&self) -> watch::Receiver<Option<u64>>;

    /// The previous leader, and for how long it has certainly had no quorum. `None` if this is unknown. Call
    /// this only while this node leads.
    fn predecessor(&self) -> Option<(NodeId, Duration)> {
        None
    }

    /// Subscribes to all changes of the registry from now on.
    fn subscribe(&self) -> Box<dyn ChangeFeed>;

    /// Sessions of this node that have not ended, or whose operations must still be cleaned up.
    fn owned_sessions(&self) -> Vec<SessionId>;

    fn session(&self, id: &SessionId) -> Option<SessionView>;

    /// Asks with a linearizable read whether this node still owns the session under `epoch`. `None` if there is
    /// no answer in time.
    async fn confirm_epoch(&self, id: &SessionId, epoch: Epoch) -> Option<bool>;

    /// The cache lookup that is sent to the plug-in with a query. `None` if the statement is not cacheable.
    fn cache_request(&self, _statement: &StatementRecord) -> Option<CacheRequest> {
        None
    }

    /// The limits on scans that are sent to the plug-in with a statement.
    fn scan_limits(&self, _statement: &StatementRecord) -> Vec<ScanLimit> {
        Vec::new()
    }

    /// The session's waiting statements that no probe has classified yet. Leaves out those that the session actor does
    /// not run itself, those that wait for earlier statements, and the middle of a long backlog.
    fn unprobed_statements(&self, _id: &SessionId) -> Vec<Arc<StatementRecord>> {
        Vec::new()
    }

    /// The session's running statements whose analysis a change of the session waits for.
    fn awaited_analyses(&self, _id: &SessionId) -> Vec<Arc<StatementRecord>> {
        Vec::new()
    }

    /// Whether a probe in this Spark session can help the statement.
    fn probe_need(&self, _job: JobId, _spark_session_id: &str) -> ProbeNeed {
        ProbeNeed::Never
    }

    /// The stored result that the statement would get for this key, with the id of the statement that has stored it.
    fn cached_result(
        &self,
        _statement: &StatementRecord,
        _key: &str,
    ) -> Option<(JobId, ResultManifest)> {
        None
    }

    /// The content of a file that this user has uploaded.
    fn uploaded_file(&self, _user: &str, _name: &str) -> Option<ContentRecord> {
        None
    }

    /// Servers with queued statements or taken slots.
    fn servers_in_use(&self) -> Vec<String>;

    /// Servers whose statements may be able to start after a change on another server, because the limit of a pool
    /// holds for all servers together.
    fn servers_waiting_for_pools(&self) -> Vec<String>;

    /// Queued statements and taken slots of one server.
    fn demand(&self, server: &str) -> ServerDemand;

    /// The queue to which each statement belongs (its server and pool), in the order of `jobs`; `None` if the
    /// registry no longer has the statement.
    fn queue_ids(&self, jobs: &[JobId]) -> Vec<Option<QueueId>>;

    /// For each statement, whether it waits, holds a slot or has ended, in the order of `jobs`; `None` if the
    /// registry no longer has the statement.
    fn queue_entries(&self, jobs: &[JobId]) -> Vec<Option<QueueEntry>>;

    /// The statements of this queue that wait or hold a slot, and those that have ended recently. The ended statements
    /// show which user was served last.
    fn backlog(&self, queue_id: &QueueId) -> Vec<QueueEntry>;

    /// Whether each session is open, so that its statements may start.
    fn are_open(&self, sessions: &[SessionId]) -> Vec<bool>;

    /// Statements whose `timeoutSeconds` have passed at `now_ms`. One call returns only a limited number.
    fn overdue(&self, now_ms: u64) -> Vec<JobId>;

    /// Sessions that have been idle for longer than their timeout at `now_ms`, each with the time of its last
    /// activity in ms since the Unix epoch.
    fn idle_sessions(&self, now_ms: u64) -> Vec<(SessionId, u64)>;

    /// Statements and sessions that the registry no longer needs to keep at `now_ms`. One call returns only a
    /// limited number.
    fn retirable(&self, now_ms: u64) -> Retirable;

    fn nodes(&self) -> Vec<NodeRecord>;

    /// The registry clock on this node: the latest timestamp of all applied commands. It never goes back, and
    /// stands still while nothing is proposed.
    fn clock_ms(&self) -> u64;

    fn node_id(&self) -> NodeId;

    /// The timestamp for new commands, in ms since the Unix epoch. Never behind the registry clock. The timestamp
    /// advances even while this node's wall clock is behind the registry clock.
    fn now_ms(&self) -> u64;

    /// Milliseconds since this machine started, including sleep. This clock cannot be set.
    fn uptime_ms(&self) -> u64;
}

/// Why a lease renewal failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RenewError {
    /// No leader answered. The lease keeps its current expiry.
    #[error("no leader renewed this node's lease: {reason}")]
    Unanswered { reason: String },
    /// The leader considers this process of the node down or unknown. The node must rejoin.
    #[error("the leader refused this node's lease: {reason}")]
    Refused { reason: String },
}

/// Renews this node's lease at the current leader.
#[async_trait]
pub trait LeasePort: Send + Sync + 'static {
    /// Renews the lease once. First writes to this node's disk, so that a node whose disk hangs loses its lease. Then
    /// asks the leader. After the request has arrived, a quorum must confirm that the leader still leads. Then the
    /// leader's failure detector accepts the renewal, and the leader answers.
    ///
    /// # Cancel safety
    /// May be dropped. The leader may still accept the renewal; that does no harm.
    async fn renew(&self) -> Result<(), RenewError>;

    /// Registers this node again, as a new process, after the leader has declared it down. Returns once the
    /// registration is applied on this node. By then, this node's earlier sessions have other owners.
    async fn rejoin(&self) -> Result<(), RenewError>;
}

/// Why a result could not be stored.
#[derive(Debug, Clone, Error)]
pub enum StoreError {
    /// A disk error. After it, the node must not report any further data as stored.
    #[error("result file of {job}: {cause}")]
    Io { job: JobId, cause: String },
    /// The stored data differs from what was written.
    #[error("result file of {job} is damaged: {cause}")]
    Damaged { job: JobId, cause: String },
    /// The data is stored as Spark sent it, but no reader could decode it.
    #[error("the result of {job} cannot be read: {cause}")]
    Unreadable { job: JobId, cause: String },
    /// The session has a newer epoch, and the owner under that epoch now writes this result. The refused call has
    /// changed neither the result file nor the statement.
    #[error(
        "the result file of {job} now belongs to a newer session owner; epoch {epoch} is out of date"
    )]
    Superseded {
        job: JobId,
        /// The epoch of the writer that was refused.
        epoch: Epoch,
    },
}

impl StoreError {
    pub fn io(job: JobId, cause: impl ToString) -> Self {
        let cause = cause.to_string();
        Self::Io { job, cause }
    }
}

/// How much of a statement's result is stored durably.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredProgress {
    /// Whether any response is stored. If so, the statement has certainly reached Spark.
    pub begun: bool,
    /// Id of the response after which Spark continues when this node attaches to the operation again. The id never
    /// belongs to a response with a schema, because that response may also contain the first batch. Spark would then
    /// skip the batch.
    pub last_response_id: Option<String>,
    pub rows: u64,
    /// Number of Arrow bytes that are stored.
    pub bytes: u64,
    /// Whether the stored result was cut at a limit.
    pub truncated: bool,
    /// Whether the whole result is stored, including `result_complete`, Spark's last response.
    pub complete: bool,
}

/// One part of a result, from a response of Spark.
#[derive(Debug, Clone, PartialEq)]
pub enum ResultPart {
    /// The schema: an encoded `spark.connect.DataType`.
    Schema(Bytes),
    /// One batch: a complete Arrow IPC stream, as Spark sent it.
    Batch {
        rows: u64,
        /// Position of the batch's first row within the whole result, from 0. `None` if Spark has not sent it.
        start_offset: Option<u64>,
        data: Bytes,
    },
    /// A piece of a batch that is too large for one response. All pieces, joined in order, are the batch.
    Chunk {
        /// Rows in the whole batch.
        rows: u64,
        /// Position of the batch's first row within the whole result, from 0. `None` if Spark has not sent it.
        start_offset: Option<u64>,
        /// Index of the piece in the batch, from 0.
        index: u64,
        /// Whether this is the last piece of the batch.
        last: bool,
        data: Bytes,
    },
    /// `result_complete`, Spark's last response.
    Complete,
}

/// What happened to an appended response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOutcome {
    /// The response is stored. More responses may follow.
    Stored,
    /// The size limit was reached earlier. The response is not stored, but passed on to the client that reads
    /// the result.
    PassedToReader,
    /// The size limit was reached earlier, and the client has not read the previous responses yet. This
    /// response was dropped: ask Spark for it again.
    ReaderBusy,
    /// The stored result was cut at the size limit. Stop reading, interrupt the operation, and end the statement
    /// as `truncated`.
    Truncated,
}

/// Writes the result of one statement. There is one writer for each statement and epoch.
#[async_trait]
pub trait ResultWriter: Send {
    /// How much of the result is stored.
    fn stored(&self) -> &StoredProgress;

    /// Appends one response, which is durable only after [`ResultWriter::sync`]. `append` also syncs by itself
    /// after every few MB. So a response is durable here before Spark drops it from its 10 MB replay buffer.
    async fn append(
        &mut self,
        response_id: &str,
        part: ResultPart,
    ) -> Result<AppendOutcome, StoreError>;

    /// Makes all appended responses durable. Exception: a complete result that is small enough to be stored in its
    /// manifest becomes durable with the statement's end. Do not call this again after an error.
    async fn sync(&mut self) -> Result<(), StoreError>;

    /// Makes all appended responses durable on this node's disk, even those of a small result. Needed if it
    /// takes long to commit the statement's end, because Spark does not keep the responses forever.
    async fn keep(&mut self) -> Result<(), StoreError> {
        self.sync().await
    }

    /// Completes the result and returns its manifest for the registry. The manifest of a small result may
    /// contain the result itself. For any other result, the manifest names the nodes with a durable replica.
    async fn seal(&mut self) -> Result<ResultManifest, StoreError>;
}

/// Options for writing a result that several nodes store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationOptions {
    /// Nodes that are to store the result: the statement's `replicas`. May include this node.
    pub nodes: Vec<NodeId>,
    /// Whether the statement was certainly not sent to Spark yet. If so, no node can have a part of its result
    /// yet.
    pub fresh: bool,
    /// How long the rows beyond the size limit wait for a client, who alone gets them. `None` = they are dropped.
    pub reader_timeout: Option<Duration>,
    /// A row limit for this result, in addition to the cluster's limit.
    pub max_rows: Option<u64>,
    /// Trace context of the statement, if it is traced.
    pub trace: Option<TraceContext>,
}

/// Stores the results of statements.
#[async_trait]
pub trait ResultStorePort: Send + Sync + 'static {
    /// Opens the result of a statement for writing. Continues after the last response that an earlier writer has
    /// stored completely.
    async fn writer(&self, job: JobId, epoch: Epoch) -> Result<Box<dyn ResultWriter>, StoreError>;

    /// Like [`ResultStorePort::writer`], for a result that other nodes store too. The writer continues from the longest
    /// replica on any of these nodes. Only replicas from `epoch` or an older epoch count. If no replica is found, the result
    /// starts from the beginning. Fails if an owner under a newer epoch already writes the result.
    async fn replicated_writer(
        &self,
        job: JobId,
        epoch: Epoch,
        replication: &ReplicationOptions,
    ) -> Result<Box<dyn ResultWriter>, StoreError> {
        let _ = replication;
        self.writer(job, epoch).await
    }

    /// Some bytes of an uploaded file, from `offset` on. `None` if no node that has them answers.
    async fn read_upload(&self, _content: &ContentRecord, _offset: u64) -> Option<Bytes> {
        None
    }

    /// Whether this node can read a complete result now, from its own disk or from another node.
    async fn can_read(&self, _job: JobId, _manifest: &ResultManifest) -> bool {
        true
    }
}

/// Receives the progress of running statements. This data is not replicated.
pub trait ProgressReporter: Send + Sync + 'static {
    /// Reports the number of completed Spark tasks, and of all tasks known so far.
    fn progress(&self, job: JobId, completed_tasks: u64, total_tasks: u64);
    /// Reports that the connection to Spark was lost (`true`) or restored (`false`).
    fn reconnecting(&self, job: JobId, reconnecting: bool);
    /// Reports that rows beyond the size limit wait until the client reads them.
    fn waits_for_reader(&self, _job: JobId) {}
    /// Removes the progress of a statement that has ended or no longer runs on this node.
    fn clear(&self, job: JobId);
}
