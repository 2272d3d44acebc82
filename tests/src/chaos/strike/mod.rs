//! Performs actions on the cluster, and undoes them.
//!
//! - [`network`]: faults between nodes, clients and Spark. [`syscalls`]: slow and failing system
//!   calls.
//! - [`members`]: replaces nodes. [`sessions`]: moves sessions to other owners.
//!
//! **Invariant:** every action is undone, whatever happens in between, and every wait has a limit.

mod members;
mod network;
mod sessions;
mod syscalls;

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::act::Action;
use super::rig::Rig;
use crate::harness::{GroupProcess, Libra, sleep_for, until_some};

/// Time limit for a process to end by itself.
const ENDS_WITHIN: Duration = Duration::from_secs(90);
/// The signal that ends a process at a fail point.
const SIGABRT: i32 = 6;
/// Pause between two nodes of a rolling restart.
const ROLL_PAUSE: Duration = Duration::from_millis(500);

/// An action that must be undone.
#[derive(Debug)]
pub(super) struct ActiveFault {
    action: Action,
    /// The `strace` process that delays system calls.
    tracer: Option<GroupProcess>,
}

/// Performs an action. Forged reports, rolling restarts, member changes and session moves are
/// complete when this returns.
///
/// # Errors
/// If the action fails.
pub(super) async fn begin(rig: &mut Rig, action: &Action, seed: u64) -> Result<ActiveFault> {
    let mut tracer = None;
    match action {
        Action::Kill(nodes) => kill(rig, nodes)?,
        Action::Crash(node) => rig.cluster.crash(*node)?,
        Action::FailPoints(node, points, start_ms) => {
            crash_at_each(rig.cluster.node_mut(*node)?, points).await?;
            rig.cluster.spawn(*node)?;
            sleep_for(Duration::from_millis(*start_ms)).await;
            ensure!(
                rig.cluster.node_mut(*node)?.exited()?.is_none(),
                "node {node} ended while it started"
            );
            rig.cluster.kill9(*node)?;
        }
        Action::ForgeReports(times) => {
            for _ in 0..*times {
                rig.cluster.forge_crash_reports().await?;
            }
        }
        Action::Stop(node, _) => rig.cluster.suspend(*node)?,
        Action::Roll(nodes) => roll(rig, nodes).await?,
        Action::Network(net) => network::cut(rig, *net, seed).await?,
        Action::Clock(node, seconds) => rig.ground.set_clock(*node, *seconds)?,
        Action::Fill(node) => rig.ground.disks()?.fill(*node).await?,
        Action::SlowSync(node, millis) => tracer = Some(syscalls::slow(rig, *node, *millis).await?),
        Action::FailSync(node) => {
            let failing = syscalls::fail(rig, *node).await?;
            ended_by_itself(rig.cluster.node_mut(*node)?, "a failed fsync").await?;
            drop(failing);
        }
        Action::PowerCut(nodes) | Action::Lose(nodes, _) => {
            // Stop the processes first: they must not see errors of the disk.
            for node in nodes {
                rig.cluster.suspend(*node)?;
            }
            for node in nodes {
                rig.ground.disks()?.cut(*node).await?;
            }
            kill(rig, nodes)?;
        }
        Action::Spark => rig.stub()?.restart_driver().await?,
        Action::Replace(node) => members::replace(rig, *node).await?,
        Action::MoveSessions(moves) => sessions::move_sessions(rig, *moves).await?,
    }
    Ok(ActiveFault {
        action: action.clone(),
        tracer,
    })
}

impl ActiveFault {
    /// Undoes the action, without waiting for recovery.
    ///
    /// # Errors
    /// If that fails.
    pub(super) async fn heal(self, rig: &mut Rig) -> Result<()> {
        match &self.action {
            Action::Kill(nodes) => start(rig, nodes)?,
            Action::Stop(node, _) => rig.cluster.resume(*node)?,
            Action::Network(net) => network::heal(rig, *net).await?,
            Action::Clock(node, _) => rig.ground.set_clock(*node, 0)?,
            Action::Fill(node) => {
                rig.ground.disks()?.empty(*node)?;
                // The coordinator may have ended because the disk was full.
                restart_if_ended(rig, *node)?;
            }
            Action::SlowSync(node, _) => {
                if let Some(tracer) = self.tracer {
                    syscalls::end(tracer).await?;
                }
                restart_if_ended(rig, *node)?;
            }
            Action::FailSync(node) | Action::FailPoints(node, ..) => start(rig, &[*node])?,
            Action::PowerCut(nodes) | Action::Lose(nodes, _) => {
                for node in nodes {
                    rig.ground.disks()?.power_on(*node).await?;
                }
                if let Action::Lose(_, lost) = &self.action {
                    rig.cluster.wipe(*lost)?;
                }
                start(rig, nodes)?;
            }
            // The watchdog gives up after several crashes in a short time.
            Action::Crash(node) => restart_if_ended(rig, *node)?,
            Action::ForgeReports(_)
            | Action::Roll(_)
            | Action::Spark
            | Action::Replace(_)
            | Action::MoveSessions(_) => {}
        }
        Ok(())
    }
}

/// Kills all nodes at once: sends every signal before it waits for any process.
fn kill(rig: &mut Rig, nodes: &[u64]) -> Result<()> {
    for node in nodes {
        rig.cluster.node(*node)?.begin_kill()?;
    }
    for node in nodes {
        rig.cluster.kill9(*node)?;
    }
    Ok(())
}

fn start(rig: &mut Rig, nodes: &[u64]) -> Result<()> {
    for node in nodes {
        rig.cluster.spawn(*node)?;
    }
    Ok(())
}

/// Restarts a node that has ended by itself. Ignores nodes that were killed on purpose.
fn restart_if_ended(rig: &mut Rig, node: u64) -> Result<()> {
    let running = rig.cluster.node(node)?.pid().is_some();
    if running && rig.cluster.node_mut(node)?.exited()?.is_some() {
        start(rig, &[node])?;
    }
    Ok(())
}

/// Restarts every node that has ended by itself, to collect evidence after an aborted run.
///
/// # Errors
/// If a node cannot be started.
pub(super) fn revive(rig: &mut Rig) -> Result<()> {
    for node in rig.cluster.running() {
        restart_if_ended(rig, node)?;
    }
    Ok(())
}

async fn roll(rig: &mut Rig, nodes: &[u64]) -> Result<()> {
    for node in nodes {
        let status = rig.cluster.terminate(*node).await?;
        ensure!(status.success(), "node {node} left with {status}");
        rig.cluster.restart(*node).await?;
        sleep_for(ROLL_PAUSE).await;
    }
    Ok(())
}

/// Kills a node, and lets it crash with each value of `FAILPOINTS`. At the end it is down.
async fn crash_at_each(node: &mut Libra, points: &[String]) -> Result<()> {
    node.kill()?;
    // A watchdog would restart it with the same fail point.
    node.set_env("LIBRA_NODE_WATCHDOG", Some("false"));
    for point in points {
        node.set_env("FAILPOINTS", Some(point));
        node.spawn()?;
        node.set_env("FAILPOINTS", None);
        let status = ended_by_itself(node, point).await?;
        ensure!(
            status.signal() == Some(SIGABRT),
            "the node ended with {status}, not at {point}"
        );
    }
    Ok(())
}

async fn ended_by_itself(node: &mut Libra, cause: &str) -> Result<ExitStatus> {
    let what = format!("the node to end at {cause}");
    until_some(&what, ENDS_WITHIN, || std::future::ready(node.exited())).await
}
