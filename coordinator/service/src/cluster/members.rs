//! Members of the cluster: adds, drains and removes nodes, and transfers leadership.

use std::time::Duration;

use crate::clock::now_ms;
use libra_config::{Address, InvalidAddress};
use libra_proto::admin::{
    ChangeMembersResponse, DrainNodeResponse, TransferLeadershipResponse, TriggerSnapshotResponse,
};
use libra_proto::registry::{DrainNode, NodeState, RejectionCode, RemoveNode, command};
use libra_proto::types::NodeId;
use libra_raft::{ChangeError, Handle, SnapshotError};
use serde_json::json;

use crate::cluster::nodes::member;
use crate::{Caller, ClusterService, ErrorCode, ServiceError, refused};

/// A change of the cluster's members times out this long before the call does, so that there is time for the response.
const RESPONSE_MARGIN: Duration = Duration::from_millis(100);

impl From<ChangeError> for ServiceError {
    fn from(error: ChangeError) -> Self {
        match &error {
            ChangeError::Refused { .. } => {
                Self::new(ErrorCode::MembershipRefused, error.to_string())
            }
            ChangeError::TimedOut { .. } => Self::outcome_unknown(&error.to_string()),
            ChangeError::Stopped => Self::new(ErrorCode::Stopped, error.to_string()),
        }
    }
}

impl ClusterService {
    /// Adds a node to the Raft group, without a vote. Returns the group's members.
    ///
    /// # Errors
    /// When the address is not valid, the group refuses the node, or the change times out.
    pub async fn add_node(
        &self,
        caller: &Caller,
        node: NodeId,
        address: String,
    ) -> Result<ChangeMembersResponse, ServiceError> {
        caller.may_administer()?;
        if address.parse::<Address>().is_err() {
            let allowed = InvalidAddress.to_string();
            return Err(ServiceError::invalid("address", address, allowed));
        }
        let added = [("nodeId", json!(node.0)), ("address", json!(address))];
        let raft = self.handle_for_changes(caller);
        raft.add_learner(node, address).await?;
        self.core.audit_action(caller, "node-added", added);
        Ok(self.members())
    }

    /// Gives a node a vote in the Raft group. Returns the group's members.
    ///
    /// # Errors
    /// When the node is not in the group, or the change times out.
    pub async fn promote_node(
        &self,
        caller: &Caller,
        node: NodeId,
    ) -> Result<ChangeMembersResponse, ServiceError> {
        caller.may_administer()?;
        self.handle_for_changes(caller).promote(node).await?;
        self.core
            .audit_action(caller, "node-promoted", [("nodeId", json!(node.0))]);
        Ok(self.members())
    }

    /// Removes a node from the cluster. Other nodes take over its sessions. Returns the remaining members.
    ///
    /// # Errors
    /// When the node is the last voter, or the change times out.
    pub async fn remove_node(
        &self,
        caller: &Caller,
        node: NodeId,
    ) -> Result<ChangeMembersResponse, ServiceError> {
        caller.may_administer()?;
        let members = self.core.registry.handle.status().members;
        let mut voters = members.iter().filter(|member| member.voter);
        let first = voters.next().map(|member| member.node_id);
        if first == Some(node) && voters.next().is_none() {
            let message = format!("cannot remove node {node}: it is the last voter of its cluster");
            let error = ServiceError::new(ErrorCode::LastVoter, message);
            return Err(error.with("node_id", node));
        }
        self.unregister(caller, node).await?;
        self.handle_for_changes(caller).remove(node).await?;
        // The node may have registered again before it left the group, so it is removed from the registry once more. A
        // node that removes itself cannot do so, because it no longer reaches the group.
        if node != self.core.options.node_id {
            self.unregister(caller, node).await?;
        }
        Ok(self.members())
    }

    /// Removes the node from the registry. The registry then gives the node's sessions to other nodes. Call this before
    /// the node leaves the Raft group. Otherwise a failure between the two steps would leave sessions without an owner.
    async fn unregister(&self, caller: &Caller, node: NodeId) -> Result<(), ServiceError> {
        let remove = command::Kind::RemoveNode(RemoveNode { node_id: node.0 });
        match self.core.try_propose(caller, remove).await? {
            Err(rejection) if rejection.code() != RejectionCode::UnknownNode => {
                Err(refused(&rejection))
            }
            _ => Ok(()),
        }
    }

    /// Returns a handle for changes of the cluster's members. The changes time out shortly before the call does, so
    /// that the caller still learns why a change failed.
    fn handle_for_changes(&self, caller: &Caller) -> Handle {
        caller.record_change();
        let limit = caller.time_left().saturating_sub(RESPONSE_MARGIN);
        self.core.registry.handle.with_change_timeout(limit)
    }

    fn members(&self) -> ChangeMembersResponse {
        let members = self.core.registry.handle.status().members;
        ChangeMembersResponse {
            members: members.into_iter().map(member).collect(),
        }
    }

    /// Transfers leadership to the node `to`. `None` = the voter that lacks the fewest log entries. Only the leader
    /// knows this voter, so a call with `None` must run on the leader. Returns the previous and the new leader.
    ///
    /// # Errors
    /// When there is no leader, no other node can lead, or the transfer times out.
    pub async fn transfer_leadership(
        &self,
        caller: &Caller,
        to: Option<NodeId>,
    ) -> Result<TransferLeadershipResponse, ServiceError> {
        caller.may_administer()?;
        let none = || ServiceError::new(ErrorCode::NoLeader, "no leader is known");
        let from = self.core.registry.handle.leader().ok_or_else(none)?;
        let to = match to {
            Some(node) => node,
            None => self.successor()?,
        };
        if to != from {
            self.handle_for_changes(caller).transfer_leader(to).await?;
            let nodes = [("from", json!(from.0)), ("to", json!(to.0))];
            self.core
                .audit_action(caller, "leadership-transferred", nodes);
            tracing::info!(
                from = from.0,
                to = to.0,
                "leadership transferred on request"
            );
        }
        Ok(TransferLeadershipResponse {
            leader: to.0,
            term: self.core.registry.handle.status().term,
            from_node: from.0,
        })
    }

    /// Returns the voter, other than the leader, that is up and lacks the fewest log entries.
    fn successor(&self) -> Result<NodeId, ServiceError> {
        let status = self.core.registry.handle.status();
        let stays = |id: NodeId| {
            self.core
                .view(|registry| registry.node(id).is_some_and(|node| node.state().is_up()))
        };
        let others = status.members.iter();
        let others = others.filter(|member| member.voter && Some(member.node_id) != status.leader);
        let nearest = others
            .filter(|member| stays(member.node_id))
            .min_by_key(|member| member.lag.unwrap_or(u64::MAX));
        let nobody = || {
            let message = "no other voter is UP to take over leadership";
            ServiceError::new(ErrorCode::NoOtherNode, message)
        };
        nearest.map(|member| member.node_id).ok_or_else(nobody)
    }

    /// Drains a node: other nodes take over its sessions and its leadership, and the node gets no new sessions.
    ///
    /// # Errors
    /// When there is no such node, no other node can take over, or there is no leader.
    pub async fn drain_node(
        &self,
        caller: &Caller,
        node: NodeId,
    ) -> Result<DrainNodeResponse, ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        self.registered(node)?;
        let (before, others) = self.core.view(|registry| {
            let others = registry.up_nodes().filter(|other| other.node_id != node.0);
            (registry.session_load(node), others.count())
        });
        if others == 0 {
            let message = format!("no other node is UP to take over the sessions of node {node}");
            let error = ServiceError::new(ErrorCode::NoOtherNode, message);
            return Err(error.with("node_id", node));
        }
        let changed = self.set_draining(caller, node, true).await?;
        let left = self.core.view(|registry| registry.session_load(node));
        // The node is drained even if no other node can become leader, for example because it is the only voter.
        if self.core.registry.handle.leader() == Some(node)
            && let Err(error) = self.transfer_leadership(caller, None).await
        {
            tracing::warn!(%error, "cannot transfer the leadership of a draining node");
        }
        Ok(DrainNodeResponse {
            changed,
            sessions_moved: before.saturating_sub(left) as u64,
            sessions_left: left as u64,
            leader: self.core.leader().map_or(0, |leader| leader.0),
        })
    }

    /// Lets a drained node take new sessions again. Returns false if it was not drained.
    ///
    /// # Errors
    /// When there is no such node, it is down, or there is no leader.
    pub async fn undrain_node(&self, caller: &Caller, node: NodeId) -> Result<bool, ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        if self.registered(node)? == NodeState::Down {
            let message = format!(
                "cannot undrain node {node}: it is DOWN. Start it, and it rejoins automatically"
            );
            let error = ServiceError::new(ErrorCode::NodeNotUp, message);
            return Err(error.with("node_id", node));
        }
        self.set_draining(caller, node, false).await
    }

    fn registered(&self, node: NodeId) -> Result<NodeState, ServiceError> {
        let state = self
            .core
            .view(|registry| registry.node(node).map(|node| node.state()));
        state.ok_or_else(|| {
            let message = format!("node {node} is not registered");
            ServiceError::new(ErrorCode::NodeNotFound, message).with("node_id", node)
        })
    }

    /// Sets whether a node is drained. Returns whether anything has changed. The command has no `boot_id`, so it
    /// applies even if the node has restarted.
    async fn set_draining(
        &self,
        caller: &Caller,
        node: NodeId,
        draining: bool,
    ) -> Result<bool, ServiceError> {
        let drain = DrainNode {
            node_id: node.0,
            boot_id: String::new(),
            draining,
            unreachable: self.core.unreachable(),
        };
        let drain = command::Kind::DrainNode(drain);
        self.core.change(caller, drain).await
    }

    /// Writes a snapshot of the registry on this node.
    ///
    /// # Errors
    /// When the snapshot is not complete before the call ends, or the disk is full.
    pub async fn take_snapshot(
        &self,
        caller: &Caller,
    ) -> Result<TriggerSnapshotResponse, ServiceError> {
        caller.may_administer()?;
        let (raft, began) = (&self.core.registry.handle, now_ms());
        let taken = raft.take_snapshot(caller.time_left()).await;
        let taken = taken.map_err(|error| match error {
            SnapshotError::TimedOut { .. } if raft.is_disk_full() => {
                let message = "cannot write a snapshot: the disk is full";
                ServiceError::new(ErrorCode::NoSnapshot, message)
            }
            SnapshotError::TimedOut { .. } => ServiceError::outcome_unknown(&error.to_string()),
            SnapshotError::Stopped => ServiceError::new(ErrorCode::Stopped, error.to_string()),
        })?;
        tracing::info!(
            index = taken.index,
            written = taken.written,
            took_ms = now_ms().saturating_sub(began),
            "snapshot requested"
        );
        Ok(TriggerSnapshotResponse {
            node_id: self.core.options.node_id.0,
            snapshot_index: taken.index,
            written: taken.written,
        })
    }
}
