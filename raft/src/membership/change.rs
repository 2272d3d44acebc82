//! Changes the members of the Raft group. Runs on the leader.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::types::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use tokio::time::{Instant, timeout_at};

use crate::handle::Inner;
use crate::network::forward::ChangeResponse;
use crate::type_config::{ChangeMembers, Peer, RaftMetrics};

/// A learner gets its vote when it lacks at most this many log entries. The learner receives the missing entries while
/// the change is committed.
const MAX_CAUGHT_UP_LAG: u64 = 200;

/// The voter with the longest log, not counting this node.
fn successor(metrics: &RaftMetrics) -> Option<u64> {
    let matched = |id: &u64| metrics.replication.as_ref()?.get(id).copied().flatten();
    let voters = metrics.membership_config.voter_ids();
    let others = voters.filter(|id| *id != metrics.id);
    others.max_by_key(|id| matched(id).map(|id| id.index))
}

/// Whether a member has received nearly all of the leader's log.
pub(super) fn has_caught_up(metrics: &RaftMetrics, node_id: u64) -> bool {
    let matched = metrics.replication.as_ref();
    let matched = matched.and_then(|map| map.get(&node_id).copied().flatten());
    let last = metrics.last_log_index.unwrap_or(0);
    matched.is_some_and(|id| id.index + MAX_CAUGHT_UP_LAG >= last)
}

impl Inner {
    pub(crate) fn metrics(&self) -> RaftMetrics {
        self.raft.metrics().borrow_watched().clone()
    }

    pub(super) fn not_leading(&self) -> ChangeResponse {
        ChangeResponse::NotLeader(self.leader_to_wire())
    }

    pub(super) fn unchanged(metrics: &RaftMetrics) -> ChangeResponse {
        let log_id = metrics.membership_config.log_id();
        ChangeResponse::Index(log_id.map_or(0, |id| id.index))
    }

    /// Commits one change of the membership. With `retain`, voters that are removed stay in the group as learners.
    pub(super) async fn commit_change(
        &self,
        change: ChangeMembers,
        retain: bool,
        deadline: Instant,
    ) -> ChangeResponse {
        let changing = Box::pin(self.raft.change_membership(change, retain));
        match timeout_at(deadline, changing).await {
            Ok(Ok(response)) => ChangeResponse::Index(response.log_id.index),
            Ok(Err(RaftError::APIError(error))) => match error {
                ClientWriteError::ForwardToLeader(_) => self.not_leading(),
                ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::EmptyMembership(_)
                    | ChangeMembershipError::LearnerNotFound(_)
                    | ChangeMembershipError::UnsupportedMembershipTransition(_)
                    | ChangeMembershipError::NodeMetadataChanged(_)
                    | ChangeMembershipError::UnprovenReadWriteIntersection(_)
                    | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
                    | ChangeMembershipError::UserDefined(_),
                ) => ChangeResponse::Refused(error.to_string()),
                ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::InProgress(_)
                    | ChangeMembershipError::UncommittedLeaderLog(_),
                )
                | ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::PreconditionFailed(_) => {
                    ChangeResponse::Later(error.to_string())
                }
            },
            Ok(Err(RaftError::Fatal(error))) => ChangeResponse::Later(error.to_string()),
            Err(_elapsed) => {
                ChangeResponse::Later("no majority of voters answered in time".to_owned())
            }
        }
    }

    /// Waits until a learner has caught up with the log. Returns `None` if the learner can now be promoted to a voter.
    /// Otherwise, returns the response to the promotion request: for example, that the node is a voter already, or has
    /// not caught up in time.
    pub(crate) async fn wait_caught_up(
        &self,
        node_id: NodeId,
        deadline: Instant,
    ) -> Option<ChangeResponse> {
        let mut watch = self.raft.metrics();
        loop {
            let metrics = watch.borrow_watched().clone();
            if metrics.current_leader != Some(metrics.id) {
                return Some(self.not_leading());
            }
            let membership = metrics.membership_config.membership();
            if membership.get_node(&node_id.0).is_none() {
                let reason = format!("node {node_id} is not in the cluster");
                return Some(ChangeResponse::Refused(reason));
            }
            if membership.voter_ids().any(|id| id == node_id.0) {
                return Some(Self::unchanged(&metrics));
            }
            if has_caught_up(&metrics, node_id.0) {
                return None;
            }
            match timeout_at(deadline, watch.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => {
                    return Some(ChangeResponse::Later("the registry is stopped".to_owned()));
                }
                Err(_elapsed) => {
                    let reason = format!("node {node_id} has not caught up");
                    return Some(ChangeResponse::Later(reason));
                }
            }
        }
    }

    pub(crate) async fn promote_here(&self, node_id: NodeId, deadline: Instant) -> ChangeResponse {
        let voter = ChangeMembers::AddVoterIds(BTreeSet::from([node_id.0]));
        self.commit_change(voter, true, deadline).await
    }

    pub(crate) async fn remove_here(&self, node_id: NodeId, deadline: Instant) -> ChangeResponse {
        let metrics = self.metrics();
        if metrics.current_leader != Some(metrics.id) {
            return self.not_leading();
        }
        let membership = metrics.membership_config.membership();
        if membership.get_node(&node_id.0).is_none() {
            return Self::unchanged(&metrics);
        }
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        if !voters.contains(&node_id.0) {
            let learner = ChangeMembers::RemoveNodes(BTreeSet::from([node_id.0]));
            return self.commit_change(learner, false, deadline).await;
        }
        if voters.len() == 1 {
            let reason = format!("node {node_id} is the only voter of its cluster");
            return ChangeResponse::Refused(reason);
        }
        if node_id == self.me() {
            // The node to remove is this leader, so it first transfers leadership. The next leader removes this node.
            return match successor(&metrics) {
                Some(next) => match self.transfer_here(NodeId(next), deadline).await {
                    ChangeResponse::Index(_) => self.not_leading(),
                    refusal => refusal,
                },
                None => ChangeResponse::Later("no other node can become the leader".to_owned()),
            };
        }
        let voter = ChangeMembers::RemoveVoters(BTreeSet::from([node_id.0]));
        self.commit_change(voter, false, deadline).await
    }

    pub(crate) async fn transfer_here(&self, node_id: NodeId, deadline: Instant) -> ChangeResponse {
        let mut watch = self.raft.metrics();
        let metrics = watch.borrow_watched().clone();
        if metrics.current_leader != Some(metrics.id) {
            return self.not_leading();
        }
        if node_id == self.me() {
            return Self::unchanged(&metrics);
        }
        if !metrics
            .membership_config
            .voter_ids()
            .any(|id| id == node_id.0)
        {
            return ChangeResponse::Refused(format!("node {node_id} has no vote"));
        }
        let asked = self.raft.trigger().transfer_leader(node_id.0).await;
        if asked.is_err() {
            return ChangeResponse::Later("the registry is stopped".to_owned());
        }
        let deadline = deadline.min(Instant::now() + self.lease * 2);
        loop {
            let metrics = watch.borrow_watched().clone();
            if metrics.current_leader == Some(node_id.0) {
                return Self::unchanged(&metrics);
            }
            match timeout_at(deadline, watch.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return ChangeResponse::Later("the registry is stopped".to_owned()),
                Err(_elapsed) => {
                    let reason = format!("node {node_id} has not become the leader");
                    return ChangeResponse::Later(reason);
                }
            }
        }
    }

    /// Removes a member whose store was wiped, and adds the node with its new store.
    pub(super) async fn replace(
        &self,
        node_id: u64,
        peer: Peer,
        deadline: Instant,
    ) -> ChangeResponse {
        match self.remove_here(NodeId(node_id), deadline).await {
            ChangeResponse::Index(_) => self.add(node_id, peer, deadline).await,
            refusal => refusal,
        }
    }

    pub(super) async fn add(&self, node_id: u64, peer: Peer, deadline: Instant) -> ChangeResponse {
        let learner = ChangeMembers::AddNodes(BTreeMap::from([(node_id, peer)]));
        self.commit_change(learner, true, deadline).await
    }

    /// Changes the address of a member, or adds its store id if that was unknown.
    pub(super) async fn readdress(
        &self,
        node_id: u64,
        peer: Peer,
        deadline: Instant,
    ) -> ChangeResponse {
        let moved = ChangeMembers::SetNodes(BTreeMap::from([(node_id, peer)]));
        self.commit_change(moved, true, deadline).await
    }
}
