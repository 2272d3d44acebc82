//! The faults: their requirements, their effects on availability, and their time limits. PURE.

use std::fmt;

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
    /// File systems on loop devices.
    LoopDevices,
    /// A program on the `PATH`.
    Program(&'static str),
    /// A fake clock for each process.
    FakeClock,
    /// The stub of Spark, which may be killed.
    Stub,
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

impl Fault {
    pub fn all() -> &'static [Self] {
        Self::value_variants()
    }

    /// Requirements on the machine.
    pub(super) fn needs(self) -> &'static [Need] {
        match self {
            Self::BlackHole | Self::LeaderBlackHole | Self::SparkCut | Self::Loss => {
                &[Need::Namespaces]
            }
            Self::Delay => &[Need::Namespaces, Need::Program("iptables")],
            Self::LowRate => &[Need::Namespaces, Need::Program("tc")],
            Self::ClockJump | Self::ClockCut => &[Need::FakeClock],
            Self::DiskFull => &[Need::LoopDevices],
            Self::SlowFsync | Self::FsyncError => &[Need::Program("strace")],
            Self::PowerCut | Self::PowerCutAll => &[Need::LoopDevices, Need::Program("xfs_io")],
            Self::DiskLoss => &[
                Need::LoopDevices,
                Need::Program("xfs_io"),
                Need::Program("strace"),
            ],
            Self::SparkKill | Self::Pools | Self::Mixed => &[Need::Stub],
            _ => &[],
        }
    }

    /// Whether nodes need file systems of their own.
    pub(super) fn on_own_disks(self) -> bool {
        self.needs().contains(&Need::LoopDevices)
    }

    /// Whether nodes need clocks of their own.
    pub(super) fn on_own_clocks(self) -> bool {
        self.needs().contains(&Need::FakeClock)
    }

    /// Whether a node's calls may reach Spark late, because the network holds them back or the
    /// process is stopped.
    pub(super) fn holds_calls_back(self) -> bool {
        // Packet rules also hit the calls to Spark.
        self.needs().contains(&Need::Namespaces)
            || matches!(
                self,
                Self::OwnerStop | Self::LeaderStop | Self::OneWay | Self::SparkKill | Self::Mixed
            )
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

    /// Whether a disk is lost together with its replicas of results. They must be replicated again
    /// before the next disk is lost.
    pub(super) fn loses_replicas(self) -> bool {
        matches!(self, Self::DiskLoss | Self::Membership)
    }

    /// Error classes that statements may end with because of the fault.
    pub(super) fn tolerated(self) -> &'static [&'static str] {
        if self == Self::SparkKill {
            SPARK_DIED
        } else {
            &[]
        }
    }

    /// Start of the measurement, and the measured sessions.
    pub(super) fn measured(self) -> (MeasuredFrom, SessionScope) {
        match self {
            Self::OwnerKill | Self::OwnerCrash => (MeasuredFrom::Fault, SessionScope::Victims),
            Self::LeaderKill | Self::LeaderCrash | Self::FollowerKill => {
                (MeasuredFrom::Fault, SessionScope::Others)
            }
            // Two faults together may also leave the cluster without a majority.
            Self::MajorityKill
            | Self::AllKill
            | Self::FailPoints
            | Self::PowerCutAll
            | Self::DiskLoss
            | Self::SparkKill
            | Self::Mixed => (MeasuredFrom::Return, SessionScope::All),
            _ => (MeasuredFrom::Fault, SessionScope::All),
        }
    }

    /// Limits for the time until a session is available again: a quantile, and its maximum in ms.
    pub(super) fn time_limits(self) -> &'static [(f64, f64)] {
        match self {
            Self::OwnerKill => &[(0.99, 2_500.0), (1.0, 4_000.0)],
            Self::LeaderKill => &[(0.99, 1_500.0)],
            Self::OwnerCrash | Self::LeaderCrash => &[(0.99, 500.0)],
            Self::MajorityKill | Self::AllKill => &[(1.0, 5_000.0)],
            Self::BlackHole
            | Self::LeaderBlackHole
            | Self::SparkCut
            | Self::OneWay
            | Self::Partial
            | Self::RaftCut => &[(1.0, 6_000.0)],
            _ => &[],
        }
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
