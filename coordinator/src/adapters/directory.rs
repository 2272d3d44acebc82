//! Tells this node the addresses of the other nodes, from its copy of the registry.

use libra_proto::registry::{NodeRecord, NodeState};
use libra_proto::types::NodeId;
use libra_raft::Handle;
use libra_storage::peer::{PeerDirectory, PeerNode};

/// Finds the registered nodes of the cluster, with their addresses.
#[derive(Debug)]
pub struct RegisteredNodes(Handle);

impl RegisteredNodes {
    pub fn new(handle: Handle) -> Self {
        Self(handle)
    }
}

impl PeerDirectory for RegisteredNodes {
    fn node(&self, id: NodeId) -> Option<PeerNode> {
        self.0.view(|registry| registry.node(id).map(peer))
    }

    fn nodes(&self) -> Vec<PeerNode> {
        let alive = |node: &&NodeRecord| node.state() != NodeState::Down;
        self.0
            .view(|registry| registry.nodes().filter(alive).map(peer).collect())
    }
}

fn peer(node: &NodeRecord) -> PeerNode {
    PeerNode {
        node_id: NodeId(node.node_id),
        address: node.grpc.clone(),
        store_uuid: node.store_uuid.clone(),
    }
}
