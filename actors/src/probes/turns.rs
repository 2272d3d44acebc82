//! Decides when the probes of one user on one server are sent. The plug-in lets the users take turns.
//!
//! PURE: no runtime, no clock, no network.
//!
//! **Invariant:** probes that had to wait never fill all [`PLACES`], so a new probe can start despite a backlog.

use std::collections::VecDeque;

/// Maximum number of probes that run at the same time for one user.
const PLACES: usize = 4;

/// The running probes, and the waiting ones as values of `T`.
#[derive(Debug)]
pub(super) struct Turns<T> {
    running: usize,
    /// The oldest first.
    waiting: VecDeque<T>,
    was_newest_last: bool,
}

impl<T> Default for Turns<T> {
    fn default() -> Self {
        Self {
            running: 0,
            waiting: VecDeque::new(),
            was_newest_last: false,
        }
    }
}

impl<T> Turns<T> {
    /// Adds a probe. Returns it if it may start now, and otherwise queues it.
    pub(super) fn add(&mut self, probe: T) -> Option<T> {
        if self.running < PLACES {
            self.running += 1;
            return Some(probe);
        }
        self.waiting.push_back(probe);
        None
    }

    /// Records the end of a running probe, and returns the probe that starts in its place.
    ///
    /// The newest and the oldest waiting probe alternate, so that a new query does not wait for a whole backlog, and no
    /// probe starves.
    pub(super) fn end(&mut self) -> Option<T> {
        if self.running == PLACES || self.waiting.is_empty() {
            self.running = self.running.saturating_sub(1);
            return None;
        }
        self.was_newest_last = !self.was_newest_last;
        if self.was_newest_last {
            self.waiting.pop_back()
        } else {
            self.waiting.pop_front()
        }
    }

    /// Whether no probe runs or waits.
    pub(super) fn is_idle(&self) -> bool {
        self.running == 0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn with_backlog(probes: u32) -> Turns<u32> {
        let mut turns = Turns::default();
        let started: Vec<_> = (0..probes).filter_map(|it| turns.add(it)).collect();
        assert_eq!(started, [0, 1, 2, 3]);
        turns
    }

    #[test]
    fn a_probe_behind_a_backlog_starts_at_once() {
        let mut turns = with_backlog(1_000);
        assert_eq!(turns.end(), None);
        for late in 1_000..1_010 {
            assert!(turns.end().is_some());
            assert_eq!(turns.add(late), Some(late));
            assert_eq!(turns.end(), None);
        }
    }

    #[test]
    fn the_newest_and_the_oldest_probe_alternate() {
        let mut turns = with_backlog(9);
        let order: Vec<_> = (0..6).filter_map(|_| turns.end()).collect();
        assert_eq!(order, [8, 4, 7, 5, 6]);
    }

    proptest! {
        #[test]
        fn each_probe_starts_once_and_the_places_suffice(arrivals in prop::collection::vec(any::<bool>(), 0..200)) {
            let (mut turns, mut added, mut ended) = (Turns::default(), 0, 0);
            let mut started = Vec::new();
            for is_arrival in arrivals.into_iter().chain([false; 200]) {
                if is_arrival {
                    started.extend(turns.add(added));
                    added += 1;
                } else if ended < started.len() {
                    ended += 1;
                    started.extend(turns.end());
                }
                prop_assert!(started.len() - ended <= PLACES);
                prop_assert_eq!(turns.is_idle(), ended == added);
            }
            started.sort_unstable();
            prop_assert_eq!(started, Vec::from_iter(0..added));
        }
    }
}
