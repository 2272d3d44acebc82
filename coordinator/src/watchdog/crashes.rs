//! Decides whether a watchdog restarts its coordinator.
//!
//! PURE: no runtime and no clock; times are arguments.

use std::collections::VecDeque;
use std::time::Duration;

use libra_actors::panic_exit::EXIT_PANIC;
use libra_cli::EXIT_USAGE;
use libra_raft::{FATAL_EXIT_STATUS, NO_SPACE_EXIT_STATUS};

/// After this many crashes within [`CRASH_WINDOW`], the watchdog exits too, so that the service manager notices.
pub(super) const MAX_CRASHES: usize = 5;
pub(super) const CRASH_WINDOW: Duration = Duration::from_secs(60);
/// Delay before the second restart within [`CRASH_WINDOW`]. It doubles for each further restart; the first restart
/// has no delay.
const FIRST_RESTART_DELAY: Duration = Duration::from_millis(500);

/// How a coordinator has ended, with its exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The coordinator was asked to stop, or would fail again after a restart. The watchdog exits with the same code.
    Planned(u8),
    Crashed(u8),
    /// A write has failed because the disk was full. That is no crash, however often it happens.
    NoSpace,
}

impl Outcome {
    /// Classifies how a coordinator process has ended. `exit_code` is `None` if a signal ended the process.
    /// `was_registered`: whether the coordinator had joined its cluster. A coordinator that exits before it has
    /// joined, for example because a port is in use, is not restarted. A panic is always a crash.
    pub(super) fn of(
        exit_code: Option<i32>,
        signal: Option<i32>,
        was_registered: bool,
        was_stopped: bool,
    ) -> Self {
        let signal = signal.and_then(|signal| u8::try_from(signal).ok());
        let code = match (exit_code, signal) {
            (Some(code), _) => u8::try_from(code).unwrap_or(u8::MAX),
            (None, signal) => signal_exit_code(signal.unwrap_or_default()),
        };
        let is_final = [0, i32::from(EXIT_USAGE), FATAL_EXIT_STATUS].contains(&i32::from(code));
        let is_crash = signal.is_some() || exit_code == Some(EXIT_PANIC);
        if code == NO_SPACE_EXIT_STATUS && !was_stopped {
            Self::NoSpace
        } else if was_stopped || (!is_crash && (is_final || !was_registered)) {
            Self::Planned(code)
        } else {
            Self::Crashed(code)
        }
    }
}

/// The exit code that a shell reports for a process ended by this signal.
fn signal_exit_code(signal: u8) -> u8 {
    signal.saturating_add(128)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// The watchdog exits with this code.
    Exit(u8),
    /// The watchdog restarts the coordinator after this delay.
    Restart(Duration),
    /// The watchdog restarts the coordinator when its disk has space.
    AwaitSpace,
}

/// Times of the crashes within [`CRASH_WINDOW`].
#[derive(Debug, Default)]
pub(super) struct Crashes(VecDeque<Duration>);

impl Crashes {
    pub(super) fn next(&mut self, outcome: Outcome, now: Duration) -> Next {
        let code = match outcome {
            Outcome::Planned(code) => return Next::Exit(code),
            Outcome::Crashed(code) => code,
            Outcome::NoSpace => return Next::AwaitSpace,
        };
        self.0.retain(|at| now.saturating_sub(*at) < CRASH_WINDOW);
        self.0.push_back(now);
        match self.0.len() {
            1 => Next::Restart(Duration::ZERO),
            MAX_CRASHES.. => Next::Exit(code),
            crashes => Next::Restart(FIRST_RESTART_DELAY * (1 << (crashes - 2))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exits_are_classified_as_planned_or_crashed() {
        for code in [0, 2, 70] {
            let outcome = Outcome::of(Some(code), None, true, false);
            assert_eq!(outcome, Outcome::Planned(code as u8));
        }
        assert_eq!(Outcome::of(Some(75), None, false, false), Outcome::NoSpace);
        assert_eq!(
            Outcome::of(Some(75), None, true, true),
            Outcome::Planned(75)
        );
        assert_eq!(Outcome::of(Some(1), None, true, false), Outcome::Crashed(1));
        assert_eq!(
            Outcome::of(Some(1), None, false, false),
            Outcome::Planned(1)
        );
        assert_eq!(
            Outcome::of(Some(101), None, false, false),
            Outcome::Crashed(101)
        );
        assert_eq!(
            Outcome::of(None, Some(9), false, false),
            Outcome::Crashed(137)
        );
        assert_eq!(
            Outcome::of(None, Some(9), true, true),
            Outcome::Planned(137)
        );
    }

    #[test]
    fn the_watchdog_exits_after_five_crashes_within_a_minute() {
        let mut crashes = Crashes::default();
        let mut at = |seconds| crashes.next(Outcome::Crashed(137), Duration::from_secs(seconds));
        let restart = |ms| Next::Restart(Duration::from_millis(ms));
        assert_eq!(at(0), restart(0));
        assert_eq!(at(1), restart(500));
        assert_eq!(at(2), restart(1_000));
        assert_eq!(at(3), restart(2_000));
        assert_eq!(at(60), restart(2_000), "the first was a minute ago");
        assert_eq!(at(60), Next::Exit(137));
        assert_eq!(at(200), restart(0));
    }
}
