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
use super::testbed::Testbed;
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
pub(super) async fn begin(
    testbed: &mut Testbed,
    action: &Action,
    seed: u64,
) -> Result<ActiveFault> {
    let mut tracer = None;
    match action {
        Action::Kill(nodes) => kill(testbed, nodes)?,
        Action::Crash(node) => testbed.cluster.crash(*node)?,
        Action::FailPoints(node, points, start_ms) => {
            crash_at_each(testbed.cluster.node_mut(*node)?, points).await?;
            testbed.cluster.spawn(*node)?;
            sleep_for(Duration::from_millis(*start_ms)).await;
            ensure!(
                testbed.cluster.node_mut(*node)?.exited()?.is_none(),
                "node {node} ended while it started"
            );
            testbed.cluster.kill9(*node)?;
        }
        Action::ForgeReports(times) => {
            for _ in 0..*times {
                testbed.cluster.forge_crash_reports().await?;
            }
        }
        Action::Stop(node, _) => testbed.cluster.suspend(*node)?,
        Action::Roll(nodes) => roll(testbed, nodes).await?,
        Action::Network(net) => network::cut(testbed, *net, seed).await?,
        Action::Clock(node, seconds) => testbed.ground.set_clock(*node, *seconds)?,
        Action::Fill(node) => testbed.ground.disks()?.fill(*node).await?,
        Action::SlowSync(node, millis) => {
            tracer = Some(syscalls::slow(testbed, *node, *millis).await?)
        }
        Action::FailSync(node) => {
            let failing = syscalls::fail(testbed, *node).await?;
            ended_by_itself(testbed.cluster.node_mut(*node)?, "a failed fsync").await?;
            drop(failing);
        }
        Action::PowerCut(nodes) | Action::Lose(nodes, _) => {
            // Stop the processes first: they must not see errors of the disk.
            for node in nodes {
                testbed.cluster.suspend(*node)?;
            }
            for node in nodes {
                testbed.ground.disks()?.cut(*node).await?;
            }
            kill(testbed, nodes)?;
        }
        Action::Spark => testbed.stub()?.restart_driver().await?,
        Action::Replace(node) => members::replace(testbed, *node).await?,
        Action::MoveSessions(moves) => sessions::move_sessions(testbed, *moves).await?,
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
    pub(super) async fn heal(self, testbed: &mut Testbed) -> Result<()> {
        match &self.action {
            Action::Kill(nodes) => start(testbed, nodes)?,
            Action::Stop(node, _) => testbed.cluster.resume(*node)?,
            Action::Network(net) => network::heal(testbed, *net).await?,
            Action::Clock(node, _) => testbed.ground.set_clock(*node, 0)?,
            Action::Fill(node) => {
                testbed.ground.disks()?.empty(*node)?;
                // The coordinator may have ended because the disk was full.
                restart_if_ended(testbed, *node)?;
            }
            Action::SlowSync(node, _) => {
                if let Some(tracer) = self.tracer {
                    syscalls::end(tracer).await?;
                }
                restart_if_ended(testbed, *node)?;
            }
            Action::FailSync(node) | Action::FailPoints(node, ..) => start(testbed, &[*node])?,
            Action::PowerCut(nodes) | Action::Lose(nodes, _) => {
                for node in nodes {
                    testbed.ground.disks()?.power_on(*node).await?;
                }
                if let Action::Lose(_, lost) = &self.action {
                    testbed.cluster.wipe(*lost)?;
                }
                start(testbed, nodes)?;
            }
            // The watchdog gives up after several crashes in a short time.
            Action::Crash(node) => restart_if_ended(testbed, *node)?,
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
fn kill(testbed: &mut Testbed, nodes: &[u64]) -> Result<()> {
    for node in nodes {
        testbed.cluster.node(*node)?.begin_kill()?;
    }
    for node in nodes {
        testbed.cluster.kill9(*node)?;
    }
    Ok(())
}

fn start(testbed: &mut Testbed, nodes: &[u64]) -> Result<()> {
    for node in nodes {
        testbed.cluster.spawn(*node)?;
    }
    Ok(())
}

/// Restarts a node that has ended by itself. Ignores nodes that were killed on purpose.
fn restart_if_ended(testbed: &mut Testbed, node: u64) -> Result<()> {
    let running = testbed.cluster.node(node)?.pid().is_some();
    if running && testbed.cluster.node_mut(node)?.exited()?.is_some() {
        start(testbed, &[node])?;
    }
    Ok(())
}

/// Restarts every node that has ended by itself, to collect evidence after an aborted run.
///
/// # Errors
/// If a node cannot be started.
pub(super) fn restart_ended_nodes(testbed: &mut Testbed) -> Result<()> {
    for node in testbed.cluster.running() {
        restart_if_ended(testbed, node)?;
    }
    Ok(())
}

async fn roll(testbed: &mut Testbed, nodes: &[u64]) -> Result<()> {
    for node in nodes {
        let status = testbed.cluster.terminate(*node).await?;
        ensure!(status.success(), "node {node} left with {status}");
        testbed.cluster.restart(*node).await?;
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
