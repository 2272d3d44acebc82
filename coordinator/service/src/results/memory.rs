//! Admits the readers of results to the node's memory for responses (`libra.limits.response-bytes`).
//!
//! A reader reserves what it will need before it reads a row. So the reader of a stored result is refused at its start
//! or never.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{Held, Holder, Limit, ServiceError};

/// A response of up to this many bytes does not count, so that small results are served whatever others read. The limit
/// of connections bounds their sum.
pub const SMALL_RESPONSE_BYTES: usize = 64 << 10;
/// How long a reader waits for memory before it is refused.
const MAX_WAIT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The memory of one reader. It is free again when the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct ReaderMemory(pub(super) Arc<Held>);

impl ReaderMemory {
    pub(crate) fn of(holder: &Holder) -> Self {
        Self(Arc::new(holder.nothing_of(Limit::ResponseBytes)))
    }

    /// Waits until the reader has at least this many bytes.
    pub(super) async fn reserve(&self, bytes: u64) -> Result<(), ServiceError> {
        if bytes <= SMALL_RESPONSE_BYTES as u64 {
            return Ok(());
        }
        let until = Instant::now() + MAX_WAIT;
        loop {
            match self.0.grow_fairly_to(bytes) {
                Err(_) if Instant::now() < until => sleep(RETRY_PAUSE).await,
                outcome => return outcome,
            }
        }
    }
}
