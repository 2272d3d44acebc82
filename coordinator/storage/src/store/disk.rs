//! Runs blocking file operations outside the async threads.
//!
//! **Invariant:** the number of concurrent calls is limited, even if callers are dropped.

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use tokio::sync::Semaphore;

/// Runs blocking file operations, and limits how many run at the same time.
#[derive(Debug, Clone)]
pub struct Disk {
    gate: Arc<Semaphore>,
    threads: Threads,
}

/// The threads on which blocking operations run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threads {
    /// Tokio's threads for blocking operations.
    Own,
    /// The caller's thread. Simulations use it, because their clock does not advance while another thread works.
    Callers,
}

impl Disk {
    /// `calls` is the maximum number of concurrent operations.
    pub(crate) fn new(calls: usize, threads: Threads) -> Self {
        Self {
            gate: Arc::new(Semaphore::new(calls)),
            threads,
        }
    }

    /// Runs a blocking operation. Fails if the operation panics, or the runtime is stopping.
    ///
    /// # Cancel safety
    /// An operation that has started runs to its end, even if the future is dropped. It counts towards the limit until
    /// then.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let permit = Arc::clone(&self.gate)
            .acquire_owned()
            .await
            .map_err(interrupted)?;
        if self.threads == Threads::Callers {
            return Ok(work());
        }
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        })
        .await
        .map_err(interrupted)
    }
}

fn interrupted(cause: impl Display) -> io::Error {
    io::Error::other(format!("the file operation was interrupted: {cause}"))
}
