//! A child process in its own process group, which cannot outlive the test.
//!
//! **Invariant:** only process groups that this module started get signals. If the test itself is
//! killed, a watchdog process notices that its pipe from the test has closed, and kills the group.

use std::fs::OpenOptions;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Pid, kill_process, kill_process_group};

use super::wait::until_some;

pub use rustix::process::Signal;

/// Script of the watchdog: waits until standard input closes, then kills the process group in `$1`.
const WATCHDOG: &str = r#"trap '' INT TERM HUP; cat >/dev/null; kill -9 -- "-$1" 2>/dev/null"#;

/// A running child with its log file.
#[derive(Debug)]
pub struct GroupProcess {
    name: String,
    child: Child,
    watchdog: Child,
    log: PathBuf,
}

impl GroupProcess {
    /// Starts `command` in a new process group. Its output is appended to the file `log`.
    ///
    /// # Errors
    /// If the log cannot be opened, or the program or its watchdog not be started.
    pub fn start(name: &str, mut command: Command, log: &Path) -> Result<Self> {
        let out = OpenOptions::new().create(true).append(true).open(log)?;
        let mut child = command
            .stdin(Stdio::null())
            .stdout(out.try_clone()?)
            .stderr(out)
            .process_group(0)
            .spawn()
            .with_context(|| format!("start of {name}: {command:?}"))?;
        let watchdog = Command::new("bash")
            .args(["-c", WATCHDOG, "watchdog", &child.id().to_string()])
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn();
        let watchdog = match watchdog {
            Ok(watchdog) => watchdog,
            Err(error) => {
                let _ = child.kill();
                let _ = child.wait();
                return Err(error).context("start of the watchdog (bash)");
            }
        };
        let (name, log) = (name.to_owned(), log.to_owned());
        Ok(Self {
            name,
            child,
            watchdog,
            log,
        })
    }

    /// The process id, which is also the group id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the process itself.
    ///
    /// # Errors
    /// If the process has ended.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(Pid::from_child(&self.child), signal)
            .with_context(|| format!("{signal:?} to {}", self.name))
    }

    /// Kills the whole group with SIGKILL and waits for the process to be gone.
    ///
    /// # Errors
    /// If waiting fails.
    pub fn kill(&mut self) -> Result<ExitStatus> {
        self.kill_group();
        self.child
            .wait()
            .with_context(|| format!("wait for {}", self.name))
    }

    /// Sends SIGKILL to the whole group, without waiting for its end.
    pub fn kill_group(&self) {
        // The group may have ended already.
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
    }

    /// The exit status, if it has ended.
    ///
    /// # Errors
    /// If the operating system refuses to say.
    pub fn exited(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Waits until it ends by itself.
    ///
    /// # Errors
    /// If it has not ended within `limit`.
    pub async fn ended(&mut self, limit: Duration) -> Result<ExitStatus> {
        let what = format!("the end of {}", self.name);
        until_some(&what, limit, || {
            let seen = self.child.try_wait();
            async move { Ok(seen?) }
        })
        .await
    }

    /// Output so far.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn printed(&self) -> Result<String> {
        let bytes = std::fs::read(&self.log)
            .with_context(|| format!("log of {}: {}", self.name, self.log.display()))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// The last `lines` lines that it printed.
    #[must_use]
    pub fn tail(&self, lines: usize) -> String {
        let printed = self.printed().unwrap_or_default();
        let all: Vec<&str> = printed.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }
}

impl Drop for GroupProcess {
    fn drop(&mut self) {
        let _ = self.kill();
        let _ = self.watchdog.kill();
        let _ = self.watchdog.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper() -> Command {
        let mut command = Command::new("bash");
        command.args(["-c", "sleep 600 & wait"]);
        command
    }

    #[tokio::test]
    async fn the_watchdog_kills_the_group_when_the_test_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let mut process = GroupProcess::start("sleeper", sleeper(), &log).unwrap();
        drop(process.watchdog.stdin.take());
        let status = process.ended(Duration::from_secs(10)).await.unwrap();
        assert!(!status.success());
    }
}
