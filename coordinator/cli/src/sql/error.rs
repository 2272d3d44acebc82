//! Why `libra sql` or `libra load` ended.

use libra_api::{Cause, Statement, Written};
use libra_proto::registry;
use libra_proto::types::cancellation;
use thiserror::Error;

use crate::calls::{CallError, ChangeError};
use crate::output::json_name;
use crate::token::TokenError;

#[derive(Debug, Error)]
pub(super) enum SqlError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("{}", written(statement).appended_to(&failure_text(statement)))]
    Failed {
        /// The statement as the coordinator shows it.
        statement: Box<Statement>,
    },
    /// The command has lost contact with a statement that was, or may have been, accepted.
    #[error(
        "the outcome is unknown: {statement} may still be running, or may have succeeded. Check before you repeat it"
    )]
    EndUnknown {
        /// Its id, if that is known.
        statement: String,
        source: CallError,
    },
    /// The result of a statement that has written is incomplete.
    #[error("{job} has succeeded, so do not repeat it. Only its result is incomplete")]
    OutputOfWrite { job: String, source: Box<Self> },
    #[error(
        "the output is incomplete: {job} was rerun after its first rows were printed, and the rerun returned \
         different rows"
    )]
    ResultChanged { job: String },
    #[error("cannot write the result")]
    Output(#[source] std::io::Error),
    #[error("cannot read {from}")]
    Input {
        /// The file, or standard input.
        from: String,
        source: std::io::Error,
    },
    /// The statement was not in quotes, so the shell has split it into words.
    #[error("put the statement in quotes: libra sql \"{text}\"")]
    Unquoted { text: String },
    #[error("{file} is a file: run its statements with libra sql --file {file}")]
    FileAsText { file: String },
    #[error("{0}")]
    Argument(String),
    /// A dry run has found this error of Spark.
    #[error("{0}")]
    WouldFail(String),
    #[error("interrupted; no table has changed")]
    UploadInterrupted,
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error("this format is binary data: add --output-file, or redirect standard output")]
    BinaryOnTerminal,
    /// The result was cut at a limit of the cluster, before the rows that `--max-rows` has asked for.
    #[error(
        "the result of {job} is incomplete: it was cut after {rows} rows (libra.results.max-rows, \
         libra.results.max-bytes). Without --max-rows, you get all rows"
    )]
    Truncated { job: String, rows: u64 },
    #[error(
        "two columns have the name `{name}`, and a JSON object can hold only one: rename one with AS"
    )]
    RepeatedColumn { name: String },
    #[error("a workbook holds one result, but {job} has a second one")]
    SecondWorkbook { job: String },
    /// The user has closed the pager.
    #[error("the output was closed")]
    ReaderLeft,
    /// The user pressed Ctrl-C twice while the statement was being submitted or cancelled.
    #[error("interrupted; the statement may still run")]
    Abandoned,
    /// Ctrl-C; the cancellation was requested.
    #[error("interrupted; {job} is being cancelled")]
    Interrupted { job: String },
    /// The user pressed Ctrl-C while the result was being written.
    #[error("interrupted; the result of {job} was not written completely")]
    OutputInterrupted { job: String },
}

impl SqlError {
    /// Converts the error of a call that would have told how `job` ends.
    pub(super) fn end_unknown(job: &str) -> impl Fn(CallError) -> Self {
        move |source| Self::EndUnknown {
            statement: job.to_owned(),
            source,
        }
    }
}

impl From<ChangeError> for SqlError {
    fn from(failed: ChangeError) -> Self {
        if failed.is_outcome_unknown {
            Self::end_unknown("the statement")(failed.error)
        } else {
            Self::Call(failed.error)
        }
    }
}

fn written(statement: &Statement) -> registry::Written {
    match statement.written {
        None => registry::Written::Unspecified,
        Some(Written::Yes) => registry::Written::Yes,
        Some(Written::No) => registry::Written::No,
        Some(Written::Unknown) => registry::Written::Unknown,
    }
}

fn failure_text(statement: &Statement) -> String {
    let (job, state) = (&statement.job_id, json_name(statement.state));
    let (user, reason) = (&statement.cancelled_by, &statement.cancel_reason);
    if statement.error.is_none() && (user.is_some() || reason.is_some()) {
        return format!("{job} {}", cancellation(user.as_deref(), reason.as_deref()));
    }
    let Some(error) = &statement.error else {
        return format!("{job} is {state}");
    };
    // Spark's messages already contain the error class.
    let text = if error.message.contains(&error.error_class) {
        format!("{job} {state}: {}", error.message)
    } else {
        format!(
            "{job} {state}: [{}] {} SQLSTATE: {}",
            error.error_class, error.message, error.sql_state
        )
    };
    Cause::appended_to(&text, &error.causes)
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::{StatementError, StatementRecord, StatementState};
    use libra_proto::types::NodeId;

    use super::*;

    fn failed(error: Option<[&str; 3]>) -> String {
        let error = error.map(|[class, sql_state, message]| StatementError {
            error_class: class.to_owned(),
            sql_state: sql_state.to_owned(),
            message: message.to_owned(),
            ..StatementError::default()
        });
        let record = StatementRecord {
            job: 1,
            state: StatementState::Failed.into(),
            error,
            ..StatementRecord::default()
        };
        failure_text(&Statement::of(&record, NodeId(1)))
    }

    #[test]
    fn a_failure_shows_its_error_class_and_sqlstate_exactly_once() {
        assert_eq!(failed(None), "job-1 is failed");
        assert_eq!(
            failed(Some(["X_Y", "42", "[X_Y] no. SQLSTATE: 42"])),
            "job-1 failed: [X_Y] no. SQLSTATE: 42"
        );
        assert_eq!(
            failed(Some(["LIBRA_TIMEOUT", "HY008", "too long"])),
            "job-1 failed: [LIBRA_TIMEOUT] too long SQLSTATE: HY008"
        );
    }
}
