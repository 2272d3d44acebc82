//! The facts about a cluster that the checks of `libra admin doctor` use.

use libra_proto::admin::{
    CacheBlocker, ClusterStatusResponse, DiagnoseResponse, GatherFactsResponse, Guarantee,
    LineageStatus, Node, NodeReply, NodeState, PolicyStatus, ServerGroup, TableLock,
};

#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The cluster's state as the leader reports it. If there is no leader, the contacted node reports it.
    pub cluster: ClusterStatusResponse,
    /// All members and registered nodes, sorted by id.
    pub nodes: Vec<NodeFacts>,
    /// Which guarantees hold on each Spark server.
    pub guarantees: Vec<Guarantee>,
    pub locks: Vec<TableLock>,
    pub cache_blockers: Vec<CacheBlocker>,
    pub server_groups: Vec<ServerGroup>,
    /// `None` if lineage is off.
    pub lineage: Option<LineageStatus>,
    /// `None` without policies and without Ranger.
    pub policies: Option<PolicyStatus>,
}

#[derive(Debug, Clone, Default)]
pub struct NodeFacts {
    /// The node's entry in the cluster status.
    pub entry: Node,
    pub reply: Reply,
}

/// A node's diagnosis of itself, and how it was received.
#[derive(Debug, Clone)]
pub enum Reply {
    /// The node has answered the node that gathers the facts.
    Direct {
        diagnosis: Box<DiagnoseResponse>,
        clock: Clock,
    },
    /// The node has answered only the command itself. `reason` = why the gathering node cannot reach it.
    CutOff {
        diagnosis: Box<DiagnoseResponse>,
        reason: String,
    },
    /// The node has not answered.
    Nothing { reason: String },
    /// The node is alive, but was not asked.
    Unknown,
}

impl Default for Reply {
    fn default() -> Self {
        Self::Nothing {
            reason: String::new(),
        }
    }
}

/// Offset of a node's clock from the clock of the gathering node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Clock {
    /// Milliseconds that the node's clock is ahead, assuming that it was read in the middle of the call.
    pub ahead_ms: i64,
    /// Maximum error of `ahead_ms`: half of the call's duration, plus 1 ms for rounding.
    pub max_error_ms: i64,
}

impl Clock {
    /// Calculates the offset from one call. `sent_ms` and `received_ms` come from the caller's clock. `node_ms` comes
    /// from the node's clock.
    pub fn of_call(sent_ms: u64, received_ms: u64, node_ms: u64) -> Self {
        let half = (received_ms.saturating_sub(sent_ms)).div_ceil(2);
        let middle = sent_ms.saturating_add(half);
        Self {
            ahead_ms: signed(node_ms).saturating_sub(signed(middle)),
            max_error_ms: signed(half).saturating_add(1),
        }
    }
}

fn signed(millis: u64) -> i64 {
    i64::try_from(millis).unwrap_or(i64::MAX)
}

impl NodeFacts {
    fn new(entry: &Node, reply: Option<NodeReply>) -> Self {
        let reply = match reply {
            Some(NodeReply {
                diagnosis: Some(diagnosis),
                sent_at_ms,
                received_at_ms,
                ..
            }) => Reply::Direct {
                clock: Clock::of_call(sent_at_ms, received_at_ms, diagnosis.wall_clock_ms),
                diagnosis: Box::new(diagnosis),
            },
            Some(reply) => Reply::Nothing {
                reason: reply.error,
            },
            None if entry.state() == NodeState::Down => Reply::Nothing {
                reason: "its lease has expired".to_owned(),
            },
            None => Reply::Unknown,
        };
        Self {
            entry: entry.clone(),
            reply,
        }
    }

    pub fn id(&self) -> u64 {
        self.entry.node_id
    }

    pub fn diagnosis(&self) -> Option<&DiagnoseResponse> {
        match &self.reply {
            Reply::Direct { diagnosis, .. } | Reply::CutOff { diagnosis, .. } => Some(diagnosis),
            Reply::Nothing { .. } | Reply::Unknown => None,
        }
    }

    pub fn clock(&self) -> Option<Clock> {
        match &self.reply {
            Reply::Direct { clock, .. } => Some(*clock),
            Reply::CutOff { .. } | Reply::Nothing { .. } | Reply::Unknown => None,
        }
    }
}

impl Facts {
    /// Joins what a node has gathered with the guarantees of the Spark servers.
    pub fn new(mut gathered: GatherFactsResponse, guarantees: Vec<Guarantee>) -> Self {
        let cluster = gathered.cluster.unwrap_or_default();
        let node = |entry: &Node| NodeFacts::new(entry, gathered.replies.remove(&entry.node_id));
        Self {
            nodes: cluster.nodes.iter().map(node).collect(),
            cluster,
            guarantees,
            locks: gathered.locks,
            cache_blockers: gathered.cache_blockers,
            server_groups: gathered.server_groups,
            lineage: gathered.lineage,
            policies: gathered.policies,
        }
    }

    /// All nodes with a diagnosis.
    pub fn diagnosed(&self) -> impl Iterator<Item = (&NodeFacts, &DiagnoseResponse)> {
        let nodes = self.nodes.iter();
        nodes.filter_map(|node| Some((node, node.diagnosis()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_skew_is_corrected_by_half_the_round_trip_time() {
        for (sent, received, node, ahead_ms, max_error_ms) in [
            (1_000, 1_000, 1_000, 0, 1),
            (1_000, 1_100, 1_050, 0, 51),
            (1_000, 1_100, 6_050, 5_000, 51),
            (10_000, 10_010, 5_005, -5_000, 6),
            // This machine's clock was set back during the call.
            (1_000, 900, 1_000, 0, 1),
        ] {
            let expected = Clock {
                ahead_ms,
                max_error_ms,
            };
            assert_eq!(Clock::of_call(sent, received, node), expected);
        }
    }
}
