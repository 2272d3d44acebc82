//! Locks the data directory, so that only one process uses it.
//!
//! After its watchdog was killed, a coordinator still hands off its sessions before it exits. A new process of the
//! node waits until the old one has exited.
//!
//! **Invariant:** a process locks the directory before it opens its ports, and unlocks it after it has closed them. So
//! the ports are free when the next process gets the lock.

use std::path::Path;
use std::time::Duration;

use libra_raft::{DirLock, StartError};
use tokio::time::{Instant, sleep};

use crate::watchdog::ORPHAN_EXIT_TIMEOUT;

/// Extra time that a new process waits for the lock, beyond the old process's [`ORPHAN_EXIT_TIMEOUT`].
const MARGIN: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Locks the data directory as soon as no other process uses it. Returns an error if another process still uses the
/// directory after the timeout.
pub(super) async fn lock(data_dir: &Path) -> Result<DirLock, StartError> {
    let deadline = Instant::now() + ORPHAN_EXIT_TIMEOUT + MARGIN;
    let mut has_warned = false;
    loop {
        match DirLock::acquire(data_dir) {
            Err(StartError::InUse { holder, .. }) if Instant::now() < deadline => {
                if !has_warned {
                    tracing::warn!("waiting for {holder}, which still uses the data directory");
                }
                has_warned = true;
                sleep(RETRY_PAUSE).await;
            }
            other => return other,
        }
    }
}
