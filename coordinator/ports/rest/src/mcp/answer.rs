//! The text that a model reads. Its first line says what has happened, and what to do next.

use futures::future::BoxFuture;
use libra_proto::registry::{StatementRecord, StatementState, Written};
use libra_service::{ServiceError, StatementSnapshot};

use super::bookmark::Bookmark;
use super::table::cut;
use crate::console::waiting;

/// Spark's messages can end with a whole plan.
const MAX_ERROR_CHARS: usize = 2_000;
const MAX_NAMES_CHARS: usize = 80;

pub(super) struct Answer {
    pub(super) text: String,
    pub(super) is_error: bool,
    /// Records that the agent has got the outcome of a write. Run it after the answer was sent.
    pub(super) receipt: Option<BoxFuture<'static, ()>>,
}

impl From<ServiceError> for Answer {
    fn from(error: ServiceError) -> Self {
        let message = match error.outcome_unknown {
            // The usual message mentions an HTTP header, which a model cannot set.
            true => {
                "Libra's leader did not answer, but may have accepted the statement. An identical retry is safe: it \
                 never writes twice"
            }
            false => &error.message,
        };
        let advice = error
            .retry_after_seconds
            .map(|it| format!("; try again in {it} s"));
        Self {
            text: format!(
                "{}: {}{}",
                error.code.kind().name,
                cut(message, MAX_ERROR_CHARS),
                advice.unwrap_or_default()
            ),
            is_error: true,
            receipt: None,
        }
    }
}

impl Answer {
    pub(super) fn of_statement(
        statement: &StatementSnapshot,
        bookmark: Bookmark,
        page: Option<String>,
    ) -> Self {
        let (job, record) = (bookmark.job, &*statement.record);
        let why = waiting(statement)
            .map(|it| format!(" It waits: {it}."))
            .unwrap_or_default();
        let state = match (record.state(), page) {
            (StatementState::Succeeded, Some(page)) => format!("succeeded: {page}"),
            (StatementState::Succeeded, None) => "succeeded. It returns no rows.".to_owned(),
            (StatementState::Failed, _) => failure(record),
            (StatementState::Cancelled, _) if record.is_cancelled_by_its_user() => {
                "was cancelled.".to_owned()
            }
            (StatementState::Cancelled, _) => {
                format!("{}.", record.cancellation().trim_end_matches('.'))
            }
            (StatementState::Running, _) => format!("is running; call result to wait for it.{why}"),
            (StatementState::Queued | StatementState::Unspecified, _) => {
                let place = match statement.waiting_for.as_ref().map_or(0, |it| it.ahead) {
                    0 => "as the next in line".to_owned(),
                    ahead => format!("behind {ahead}"),
                };
                format!("is queued {place}; call result to wait for it.{why}")
            }
        };
        Self {
            text: format!("{}{job} {state}", replay_notice(bookmark)),
            receipt: None,
            is_error: matches!(
                record.state(),
                StatementState::Failed | StatementState::Cancelled
            ),
        }
    }

    /// The answer if a statement's state or rows cannot be read. The model must not conclude that the statement failed.
    pub(super) fn unavailable(bookmark: Bookmark, error: ServiceError) -> Self {
        let tool = if error.retry_after_seconds.is_some() {
            ": call result, the statement is not lost"
        } else {
            ""
        };
        Self {
            text: format!(
                "{}cannot show {}. {}{tool}",
                replay_notice(bookmark),
                bookmark.job,
                Self::from(error).text
            ),
            is_error: true,
            receipt: None,
        }
    }

    /// Names the arguments that the call has ignored, at the end of the first line.
    pub(super) fn with_ignored(mut self, names: &[String]) -> Self {
        if !names.is_empty() {
            let names = names.join(", ").replace('\n', " ");
            let note = format!(
                " Unknown arguments were ignored: {}.",
                cut(&names, MAX_NAMES_CHARS)
            );
            self.text
                .insert_str(self.text.find('\n').unwrap_or(self.text.len()), &note);
        }
        self
    }

    pub(super) fn of_cancel(had_ended: bool, statement: &StatementSnapshot) -> Self {
        let outcome = match statement.record.state() {
            state if had_ended => format!(
                "had already ended ({}); nothing was changed.",
                state.label()
            ),
            StatementState::Cancelled => "was cancelled.".to_owned(),
            StatementState::Succeeded => "succeeded before Spark could stop it.".to_owned(),
            StatementState::Failed => failure(&statement.record),
            _ => "is being stopped; call result to see how it ends.".to_owned(),
        };
        Self {
            text: format!("{} {outcome}", statement.job()),
            is_error: false,
            receipt: None,
        }
    }
}

fn replay_notice(Bookmark { job, is_replay, .. }: Bookmark) -> String {
    if !is_replay {
        return String::new();
    }
    format!(
        "not run again: an identical call already started {job}. To \
         run it once more on purpose, add \"again\": \"{job}\".\n"
    )
}

fn failure(record: &StatementRecord) -> String {
    let error = record.error.clone().unwrap_or_default();
    let message = error.full_message();
    let message = message.replace("The token is for reading only.", "This tool only reads.");
    let lines: Vec<&str> = message
        .lines()
        .filter(|it| !it.starts_with("\tat "))
        .collect();
    let effect = match record.written() {
        Written::Unspecified => "",
        Written::No => ", and has written nothing (written: no)",
        Written::Yes => ", but has changed data, so do not repeat it (written: yes)",
        Written::Unknown => {
            ", but may have changed data, so check the data before you repeat it (written: unknown)"
        }
    };
    error.with_root_cause(&format!(
        "failed{effect}: {}",
        cut(lines.join("\n").trim(), MAX_ERROR_CHARS)
    ))
}
