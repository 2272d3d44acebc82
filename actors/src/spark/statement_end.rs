//! The one call with which Libra asks its plug-in about an operation that has ended.
//!
//! **Invariant:** on a server with the plug-in, an error's cause has a message only if the plug-in has sent that
//! message. Only the plug-in knows whether a policy or a view requires hiding it.

use libra_proto::registry::{
    CacheReport, ErrorCause, SessionStateChange, SessionStateRecord, StatementUsage,
};
use libra_proto::secrets::REDACTED;
use serde::{Deserialize, Serialize};

use super::details::stored_causes;
use super::end_request::{EndPart, EndRequest};
use super::error::{SparkError, SparkErrorKind};
use super::plugin_calls::{SparkOperation, StoppedWrite};
use super::plugin_protocol::Call;
use super::session::SparkSession;
use super::session_messages::Changes;
use super::session_state::CHANGES_LIMIT;

/// What Libra wants to know about an operation that has ended.
#[derive(Debug)]
pub struct EndQuestions<'a> {
    /// The user of the statement. Spark Connect clients choose their own operation ids.
    pub user: &'a str,
    pub operation: &'a str,
    pub parts: Vec<EndPart>,
    /// Whether to ask what has changed in the session since `known_state`.
    pub wants_changes: bool,
    pub known_state: Option<&'a SessionStateRecord>,
}

impl<'a> EndQuestions<'a> {
    /// Asks for these parts, and not for the changes of the session.
    #[must_use]
    pub fn new(user: &'a str, operation: &'a str, parts: Vec<EndPart>) -> Self {
        Self {
            user,
            operation,
            parts,
            wants_changes: false,
            known_state: None,
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct EndAnswer {
    changes: Option<Changes>,
    /// Why the plug-in could not read the changes.
    changes_problem: Option<String>,
    cache: Option<CacheReport>,
    notes: Vec<String>,
    write: Option<StoppedWrite>,
    causes: Vec<ErrorCause>,
    has_tasks: bool,
    usage: Option<SparkOperation>,
}

/// The plug-in's answer to [`EndQuestions`]. Each method also has a safe value if Spark has not answered.
#[derive(Debug)]
pub struct EndReport {
    /// `Ok(None)` if Spark has no plug-in, or was not asked.
    answer: Result<Option<Box<EndAnswer>>, SparkError>,
    changes: Result<Option<SessionStateChange>, SparkError>,
}

impl SparkSession {
    /// Asks the plug-in all questions with one call. Without a question, it makes no call.
    pub async fn end_report(&self, questions: EndQuestions<'_>) -> EndReport {
        let request = EndRequest {
            session: self.session_id(),
            operation: questions.operation.to_owned(),
            user: questions.user.to_owned(),
            parts: questions.parts,
            changes: questions
                .wants_changes
                .then(|| self.changes_request(questions.known_state, None)),
        };
        let limits = request.parts.iter().map(|it| it.limit());
        let limit = limits.chain(questions.wants_changes.then_some(CHANGES_LIMIT));
        let mut answer: Result<Option<Box<EndAnswer>>, _> = match limit.max() {
            Some(limit) => {
                let call = Call::StatementEnd(&request);
                Box::pin(self.client().call_plugin(call, limit)).await
            }
            None => Ok(None),
        };
        let changes = request.changes.map(|asked| match &mut answer {
            Ok(Some(answer)) => match answer.changes_problem.take() {
                Some(problem) => Err(SparkError::unreadable(&problem)),
                None => self.change_of(&asked, answer.changes.take()),
            },
            Ok(None) => self.change_of(&asked, None),
            Err(error) => Err(error.clone()),
        });
        EndReport {
            answer,
            changes: changes.transpose(),
        }
    }
}

impl EndReport {
    fn answered(&self) -> Option<&EndAnswer> {
        self.answer.as_ref().ok()?.as_deref()
    }

    /// Takes the changes of the session. `None` if they were not asked for.
    ///
    /// # Errors
    /// When Spark has given no answer in time, or no longer has the session.
    pub fn take_changes(&mut self) -> Result<Option<SessionStateChange>, SparkError> {
        std::mem::replace(&mut self.changes, Ok(None))
    }

    pub(crate) fn cache(&self) -> CacheReport {
        let report = self.answered().and_then(|it| it.cache.clone());
        report.unwrap_or_else(|| {
            CacheReport::refused(match self.answer {
                Ok(None) => "Spark has no plug-in of Libra",
                _ => "Spark did not report its key",
            })
        })
    }

    /// A load has succeeded also if Spark does not report its notes, so that is only one more note.
    pub(crate) fn notes(&self) -> Vec<String> {
        if self.answer.is_err() {
            return vec!["Spark did not report whether the load has skipped lines".to_owned()];
        }
        self.answered().map_or(Vec::new(), |it| it.notes.clone())
    }

    /// Whether the plug-in has answered. Only then does a missing [`Self::write`] mean that it has seen no write.
    pub(crate) fn is_answered(&self) -> bool {
        self.answered().is_some()
    }

    pub(crate) fn write(&self) -> Option<StoppedWrite> {
        self.answered()?.write
    }

    /// The causes that the user of a failed statement may see. `fetched`, from `FetchErrorDetails`, is only the
    /// fallback: that call returns at most four causes, and works only once, so Libra must leave it to a Spark Connect
    /// client.
    #[must_use]
    pub fn visible_causes(&self, mut fetched: Vec<ErrorCause>) -> Vec<ErrorCause> {
        match &self.answer {
            Ok(Some(answer)) => stored_causes(answer.causes.clone()),
            // A server without the plug-in runs no statement whose user is restricted.
            Ok(None) => fetched,
            Err(error) => {
                tracing::debug!(%error, "the plug-in does not tell the causes of an error");
                for cause in &mut fetched {
                    REDACTED.clone_into(&mut cause.message);
                }
                fetched
            }
        }
    }

    /// Whether Spark may still run tasks of the operation. Also true if Spark cannot be reached.
    #[must_use]
    pub fn may_have_tasks(&self) -> bool {
        match &self.answer {
            Ok(answer) => answer.as_ref().is_some_and(|it| it.has_tasks),
            Err(error) => matches!(
                error.kind,
                SparkErrorKind::Refused | SparkErrorKind::Unreachable
            ),
        }
    }

    /// The fields of a statement that its client expects together with the rows.
    pub(crate) fn usage(&self) -> Option<Box<StatementUsage>> {
        let operation = self.answered()?.usage.as_ref()?;
        let is_bound = !operation.policies.is_empty();
        Some(Box::new(StatementUsage {
            usage: Some(operation.visible_usage()).filter(|it| is_bound || it.tasks > 0),
            policies: operation.policies.clone(),
            small_query: operation.small_query,
            ..StatementUsage::default()
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetched_message_is_shown_only_if_spark_has_no_plugin() {
        let causes = |message: &str| {
            vec![ErrorCause {
                r#type: "java.io.IOException".to_owned(),
                message: message.to_owned(),
            }]
        };
        let checked = Box::new(EndAnswer {
            causes: causes("checked"),
            ..EndAnswer::default()
        });
        for (answer, expected) in [
            (Ok(None), "fetched"),
            (Ok(Some(checked)), "checked"),
            (Err(SparkError::rejected("refused")), REDACTED),
        ] {
            let changes = Ok(None);
            let report = EndReport { answer, changes };
            assert_eq!(report.visible_causes(causes("fetched")), causes(expected));
        }
    }
}
