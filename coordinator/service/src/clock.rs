//! Reads the wall clock for the timestamps of commands, and the machine's uptime.
//!
//! **Invariant:** a command's timestamp is never earlier than the registry's time, which is the latest timestamp of
//! all commands that this node has applied. A node with a fast clock can move the registry's time ahead of this node's
//! clock. Then the registry's time still advances, but more slowly than real time, until this node's clock has caught
//! up.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;

/// While the registry's time is ahead of this node's clock, the registry's time advances at 15/16 of real speed.
const SLOWDOWN: u32 = 16;

/// The current time in milliseconds since the Unix epoch. 0 if the clock shows a time before the epoch.
pub fn now_ms() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    millis(since)
}

/// Milliseconds since the machine started, including the time in which it slept. Changes of the wall clock have no
/// effect.
///
/// Uses libc, because simulations replace the clock functions of libc. `rustix` would call the kernel directly.
pub fn uptime_ms() -> u64 {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    const UPTIME: ClockId = ClockId::CLOCK_BOOTTIME;
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    const UPTIME: ClockId = ClockId::CLOCK_MONOTONIC;
    clock_gettime(UPTIME).map_or(0, |uptime| millis(uptime.into()))
}

/// The clock for the timestamps of commands.
#[derive(Debug)]
pub struct CommandClock(Mutex<LastSeen>);

/// A registry time, and the moment when this node saw it. The node estimates the current registry time from these two
/// values. If the node sees a registry time that is later than the estimate, the later time replaces the stored time.
#[derive(Debug, Clone, Copy)]
struct LastSeen {
    registry_ms: u64,
    at: Instant,
}

impl Default for CommandClock {
    fn default() -> Self {
        Self(Mutex::new(LastSeen {
            registry_ms: 0,
            at: Instant::now(),
        }))
    }
}

impl CommandClock {
    /// Returns the timestamp for a new command. `registry_ms` is the latest timestamp of the commands that this node
    /// has applied.
    pub fn now_ms(&self, registry_ms: u64) -> u64 {
        let mut seen = self.0.lock();
        now_ms().max(seen.advance(registry_ms, Instant::now()))
    }
}

impl LastSeen {
    fn advance(&mut self, registry_ms: u64, now: Instant) -> u64 {
        let passed = now.saturating_duration_since(self.at);
        let passed_ms = millis(passed - passed / SLOWDOWN);
        let estimated = self.registry_ms.saturating_add(passed_ms);
        if registry_ms > estimated {
            *self = Self {
                registry_ms,
                at: now,
            };
        }
        registry_ms.max(estimated)
    }
}

/// Whole milliseconds, at most [`u64::MAX`].
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Columns: description, the registry's time (ms), seconds since the start, expected time (ms).
    #[test]
    fn the_clock_runs_slower_if_the_registry_time_is_in_the_future() {
        let rows = [
            ("ahead of all", 600_000, 0, 600_000),
            ("nothing was committed since", 600_000, 16, 615_000),
            ("what this node proposed then", 615_000, 16, 615_000),
            ("it goes on", 615_000, 32, 630_000),
            ("a clock that is further ahead", 900_000, 32, 900_000),
            ("and on from there", 900_000, 48, 915_000),
        ];
        let began = Instant::now();
        let mut seen = LastSeen {
            registry_ms: 0,
            at: began,
        };
        for (what, registry_ms, after, expected) in rows {
            let now = began + Duration::from_secs(after);
            assert_eq!(seen.advance(registry_ms, now), expected, "{what}");
        }
    }

    #[test]
    fn uptime_advances_with_elapsed_time() {
        let (began, uptime) = (Instant::now(), uptime_ms());
        assert!(uptime > 0);
        while began.elapsed() < Duration::from_millis(20) {
            std::hint::spin_loop();
        }
        let passed = uptime_ms() - uptime;
        assert!((19..5_000).contains(&passed), "{passed}");
    }

    #[test]
    fn the_clock_uses_the_later_of_wall_time_and_registry_time() {
        let clock = CommandClock::default();
        let before = now_ms();
        assert!(clock.now_ms(before / 2) >= before);
        let ahead = before + 1_000_000;
        assert!((ahead..ahead + 100_000).contains(&clock.now_ms(ahead)));
        // Even if the registry's time is behind again, the clock does not go back.
        assert!(clock.now_ms(before / 2) >= ahead);
    }
}
