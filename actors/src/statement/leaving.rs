//! Handles a statement whose result this node cannot store, for example because the disk is full. The session
//! moves to another node, which attaches to the operation and stores the result itself.
//!
//! **Invariant:** the operation in Spark is left as it is. The session is not moved back to a node that could not
//! store the result. Once [`MAX_STORE_FAILURES`] nodes could not store the result, it is lost.

use std::collections::BTreeSet;
use std::time::Duration;

use libra_proto::registry::{NodeRecord, RejectionCode, StatementRecord, Written};
use libra_proto::types::{ErrorClass, SessionId};
use tokio::time::sleep;

use crate::handoff::{move_session_away, new_owner};
use crate::lease::Owner;
use crate::ports::Proposed;

use super::machine::End;
use super::runner::{InSpark, Outcome, Runner};

/// The result of a statement is lost when this many nodes could not store it.
const MAX_STORE_FAILURES: usize = 8;
/// Pause before the move of a session is proposed again. The pause doubles each time, up to `MAX_PAUSE`.
const PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);

impl Runner {
    /// Passes the statement on to another node. If no node is left that could store the result, the result is
    /// lost: ends the statement and stops its operation in Spark.
    pub(super) async fn leave(&self, cause: String) -> Outcome {
        if let Some(outcome) = self.move_session_away(&cause).await {
            return outcome;
        }
        let end = End::Failed(ErrorClass::ResultLost.error(cause), Written::Unknown);
        self.finish(end, None, InSpark::MayRun).await
    }

    /// Moves the session to a node that may be able to store the result, with retries until the outcome is
    /// known. Returns `None` if there is no such node.
    pub(super) async fn move_session_away(&self, cause: &str) -> Option<Outcome> {
        let id: SessionId = self.statement.session_id.parse().ok()?;
        let registry = self.ports.registry.as_ref();
        let mut pause = PAUSE;
        loop {
            // A node with a full disk soon loses its lease. Then other nodes decide about its sessions.
            if self.fence.pass().await == Owner::Another {
                return Some(Outcome::NotOurs);
            }
            let view = registry.session(&id);
            let view = view.filter(|view| view.session.epoch == self.epoch.0);
            let Some((session, running)) = view.map(|view| (view.session, view.running)) else {
                return Some(Outcome::NotOurs);
            };
            let Some(statement) = running.iter().find(|s| s.job == self.statement.job) else {
                return Some(Outcome::NotOurs);
            };
            let excluded = excluded_nodes(session.owner_node, statement, &registry.nodes())?;
            let proposed = move_session_away(registry, &session, &excluded, statement.job).await?;
            match &proposed {
                Proposed::Applied(_) => {
                    if let Some(to) = new_owner(&proposed, session.epoch) {
                        tracing::warn!(job_id = %self.job(), session_id = %id, to, cause,
                            "cannot store a result on this node; the session was moved to another node");
                        return Some(Outcome::NotOurs);
                    }
                    // The session was not moved, because no allowed node is up any more. The next attempt
                    // detects this.
                }
                Proposed::Rejected(rejection) => match rejection.code() {
                    RejectionCode::StaleEpoch => return Some(Outcome::NotOurs),
                    code => {
                        tracing::debug!(job_id = %self.job(), ?code,
                            "session not moved to another node");
                    }
                },
                Proposed::Unknown(reason) => {
                    tracing::debug!(job_id = %self.job(), reason,
                        "session not moved to another node yet");
                }
            }
            sleep(pause).await;
            pause = (pause * 2).min(MAX_PAUSE);
        }
    }
}

/// Returns the nodes that must not get the session, or `None` if no node is left. Nodes that could not store the result
/// are always excluded. If one of the remaining nodes has a replica of the result, nodes without a replica are excluded too,
/// because a node with a replica certainly has space.
fn excluded_nodes(
    owner: u64,
    statement: &StatementRecord,
    nodes: &[NodeRecord],
) -> Option<BTreeSet<u64>> {
    if statement.not_stored_on.len() >= MAX_STORE_FAILURES {
        return None;
    }
    let up = nodes.iter().filter(|node| node.state().is_up());
    let others = up.map(|node| node.node_id).filter(|id| *id != owner);
    let able = others.filter(|id| !statement.not_stored_on.contains(id));
    let able: BTreeSet<u64> = able.collect();
    let replicas = able.iter().filter(|id| statement.replicas.contains(id));
    let replicas: BTreeSet<u64> = replicas.copied().collect();
    let wanted = if replicas.is_empty() { able } else { replicas };
    let all = nodes.iter().map(|node| node.node_id);
    (!wanted.is_empty()).then(|| all.filter(|id| !wanted.contains(id)).collect())
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::NodeState;

    use super::*;

    #[test]
    fn a_session_prefers_to_move_to_a_node_with_a_working_replica() {
        let node = |node_id, state: NodeState| NodeRecord {
            node_id,
            state: state.into(),
            ..NodeRecord::default()
        };
        let nodes = [
            node(1, NodeState::Up),
            node(2, NodeState::Up),
            node(3, NodeState::Up),
            node(4, NodeState::Down),
            node(5, NodeState::Draining),
        ];
        type Case<'a> = (&'a [u64], &'a [u64], Option<&'a [u64]>);
        let cases: [Case; 8] = [
            (&[2, 1], &[], Some(&[2, 3, 4, 5])),
            (&[2], &[], Some(&[2, 4, 5])),
            (&[2, 4], &[], Some(&[2, 4, 5])),
            (&[2, 5, 1], &[], Some(&[2, 3, 4, 5])),
            (&[2, 1], &[1], Some(&[1, 2, 4, 5])),
            (&[2, 1, 3], &[1, 3], None),
            (&[2, 1], &[2, 1], Some(&[1, 2, 4, 5])),
            (&[2, 1], &[2; MAX_STORE_FAILURES], None),
        ];
        for (replicas, not_stored_on, expected) in cases {
            let statement = StatementRecord {
                replicas: replicas.to_vec(),
                not_stored_on: not_stored_on.to_vec(),
                ..StatementRecord::default()
            };
            let expected = expected.map(|ids| ids.iter().copied().collect());
            let found = excluded_nodes(2, &statement, &nodes);
            assert_eq!(found, expected, "{replicas:?} without {not_stored_on:?}");
        }
    }
}
