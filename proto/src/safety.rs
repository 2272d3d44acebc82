//! Test-only switches. Each switch turns off one safety mechanism of the product. A test turns off a mechanism to
//! prove that the test would notice if this mechanism failed.
//!
//! Production code calls [`is_off`] at the one place that implements a mechanism. Without the feature
//! `safety-switches`, [`is_off`] returns the constant `false`, and the build contains no switches. With the feature,
//! `libra serve` reads the switches once at its start from the environment variable [`VARIABLE`]. Tests can also set
//! them with [`turn_off`].
//!
//! **Invariant:** no release can turn off a safety mechanism: the feature is on only in the build that the tests share
//! with `cargo dev`. A mechanism that is off stays off until the process ends.

#[cfg(feature = "safety-switches")]
mod switches;
#[cfg(all(test, feature = "safety-switches"))]
mod tests;

#[cfg(feature = "safety-switches")]
pub use switches::{
    UnknownSafety, VARIABLE, from_environment, is_off, parse, set_tick_delay, set_wall_clock_back,
    tick_delay, turn_off, wall_clock_is_back_by,
};

/// A safety mechanism that test builds can turn off, to prove that the tests notice when the mechanism fails. Each
/// comment says what the mechanism does, and what happens while it is off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Safety {
    /// Commands of an older epoch, and owners that have lost their session, are refused. Off: they are accepted.
    EpochCheck,
    /// Data is on disk before it is acknowledged. Off: the store acknowledges data before it syncs, so a power
    /// cut loses acknowledged data.
    SyncBeforeAck,
    /// A read waits until the node has applied the log up to the leader's read index. Off: a read returns the node's
    /// own state, however old.
    ReadIndex,
    /// An operation id is committed before the operation is sent to Spark. Off: ExecutePlan uses a new random
    /// id, which no later owner can find.
    OperationIdFirst,
    /// The end of a statement is committed only after the replicas of its result are durable. Off: the commit does not
    /// wait for the replicas.
    ReplicasBeforeEnd,
    /// An owner measures its lease by its monotonic clock. Off: by the wall clock, which may jump.
    MonotonicLease,
    /// A leader renews leases only after a quorum has confirmed that it leads. Off: it renews them at once, even if it
    /// no longer leads.
    QuorumRenewal,
    /// The registry refuses to start more statements than there are slots. Off: the registry starts all of them.
    SlotCheck,
    /// Only the current attempt of a write gets a commit grant, which is recorded. Off: all get one, and none is recorded.
    WriteGate,
    /// A commit that is not in the table's log is blocked before its write runs again. Off: the write runs again as
    /// soon as its server has died.
    CommitBarrier,
    /// The end of a write invalidates its table's entries in the coordinator cache. Off: its commit grant does so.
    RevisionAtEnd,
    /// A batch suspends and invalidates the coordinator cache. Off: it does neither.
    BatchIsWriter,
    /// A reassignment of ownership suspends and invalidates the coordinator cache. Off: it does neither.
    ReassignOwnedIsWriter,
    /// A session with an unreported change misses the coordinator cache. Off: its last known state is used.
    SessionReport,
    /// Snapshots contain the revisions that invalidate the coordinator cache. Off: loading a snapshot resets them.
    ReplicatedRevision,
    /// A session that is not open yet leaves a Spark server that is down. Off: it waits for that server.
    UnopenedMove,
    /// A pause of the leader restarts a silent node's lease only once. Off: each pause restarts it.
    OneExcuse,
}

impl Safety {
    /// All safety mechanisms.
    pub const ALL: [Self; 17] = [
        Self::EpochCheck,
        Self::SyncBeforeAck,
        Self::ReadIndex,
        Self::OperationIdFirst,
        Self::ReplicasBeforeEnd,
        Self::MonotonicLease,
        Self::QuorumRenewal,
        Self::SlotCheck,
        Self::WriteGate,
        Self::CommitBarrier,
        Self::RevisionAtEnd,
        Self::BatchIsWriter,
        Self::ReassignOwnedIsWriter,
        Self::SessionReport,
        Self::ReplicatedRevision,
        Self::UnopenedMove,
        Self::OneExcuse,
    ];

    /// The mechanism's name in the environment variable, on command lines and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::EpochCheck => "epoch-check",
            Self::SyncBeforeAck => "sync-before-ack",
            Self::ReadIndex => "read-index",
            Self::OperationIdFirst => "operation-id-first",
            Self::ReplicasBeforeEnd => "replicas-before-end",
            Self::MonotonicLease => "monotonic-lease",
            Self::QuorumRenewal => "quorum-renewal",
            Self::SlotCheck => "slot-check",
            Self::WriteGate => "write-gate",
            Self::CommitBarrier => "commit-barrier",
            Self::RevisionAtEnd => "revision-at-end",
            Self::BatchIsWriter => "batch-is-writer",
            Self::ReassignOwnedIsWriter => "reassign-owned-is-writer",
            Self::SessionReport => "session-report",
            Self::ReplicatedRevision => "replicated-revision",
            Self::UnopenedMove => "unopened-move",
            Self::OneExcuse => "one-excuse",
        }
    }

    /// Returns the safety mechanism with this name. `None` if the name is unknown.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|safety| safety.name() == name)
    }
}

/// By how much the failure detector's next check is late. Never in this build, which has no switches.
#[cfg(not(feature = "safety-switches"))]
#[inline]
pub const fn tick_delay() -> Option<std::time::Duration> {
    None
}

/// Whether the safety mechanism is off. Always false in this build, which has no switches.
#[cfg(not(feature = "safety-switches"))]
#[inline]
pub const fn is_off(_safety: Safety) -> bool {
    false
}

/// The duration by which a test has set back the wall clock. Always zero in this build, which has no switches.
#[cfg(not(feature = "safety-switches"))]
pub const fn wall_clock_is_back_by() -> std::time::Duration {
    std::time::Duration::ZERO
}
