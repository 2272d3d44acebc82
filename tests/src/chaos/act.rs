//! The actions of an injection, chosen before the injection begins. PURE.
//!
//! **Invariant:** the seed and the state of the cluster determine every action.

use std::fmt;

use crate::dice::Dice;

/// One action on the cluster. Numbers of type `u64` without a comment are node ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    /// `kill -9` of watchdog and coordinator.
    Kill(Vec<u64>),
    /// `kill -9` of the coordinator only. Its watchdog reports the crash and restarts it.
    Crash(u64),
    /// Sends forged crash reports about all other nodes to each node, this many times.
    ForgeReports(usize),
    /// SIGSTOP: node, duration in ms.
    Stop(u64, u64),
    /// SIGTERM and restart, one node after another.
    Roll(Vec<u64>),
    /// A network fault.
    Network(NetworkFault),
    /// Sets a node's wall clock forward (or back, if negative) by this many seconds.
    Clock(u64, i64),
    /// Fills the node's disk.
    Fill(u64),
    /// Every fsync of the node takes this many ms.
    SlowSync(u64, u64),
    /// One fsync of the node fails.
    FailSync(u64),
    /// Power cut: data that was not synced is lost.
    PowerCut(Vec<u64>),
    /// Power cut of these nodes. Afterwards the data of the second node id is deleted.
    Lose(Vec<u64>, u64),
    /// Kills Spark's driver.
    Spark,
    /// Adds a new node and removes this one.
    Replace(u64),
    /// Moves this many sessions, each to the node after its owner.
    MoveSessions(usize),
}

/// A network fault of one node, or between two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NetworkFault {
    /// No packets in or out.
    Isolated(u64),
    /// No incoming packets.
    Deaf(u64),
    /// No outgoing packets.
    Mute(u64),
    /// The two nodes cannot reach each other.
    Apart(u64, u64),
    /// The node cannot reach the other nodes. Spark and clients are reachable.
    FromNodes(u64),
    /// The node cannot reach Spark.
    FromSpark(u64),
    /// Incoming packets are delayed: node, delay in ms, jitter in ms.
    Late(u64, u64, u64),
    /// This percentage of incoming packets is lost.
    Lossy(u64, u8),
    /// Outgoing bandwidth is limited to this many kbit/s.
    Slow(u64, u64),
}

/// Roles of the nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Roles {
    pub(super) nodes: Vec<u64>,
    pub(super) leader: u64,
    /// Followers that own probed sessions.
    pub(super) owners: Vec<u64>,
}

impl Roles {
    /// Draws a follower that owns sessions. Falls back to any follower, then to the leader.
    pub(super) fn owner(&self, dice: &mut Dice) -> u64 {
        let owner = pick(&self.owners, dice);
        owner.or_else(|| self.follower(dice)).unwrap_or(self.leader)
    }

    /// Draws a follower.
    pub(super) fn follower(&self, dice: &mut Dice) -> Option<u64> {
        let followers: Vec<u64> = self.without(&[self.leader]);
        pick(&followers, dice)
    }

    /// Draws any node.
    pub(super) fn any(&self, dice: &mut Dice) -> u64 {
        pick(&self.nodes, dice).unwrap_or(self.leader)
    }

    /// Draws a majority of the nodes, with or without the leader.
    pub(super) fn majority(&self, dice: &mut Dice) -> Vec<u64> {
        let mut nodes = self.nodes.clone();
        dice.shuffle(&mut nodes);
        nodes.truncate(self.nodes.len() / 2 + 1);
        nodes
    }

    /// All nodes except `excluded`.
    pub(super) fn without(&self, excluded: &[u64]) -> Vec<u64> {
        let others = self.nodes.iter().copied();
        others.filter(|id| !excluded.contains(id)).collect()
    }
}

fn pick(nodes: &[u64], dice: &mut Dice) -> Option<u64> {
    let at = usize::try_from(dice.below(nodes.len() as u64)).ok()?;
    nodes.get(at).copied()
}

impl Action {
    /// Nodes that the action affects.
    pub(super) fn victims(&self) -> Vec<u64> {
        match self {
            Self::Kill(nodes)
            | Self::Roll(nodes)
            | Self::PowerCut(nodes)
            | Self::Lose(nodes, _) => nodes.clone(),
            Self::Network(NetworkFault::Apart(one, other)) => vec![*one, *other],
            Self::Stop(node, _)
            | Self::Network(
                NetworkFault::Isolated(node)
                | NetworkFault::Deaf(node)
                | NetworkFault::Mute(node)
                | NetworkFault::FromNodes(node)
                | NetworkFault::FromSpark(node)
                | NetworkFault::Late(node, ..)
                | NetworkFault::Lossy(node, _)
                | NetworkFault::Slow(node, _),
            )
            | Self::Crash(node)
            | Self::Clock(node, _)
            | Self::Fill(node)
            | Self::SlowSync(node, _)
            | Self::FailSync(node)
            | Self::Replace(node) => vec![*node],
            Self::ForgeReports(_) | Self::Spark | Self::MoveSessions(_) => Vec::new(),
        }
    }

    /// The node that the action cuts off from all other nodes, but not from clients.
    pub(super) fn cut_from_nodes(&self) -> Option<u64> {
        match self {
            Self::Network(NetworkFault::FromNodes(node)) => Some(*node),
            Self::Kill(_)
            | Self::Crash(_)
            | Self::ForgeReports(_)
            | Self::Stop(..)
            | Self::Roll(_)
            | Self::Network(_)
            | Self::Clock(..)
            | Self::Fill(_)
            | Self::SlowSync(..)
            | Self::FailSync(_)
            | Self::PowerCut(_)
            | Self::Lose(..)
            | Self::Spark
            | Self::Replace(_)
            | Self::MoveSessions(_) => None,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill(nodes) => write!(f, "kill -9 {nodes:?}"),
            Self::Crash(node) => write!(f, "crash of {node}"),
            Self::ForgeReports(times) => write!(f, "{times} times forged reports of crashes"),
            Self::Stop(node, millis) => write!(f, "stop {node} for {millis} ms"),
            Self::Roll(nodes) => write!(f, "restart {nodes:?} in turn"),
            Self::Network(fault) => fault.fmt(f),
            Self::Clock(node, seconds) => write!(f, "clock of {node} {seconds:+} s"),
            Self::Fill(node) => write!(f, "disk of {node} full"),
            Self::SlowSync(node, millis) => write!(f, "fsync of {node} takes {millis} ms"),
            Self::FailSync(node) => write!(f, "fsync of {node} fails"),
            Self::PowerCut(nodes) => write!(f, "power cut of {nodes:?}"),
            Self::Lose(nodes, lost) => {
                write!(f, "power cut of {nodes:?}, the disk of {lost} gone")
            }
            Self::Spark => f.write_str("Spark's driver dies"),
            Self::Replace(node) => write!(f, "a new node for {node}"),
            Self::MoveSessions(moves) => write!(f, "{moves} moves of sessions"),
        }
    }
}

impl fmt::Display for NetworkFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Isolated(node) => write!(f, "black hole around {node}"),
            Self::Deaf(node) => write!(f, "{node} hears nothing"),
            Self::Mute(node) => write!(f, "{node} is not heard"),
            Self::Apart(one, other) => write!(f, "nothing between {one} and {other}"),
            Self::FromNodes(node) => write!(f, "{node} cut off from the nodes, not from Spark"),
            Self::FromSpark(node) => write!(f, "{node} cut off from Spark"),
            Self::Late(node, millis, jitter) => {
                write!(f, "packets to {node} late by {millis}±{jitter} ms")
            }
            Self::Lossy(node, share) => write!(f, "{share} % of the packets to {node} lost"),
            Self::Slow(node, kbit) => write!(f, "{node} sends {kbit} kbit/s"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn victims_are_drawn_from_the_roles() {
        let roles = Roles {
            nodes: vec![1, 2, 3],
            leader: 2,
            owners: vec![3],
        };
        let mut dice = Dice::new(1, 1);
        for _ in 0..20 {
            assert_eq!(roles.owner(&mut dice), 3);
            assert_ne!(roles.follower(&mut dice), Some(2));
            assert_eq!(roles.majority(&mut dice).len(), 2);
        }
        let alone = Roles {
            nodes: vec![2],
            leader: 2,
            owners: vec![],
        };
        assert_eq!(alone.owner(&mut dice), 2);
        assert_eq!(roles.without(&[1]), [2, 3]);
    }

    #[test]
    fn what_is_done_names_its_victims() {
        let action = Action::Network(NetworkFault::Apart(1, 3));
        assert_eq!(action.victims(), [1, 3]);
        assert_eq!(action.to_string(), "nothing between 1 and 3");
        assert_eq!(Action::Clock(2, -600).to_string(), "clock of 2 -600 s");
    }
}
