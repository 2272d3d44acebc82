//! Changes the Raft group: adds learners, gives them a vote, and removes nodes.
//!
//! **Invariant:** every change can be repeated: if the group is already as requested, nothing changes. Only the
//! leader changes the group, one change at a time.

use std::time::Duration;

use futures::future::BoxFuture;
use libra_proto::raft::AddLearner;
use libra_proto::raft::change_members_request::Change;
use libra_proto::types::NodeId;
use tokio::time::Instant;

use super::{Handle, Inner, pause};
use crate::error::ChangeError;
use crate::network::forward::{self, ChangeResponse};

/// Maximum time for a change. A learner that is far behind needs a while to catch up.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// If less time than this is left, no further attempt is made.
const MIN_ATTEMPT_TIME: Duration = Duration::from_millis(300);

impl Handle {
    /// Returns the same handle with another timeout for changes of the group; at most 30 s.
    pub fn with_change_timeout(&self, limit: Duration) -> Self {
        Self {
            // Rounded down to tenths of a second, so that error messages show the exact timeout.
            change_timeout: Duration::from_secs_f64((limit.as_secs_f64() * 10.0).floor() / 10.0)
                .min(CHANGE_TIMEOUT),
            ..self.clone()
        }
    }

    /// Adds the node at `address`, whose store must be empty, as a learner without a vote. The leader sends it the log
    /// as soon as the node runs. Does nothing if the group already has this node with this store.
    ///
    /// # Errors
    /// [`ChangeError::Refused`] if another node has this id or address, or if the node belongs to another cluster or
    /// has a store that is not empty; [`ChangeError::TimedOut`] if the leader cannot be reached.
    ///
    /// # Cancel safety
    /// The change may still happen if the future is dropped. It can be requested again.
    pub async fn add_learner(
        &self,
        node_id: NodeId,
        address: impl Into<String>,
    ) -> Result<(), ChangeError> {
        let (node_id, address) = (node_id.0, address.into());
        let learner = AddLearner { node_id, address };
        self.change(Change::AddLearner(learner)).await
    }

    /// Gives a learner a vote once it has caught up.
    ///
    /// # Errors
    /// [`ChangeError::Refused`] for a node that is not in the group; [`ChangeError::TimedOut`].
    pub async fn promote(&self, node_id: NodeId) -> Result<(), ChangeError> {
        self.change(Change::Promote(node_id.0)).await
    }

    /// Removes a node from the group. If the node is the leader, it first transfers leadership. Does nothing if the
    /// node is not in the group.
    ///
    /// # Errors
    /// [`ChangeError::Refused`] for the last voter; [`ChangeError::TimedOut`].
    pub async fn remove(&self, node_id: NodeId) -> Result<(), ChangeError> {
        self.change(Change::Remove(node_id.0)).await
    }

    /// Hands leadership to a voter.
    ///
    /// # Errors
    /// [`ChangeError::Refused`] for a node without a vote; [`ChangeError::TimedOut`] if the node did not take
    /// over.
    pub async fn transfer_leader(&self, node_id: NodeId) -> Result<(), ChangeError> {
        self.change(Change::TransferLeader(node_id.0)).await
    }

    /// Repeats the request to the leader until the change is made or refused, or until the timeout. After the change,
    /// waits until this node knows the new membership.
    fn change(&self, change: Change) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            let (inner, change) = (self.inner(), &change);
            let limit = self.change_timeout;
            let deadline = Instant::now() + limit;
            loop {
                if inner.is_stopped() {
                    return Err(ChangeError::Stopped);
                }
                let outcome = match inner.other_leader() {
                    Some(leader) => {
                        let outcome =
                            forward::change_members(&inner.peers, leader, change.clone(), deadline);
                        Box::pin(outcome).await
                    }
                    None => Box::pin(inner.change_here(change, deadline)).await,
                };
                let reason = match outcome {
                    ChangeResponse::Index(index) => {
                        // A timeout is no error: if the change has removed this node, the node never receives the log
                        // entry of the change.
                        let deadline = Instant::now() + inner.lease;
                        let _ = inner.wait_applied_by(index, deadline).await;
                        return Ok(());
                    }
                    ChangeResponse::Refused(reason) => return Err(ChangeError::Refused { reason }),
                    ChangeResponse::NotLeader(_) => "no leader is available".to_owned(),
                    ChangeResponse::Later(reason) => reason,
                };
                // Another attempt would time out, and its error would hide the reason why this attempt failed.
                let is_late = Instant::now() + MIN_ATTEMPT_TIME >= deadline;
                if is_late || !pause(deadline).await {
                    return Err(ChangeError::TimedOut { limit, reason });
                }
            }
        })
    }
}

impl Inner {
    /// Makes the change if this node is the leader.
    pub(crate) async fn change_here(&self, change: &Change, deadline: Instant) -> ChangeResponse {
        if let Change::Promote(id) = change
            && let Some(outcome) = self.wait_caught_up(NodeId(*id), deadline).await
        {
            return outcome;
        }
        let Ok(_changing) = tokio::time::timeout_at(deadline, self.changing.lock()).await else {
            return ChangeResponse::Later("another change is in progress".to_owned());
        };
        match change {
            Change::AddLearner(node) => {
                self.add_learner_here(NodeId(node.node_id), &node.address)
                    .await
            }
            Change::Promote(id) => self.promote_here(NodeId(*id), deadline).await,
            Change::Remove(id) => self.remove_here(NodeId(*id), deadline).await,
            Change::TransferLeader(id) => self.transfer_here(NodeId(*id), deadline).await,
        }
    }
}
