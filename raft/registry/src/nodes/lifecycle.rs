//! Registers and removes nodes, and records when they are down or draining. Their sessions move accordingly.

use libra_proto::events::{self, FailedOver, NodeRegistered, NodeRemoved, NodeStateChanged, event};
use libra_proto::registry::{
    DrainNode, NodeDown, NodeRecord, NodeState, RegisterNode, Rejection, RejectionCode, RemoveNode,
};
use libra_proto::types::NodeId;

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::{over_limit, reject};

impl Step<'_> {
    /// Registers a node with its addresses. A node that was DOWN becomes UP. The node keeps only the sessions that have
    /// not moved to other nodes.
    pub(crate) fn register_node(&mut self, command: &RegisterNode) -> Outcome {
        let reported = command.node.clone().ok_or_else(|| malformed("node"))?;
        if reported.node_id == 0 {
            return Err(malformed("node_id"));
        }
        let level = self.registry.feature_level();
        if reported.feature_level < level {
            let node = reported.node_id.to_string();
            return Err(over_limit(RejectionCode::FeatureLevel, node, level.into()));
        }
        let known = self.registry.records.nodes.get(&reported.node_id);
        let mut node = next_record(known, reported, self.now);
        if known == Some(&node) {
            return Ok(done(false));
        }
        let before = known.map(NodeRecord::state);
        let has_new_boot = known.is_some_and(|known| known.boot_id != node.boot_id);
        node.registered_at_ms = self.now;
        self.emit(event::Kind::NodeRegistered(NodeRegistered {
            node_id: node.node_id,
            boot_id: node.boot_id.clone(),
            http: node.http.clone(),
            grpc: node.grpc.clone(),
            version: node.version.clone(),
        }));
        if let Some(before) = before {
            self.emit_node_state(node.node_id, before, node.state());
        }
        let node_id = node.node_id;
        let ranger = self.registry.ranger().cloned();
        self.put_node(node);
        self.follow_ranger_source(ranger);
        self.ensure_registry_id();
        if has_new_boot {
            self.disconnect_clients(node_id);
            self.start_new_epochs(node_id);
        }
        self.reassign_sessions(&[]);
        Ok(done(true))
    }

    /// Records that the node's lease has expired. The node's sessions move to other nodes.
    pub(crate) fn node_down(&mut self, command: &NodeDown) -> Outcome {
        let node = self.node_at(command.node_id, &command.boot_id)?;
        let changed = self.set_node_state(&node, NodeState::Down);
        self.disconnect_clients(node.node_id);
        let at = self.events.len();
        let sessions_moved = self.reassign_sessions(&command.unreachable);
        if changed || sessions_moved > 0 {
            let left = self.registry.session_load(NodeId(command.node_id));
            let failed_over = FailedOver {
                node_id: command.node_id,
                sessions_moved,
                sessions_left: left as u64,
            };
            // The event about the failed node comes before the events about the node's sessions.
            self.events.insert(at, event::Kind::FailedOver(failed_over));
        }
        Ok(done(changed))
    }

    /// Starts or ends draining a node. A draining node gets no new sessions, and its sessions move to other nodes. A
    /// node that is DOWN stays DOWN until it registers again.
    pub(crate) fn drain_node(&mut self, command: &DrainNode) -> Outcome {
        let any_boot = command.boot_id.is_empty();
        let node = if any_boot {
            self.node(command.node_id)?.clone()
        } else {
            self.node_at(command.node_id, &command.boot_id)?
        };
        let next = match (node.state(), command.draining) {
            (NodeState::Down, _) => NodeState::Down,
            (NodeState::Unspecified | NodeState::Up | NodeState::Draining, true) => {
                NodeState::Draining
            }
            (NodeState::Unspecified | NodeState::Up | NodeState::Draining, false) => NodeState::Up,
        };
        let changed = self.set_node_state(&node, next);
        self.reassign_sessions(&command.unreachable);
        Ok(done(changed))
    }

    /// Removes the record of a node. Results may still name this node as one that has a replica. `results/repair` makes
    /// new replicas on other nodes.
    pub(crate) fn remove_node(&mut self, command: &RemoveNode) -> Outcome {
        let node_id = command.node_id;
        let ranger = self.registry.ranger().cloned();
        let nodes = &mut self.registry.records.nodes;
        let changed = nodes.remove(&node_id).is_some();
        if changed {
            self.settings_changed();
            self.disconnect_clients(node_id);
            self.emit(event::Kind::NodeRemoved(NodeRemoved { node_id }));
            self.follow_ranger_source(ranger);
            self.reassign_sessions(&[]);
        }
        Ok(done(changed))
    }

    pub(crate) fn node(&self, id: u64) -> Result<&NodeRecord, Rejection> {
        let found = self.registry.records.nodes.get(&id);
        found.ok_or_else(|| reject(RejectionCode::UnknownNode, id.to_string()))
    }

    /// Returns the id of the node if the node can get sessions, else refuses the command.
    pub(crate) fn up_node(&self, id: u64) -> Result<u64, Rejection> {
        if self.node(id)?.state().is_up() {
            Ok(id)
        } else {
            Err(reject(RejectionCode::NoNode, id.to_string()))
        }
    }

    /// Returns the node if its process still has this boot id. Otherwise, refuses the command, because the command is
    /// about an earlier process of the node.
    fn node_at(&self, id: u64, boot_id: &str) -> Result<NodeRecord, Rejection> {
        let node = self.node(id)?;
        if node.boot_id == boot_id {
            Ok(node.clone())
        } else {
            Err(reject(RejectionCode::StaleBoot, id.to_string()))
        }
    }

    fn set_node_state(&mut self, node: &NodeRecord, state: NodeState) -> bool {
        let same = node.state() == state || (node.state().is_up() && state.is_up());
        if !same {
            self.emit_node_state(node.node_id, node.state(), state);
            self.put_node(NodeRecord {
                state: state.into(),
                state_since_ms: self.now,
                ..node.clone()
            });
        }
        !same
    }

    fn emit_node_state(&mut self, node_id: u64, before: NodeState, after: NodeState) {
        let (before, after) = (event_state(before), event_state(after));
        if before != after {
            self.emit(event::Kind::NodeStateChanged(NodeStateChanged {
                node_id,
                before: before.into(),
                after: after.into(),
            }));
        }
    }

    fn put_node(&mut self, node: NodeRecord) {
        self.registry.records.nodes.insert(node.node_id, node);
        self.settings_changed();
    }
}

/// The state of a node as events show it.
fn event_state(state: NodeState) -> events::NodeState {
    match state {
        NodeState::Unspecified | NodeState::Up => events::NodeState::Up,
        NodeState::Down => events::NodeState::Down,
        NodeState::Draining => events::NodeState::Draining,
    }
}

/// The new record of a node that registers. The node is UP, unless the same process is draining.
fn next_record(known: Option<&NodeRecord>, reported: NodeRecord, now: u64) -> NodeRecord {
    let same = known.filter(|known| known.boot_id == reported.boot_id);
    let state = match same.map(NodeRecord::state) {
        Some(NodeState::Draining) => NodeState::Draining,
        Some(NodeState::Unspecified | NodeState::Up | NodeState::Down) | None => NodeState::Up,
    };
    let since = same.filter(|known| known.state() == state);
    NodeRecord {
        registered_at_ms: known.map_or(now, |known| known.registered_at_ms),
        state: state.into(),
        state_since_ms: since.map_or(now, |known| known.state_since_ms),
        ..reported
    }
}
