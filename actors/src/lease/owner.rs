//! The expiry of a lease, as computed by the node that holds it.
//!
//! PURE: no runtime and no clock. Times are arguments: the time since any fixed moment, by this process's
//! monotonic clock.
//!
//! **Invariant:** a lease runs from the time at which its renewal was sent. The leader counts from the later
//! time at which the renewal arrived. So the lease expires here before the leader may give this node's sessions
//! away.

use std::time::Duration;

/// Number of a period in which the lease is held without interruption. A renewal after an expiry starts a new
/// period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeasePeriod(pub(super) u64);

/// Computes when this node's lease expires, from times that are passed in. `Lease` adds a clock, and is shared.
#[derive(Debug, Clone)]
pub struct OwnerLease {
    length: Duration,
    /// When the lease expires. Zero before the first renewal.
    until: Duration,
    periods: u64,
}

impl OwnerLease {
    /// A lease of this length. It is not held before its first renewal.
    pub fn new(length: Duration) -> Self {
        Self {
            length,
            until: Duration::ZERO,
            periods: 0,
        }
    }

    /// Extends the lease after the leader has confirmed a renewal. The renewal was sent at `sent`, and the
    /// answer arrived at `now`.
    pub fn renewed(&mut self, sent: Duration, now: Duration) {
        let until = sent.saturating_add(self.length);
        if until <= now {
            return;
        }
        if self.period(now).is_none() {
            self.periods += 1;
        }
        self.until = self.until.max(until);
    }

    /// Ends the lease, because the leader refused to renew it.
    pub fn end(&mut self) {
        self.until = Duration::ZERO;
    }

    /// Time until the lease expires if it is not renewed. Zero if it has expired.
    pub(super) fn left(&self, now: Duration) -> Duration {
        self.until.saturating_sub(now)
    }

    /// How many times the lease has expired until `now`.
    pub(super) fn expirations(&self, now: Duration) -> u64 {
        let held = u64::from(self.period(now).is_some());
        self.periods.saturating_sub(held)
    }

    /// The number of the current period; `None` if the lease is not held at `now`. As long as the number
    /// stays the same, the lease has not expired in between.
    pub fn period(&self, now: Duration) -> Option<LeasePeriod> {
        (now < self.until).then_some(LeasePeriod(self.periods))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn a_lease_starts_when_its_renewal_was_sent() {
        let mut lease = OwnerLease::new(ms(1_200));
        assert_eq!(lease.period(ms(0)), None);
        lease.renewed(ms(100), ms(900));
        assert_eq!(lease.period(ms(1_299)), Some(LeasePeriod(1)));
        assert_eq!(lease.period(ms(1_300)), None);
    }

    #[test]
    fn an_expiration_is_counted_once_as_soon_as_the_lease_ends() {
        let mut lease = OwnerLease::new(ms(1_200));
        assert_eq!((lease.left(ms(50)), lease.expirations(ms(50))), (ms(0), 0));
        lease.renewed(ms(100), ms(150));
        assert_eq!(
            (lease.left(ms(300)), lease.expirations(ms(300))),
            (ms(1_000), 0)
        );
        assert_eq!(
            (lease.left(ms(1_300)), lease.expirations(ms(1_300))),
            (ms(0), 1)
        );
        lease.renewed(ms(2_000), ms(2_100));
        assert_eq!(lease.expirations(ms(2_200)), 1);
        lease.end();
        assert_eq!(lease.expirations(ms(2_300)), 2);
    }

    #[test]
    fn a_reply_delayed_by_a_full_lease_does_not_renew_the_lease() {
        let mut lease = OwnerLease::new(ms(1_200));
        lease.renewed(ms(100), ms(1_300));
        assert_eq!(lease.period(ms(1_300)), None);
        lease.renewed(ms(1_000), ms(1_400));
        assert_eq!(
            lease.period(ms(1_400)),
            Some(LeasePeriod(1)),
            "the first that counts"
        );
    }

    #[test]
    fn a_reply_to_an_older_renewal_does_not_shorten_the_lease() {
        let mut lease = OwnerLease::new(ms(1_200));
        lease.renewed(ms(500), ms(600));
        lease.renewed(ms(100), ms(700));
        assert_eq!(lease.period(ms(1_699)), Some(LeasePeriod(1)));
    }

    #[test]
    fn a_renewal_just_after_expiry_starts_a_new_lease_period() {
        let mut lease = OwnerLease::new(ms(1_200));
        lease.renewed(ms(0), ms(10));
        lease.renewed(ms(1_100), ms(1_199));
        assert_eq!(lease.period(ms(1_200)), Some(LeasePeriod(1)), "no gap");
        lease.renewed(ms(2_299), ms(2_301));
        assert_eq!(
            lease.period(ms(2_301)),
            Some(LeasePeriod(2)),
            "a gap of 1 ms"
        );
    }

    #[test]
    fn an_ended_lease_is_invalid_until_the_next_renewal() {
        let mut lease = OwnerLease::new(ms(1_200));
        lease.renewed(ms(0), ms(10));
        lease.end();
        assert_eq!(lease.period(ms(11)), None);
        lease.renewed(ms(20), ms(30));
        assert_eq!(lease.period(ms(31)), Some(LeasePeriod(2)));
    }
}
