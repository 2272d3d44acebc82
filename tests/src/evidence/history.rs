//! What the clients have asked for, and what they have seen.
//!
//! **Invariant:** entries are only appended. All times come from one monotonic clock, so calls of
//! different clients can be ordered.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::work::Work;
use crate::harness::State;

/// Microseconds since the recorder was created.
pub(crate) type Micros = u64;

/// Start of a call, and the time when its response was complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    pub(crate) began: Micros,
    pub(crate) ended: Micros,
}

/// Result of a submit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Answer {
    /// Acknowledged, with this job id.
    Ok(String),
    /// Refused. Holds the response or error.
    Refused(String),
    /// No response, or one that leaves the outcome open. Holds the response or error.
    Unknown(String),
}

/// Result of any call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    /// Done.
    Ok,
    /// Not done.
    Refused,
    /// Perhaps done.
    Unknown,
}

/// One submit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Submitted {
    pub(crate) work: Work,
    /// The session of the statement.
    pub(crate) session: String,
    pub(crate) span: Span,
    pub(crate) answer: Answer,
}

/// State of a statement, as a response showed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seen {
    pub(crate) job: String,
    pub(crate) span: Span,
    /// `None` if the API responded "not found".
    pub(crate) state: Option<State>,
}

/// One read of a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reading {
    pub(crate) job: String,
    /// Format of the response: `arrow` or `json`.
    pub(crate) form: String,
    pub(crate) hash: u64,
    /// An error in the rows, if they were checked.
    pub(crate) wrong: Option<String>,
}

/// A small statement of a probing client, from the first attempt to submit it to its success.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Served {
    pub(crate) session: String,
    pub(crate) span: Span,
}

/// The newest statement of a session, as a response showed it. Job number 0 = no statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NewestSeen {
    pub(crate) session: String,
    pub(crate) job: u64,
    pub(crate) span: Span,
}

/// A write to a register. The weights of unused pools serve as registers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RegisterWrite {
    pub(crate) key: String,
    pub(crate) value: u64,
    pub(crate) span: Span,
    pub(crate) outcome: Outcome,
}

/// A read of a register.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RegisterRead {
    pub(crate) key: String,
    pub(crate) value: u64,
    pub(crate) span: Span,
}

/// Owner and epoch of a session, as a response showed them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnerSeen {
    pub(crate) session: String,
    pub(crate) epoch: u64,
    pub(crate) owner: u64,
    pub(crate) span: Span,
}

/// Everything that clients have recorded.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct History {
    pub(crate) submits: Vec<Submitted>,
    pub(crate) seen: Vec<Seen>,
    /// Jobs whose cancel was acknowledged.
    pub(crate) cancels: Vec<String>,
    pub(crate) readings: Vec<Reading>,
    pub(crate) served: Vec<Served>,
    pub(crate) newest: Vec<NewestSeen>,
    pub(crate) register_writes: Vec<RegisterWrite>,
    pub(crate) register_reads: Vec<RegisterRead>,
    pub(crate) owners: Vec<OwnerSeen>,
    /// Responses that no client should ever get.
    pub(crate) oddities: Vec<String>,
}

/// Records the history of all clients.
#[derive(Debug, Clone)]
pub(crate) struct Recorder {
    history: Arc<Mutex<History>>,
    opened: Instant,
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            history: Arc::default(),
            opened: Instant::now(),
        }
    }
}

impl Recorder {
    /// Current time on the recorder's clock.
    pub(crate) fn now(&self) -> Micros {
        u64::try_from(self.opened.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// The span from `began` to now.
    pub(crate) fn since(&self, began: Micros) -> Span {
        Span {
            began,
            ended: self.now(),
        }
    }

    /// Adds to the history.
    pub(crate) fn record(&self, write: impl FnOnce(&mut History)) {
        write(&mut self.history.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Reads the history so far.
    pub(crate) fn look<T>(&self, look: impl FnOnce(&History) -> T) -> T {
        look(&self.history.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
