//! The socket between a watchdog and its coordinator.
//!
//! The coordinator sends a [`BootInfo`] as a line of JSON whenever it changes. The watchdog forwards the signals that
//! it receives, as one byte each.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::time::Duration;

use libra_cli::shutdown::{Signals, exit_by_signal};
use libra_proto::peer::ReportCrashRequest;
use libra_proto::types::NodeId;
use libra_service::BackgroundService;
use libra_storage::peer::PeerIdentity;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::timeout;

/// After its watchdog was killed, a coordinator has this much time to hand off its sessions and exit.
pub(crate) const ORPHAN_EXIT_TIMEOUT: Duration = Duration::from_secs(5);
const SIGKILL: u8 = 9;
/// How often the coordinator checks whether its [`BootInfo`] has changed.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// What a watchdog needs to know to report a crash of its coordinator.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BootInfo {
    pub(super) boot_id: String,
    /// Proves to the other nodes that the report comes from this node's watchdog.
    pub(super) secret: String,
    /// The gRPC addresses of the other nodes, by node id.
    pub(super) others: BTreeMap<u64, String>,
    /// Whether the node is registered with this boot id.
    pub(super) registered: bool,
}

impl BootInfo {
    /// Reads a line from the coordinator. `None` if another version of Libra has written the line.
    pub(super) fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok()
    }

    pub(super) fn current(service: &BackgroundService) -> Self {
        let options = service.options();
        let boot = options.process.identity.boot();
        let me = options.node_id.0;
        service.view(|registry| Self {
            others: registry
                .nodes()
                .filter(|node| node.node_id != me)
                .map(|node| (node.node_id, node.grpc.clone()))
                .collect(),
            registered: registry.nodes().any(|node| node.boot_id == boot.id),
            boot_id: boot.id.clone(),
            secret: boot.secret.reveal().to_owned(),
        })
    }

    /// Returns the crash report that the watchdog sends to the node `to`.
    pub(super) fn crash_report(
        &self,
        peer_identity: &PeerIdentity,
        to: NodeId,
    ) -> ReportCrashRequest {
        ReportCrashRequest {
            call: peer_identity.call(to),
            boot_id: self.boot_id.clone(),
            secret: self.secret.clone(),
        }
    }
}

/// The coordinator's end of the socket.
pub(crate) struct WatchdogLink {
    from_watchdog: OwnedReadHalf,
    to_watchdog: OwnedWriteHalf,
}

impl WatchdogLink {
    /// Opens the socket, which is the standard input of the coordinator.
    pub(crate) fn open() -> io::Result<Self> {
        let socket: OwnedFd = io::stdin().as_fd().try_clone_to_owned()?;
        let socket = std::os::unix::net::UnixStream::from(socket);
        socket.set_nonblocking(true)?;
        let (from_watchdog, to_watchdog) = UnixStream::from_std(socket)?.into_split();
        Ok(Self {
            from_watchdog,
            to_watchdog,
        })
    }

    /// Returns a future that completes when the coordinator has to stop, and the reporter that keeps the watchdog
    /// informed.
    ///
    /// The first stop signal completes the future, a second one ends the coordinator at once. Terminals and service
    /// managers signal both the watchdog and the coordinator, so only the signals that the watchdog forwards are
    /// counted.
    pub(crate) fn split(self) -> io::Result<(impl Future<Output = ()>, BootReporter)> {
        let mut signals = Signals::listen()?;
        let mut watchdog = self.from_watchdog;
        let stop = async move {
            let mut forwarded = tokio::select! {
                _ = signals.next() => 0,
                signal = watchdog.read_u8() => usize::from(signal.is_ok()),
            };
            tokio::spawn(async move {
                loop {
                    match watchdog.read_u8().await {
                        Ok(signal) if forwarded > 0 => exit_by_signal(signal),
                        Ok(_) => forwarded += 1,
                        // The watchdog was killed. This process must end soon too, because it keeps the node from
                        // starting again.
                        Err(_) => {
                            let signal = timeout(ORPHAN_EXIT_TIMEOUT, signals.next()).await;
                            exit_by_signal(signal.unwrap_or(SIGKILL));
                        }
                    }
                }
            });
        };
        Ok((stop, BootReporter(self.to_watchdog)))
    }
}

/// Sends the [`BootInfo`] of the coordinator to its watchdog.
pub(crate) struct BootReporter(OwnedWriteHalf);

impl BootReporter {
    /// Sends the [`BootInfo`] whenever it has changed, until the watchdog is gone or the node shuts down.
    pub(crate) async fn run(mut self, service: BackgroundService) {
        let mut boots = service.options().process.identity.subscribe();
        let mut clock = libra_actors::every(CHECK_INTERVAL);
        let mut sent = None;
        loop {
            tokio::select! {
                _ = clock.tick() => {}
                () = service.drained() => return,
                // An error means that the service has ended.
                _ = boots.changed() => {}
            }
            let boot = BootInfo::current(&service);
            if sent.as_ref() == Some(&boot) {
                continue;
            }
            let Ok(mut line) = serde_json::to_vec(&boot) else {
                return;
            };
            line.push(b'\n');
            if self.0.write_all(&line).await.is_err() {
                return;
            }
            sent = Some(boot);
        }
    }
}
