//! Errors of snapshots, and helpers to refuse commands.

use libra_proto::registry::{Rejection, RejectionCode};
use libra_proto::types::InvalidId;
use thiserror::Error;

/// Why a snapshot cannot be restored.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RestoreError {
    /// The first record is not a header, or the snapshot has no records.
    #[error("snapshot does not begin with a header")]
    NoHeader,
    /// The snapshot has a second header.
    #[error("snapshot has more than one header")]
    SecondHeader,
    #[error("snapshot has feature level {found}, this version understands up to {known}")]
    TooNew { found: u32, known: u32 },
    /// The snapshot has a record of a kind that this version of Libra does not know.
    #[error("snapshot record {position} has a type that this version does not know")]
    UnknownKind {
        /// Position of the record in the snapshot, from 0.
        position: usize,
    },
    #[error("snapshot holds {what} twice")]
    Duplicate { what: String },
    /// A record contradicts itself or other records.
    #[error("snapshot holds {what}, which {problem}")]
    Inconsistent { what: String, problem: &'static str },
    /// The id of a session has an invalid format.
    #[error("snapshot holds a session with a malformed id")]
    SessionId { source: InvalidId },
}

/// Creates a refusal without a limit and without a list of allowed values.
pub(super) fn reject(code: RejectionCode, subject: impl Into<String>) -> Rejection {
    Rejection {
        code: code.into(),
        subject: subject.into(),
        ..Rejection::default()
    }
}

/// Creates a refusal because a limit is reached.
pub(super) fn over_limit(code: RejectionCode, subject: impl Into<String>, limit: u64) -> Rejection {
    Rejection {
        limit,
        ..reject(code, subject)
    }
}
