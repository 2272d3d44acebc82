//! Input and output of the statement machine.
//!
//! PURE: no runtime, no clock, no network.

use libra_proto::registry::{StatementError, Written};

/// Time limits of the statement machine. The defaults rely on Spark's guarantee to keep an operation for at least 5
/// minutes while no client is attached.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// If a statement never arrived in Spark, Libra may send it again, but only until this much time has passed
    /// since its start.
    pub resend_within_ms: u64,
    /// If Spark refuses all connections for this long, its process counts as ended.
    pub refused_ms: u64,
    /// If Spark has not answered at all for this long, the outcome of the statement counts as unknown.
    pub unreachable_ms: u64,
    /// If every attempt has failed in the same way for this long, the failure counts as permanent.
    pub repeated_ms: u64,
    /// Maximum delay between two attempts.
    pub max_backoff_ms: u64,
    /// Time that Spark has to answer a request to stop the statement. After that, the outcome counts as unknown.
    pub stop_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            resend_within_ms: 240_000,
            refused_ms: 3_000,
            unreachable_ms: 240_000,
            repeated_ms: 20_000,
            max_backoff_ms: 2_000,
            stop_ms: 2_000,
        }
    }
}

/// What is known about a statement when its runner starts.
#[derive(Debug, Clone, Copy)]
pub struct RecoveryState {
    /// True if the statement became `running` under this session actor. Then it was certainly not sent to Spark yet.
    pub fresh: bool,
    /// Whether Spark refuses to run an operation id twice, even after the first operation was released.
    pub remembers_operations: bool,
    /// Whether a stored response was found, which proves that Spark has received the statement. `false` proves
    /// nothing: a dead node can have had the only replica.
    pub seen: bool,
    /// Whether the stored result is complete, or was cut at a limit. If so, nothing more is read from Spark.
    pub stored_whole: bool,
    /// Whether the statement changes no data, however far it runs.
    pub only_reads: bool,
    /// Whether the session can continue on another Spark server, with the same state.
    pub session_continues: bool,
}

/// The committed requests to stop a statement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Intents {
    /// Cancellation was requested.
    pub cancel: bool,
    /// The statement's timeout has passed, or it has exceeded a limit of its pool.
    pub timeout: bool,
}

impl Intents {
    /// Whether the statement is to be stopped.
    pub fn any(self) -> bool {
        self.cancel || self.timeout
    }
}

/// Clock readings at the time of an event.
#[derive(Debug, Clone, Copy)]
pub struct Now {
    /// This process's monotonic clock, in milliseconds.
    pub monotonic_ms: u64,
    /// How long the statement has been `running`, by the registry clock, in milliseconds.
    pub running_for_ms: u64,
}

/// The status of an operation, as reported by Spark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownStatus {
    Running,
    /// The operation has ended, successfully or not, and Spark still has its responses.
    Ending,
    Succeeded,
    Failed,
    /// The operation was cancelled. The value says how far it had come by then.
    Cancelled(Stopped),
    /// The server does not know the operation, or does not support the request.
    Unknown,
}

/// How far an operation had come when Spark cancelled it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stopped {
    /// The operation has changed nothing.
    BeforeAnyEffect,
    /// The operation may have changed something.
    Unclear,
    /// The operation had run to its end, but not all of its rows were sent.
    AfterItsEnd,
}

/// Why an action of the runner has failed.
#[derive(Debug, Clone, PartialEq)]
pub enum Failure {
    /// The SQL itself has failed.
    Statement(StatementError),
    /// Spark has cancelled the operation. The value says how far it had come by then.
    Canceled(Stopped),
    /// Spark does not know the operation.
    NotFound,
    /// Spark has released the operation, and will not run this id again.
    Abandoned,
    /// The operation id was poisoned before the operation arrived, so the operation never ran.
    Poisoned,
    /// The operation id is in use. Spark also returns this when two requests with the same plan race.
    AlreadyThere,
    /// The Spark session is gone: it was closed, or the driver was restarted.
    SessionLost(String),
    /// Another client has attached to the operation, or another writer stores the result. The cause may be a new
    /// owner of the session.
    Disconnected,
    /// Spark's buffer no longer contains the next responses.
    PositionLost,
    /// The server refuses connections.
    Refused,
    /// The connection was reset, or there was no answer in time.
    Unreachable(String),
    /// A Java error in Spark, without details. Either the operation has failed, or only this call.
    JavaError(String),
    /// An unexplained error, which may be temporary.
    Unexplained(String),
    /// The call did not reach Spark's service: the credentials were refused, or the address has no such
    /// service.
    Rejected(String),
    /// The SparkContext has stopped. Spark runs nothing any more.
    ContextStopped {
        /// Whether Spark has refused the failed request without running it.
        refused: bool,
    },
    /// This node's disk cannot store the result.
    NotStored(String),
    /// Reading cannot continue: Spark sent invalid data, or the stored result is damaged.
    Damaged(String),
}

/// What the runner reports to the machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The runner begins.
    Begin,
    /// The first response of a stream has arrived.
    Attached,
    /// The whole result is stored durably, up to `result_complete`, Spark's last response.
    Complete,
    /// The result was cut at a limit. The part before the limit is stored durably.
    Cut,
    /// The plug-in has skipped the query, because an equal one has its result. Nothing was stored.
    Skipped,
    /// Spark has begun to run a query that was accepted only as a cache hit. Nothing was stored.
    CacheMiss(StatementError),
    /// The server ended the stream before the operation's end.
    StreamEnded,
    Failed(Failure),
    /// The answer to [`Action::AskStatus`].
    Status(KnownStatus),
    /// [`Action::Poison`] succeeded: the statement can never run with this operation id.
    Poisoned,
    /// [`Action::Poison`] was too late: Spark has received the statement.
    Arrived,
    /// The answer to [`Action::ConfirmEpoch`] or the result of another check: whether this node still owns the
    /// session.
    Owner(bool),
    /// [`Action::ConfirmEpoch`] got no answer in time.
    OwnerUnknown,
    /// [`Action::Wait`] is over.
    Waited,
    /// Spark did not stop the statement in time, or did not answer the request.
    StopUnanswered,
}

/// How a statement ends.
#[derive(Debug, Clone, PartialEq)]
pub enum End {
    Succeeded,
    /// Stopped by a cancellation or a limit. The registry knows which, and gives the statement its final state.
    Cancelled,
    /// Spark has ended the operation with this error. The plug-in or the error tells what it has written.
    FailedInSpark(StatementError),
    /// Libra has ended the statement.
    Failed(StatementError, Written),
}

/// What the runner must do next.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Send the statement to Spark, with the operation id that is committed in the registry.
    Execute,
    /// Like [`Action::Execute`], but if Spark has the operation, fail with [`Failure::AlreadyThere`] and do not attach.
    ExecuteIfMissing,
    /// Attach to the operation in Spark, and continue after the last stored response.
    Reattach,
    Read,
    /// Ask Spark what became of the operation.
    AskStatus,
    /// Poison the operation id, so that the statement never runs with it.
    Poison,
    /// Ask the registry, linearizably, whether this node still owns the session.
    ConfirmEpoch,
    /// Wait, then report [`Event::Waited`].
    Wait {
        /// How long, in milliseconds.
        ms: u64,
        /// Whether to show that the connection to Spark is lost.
        reconnecting: bool,
    },
    /// Commit the end, and only then stop the operation. In the opposite order, a crash between the two would
    /// leave the next owner with a cancelled operation and no reason for it.
    Finish {
        end: End,
        /// Whether the operation is possibly still running in Spark, so that it must be stopped and released.
        leaves_orphan: bool,
    },
    /// Tell the registry that the query was skipped. The registry decides how it goes on.
    ReportSkip,
    /// The Spark session is gone. The session actor decides what happens to all its statements.
    SessionLost {
        reason: String,
        /// Whether the operation certainly never reached the lost Spark session.
        never_sent: bool,
    },
    /// This node cannot store the result. Leave the operation running, and pass it on to another node. If there
    /// is no other node, the result is lost.
    Leave {
        cause: String,
    },
    /// The session has another owner: leave everything as it is.
    Stop,
}
