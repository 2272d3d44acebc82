//! Decides which nodes can join the group, based on their id, address and store.

use std::time::Duration;

use libra_proto::raft as wire;
use libra_proto::types::NodeId;
use tokio::time::Instant;

use crate::handle::Inner;
use crate::network::forward::{self, ChangeResponse};
use crate::type_config::{Membership, Peer};

/// Timeout for admitting a node.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that wants to join the group.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Applicant {
    node_id: u64,
    /// The node's address and store id. The store id is empty if the node does not run yet, and is added when the node
    /// starts.
    peer: Peer,
    /// Whether the node's log is empty.
    is_empty: bool,
}

/// The decision about an applicant.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Verdict {
    /// The node is a member already, and its data has not changed.
    Known,
    /// The node is a member, but its address has changed, or its store id was not known before.
    Moved,
    Add,
    /// The node has a member's id and address, but a new, empty store. So the member's store was wiped.
    Replace,
    Refuse {
        reason: String,
    },
}

/// Decides about an applicant, based only on the membership.
fn evaluate(membership: &Membership, applicant: &Applicant) -> Verdict {
    let (node_id, peer) = (&applicant.node_id, &applicant.peer);
    let is_empty = applicant.is_empty;
    let refuse = |reason| Verdict::Refuse { reason };
    if *node_id == 0 || peer.address.is_empty() {
        return refuse("a node needs an id and an address".to_owned());
    }
    let mut nodes = membership.nodes();
    let clash = nodes.find(|(id, other)| *id != node_id && other.address == peer.address);
    if let Some((other, _)) = clash {
        return refuse(format!(
            "node {node_id} uses the address `{}`, which belongs to node {other}",
            peer.address
        ));
    }
    match membership.get_node(node_id) {
        None if is_empty => Verdict::Add,
        None => refuse(format!(
            "node {node_id} is not in the cluster, and its store is not empty: it was removed, or \
             was in another cluster; to add it, start it with an empty data directory"
        )),
        Some(known) if known == peer => Verdict::Known,
        Some(known) if peer.store_uuid.is_empty() && known.address == peer.address => {
            Verdict::Known
        }
        Some(known) if known.store_uuid == peer.store_uuid => Verdict::Moved,
        Some(known) if known.store_uuid.is_empty() && !is_empty => Verdict::Moved,
        Some(known) if is_empty && known.address == peer.address => Verdict::Replace,
        // Perhaps the member with this id is only down. If the new node replaced this member, the member could never
        // come back.
        Some(known) => refuse(format!(
            "id {node_id} is already used by the node at `{}`: give this node a unique id, or \
             remove the other node first",
            known.address
        )),
    }
}

impl Inner {
    /// Adds the applicant to the group, or returns the reason of the refusal. Must run on the leader, while `changing`
    /// is locked.
    async fn admit(&self, applicant: Applicant, deadline: Instant) -> ChangeResponse {
        let metrics = self.metrics();
        if metrics.current_leader != Some(metrics.id) {
            return self.not_leading();
        }
        let verdict = evaluate(metrics.membership_config.membership(), &applicant);
        let Applicant { node_id, peer, .. } = applicant;
        tracing::info!(node_id, address = peer.address, verdict = ?verdict,
            "node asks to join the cluster");
        match verdict {
            Verdict::Known => Self::unchanged(&metrics),
            Verdict::Moved => self.readdress(node_id, peer, deadline).await,
            Verdict::Add => self.add(node_id, peer, deadline).await,
            Verdict::Replace => self.replace(node_id, peer, deadline).await,
            Verdict::Refuse { reason } => ChangeResponse::Refused(reason),
        }
    }

    /// Adds a new node as a learner. First asks the node for the id of its store. A node that does not run yet is
    /// added without this id.
    pub(crate) async fn add_learner_here(&self, node_id: NodeId, address: &str) -> ChangeResponse {
        let hello = self.hello_request(node_id.0);
        let response = forward::hello(&self.peers, address, hello, self.lease).await;
        let response = response.unwrap_or_else(|reason| {
            tracing::info!(%node_id, address, reason, "adding a node that is not running yet");
            wire::HelloResponse::default()
        });
        if !response.refused.is_empty() {
            return ChangeResponse::Refused(response.refused);
        }
        let applicant = Applicant {
            node_id: node_id.0,
            peer: Peer {
                address: address.to_owned(),
                store_uuid: response.store_uuid,
            },
            is_empty: !response.initialised,
        };
        self.admit(applicant, Instant::now() + ADMIT_TIMEOUT).await
    }

    /// Handles the request of a node that wants to join the group.
    pub(crate) async fn join_here(&self, request: wire::JoinRequest) -> ChangeResponse {
        let deadline = Instant::now() + ADMIT_TIMEOUT;
        let Ok(_changing) = tokio::time::timeout_at(deadline, self.changing.lock()).await else {
            return ChangeResponse::Later("another change is in progress".to_owned());
        };
        let peer = Peer {
            address: request.address,
            store_uuid: request.store_uuid,
        };
        // Checks that the node can be reached at its address, because all members must be able to reach it.
        let hello = self.hello_request(request.node_id);
        match forward::hello(&self.peers, &peer.address, hello, self.lease).await {
            Ok(response) if response.store_uuid == peer.store_uuid => {}
            Ok(response) if response.refused.is_empty() => {
                return ChangeResponse::Refused(format!(
                    "another node, {}, uses the address `{}`",
                    response.node_id, peer.address
                ));
            }
            Ok(response) => return ChangeResponse::Refused(response.refused),
            Err(reason) => {
                let reason = format!("`{}` cannot be reached: {reason}", peer.address);
                return ChangeResponse::Later(reason);
            }
        }
        let applicant = Applicant {
            node_id: request.node_id,
            peer,
            is_empty: request.is_empty,
        };
        self.admit(applicant, deadline).await
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn peer(address: &str, store_uuid: &str) -> Peer {
        Peer {
            address: address.to_owned(),
            store_uuid: store_uuid.to_owned(),
        }
    }

    #[test]
    fn a_node_cannot_join_if_it_conflicts_with_a_member() {
        let members = BTreeMap::from([
            (1, peer("a:1", "s1")),
            (2, peer("a:2", "s2")),
            (3, peer("a:3", "")),
        ]);
        let membership = Membership::new(vec![BTreeSet::from([1, 2])], members).unwrap();
        let cases = [
            (2, peer("a:2", "s2"), false, Ok(Verdict::Known)),
            (2, peer("a:2", "s2"), true, Ok(Verdict::Known)),
            (2, peer("b:2", "s2"), false, Ok(Verdict::Moved)),
            (3, peer("a:3", "s3"), false, Ok(Verdict::Moved)),
            (3, peer("a:3", "s3"), true, Ok(Verdict::Replace)),
            (2, peer("a:2", "new"), true, Ok(Verdict::Replace)),
            (2, peer("b:2", "new"), true, Err("id 2")),
            (4, peer("a:4", "s4"), true, Ok(Verdict::Add)),
            (4, peer("a:4", "s4"), false, Err("not empty")),
            (
                4,
                peer("a:1", "s4"),
                true,
                Err("`a:1`, which belongs to node 1"),
            ),
            (
                2,
                peer("a:3", "s2"),
                false,
                Err("`a:3`, which belongs to node 3"),
            ),
            (2, peer("a:2", "new"), false, Err("id 2")),
            (0, peer("a:0", "s0"), true, Err("needs an id")),
            (4, peer("", "s4"), true, Err("needs an id")),
            // Nodes that are not running yet.
            (4, peer("a:4", ""), true, Ok(Verdict::Add)),
            (2, peer("a:2", ""), true, Ok(Verdict::Known)),
            (3, peer("b:3", ""), true, Ok(Verdict::Moved)),
            (2, peer("b:2", ""), true, Err("id 2")),
            (
                4,
                peer("a:1", ""),
                true,
                Err("`a:1`, which belongs to node 1"),
            ),
        ];
        for (node_id, peer, is_empty, expected) in cases {
            let applicant = Applicant {
                node_id,
                peer,
                is_empty,
            };
            match (evaluate(&membership, &applicant), expected) {
                (Verdict::Refuse { reason }, Err(part)) => {
                    assert!(reason.contains(part), "{applicant:?}: {reason}");
                }
                (verdict, expected) => assert_eq!(Ok(verdict), expected, "{applicant:?}"),
            }
        }
    }
}
