//! The running server of one port.

use std::future::Future;
use std::time::Duration;

use futures::FutureExt as _;
use libra_service::exit_on_panic;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The running server of one port: REST, Spark Connect, Flight SQL or the node's gRPC services.
pub struct PortServer {
    closing: CancellationToken,
    task: JoinHandle<()>,
    grace: Duration,
}

impl PortServer {
    /// Spawns `work`, the server. When `closing` is cancelled, `work` must finish the open calls within `grace`.
    /// The process ends if `work` panics, or returns before that.
    pub fn start(
        closing: CancellationToken,
        grace: Duration,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        let is_wanted = closing.clone();
        let work = work.map(move |()| {
            // This ends the process. Otherwise the node would look healthy, but no client could reach this port.
            assert!(is_wanted.is_cancelled(), "a port is no longer served");
        });
        Self {
            closing,
            task: tokio::spawn(exit_on_panic("port", work)),
            grace,
        }
    }

    /// Stops the server: it accepts no more calls, and open calls are aborted if they do not finish within the grace
    /// period.
    pub async fn end(mut self) {
        self.closing.cancel();
        if timeout(self.grace, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}
