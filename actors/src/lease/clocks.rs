//! The leases of all nodes, as the leader tracks them. Decides which nodes are down.
//!
//! PURE: no runtime and no clock. Times are arguments: readings of the leader's monotonic clock.
//!
//! **Invariant:** after the last renewal that it has accepted, the leader waits at least the lease length plus the
//! margin before it declares a node down. By then, the lease has also expired on the node's own clock. Once a node is
//! declared down, no renewal with the same boot id is accepted. A leader that was paused declares no node down because
//! of the pause. Repeated pauses delay the decision about a dead node, but never prevent it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libra_proto::safety::{self, Safety};
use libra_proto::types::NodeId;
use thiserror::Error;

/// Timing of the leader's checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseTiming {
    pub lease: Duration,
    /// How much longer than the lease length the leader waits for a renewal, because clocks run at different
    /// rates.
    pub margin: Duration,
    /// Interval between two calls of [`Clocks::tick`].
    pub tick: Duration,
    /// If a call of [`Clocks::tick`] is late by more than this, the leader counts as paused.
    pub late: Duration,
}

/// A node that may own sessions, according to the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub node_id: NodeId,
    /// Id of the node's process that registered last. Each start of a node creates a new id.
    pub boot_id: String,
}

/// A request to renew a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renewal {
    pub node_id: NodeId,
    /// Id of the process that sends the request.
    pub boot_id: String,
    /// Names of the Spark servers that the node cannot reach.
    pub unreachable: BTreeSet<String>,
}

/// Why a renewal was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Refusal {
    /// No failure detector runs on this node: another node leads, or this node has only just become the leader.
    #[error("this node does not lead the cluster")]
    NotLeading,
    /// The registry does not contain the node, considers it down, or has another boot id for it.
    #[error("the cluster considers this node down, or has not registered it since its last start")]
    NotRegistered,
    /// The lease has expired, and the node is being declared down.
    #[error("the node's lease has expired")]
    Expired,
}

/// A node that the leader must declare down in the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DownNode {
    pub node_id: NodeId,
    /// Id of the process whose lease has expired.
    pub boot_id: String,
    /// Which nodes cannot reach which Spark servers: pairs of node and server.
    pub unreachable: Vec<(NodeId, String)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// The node renews its lease.
    Up,
    /// Half of the lease has passed without a renewal.
    Suspect,
    /// The lease has expired.
    Down,
}

/// State of a node's lease at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeLiveness {
    pub node_id: NodeId,
    /// Id of the node's process.
    pub boot_id: String,
    /// Time since the node's last renewal, or since the leader gave the node a new full lease.
    pub since_renewal: Duration,
    pub state: Liveness,
    pub unreachable: BTreeSet<String>,
}

#[derive(Debug, Clone)]
struct NodeClock {
    boot_id: String,
    last_renewal: Duration,
    /// Whether a pause of the leader has given the node a full lease since its last renewal.
    is_excused: bool,
    unreachable: BTreeSet<String>,
    /// Whether the node's process has ended or has given up its sessions.
    ended: bool,
    /// Whether the leader has decided that the node is down. The registry may already have this decision.
    decided: bool,
}

/// The lease clocks of all nodes in one term.
#[derive(Debug, Clone)]
pub struct Clocks {
    timing: LeaseTiming,
    nodes: BTreeMap<NodeId, NodeClock>,
    last_tick: Duration,
}

impl Clocks {
    /// Clocks of a leader whose term begins `now`. The leader treats no node as lost before a full lease has
    /// passed, whatever earlier leaders knew. The only exception: nodes for which [`Clocks::was_silent`] is
    /// called.
    pub fn new(timing: LeaseTiming, now: Duration) -> Self {
        Self {
            timing,
            nodes: BTreeMap::new(),
            last_tick: now,
        }
    }

    /// Updates the clocks with `members`, the nodes that the registry has now. If a node has a new boot id, it
    /// has restarted. Its old process has ended, so the node gets a new full lease.
    pub fn admit(&mut self, members: &[Member], now: Duration) {
        let is_member = |id: &NodeId, seen: &NodeClock| {
            members
                .iter()
                .any(|m| m.node_id == *id && m.boot_id == seen.boot_id)
        };
        self.nodes.retain(|id, seen| is_member(id, seen));
        for member in members {
            self.nodes
                .entry(member.node_id)
                .or_insert_with(|| NodeClock {
                    boot_id: member.boot_id.clone(),
                    last_renewal: now,
                    is_excused: false,
                    unreachable: BTreeSet::new(),
                    ended: false,
                    decided: false,
                });
        }
    }

    /// Records that the previous leader, `node_id`, had no quorum during the last `time` before `now`. Without a
    /// quorum, the previous leader could not renew its own lease. Call this before any renewal is accepted.
    pub fn was_silent(&mut self, node_id: NodeId, time: Duration, now: Duration) {
        if let Some(seen) = self.nodes.get_mut(&node_id) {
            seen.last_renewal = seen.last_renewal.min(now.saturating_sub(time));
        }
    }

    /// Accepts a renewal that arrived at `received`: the node's lease starts again from this time. Confirm the renewal
    /// to the node only if this returns `Ok`.
    pub fn renewed(&mut self, renewal: Renewal, received: Duration) -> Result<(), Refusal> {
        let seen = self
            .nodes
            .get_mut(&renewal.node_id)
            .filter(|seen| seen.boot_id == renewal.boot_id)
            .ok_or(Refusal::NotRegistered)?;
        if seen.decided || seen.ended {
            return Err(Refusal::Expired);
        }
        if received >= seen.last_renewal {
            seen.last_renewal = received;
            seen.is_excused = false;
            seen.unreachable = renewal.unreachable;
        }
        Ok(())
    }

    /// Records that the node's process with this boot id has ended or has given up its sessions. The node then
    /// counts as down immediately, even if its lease has not expired.
    pub fn ended(&mut self, node_id: NodeId, boot_id: &str) {
        if let Some(seen) = self.nodes.get_mut(&node_id)
            && seen.boot_id == boot_id
        {
            seen.ended = true;
        }
    }

    /// Returns the nodes that are down at `now`. Later calls return the same nodes again, until the registry also marks
    /// them as down or they restart.
    pub fn tick(&mut self, now: Duration) -> Vec<DownNode> {
        self.discount_pause(now);
        self.last_tick = now;
        let limit = self.timing.lease + self.timing.margin;
        for seen in self.nodes.values_mut() {
            seen.decided |= seen.ended || now.saturating_sub(seen.last_renewal) >= limit;
        }
        let unreachable = self.unreachable();
        let decided = self.nodes.iter().filter(|(_, seen)| seen.decided);
        decided
            .map(|(node_id, seen)| DownNode {
                node_id: *node_id,
                boot_id: seen.boot_id.clone(),
                unreachable: unreachable.clone(),
            })
            .collect()
    }

    /// A paused leader confirms no renewal, so its pause does not count as silence. A node that was renewing its lease
    /// gets a full one, but only once: on a busy machine, each tick can be late.
    fn discount_pause(&mut self, now: Duration) {
        let LeaseTiming {
            lease, tick, late, ..
        } = self.timing;
        let pause = now.saturating_sub(self.last_tick + tick + late);
        if pause.is_zero() {
            return;
        }
        for seen in self.nodes.values_mut() {
            let was_renewing = self.last_tick.saturating_sub(seen.last_renewal) < lease / 2;
            if (was_renewing && !seen.is_excused) || safety::is_off(Safety::OneExcuse) {
                seen.last_renewal = now;
                seen.is_excused = true;
            } else {
                seen.last_renewal = (seen.last_renewal + pause).min(now);
            }
        }
    }

    /// Which nodes cannot reach which Spark servers: pairs of node and server.
    pub fn unreachable(&self) -> Vec<(NodeId, String)> {
        let pairs = self.nodes.iter().flat_map(|(id, seen)| {
            let servers = seen.unreachable.iter();
            servers.map(|server| (*id, server.clone()))
        });
        pairs.collect()
    }

    pub fn observe(&self, now: Duration) -> Vec<NodeLiveness> {
        let observed = self.nodes.iter().map(|(node_id, seen)| {
            let since_renewal = now.saturating_sub(seen.last_renewal);
            let state = if seen.decided {
                Liveness::Down
            } else if since_renewal >= self.timing.lease / 2 {
                Liveness::Suspect
            } else {
                Liveness::Up
            };
            NodeLiveness {
                node_id: *node_id,
                boot_id: seen.boot_id.clone(),
                since_renewal,
                state,
                unreachable: seen.unreachable.clone(),
            }
        });
        observed.collect()
    }
}

#[cfg(test)]
#[path = "clocks_tests.rs"]
mod tests;
