//! Statements that end with their client's connection, because the client cannot reattach to them.
//!
//! **Invariant:** such a write gets a commit grant only if the connection's node has answered the leader's last question
//! whether the connection is open. So a client that has lost its connection before the commit can send the write again.

use libra_proto::registry::{
    CheckConnection, ConnectionCheck, LockOwner, StatementRecord, Submit, WriteRequest,
};
use libra_proto::types::{CLIENT_IS_GONE, FOURTH_LEVEL, JobId};

use crate::apply::{Outcome, Step, done};
use crate::state::Registry;

impl Step<'_> {
    pub(crate) fn new_connection_check(&self, command: &Submit) -> Option<ConnectionCheck> {
        let is_known = self.registry.feature_level() >= FOURTH_LEVEL;
        (is_known && command.connection_node != 0).then(|| ConnectionCheck {
            node_id: command.connection_node,
            ..ConnectionCheck::default()
        })
    }

    /// Records the leader's question, or the answer of the connection's node.
    pub(crate) fn check_connection(&mut self, command: &CheckConnection) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        let Some(mut check) = statement.connection else {
            return Ok(done(false));
        };
        match command.confirms {
            0 => check.asked += 1,
            question if question == check.asked => check.confirmed = question,
            _ => return Ok(done(false)),
        }
        let id = statement.session_id.clone();
        self.registry
            .update_statement(job, |it| it.connection = Some(check));
        self.statement_changed(job, &id);
        Ok(done(true))
    }

    /// Cancels the statements whose connections have ended with the process of their node.
    pub(crate) fn cancel_with_connections_of(&mut self, node_id: u64) {
        let is_at_node =
            |it: &StatementRecord| it.connection.is_some_and(|it| it.node_id == node_id);
        let active = self.registry.index.active.iter().copied();
        let lost = active.filter(|job| self.statement(*job).is_ok_and(is_at_node));
        for job in lost.collect::<Vec<_>>() {
            self.cancel_one(job, CLIENT_IS_GONE);
        }
    }
}

impl Registry {
    /// The statement that asks for a commit grant with this request, if its connection must be confirmed first.
    pub fn needs_connection_check(
        &self,
        owner: &LockOwner,
        request: &WriteRequest,
    ) -> Option<JobId> {
        let statement = self.with_current_attempt(owner, &request.attempt)?;
        let is_bound = statement.connection.is_some() && statement.cancel_requested_at_ms == 0;
        (request.asks_for_grant && is_bound).then_some(JobId(statement.job))
    }
}
