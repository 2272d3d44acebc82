//! The lease of this node, shared by all its actors.
//!
//! The lease is measured by the monotonic clock. Tests can switch this off ([`Safety::MonotonicLease`]): then the
//! lease is measured by the wall clock.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use libra_proto::safety::{self, Safety};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::owner::{LeasePeriod, OwnerLease};

/// The lease of this node. While it is held, the node may act for its sessions. Cheap to clone; all clones share
/// one lease.
#[derive(Clone)]
pub struct Lease(Kind);

#[derive(Clone)]
enum Kind {
    /// The lease never expires. Used in a cluster of one node, where no other node can take over the sessions.
    Perpetual,
    Renewed(Arc<Inner>),
}

struct Inner {
    began: Instant,
    owner: Mutex<OwnerLease>,
    /// Sends a notification after each renewal.
    renewals: watch::Sender<()>,
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Lease").field(&self.period()).finish()
    }
}

/// State of a lease at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseView {
    /// Whether the lease is held, so that this node may act.
    pub held: bool,
    /// Time until the lease expires if it is not renewed. Zero if it has expired, or if it never expires.
    pub left: Duration,
    /// How many times the lease has expired.
    pub expirations: u64,
}

impl Lease {
    /// A lease that never expires.
    pub fn perpetual() -> Self {
        Self(Kind::Perpetual)
    }

    /// A lease of this length. It is not held before its first renewal.
    pub fn new(length: Duration) -> Self {
        Self(Kind::Renewed(Arc::new(Inner {
            began: Instant::now(),
            owner: Mutex::new(OwnerLease::new(length)),
            renewals: watch::Sender::new(()),
        })))
    }

    /// The number of the current period; `None` while the lease is expired. As long as the number stays the
    /// same, the lease has not expired in between.
    pub fn period(&self) -> Option<LeasePeriod> {
        match &self.0 {
            Kind::Perpetual => Some(LeasePeriod(1)),
            Kind::Renewed(inner) => inner.owner.lock().period(inner.now()),
        }
    }

    /// The current state of the lease.
    pub fn observe(&self) -> LeaseView {
        match &self.0 {
            Kind::Perpetual => LeaseView {
                held: true,
                left: Duration::ZERO,
                expirations: 0,
            },
            Kind::Renewed(inner) => {
                let now = inner.now();
                let owner = inner.owner.lock();
                let left = owner.left(now);
                LeaseView {
                    held: !left.is_zero(),
                    left,
                    expirations: owner.expirations(now),
                }
            }
        }
    }

    /// Waits until the lease is held, and returns the current period.
    pub async fn until_held(&self) -> LeasePeriod {
        let Kind::Renewed(inner) = &self.0 else {
            return LeasePeriod(1);
        };
        let mut renewals = inner.renewals.subscribe();
        loop {
            if let Some(period) = self.period() {
                return period;
            }
            // This cannot fail, because `inner` still has the sender.
            let _ = renewals.changed().await;
        }
    }

    /// Extends the lease after the leader has confirmed the renewal that was sent at `sent`.
    pub fn renewed(&self, sent: Instant) {
        if let Kind::Renewed(inner) = &self.0 {
            let now = inner.now();
            let sent = now.saturating_sub(sent.elapsed());
            inner.owner.lock().renewed(sent, now);
            inner.renewals.send_replace(());
        }
    }

    /// Ends the lease, because the leader refused to renew it.
    pub fn end(&self) {
        if let Kind::Renewed(inner) = &self.0 {
            inner.owner.lock().end();
        }
    }
}

impl Inner {
    /// The current time of the clock by which the lease is measured.
    fn now(&self) -> Duration {
        if safety::is_off(Safety::MonotonicLease) {
            wall_clock()
        } else {
            self.began.elapsed()
        }
    }
}

/// Time since the Unix epoch, by this node's wall clock.
fn wall_clock() -> Duration {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    since_epoch
        .unwrap_or_default()
        .saturating_sub(safety::wall_clock_is_back_by())
}

#[cfg(all(test, feature = "safety-switches"))]
mod tests {
    use libra_proto::safety::turn_off;

    use super::*;

    /// The test advances only the tokio clock. So a lease that is measured by the wall clock seems not to expire.
    #[tokio::test(start_paused = true)]
    async fn a_lease_measured_by_the_wall_clock_can_outlast_its_duration() {
        let second = Duration::from_secs(1);
        let lease = Lease::new(second * 60);
        lease.renewed(Instant::now());
        tokio::time::advance(second * 61).await;
        assert_eq!(lease.period(), None);
        turn_off(&[Safety::MonotonicLease]);
        lease.renewed(Instant::now());
        tokio::time::advance(second * 61).await;
        assert!(lease.period().is_some());
    }
}
