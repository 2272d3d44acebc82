//! Identifies the caller and the recipient of each call between nodes.
//!
//! **Invariant:** a node refuses calls from other clusters, and calls for other nodes.

use libra_proto::peer::Call;
use libra_proto::types::NodeId;
use libra_raft::Sender;
use tonic::Status;

/// Identifies this node in calls to other nodes, and checks the calls that other nodes send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerIdentity {
    pub cluster_name: String,
    pub node_id: NodeId,
}

impl PeerIdentity {
    /// Returns the field that names the caller and the recipient in a request to the node `to`. The result is always
    /// `Some`. It is an `Option` only because the generated request types need one.
    pub fn call(&self, to: NodeId) -> Option<Call> {
        Some(Call {
            cluster_name: self.cluster_name.clone(),
            from_node: self.node_id.0,
            to_node: to.0,
        })
    }

    /// Checks a call. Returns the caller's id.
    ///
    /// # Errors
    /// When the call is not for this node, or when the caller's certificate belongs to another node.
    pub fn check(&self, sender: Sender, call: Option<&Call>) -> Result<NodeId, Status> {
        let caller = self
            .check_recipient(call)
            .map_err(Status::failed_precondition)?;
        sender.check(caller.0)?;
        Ok(caller)
    }

    fn check_recipient(&self, call: Option<&Call>) -> Result<NodeId, String> {
        let call = call.ok_or("the call does not name its target node")?;
        if call.cluster_name != self.cluster_name {
            return Err(format!(
                "this node is in cluster `{}`, the caller in `{}`",
                self.cluster_name, call.cluster_name
            ));
        }
        if call.to_node != self.node_id.0 {
            // The other node probably had this address before.
            return Err(format!(
                "this is node {}, but the call is for node {}",
                self.node_id, call.to_node
            ));
        }
        Ok(NodeId(call.from_node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer_identity(cluster: &str, node: u64) -> PeerIdentity {
        PeerIdentity {
            cluster_name: cluster.to_owned(),
            node_id: NodeId(node),
        }
    }

    #[test]
    fn only_calls_addressed_to_this_node_and_cluster_are_accepted() {
        let me = peer_identity("main", 2);
        let from = |cluster, to| peer_identity(cluster, 1).call(NodeId(to));
        assert_eq!(me.check_recipient(from("main", 2).as_ref()), Ok(NodeId(1)));
        let refused = |call: Option<Call>| me.check_recipient(call.as_ref()).unwrap_err();
        assert_eq!(
            refused(from("other", 2)),
            "this node is in cluster `main`, the caller in `other`"
        );
        assert_eq!(
            refused(from("main", 3)),
            "this is node 2, but the call is for node 3"
        );
        assert_eq!(refused(None), "the call does not name its target node");
    }
}
