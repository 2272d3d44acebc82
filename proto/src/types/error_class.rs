//! Libra's own error classes. All other error classes of statements come from Spark.

use crate::registry::StatementError;

/// Why Libra itself ended a statement, or could not open a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// The statement has not ended within `timeoutSeconds` after its acceptance.
    Timeout,
    /// The statement was sent to Spark, but it is unknown whether it has run to its end. Or it has failed in the
    /// middle of its commit.
    OutcomeUnknown,
    /// The Spark server of a write was lost. Nothing was written, and Libra cannot run the statement again.
    ServerLost,
    /// The statement ran to its end in Spark, but its result is not available.
    ResultLost,
    /// The Spark session for which the statement was accepted is gone, and with it the session state that the
    /// statement may need.
    SessionReset,
    /// The statement cannot run in the order in which it was sent, relative to a change of its session such as `USE`.
    SessionOrder,
    /// The statement's session was closed.
    SessionClosed,
    /// Spark cancelled the statement, although Libra had not asked for that.
    Interrupted,
    /// Libra could not reach Spark in time.
    SparkUnreachable,
    /// A Spark Connect client disconnected before its operation was sent to Spark. The statement never ran.
    ClientLost,
    /// The statement has exceeded a limit that its pool sets for each statement.
    LimitExceeded,
    /// The program of a batch has failed: it ended with another exit code than 0.
    ProgramFailed,
}

impl ErrorClass {
    pub const ALL: [Self; 12] = [
        Self::Timeout,
        Self::OutcomeUnknown,
        Self::ServerLost,
        Self::ResultLost,
        Self::SessionReset,
        Self::SessionOrder,
        Self::SessionClosed,
        Self::Interrupted,
        Self::SparkUnreachable,
        Self::ClientLost,
        Self::LimitExceeded,
        Self::ProgramFailed,
    ];

    /// The class with this name; `None` if the name is not one of Libra's own classes.
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.name() == name)
    }

    /// The name of this error class in the REST API, such as `LIBRA_TIMEOUT`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Timeout => "LIBRA_TIMEOUT",
            Self::OutcomeUnknown => "LIBRA_OUTCOME_UNKNOWN",
            Self::ServerLost => "LIBRA_SERVER_LOST",
            Self::ResultLost => "LIBRA_RESULT_LOST",
            Self::SessionReset => "LIBRA_SESSION_RESET",
            Self::SessionOrder => "LIBRA_SESSION_ORDER",
            Self::SessionClosed => "LIBRA_SESSION_CLOSED",
            Self::Interrupted => "LIBRA_INTERRUPTED",
            Self::SparkUnreachable => "LIBRA_SPARK_UNREACHABLE",
            Self::ClientLost => "LIBRA_CLIENT_LOST",
            Self::LimitExceeded => "LIBRA_LIMIT_EXCEEDED",
            Self::ProgramFailed => "LIBRA_PROGRAM_FAILED",
        }
    }

    /// The standard SQLSTATE that comes closest to the class.
    pub fn sql_state(self) -> &'static str {
        match self {
            Self::Timeout | Self::Interrupted => "HY008",
            Self::OutcomeUnknown => "08007",
            Self::ServerLost => "08006",
            Self::ResultLost => "58030",
            Self::SessionReset | Self::SessionClosed | Self::ClientLost => "08003",
            Self::SessionOrder => "55000",
            Self::SparkUnreachable => "08001",
            Self::LimitExceeded => "54000",
            Self::ProgramFailed => "38000",
        }
    }

    /// Creates a statement error of this class.
    pub fn error(self, message: impl Into<String>) -> StatementError {
        StatementError {
            error_class: self.name().to_owned(),
            sql_state: self.sql_state().to_owned(),
            message: message.into(),
            ..StatementError::default()
        }
    }
}

impl StatementError {
    /// The message in the form of Spark's messages: `[CLASS] text SQLSTATE: 42000`.
    pub fn full_message(&self) -> String {
        let mut message = self.message.clone();
        if !message.contains(&self.error_class) {
            message = format!("[{}] {message}", self.error_class);
        }
        if !message.contains(&self.sql_state) {
            message.push_str(&format!(" SQLSTATE: {}", self.sql_state));
        }
        message
    }
}
