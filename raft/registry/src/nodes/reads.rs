//! Queries about nodes: their sessions, their replicas of results, and which node gets the next session.

use std::collections::BTreeSet;

use libra_proto::registry::{
    Applied, NodeRecord, NodeState, Replica, ResultManifest, StatementRecord, Unreachable,
};
use libra_proto::types::{JobId, NodeId};

use super::placement::{self, Load};
use super::replica_placement::{self, ReplicaCandidates};
use crate::state::Registry;

/// A result with too few replicas.
#[derive(Debug, Clone, PartialEq)]
pub struct UnderReplicated {
    pub job: JobId,
    /// The manifest of the result. The manifest lists the nodes that should have a replica.
    pub manifest: ResultManifest,
    /// The nodes that have a replica and can be reached.
    pub reachable_replicas: Vec<NodeId>,
    /// Nodes that can store another replica. The list starts with a different node for each statement, which spreads the
    /// replicas.
    pub targets: Vec<NodeId>,
}

/// A page of a list of results with too few replicas.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct UnderReplicatedPage {
    pub found: Vec<UnderReplicated>,
    /// The job with which the next page begins; `None` on the last page.
    pub next: Option<JobId>,
}

impl Registry {
    /// All registered nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeRecord> {
        self.records.nodes.values()
    }

    pub fn node(&self, id: NodeId) -> Option<&NodeRecord> {
        self.records.nodes.get(&id.0)
    }

    /// The nodes that can get new sessions, by id.
    pub fn up_nodes(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes().filter(|node| node.state().is_up())
    }

    /// Number of sessions that the node owns: see [`Registry::sessions_owned_by`].
    pub fn session_load(&self, node: NodeId) -> usize {
        self.index.owned.get(&node.0).map_or(0, BTreeSet::len)
    }

    /// The node that gets the next session on this server: the UP node with the fewest sessions. In a tie, the lowest
    /// id wins. A node that cannot reach the server is only chosen if no node can reach it. `None` if no node is UP.
    pub fn placement(&self, server: &str, unreachable: &[Unreachable]) -> Option<NodeId> {
        let barred = |node| {
            let mut pairs = unreachable.iter();
            pairs.any(|pair| pair.node_id == node && pair.server == server)
        };
        placement::place(&self.load(), barred).map(NodeId)
    }

    /// Whether this replica of a result can be read: its node is registered with the same store, and is not DOWN.
    pub fn is_reachable(&self, replica: &Replica) -> bool {
        self.node(NodeId(replica.node_id))
            .is_some_and(|node| node.store_uuid == replica.store_uuid && node.state().is_working())
    }

    /// Finds results with too few replicas, in order of acceptance. Checks at most `max_checked` statements, beginning
    /// with `from`, and returns at most `max_found` results. Results without a reachable replica are left out.
    pub fn under_replicated(
        &self,
        from: JobId,
        max_checked: usize,
        max_found: usize,
    ) -> UnderReplicatedPage {
        let up: Vec<NodeId> = self.up_nodes().map(|node| NodeId(node.node_id)).collect();
        let wanted = self.wanted_replicas().min(up.len());
        let mut shortages = UnderReplicatedPage::default();
        let mut left = max_checked;
        for (job, statement) in self.records.statements.range(from..) {
            if left == 0 || shortages.found.len() >= max_found {
                shortages.next = Some(*job);
                break;
            }
            left -= 1;
            let found = self.shortage(*job, statement, &up, wanted);
            shortages.found.extend(found);
        }
        shortages
    }

    fn shortage(
        &self,
        job: JobId,
        statement: &StatementRecord,
        up: &[NodeId],
        wanted: usize,
    ) -> Option<UnderReplicated> {
        let ended = statement.state().has_ended();
        let manifest = statement.result.as_ref().filter(|_| ended)?;
        let replicas = manifest.replicas.iter();
        let reachable_replicas: Vec<NodeId> = replicas
            .filter(|replica| self.is_reachable(replica))
            .map(|replica| NodeId(replica.node_id))
            .collect();
        if reachable_replicas.is_empty() || reachable_replicas.len() >= wanted {
            return None;
        }
        let free = up.iter().filter(|node| !reachable_replicas.contains(node));
        let mut targets: Vec<NodeId> = free.copied().collect();
        let turn = usize::try_from(job.0).unwrap_or_default();
        let turn = turn.checked_rem(targets.len())?;
        targets.rotate_left(turn);
        Some(UnderReplicated {
            job,
            manifest: manifest.clone(),
            reachable_replicas,
            targets,
        })
    }

    /// The number of replicas that each result should have, at least 1.
    pub fn wanted_replicas(&self) -> usize {
        let settings = self.records.settings.unwrap_or_default();
        settings.result_replicas.max(1) as usize
    }

    /// The stored answer to the request with this id; `None` if the id is unknown, or if the answer is no longer
    /// stored.
    pub fn request(&self, id: &[u8]) -> Option<&Applied> {
        let position = self.index.requests.get(id)?;
        self.records.requests.get(position)?.applied.as_ref()
    }

    /// The number of sessions of each node that is UP.
    pub(crate) fn load(&self) -> Load {
        let up = self.up_nodes().map(|node| node.node_id);
        up.map(|node| (node, self.session_load(NodeId(node))))
            .collect()
    }

    /// Chooses the nodes that store the result of a running statement. `before` contains the nodes that stored it
    /// until now.
    pub(crate) fn replicas_for(&self, job: JobId, owner: u64, before: &[u64]) -> Vec<u64> {
        let ids = |wanted: fn(NodeState) -> bool| -> Vec<u64> {
            let nodes = self.nodes().filter(|node| wanted(node.state()));
            nodes.map(|node| node.node_id).collect()
        };
        let candidates = ReplicaCandidates {
            job: job.0,
            owner,
            up: &ids(NodeState::is_up),
            working: &ids(NodeState::is_working),
            wanted: self.wanted_replicas(),
        };
        replica_placement::choose(&candidates, before)
    }
}
