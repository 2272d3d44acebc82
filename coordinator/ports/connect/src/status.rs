//! Errors in Spark's own format, for calls that Libra answers itself. Clients react to Spark's error classes.

use std::collections::HashMap;

use libra_proto::registry::{StatementError, StatementRecord, StatementState, Written};
use libra_proto::types::ErrorClass;
use prost::Message as _;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

/// The `ErrorInfo` domain of Spark's errors.
const SPARK: &str = "org.apache.spark";
/// The exception class that clients expect if their session or operation does not exist or has ended.
const SQL_EXCEPTION: &str = "org.apache.spark.SparkSQLException";

/// Error: the request cannot be decoded.
pub(super) fn malformed<E>(_: E) -> Status {
    Status::invalid_argument("the request is not a valid Spark Connect message")
}

/// Error: the session has left the server of this call. Clients repeat the call.
pub(super) fn session_moves() -> Status {
    Status::unavailable("the session is moving to another Spark server")
}

/// Error: no node has the plan of this operation. The client then sends the request again.
pub(super) fn operation_not_found(operation_id: &str) -> Status {
    invalid_handle(operation_id, "OPERATION_NOT_FOUND", "Operation not found.")
}

/// Error: the operation has ended, and no new operation may use its id.
pub(super) fn operation_abandoned(operation_id: &str) -> Status {
    let message = "Operation was considered abandoned because of inactivity and removed.";
    invalid_handle(operation_id, "OPERATION_ABANDONED", message)
}

/// Error: the session's Spark server was lost, with the session's views and settings.
pub(super) fn session_changed(session_id: &str) -> Status {
    let message = "The existing Spark server driver instance has restarted. Please reconnect.";
    invalid_handle(session_id, "SESSION_CHANGED", message)
}

/// Error: the session was closed, by the client or because it was idle.
pub(super) fn session_closed(session_id: &str) -> Status {
    invalid_handle(session_id, "SESSION_CLOSED", "Session was closed.")
}

/// Error: no call has opened the session.
pub(super) fn session_not_found(session_id: &str) -> Status {
    invalid_handle(session_id, "SESSION_NOT_FOUND", "Session not found.")
}

/// Error: the session id is not a UUID.
pub(super) fn no_uuid(session_id: &str) -> Status {
    invalid_handle(
        session_id,
        "FORMAT",
        "Handle must be an UUID string of the format '00112233-4455-6677-8899-aabbccddeeff'",
    )
}

/// The error of an operation that has ended, and that the session's Spark server does not know.
pub(super) fn ended(record: &StatementRecord) -> Status {
    let status = match &record.error {
        // If the client heard "cancelled", its user would run a successful write again.
        None if record.state() == StatementState::Succeeded => of_spark(&ErrorClass::ResultLost.error(
            "the operation has succeeded, but its responses are lost because the session moved to another Spark server",
        )),
        // Libra's errors can quote Spark. A client that finds `INVALID_HANDLE.` anywhere in a message hides the real
        // error.
        Some(error) if record.state() != StatementState::Cancelled => of_spark(&StatementError {
            message: error.message.replace("INVALID_HANDLE.", ""),
            ..error.clone()
        }),
        _ => of_spark(&cancelled(record)),
    };
    with_written(&status, record.written())
}

/// Why Libra has stopped an operation; `None` if it has not, or if the operation's own user has asked for that.
pub(super) fn why_stopped(record: &StatementRecord) -> Option<StatementError> {
    let cancellation = || (!record.is_cancelled_by_its_user()).then(|| cancelled(record));
    record.limit_error().or_else(cancellation)
}

/// Spark's error for a cancelled operation, with what only Libra knows.
fn cancelled(record: &StatementRecord) -> StatementError {
    let more = if record.is_cancelled_by_its_user() {
        String::new()
    } else {
        // A client that finds this text anywhere in a message takes its session or operation for lost.
        let cancellation = record.cancellation().replace("INVALID_HANDLE.", "");
        format!(
            " job-{} {}.",
            record.job,
            cancellation.trim_end_matches('.')
        )
    };
    StatementError {
        error_class: "OPERATION_CANCELED".to_owned(),
        sql_state: "HY008".to_owned(),
        message: format!("[OPERATION_CANCELED] Operation has been canceled.{more} SQLSTATE: HY008"),
        ..StatementError::default()
    }
}

/// The same error, with a last line that says what its statement has written.
pub(super) fn with_written(status: &Status, written: Written) -> Status {
    let message = written.appended_to(status.message());
    // The details repeat the message, and Python's client refuses them if the two differ.
    let details = match tonic_types::Status::decode(status.details()) {
        Ok(mut details) if !status.details().is_empty() => {
            details.message.clone_from(&message);
            details.encode_to_vec()
        }
        _ => Vec::new(),
    };
    let metadata = status.metadata().clone();
    Status::with_details_and_metadata(status.code(), message, details.into(), metadata)
}

fn invalid_handle(handle: &str, class: &str, what: &str) -> Status {
    let class = format!("INVALID_HANDLE.{class}");
    let message = format!("[{class}] The handle {handle} is invalid. {what} SQLSTATE: HY000");
    of_spark(&StatementError {
        error_class: class,
        sql_state: "HY000".to_owned(),
        message,
        ..StatementError::default()
    })
}

/// Converts an error to a gRPC status in Spark's format.
pub(super) fn of_spark(error: &StatementError) -> Status {
    let metadata = [
        ("errorClass", error.error_class.clone()),
        ("sqlState", error.sql_state.clone()),
        ("classes", format!("[\"{SQL_EXCEPTION}\"]")),
        ("messageParameters", "{}".to_owned()),
    ];
    let metadata = metadata.map(|(name, value)| (name.to_owned(), value));
    let details = ErrorDetails::with_error_info(SQL_EXCEPTION, SPARK, HashMap::from(metadata));
    let message = error.with_root_cause(&error.full_message());
    Status::with_error_details(Code::Internal, message, details)
}

#[cfg(test)]
mod tests {
    use libra_actors::spark::{SparkErrorKind, classify};

    use super::*;

    #[test]
    fn a_status_message_omits_the_error_class_of_its_cause() {
        let reason = "the server was lost: [INVALID_HANDLE.SESSION_NOT_FOUND]";
        let record = StatementRecord {
            state: StatementState::Failed.into(),
            error: Some(ErrorClass::OutcomeUnknown.error(reason)),
            ..StatementRecord::default()
        };
        let status = ended(&record);
        assert!(status.message().contains("LIBRA_OUTCOME_UNKNOWN"));
        assert!(!status.message().contains("INVALID_HANDLE"), "{status}");
    }

    #[test]
    fn generated_statuses_are_classified_like_the_matching_spark_errors() {
        for (status, kind) in [
            (operation_not_found("a"), SparkErrorKind::OperationNotFound),
            (operation_abandoned("a"), SparkErrorKind::OperationAbandoned),
            (session_changed("a"), SparkErrorKind::SessionChanged),
            (session_closed("a"), SparkErrorKind::SessionClosed),
            (session_not_found("a"), SparkErrorKind::SessionNotFound),
            (
                ended(&StatementRecord::default()),
                SparkErrorKind::OperationCanceled,
            ),
        ] {
            assert_eq!(classify(&status), kind, "{status}");
        }
    }
}
