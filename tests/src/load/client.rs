//! A client that submits statements, waits for each end, and reads the results.
//!
//! **Invariant:** a statement without a key is submitted exactly once. With a key, the submit is
//! repeated until there is a response, and sometimes once more.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::sleep;

use super::calls::{Calls, Lookup};
use crate::evidence::{Answer, Dialect, ExpectedEnd, Kind, Work};
use crate::harness::State;
use crate::rng::Rng;

/// Pause after a call without a response, so that clients do not flood a dead coordinator.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Time limit for repeating a request. The checkers report what is missing then.
const RETRY_LIMIT: Duration = Duration::from_secs(60);

/// Becomes true when clients must not submit new statements.
pub(crate) type Stop = watch::Receiver<bool>;

/// One client.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) calls: Calls,
    pub(crate) rng: Rng,
    pub(crate) dialect: Dialect,
    pub(crate) stop: Stop,
}

impl Client {
    /// Runs statements until the stop signal, and finishes the last one.
    pub(crate) async fn run(mut self) {
        while !*self.stop.borrow() {
            let work = Work::draw(self.dialect, &mut self.rng);
            if let Some(job) = self.submit(&work).await {
                self.complete(&work, &job).await;
            }
        }
    }

    async fn submit(&mut self, work: &Work) -> Option<String> {
        if work.key.is_none() {
            let answer = self.calls.submit(work).await;
            return self.accepted(answer).await;
        }
        let deadline = Instant::now() + RETRY_LIMIT;
        while Instant::now() < deadline {
            let answer = if self.rng.once_in(8) {
                let (first, second) = (self.calls.submit(work), self.calls.submit(work));
                let (first, second) = tokio::join!(first, second);
                if matches!(first, Answer::Ok(_)) {
                    first
                } else {
                    second
                }
            } else {
                self.calls.submit(work).await
            };
            let Some(job) = self.accepted(answer).await else {
                continue;
            };
            if self.rng.once_in(5) {
                self.calls.submit(work).await;
            }
            return Some(job);
        }
        None
    }

    async fn accepted(&mut self, answer: Answer) -> Option<String> {
        match answer {
            Answer::Ok(job) => Some(job),
            Answer::Refused(_) | Answer::Unknown(_) => {
                sleep(RETRY_PAUSE).await;
                None
            }
        }
    }

    async fn complete(&mut self, work: &Work, job: &str) {
        let stopped = match work.kind {
            Kind::Cancelled => true,
            Kind::Writing => !self.rng.once_in(4),
            Kind::Short | Kind::Rows | Kind::Big | Kind::Slow | Kind::Failing => false,
        };
        if stopped {
            let deadline = Instant::now() + RETRY_LIMIT;
            // With a long queue, the pause alone would cancel only queued statements.
            if self.rng.once_in(2) {
                while matches!(self.calls.look(job, 0).await, Lookup::Found(State::Queued))
                    && Instant::now() < deadline
                {
                    sleep(RETRY_PAUSE).await;
                }
            }
            sleep(Duration::from_millis(self.rng.below(900))).await;
            while !self.calls.cancel(job).await && Instant::now() < deadline {
                sleep(RETRY_PAUSE).await;
            }
        }
        if follow(&self.calls, job).await == Some(State::Succeeded) {
            self.read(job, &work.wants).await;
            if self.rng.once_in(4) {
                self.read(job, &work.wants).await;
            }
        }
        if self.rng.once_in(6) && self.dialect == Dialect::Stub && work.key.is_some() {
            // The key must still work long after the statement's end.
            self.calls.submit(work).await;
        }
    }

    async fn read(&mut self, job: &str, wants: &ExpectedEnd) {
        let deadline = Instant::now() + RETRY_LIMIT;
        while !self.calls.read(job, Some(wants)).await {
            if Instant::now() > deadline {
                self.calls.cannot_be_read(job);
                return;
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Waits for the final state of a statement. `None` if it is lost or does not end; the checkers report that.
pub(crate) async fn follow(calls: &Calls, job: &str) -> Option<State> {
    let deadline = Instant::now() + RETRY_LIMIT;
    while Instant::now() < deadline {
        match calls.look(job, 1).await {
            Lookup::Found(state) if state.has_ended() => return Some(state),
            Lookup::Found(_) => {}
            Lookup::NotFound => return None,
            Lookup::NoResponse => sleep(RETRY_PAUSE).await,
        }
    }
    None
}
