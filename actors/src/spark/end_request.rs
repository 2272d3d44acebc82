//! The request with which Libra asks its plug-in about an operation that has ended.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::session_messages::ChangesRequest;

/// A part of the report that the plug-in prepares only on request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EndPart {
    /// The result key of a query, or why it has none.
    Cache,
    /// What a load has skipped in its files, or has kept as text.
    Notes,
    /// What a failed operation has changed. Afterwards, the plug-in does not let it begin a commit.
    Write,
    /// The causes of the operation's error.
    Causes,
    /// Whether tasks of the operation still run. Generated code can ignore an interrupt for minutes.
    Tasks,
    /// What the operation has consumed.
    Usage,
}

impl EndPart {
    /// How long the call may take because of this part, retries included.
    pub(super) fn limit(self) -> Duration {
        match self {
            // For a key, the plug-in may have to list all partitions of a large table.
            Self::Cache | Self::Notes => Duration::from_secs(30),
            Self::Write | Self::Causes | Self::Tasks => Duration::from_secs(3),
            // The leader's poll gets the same numbers, so they must not delay the commit of a statement's end.
            Self::Usage => Duration::from_secs(1),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct EndRequest {
    pub(super) session: String,
    pub(super) operation: String,
    pub(super) user: String,
    pub(super) parts: Vec<EndPart>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) changes: Option<ChangesRequest>,
}
