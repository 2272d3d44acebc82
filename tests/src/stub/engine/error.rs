//! Spark's errors: class, message, SQLSTATE, parameters, Java classes.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

const SQL: &[&str] = &[
    "org.apache.spark.SparkSQLException",
    "java.sql.SQLException",
];
const PARSE: &[&str] = &[
    "org.apache.spark.sql.catalyst.parser.ParseException",
    "org.apache.spark.sql.AnalysisException",
];
const ANALYSIS: &[&str] = &[
    "org.apache.spark.sql.catalyst.ExtendedAnalysisException",
    "org.apache.spark.sql.AnalysisException",
];
const RUNTIME: &[&str] = &[
    "org.apache.spark.SparkRuntimeException",
    "java.lang.RuntimeException",
];
const ROOTS: &[&str] = &[
    "java.lang.Exception",
    "java.lang.Throwable",
    "java.lang.Object",
];

/// Position of an error in the statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryContext {
    /// First character, counted from 0.
    pub start_index: i32,
    /// Last character, counted from 0.
    pub stop_index: i32,
    /// The piece of SQL between them.
    pub fragment: String,
}

/// An error of Spark. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SparkError(Arc<ErrorParts>);

impl Deref for SparkError {
    type Target = ErrorParts;

    fn deref(&self) -> &ErrorParts {
        &self.0
    }
}

/// Contents of a [`SparkError`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorParts {
    /// Error class, with its sub class: `INVALID_HANDLE.SESSION_CLOSED`.
    pub class: String,
    /// The whole message, as the gRPC status carries it.
    pub message: String,
    /// SQLSTATE.
    pub sql_state: String,
    /// Message parameters.
    pub parameters: BTreeMap<String, String>,
    /// Java classes, the thrown one first.
    pub hierarchy: Vec<String>,
    /// Position in the statement, if known.
    pub context: Option<QueryContext>,
}

impl SparkError {
    /// An error whose message is `[class] text SQLSTATE: state`.
    pub fn new(class: &str, text: &str, sql_state: &str) -> Self {
        Self::of(RUNTIME, class, text, sql_state, &[])
    }

    pub(super) fn handle(sub_class: &str, handle: &str) -> Self {
        let state = if sub_class.starts_with("SESSION_") {
            "08003"
        } else {
            "HY000"
        };
        Self::of(
            SQL,
            &format!("INVALID_HANDLE.{sub_class}"),
            &format!("The handle {handle} is invalid."),
            state,
            &[("handle", handle)],
        )
    }

    pub(super) fn cursor(sub_class: &str, text: &str) -> Self {
        Self::of(
            SQL,
            &format!("INVALID_CURSOR.{sub_class}"),
            &format!("The cursor is invalid. {text}"),
            "HY109",
            &[],
        )
    }

    pub(super) fn disconnected() -> Self {
        Self::cursor(
            "DISCONNECTED",
            "The cursor has been disconnected by the server.",
        )
    }

    pub(super) fn not_reattachable() -> Self {
        Self::cursor("NOT_REATTACHABLE", "The cursor is not reattachable.")
    }

    pub(super) fn position_not_found(response_id: &str) -> Self {
        Self::cursor(
            "POSITION_NOT_FOUND",
            &format!("The cursor position id {response_id} is not found."),
        )
    }

    pub(super) fn position_not_available(response_id: &str, index: usize) -> Self {
        Self::cursor(
            "POSITION_NOT_AVAILABLE",
            &format!(
                "The cursor position id {response_id} is no longer available at index {index}."
            ),
        )
    }

    pub(super) fn operation_canceled() -> Self {
        Self::of(
            SQL,
            "OPERATION_CANCELED",
            "Operation has been canceled.",
            "HY008",
            &[],
        )
    }

    pub(in crate::stub) fn job_cancelled() -> Self {
        Self::of(
            RUNTIME,
            "SPARK_JOB_CANCELLED",
            "Job 1 cancelled the statement was cancelled",
            "XXKDA",
            &[("jobId", "1"), ("reason", "the statement was cancelled")],
        )
    }

    pub(super) fn parse(near: &str) -> Self {
        let text = format!("Syntax error at or near {near}.");
        Self::of(
            PARSE,
            "PARSE_SYNTAX_ERROR",
            &text,
            "42601",
            &[("error", near)],
        )
    }

    pub(super) fn empty_statement() -> Self {
        Self::of(
            PARSE,
            "PARSE_EMPTY_STATEMENT",
            "The statement is empty.",
            "42617",
            &[],
        )
    }

    pub(super) fn table_not_found(name: &str, sql: &str) -> Self {
        let quoted = format!("`{}`", name.replace('.', "`.`"));
        let mut error = Self::of(
            ANALYSIS,
            "TABLE_OR_VIEW_NOT_FOUND",
            &format!(
                "The table or view {quoted} cannot be found. Verify the spelling and correctness \
                 of the schema and catalog."
            ),
            "42P01",
            &[("relationName", &quoted)],
        );
        Arc::make_mut(&mut error.0).context = context(sql, name);
        error
    }

    pub(super) fn divide_by_zero() -> Self {
        Self::new("DIVIDE_BY_ZERO", "Division by zero.", "22012")
    }

    pub(super) fn user_raised(text: &str) -> Self {
        Self::of(
            RUNTIME,
            "USER_RAISED_EXCEPTION",
            text,
            "P0001",
            &[("errorMessage", text)],
        )
    }

    pub(super) fn conf_not_found(key: &str) -> Self {
        Self::of(
            SQL,
            "SQL_CONF_NOT_FOUND",
            &format!(
                "The SQL config \"{key}\" cannot be found. Please verify that the config exists."
            ),
            "42K0I",
            &[("sqlConf", key)],
        )
    }

    pub(super) fn cannot_modify(key: &str, is_static: bool) -> Self {
        let class = if is_static {
            "CANNOT_MODIFY_STATIC_CONFIG"
        } else {
            "CANNOT_MODIFY_CONFIG"
        };
        let text = format!("Cannot modify the value of the Spark config: \"{key}\".");
        Self::of(ANALYSIS, class, &text, "46110", &[("key", key)])
    }

    pub(super) fn no_plan() -> Self {
        Self::of(
            SQL,
            "CONNECT_INVALID_PLAN.INVALID_ONE_OF_FIELD_NOT_SET",
            "The Spark Connect plan is invalid. This oneOf field in spark.connect.Plan is not set: \
             OPTYPE_NOT_SET",
            "56K00",
            &[],
        )
    }

    pub(super) fn unsupported(what: &str) -> Self {
        Self::new(
            "UNSUPPORTED",
            &format!("The stub does not support {what}."),
            "0A000",
        )
    }

    fn of(
        classes: &[&str],
        class: &str,
        text: &str,
        sql_state: &str,
        parameters: &[(&str, &str)],
    ) -> Self {
        Self(Arc::new(ErrorParts {
            class: class.into(),
            message: format!("[{class}] {text} SQLSTATE: {sql_state}"),
            sql_state: sql_state.into(),
            parameters: parameters
                .iter()
                .map(|(name, value)| ((*name).into(), (*value).into()))
                .collect(),
            hierarchy: classes
                .iter()
                .chain(ROOTS)
                .map(|class| (*class).into())
                .collect(),
            context: None,
        }))
    }
}

fn context(sql: &str, fragment: &str) -> Option<QueryContext> {
    let start = sql.find(fragment)?;
    Some(QueryContext {
        start_index: i32::try_from(start).ok()?,
        stop_index: i32::try_from(start + fragment.len().checked_sub(1)?).ok()?,
        fragment: fragment.into(),
    })
}

/// Why a call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// Spark refused, or the statement failed.
    #[error("{}", error.message)]
    Spark {
        /// Spark's error.
        error: SparkError,
        /// Id for `FetchErrorDetails`. `None` if no session was found.
        error_id: Option<String>,
    },
    /// The server does not support the call.
    #[error("method not found: spark.connect.SparkConnectService/{method}")]
    Unimplemented {
        /// Name of the call.
        method: &'static str,
    },
    /// The driver died during the call.
    #[error("network closed for unknown reason")]
    Unavailable,
}

impl From<SparkError> for RpcError {
    fn from(error: SparkError) -> Self {
        Self::Spark {
            error,
            error_id: None,
        }
    }
}

impl RpcError {
    /// Spark's error class. `None` for other errors.
    #[must_use]
    pub fn class(&self) -> Option<&str> {
        match self {
            Self::Spark { error, .. } => Some(&error.class),
            Self::Unimplemented { .. } | Self::Unavailable => None,
        }
    }
}
