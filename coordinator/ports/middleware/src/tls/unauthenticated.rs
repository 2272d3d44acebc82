//! Unauthenticated connections: their user is not known yet.
//!
//! A connection counts against its user's share once one of its requests has been authenticated. Until then, no share
//! limits the connection. So these connections have their own limit. If there are too many, the node closes the one
//! that has been silent for the longest time. A burst that exceeds the limit can also evict a new connection.
//!
//! **Invariant:** no connection is refused because others are silent.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use libra_config::Config;
use libra_service::{Held, ServiceError};
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// A connection is closed if the headers of its first request are not complete after this time.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The unauthenticated connections of all ports of a node. Cheap to clone: all clones share the same state.
#[derive(Debug, Clone)]
pub struct UnauthenticatedConnections(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    max: usize,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    last: u64,
    /// The token that closes each connection. The connections are ordered by their last request.
    waiting: BTreeMap<u64, CancellationToken>,
}

/// Allows one connection to stay open, and counts it against a limit until the permit is dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    unauthenticated: UnauthenticatedConnections,
    state: Mutex<State>,
    closing: CancellationToken,
    has_sent_request: AtomicBool,
}

#[derive(Debug)]
enum State {
    /// Not authenticated, with its number in the queue.
    New(u64),
    /// Counts against a user's share. `None` for a connection from another node.
    Authenticated { _held: Option<Held> },
}

impl UnauthenticatedConnections {
    /// The limit is a quarter of the limit for connections with a known user.
    pub fn new(config: &Config) -> Self {
        let max = (config.limits.connections / 4).max(1);
        Self::at_most(usize::try_from(max).unwrap_or(usize::MAX))
    }

    fn at_most(max: usize) -> Self {
        Self(Arc::new(Inner {
            max,
            queue: Mutex::default(),
        }))
    }

    /// Adds a connection. If there are too many, closes the one that has been silent the longest.
    pub(super) fn add(&self) -> Arc<ConnectionPermit> {
        let closing = CancellationToken::new();
        let number = self.enqueue(closing.clone());
        Arc::new(ConnectionPermit {
            unauthenticated: self.clone(),
            state: Mutex::new(State::New(number)),
            closing,
            has_sent_request: AtomicBool::new(false),
        })
    }

    fn enqueue(&self, closing: CancellationToken) -> u64 {
        let mut queue = self.0.queue.lock();
        queue.last += 1;
        let number = queue.last;
        queue.waiting.insert(number, closing);
        let excess = queue.waiting.len() > self.0.max;
        let oldest = excess.then(|| queue.waiting.pop_first()).flatten();
        drop(queue);
        if let Some((_, closing)) = oldest {
            closing.cancel();
        }
        number
    }

    fn remove(&self, number: u64) {
        self.0.queue.lock().waiting.remove(&number);
    }
}

impl Default for UnauthenticatedConnections {
    /// Without a limit.
    fn default() -> Self {
        Self::at_most(usize::MAX)
    }
}

impl ConnectionPermit {
    /// Completes when the connection must be closed: its first request did not arrive in time, or there were too many
    /// unauthenticated connections. The returned future keeps the permit until the future is dropped.
    pub(super) fn until_closed(self: Arc<Self>) -> BoxFuture<'static, ()> {
        async move {
            tokio::select! {
                () = self.closing.cancelled() => {}
                () = sleep(FIRST_REQUEST_TIMEOUT) => {}
            }
            if self.has_sent_request.load(Ordering::Relaxed) {
                self.closing.cancelled().await;
            }
            // A burst can evict a connection just before its authentication. Closing it would abort a running request.
            if matches!(*self.state.lock(), State::Authenticated { .. }) {
                pending::<()>().await;
            }
        }
        .boxed()
    }

    pub(super) fn record_request(&self) {
        self.has_sent_request.store(true, Ordering::Relaxed);
        let mut state = self.state.lock();
        if let State::New(number) = &mut *state {
            self.unauthenticated.remove(*number);
            *number = self.unauthenticated.enqueue(self.closing.clone());
        }
    }

    /// Marks the connection as authenticated, unless it already is. `hold` takes one connection from its user's share.
    pub(super) fn settle(
        &self,
        hold: impl FnOnce() -> Result<Option<Held>, ServiceError>,
    ) -> Result<(), ServiceError> {
        let mut state = self.state.lock();
        if let State::New(number) = *state {
            *state = State::Authenticated { _held: hold()? };
            self.unauthenticated.remove(number);
        }
        Ok(())
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        if let State::New(number) = *self.state.get_mut() {
            self.unauthenticated.remove(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use libra_service::{Holder, Limit};
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_connection_without_a_first_request_times_out() {
        let unauthenticated = UnauthenticatedConnections::default();
        let (silent, active) = (unauthenticated.add(), unauthenticated.add());
        active.record_request();
        let begun = Instant::now();
        silent.until_closed().await;
        assert_eq!(begun.elapsed().as_secs(), FIRST_REQUEST_TIMEOUT.as_secs());
        let hour = Duration::from_secs(3_600);
        assert!(timeout(hour, active.until_closed()).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_marked_for_eviction_stays_open_if_it_authenticates() {
        let unauthenticated = UnauthenticatedConnections::at_most(1);
        let (late, _newer) = (unauthenticated.add(), unauthenticated.add());
        late.record_request();
        late.settle(|| Ok(None)).unwrap();
        let hour = Duration::from_secs(3_600);
        assert!(timeout(hour, late.until_closed()).await.is_err());
    }

    #[test]
    fn eviction_picks_the_unauthenticated_connection_that_was_idle_longest() {
        let unauthenticated = UnauthenticatedConnections::at_most(2);
        let of_user = unauthenticated.add();
        let hold = || Holder::default().hold(Limit::Connections, 1);
        of_user.settle(|| hold().map(Some)).unwrap();
        let (first, second) = (unauthenticated.add(), unauthenticated.add());
        first.record_request();
        let _third = unauthenticated.add();
        let is_closed = |permit: &Arc<ConnectionPermit>| permit.closing.is_cancelled();
        assert_eq!(
            [&of_user, &first, &second].map(is_closed),
            [false, false, true]
        );
        drop(first);
        let _fourth = unauthenticated.add();
        assert_eq!(unauthenticated.0.queue.lock().waiting.len(), 2);
    }
}
