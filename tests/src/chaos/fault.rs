//! The faults: their requirements, their effects on availability, and their time limits. PURE.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;

/// A fault to inject into a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Fault {
    /// `kill -9` of a follower that owns sessions, with its watchdog.
    OwnerKill,
    /// `kill -9` of the leader, with its watchdog.
    LeaderKill,
    /// `kill -9` of the coordinator only, on a follower that owns sessions. Its watchdog reports the
    /// crash.
    OwnerCrash,
    /// `kill -9` of the leader's coordinator only. Its watchdog reports the crash.
    LeaderCrash,
    /// Forged crash reports to all nodes, from a sender that does not know the watchdogs' secrets.
    ForgedReports,
    /// `kill -9` of a follower. Measures the sessions of the other nodes.
    FollowerKill,
    /// `kill -9` of a majority at once. The nodes are restarted later.
    MajorityKill,
    /// `kill -9` of all nodes at once.
    AllKill,
    /// A single node without a watchdog is killed, crashes once at each fail point, and is killed while it starts.
    FailPoints,
    /// SIGSTOP of a session owner for longer than its lease, then SIGCONT.
    OwnerStop,
    /// SIGSTOP of the leader for longer than its lease, then SIGCONT.
    LeaderStop,
    /// SIGTERM and restart, one node after another.
    RollingRestart,
    /// All packets from and to a follower are dropped silently.
    BlackHole,
    /// All packets from and to the leader are dropped silently, which leaves it in a minority.
    LeaderBlackHole,
    /// A node receives packets but cannot send, or sends but cannot receive.
    OneWay,
    /// Two nodes cannot reach each other. The third reaches both.
    Partial,
    /// The other nodes cannot reach a node. Spark and clients can.
    RaftCut,
    /// A node cannot reach Spark. The connections between nodes work.
    SparkCut,
    /// Packets to one node are delayed by 10 to 90 ms.
    Delay,
    /// 20 % of the packets to one node are lost.
    Loss,
    /// One node sends at most 4 Mbit/s.
    LowRate,
    /// The wall clock of one node jumps ten minutes forward or back.
    ClockJump,
    /// The wall clock of a session owner jumps back while it is cut off from the other nodes, but
    /// not from Spark.
    ClockCut,
    /// The disk of one node is full.
    DiskFull,
    /// Every fsync of one node takes 0.3 s, or 3 s.
    SlowFsync,
    /// One fsync of one node fails with EIO.
    FsyncError,
    /// Power cut of one node: data that was not synced is lost.
    PowerCut,
    /// Power cut of all nodes at once.
    PowerCutAll,
    /// Power cut of all nodes. Before it, one node has a slow fsync. After it, another node has
    /// lost its disk.
    DiskLoss,
    /// Spark's driver dies and restarts without its state.
    SparkKill,
    /// Under load, a new node joins as a voter and an old node is removed.
    Membership,
    /// Sessions with running statements are moved to other nodes by an admin command.
    SessionMoves,
    /// Session owner and leader are killed in turn while three pools are full.
    Pools,
    /// Two random faults at the same time.
    Mixed,
}

/// A requirement of a fault on the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Network namespaces with packet rules.
    Namespaces,
    /// Namespaces, or the proxy between nodes on the loopback interface.
    Network,
    /// The queue of the kernel's packet filter.
    PacketQueue,
    /// Traffic shaping.
    Shaping,
    /// File systems on loop devices.
    LoopDevices,
    /// Loop devices that can be shut down.
    PowerCut,
    /// Slow or failing system calls in a running process.
    SystemCalls,
    /// A fake clock for each process.
    FakeClock,
    /// The stub of Spark, which may be killed.
    Stub,
}

/// Time limits of a fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct TimeLimits {
    /// Limit for the 99th percentile of the time until a session is available again.
    pub(super) p99: Option<Duration>,
    /// Limit for the longest of these times.
    pub(super) longest: Option<Duration>,
}

/// The sessions whose downtime is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionScope {
    /// Sessions of the node that the fault hits.
    Victims,
    /// Sessions of the other nodes.
    Others,
    All,
}

/// The start of a downtime measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MeasuredFrom {
    /// The beginning of the fault: sessions must recover while it lasts.
    Fault,
    /// The end of the fault: without a majority, or without Spark, no session can work.
    Return,
}

/// Error classes that a statement may end with after Spark's driver has died. Sessions keep their state, so none is refused
/// because it was reset.
const SPARK_DIED: &[&str] = &["LIBRA_OUTCOME_UNKNOWN", "LIBRA_RESULT_LOST"];

/// Properties of a fault.
#[derive(Debug, Clone, Copy)]
struct FaultProperties {
    needs: &'static [Need],
    holds_calls_back: bool,
    tolerated: &'static [&'static str],
    measured_from: MeasuredFrom,
    session_scope: SessionScope,
    time_limits: TimeLimits,
}

impl Fault {
    pub fn all() -> &'static [Self] {
        Self::value_variants()
    }

    fn properties(self) -> FaultProperties {
        const NONE: &[Need] = &[];
        let of = FaultProperties::needing;
        match self {
            Self::OwnerKill => of(NONE)
                .seen_by(SessionScope::Victims)
                .p99(2_500)
                .longest(4_000),
            Self::LeaderKill => of(NONE).seen_by(SessionScope::Others).p99(1_500),
            Self::OwnerCrash => of(NONE).seen_by(SessionScope::Victims).p99(500),
            Self::LeaderCrash => of(NONE).seen_by(SessionScope::Others).p99(500),
            Self::FollowerKill => of(NONE).seen_by(SessionScope::Others),
            Self::MajorityKill | Self::AllKill => of(NONE).since_return().longest(5_000),
            Self::FailPoints => of(NONE).since_return(),
            Self::OwnerStop | Self::LeaderStop => of(NONE).holding_calls_back(),
            Self::ForgedReports | Self::RollingRestart | Self::Membership | Self::SessionMoves => {
                of(NONE)
            }
            Self::BlackHole | Self::LeaderBlackHole | Self::SparkCut => {
                of(&[Need::Namespaces]).holding_calls_back().longest(6_000)
            }
            Self::OneWay => of(&[Need::Network]).holding_calls_back().longest(6_000),
            Self::Partial | Self::RaftCut => of(&[Need::Network]).longest(6_000),
            Self::Loss => of(&[Need::Namespaces]).holding_calls_back(),
            Self::Delay => of(&[Need::PacketQueue]).holding_calls_back(),
            Self::LowRate => of(&[Need::Shaping]).holding_calls_back(),
            Self::ClockJump => of(&[Need::FakeClock]),
            Self::ClockCut => of(&[Need::FakeClock, Need::Network]),
            Self::DiskFull => of(&[Need::LoopDevices]),
            Self::SlowFsync | Self::FsyncError => of(&[Need::SystemCalls]),
            Self::PowerCut => of(&[Need::PowerCut]),
            Self::PowerCutAll => of(&[Need::PowerCut]).since_return(),
            Self::DiskLoss => of(&[Need::PowerCut, Need::SystemCalls]).since_return(),
            Self::SparkKill => of(&[Need::Stub])
                .since_return()
                .holding_calls_back()
                .tolerating(SPARK_DIED),
            Self::Pools => of(&[Need::Stub]),
            // Two faults together may leave the cluster without a majority.
            Self::Mixed => of(&[Need::Stub]).since_return().holding_calls_back(),
        }
    }

    /// Requirements on the machine.
    pub(super) fn needs(self) -> &'static [Need] {
        self.properties().needs
    }

    /// Whether nodes need file systems of their own.
    pub(super) fn on_own_disks(self) -> bool {
        self.needs().contains(&Need::LoopDevices) || self.needs().contains(&Need::PowerCut)
    }

    /// Whether nodes need clocks of their own.
    pub(super) fn on_own_clocks(self) -> bool {
        self.needs().contains(&Need::FakeClock)
    }

    /// Whether a node's calls may reach Spark late, because the network holds them back or the
    /// process is stopped.
    pub(super) fn holds_calls_back(self) -> bool {
        self.properties().holds_calls_back
    }

    /// Whether every running node can call Spark all the time, so that each cancel has a known outcome.
    pub(super) fn cancels_reach_spark(self) -> bool {
        matches!(
            self,
            Self::FailPoints
                | Self::OwnerKill
                | Self::LeaderKill
                | Self::FollowerKill
                | Self::AllKill
        )
    }

    /// Whether a disk is lost together with its copies of results. They must be replicated again
    /// before the next disk is lost.
    pub(super) fn copies_all_anew(self) -> bool {
        matches!(self, Self::DiskLoss | Self::Membership)
    }

    /// Error classes that statements may end with because of the fault.
    pub(super) fn tolerated(self) -> &'static [&'static str] {
        self.properties().tolerated
    }

    /// Start of the measurement, and the measured sessions.
    pub(super) fn measured(self) -> (MeasuredFrom, SessionScope) {
        let FaultProperties {
            measured_from,
            session_scope,
            ..
        } = self.properties();
        (measured_from, session_scope)
    }

    pub(super) fn time_limits(self) -> TimeLimits {
        self.properties().time_limits
    }
}

impl FaultProperties {
    /// A fault that sessions must survive, without a time limit.
    fn needing(needs: &'static [Need]) -> Self {
        Self {
            needs,
            holds_calls_back: false,
            tolerated: &[],
            measured_from: MeasuredFrom::Fault,
            session_scope: SessionScope::All,
            time_limits: TimeLimits::default(),
        }
    }

    fn holding_calls_back(self) -> Self {
        Self {
            holds_calls_back: true,
            ..self
        }
    }

    fn tolerating(self, tolerated: &'static [&'static str]) -> Self {
        Self { tolerated, ..self }
    }

    fn since_return(self) -> Self {
        Self {
            measured_from: MeasuredFrom::Return,
            ..self
        }
    }

    fn seen_by(self, session_scope: SessionScope) -> Self {
        Self {
            session_scope,
            ..self
        }
    }

    fn p99(mut self, millis: u64) -> Self {
        self.time_limits.p99 = Some(Duration::from_millis(millis));
        self
    }

    fn longest(mut self, millis: u64) -> Self {
        self.time_limits.longest = Some(Duration::from_millis(millis));
        self
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to_possible_value() {
            Some(value) => f.write_str(value.get_name()),
            None => write!(f, "{self:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_printed() {
        for fault in Fault::all() {
            let read = Fault::from_str(&fault.to_string(), false);
            assert_eq!(read.as_ref(), Ok(fault));
        }
        assert_eq!(Fault::OwnerKill.to_string(), "owner-kill");
    }

    #[test]
    fn without_a_majority_times_run_from_its_return() {
        for fault in Fault::all() {
            let (measured_from, session_scope) = fault.measured();
            if measured_from == MeasuredFrom::Return {
                assert_eq!(session_scope, SessionScope::All, "{fault}");
            }
            if let (Some(p99), Some(longest)) =
                (fault.time_limits().p99, fault.time_limits().longest)
            {
                assert!(p99 <= longest, "{fault}");
            }
        }
    }
}
