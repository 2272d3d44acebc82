//! Messages to a session actor.

use libra_proto::registry::Incarnation;
use libra_proto::types::JobId;

use crate::ports::Proposed;
use crate::spark::SparkError;
use crate::statement::{Cleaned, Outcome};

#[derive(Debug)]
pub(crate) enum Message {
    /// The session or one of its statements has changed in the registry.
    Reconcile,
    /// Result of opening the Spark session.
    Opened {
        spark_session_id: String,
        result: Box<Result<Opened, SparkError>>,
    },
    /// Result of the search for Spark's web UI: the record of the current Spark session, which now contains the URL of
    /// the UI. `None` if the UI never answered.
    UiFound(Option<Box<Incarnation>>),
    /// Outcome of a proposal by this actor.
    Proposed { what: Proposal, result: Proposed },
    RunnerEnded {
        job: JobId,
        spark_session_id: String,
        outcome: Outcome,
    },
    CleanedUp {
        job: JobId,
        spark_session_id: String,
        outcome: Cleaned,
    },
    /// Timer: close the connection to Spark if it is idle.
    ChannelCheck,
    /// Timer: make a keep-alive call.
    KeepAlive,
    /// Result of a keep-alive call.
    KeptAlive {
        /// The Spark session for which the call was made.
        spark_session_id: String,
        result: Box<Result<(), SparkError>>,
    },
    /// The Spark session was released, or the attempt has failed.
    Released,
    /// A linearizable read has shown that the session has another owner or epoch.
    NotOurs,
}

/// A Spark session that has just been opened.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) incarnation: Incarnation,
    /// Whether Libra's plug-in records changes to the session's state.
    pub(crate) keeps_state: bool,
    /// What could not be restored from the previous Spark session, with the reasons. Empty if nothing is missing.
    pub(crate) not_restored: String,
    /// Whether the current schema and the settings were restored.
    pub(crate) lacks_only_objects: bool,
}

/// Kinds of proposals by a session actor. At most one of each kind is pending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Proposal {
    Open,
    /// The URL of Spark's web UI.
    Ui,
    Reset,
    /// The loss of an earlier Spark session, in which statements were left behind.
    EarlierLoss,
    Fail,
    Closed,
    OrphanStopped(JobId),
}
