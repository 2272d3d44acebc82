//! Moves of sessions between nodes, on request of operators.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use libra_proto::admin::SessionMove;
use libra_proto::registry::{
    MoveSession, Rejection, RejectionCode, SessionRecord, Unreachable, applied, command,
};
use libra_proto::types::{NodeId, SessionId};
use libra_raft::registry::Registry;

use crate::{Caller, ErrorCode, ServiceError, SessionService, SessionSnapshot, refused};

/// Maximum number of attempts to move a session, if other commands move the same session at the same time.
const MOVE_ATTEMPTS: usize = 5;

/// What has happened when an operator moved a session to another node.
#[derive(Debug, Clone)]
pub struct MoveOutcome {
    pub session: SessionSnapshot,
    /// The owner before the move.
    pub from: NodeId,
    /// False if the session stays with its owner.
    pub moved: bool,
}

impl SessionService {
    /// Moves a session to the node `to`; `None` = the node with the fewest sessions. If `epoch` is set, the session
    /// moves only if it is still in this epoch.
    ///
    /// # Errors
    /// When there is no such session, it is in another epoch, the node cannot take the session, or there is no leader.
    pub async fn move_session(
        &self,
        caller: &Caller,
        id: &SessionId,
        epoch: Option<u64>,
        to: Option<NodeId>,
    ) -> Result<MoveOutcome, ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        for _ in 0..MOVE_ATTEMPTS {
            let before = self.session_here(id)?.record;
            let from_epoch = epoch.unwrap_or(before.epoch);
            match self.propose_move(caller, id, from_epoch, to).await? {
                Ok(record) => {
                    return Ok(MoveOutcome {
                        moved: record.epoch > from_epoch,
                        session: self.session_here(id)?,
                        from: NodeId(before.owner_node),
                    });
                }
                // Another command has moved the session in the meantime: try again.
                Err(rejection)
                    if epoch.is_none() && rejection.code() == RejectionCode::StaleEpoch => {}
                // If the caller has chosen a node, the refusal is about the chosen node. Otherwise the refusal means
                // that no node is up.
                Err(rejection) if rejection.code() == RejectionCode::NoNode && to.is_some() => {
                    let node = rejection.subject;
                    let message = format!("node {node} is not UP: it cannot take sessions");
                    let error = ServiceError::new(ErrorCode::NodeNotUp, message);
                    return Err(error.with("node_id", node));
                }
                Err(rejection) => return Err(refused(&rejection)),
            }
        }
        let message = format!("session `{id}` keeps moving to other nodes");
        Err(ServiceError::new(ErrorCode::StaleEpoch, message))
    }

    async fn propose_move(
        &self,
        caller: &Caller,
        id: &SessionId,
        epoch: u64,
        to: Option<NodeId>,
    ) -> Result<Result<SessionRecord, Rejection>, ServiceError> {
        let request = MoveSession {
            session_id: id.to_string(),
            epoch,
            to_node: to.map_or(0, |node| node.0),
            unreachable: self.core.unreachable(),
            not_stored: 0,
        };
        let request = command::Kind::MoveSession(request);
        match self.core.try_propose(caller, request).await? {
            Ok(applied::Result::Session(record)) => Ok(Ok(record)),
            Ok(_) => Err(ServiceError::internal(
                "the session was moved, but the registry returned no result",
            )),
            Err(rejection) => Ok(Err(rejection)),
        }
    }

    /// Moves sessions from the nodes with the most sessions to those with the fewest, until no two nodes differ by
    /// more than one session. Moves at most `limit` sessions, and returns these moves.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn rebalance_sessions(
        &self,
        caller: &Caller,
        limit: usize,
    ) -> Result<Vec<SessionMove>, ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        let mut moves = Vec::new();
        // Sessions that the registry refused to move. They stay where they are.
        let mut left_out = Vec::new();
        while moves.len() < limit && left_out.len() <= limit {
            let unreachable = self.core.unreachable();
            let next = self
                .core
                .view(|registry| next_move(registry, &unreachable, &left_out));
            let Some(next) = next else { break };
            let moved = self.propose_move(caller, &next.id, next.epoch, Some(next.to));
            match moved.await? {
                Ok(record) => moves.push(SessionMove {
                    session_id: next.id.to_string(),
                    from_node: next.from.0,
                    to_node: record.owner_node,
                    epoch: record.epoch,
                }),
                Err(_) => left_out.push(next.id),
            }
        }
        Ok(moves)
    }
}

/// A move that makes the nodes' numbers of sessions more equal.
struct PlannedMove {
    id: SessionId,
    epoch: u64,
    from: NodeId,
    to: NodeId,
}

/// Chooses the next session to move; `None` if no move helps. Prefers the pair of nodes with the largest difference,
/// then the smallest ids. Skips sessions in `left_out`, and those whose Spark server the new node cannot reach.
fn next_move(
    registry: &Registry,
    unreachable: &[Unreachable],
    left_out: &[SessionId],
) -> Option<PlannedMove> {
    let up = registry.up_nodes().map(|node| NodeId(node.node_id));
    let load: BTreeMap<NodeId, usize> = up.map(|id| (id, registry.session_load(id))).collect();
    let mut pairs: Vec<(NodeId, NodeId)> = Vec::new();
    for (from, max) in &load {
        let fewer = load.iter().filter(|(_, fewest)| **fewest + 1 < *max);
        pairs.extend(fewer.map(|(to, _)| (*from, *to)));
    }
    let gain = |(from, to): &(NodeId, NodeId)| load[from] - load[to];
    pairs.sort_by_key(|pair| (Reverse(gain(pair)), *pair));
    pairs.into_iter().find_map(|(from, to)| {
        let reaches = |session: &SessionRecord| {
            let mut pairs = unreachable.iter();
            !pairs.any(|pair| pair.node_id == to.0 && pair.server == session.server)
        };
        let mut sessions = registry.sessions_owned_by(from).filter(|s| reaches(s));
        sessions.find_map(|session| {
            let id: SessionId = session.session_id.parse().ok()?;
            let epoch = session.epoch;
            (!left_out.contains(&id)).then_some(PlannedMove {
                id,
                epoch,
                from,
                to,
            })
        })
    })
}
