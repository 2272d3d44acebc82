//! `libra-bench failover`: ends nodes repeatedly and measures the time until every running statement has
//! its result. The node is the owner of the sessions, the leader, or both. Either the coordinator
//! alone is killed and its watchdog reports it, or watchdog and coordinator are killed and the others
//! notice it by the lease, or the node is stopped with SIGTERM.
//!
//! Each statement ends in Spark at about the time when its node dies, so the benchmark measures the
//! failover and not the statement. It also reports the parts of the failover: the time until a new
//! leader, until all sessions have moved, and from there to the result.
//!
//! **Invariant:** all times begin at the kill, on one clock. The stub's ledger counts the
//! executions.

mod new_query;
mod round;

use anyhow::{Result, bail, ensure};

use super::report::{Goal, Report};
use libra_tests::figures::quantile;
use libra_tests::harness::{Cluster, Timings};
use libra_tests::scene::{nothing_ran_twice, stub, three_nodes};
pub(super) use round::Round;

/// Maximum time from a crash to the result of each running statement, in ms.
const MAX_P50_MS: Goal = Goal::AtMost(250.0);
const MAX_P99_MS: Goal = Goal::AtMost(500.0);
/// Maximum time if no watchdog reports the crash, in ms.
const MAX_UNREPORTED_MS: Goal = Goal::AtMost(2_500.0);
/// Number of sessions with a running statement in each round.
const SESSIONS: usize = 3;

pub(super) const RESULT: &str = "kill to result";
pub(super) const LEADER: &str = "kill to new leader";
pub(super) const MOVED: &str = "kill to sessions moved";
pub(super) const AFTER: &str = "moved to last result";

/// Who dies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Role {
    /// A node that owns sessions, and does not lead.
    Owner,
    /// The leader, none of whose sessions have a running statement.
    Leader,
    /// The leader, all of whose sessions have one.
    Both,
}

/// How a node ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum End {
    /// Its coordinator is killed, and its watchdog reports it.
    Crash,
    /// Watchdog and coordinator are killed together.
    Together,
    /// It is asked to stop.
    Stop,
}

/// Name of a side in the report.
fn name(end: End, role: Role) -> &'static str {
    const NAMES: [[&str; 3]; 3] = [
        ["crash: owner", "crash: leader", "crash: both"],
        ["together: owner", "together: leader", "together: both"],
        ["stop: owner", "stop: leader", "stop: both"],
    ];
    NAMES[end as usize][role as usize]
}

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Kills of each role.
    #[arg(long, default_value_t = 30)]
    pub kills: usize,
    /// Who dies.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "owner,leader,both"
    )]
    pub roles: Vec<Role>,
    /// How it dies.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "crash,together,stop"
    )]
    pub ends: Vec<End>,
    /// Measures on real Spark how long a query takes that is sent right after the crash of its session's owner. Needs
    /// SPARK_HOME.
    #[arg(long, conflicts_with_all = ["roles", "ends"])]
    pub new_query: bool,
    /// Starts that Spark without Libra's plug-in.
    #[arg(long, requires = "new_query")]
    pub without_plugin: bool,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, a statement is lost, or one ran twice.
pub async fn run(options: &Options) -> Result<Report> {
    ensure!(options.kills > 0, "--kills is 0; it must be at least 1");
    if options.new_query {
        return Box::pin(new_query::run(options)).await;
    }
    let mut report = Report::begin("failover")?;
    let stub = stub().await?;
    let mut sides = Vec::new();
    for end in &options.ends {
        let nodes = three_nodes(&stub)
            .timings(Timings::Production)
            .isolated(12 * SESSIONS);
        let nodes = nodes.set("libra.scheduler.slots", 12 * SESSIONS);
        sides.push((*end, nodes.start().await?));
    }
    for turn in 0..options.kills {
        for (end, cluster) in &mut sides {
            for role in &options.roles {
                let name = name(*end, *role);
                let round = Round {
                    name: format!("{}-{turn}", name.replace(": ", "-")),
                    role: *role,
                    end: *end,
                    stub: &stub,
                    login: None,
                };
                for (measure, time) in round.measure(cluster).await? {
                    report.row(measure, name, time.as_secs_f64() * 1e3, "ms");
                }
            }
        }
    }
    nothing_ran_twice(&stub).await?;
    for (end, cluster) in &sides {
        cluster.until_registries_equal().await?;
        for role in &options.roles {
            check(*end, *role, &mut report);
        }
    }
    report.end()
}

/// Finds a node with this role.
async fn victim(cluster: &Cluster, role: Role) -> Result<u64> {
    let leader = cluster.leader().await?;
    match role {
        Role::Leader | Role::Both => Ok(leader),
        Role::Owner => match cluster.others(leader).first() {
            Some(follower) => Ok(*follower),
            None => bail!("there is none but the leader"),
        },
    }
}

/// Adds the figures of one side, and compares them with the goals.
fn check(end: End, role: Role, report: &mut Report) {
    let side = name(end, role);
    let (p50, p99) = match end {
        End::Crash | End::Stop => (Some(MAX_P50_MS), Some(MAX_P99_MS)),
        End::Together => (None, Some(MAX_UNREPORTED_MS)),
    };
    for measure in [RESULT, LEADER, MOVED, AFTER] {
        let values = report.values(measure, side);
        if values.is_empty() {
            continue;
        }
        for (word, share, goal) in [("p50", 0.5, p50), ("p99", 0.99, p99), ("max", 1.0, None)] {
            let (name, value) = (
                format!("{side}, {measure}, {word}"),
                quantile(&values, share),
            );
            match goal {
                Some(goal) if measure == RESULT => report.check(name, value, "ms", goal),
                _ => report.figure(name, value, "ms"),
            }
        }
    }
}
