//! The coordinators that `--url` names. A command uses one of them, and goes on with the next if that one fails.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// One or more base URLs with the same scheme. All clones use the same current URL.
#[derive(Debug, Clone)]
pub(crate) struct Coordinators {
    urls: Arc<[String]>,
    in_use: Arc<AtomicUsize>,
}

impl Coordinators {
    /// The URLs have no slash at the end.
    pub(crate) fn new(first: String, others: impl IntoIterator<Item = String>) -> Self {
        Self {
            urls: std::iter::once(first).chain(others).collect(),
            in_use: Arc::default(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.urls.len()
    }

    /// The URL that is in use.
    pub(crate) fn current(&self) -> &str {
        &self.urls[self.in_use.load(Ordering::Relaxed)]
    }

    /// Goes on with the URL after `failed`, unless a concurrent request has done that.
    pub(crate) fn leave(&self, failed: &str) {
        let next = |at: usize| (self.urls[at] == failed).then_some((at + 1) % self.count());
        let _ = self
            .in_use
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
    }

    /// Calls the coordinators in turn, each at most once, until the result is no error that `is_outage` accepts.
    pub(crate) async fn first_answer<'a, T, E, F: Future<Output = Result<T, E>>>(
        &'a self,
        is_outage: impl Fn(&E) -> bool,
        call: impl Fn(&'a str) -> F,
    ) -> Result<T, E> {
        for _ in 1..self.count() {
            let url = self.current();
            match call(url).await {
                Err(error) if is_outage(&error) => self.leave(url),
                answer => return answer,
            }
        }
        call(self.current()).await
    }
}

impl fmt::Display for Coordinators {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.urls.join(", "))
    }
}
