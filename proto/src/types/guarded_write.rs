//! Guarded writes: they change nothing without a commit grant, so they can continue after the loss of their Spark server.

use serde::{Deserialize, Serialize};

use crate::registry::{GuardedWrite, StatementRecord};

/// Asks the plug-in about a commit of a lost server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CommitQuery {
    /// The user and the id of the Spark session whose catalogs and credentials reach the table.
    pub user: String,
    pub session: String,
    pub registry_id: String,
    pub receipt: String,
    /// Minimum time since the server terminated, in milliseconds. `None` if that is unconfirmed.
    pub dead_for_ms: Option<u64>,
}

/// What the log of a table says about a commit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CommitLookup {
    pub is_found: bool,
    /// Why the log cannot tell the outcome, now or later. Empty if it can.
    pub doubt: String,
}

impl GuardedWrite {
    /// Whether the table's log can tell the outcome of the granted commit.
    pub fn has_receipt(&self) -> bool {
        !self.receipt.is_empty()
    }
}

impl StatementRecord {
    /// Whether the statement is a write whose outcome Libra can still establish if its server is lost now.
    pub fn is_recoverable(&self) -> bool {
        let write = self.write.as_ref();
        write.is_some_and(|it| !it.has_grant || it.has_receipt())
    }

    /// Number of runs in Spark: the attempts on Spark servers, and the runs after a conflict.
    pub fn runs(&self) -> u32 {
        self.attempts.saturating_add(self.conflict_reruns)
    }

    /// The write, if its server is lost and the leader has not decided yet how it continues.
    pub fn lost_write(&self) -> Option<&GuardedWrite> {
        self.write.as_deref().filter(|it| it.lost_at_ms != 0)
    }

    /// Whether the statement's server was lost during a commit whose outcome is not known yet.
    pub fn is_in_doubt(&self) -> bool {
        self.lost_write().is_some_and(|it| it.has_grant)
    }

    /// Whether the statement is a query that cannot write.
    pub fn is_query(&self) -> bool {
        self.only_reads || self.forwarded.as_ref().is_some_and(|it| it.only_reads)
    }
}
