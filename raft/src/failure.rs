//! Notices when openraft's core ends, or a task of this crate panics. A node cannot work without them, so it must stop.
//!
//! **Invariant:** if openraft's core ends on its own, even by a panic, the [`FatalHook`] is called. The metrics cannot
//! show a panic: openraft publishes none after it, and the last metrics look healthy.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt as _;
use openraft::async_runtime::WatchReceiver;
use tokio::task::JoinHandle;

use crate::error::FatalError;
use crate::handle::Inner;
use crate::metrics::failure;
use crate::options::FatalHook;

/// Starts a task that the node cannot work without. If the task panics, the fatal hook is called.
pub(crate) fn spawn(
    name: &'static str,
    on_fatal: &FatalHook,
    task: impl Future<Output = ()> + Send + 'static,
) -> JoinHandle<()> {
    let on_fatal = on_fatal.clone();
    tokio::spawn(AssertUnwindSafe(task).catch_unwind().map(move |ended| {
        if ended.is_err() {
            on_fatal.call(&FatalError::TaskPanic { task: name });
        }
    }))
}

/// Calls the fatal hook if openraft's core ends although nobody has stopped it.
pub(crate) async fn watch_failure(inner: Arc<Inner>, on_fatal: FatalHook) {
    // openraft closes the channel of the server metrics when its core ends. They change less often than the others.
    let mut changes = inner.raft.server_metrics();
    while changes.changed().await.is_ok() {}
    let reason = failure(&inner.raft.metrics().borrow_watched());
    let reason = reason.unwrap_or_else(|| "its core has panicked".to_owned());
    // If the core was stopped on purpose, `stopping` was already true.
    if inner.stopping.send_replace(true) {
        return;
    }
    inner.shared.publisher().close();
    on_fatal.call(&FatalError::Raft { reason });
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use libra_proto::types::NodeId;
    use tokio::sync::mpsc;
    use tokio::time::timeout;

    use super::*;
    use crate::node::Node;
    use crate::options::{DiskPolicy, Options};

    const SOON: Duration = Duration::from_secs(10);

    async fn node(dir: &tempfile::TempDir) -> (Node, mpsc::UnboundedReceiver<String>) {
        let (message, fatal) = mpsc::unbounded_channel();
        let mut options = Options::new("test", NodeId(1), dir.path());
        options.disk = DiskPolicy {
            min_free_bytes: 0,
            reserve_bytes: 0,
        };
        options.on_fatal = FatalHook::new(move |error| {
            // The send fails if the test has ended.
            let _ = message.send(error.to_string());
        });
        let node = Node::start(options).await.unwrap();
        node.handle().wait_leader(SOON).await.unwrap();
        (node, fatal)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_node_stops_if_the_raft_core_panics() {
        let dir = tempfile::tempdir().unwrap();
        let (node, mut fatal) = node(&dir).await;
        let handle = node.handle();
        let raft = handle.inner().raft.clone();
        raft.external_request(|_| panic!("as in an assertion of openraft's"))
            .await
            .unwrap();
        let message = timeout(SOON, fatal.recv()).await.unwrap().unwrap();
        assert_eq!(message, "raft has stopped: its core has panicked");
        assert!(handle.inner().is_stopped());
    }

    #[tokio::test]
    async fn a_task_that_panics_is_fatal() {
        let (message, mut fatal) = mpsc::unbounded_channel();
        let hook = FatalHook::new(move |error| message.send(error.to_string()).unwrap());
        spawn("returns", &hook, async {}).await.unwrap();
        spawn("writes", &hook, async { panic!("a fault") })
            .await
            .unwrap();
        assert_eq!(fatal.try_recv().unwrap(), "panic in task writes");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_clean_shutdown_reports_no_fatal_error() {
        let dir = tempfile::tempdir().unwrap();
        let (node, mut fatal) = node(&dir).await;
        node.shutdown().await.unwrap();
        assert!(fatal.try_recv().is_err(), "told of an end that was wanted");
    }
}
