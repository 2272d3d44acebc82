//! Errors of calls to Spark. Distinguishes Spark's own errors from those of the connection.

use std::error::Error as _;
use std::fmt::Write as _;
use std::io;

use libra_proto::registry::StatementError;
use libra_proto::types::ErrorClass;
use thiserror::Error;
use tonic::{Code, Status};

use super::details::{self, bounded};

/// Error prefix of a plug-in that refuses all calls, because it was built for another Spark or another protocol.
const PLUGIN_MISMATCH: &str = "LIBRA_PLUGIN_MISMATCH: ";
/// Error prefix of a plug-in that refuses all statements, because Spark would not call its hooks (I32).
pub(super) const HOOKS_UNPROVEN: &str = "LIBRA_HOOKS_UNPROVEN: ";
/// Error prefix of a plug-in that refuses all calls, because its server belongs to another cluster.
pub(super) const SERVER_BOUND: &str = "LIBRA_SERVER_BOUND: ";
/// The plug-in's error class for an operation that has failed after its SparkContext had stopped.
const CONTEXT_STOPPED: &str = "LIBRA_SPARK_STOPPED";
/// The plug-in's refusal of all calls while the process exits. The server's port closes within seconds.
const EXITING: &str = "this Spark server is exiting";
/// The beginning of the plug-in's answer if Spark lacks a class or method that one call needs.
const UNFIT_PLUGIN: &str = "Libra's plug-in was built for another release";

#[derive(Debug, Clone, PartialEq, Error)]
#[error("{}", error.message)]
pub struct SparkError {
    /// How the caller should handle the error.
    pub kind: SparkErrorKind,
    /// The error for users: Spark's own, or `LIBRA_SPARK_UNREACHABLE` with the cause.
    pub error: Box<StatementError>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SparkErrorKind {
    /// Spark does not know the operation: it never arrived, or it finished and was released.
    OperationNotFound,
    /// The operation with this id was released, and Spark will not run another operation with the same id.
    OperationAbandoned,
    /// Libra has poisoned the operation id (see [`super::poison`]) before the operation arrived, so the operation
    /// never ran.
    OperationPoisoned,
    /// The operation id is in use with another plan.
    OperationAlreadyExists,
    /// The driver was restarted after it had opened the session.
    SessionChanged,
    /// The driver does not know the session.
    SessionNotFound,
    /// The session was released, or closed because it was idle. Its id cannot be used again.
    SessionClosed,
    /// Another client has attached to the operation.
    CursorDisconnected,
    /// Spark cannot continue after the requested response, because its buffer no longer contains that response,
    /// or never did.
    PositionNotAvailable,
    /// The operation was interrupted.
    OperationCanceled,
    /// A job of the operation was cancelled.
    JobCancelled,
    /// The server does not support this request.
    Unimplemented,
    /// The server refuses connections or all calls: its process does not run, or is exiting.
    Refused,
    /// No answer from Spark: the connection was reset or timed out, the server is overloaded, or a proxy does
    /// not reach the server. It is unknown whether the request was executed.
    Unreachable,
    /// An error that Spark does not explain, or that comes from the end of its SparkContext. It may be temporary or
    /// permanent.
    Unexplained,
    /// A Java error in Spark's server, such as a stack overflow, without details.
    JavaError,
    /// The statement itself has failed.
    Statement,
    /// Spark refuses to set this key.
    Conf { key: String },
    /// The call did not reach Spark's service: the credentials were refused, or the address has no Spark
    /// Connect server. Retries are useless.
    Rejected,
    /// The response is too large, or violates the protocol. A retry would return the same response.
    Unreadable,
}

/// Classifies a failed call by its status. Spark marks its own errors with an `ErrorInfo` detail. A status
/// without this detail comes from the connection, or from a proxy.
pub fn classify(status: &Status) -> SparkErrorKind {
    match details::spark_class(status) {
        Some(class) => of_class(&class),
        None if refused(status) || is_exiting(status) => SparkErrorKind::Refused,
        None if is_undecodable(status) => SparkErrorKind::Unreadable,
        None => of_code(status),
    }
}

impl SparkErrorKind {
    /// Whether Spark has answered that it no longer has the session.
    pub fn is_session_lost(&self) -> bool {
        matches!(
            self,
            Self::SessionChanged | Self::SessionNotFound | Self::SessionClosed
        )
    }
}

impl SparkError {
    /// Converts a status. `what` names the failed call and its server.
    pub fn of(what: &str, status: &Status) -> Self {
        let kind = classify(status);
        let error = match details::from_status(status) {
            Some(error) => error,
            None => {
                let hint = if kind == SparkErrorKind::Unreadable && is_too_large(status) {
                    "; `grpc_max_message_size` in `spark.remote` sets the limit"
                } else {
                    ""
                };
                let message = format!("{what}: {}{hint}", chain(status));
                ErrorClass::SparkUnreachable.error(bounded(&message))
            }
        };
        Self {
            kind,
            error: Box::new(error),
        }
    }

    /// Whether the error comes from Spark itself, and not from the connection or a proxy.
    pub fn is_from_spark(&self) -> bool {
        !matches!(
            self.kind,
            SparkErrorKind::Refused
                | SparkErrorKind::Unreachable
                | SparkErrorKind::Unimplemented
                | SparkErrorKind::Unreadable
                | SparkErrorKind::Rejected
        )
    }

    /// The plug-in's explanation of why it is incompatible with this Spark or this Libra. `None` for all other errors.
    pub fn unfit_plugin(&self) -> Option<&str> {
        let message = &self.error.message;
        let prefixes = [PLUGIN_MISMATCH, HOOKS_UNPROVEN];
        let reason = prefixes.iter().find_map(|it| message.split_once(it));
        let reason = reason.map(|(_, reason)| reason.trim_end_matches('.'));
        reason.or_else(|| message.get(message.find(UNFIT_PLUGIN)?..))
    }

    /// Whether Spark reports that the statement itself has failed.
    pub fn is_of_statement(&self) -> bool {
        matches!(
            self.kind,
            SparkErrorKind::Statement | SparkErrorKind::JavaError
        )
    }

    /// Whether the operation has failed because its SparkContext has stopped, and not for a reason of its own.
    pub fn is_of_stopped_context(&self) -> bool {
        self.error.error_class == CONTEXT_STOPPED
    }

    /// Whether the operation has exhausted the driver's memory. Its server may end, but it must not run again.
    pub fn is_out_of_memory(&self) -> bool {
        self.error.error_class == "LIBRA_OUT_OF_MEMORY"
    }

    /// Whether the operation or one of its jobs was cancelled.
    pub fn is_cancel(&self) -> bool {
        matches!(
            self.kind,
            SparkErrorKind::OperationCanceled | SparkErrorKind::JobCancelled
        )
    }

    /// An error for a response that cannot be read.
    pub(super) fn unreadable(message: &str) -> Self {
        Self::local(SparkErrorKind::Unreadable, message)
    }

    /// An error for a call that did not reach Spark's service.
    pub(crate) fn rejected(message: &str) -> Self {
        Self::local(SparkErrorKind::Rejected, message)
    }

    /// An error for a call that Spark has not answered.
    pub(super) fn unreachable(message: &str) -> Self {
        Self::local(SparkErrorKind::Unreachable, message)
    }

    pub(super) fn local(kind: SparkErrorKind, message: &str) -> Self {
        Self {
            kind,
            error: Box::new(ErrorClass::SparkUnreachable.error(bounded(message))),
        }
    }

    /// If the error comes from Spark itself, records that Spark has refused the setting `key`.
    pub(super) fn for_conf(mut self, key: &str) -> Self {
        if self.kind == SparkErrorKind::Statement {
            self.kind = SparkErrorKind::Conf {
                key: key.to_owned(),
            };
        }
        self
    }
}

fn of_class(class: &str) -> SparkErrorKind {
    match class {
        "INVALID_HANDLE.OPERATION_NOT_FOUND" => SparkErrorKind::OperationNotFound,
        "INVALID_HANDLE.OPERATION_ABANDONED" => SparkErrorKind::OperationAbandoned,
        "INVALID_HANDLE.OPERATION_ALREADY_EXISTS" => SparkErrorKind::OperationAlreadyExists,
        "INVALID_HANDLE.SESSION_CHANGED" => SparkErrorKind::SessionChanged,
        "INVALID_HANDLE.SESSION_NOT_FOUND" => SparkErrorKind::SessionNotFound,
        "INVALID_HANDLE.SESSION_CLOSED" => SparkErrorKind::SessionClosed,
        "INVALID_CURSOR.DISCONNECTED" => SparkErrorKind::CursorDisconnected,
        "INVALID_CURSOR.POSITION_NOT_AVAILABLE" | "INVALID_CURSOR.POSITION_NOT_FOUND" => {
            SparkErrorKind::PositionNotAvailable
        }
        "OPERATION_CANCELED" => SparkErrorKind::OperationCanceled,
        "SPARK_JOB_CANCELLED" => SparkErrorKind::JobCancelled,
        CONTEXT_STOPPED => SparkErrorKind::Unexplained,
        _ => SparkErrorKind::Statement,
    }
}

fn of_code(status: &Status) -> SparkErrorKind {
    match status.code() {
        Code::Unimplemented => SparkErrorKind::Unimplemented,
        // A status with a source means a broken connection, whatever its code.
        _ if status.source().is_some() => SparkErrorKind::Unreachable,
        // The server refuses the request because it is too large. The first text is from grpc-java, the second
        // from other servers.
        Code::ResourceExhausted
            if ["exceeds maximum size", "larger than max"]
                .iter()
                .any(|words| status.message().contains(words)) =>
        {
            SparkErrorKind::Rejected
        }
        Code::Unavailable
        | Code::DeadlineExceeded
        | Code::Cancelled
        | Code::Aborted
        | Code::ResourceExhausted => SparkErrorKind::Unreachable,
        // grpc-java sends this status if the code of the server throws an exception.
        Code::Unknown if status.message().is_empty() => SparkErrorKind::JavaError,
        Code::Unknown | Code::Internal => SparkErrorKind::Unexplained,
        Code::OutOfRange | Code::DataLoss => SparkErrorKind::Unreadable,
        _ => SparkErrorKind::Rejected,
    }
}

/// Whether tonic refused a response because it is too long.
fn is_too_large(status: &Status) -> bool {
    status.code() == Code::OutOfRange && status.message().contains("message length too large")
}

/// Whether a complete response could not be decoded. Tonic has no status code for this case.
fn is_undecodable(status: &Status) -> bool {
    status.code() == Code::Internal
        && status
            .message()
            .starts_with("failed to decode Protobuf message")
}

fn is_exiting(status: &Status) -> bool {
    status.code() == Code::Unavailable && status.message() == EXITING
}

/// Whether the operating system of the server refused the connection.
fn refused(status: &Status) -> bool {
    sources(status).any(|source| {
        source
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    })
}

fn sources(status: &Status) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(status.source(), |error| (*error).source())
}

/// The messages of the status and its causes in one line, without repetitions.
fn chain(status: &Status) -> String {
    let mut text = match status.message() {
        "" => status.code().description().to_owned(),
        message => message.to_owned(),
    };
    for source in sources(status) {
        let cause = source.to_string();
        if !text.contains(&cause) {
            // Writing to a string cannot fail.
            let _ = write!(text, ": {cause}");
        }
    }
    text
}

#[cfg(test)]
#[path = "error_tests.rs"]
mod tests;
