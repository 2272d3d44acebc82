//! Identifies the caller and the recipient of each call between nodes.
//!
//! **Invariant:** a node refuses calls from other clusters, and calls for other nodes.

use libra_proto::peer::Call;
use libra_proto::types::NodeId;
use libra_raft::Sender;
use thiserror::Error;
use tonic::Status;

/// A call that is not for this node.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum WrongCall {
    /// The call does not name its caller and its recipient.
    #[error("the call does not name the node that it is for")]
    Unidentified,
    /// The caller belongs to another cluster.
    #[error("this node is in cluster `{ours}`, the caller in `{theirs}`")]
    Cluster { ours: String, theirs: String },
    /// The call is for another node, which probably had this address before.
    #[error("this is node {ours}, but the call is for node {recipient}")]
    Node { ours: NodeId, recipient: NodeId },
}

impl From<WrongCall> for Status {
    fn from(wrong: WrongCall) -> Self {
        Self::failed_precondition(wrong.to_string())
    }
}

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
        let caller = self.check_recipient(call)?;
        sender.check(caller.0)?;
        Ok(caller)
    }

    fn check_recipient(&self, call: Option<&Call>) -> Result<NodeId, WrongCall> {
        let call = call.ok_or(WrongCall::Unidentified)?;
        if call.cluster_name != self.cluster_name {
            return Err(WrongCall::Cluster {
                ours: self.cluster_name.clone(),
                theirs: call.cluster_name.clone(),
            });
        }
        if call.to_node != self.node_id.0 {
            return Err(WrongCall::Node {
                ours: self.node_id,
                recipient: NodeId(call.to_node),
            });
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
    fn only_calls_for_this_node_of_this_cluster_are_taken() {
        let me = peer_identity("main", 2);
        let from = |cluster, to| peer_identity(cluster, 1).call(NodeId(to));
        assert_eq!(me.check_recipient(from("main", 2).as_ref()), Ok(NodeId(1)));
        let refused =
            |call: Option<Call>| me.check_recipient(call.as_ref()).unwrap_err().to_string();
        assert_eq!(
            refused(from("other", 2)),
            "this node is in cluster `main`, the caller in `other`"
        );
        assert_eq!(
            refused(from("main", 3)),
            "this is node 2, but the call is for node 3"
        );
        assert_eq!(me.check_recipient(None), Err(WrongCall::Unidentified));
    }
}
