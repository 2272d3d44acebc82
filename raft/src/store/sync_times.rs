//! Durations of the log's syncs: a histogram since the start, and percentiles of the newest syncs.
//!
//! **Invariant:** memory is bounded. A new duration is recorded without waiting, except while a reader copies the
//! newest durations.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

/// Upper bounds of the histogram's buckets, in microseconds. The lowest bounds suit a fast disk whose cache survives a
/// power cut. The highest bounds suit a disk that hangs.
const BOUNDS_US: [u64; 14] = [
    250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 10_000_000,
];
/// Number of recent durations that are kept. Under load, they cover the last second or two.
const MAX_RECENT_SYNCS: usize = 1024;

/// Statistics about the durations of the log's syncs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncTimes {
    /// Number of syncs since the start of the node.
    pub count: u64,
    /// Total duration of all syncs.
    pub total: Duration,
    /// The histogram: pairs of a duration and the number of syncs that took at most this long, sorted by duration.
    /// Syncs slower than the last duration are only in `count`.
    pub at_most: Vec<(Duration, u64)>,
    /// Percentiles of the newest syncs; `None` = no sync yet.
    pub newest: Option<NewestSyncs>,
}

/// Percentiles of the durations of the newest syncs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewestSyncs {
    /// Number of syncs that the percentiles are about, at most 1024.
    pub samples: usize,
    /// The median duration.
    pub p50: Duration,
    /// 99th percentile.
    pub p99: Duration,
    /// Duration of the slowest sync.
    pub max: Duration,
}

/// Records the duration of syncs.
#[derive(Debug, Default)]
pub(crate) struct SyncRecorder {
    classes: [AtomicU64; BOUNDS_US.len()],
    count: AtomicU64,
    total_us: AtomicU64,
    newest: Mutex<Ring>,
}

#[derive(Debug, Default)]
struct Ring {
    micros: Vec<u64>,
    next: usize,
}

impl SyncRecorder {
    pub(crate) fn record(&self, took: Duration) {
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        if let Some(class) = BOUNDS_US.iter().position(|bound| us <= *bound) {
            self.classes[class].fetch_add(1, Ordering::Relaxed);
        }
        self.total_us.fetch_add(us, Ordering::Relaxed);
        self.count.fetch_add(1, Ordering::Relaxed);
        let mut ring = self.newest.lock();
        let next = ring.next;
        match ring.micros.get_mut(next) {
            Some(place) => *place = us,
            None => ring.micros.push(us),
        }
        ring.next = (next + 1) % MAX_RECENT_SYNCS;
    }

    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    pub(crate) fn read(&self) -> SyncTimes {
        // Read the buckets before the total count. Otherwise, a sync that ends meanwhile could make the sum of the
        // buckets larger than the count.
        let mut sum = 0;
        let classes = BOUNDS_US.iter().zip(&self.classes);
        let at_most = classes.map(|(bound, class)| {
            sum += class.load(Ordering::Relaxed);
            (Duration::from_micros(*bound), sum)
        });
        let at_most: Vec<_> = at_most.collect();
        let mut newest = {
            let ring = self.newest.lock();
            ring.micros.clone()
        };
        SyncTimes {
            total: Duration::from_micros(self.total_us.load(Ordering::Relaxed)),
            count: self.count().max(sum),
            at_most,
            newest: newest_of(&mut newest),
        }
    }
}

fn newest_of(micros: &mut [u64]) -> Option<NewestSyncs> {
    micros.sort_unstable();
    let at = |percent: usize| {
        let rank = (micros.len() * percent).div_ceil(100).max(1) - 1;
        micros.get(rank).copied().map(Duration::from_micros)
    };
    Some(NewestSyncs {
        samples: micros.len(),
        p50: at(50)?,
        p99: at(99)?,
        max: at(100)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn us(us: u64) -> Duration {
        Duration::from_micros(us)
    }

    #[test]
    fn statistics_are_empty_before_the_first_sync() {
        let times = SyncRecorder::default().read();
        assert_eq!((times.count, times.newest), (0, None));
        assert!(times.at_most.iter().all(|(_, syncs)| *syncs == 0));
    }

    #[test]
    fn the_sync_histogram_has_cumulative_buckets() {
        let clock = SyncRecorder::default();
        for time in [us(100), us(1_000), us(1_001), us(60_000_000)] {
            clock.record(time);
        }
        let times = clock.read();
        assert_eq!((times.count, times.total), (4, us(60_002_101)));
        let at_most = |bound| {
            times
                .at_most
                .iter()
                .find(|(b, _)| *b == us(bound))
                .unwrap()
                .1
        };
        assert_eq!(
            [
                at_most(250),
                at_most(1_000),
                at_most(2_500),
                at_most(10_000_000)
            ],
            [1, 2, 3, 3]
        );
        let newest = times.newest.unwrap();
        assert_eq!((newest.samples, newest.p50), (4, us(1_000)));
        assert_eq!((newest.p99, newest.max), (us(60_000_000), us(60_000_000)));
    }

    #[test]
    fn percentiles_cover_only_the_latest_1024_syncs() {
        let clock = SyncRecorder::default();
        clock.record(us(9_000_000));
        for time in 1..=1024 {
            clock.record(us(time));
        }
        let newest = clock.read().newest.unwrap();
        assert_eq!(
            newest,
            NewestSyncs {
                samples: 1024,
                p50: us(512),
                p99: us(1_014),
                max: us(1_024),
            }
        );
    }
}
