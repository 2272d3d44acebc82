//! Servers that `libra dev` starts again when they end: Spark, its metastore, and the parts of a Standalone cluster.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

use crate::ports::{PortTaken, is_free, is_listening};
use crate::watchdog::{self, Watched, describe, tail};
use crate::{Stop, lock_file, say};

/// A start takes 11 s on an idle machine with two cores, and over 60 s on a busy one.
const START_TIMEOUT: Duration = Duration::from_secs(300);
const STOP_GRACE: Duration = Duration::from_secs(8);
/// The pause before a server starts again. It doubles each time, up to [`MAX_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// If a server has run for this long, its next pause is the first one again.
const STABLE_AFTER: Duration = Duration::from_secs(60);
/// Number of lines from the end of the log that a message shows.
const TAIL_LINES: usize = 25;

/// A server's process, and all that is needed to start it again. Dropping it ends the server.
pub(crate) struct Server {
    /// What messages call the server, such as `the metastore`.
    name: &'static str,
    command: Command,
    /// The server is back when it listens on this port.
    port: u16,
    pub(crate) log: PathBuf,
    lock: PathBuf,
    process: Watched,
    started: Instant,
    /// The pause after the next end.
    pause: Duration,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    /// The server has ended, and starts again at this time.
    Waiting(Instant),
    /// The server has started again, but does not answer yet.
    Starting,
}

impl Server {
    /// Starts the server without waiting until it answers. Its output is appended to `log`. `data` is the data directory.
    pub(crate) fn start(
        name: &'static str,
        command: Command,
        port: u16,
        log: PathBuf,
        data: &Path,
    ) -> Result<Self> {
        let lock = lock_file(data);
        Ok(Self {
            process: watchdog::start(&command, STOP_GRACE, Some(&log), Some(&lock))?,
            name,
            command,
            port,
            log,
            lock,
            started: Instant::now(),
            pause: FIRST_PAUSE,
            state: State::Running,
        })
    }

    pub(crate) fn pid(&self) -> Option<u32> {
        self.process.pid
    }

    pub(crate) fn listens(&self) -> bool {
        self.pid().is_some_and(|pid| is_listening(pid, self.port))
    }

    /// Checks that the server still runs. This is for its first start: a server that fails then needs the user's help.
    ///
    /// # Errors
    /// When the server has ended: [`PortTaken`], or else an error with the end of its log.
    pub(crate) fn check(&mut self) -> Result<()> {
        if let Some(status) = self.process.exit_status()? {
            let (name, port, status) = (self.name, self.port, describe(status));
            ensure!(is_free(port), PortTaken { port, server: name });
            bail!("{name} has ended ({status}); {}", self.log_end());
        }
        Ok(())
    }

    /// Starts the server again if it has ended, after a pause, and tells the user. Does not wait: call it again and again.
    pub(crate) fn keep_running(&mut self) -> Result<()> {
        let name = self.name;
        if let State::Waiting(until) = self.state {
            if Instant::now() >= until {
                let (log, lock) = (Some(self.log.as_path()), Some(self.lock.as_path()));
                self.process = watchdog::start(&self.command, STOP_GRACE, log, lock)?;
                (self.started, self.state) = (Instant::now(), State::Starting);
            }
        } else if let Some(status) = self.process.exit_status()? {
            if self.state == State::Running && self.started.elapsed() >= STABLE_AFTER {
                self.pause = FIRST_PAUSE;
            }
            let log = if self.state == State::Starting {
                self.log_end()
            } else {
                format!("its log: {}", self.log.display())
            };
            let (status, seconds) = (describe(status), self.pause.as_secs());
            say(&format!(
                "{name} has exited ({status}), and restarts in {seconds} s; {log}"
            ));
            self.state = State::Waiting(Instant::now() + self.pause);
            self.pause = MAX_PAUSE.min(self.pause * 2);
        } else if self.state == State::Starting && self.listens() {
            let pid = self.pid().unwrap_or_default();
            say(&format!("{name} is back, as process {pid}"));
            self.state = State::Running;
        }
        Ok(())
    }

    /// The last lines of the log, for a message.
    fn log_end(&self) -> String {
        let lines = tail(&self.log, TAIL_LINES);
        format!("the end of {}:{lines}", self.log.display())
    }

    /// Waits for the first start. If the server ends or is not ready in time, the error contains the end of its log.
    pub(crate) fn until_ready(
        &mut self,
        stop: &Stop,
        mut is_ready: impl FnMut(&Self) -> Result<bool>,
    ) -> Result<()> {
        let ready = stop.poll(START_TIMEOUT, || {
            self.check()?;
            Ok(is_ready(self)?.then_some(()))
        })?;
        let (name, seconds) = (self.name, START_TIMEOUT.as_secs());
        ready.with_context(|| format!("{name} was not ready after {seconds} s; {}", self.log_end()))
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::ports::Ports;

    #[test]
    fn a_server_retries_on_another_port_after_a_bind_conflict() {
        const LISTEN: &str = "import signal, socket, sys; s = socket.create_server(('127.0.0.1', int(sys.argv[1]))); signal.pause()";
        let directory = tempfile::TempDir::new().unwrap();
        std::fs::write(lock_file(directory.path()), "").unwrap();
        let (wanted, mut other_program) = (Ports::default().take(0, "it"), None);
        let server = Ports::default().start_servers(|ports| {
            let port = ports.take(wanted, "it");
            other_program.get_or_insert_with(|| TcpListener::bind(("127.0.0.1", port)).unwrap());
            let mut command = Command::new("python3");
            command.args(["-c", LISTEN, &port.to_string()]);
            let mut server = Server::start(
                "it",
                command,
                port,
                directory.path().join("log"),
                directory.path(),
            )?;
            server.until_ready(&Stop(Default::default()), |server| Ok(server.listens()))?;
            Ok(server)
        });
        assert_ne!(
            server.unwrap().port,
            other_program.unwrap().local_addr().unwrap().port()
        );
    }

    #[test]
    fn an_exited_server_is_restarted_with_increasing_backoff() {
        let directory = tempfile::TempDir::new().unwrap();
        std::fs::write(lock_file(directory.path()), "").unwrap();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "echo started"]);
        let (log, began) = (directory.path().join("log"), Instant::now());
        let mut server = Server::start("it", command, 0, log.clone(), directory.path()).unwrap();
        while tail(&log, 3).matches("started").count() < 3 {
            assert!(began.elapsed() < Duration::from_secs(60));
            server.keep_running().unwrap();
            std::thread::park_timeout(crate::POLL_INTERVAL);
        }
        assert!(began.elapsed() >= FIRST_PAUSE * 3);
    }
}
