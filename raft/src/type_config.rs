//! openraft's types, with the type parameters of this crate. Other files use these aliases.
//!
//! A leader id is `(term, node)`, and each term has at most one leader, as in the Raft paper. This is necessary
//! because commands from a leader contain only its term.

use std::fmt;
use std::sync::Arc;

use libra_proto::registry::{Applied, Command};
use openraft::impls::leader_id_std::LeaderId as StdLeaderId;
use openraft::vote::RaftLeaderId;

openraft::declare_raft_types!(
    /// The types of the registry's Raft group.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Vec<Applied>,
        NodeId = u64,
        Node = Peer,
        Term = u64,
        LeaderId = StdLeaderId<u64, u64>,
);

pub(crate) type LeaderId = StdLeaderId<u64, u64>;
pub(crate) type CommittedLeaderId = openraft::alias::CommittedLeaderIdOf<TypeConfig>;
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type EntryResponder = openraft::storage::EntryResponder<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, Peer>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type LogState = openraft::LogState<TypeConfig>;
pub(crate) type IoFlushed = openraft::storage::IOFlushed<TypeConfig>;
pub(crate) type RaftMetrics = openraft::RaftMetrics<TypeConfig>;
pub(crate) type MetricsReceiver = openraft::alias::WatchReceiverOf<TypeConfig, RaftMetrics>;
pub(crate) type AppendRequest = openraft::raft::AppendEntriesRequest<TypeConfig>;
pub(crate) type AppendResult = openraft::raft::AppendResult<TypeConfig>;
pub(crate) type VoteRequest = openraft::raft::VoteRequest<TypeConfig>;
pub(crate) type VoteResponse = openraft::raft::VoteResponse<TypeConfig>;
pub(crate) type SnapshotResponse = openraft::raft::SnapshotResponse<TypeConfig>;
pub(crate) type TransferLeaderRequest = openraft::raft::TransferLeaderRequest<TypeConfig>;
pub(crate) type TransferLeaderResponse = openraft::raft::TransferLeaderResponse<TypeConfig>;
pub(crate) type RpcError = openraft::errors::RPCError<TypeConfig>;
pub(crate) type StreamingError = openraft::errors::StreamingError<TypeConfig>;
pub(crate) type Unreachable = openraft::errors::Unreachable<TypeConfig>;
pub(crate) type NetworkError = openraft::errors::NetworkError<TypeConfig>;
pub(crate) type Timeout = openraft::errors::Timeout<TypeConfig>;
pub(crate) type ChangeMembers = openraft::ChangeMembers<u64, Peer>;
pub(crate) type Fatal = openraft::errors::Fatal<TypeConfig>;
pub(crate) type ClientWriteError = openraft::errors::ClientWriteError<TypeConfig>;

/// A member of the Raft group.
pub(crate) use libra_proto::raft::Member as Peer;

/// The commands of a log entry, one or more. Clones are cheap.
#[derive(Clone, PartialEq)]
pub(crate) struct Proposal(pub(crate) Arc<[Arc<Command>]>);

impl From<Command> for Proposal {
    fn from(command: Command) -> Self {
        Self(Arc::new([Arc::new(command)]))
    }
}

impl fmt::Display for Proposal {
    /// Shows only the number of commands, because SQL text must not be in logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} commands", self.0.len())
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}

pub(crate) fn vote(term: u64, node_id: u64, committed: bool) -> Vote {
    Vote {
        leader_id: LeaderId::new(term, node_id),
        committed,
    }
}
