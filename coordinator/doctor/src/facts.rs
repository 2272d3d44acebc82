//! The facts about a cluster that the checks of `libra admin doctor` use.

use libra_proto::admin::{
    ClusterStatusResponse, DiagnoseResponse, Node, Promise, ServerGroup, TableLock,
};

#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The cluster's state as the leader reports it. If there is no leader, the contacted node reports it.
    pub cluster: ClusterStatusResponse,
    /// All members and registered nodes, sorted by id.
    pub nodes: Vec<NodeFacts>,
    /// Which promises hold on each Spark server.
    pub promises: Vec<Promise>,
    pub locks: Vec<TableLock>,
    pub server_groups: Vec<ServerGroup>,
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
    /// The node responded to this machine.
    Direct {
        diagnosis: Box<DiagnoseResponse>,
        clock: Clock,
    },
    /// The diagnosis came through another node. `reason` = why this machine cannot reach the node itself.
    Relayed {
        diagnosis: Box<DiagnoseResponse>,
        reason: String,
    },
    /// Neither this machine nor another node can reach the node.
    Nothing { reason: String },
    /// The node is alive, but the console has no diagnosis: it has not asked yet.
    Unknown,
}

impl Default for Reply {
    fn default() -> Self {
        Self::Nothing {
            reason: String::new(),
        }
    }
}

/// Offset of a node's clock from the clock of this machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Clock {
    /// Milliseconds that the node's clock is ahead, assuming that it was read in the middle of the call.
    pub ahead_ms: i64,
    /// Maximum error of `ahead_ms`: half of the call's duration, plus 1 ms for rounding.
    pub max_error_ms: i64,
}

impl Clock {
    /// Calculates the offset from one call. `sent_ms` and `received_ms` come from this machine's clock. `node_ms` comes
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
    pub fn id(&self) -> u64 {
        self.entry.node_id
    }

    pub fn diagnosis(&self) -> Option<&DiagnoseResponse> {
        match &self.reply {
            Reply::Direct { diagnosis, .. } | Reply::Relayed { diagnosis, .. } => Some(diagnosis),
            Reply::Nothing { .. } | Reply::Unknown => None,
        }
    }

    pub fn clock(&self) -> Option<Clock> {
        match &self.reply {
            Reply::Direct { clock, .. } => Some(*clock),
            Reply::Relayed { .. } | Reply::Nothing { .. } | Reply::Unknown => None,
        }
    }
}

impl Facts {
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
    fn a_clock_is_corrected_by_half_of_the_call() {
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
