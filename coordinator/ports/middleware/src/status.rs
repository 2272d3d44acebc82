//! Errors as gRPC statuses, with the details of `google.rpc`.

use std::collections::HashMap;
use std::time::Duration;

use libra_service::{ErrorCode, FieldError, ServiceError};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

/// The domain of `ErrorInfo`.
const DOMAIN: &str = "libra";
/// The exception class that errors for drivers name. Spark's Scala client fails on an error without such a class.
const EXCEPTION_CLASSES: &str = "[\"org.apache.spark.SparkSQLException\"]";
/// Maximum retry delay in an error for drivers. Drivers give up if the delay is longer.
const MAX_RETRY_SECONDS: u64 = 60;

/// Why a gRPC call failed.
#[derive(Debug, Clone)]
pub enum Failure {
    /// The service refused the call.
    Refused(Box<ServiceError>),
    /// A complete status, from another node or in Spark's own format.
    Status(Box<Status>),
}

impl From<ServiceError> for Failure {
    fn from(error: ServiceError) -> Self {
        Self::Refused(Box::new(error))
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::Status(Box::new(status))
    }
}

/// The gRPC status of an error, on every port.
pub fn status_code(code: ErrorCode) -> Code {
    match code {
        ErrorCode::StaleEpoch | ErrorCode::RestoreSuperseded => Code::Aborted,
        ErrorCode::EventsExpired | ErrorCode::EventsAhead => Code::OutOfRange,
        _ => match code.kind().status {
            401 => Code::Unauthenticated,
            403 => Code::PermissionDenied,
            404 | 410 => Code::NotFound,
            409 => Code::FailedPrecondition,
            429 => Code::ResourceExhausted,
            503 => Code::Unavailable,
            504 => Code::DeadlineExceeded,
            400..500 => Code::InvalidArgument,
            _ => Code::Internal,
        },
    }
}

/// The code for the client. If a change may have taken effect, the client gets the code for an unknown outcome instead
/// of the code for the cause.
fn code_of(error: &ServiceError) -> ErrorCode {
    if error.outcome_unknown {
        ErrorCode::OutcomeUnknown
    } else {
        error.code
    }
}

/// The `reason` of `ErrorInfo`, for example `NO_LEADER`.
fn reason(code: ErrorCode) -> String {
    code.kind().name.to_ascii_uppercase().replace('-', "_")
}

/// The status for `libra admin` and other clients of the operators' API.
pub(super) fn for_operators(error: &ServiceError) -> Status {
    let code = code_of(error);
    let mut details = ErrorDetails::new();
    details.add_help_link(code.kind().next_step, "");
    if let Some(seconds) = error.retry_after_seconds {
        details.set_retry_info(Some(Duration::from_secs(seconds)));
    }
    for FieldError {
        field,
        value,
        allowed,
    } in &error.fields
    {
        let description = format!("`{value}` is not allowed; allowed: {allowed}");
        details.add_bad_request_violation(snake_case(field), description);
    }
    let metadata = error.details.iter();
    let metadata = metadata.map(|(name, value)| ((*name).to_owned(), value.clone()));
    details.set_error_info(reason(code), DOMAIN, metadata.collect::<HashMap<_, _>>());
    Status::with_error_details(status_code(code), &error.message, details)
}

/// The status for database drivers. Drivers show only the message, and most of them retry a call only if its status is
/// UNAVAILABLE. So all temporary errors are UNAVAILABLE, unless a user's share of a limit or a budget is used up.
pub(super) fn for_drivers(error: &ServiceError) -> Status {
    let code = code_of(error);
    let status = match status_code(code) {
        Code::ResourceExhausted
            if !matches!(code, ErrorCode::QuotaExceeded | ErrorCode::BudgetExceeded) =>
        {
            Code::Unavailable
        }
        status => status,
    };
    let mut message = error.message.clone();
    for field in &error.fields {
        let field = field.to_string();
        if !message.contains(&field) {
            message.push_str(&format!("; {field}"));
        }
    }
    let mut details = ErrorDetails::new();
    let classes = HashMap::from([("classes".to_owned(), EXCEPTION_CLASSES.to_owned())]);
    details.set_error_info(reason(code), DOMAIN, classes);
    // PySpark retries any status that has a delay.
    if matches!(status, Code::Unavailable | Code::ResourceExhausted) && error.is_worth_retrying() {
        let seconds = error.retry_after_seconds.unwrap_or(1);
        let wait = Duration::from_secs(seconds.min(MAX_RETRY_SECONDS));
        details.set_retry_info(Some(wait));
    }
    Status::with_error_details(status, message, details)
}

/// The protobuf name of a field: `min_share` for REST's `minShare`.
fn snake_case(field: &str) -> String {
    let mut name = String::with_capacity(field.len() + 1);
    for letter in field.chars() {
        if letter.is_ascii_uppercase() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use libra_service::{Allowed, Limit};

    #[test]
    fn overload_is_reported_to_client_drivers_as_unavailable() {
        for code in ErrorCode::ALL.iter().copied() {
            let error = ServiceError::new(code, "no");
            let (operators, drivers) = (for_operators(&error).code(), for_drivers(&error).code());
            let passes = operators == Code::ResourceExhausted
                && !matches!(code, ErrorCode::QuotaExceeded | ErrorCode::BudgetExceeded);
            let expected = if passes { Code::Unavailable } else { operators };
            assert_eq!(drivers, expected, "{code:?}");
        }
        let expired = ServiceError::new(ErrorCode::ResultExpired, "gone");
        assert_eq!(for_drivers(&expired).code(), Code::NotFound);
    }

    #[test]
    fn a_grpc_status_includes_structured_error_details() {
        let error = ServiceError::new(ErrorCode::NoLeader, "nobody leads").with("node_id", 7);
        let status = for_operators(&error);
        assert_eq!(status.code(), Code::Unavailable);
        assert_eq!(status.message(), "nobody leads");
        let details = status.get_error_details();
        let info = details.error_info().unwrap();
        assert_eq!(
            (info.reason.as_str(), info.domain.as_str()),
            ("NO_LEADER", "libra")
        );
        assert_eq!(info.metadata["node_id"], "7");
        assert_eq!(
            details.retry_info().unwrap().retry_delay,
            Some(Duration::from_secs(1))
        );
    }

    #[test]
    fn field_violations_list_each_field_with_its_allowed_values() {
        let error = ServiceError::invalid_fields(vec![
            FieldError::new("nodeId", "0", "a number from 1"),
            FieldError::new("state", "x", Allowed::one_of(&["a", "b"])),
        ]);
        let status = for_operators(&error);
        assert_eq!(status.code(), Code::InvalidArgument);
        let details = status.get_error_details();
        let violations = &details.bad_request().unwrap().field_violations;
        let named: Vec<_> = violations
            .iter()
            .map(|v| (v.field.as_str(), v.description.as_str()))
            .collect();
        assert_eq!(
            named,
            [
                ("node_id", "`0` is not allowed; allowed: a number from 1"),
                ("state", "`x` is not allowed; allowed: one of a, b"),
            ]
        );
        assert!(details.retry_info().is_none());
    }

    #[test]
    fn an_unknown_outcome_maps_to_deadline_exceeded_instead_of_unavailable() {
        for (outcome_unknown, name, code) in [
            (true, "OUTCOME_UNKNOWN", Code::DeadlineExceeded),
            (false, "NO_LEADER", Code::Unavailable),
        ] {
            let error = ServiceError::no_leader(outcome_unknown);
            for status in [for_operators(&error), for_drivers(&error)] {
                assert_eq!(status.code(), code);
                let details = status.get_error_details();
                assert_eq!(details.error_info().unwrap().reason, name);
            }
        }
    }

    #[test]
    fn a_full_queue_returns_unavailable_with_retry_info() {
        let status = for_drivers(&ServiceError::limit_reached(Limit::Queued, 1));
        assert_eq!(status.code(), Code::Unavailable);
        assert!(status.get_details_retry_info().is_some());
        let status = for_drivers(&ServiceError::quota_exceeded(Limit::Requests, 10, 5));
        assert_eq!(status.code(), Code::ResourceExhausted);
        assert!(status.message().contains("5 of 10"), "{status}");
        assert!(status.get_details_retry_info().is_some(), "PySpark retries");
        let status = for_drivers(&ServiceError::new(ErrorCode::BudgetExceeded, "no"));
        assert!(status.get_details_retry_info().is_none());
        let status = for_drivers(&ServiceError::new(ErrorCode::Forbidden, "no"));
        assert_eq!(status.code(), Code::PermissionDenied);
        assert!(status.get_details_retry_info().is_none());
    }
}
