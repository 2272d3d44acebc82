//! Errors as gRPC statuses, in particular those of failed statements.

use std::collections::HashMap;

use libra_proto::registry::{StatementRecord, StatementState};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

/// The error of a statement that failed or was cancelled, with Spark's class and SQLSTATE.
pub(super) fn failed(record: &StatementRecord) -> Status {
    let error = record.error.clone().unwrap_or_default();
    let (class, state) = (error.error_class.as_str(), error.sql_state.as_str());
    if record.state() == StatementState::Cancelled {
        let message = format!("job-{} {}", record.job, record.cancellation());
        return Status::cancelled(record.written().appended_to(&message));
    }
    let code = match state.get(..2) {
        _ if class == "LIBRA_TIMEOUT" => Code::DeadlineExceeded,
        // Errors in the statement itself: values, syntax, unknown names.
        Some("22" | "42") => Code::InvalidArgument,
        Some("0A") => Code::Unimplemented,
        _ => Code::Internal,
    };
    let metadata = [
        ("errorClass", class.to_owned()),
        ("sqlState", state.to_owned()),
        ("jobId", format!("job-{}", record.job)),
    ];
    let metadata = metadata.map(|(name, value)| (name.to_owned(), value));
    let details = ErrorDetails::with_error_info(class, "org.apache.spark", HashMap::from(metadata));
    let message = error.with_root_cause(&error.full_message());
    let message = record.written().appended_to(&message);
    Status::with_error_details(code, message, details)
}

/// Whether the error is a mistake in the statement's text, and not a failure while the statement ran.
pub(super) fn is_about_sql(status: &Status) -> bool {
    matches!(status.code(), Code::InvalidArgument | Code::Unimplemented)
}

/// The error for a request that is not a Flight SQL message.
pub(super) fn malformed<E>(_: E) -> Status {
    Status::invalid_argument("the request is not a valid Arrow Flight SQL message")
}
