//! Converts a Spark error to a [`StatementError`]. Reads the `ErrorInfo` detail of the gRPC status, and the response to
//! `FetchErrorDetails`.
//!
//! **Invariant:** an error never contains more than [`MAX_BYTES`] of text, beside [`MAX_CAUSES`] causes of
//! [`MAX_CAUSE_BYTES`].

use std::collections::BTreeMap;

use libra_proto::registry::{ErrorCause, QueryContext, StatementError};
use libra_proto::secrets::redact;
use libra_proto::spark::FetchErrorDetailsResponse;
use libra_proto::spark::fetch_error_details_response::{Error, SparkThrowable};
use tonic::{Code, Status};
use tonic_types::{ErrorInfo, StatusExt as _};

/// Maximum length of all text in one error, in bytes.
pub(super) const MAX_BYTES: usize = 64 << 10;
/// The `ErrorInfo` domain of Spark's own errors.
const DOMAIN: &str = "org.apache.spark";
/// The SQLSTATE of errors for which Spark sends none.
const NO_SQL_STATE: &str = "HY000";
/// Maximum number of causes that are kept, and that are searched for an error class.
const MAX_CAUSES: usize = 8;
/// Maximum length of the type of a cause, and of its message, in bytes.
const MAX_CAUSE_BYTES: usize = 4 << 10;

/// The error class of a status from Spark itself; `None` for any other status.
pub(super) fn spark_class(status: &Status) -> Option<String> {
    match spark_info(status) {
        Some(info) => Some(class_of(&info)),
        None => marked_message(status).map(|(class, _)| class.to_owned()),
    }
}

/// The error in a status from Spark itself; `None` for any other status.
pub(super) fn from_status(status: &Status) -> Option<StatementError> {
    let message = bounded(status.message().trim());
    let mut error = match spark_info(status) {
        Some(mut info) => StatementError {
            error_class: class_of(&info),
            sql_state: info
                .metadata
                .remove("sqlState")
                .unwrap_or_else(|| NO_SQL_STATE.to_owned()),
            message,
            query_context: Vec::new(),
            causes: Vec::new(),
            message_parameters: parameters(info.metadata.get("messageParameters")),
        },
        None => {
            let (class, sql_state) = marked_message(status)?;
            StatementError {
                error_class: class.to_owned(),
                sql_state: sql_state.unwrap_or(NO_SQL_STATE).to_owned(),
                message,
                ..StatementError::default()
            }
        }
    };
    if error.message.is_empty() {
        error.message = format!(
            "Spark threw {} without a message. See the driver log for details",
            error.error_class
        );
    }
    limit(&mut error);
    Some(error)
}

/// The id under which Spark keeps the details of an error for a while.
pub(super) fn error_id(status: &Status) -> Option<String> {
    spark_info(status)?.metadata.remove("errorId")
}

/// Adds the details from `FetchErrorDetails`: the whole message, the causes, the parameters and the contexts.
pub(super) fn complete(error: &mut StatementError, response: FetchErrorDetailsResponse) {
    let mut errors = response.errors;
    let Some(root) = response
        .root_error_idx
        .and_then(|index| usize::try_from(index).ok())
    else {
        return;
    };
    if let Some(message) = errors.get(root).map(|root| root.message.trim())
        && !message.is_empty()
    {
        error.message = message.to_owned();
    }
    error.causes = stored_causes(causes_of(&errors, root));
    if let Some(throwable) = first_with_class(&mut errors, root) {
        error.error_class = throwable.error_class.unwrap_or_default();
        error.sql_state = throwable
            .sql_state
            .unwrap_or_else(|| error.sql_state.clone());
        error.query_context = throwable.query_contexts.into_iter().map(context).collect();
        error.message_parameters = throwable.message_parameters.into_iter().collect();
    }
    limit(error);
}

/// The causes of the error at index `root`. Spark lists each cause after its error, so the chain has no cycle.
fn causes_of(errors: &[Error], root: usize) -> impl Iterator<Item = ErrorCause> {
    let next = |index: &usize| {
        let cause = usize::try_from(errors.get(*index)?.cause_idx?).ok()?;
        (cause > *index).then_some(cause)
    };
    let chain = std::iter::successors(Some(root), next).skip(1);
    chain
        .filter_map(|index| errors.get(index))
        .map(|it| ErrorCause {
            r#type: it.error_type_hierarchy.first().cloned().unwrap_or_default(),
            message: it.message.clone(),
        })
}

/// Redacts and shortens causes. A cause can quote the server's secrets, which not even the statement's user may see.
pub(super) fn stored_causes(causes: impl IntoIterator<Item = ErrorCause>) -> Vec<ErrorCause> {
    let cut = |text: &str| text[..text.floor_char_boundary(MAX_CAUSE_BYTES)].to_owned();
    let stored = |cause: ErrorCause| ErrorCause {
        r#type: cut(&cause.r#type),
        message: cut(&redact(cause.message.trim())),
    };
    causes.into_iter().take(MAX_CAUSES).map(stored).collect()
}

/// Cuts a text to [`MAX_BYTES`], at the end of a character.
pub(super) fn bounded(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_BYTES)].to_owned()
}

/// Returns the first error that has an error class: the error at index `root`, or the nearest of its causes.
fn first_with_class(errors: &mut [Error], root: usize) -> Option<SparkThrowable> {
    let mut index = root;
    for _ in 0..MAX_CAUSES {
        let error = errors.get_mut(index)?;
        match error
            .spark_throwable
            .take_if(|throwable| throwable.error_class.is_some())
        {
            Some(throwable) => return Some(throwable),
            None => index = usize::try_from(error.cause_idx?).ok()?,
        }
    }
    None
}

fn spark_info(status: &Status) -> Option<ErrorInfo> {
    status
        .get_details_error_info()
        .filter(|info| info.domain == DOMAIN)
}

/// The error class. If Spark sends none, the name of the Java exception.
fn class_of(info: &ErrorInfo) -> String {
    info.metadata
        .get("errorClass")
        .unwrap_or(&info.reason)
        .clone()
}

fn parameters(json: Option<&String>) -> BTreeMap<String, String> {
    json.and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default()
}

/// Reads the error class and the SQLSTATE from Spark's error message, which has the form `[CLASS] … SQLSTATE: xxxxx`.
/// Used if the details of the error were lost on the way.
fn marked_message(status: &Status) -> Option<(&str, Option<&str>)> {
    if status.code() != Code::Internal {
        return None;
    }
    let message = status.message().trim_start();
    let (class, rest) = message.strip_prefix('[')?.split_once(']')?;
    let is_class = |b: u8| b.is_ascii_uppercase() || b.is_ascii_digit() || matches!(b, b'_' | b'.');
    if class.is_empty() || !class.bytes().all(is_class) {
        return None;
    }
    let state = rest
        .rsplit_once("SQLSTATE: ")
        .and_then(|(_, tail)| tail.get(..5));
    Some((
        class,
        state.filter(|state| state.bytes().all(|b| b.is_ascii_alphanumeric())),
    ))
}

fn context(
    context: libra_proto::spark::fetch_error_details_response::QueryContext,
) -> QueryContext {
    QueryContext {
        object_type: context.object_type,
        object_name: context.object_name,
        start_index: context.start_index,
        stop_index: context.stop_index,
        fragment: context.fragment,
        call_site: context.call_site,
        summary: context.summary,
    }
}

/// Shortens the error to [`MAX_BYTES`]. Keeps the message first, then each context and each parameter that still
/// fits.
fn limit(error: &mut StatementError) {
    error
        .message
        .truncate(error.message.floor_char_boundary(MAX_BYTES));
    let mut left = MAX_BYTES - error.message.len();
    let mut fits = |bytes: usize| {
        let fits = bytes <= left;
        left -= if fits { bytes } else { 0 };
        fits
    };
    error.query_context.retain(|c| {
        fits(
            c.object_type.len()
                + c.object_name.len()
                + c.fragment.len()
                + c.call_site.len()
                + c.summary.len(),
        )
    });
    error
        .message_parameters
        .retain(|key, value| fits(key.len() + value.len()));
}

#[cfg(test)]
#[path = "details_tests.rs"]
pub(super) mod tests;
