//! Timers for background tasks: [`every`] for a task on each node, [`LeaderRounds`] for a task on the leader.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Interval, MissedTickBehavior, interval};

/// Ticks at once, and then once in each `period`. Ticks that were missed are not made up.
pub fn every(period: Duration) -> Interval {
    let mut clock = interval(period);
    clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
    clock
}

/// The rounds of a task that works only on the leader: one at its election, and then one in each period.
///
/// A round is never interrupted. So it can outlast the leadership, and should propose with its term.
pub struct LeaderRounds {
    leadership: watch::Receiver<Option<u64>>,
    clock: Interval,
}

/// A round that is due.
#[derive(Debug, PartialEq, Eq)]
pub struct Round {
    /// The term that this node leads.
    pub term: u64,
    /// Whether a wake-up has started the round before its time.
    pub is_early: bool,
}

impl LeaderRounds {
    /// `leadership` is [`crate::ports::RegistryPort::leadership`].
    pub fn new(leadership: watch::Receiver<Option<u64>>, period: Duration) -> Self {
        let clock = every(period);
        Self { leadership, clock }
    }

    /// Waits for the next round, and returns its term.
    pub async fn next(&mut self) -> u64 {
        self.next_with(&mut ()).await
    }

    /// Like [`Self::next`]. Resets `state` as soon as the leadership changes, because another leader may act meanwhile.
    pub async fn next_with(&mut self, state: &mut impl Default) -> u64 {
        let reset = || *state = Default::default();
        self.next_or(pending::<()>(), reset).await.term
    }

    /// Waits for the next round, which `wake_up` can start early. Calls `reset` as soon as the leadership changes.
    pub async fn next_or(&mut self, wake_up: impl Future, mut reset: impl FnMut()) -> Round {
        let mut wake_up = pin!(wake_up);
        loop {
            let term = *self.leadership.borrow();
            let due = async {
                let Some(term) = term else {
                    return pending().await;
                };
                tokio::select! {
                    biased;
                    _ = self.clock.tick() => Round { term, is_early: false },
                    _ = &mut wake_up => Round { term, is_early: true },
                }
            };
            tokio::select! {
                biased;
                Ok(()) = self.leadership.changed() => reset(),
                round = due => return round,
            }
            self.clock.reset_immediately();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, timeout};

    use super::*;

    const PERIOD: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn the_periodic_timer_restarts_at_each_election() {
        let (leadership, receiver) = watch::channel(None);
        let mut rounds = LeaderRounds::new(receiver, PERIOD);
        assert!(timeout(PERIOD * 3, rounds.next()).await.is_err());
        for term in [4, 5] {
            leadership.send_replace(Some(term));
            let elected = Instant::now();
            for periods in 0..3 {
                assert_eq!(rounds.next().await, term);
                assert_eq!(elected.elapsed(), PERIOD * periods);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_state_of_a_periodic_task_is_reset_when_leadership_is_lost() {
        let (leadership, receiver) = watch::channel(Some(4));
        let mut rounds = LeaderRounds::new(receiver, PERIOD);
        let mut state = 1;
        rounds.next_with(&mut state).await;
        assert_eq!(state, 1);

        leadership.send_replace(None);
        leadership.send_replace(Some(4));
        rounds.next_with(&mut state).await;
        assert_eq!(state, 0, "the quorum was lost during a round");

        state = 1;
        leadership.send_replace(None);
        drop(leadership);
        assert!(
            timeout(PERIOD * 3, rounds.next_with(&mut state))
                .await
                .is_err()
        );
        assert_eq!(state, 0, "a follower keeps nothing");
    }

    #[tokio::test(start_paused = true)]
    async fn waking_the_timer_fires_it_early_only_on_the_leader() {
        let (leadership, receiver) = watch::channel(Some(4));
        let mut rounds = LeaderRounds::new(receiver, PERIOD);
        for is_early in [false, true] {
            let round = rounds.next_or(async {}, || {}).await;
            assert_eq!(round, Round { term: 4, is_early });
        }
        leadership.send_replace(None);
        assert!(
            timeout(PERIOD * 3, rounds.next_or(async {}, || {}))
                .await
                .is_err()
        );
    }
}
