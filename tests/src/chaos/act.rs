//! The actions of an injection, chosen before the injection begins. PURE.
//!
//! **Invariant:** the seed and the state of the cluster determine every action.

use crate::rng::Rng;

/// One action on the cluster. Numbers of type `u64` without a comment are node ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    /// `kill -9` of watchdog and coordinator.
    Kill(Vec<u64>),
    /// `kill -9` of the coordinator only. Its watchdog reports the crash and restarts it.
    Crash(u64),
    /// Restarts the node with each of these values of `FAILPOINTS`, and lets it crash. Then kills it this many ms after its start.
    FailPoints(u64, Vec<String>, u64),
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
    pub(super) fn owner(&self, rng: &mut Rng) -> u64 {
        let owner = rng.one_of(&self.owners).copied();
        owner.or_else(|| self.follower(rng)).unwrap_or(self.leader)
    }

    /// Draws a follower.
    pub(super) fn follower(&self, rng: &mut Rng) -> Option<u64> {
        let followers: Vec<u64> = self.without(&[self.leader]);
        rng.one_of(&followers).copied()
    }

    /// Draws any node.
    pub(super) fn any(&self, rng: &mut Rng) -> u64 {
        rng.one_of(&self.nodes).copied().unwrap_or(self.leader)
    }

    /// Draws a majority of the nodes, with or without the leader.
    pub(super) fn majority(&self, rng: &mut Rng) -> Vec<u64> {
        let mut nodes = self.nodes.clone();
        rng.shuffle(&mut nodes);
        nodes.truncate(self.nodes.len() / 2 + 1);
        nodes
    }

    /// All nodes except `excluded`.
    pub(super) fn without(&self, excluded: &[u64]) -> Vec<u64> {
        let others = self.nodes.iter().copied();
        others.filter(|id| !excluded.contains(id)).collect()
    }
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
            | Self::FailPoints(node, ..)
            | Self::Clock(node, _)
            | Self::Fill(node)
            | Self::SlowSync(node, _)
            | Self::FailSync(node)
            | Self::Replace(node) => vec![*node],
            Self::ForgeReports(_) | Self::Spark | Self::MoveSessions(_) => Vec::new(),
        }
    }
}
