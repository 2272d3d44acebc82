//! Turns a gRPC status into an error message and advice.
//!
//! **Invariant:** the message contains the details of the status (`google.rpc`) unchanged: fields with their values
//! and allowed values.

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, FieldViolation, StatusExt as _};

use crate::output::without_control_characters;

pub(super) const ADVICE_AFTER_TIMEOUT: &str = "the change may still take effect: check with `libra admin status`, \
    or run the command again; --timeout sets a longer limit";

/// Description of an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Explained {
    pub(super) reason: String,
    /// Advice: what the user can do next.
    pub(super) next: Option<String>,
}

pub(super) fn explain(status: &Status) -> Explained {
    let details = status.get_error_details();
    Explained {
        reason: reason(status, &details),
        next: next(status, &details),
    }
}

fn reason(status: &Status, details: &ErrorDetails) -> String {
    let message = match status.message() {
        // Libra's own errors always have a message. These come from the gRPC server, or from a proxy.
        "" if status.code() == Code::Unimplemented => {
            "the coordinator does not support this call".to_owned()
        }
        "" => status.code().description().to_lowercase(),
        message => without_control_characters(message),
    };
    let mut reason = message.clone();
    let invalid = details
        .bad_request()
        .into_iter()
        .flat_map(|it| &it.field_violations);
    for FieldViolation {
        field, description, ..
    } in invalid
    {
        let line = without_control_characters(&format!("{field}: {description}"));
        if !message.contains(&format!("`{field}`")) && !message.contains(&line) {
            reason.push_str(&format!("\n  {line}"));
        }
    }
    reason
}

fn next(status: &Status, details: &ErrorDetails) -> Option<String> {
    if let Some(step) = details.help().and_then(|help| help.links.first()) {
        return Some(without_control_characters(&step.description));
    }
    let wait = details.retry_info().and_then(|retry| retry.retry_delay);
    if let (None, Some(wait)) = (advice_for(status.code()), wait) {
        return Some(format!("try again in {} s", wait.as_secs().max(1)));
    }
    advice_for(status.code()).map(str::to_owned)
}

fn advice_for(code: Code) -> Option<&'static str> {
    match code {
        Code::Unavailable => Some(
            "check with `libra admin doctor` that a majority of the voting nodes can be reached. \
             Then run the command again, which is safe",
        ),
        Code::DeadlineExceeded | Code::Cancelled => Some(ADVICE_AFTER_TIMEOUT),
        Code::NotFound => Some("the `list` command shows what exists"),
        Code::Unimplemented => Some(
            "the coordinator's version is older than this CLI's, or the address is not that of a Libra \
             coordinator",
        ),
        Code::ResourceExhausted => Some("try again in a moment"),
        Code::Aborted => {
            Some("another change was made at the same time: check the result, and try again")
        }
        Code::Internal | Code::Unknown | Code::DataLoss => {
            Some("the log of that coordinator has details")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::time::Duration;

    use super::*;

    fn explained_error(code: Code, message: &str, details: ErrorDetails) -> Explained {
        explain(&Status::with_error_details(code, message, details))
    }

    fn with_reason(reason: &str) -> ErrorDetails {
        ErrorDetails::with_error_info(reason, "libra", HashMap::new())
    }

    #[test]
    fn each_invalid_field_is_listed_with_its_allowed_values() {
        let mut details = with_reason("INVALID_REQUEST");
        details
            .add_bad_request_violation("node_id", "`0` is not allowed; allowed: a number from 1");
        details.add_bad_request_violation("address", "`x` is not allowed; allowed: `host:port`");
        let explained = explained_error(Code::InvalidArgument, "2 fields are wrong", details);
        assert_eq!(
            explained.reason,
            "2 fields are wrong\n  \
             node_id: `0` is not allowed; allowed: a number from 1\n  \
             address: `x` is not allowed; allowed: `host:port`"
        );
        assert_eq!(explained.next, None, "the fields say it all");
    }

    #[test]
    fn an_invalid_field_is_not_listed_if_the_message_already_names_it() {
        let mut details = ErrorDetails::new();
        details.add_bad_request_violation("weight", "`0` is not allowed");
        for message in [
            "weight: `0` is not allowed",
            "`weight` is `0`, allowed: from 1",
        ] {
            let explained = explained_error(Code::InvalidArgument, message, details.clone());
            assert_eq!(explained.reason, message);
        }
    }

    #[test]
    fn an_error_suggests_a_next_step_that_fits_its_cause() {
        for (code, details, part) in [
            (
                Code::FailedPrecondition,
                ErrorDetails::with_help_link("give it a vote first", ""),
                Some("give it a vote"),
            ),
            (
                Code::Unavailable,
                ErrorDetails::new(),
                Some("libra admin doctor"),
            ),
            (
                Code::Unimplemented,
                ErrorDetails::new(),
                Some("older than this CLI"),
            ),
            (
                Code::DeadlineExceeded,
                with_reason("OUTCOME_UNKNOWN"),
                Some("may still take effect"),
            ),
            (
                Code::FailedPrecondition,
                ErrorDetails::with_retry_info(Some(Duration::from_secs(3))),
                Some("try again in 3 s"),
            ),
            (Code::FailedPrecondition, with_reason("SOMETHING_NEW"), None),
        ] {
            let explained = explained_error(code, "no", details);
            match (explained.next, part) {
                (Some(next), Some(part)) => assert!(next.contains(part), "{code:?}: {next}"),
                (next, part) => assert_eq!(next.as_deref(), part, "{code:?}"),
            }
        }
    }

    #[test]
    fn terminal_escapes_are_removed_from_error_messages() {
        let explained = explained_error(Code::Internal, "a\u{1b}[2Jb", ErrorDetails::new());
        assert_eq!(explained.reason, "a [2Jb");
    }
}
