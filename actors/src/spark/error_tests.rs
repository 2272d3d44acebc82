use std::io;

use tonic::Code;

use super::details::MAX_BYTES;
use super::details::tests::spark_status;
use super::*;

/// Imitates tonic, which reports a failed connection as a status with a chain of sources that ends in the cause.
#[derive(Debug, thiserror::Error)]
#[error("transport error")]
struct Transport(#[source] io::Error);

fn torn(code: Code, kind: io::ErrorKind) -> Status {
    let mut status = Status::new(code, "tcp connect error");
    status.set_source(std::sync::Arc::new(Transport(kind.into())));
    status
}

#[test]
fn spark_errors_are_classified_by_error_class_not_grpc_code() {
    use SparkErrorKind as Kind;
    for (class, kind) in [
        (
            "INVALID_HANDLE.OPERATION_NOT_FOUND",
            Kind::OperationNotFound,
        ),
        (
            "INVALID_HANDLE.OPERATION_ABANDONED",
            Kind::OperationAbandoned,
        ),
        (
            "INVALID_HANDLE.OPERATION_ALREADY_EXISTS",
            Kind::OperationAlreadyExists,
        ),
        ("INVALID_HANDLE.SESSION_CHANGED", Kind::SessionChanged),
        ("INVALID_HANDLE.SESSION_NOT_FOUND", Kind::SessionNotFound),
        ("INVALID_HANDLE.SESSION_CLOSED", Kind::SessionClosed),
        ("INVALID_HANDLE.FORMAT", Kind::Statement),
        ("INVALID_CURSOR.DISCONNECTED", Kind::CursorDisconnected),
        (
            "INVALID_CURSOR.POSITION_NOT_AVAILABLE",
            Kind::PositionNotAvailable,
        ),
        (
            "INVALID_CURSOR.POSITION_NOT_FOUND",
            Kind::PositionNotAvailable,
        ),
        ("OPERATION_CANCELED", Kind::OperationCanceled),
        ("TABLE_OR_VIEW_NOT_FOUND", Kind::Statement),
        ("CANNOT_MODIFY_CONFIG", Kind::Statement),
        // The class decides, not the message, which may contain any text of the user.
        ("USER_RAISED_EXCEPTION", Kind::Statement),
    ] {
        for code in [Code::Internal, Code::Unavailable, Code::Unknown] {
            let message = "[INVALID_HANDLE.SESSION_CHANGED] said the user SQLSTATE: 08003";
            let status = spark_status(code, message, &[("errorClass", class)]);
            assert_eq!(classify(&status), kind, "{class} {code:?}");
        }
    }
}

#[test]
fn errors_without_spark_details_are_classified_by_grpc_code() {
    use SparkErrorKind as Kind;
    for (code, kind) in [
        (Code::Unimplemented, Kind::Unimplemented),
        (Code::Unavailable, Kind::Unreachable),
        (Code::DeadlineExceeded, Kind::Unreachable),
        (Code::Cancelled, Kind::Unreachable),
        (Code::Aborted, Kind::Unreachable),
        (Code::ResourceExhausted, Kind::Unreachable),
        (Code::Unknown, Kind::Unexplained),
        (Code::Internal, Kind::Unexplained),
        (Code::OutOfRange, Kind::Unreadable),
        (Code::Unauthenticated, Kind::Rejected),
        (Code::PermissionDenied, Kind::Rejected),
        (Code::InvalidArgument, Kind::Rejected),
    ] {
        assert_eq!(classify(&Status::new(code, "gone")), kind, "{code:?}");
        let error = SparkError::of("Config at sc://h:1", &Status::new(code, "gone"));
        assert_eq!(error.kind, kind);
        assert_eq!(error.error.error_class, "LIBRA_SPARK_UNREACHABLE");
        assert_eq!(error.to_string(), "Config at sc://h:1: gone");
    }
    let java_error = Status::new(Code::Unknown, "");
    assert_eq!(classify(&java_error), Kind::JavaError);
    assert_eq!(classify(&Status::unavailable(EXITING)), Kind::Refused);
}

#[test]
fn connection_refused_is_distinguished_from_other_io_errors() {
    use io::ErrorKind as Io;
    for (kind, expected) in [
        (Io::ConnectionRefused, SparkErrorKind::Refused),
        (Io::ConnectionReset, SparkErrorKind::Unreachable),
        (Io::TimedOut, SparkErrorKind::Unreachable),
        (Io::BrokenPipe, SparkErrorKind::Unreachable),
    ] {
        assert_eq!(
            classify(&torn(Code::Unavailable, kind)),
            expected,
            "{kind:?}"
        );
    }
    let error = SparkError::of("Config", &torn(Code::Unavailable, Io::ConnectionRefused));
    assert_eq!(
        error.error.message,
        "Config: tcp connect error: transport error: connection refused"
    );
}

#[test]
fn the_error_class_is_parsed_from_the_message_if_details_are_missing() {
    let status = Status::internal("\n[PARSE_SYNTAX_ERROR] Syntax error. SQLSTATE: 42601 (line 1)");
    let error = SparkError::of("x", &status);
    assert_eq!(error.kind, SparkErrorKind::Statement);
    assert_eq!(error.error.error_class, "PARSE_SYNTAX_ERROR");
    assert_eq!(error.error.sql_state, "42601");
    for (code, message) in [
        (Code::Unavailable, "[PARSE_SYNTAX_ERROR] x"),
        (Code::Internal, "[] x"),
        (Code::Internal, "[not a class] x"),
        (Code::Internal, "[NEVER_CLOSED"),
    ] {
        assert_ne!(
            classify(&Status::new(code, message)),
            SparkErrorKind::Statement,
            "{message}"
        );
    }
}

#[test]
fn message_size_errors_are_distinguished_from_overload() {
    use SparkErrorKind as Kind;
    let response =
        "Error, decoded message length too large: found 2000123 bytes, the limit is: 1048576 bytes";
    let request = "gRPC message exceeds maximum size 4194304: 5000000";
    for (code, message, kind) in [
        (Code::OutOfRange, response, Kind::Unreadable),
        (Code::ResourceExhausted, request, Kind::Rejected),
        (
            Code::ResourceExhausted,
            "too many requests",
            Kind::Unreachable,
        ),
        (
            Code::Internal,
            "failed to decode Protobuf message: recursion limit reached",
            Kind::Unreadable,
        ),
    ] {
        assert_eq!(classify(&Status::new(code, message)), kind, "{message}");
    }
    let error = SparkError::of("x", &Status::out_of_range(response));
    assert!(
        error
            .to_string()
            .contains("found 2000123 bytes, the limit is: 1048576")
    );
    assert!(error.to_string().contains("grpc_max_message_size"));
}

#[test]
fn a_connection_reset_is_classified_as_unreachable_for_any_grpc_code() {
    for code in [Code::Internal, Code::Unknown, Code::ResourceExhausted] {
        let kind = classify(&torn(code, io::ErrorKind::ConnectionReset));
        assert_eq!(kind, SparkErrorKind::Unreachable, "{code:?}");
    }
}

#[test]
fn a_config_error_names_the_key_only_if_spark_rejected_it() {
    let refused = spark_status(
        Code::Internal,
        "no",
        &[("errorClass", "CANNOT_MODIFY_CONFIG")],
    );
    let error = SparkError::of("Config", &refused).for_conf("spark.executor.memory");
    assert_eq!(
        error.kind,
        SparkErrorKind::Conf {
            key: "spark.executor.memory".to_owned()
        }
    );
    let error = SparkError::of("Config", &Status::unavailable("gone")).for_conf("k");
    assert_eq!(error.kind, SparkErrorKind::Unreachable);
}

#[test]
fn a_long_transport_error_message_is_truncated() {
    let error = SparkError::of("x", &Status::unavailable("é".repeat(MAX_BYTES)));
    assert!(error.error.message.len() <= MAX_BYTES);
}

#[test]
fn an_exception_without_a_message_gets_a_fallback_message() {
    let status = spark_status(Code::Internal, "", &[]);
    let error = SparkError::of("a call", &status);
    assert!(
        error.to_string().contains("Exception without a message"),
        "{error}"
    );
}
