//! Records which nodes store the result of a running statement, and which nodes have the result of an ended statement.

use std::collections::BTreeSet;

use libra_proto::registry::{
    PutReplicas, PutResultReplicas, Rejection, RejectionCode, ResultManifest, StatementState,
};
use libra_proto::types::JobId;

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;

impl Step<'_> {
    /// Chooses the nodes that store the result of a running statement, after its session has moved from the node
    /// `from` to the node `to`.
    pub(crate) fn move_replicas(&mut self, job: JobId, session: &str, from: u64, to: u64) {
        let Ok(statement) = self.statement(job) else {
            return;
        };
        // If the statement has no list of replicas, only the owner has the result so far.
        let alone = [from];
        let before: &[u64] = if statement.replicas.is_empty() {
            &alone
        } else {
            &statement.replicas
        };
        let replicas = self.registry.replicas_for(job, to, before);
        self.set_replicas(job, session, replicas);
    }

    fn set_replicas(&mut self, job: JobId, session: &str, replicas: Vec<u64>) -> bool {
        let same = self.statement(job).is_ok_and(|it| it.replicas == replicas);
        if !same {
            self.registry
                .update_statement(job, |statement| statement.replicas = replicas);
            self.statement_changed(job, session);
        }
        !same
    }

    /// Sets the nodes that store the result of a running statement from now on, as the session's owner has proposed.
    pub(crate) fn put_replicas(&mut self, command: &PutReplicas) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        let session = self.session_at(&statement.session_id, command.epoch)?;
        match statement.state() {
            StatementState::Running => {}
            StatementState::Queued | StatementState::Unspecified => {
                return Err(reject(RejectionCode::IllegalTransition, job.to_string()));
            }
            StatementState::Succeeded | StatementState::Failed | StatementState::Cancelled => {
                return Err(reject(RejectionCode::AlreadyEnded, job.to_string()));
            }
        }
        let Some((first, others)) = command.replicas.split_first() else {
            return Err(malformed("replicas"));
        };
        if *first != session.owner_node || has_twice(&command.replicas) {
            return Err(malformed("replicas"));
        }
        for node in others {
            self.node(*node)?;
        }
        let id = statement.session_id.clone();
        Ok(done(self.set_replicas(job, &id, command.replicas.clone())))
    }

    /// Replaces the list of nodes that have a result. The new list must not be empty, because a node that is down may
    /// come back with its replica.
    pub(crate) fn put_result_replicas(&mut self, command: &PutResultReplicas) -> Outcome {
        let job = JobId(command.job);
        let same = self.result_of(job, command.file_hash)?.replicas == command.replicas;
        let nodes: Vec<u64> = command.replicas.iter().map(|it| it.node_id).collect();
        if nodes.is_empty() || nodes.contains(&0) || has_twice(&nodes) {
            return Err(malformed("replicas"));
        }
        if same {
            return Ok(done(false));
        }
        let id = self.statement(job)?.session_id.clone();
        self.registry.update_statement(job, |statement| {
            if let Some(result) = &mut statement.result {
                result.replicas.clone_from(&command.replicas);
            }
        });
        self.statement_changed(job, &id);
        Ok(done(true))
    }

    /// Returns the result of an ended statement, if the result's file has this hash.
    fn result_of(&self, job: JobId, file_hash: u64) -> Result<&ResultManifest, Rejection> {
        let statement = self.statement(job)?;
        let ended = statement.state().has_ended();
        let result = statement.result.as_ref();
        let sealed = result.filter(|result| ended && result.file_hash == file_hash);
        sealed.ok_or_else(|| reject(RejectionCode::IllegalTransition, job.to_string()))
    }
}

fn has_twice(nodes: &[u64]) -> bool {
    nodes.iter().collect::<BTreeSet<_>>().len() != nodes.len()
}
