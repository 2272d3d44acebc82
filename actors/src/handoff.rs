//! Moves a session of this node to another node.
//!
//! **Invariant:** the registry's `apply` chooses the new owner, by the same rule for all moves: of the nodes
//! that are not excluded, the one with the fewest sessions.

use std::collections::BTreeSet;

use libra_proto::registry::{MoveSession, SessionRecord, Unreachable, applied, command};

use crate::ports::{Proposed, RegistryPort};

/// Proposes to move the session to another node that is not in `excluded`, and returns the outcome. `not_stored` is
/// normally 0. If the session moves because its owner cannot store the result of a running statement, `not_stored` is
/// the id of that statement.
///
/// Returns `None`, without a proposal, if no allowed node is up.
pub async fn move_session_away(
    registry: &dyn RegistryPort,
    session: &SessionRecord,
    excluded: &BTreeSet<u64>,
    not_stored: u64,
) -> Option<Proposed> {
    let owner = session.owner_node;
    let nodes = registry.nodes();
    let mut others = nodes.iter().filter(|node| node.node_id != owner);
    if !others.any(|node| node.state().is_up() && !excluded.contains(&node.node_id)) {
        return None;
    }
    let unreachable = excluded.iter().copied().chain([owner]);
    let move_session = MoveSession {
        session_id: session.session_id.clone(),
        epoch: session.epoch,
        to_node: 0,
        unreachable: unreachable
            .map(|node_id| Unreachable {
                node_id,
                server: session.server.clone(),
            })
            .collect(),
        not_stored,
    };
    let proposed = registry.propose(command::Kind::MoveSession(move_session));
    Some(proposed.await)
}

/// The session's new owner, or `None` if the session was not moved. `proposed` is the outcome of the move, and
/// `epoch` the session's epoch before the move.
pub fn new_owner(proposed: &Proposed, epoch: u64) -> Option<u64> {
    let Proposed::Applied(applied) = proposed else {
        return None;
    };
    match &applied.result {
        Some(applied::Result::Session(new)) if new.epoch > epoch => Some(new.owner_node),
        _ => None,
    }
}
