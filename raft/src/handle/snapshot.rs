//! Snapshots on request.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::Handle;
use crate::error::SnapshotError;

/// The result of a request for a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TakenSnapshot {
    /// Index of the last log entry that the snapshot covers.
    pub index: u64,
    /// Whether a new snapshot was written for this request. If not, the newest snapshot already covered the log up to
    /// this index.
    pub written: bool,
}

impl Handle {
    /// Writes a snapshot of the applied log, and returns when the snapshot is complete.
    ///
    /// # Errors
    /// [`SnapshotError::TimedOut`] if the snapshot was not written in time, for example because the disk is full. It
    /// may still be written later. [`SnapshotError::Stopped`].
    ///
    /// # Cancel safety
    /// The snapshot may still be written if the future is dropped.
    pub fn take_snapshot(
        &self,
        limit: Duration,
    ) -> BoxFuture<'_, Result<TakenSnapshot, SnapshotError>> {
        Box::pin(async move {
            let inner = self.inner();
            let wanted = self.status().applied_index;
            let mut newest = inner.snapshots.watch_newest();
            let deadline = Instant::now() + limit;
            let mut next = *newest.borrow_and_update();
            let mut written = false;
            // A snapshot that was already being written when the request came may cover less than `wanted`. In that case,
            // the loop requests another snapshot.
            while next <= wanted {
                let triggered = inner.raft.trigger().snapshot().await;
                triggered.map_err(|_| SnapshotError::Stopped)?;
                match timeout_at(deadline, newest.changed()).await {
                    Ok(Ok(())) => {}
                    Ok(Err(_)) => return Err(SnapshotError::Stopped),
                    Err(_elapsed) => return Err(SnapshotError::TimedOut { limit }),
                }
                next = *newest.borrow_and_update();
                written = true;
            }
            let index = next.saturating_sub(1);
            Ok(TakenSnapshot { index, written })
        })
    }
}
