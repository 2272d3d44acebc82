//! A disk fails under a running node. The node must stop, and acknowledge nothing before.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use libra_raft::store::backend::{Batch, MemoryBackend, StorageBackend, Visit};
use libra_raft::{FatalHook, FeedEvent, Node, Outcome, ProposeError};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::support::{options, propose_all, put_pool, until};

const FINE: u8 = 0;
const FULL: u8 = 1;
const BROKEN: u8 = 2;
const PANICS: u8 = 3;

/// A backend that can be made to fail.
#[derive(Debug, Default)]
struct Failing {
    memory: MemoryBackend,
    mode: AtomicU8,
}

impl Failing {
    fn is(&self, mode: u8) -> bool {
        self.mode.load(Ordering::Relaxed) == mode
    }
}

impl StorageBackend for Failing {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.memory.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> io::Result<()> {
        self.memory.scan(from, to, visit)
    }

    fn write(&self, batch: Batch) -> io::Result<()> {
        if self.is(FULL) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.memory.write(batch)
    }

    fn sync(&self) -> io::Result<()> {
        assert!(!self.is(PANICS), "as sled does");
        if self.is(BROKEN) {
            return Err(io::Error::from_raw_os_error(5));
        }
        self.memory.sync()
    }
}

/// Makes the disk of a running node fail. Returns the error of the next proposal, and the messages of the fatal
/// hook.
async fn broken(mode: u8) -> (ProposeError, UnboundedReceiver<String>) {
    let dir = tempfile::tempdir().unwrap();
    let backend = Arc::new(Failing::default());
    let (messages, hook) = unbounded_channel();
    let mut options = options(dir.path());
    options.propose_timeout = std::time::Duration::from_secs(3);
    options.on_fatal = FatalHook::new(move |error| {
        // The test may have ended.
        let _ = messages.send(error.to_string());
    });
    let node = Node::start_on(options, Arc::clone(&backend) as _)
        .await
        .unwrap();
    let handle = node.handle();
    propose_all(&handle, 0..3).await;
    let mut feed = handle.subscribe();

    backend.mode.store(mode, Ordering::Relaxed);
    let error = handle.propose(put_pool(3)).await.unwrap_err();
    if mode != PANICS {
        until("failure is told", || handle.status().failure.is_some()).await;
        assert_eq!(
            handle.propose(put_pool(4)).await,
            Err(ProposeError::Stopped)
        );
        assert_eq!(feed.next().await, FeedEvent::Closed);
    }
    backend.mode.store(FINE, Ordering::Relaxed);
    (error, hook)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_write_or_sync_is_fatal() {
    for (mode, expected) in [
        (FULL, "raft has stopped"),
        (BROKEN, "cannot sync the registry's log"),
        (PANICS, "panic in thread libra-flush"),
    ] {
        let (error, mut hook) = broken(mode).await;
        assert_eq!(error.outcome(), Outcome::Unknown, "{expected}");
        let message = hook.recv().await.unwrap();
        assert!(message.contains(expected), "{message}");
    }
}
