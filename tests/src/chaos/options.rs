//! Command-line options of a run.

use std::path::PathBuf;

use clap::Args;

use super::Fault;

/// How much is done, to what. The options of all scenarios fill the skipped fields.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// The faults to inject, one table row each [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub faults: Vec<Fault>,
    /// How often each fault is injected.
    #[arg(skip)]
    pub injections: usize,
    /// Nodes of the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(3..=5))]
    pub nodes: u64,
    /// Statements that may run at once [default: 24; 5 for `fail-points`]; always 10 for faults that fill pools.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=100))]
    pub slots: Option<u64>,
    /// Seed for victims, combinations of faults and work.
    #[arg(skip)]
    pub seed: u64,
    /// A real Spark Connect server, `sc://host:port`, instead of the stub.
    #[arg(long, requires = "spark_ui")]
    pub spark: Option<String>,
    /// The UI of that Spark server, `http://host:port`, which shows what it ran.
    #[arg(long)]
    pub spark_ui: Option<String>,
    /// Directory for the report and the histories.
    #[arg(skip)]
    pub report: PathBuf,
    /// Turns off safety checks, such as `epoch-check,…`; needs a build that allows it.
    #[arg(long)]
    pub safety_off: Option<String>,
    /// Runs nodes with an fsync that does nothing (`eatmydata`).
    #[arg(long)]
    pub no_fsync: bool,
    /// Uses plain processes on the loopback interface, even as root.
    #[arg(long)]
    pub loopback: bool,
    /// A short run: only some faults, unless `faults` names others.
    #[arg(skip)]
    pub short: bool,
    /// Also fails the run if a time limit is missed.
    #[arg(long)]
    pub strict: bool,
}

/// Faults of the short run, which takes up to 8 minutes on two cores.
const SHORT: &[Fault] = &[
    Fault::OwnerKill,
    Fault::LeaderKill,
    Fault::OwnerCrash,
    Fault::LeaderCrash,
    Fault::MajorityKill,
    Fault::OwnerStop,
    Fault::LeaderBlackHole,
    Fault::OneWay,
    Fault::RaftCut,
    Fault::SparkCut,
    Fault::ClockCut,
    Fault::DiskFull,
    Fault::SlowFsync,
    Fault::PowerCutAll,
    Fault::SparkKill,
    Fault::Membership,
    Fault::SessionMoves,
    Fault::Pools,
    Fault::Mixed,
];

impl Options {
    /// The faults of this run.
    #[must_use]
    pub fn chosen(&self) -> Vec<Fault> {
        if !self.faults.is_empty() {
            self.faults.clone()
        } else if self.short {
            SHORT.to_vec()
        } else {
            Fault::all().to_vec()
        }
    }

    /// Reason to run on the loopback interface, if the options require that.
    #[must_use]
    pub fn loopback(&self) -> Option<&str> {
        if self.loopback {
            Some("as asked")
        } else if self.spark.is_some() {
            Some("Spark is on this host's own network")
        } else {
            None
        }
    }
}
