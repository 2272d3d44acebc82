//! Errors of the service.

pub(crate) mod code;
pub(crate) mod proposal;
pub(crate) mod rejection;

use crate::clock::now_ms;
use libra_api::{Allowed, FieldError};
use libra_proto::types::SessionId;
use thiserror::Error;

use crate::ErrorCode;

/// Minimum retry delay that is advised to users who have reached their share of a limit. The delay is longer than for
/// other limits, so that these users' clients do not keep the node busy.
const MIN_SHARE_RETRY_SECONDS: u64 = 10;
/// The advised delays vary by up to this many seconds, so that thousands of refused clients do not retry at once.
const SHARE_RETRY_SPREAD_SECONDS: u64 = 10;

/// A limit that a request can reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Limit {
    /// `libra.session.max-sessions`: live sessions in the whole cluster.
    Sessions,
    /// `libra.scheduler.max-queued`: queued statements of one pool.
    Queued,
    /// `libra.limits.queued-bytes`: total length of the texts of all queued statements.
    QueuedBytes,
    /// `libra.limits.client-sessions`: sessions of Spark Connect clients in the whole cluster.
    ClientSessions,
    /// `libra.limits.streaming-queries`: running streaming queries on one Spark server.
    StreamingQueries,
    /// `libra.limits.statements-per-session`: queued and running statements of one session.
    ActivePerSession,
    /// `libra.limits.statements-per-user`: queued and running statements of one user.
    ActivePerUser,
    /// `libra.batches.upload-bytes`: total size of all uploaded files.
    UploadedBytes,
    /// Concurrent requests on this node.
    Requests,
    /// Open streams on this node.
    Streams,
    /// Connections of clients to this node.
    Connections,
    /// Memory for requests on this node, in bytes.
    RequestBytes,
    /// Memory for responses on this node, in bytes.
    ResponseBytes,
}

impl Limit {
    pub const ALL: [Self; 13] = [
        Self::Sessions,
        Self::ClientSessions,
        Self::StreamingQueries,
        Self::Queued,
        Self::QueuedBytes,
        Self::ActivePerSession,
        Self::ActivePerUser,
        Self::UploadedBytes,
        Self::Requests,
        Self::Streams,
        Self::Connections,
        Self::RequestBytes,
        Self::ResponseBytes,
    ];

    /// Name of the setting that defines the limit.
    pub fn setting(self) -> &'static str {
        match self {
            Self::Sessions => "libra.session.max-sessions",
            Self::ClientSessions => "libra.limits.client-sessions",
            Self::StreamingQueries => "libra.limits.streaming-queries",
            Self::Queued => "libra.scheduler.max-queued",
            Self::QueuedBytes => "libra.limits.queued-bytes",
            Self::ActivePerSession => "libra.limits.statements-per-session",
            Self::ActivePerUser => "libra.limits.statements-per-user",
            Self::UploadedBytes => "libra.batches.upload-bytes",
            Self::Requests => "libra.limits.concurrent-requests",
            Self::Streams => "libra.limits.open-streams",
            Self::Connections => "libra.limits.connections",
            Self::RequestBytes => "libra.limits.request-bytes",
            Self::ResponseBytes => "libra.limits.response-bytes",
        }
    }
}

/// The reason why a request failed. Each port converts this error into the format of its protocol.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct ServiceError {
    pub code: ErrorCode,
    pub message: String,
    /// Fields of the request with invalid values.
    pub fields: Vec<FieldError>,
    /// Details for programs: pairs of name and value.
    pub details: Vec<(&'static str, String)>,
    /// The limit that was reached; `None` if the error has another reason.
    pub limit: Option<Limit>,
    /// True if the request may have taken effect, or may still do so.
    pub outcome_unknown: bool,
    /// Time after which a retry may succeed. `None` = no advice.
    pub retry_after_seconds: Option<u64>,
    /// Internal cause, for the log only.
    pub cause: Option<String>,
    /// True if the error says that an object does not exist, although the object is only hidden from the caller. Only
    /// the audit log shows the difference.
    pub is_hidden: bool,
}

/// The name of the detail in [`ServiceError::disabled`].
const DISABLED_USER: &str = "disabled_user";

impl ServiceError {
    /// The refusal of a genuine credential whose user is disabled.
    pub(crate) fn disabled(user: &str) -> Self {
        Self::new(
            ErrorCode::Unauthenticated,
            format!("the user `{user}` is disabled"),
        )
        .with(DISABLED_USER, user)
    }

    /// The user, if a credential was refused because its user is disabled.
    pub fn disabled_user(&self) -> Option<&str> {
        self.details
            .iter()
            .find(|(name, _)| *name == DISABLED_USER)
            .map(|(_, user)| user.as_str())
    }

    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let is_temporary = matches!(code.kind().status, 429 | 503)
            || matches!(
                code,
                ErrorCode::StatementNotFinished | ErrorCode::OutcomeUnknown
            );
        Self {
            code,
            message: message.into(),
            fields: Vec::new(),
            details: Vec::new(),
            limit: None,
            outcome_unknown: code == ErrorCode::OutcomeUnknown,
            retry_after_seconds: is_temporary.then_some(1),
            cause: None,
            is_hidden: false,
        }
    }

    /// Marks an error that says "not found" although the object exists, because the caller may not see the object.
    pub(crate) fn hidden(self) -> Self {
        Self {
            is_hidden: true,
            ..self
        }
    }

    /// Whether a driver should repeat the call by itself. A budget resets only after hours, so the user must see its error.
    pub fn is_worth_retrying(&self) -> bool {
        self.retry_after_seconds.is_some() && self.code != ErrorCode::BudgetExceeded
    }

    /// Adds a detail for programs.
    pub fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.details.push((name, value.to_string()));
        self
    }

    /// Sets the fields with invalid values.
    pub fn with_fields(self, fields: Vec<FieldError>) -> Self {
        Self { fields, ..self }
    }

    /// The error for a request with invalid fields.
    pub fn invalid_fields(fields: Vec<FieldError>) -> Self {
        let messages: Vec<String> = fields.iter().map(ToString::to_string).collect();
        Self::new(ErrorCode::InvalidRequest, messages.join("; ")).with_fields(fields)
    }

    /// Fails with [`Self::invalid_fields`] unless `errors` is empty.
    pub fn check_fields(errors: impl IntoIterator<Item = FieldError>) -> Result<(), Self> {
        let errors = Vec::from_iter(errors);
        if errors.is_empty() {
            Ok(())
        } else {
            Err(Self::invalid_fields(errors))
        }
    }

    /// The error for a request with one invalid field.
    pub fn invalid(
        field: impl Into<String>,
        value: impl Into<String>,
        allowed: impl Into<Allowed>,
    ) -> Self {
        Self::invalid_fields(vec![FieldError::new(field, value, allowed)])
    }

    /// The error for a fault in Libra itself. The caller does not see `cause`: it is only for the log.
    pub fn internal(cause: impl ToString) -> Self {
        Self {
            cause: Some(cause.to_string()),
            ..Self::new(ErrorCode::Internal, "internal error")
        }
    }

    pub fn unknown_session(id: impl ToString) -> Self {
        let id = id.to_string();
        let message = format!("there is no session `{id}`");
        Self::new(ErrorCode::SessionNotFound, message).with("session_id", id)
    }

    /// The error for a statement that does not exist, or is not in `session`.
    pub fn unknown_statement(job: impl ToString, session: Option<&SessionId>) -> Self {
        let job = job.to_string();
        let place = session.map(|id| format!(" in session `{id}`"));
        let message = format!("there is no statement `{job}`{}", place.unwrap_or_default());
        Self::new(ErrorCode::StatementNotFound, message).with("job_id", job)
    }

    pub fn unknown_batch(id: impl ToString) -> Self {
        let id = id.to_string();
        let message = format!("there is no batch `{id}`");
        Self::new(ErrorCode::BatchNotFound, message).with("batch_id", id)
    }

    pub fn unknown_pool(name: &str) -> Self {
        let message = format!("there is no pool `{name}`");
        Self::new(ErrorCode::PoolNotFound, message).with("pool", name)
    }

    /// The error for a request to create or close a session in SHARED mode, which has only one session.
    pub fn mode_shared() -> Self {
        let message = "the cluster runs in SHARED mode: all REST requests use the session `default`. In this mode you \
            cannot create a session or close `default`";
        Self::new(ErrorCode::ModeShared, message)
    }

    /// The error for a statement whose text is longer than allowed.
    pub(crate) fn code_too_large(bytes: usize, limit: usize) -> Self {
        let message = format!("`code` has {bytes} bytes, at most {limit} are allowed");
        let allowed = format!("at most {limit} bytes (libra.limits.code-bytes)");
        let field = FieldError::new("code", format!("{bytes} bytes"), allowed);
        Self::new(ErrorCode::CodeTooLarge, message).with_fields(vec![field])
    }

    pub fn limit_reached(limit: Limit, value: u64) -> Self {
        let setting = limit.setting();
        let code = match limit {
            Limit::Sessions | Limit::ClientSessions => ErrorCode::TooManySessions,
            Limit::StreamingQueries => ErrorCode::TooManyStreamingQueries,
            Limit::Queued => ErrorCode::QueueFull,
            Limit::QueuedBytes => ErrorCode::QueuedBytes,
            Limit::ActivePerSession | Limit::ActivePerUser => ErrorCode::TooManyStatements,
            Limit::UploadedBytes => ErrorCode::TooManyFileBytes,
            Limit::Requests | Limit::Connections | Limit::RequestBytes | Limit::ResponseBytes => {
                ErrorCode::TooManyRequests
            }
            Limit::Streams => ErrorCode::TooManyStreams,
        };
        let allowed = "try again later, or raise the setting";
        let field = FieldError::new(setting, value.to_string(), allowed);
        let message = format!("the limit of {setting}, {value}, is reached");
        Self {
            limit: Some(limit),
            ..Self::new(code, message).with_fields(vec![field])
        }
    }

    /// The error for a user who has used up their share of a limit. `value` is the whole limit, and `share` is the part
    /// that one user may hold.
    pub fn quota_exceeded(limit: Limit, value: u64, share: u64) -> Self {
        // Streaming queries may never end, so their limit gets an error code that clients do not retry.
        let is_endless = limit == Limit::StreamingQueries;
        let code = if is_endless {
            ErrorCode::TooManyStreamingQueries
        } else {
            ErrorCode::QuotaExceeded
        };
        let spread = now_ms() % (SHARE_RETRY_SPREAD_SECONDS + 1);
        let retry_after_seconds = (!is_endless).then_some(MIN_SHARE_RETRY_SECONDS + spread);
        let setting = limit.setting();
        let next = retry_after_seconds.map(|seconds| format!("; try again in {seconds} s"));
        let message = format!(
            "you have reached your share of {setting}: {share} of {value}{}",
            next.unwrap_or_default()
        );
        let allowed = format!(
            "{share} of these for one user; reduce your usage, or raise libra.limits.user-share"
        );
        Self {
            limit: Some(limit),
            retry_after_seconds,
            ..Self::new(code, message).with_fields(vec![FieldError::new(
                setting,
                value.to_string(),
                allowed,
            )])
        }
    }

    /// The error when there is no leader, or no majority of nodes answered in time. With `outcome_unknown`, the
    /// request may have taken effect, or may still do so.
    pub fn no_leader(outcome_unknown: bool) -> Self {
        Self::unanswered("no leader answered", outcome_unknown)
    }

    /// Like [`Self::no_leader`], with a more exact cause.
    pub(crate) fn unanswered(cause: &str, outcome_unknown: bool) -> Self {
        let message = if outcome_unknown {
            format!(
                "{cause}; the request may still have taken effect: repeat it with the same Idempotency-Key"
            )
        } else {
            cause.to_owned()
        };
        Self {
            outcome_unknown,
            ..Self::new(ErrorCode::NoLeader, message)
        }
    }

    /// The error for a change that may have taken effect, or may still do so.
    pub fn outcome_unknown(reason: &str) -> Self {
        let message = format!(
            "{reason}; the change may still take effect: check the status, or repeat the call"
        );
        Self::new(ErrorCode::OutcomeUnknown, message)
    }
}
