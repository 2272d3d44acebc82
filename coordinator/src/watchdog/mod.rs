//! `libra serve` runs as two processes: a small watchdog, and the coordinator as its child.
//!
//! When the coordinator crashes, the watchdog reports the crash to the other nodes and restarts the coordinator. So the
//! other nodes take over at once, without waiting for a lease or an election timeout. If the watchdog is killed, the
//! coordinator hands off its sessions and exits. After a full disk, the watchdog waits for space before the restart.
//!
//! - [`WatchdogLink`]: the socket between the two processes, which is the coordinator's standard input.
//! - `report`: sends crash reports. `crashes`: decides whether the coordinator is restarted.
//!
//! **Invariant:** the watchdog reports a crash only after the operating system has reported that the coordinator
//! process has ended.

mod crashes;
mod link;
mod report;

use std::env;
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use crashes::{CRASH_WINDOW, Crashes, MAX_CRASHES, Next, Outcome};
use futures::future::OptionFuture;
use libra_cli::shutdown::Signals;
use libra_config::Config;
use libra_proto::peer::ReportCrashRequest;
use libra_proto::types::NodeId;
use libra_raft::store::full_disk;
use libra_service::BackgroundService;
use libra_storage::peer::PeerIdentity;
use link::BootInfo;
pub(crate) use link::{BootReporter, ORPHAN_EXIT_TIMEOUT, WatchdogLink};
use report::report;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

/// The report that the watchdog would send to node `to` if this process crashed now. For tests.
pub fn crash_report(service: &BackgroundService, to: NodeId) -> ReportCrashRequest {
    let options = service.options();
    let peer_identity = PeerIdentity {
        cluster_name: options.cluster_name.clone(),
        node_id: options.node_id,
    };
    BootInfo::current(service).crash_report(&peer_identity, to)
}

/// Argument of `libra serve` for a coordinator that has a watchdog.
const HAS_WATCHDOG_ARGUMENT: &str = "--has-watchdog";

/// Maximum time that a restart waits for the other nodes to confirm the crash report.
const REPORT_TIMEOUT: Duration = Duration::from_millis(100);

const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Runs a coordinator and restarts it after crashes. Returns the coordinator's exit code once it has stopped on
/// request, failed to start, or crashed too often.
pub(crate) async fn run(config: &Config) -> std::io::Result<u8> {
    let mut signals = Signals::listen()?;
    // Reads the program's path now. Once an upgrade has replaced the file, Linux reports the path as deleted.
    let program = env::current_exe()?;
    let mut crashes = Crashes::default();
    let began = Instant::now();
    loop {
        let exit = Coordinator::start(&program)?.wait(&mut signals).await?;
        let (status, was_stopped) = (exit.status, exit.was_stopped);
        let was_registered = exit.boot.as_ref().is_some_and(|boot| boot.registered);
        let crashed = exit.boot.filter(|_| !status.success());
        let reported = crashed.map(|boot| tokio::spawn(report(config.clone(), boot)));
        let reported = OptionFuture::from(reported);
        let outcome = Outcome::of(status.code(), status.signal(), was_registered, was_stopped);
        match crashes.next(outcome, began.elapsed()) {
            Next::Exit(code) => {
                if matches!(outcome, Outcome::Crashed(_)) {
                    tracing::error!(
                        %status,
                        "the coordinator has crashed {MAX_CRASHES} times within {} s; the watchdog exits, and does not restart it",
                        CRASH_WINDOW.as_secs()
                    );
                }
                reported.await;
                return Ok(code);
            }
            Next::Restart(pause) => {
                tracing::error!(%status, "the coordinator has crashed; restarting it");
                // After the timeout, the report goes on in the background.
                let _ = timeout(REPORT_TIMEOUT, reported).await;
                tokio::select! {
                    () = sleep(pause) => {}
                    // Stopped on request, while no coordinator runs.
                    _ = signals.next() => return Ok(0),
                }
            }
            Next::AwaitSpace => {
                tracing::error!(
                    "the coordinator has stopped because its disk is full; it restarts when there is space"
                );
                tokio::select! {
                    () = until_space(config) => {}
                    _ = signals.next() => return Ok(0),
                }
            }
        }
    }
}

/// Waits until the data directory has space, and prepares it for a start.
async fn until_space(config: &Config) {
    let dir = config.node.data_dir.join(crate::data_directory::RAFT);
    let prepare = || {
        let has_space = full_disk::has_space(&dir)?;
        if has_space && dir.exists() {
            full_disk::drop_cached_pages(&dir)?;
        }
        std::io::Result::Ok(has_space)
    };
    loop {
        // The check does not see a full quota, so without this pause the restarts would follow each other at once.
        sleep(SPACE_CHECK_INTERVAL).await;
        match prepare() {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "cannot prepare the data directory for a restart"),
        }
    }
}

/// The coordinator process.
struct Coordinator {
    process: tokio::process::Child,
    link: tokio::net::UnixStream,
}

/// How the coordinator process has ended.
struct Exit {
    status: ExitStatus,
    /// What the coordinator last sent about itself; `None` if it sent nothing.
    boot: Option<BootInfo>,
    /// Whether the watchdog had forwarded a signal to stop.
    was_stopped: bool,
}

impl Coordinator {
    fn start(program: &std::path::Path) -> std::io::Result<Self> {
        let (link, child_link) = UnixStream::pair()?;
        link.set_nonblocking(true)?;
        let arguments: Vec<OsString> = env::args_os().skip(1).collect();
        let process = Command::new(program)
            .args(arguments)
            .arg(HAS_WATCHDOG_ARGUMENT)
            .stdin(Stdio::from(OwnedFd::from(child_link)))
            .spawn()?;
        Ok(Self {
            process,
            link: tokio::net::UnixStream::from_std(link)?,
        })
    }

    /// Waits until the coordinator process ends, and forwards signals to it in the meantime.
    async fn wait(mut self, signals: &mut Signals) -> std::io::Result<Exit> {
        let (reader, mut writer) = self.link.split();
        let mut lines = BufReader::new(reader).lines();
        let mut boot = None;
        let mut was_stopped = false;
        let mut is_open = true;
        loop {
            tokio::select! {
                // Read what the coordinator has sent before its end.
                biased;
                line = lines.next_line(), if is_open => match line {
                    Ok(Some(line)) => boot = BootInfo::parse(&line).or(boot),
                    Ok(None) | Err(_) => is_open = false,
                },
                status = self.process.wait() => {
                    return Ok(Exit {
                        status: status?,
                        boot,
                        was_stopped,
                    });
                }
                signal = signals.next() => {
                    was_stopped = true;
                    // An error means that the process is about to end.
                    let _ = writer.write_u8(signal).await;
                }
            }
        }
    }
}
