//! What a statement's record says about the call of an agent.

use crate::registry::{StatementRecord, StatementSource, Written};

impl StatementRecord {
    /// Whether this is an agent's write that has certainly taken effect, and no node is known to have told the agent.
    pub fn awaits_answer(&self) -> bool {
        self.source() == StatementSource::Mcp
            && !self.idempotency_key.is_empty()
            && self.written() == Written::Yes
            && self.answered_after_job == 0
    }
}
