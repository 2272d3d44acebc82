//! Tells faults from users' mistakes. A fault is a failure of Spark, the storage or Libra, on which an operator must act.

use libra_proto::registry::{StatementRecord, Written};
use libra_proto::types::ErrorClass;

/// Prefixes of SQLSTATEs: connection, resources, system, out of memory, configuration, unreadable file, internal error.
const FAULT_STATES: [&str; 7] = ["08", "53", "58", "82", "F0", "KD001", "XX"];
/// The SQLSTATEs that Libra and Spark Connect give to an exception without one. It can be a mistake or a fault.
const GENERIC_STATES: [&str; 2] = ["HY000", "XXKCM"];
/// With a generic SQLSTATE, these texts in the message show a fault.
const FAULT_TEXTS: [&str; 7] = [
    "OutOfMemoryError",
    "ExecutorLostFailure",
    "FetchFailed",
    "No space left on device",
    "ConnectException",
    "SparkContext was shut down",
    "stopped SparkContext",
];

pub(super) fn is_fault(record: &StatementRecord) -> bool {
    let Some(error) = &record.error else {
        return false;
    };
    if record.written() == Written::Unknown || error.error_class == "LIBRA_TABLE_INCOMPLETE_COMMIT"
    {
        return true;
    }
    let state = error.sql_state.as_str();
    match ErrorClass::of_name(&error.error_class) {
        Some(
            ErrorClass::OutcomeUnknown
            | ErrorClass::ServerLost
            | ErrorClass::ResultLost
            | ErrorClass::SessionReset
            | ErrorClass::Interrupted
            | ErrorClass::SparkUnreachable,
        ) => true,
        Some(
            ErrorClass::Timeout
            | ErrorClass::SessionClosed
            | ErrorClass::SessionOrder
            | ErrorClass::ClientLost
            | ErrorClass::LimitExceeded
            | ErrorClass::ProgramFailed,
        ) => false,
        None if GENERIC_STATES.contains(&state) => {
            FAULT_TEXTS.iter().any(|it| error.message.contains(it))
        }
        None => FAULT_STATES.iter().any(|it| state.starts_with(it)),
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::StatementError;

    use super::*;

    #[test]
    fn user_errors_are_not_system_faults() {
        for (class, state, message, expected) in [
            ("PARSE_SYNTAX_ERROR", "42601", "", false),
            ("LIBRA_PERMISSION_DENIED", "42501", "", false),
            ("DIVIDE_BY_ZERO", "22012", "", false),
            ("USER_RAISED_EXCEPTION", "P0001", "OutOfMemoryError", false),
            ("_LEGACY_ERROR_TEMP_0035", "XXKCM", "not allowed", false),
            ("LIBRA_CLIENT_LOST", "08003", "", false),
            ("LIBRA_SESSION_RESET", "08003", "", true),
            ("UNABLE_TO_ACQUIRE_MEMORY", "53200", "", true),
            ("INTERNAL_ERROR", "XX000", "", true),
            ("SparkException", "XXKCM", "ExecutorLostFailure", true),
        ] {
            let mut record = StatementRecord {
                error: Some(StatementError {
                    error_class: class.to_owned(),
                    sql_state: state.to_owned(),
                    message: message.to_owned(),
                    ..StatementError::default()
                }),
                ..StatementRecord::default()
            };
            record.set_written(Written::No);
            assert_eq!(is_fault(&record), expected, "{class}");
            record.set_written(Written::Unknown);
            assert!(is_fault(&record), "{class}");
        }
    }
}
