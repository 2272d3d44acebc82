//! Why a statement has failed: the causes of its error, and its log.

use std::fmt;

use libra_proto::types::with_causes;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// An exception that has led to an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Cause {
    /// The name of its Java class.
    #[serde(rename = "type")]
    #[schema(example = "java.io.FileNotFoundException")]
    pub class: String,
    /// Its message. It is `*********(redacted)` if a policy or another user's view hides it.
    pub message: String,
}

/// The last warnings and errors that Spark's driver has logged for a statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatementLog {
    /// The statement's id.
    #[schema(example = "job-17")]
    pub job_id: String,
    /// The oldest line comes first. A repeated line appears once.
    pub lines: Vec<LogLine>,
    /// The number of earlier lines that are no longer kept.
    pub dropped_lines: u64,
}

/// One event in the log of Spark's driver, without stack traces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LogLine {
    /// When it was logged, by the driver's clock.
    pub at: Timestamp,
    /// `WARN`, `ERROR` or `FATAL`.
    pub level: String,
    /// The class that has logged it.
    pub logger: String,
    /// The message. It is `*********(redacted)` if it could reveal what the statement's user may not read.
    pub message: String,
    /// The logged exception and its causes, the outermost first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<Cause>,
}

impl Cause {
    /// Appends a line `Caused by: …` for each cause that the text does not have yet.
    pub fn appended_to(text: &str, causes: &[Self]) -> String {
        with_causes(text, causes.iter().map(|it| (&*it.class, &*it.message)))
    }
}

impl StatementLog {
    /// The lines as people read them, after a note about dropped lines.
    pub fn texts(&self) -> Vec<String> {
        let dropped = self.dropped_lines;
        let note = (dropped > 0).then(|| format!("Earlier lines that are not kept: {dropped}"));
        let lines = self.lines.iter().map(LogLine::to_string);
        note.into_iter().chain(lines).collect()
    }
}

impl fmt::Display for LogLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let logger = self.logger.rsplit('.').next().unwrap_or_default();
        let message = Cause::appended_to(&self.message, &self.causes);
        write!(f, "{} {} {logger}: {message}", self.at, self.level)
    }
}
