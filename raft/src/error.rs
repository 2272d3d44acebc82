//! The errors of this crate, one type for each operation.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use libra_proto::types::NodeId;
use thiserror::Error;

const REJOIN: &str = "stop the node, move its data directory aside, and start the node with an empty \
    directory. It then rejoins its cluster as a new learner (non-voting member). A single-node cluster \
    must be restored from a backup";

/// Why a node cannot start.
#[derive(Debug, Error)]
pub enum StartError {
    /// An option has a value that is not allowed.
    #[error("option `{field}` is `{value}`, allowed: {allowed}")]
    Option {
        field: &'static str,
        value: String,
        allowed: &'static str,
    },
    /// A file or directory could not be read or written.
    #[error("{action} {path}")]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// Another process uses the data directory.
    #[error(
        "data directory {path} is in use by {holder}: stop that process, or set another \
         libra.node.data-dir"
    )]
    InUse {
        path: PathBuf,
        /// The process that holds the lock, according to the lock file.
        holder: String,
    },
    /// The data directory belongs to another cluster.
    #[error(
        "data directory {path} belongs to cluster `{found}`, expected `{expected}`: correct the \
         cluster's name or the data directory"
    )]
    OtherCluster {
        path: PathBuf,
        found: String,
        /// The cluster in this node's configuration.
        expected: String,
    },
    /// The data directory belongs to another node.
    #[error(
        "data directory {path} belongs to node {found}, expected node {expected}: correct the \
         node's id or the data directory"
    )]
    OtherNode {
        path: PathBuf,
        found: NodeId,
        expected: NodeId,
    },
    /// The data directory has a format that this build no longer reads.
    #[error(
        "{path} has on-disk format {found} of an earlier Libra, and this version reads only format \
         {supported}: start the Libra that wrote it, or use an empty data directory"
    )]
    OlderFormat {
        path: PathBuf,
        found: u32,
        supported: u32,
    },
    /// A file was written by a newer Libra.
    #[error(
        "{path} has on-disk format {found}, expected at most {supported}: start the newer Libra \
         that wrote it"
    )]
    NewerFormat {
        path: PathBuf,
        found: u32,
        supported: u32,
    },
    /// The marker file or the version file of the data directory is missing or damaged. Without them, the node cannot
    /// check whether its data is complete.
    #[error("{path} is {found}, expected {expected}: {REJOIN}")]
    Guard {
        path: PathBuf,
        found: String,
        expected: &'static str,
    },
    /// The log store was emptied, so the node no longer knows which votes it has given.
    #[error(
        "log store {path} is empty, but its marker file expects the log of node {node} (at least \
         {floor} entries): {REJOIN}"
    )]
    Emptied {
        path: PathBuf,
        node: NodeId,
        /// According to the marker, the store had at least this many log entries on disk.
        floor: u64,
    },
    /// The log store lacks a vote or log entries that it once had, according to the marker file.
    #[error("log store {path} has {found}, but its marker file expects {expected}: {REJOIN}")]
    Older {
        path: PathBuf,
        found: String,
        /// What the log store must contain at least, according to the marker.
        expected: String,
    },
    /// The log store cannot be opened, or is inconsistent.
    #[error("log store {path} is damaged: found {found}, expected a complete log: {REJOIN}")]
    Damaged { path: PathBuf, found: String },
    /// The newest snapshot cannot be used. An older snapshot does not help, because the log entries after it were
    /// deleted.
    #[error("snapshots in {path}: found {found}, expected {expected}: {REJOIN}")]
    Snapshot {
        path: PathBuf,
        found: String,
        expected: String,
    },
    /// The node is missing in its own list of peers.
    #[error(
        "node {node} is not in libra.cluster.peers {peers:?}: add this node to the list, or correct its id"
    )]
    NotAmongPeers { node: NodeId, peers: Vec<NodeId> },
    /// The node's advertised address differs from the one in its list of peers.
    #[error(
        "node {node} advertises `{advertised}`, but its entry in libra.cluster.peers is `{configured}`: \
         make them the same"
    )]
    OtherAddress {
        node: NodeId,
        advertised: String,
        configured: String,
    },
    /// Two nodes have the same address.
    #[error("nodes {first} and {second} have the same address `{address}` in libra.cluster.peers")]
    AddressClash {
        address: String,
        first: NodeId,
        second: NodeId,
    },
    #[error("start raft on {path}: {reason}")]
    Raft { path: PathBuf, reason: String },
}

impl StartError {
    pub(crate) fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        Self::Io {
            action,
            path: path.to_owned(),
            source,
        }
    }
}

/// A failure after which the process must end, because retrying could lose data.
#[derive(Debug, Error)]
pub enum FatalError {
    /// An fsync has failed, so data may not be on disk. A second fsync could succeed without writing the data, because
    /// the kernel may have dropped the pages.
    #[error("cannot sync the registry's log")]
    Sync { source: io::Error },
    /// The marker file beside the log store could not be written.
    #[error("cannot write the marker file")]
    Marker { source: io::Error },
    /// A thread of the store panicked. Callers that wait for this thread would never get an answer.
    #[error("panic in thread {thread}")]
    Panic { thread: &'static str },
    /// A task panicked that runs as long as the node.
    #[error("panic in task {task}")]
    TaskPanic { task: &'static str },
    /// Raft has stopped on its own.
    #[error("raft has stopped: {reason}")]
    Raft { reason: String },
}

/// Whether a failed command may have taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The command was not applied. Another attempt would be refused too.
    Rejected,
    /// The command was not applied. It can be proposed again, perhaps to another node.
    Retryable,
    /// The command may have been applied, or may still be applied. Read the registry before you try again.
    Unknown,
}

/// Why a proposed command failed, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// Another node leads, or no leader is known. Nothing was appended to the log.
    #[error("this node does not lead, {}", leader_text(*.leader))]
    NotLeader { leader: Option<NodeId> },
    /// The command may have been appended to the log. Its outcome is unknown.
    #[error("outcome of the proposal is unknown: {reason}")]
    Unknown { reason: String },
    /// The node is stopping or has stopped. Nothing was appended to the log.
    #[error("the registry is stopped")]
    Stopped,
    /// The command is too large. Nothing was appended to the log.
    #[error("the command has {bytes} bytes, at most {limit} are allowed")]
    TooLarge { bytes: usize, limit: usize },
    /// The disk is full. Nothing was appended to the log.
    #[error("the disk of {path} has {free_bytes} bytes free, but needs {needed_bytes}")]
    DiskFull {
        path: PathBuf,
        free_bytes: u64,
        needed_bytes: u64,
    },
}

impl ProposeError {
    pub(crate) fn unknown(reason: impl ToString) -> Self {
        Self::Unknown {
            reason: reason.to_string(),
        }
    }

    /// Whether the command may have been applied.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::TooLarge { .. } => Outcome::Rejected,
            Self::NotLeader { .. } | Self::Stopped | Self::DiskFull { .. } => Outcome::Retryable,
            Self::Unknown { .. } => Outcome::Unknown,
        }
    }
}

/// Why a linearizable read was not possible.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ReadError {
    /// No quorum confirmed the leader in time, or this node did not apply the log far enough in time.
    #[error("read index not reached within {limit:?}")]
    TimedOut { limit: Duration },
    #[error("the registry is stopped")]
    Stopped,
}

/// Why a requested snapshot was not written.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SnapshotError {
    /// The snapshot was not written in time. It may still be written later.
    #[error("no snapshot within {limit:?}")]
    TimedOut { limit: Duration },
    #[error("the registry is stopped")]
    Stopped,
}

/// Why a membership change failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ChangeError {
    /// The change is not possible.
    #[error("membership not changed: {reason}")]
    Refused { reason: String },
    /// The change did not finish in time. It may still take effect, and repeating it is harmless.
    #[error("membership not changed within {limit:?}: {reason}")]
    TimedOut { limit: Duration, reason: String },
    #[error("the registry is stopped")]
    Stopped,
}

/// Why a node is not a member of its Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FormError {
    /// The node cannot become a member with its configuration. The process should end and report the reason.
    #[error("not admitted to cluster `{cluster}`: {reason}")]
    Refused { cluster: String, reason: String },
    /// The node has not become a member in time.
    #[error("this node did not join the cluster within {limit:?}: {reason}")]
    TimedOut { limit: Duration, reason: String },
    /// The group has removed the node.
    #[error("node {node} has been removed from its cluster")]
    Removed { node: NodeId },
    #[error("the registry is stopped")]
    Stopped,
}

fn leader_text(leader: Option<NodeId>) -> String {
    leader.map_or_else(
        || "and no leader is known".to_owned(),
        |id| format!("node {id} does"),
    )
}
