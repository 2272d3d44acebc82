//! Starts programs that end when this process ends, even if it is killed. Each program is a child of `watchdog.py`,
//! which watches this process.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdin, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

const SCRIPT: &str = include_str!("watchdog.py");
/// Time that the watchdog may take to end, after the program's grace period.
const WATCHDOG_TIMEOUT: Duration = Duration::from_secs(5);

/// A running program. Dropping it ends the program, and waits until it is gone.
pub(crate) struct Watched {
    watchdog: Child,
    /// Closing this pipe asks the watchdog to end the program.
    pipe: Option<ChildStdin>,
    /// Time between SIGTERM and SIGKILL.
    grace: Duration,
    /// The program's process id; `None` if it could not be started.
    pub(crate) pid: Option<u32>,
}

/// Starts `command` under a watchdog. To end the program, the watchdog sends SIGTERM, and SIGKILL after `grace`. The
/// output is appended to `log`. Without `log`, [`Watched::take_output`] returns the output. The watchdog holds a shared
/// lock on the file `lock` until the program has ended. A failure to start the program is reported as an exit status.
pub(crate) fn start(
    command: &Command,
    grace: Duration,
    log: Option<&Path>,
    lock: Option<&Path>,
) -> Result<Watched> {
    let or_none = |path: Option<&Path>| path.map_or("-".into(), |path| path.as_os_str().to_owned());
    // -I: neither the user's site-packages nor PYTHON* variables may change the watchdog.
    let mut watchdog = Command::new("python3");
    watchdog
        .args(["-I", "-c", SCRIPT])
        .arg(grace.as_secs_f64().to_string())
        .arg(or_none(log))
        .arg(or_none(lock))
        .arg(command.get_program())
        .args(command.get_args())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(if log.is_some() {
            Stdio::null()
        } else {
            Stdio::piped()
        })
        // The printed login sets this for PySpark. A Spark server that inherits it would demand the token from Libra.
        .env_remove("SPARK_CONNECT_AUTHENTICATE_TOKEN")
        // Ctrl-C goes to the terminal's foreground group: the watchdog must not be in it.
        .process_group(0);
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => watchdog.env(name, value),
            None => watchdog.env_remove(name),
        };
    }
    if let Some(directory) = command.get_current_dir() {
        watchdog.current_dir(directory);
    }
    let mut watchdog = watchdog.spawn().context("cannot start python3")?;
    let pipe = watchdog.stdin.take();
    let mut pid = String::new();
    if let Some(stdout) = watchdog.stdout.take() {
        BufReader::new(stdout).read_line(&mut pid)?;
    }
    Ok(Watched {
        watchdog,
        pipe,
        grace,
        pid: pid.trim().parse().ok(),
    })
}

impl Watched {
    /// The program's output, if it has no log file. Later calls return `None`.
    pub(crate) fn take_output(&mut self) -> Option<ChildStderr> {
        self.watchdog.stderr.take()
    }

    /// The exit status; `None` while the program runs.
    pub(crate) fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.watchdog.try_wait()?)
    }

    /// Waits until the program ends, and calls `meanwhile` again and again. Ends the program if `stop` is requested.
    pub(crate) fn wait(
        mut self,
        stop: &crate::Stop,
        mut meanwhile: impl FnMut(),
    ) -> Result<ExitStatus> {
        loop {
            if let Some(status) = self.exit_status()? {
                return Ok(status);
            }
            stop.check()?;
            meanwhile();
            std::thread::park_timeout(crate::POLL_INTERVAL);
        }
    }

    /// Asks the program to end.
    pub(crate) fn request_stop(&mut self) {
        self.pipe = None;
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.request_stop();
        let deadline = Instant::now() + self.grace + WATCHDOG_TIMEOUT;
        // An error means that there is nothing to wait for.
        while matches!(self.exit_status(), Ok(None)) && Instant::now() < deadline {
            std::thread::park_timeout(crate::POLL_INTERVAL);
        }
    }
}

/// Describes an exit status. Like shells, the watchdog reports signal n as exit code 128 + n.
pub(crate) fn describe(status: ExitStatus) -> String {
    match status.code() {
        Some(code @ 129..=192) => format!("signal: {}", code - 128),
        Some(_) | None => status.to_string(),
    }
}

/// Number of bytes that are read from the end of a log.
const TAIL_BYTES: i64 = 64 << 10;

/// The last lines of a log, indented, for an error message; empty if the log cannot be read.
pub(crate) fn tail(log: &Path, lines: usize) -> String {
    let text = read_end(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let all: Vec<_> = text.lines().collect();
    let last = all.iter().skip(all.len().saturating_sub(lines));
    last.map(|line| format!("\n  {line}")).collect()
}

fn read_end(log: &Path) -> std::io::Result<Vec<u8>> {
    let mut file = File::open(log)?;
    // This fails if the file is shorter than `TAIL_BYTES`. Then the file is read from its beginning.
    let _ = file.seek(SeekFrom::End(-TAIL_BYTES));
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::time::Instant;

    use tempfile::TempDir;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    fn shell(directory: &TempDir, script: &str) -> Watched {
        let mut command = Command::new("/bin/sh");
        command.arg("-c").arg(script);
        start(
            &command,
            Duration::from_secs(1),
            Some(&directory.path().join("log")),
            None,
        )
        .unwrap()
    }

    fn until(what: &str, mut condition: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition() {
            assert!(Instant::now() < deadline, "{what}");
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    fn is_alive(pid: &str) -> bool {
        // A zombie process does not run any more. It only waits for its parent.
        std::fs::read_to_string(format!("/proc/{pid}/stat"))
            .is_ok_and(|stat| !stat.contains(") Z "))
    }

    #[test]
    fn exit_code_137_is_reported_as_signal_9() {
        let exited = |code: i32| describe(ExitStatus::from_raw(code << 8));
        assert_eq!(exited(137), "signal: 9");
        assert_eq!(exited(1), "exit status: 1");
    }

    #[test]
    fn the_output_and_exit_status_of_the_child_are_captured() {
        let directory = TempDir::new().unwrap();
        let mut watched = shell(&directory, "echo out; echo err >&2; exit 7");
        let mut status = None;
        until("the program ends", || {
            status = watched.exit_status().unwrap();
            status.is_some()
        });
        assert_eq!(status.unwrap().code(), Some(7));
        assert_eq!(tail(&directory.path().join("log"), 5), "\n  out\n  err");
        assert_eq!(tail(&directory.path().join("log"), 1), "\n  err");
    }

    #[test]
    fn dropping_the_watchdog_handle_kills_the_whole_process_group() {
        let directory = TempDir::new().unwrap();
        let pids = directory.path().join("pids");
        // Starts a child process that ignores SIGTERM, and a grandchild.
        let script = format!(
            "trap '' TERM; sleep 600 & echo $! > {0}.new; echo $$ >> {0}.new; mv {0}.new {0}; wait; wait; sleep 600",
            pids.display()
        );
        let watched = shell(&directory, &script);
        until("the program starts", || pids.exists());
        let pids = std::fs::read_to_string(&pids).unwrap();
        assert!(pids.lines().all(is_alive));
        assert_eq!(watched.pid, pids.lines().nth(1).unwrap().parse().ok());
        drop(watched);
        until("the group is gone", || !pids.lines().any(is_alive));
    }
}
