//! Restarts the program in its own namespaces.

use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result, bail};

use super::Place;
use super::tool::{exists, run};

/// Environment variable that marks the restarted program.
const RESTARTED_VARIABLE: &str = "LIBRA_CHAOS_INSIDE";
/// Programs that namespaces need.
const REQUIRED_TOOLS: [&str; 5] = ["unshare", "nsenter", "ip", "nft", "mount"];

/// Decides where the nodes will run. If that is in namespaces, replaces this program with a copy in
/// its own namespaces and does not return. Call it before any process is started.
///
/// # Errors
/// If the program cannot be restarted.
pub(in super::super) fn enter(loopback: Option<&str>) -> Result<Place> {
    if let Some(why) = loopback {
        return Ok(Place::Loopback(why.to_owned()));
    }
    if std::env::var_os(RESTARTED_VARIABLE).is_some() {
        return Ok(Place::Namespaces);
    }
    if !rustix::process::geteuid().is_root() {
        return Ok(Place::Loopback("not root".to_owned()));
    }
    if let Some(tool) = REQUIRED_TOOLS.iter().find(|tool| !exists(tool)) {
        return Ok(Place::Loopback(format!("{tool} is not installed")));
    }
    let probe = ["--net", "--mount", "true"];
    let allowed = Command::new("unshare").args(probe).status();
    if !allowed.is_ok_and(|status| status.success()) {
        return Ok(Place::Loopback("namespaces are not allowed".to_owned()));
    }
    let me = std::env::current_exe().context("who am I")?;
    let error = Command::new("unshare")
        .args(["--net", "--mount", "--propagation", "private", "--"])
        .arg(me)
        .args(std::env::args_os().skip(1))
        .env(RESTARTED_VARIABLE, "1")
        .exec();
    bail!("unshare: {error}")
}

/// Sets up the namespaces of this process.
///
/// # Errors
/// If a tool fails.
pub(in super::super) async fn settle() -> Result<()> {
    // `ip` and `iptables` keep their files there. Do not touch those of the machine.
    run(&["mount", "-t", "tmpfs", "none", "/run"]).await?;
    run(&["mkdir", "-p", "/run/netns"]).await?;
    run(&["ip", "link", "set", "lo", "up"]).await?;
    Ok(())
}
