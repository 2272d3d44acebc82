//! Notifications about changes in the registry.

use super::{BatchId, JobId, SessionId};

/// Says what has changed in the registry, by id. The receiver reads the new state from the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A session has changed, or has a new owner.
    Session(SessionId),
    /// A statement of this session has changed.
    Statement(JobId, SessionId),
    /// Pools, settings or nodes have changed.
    Settings,
    /// Tokens that Libra has issued have changed.
    Tokens,
    /// Server groups, or Spark servers that Libra launches, have changed.
    Servers,
    /// A batch has changed.
    Batch(BatchId),
}
