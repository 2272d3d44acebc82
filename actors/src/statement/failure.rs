//! Converts errors from Spark and from the result store into input for the statement machine.

use libra_proto::sql::Effects;

use crate::ports::StoreError;
use crate::spark::{OperationState, SparkError, SparkErrorKind};

use super::effect::{Evidence, when_stopped};
use super::machine::{Failure, KnownStatus, Stopped};

/// Converts Spark's error for one operation. If Spark has cancelled the operation, `stopped` says how far the operation
/// had come.
pub(super) fn failure_of(error: SparkError, stopped: Stopped) -> Failure {
    match error.kind {
        SparkErrorKind::Statement | SparkErrorKind::Conf { .. } => Failure::Statement(*error.error),
        SparkErrorKind::OperationCanceled | SparkErrorKind::JobCancelled => {
            Failure::Canceled(stopped)
        }
        SparkErrorKind::OperationNotFound => Failure::NotFound,
        SparkErrorKind::OperationAbandoned => Failure::Abandoned,
        SparkErrorKind::OperationPoisoned => Failure::Poisoned,
        SparkErrorKind::OperationAlreadyExists => Failure::AlreadyThere,
        SparkErrorKind::SessionChanged
        | SparkErrorKind::SessionNotFound
        | SparkErrorKind::SessionClosed => Failure::SessionLost(error.error.message),
        SparkErrorKind::CursorDisconnected => Failure::Disconnected,
        SparkErrorKind::PositionNotAvailable => Failure::PositionLost,
        SparkErrorKind::Refused => Failure::Refused,
        SparkErrorKind::Unreachable => Failure::Unreachable(error.error.message),
        SparkErrorKind::Unexplained => Failure::Unexplained(error.error.message),
        SparkErrorKind::JavaError => Failure::JavaError(error.error.message),
        SparkErrorKind::Unimplemented | SparkErrorKind::Rejected => {
            Failure::Rejected(error.error.message)
        }
        SparkErrorKind::Unreadable => Failure::Damaged(error.error.message),
    }
}

/// Converts the status that Spark reports for an operation. `effects` are those of the operation's statement.
pub(super) fn known(status: Option<OperationState>, effects: Effects) -> KnownStatus {
    match status {
        Some(OperationState::Running) => KnownStatus::Running,
        Some(OperationState::Terminating) => KnownStatus::Ending,
        Some(OperationState::Succeeded) => KnownStatus::Succeeded,
        Some(OperationState::Failed) => KnownStatus::Failed,
        Some(OperationState::Cancelled) => {
            KnownStatus::Cancelled(when_stopped(effects, Evidence::default()))
        }
        Some(OperationState::Unknown | OperationState::Unspecified) | None => KnownStatus::Unknown,
    }
}

/// Converts an error of the result store.
pub(super) fn not_stored(error: &StoreError) -> Failure {
    match error {
        StoreError::Io { .. } => Failure::NotStored(error.to_string()),
        StoreError::Damaged { .. } | StoreError::Unreadable { .. } => {
            Failure::Damaged(error.to_string())
        }
        StoreError::Superseded { .. } => Failure::Disconnected,
    }
}
