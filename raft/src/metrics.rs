//! The status of a node, as operators see it.

use std::collections::BTreeSet;

use libra_proto::types::NodeId;
use openraft::ServerState;

use crate::type_config::{Peer, RaftMetrics};

/// The role of a node in its Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The node receives the log, but has no vote.
    Learner,
    /// The node has a vote, and receives the log from the leader.
    Follower,
    /// The node asks the others for their votes, to become the leader.
    Candidate,
    Leader,
    Stopped,
}

impl From<ServerState> for Role {
    fn from(state: ServerState) -> Self {
        match state {
            ServerState::Learner => Self::Learner,
            ServerState::Follower => Self::Follower,
            ServerState::Candidate => Self::Candidate,
            ServerState::Leader => Self::Leader,
            ServerState::Shutdown => Self::Stopped,
        }
    }
}

/// A member of the Raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub node_id: NodeId,
    /// Address of the member's gRPC port, `host:port`.
    pub address: String,
    /// Id of the member's store; empty if the member was added before its first start.
    pub store_uuid: String,
    /// Whether the member has a vote. If not, it is a learner.
    pub voter: bool,
    /// Number of log entries that the member may lack. Only the leader knows this.
    pub lag: Option<u64>,
}

/// The state of a node's membership in its Raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Formation {
    /// The node is not a member yet. `reason` says what it waits for.
    Waiting { reason: String },
    /// The node is in its group, with or without a vote.
    Member,
    /// The node cannot become a member with its configuration.
    Refused { reason: String },
    /// The group has removed the node.
    Removed,
}

/// The status of a node, as the node itself knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub node_id: NodeId,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    pub term: u64,
    pub role: Role,
    /// Index of the node's last log entry; 0 before the first command.
    pub last_log_index: u64,
    /// Index of the last log entry that the node has applied to its registry.
    pub applied_index: u64,
    /// Index up to which the node's log is known to be durable.
    pub durable_index: u64,
    /// Index of the last log entry that the newest snapshot covers; 0 = no snapshot.
    pub snapshot_index: u64,
    /// Index up to which old log entries were deleted; 0 = none were.
    pub purged_index: u64,
    /// Size of all log entries, in bytes.
    pub log_bytes: u64,
    /// Number of syncs of the log since the start of the node.
    pub syncs: u64,
    /// Number of elected leaders since the start of the node. A leader that is elected again counts again.
    pub leader_changes: u64,
    /// Free bytes on the disk at the last check.
    pub disk_free_bytes: u64,
    /// Whether proposals are refused because the disk is full.
    pub disk_full: bool,
    /// Id of the node's store. It changes if the data directory is wiped.
    pub store_uuid: String,
    /// Why Raft has stopped on its own; `None` if it has not.
    pub failure: Option<String>,
    /// The state of the node's membership in its Raft group.
    pub formation: Formation,
    /// The known members of the group, including this node, sorted by id.
    pub members: Vec<Member>,
}

pub(crate) fn members(metrics: &RaftMetrics) -> Vec<Member> {
    let membership = metrics.membership_config.membership();
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let last = metrics.last_log_index.map_or(0, |index| index + 1);
    let lag = |id: &u64| {
        let matched = metrics.replication.as_ref()?.get(id)?;
        Some(last.saturating_sub(matched.map_or(0, |id| id.index + 1)))
    };
    let member = |(id, peer): (&u64, &Peer)| Member {
        node_id: NodeId(*id),
        address: peer.address.clone(),
        store_uuid: peer.store_uuid.clone(),
        voter: voters.contains(id),
        lag: lag(id),
    };
    membership.nodes().map(member).collect()
}

pub(crate) fn failure(metrics: &RaftMetrics) -> Option<String> {
    use openraft::errors::Fatal;
    match &metrics.running_state {
        Ok(()) | Err(Fatal::Stopped) => None,
        Err(error @ (Fatal::StorageError(_) | Fatal::Panicked)) => Some(error.to_string()),
    }
}
