//! Decides when a crashed actor is restarted.
//!
//! PURE: no runtime and no clock; times are arguments. The limit works as in Erlang/OTP: at most `intensity`
//! restarts within `period`. The delay before a restart grows exponentially.

use std::collections::VecDeque;
use std::time::Duration;

/// Limits for the restarts of a crashed actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartPolicy {
    /// Maximum number of restarts within `period`. After the next crash, the actor is not restarted.
    pub intensity: usize,
    /// Restarts that are longer ago than this do not count.
    pub period: Duration,
    /// Delay before the first restart. Doubled for each further restart within `period`.
    pub first_backoff: Duration,
    /// Maximum delay before a restart.
    pub max_backoff: Duration,
}

impl Default for RestartPolicy {
    fn default() -> Self {
        Self {
            intensity: 5,
            period: Duration::from_secs(60),
            first_backoff: Duration::from_millis(50),
            max_backoff: Duration::from_secs(5),
        }
    }
}

/// What to do about a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Restart after this delay.
    Restart(Duration),
    /// Do not restart: the actor has crashed too often.
    GiveUp,
}

/// The recent crashes of one actor.
#[derive(Debug, Clone, Default)]
pub(crate) struct CrashHistory {
    crashes_ms: VecDeque<u64>,
}

impl CrashHistory {
    /// Records a crash at `now_ms` (monotonic clock), and decides whether the actor is restarted.
    pub(crate) fn crashed(&mut self, policy: &RestartPolicy, now_ms: u64) -> Verdict {
        let period = u64::try_from(policy.period.as_millis()).unwrap_or(u64::MAX);
        while self
            .crashes_ms
            .front()
            .is_some_and(|at| now_ms.saturating_sub(*at) > period)
        {
            self.crashes_ms.pop_front();
        }
        if self.crashes_ms.len() >= policy.intensity {
            return Verdict::GiveUp;
        }
        let doublings = u32::try_from(self.crashes_ms.len())
            .unwrap_or(u32::MAX)
            .min(16);
        self.crashes_ms.push_back(now_ms);
        let wait = policy.first_backoff.saturating_mul(1 << doublings);
        Verdict::Restart(wait.min(policy.max_backoff))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_backoff_doubles_until_the_crash_limit_is_reached() {
        let policy = RestartPolicy {
            intensity: 3,
            ..RestartPolicy::default()
        };
        let mut history = CrashHistory::default();
        let verdicts: Vec<_> = (0..4).map(|n| history.crashed(&policy, n)).collect();
        let restart = |ms| Verdict::Restart(Duration::from_millis(ms));
        assert_eq!(
            verdicts,
            [restart(50), restart(100), restart(200), Verdict::GiveUp]
        );
    }

    #[test]
    fn old_crashes_do_not_count_toward_the_crash_limit() {
        let policy = RestartPolicy {
            intensity: 1,
            ..RestartPolicy::default()
        };
        let mut history = CrashHistory::default();
        assert!(matches!(history.crashed(&policy, 0), Verdict::Restart(_)));
        assert_eq!(history.crashed(&policy, 60_000), Verdict::GiveUp);
        assert!(matches!(
            history.crashed(&policy, 60_001),
            Verdict::Restart(_)
        ));
    }

    #[test]
    fn restart_backoff_is_capped_at_five_seconds() {
        let policy = RestartPolicy {
            intensity: 100,
            ..RestartPolicy::default()
        };
        let mut history = CrashHistory::default();
        let last = (0..100).map(|n| history.crashed(&policy, n)).last();
        assert_eq!(last, Some(Verdict::Restart(Duration::from_secs(5))));
    }
}
