//! Makes system calls of a running node slow or fail, with `strace`.
//!
//! The tracer briefly stops the process at every system call, which slows everything down.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::super::testbed::Testbed;
use crate::harness::{GroupProcess, Signal, until};

/// Time limit for attaching and detaching the tracer.
const ATTACHED_WITHIN: Duration = Duration::from_secs(10);
/// System calls that sync data to disk.
const SYNC_CALLS: &str = "fdatasync,fsync";

/// Makes every fsync of a node take `millis` ms.
///
/// # Errors
/// If the tracer does not start.
pub(super) async fn slow(testbed: &Testbed, node: u64, millis: u64) -> Result<GroupProcess> {
    attach(testbed, node, &format!("delay_enter={}", millis * 1_000)).await
}

/// Makes fsyncs of a node fail.
///
/// # Errors
/// If the tracer does not start.
pub(super) async fn fail(testbed: &Testbed, node: u64) -> Result<GroupProcess> {
    attach(testbed, node, "error=EIO").await
}

async fn attach(testbed: &Testbed, node: u64, injected: &str) -> Result<GroupProcess> {
    let pid = testbed.cluster.node(node)?.coordinator()?;
    let mut command = Command::new("strace");
    command
        .args(["-f", "-qq", "-o", "/dev/null"])
        .args(["-e", &format!("trace={SYNC_CALLS}")])
        .args(["-e", &format!("inject={SYNC_CALLS}:{injected}")])
        .args(["-p", &pid.to_string()]);
    let log = testbed
        .cluster
        .node(node)?
        .data_dir()
        .with_extension("strace");
    let tracer = GroupProcess::start("strace", command, &log)?;
    until("strace to hold the process", ATTACHED_WITHIN, || async {
        Ok(is_traced(pid))
    })
    .await?;
    Ok(tracer)
}

/// Detaches the tracer.
///
/// # Errors
/// If the tracer does not end.
pub(super) async fn end(mut tracer: GroupProcess) -> Result<()> {
    if tracer.exited()?.is_none() {
        tracer.signal(Signal::TERM)?;
        tracer.ended(ATTACHED_WITHIN).await?;
    }
    Ok(())
}

/// Whether a process has a tracer, or has ended.
fn is_traced(pid: u32) -> bool {
    let status = Path::new("/proc").join(pid.to_string()).join("status");
    std::fs::read_to_string(status).map_or(true, |status| is_held(&status))
}

fn is_held(status: &str) -> bool {
    let value = |name: &str| {
        let mut lines = status.lines();
        lines.find_map(|line| Some(line.strip_prefix(name)?.trim()))
    };
    let has_ended = value("State:").is_some_and(|state| state.starts_with(['Z', 'X']));
    has_ended || value("TracerPid:").is_some_and(|tracer| tracer != "0")
}

#[cfg(test)]
mod tests {
    use super::is_held;

    #[test]
    fn a_process_is_considered_held_if_it_is_traced_or_a_zombie() {
        for (state, tracer, held) in [
            ("S (sleeping)", "0", false),
            ("t (tracing stop)", "7", true),
            ("S (sleeping)", "7", true),
            ("Z (zombie)", "0", true),
        ] {
            let status = format!("Name:\tlibra\nState:\t{state}\nTracerPid:\t{tracer}\n");
            assert_eq!(is_held(&status), held, "{status}");
        }
    }
}
