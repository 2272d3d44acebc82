//! Runs small statements in one session, one after another, on whichever node responds. The time
//! from submit to success shows how long the session was unavailable. The same statements keep pools full.

use std::time::{Duration, Instant};

use super::pause;
use crate::evidence::{Answer, Dialect, Served, Work};
use crate::harness::State;
use crate::load::calls::Calls;
use crate::load::client::{Stop, follow};

/// Duration of a statement in Spark, in ms.
const STATEMENT_MS: u64 = 10;
const POOL_STATEMENT_MS: u64 = 300;
/// Pause before the next attempt.
const RETRY_PAUSE_MS: u64 = 20;
/// A statement is given up after this time: the session is unavailable.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(60);

pub(super) async fn run(calls: Calls, dialect: Dialect, rest_ms: u64, stop: Stop) {
    while !*stop.borrow() {
        let began = calls.recorder.now();
        if complete(&calls, &Work::probe(dialect, STATEMENT_MS)).await == Some(State::Succeeded) {
            let served = Served {
                session: calls.session.to_string(),
                span: calls.recorder.since(began),
            };
            calls.recorder.record(|history| history.served.push(served));
        }
        pause(rest_ms).await;
    }
}

pub(super) async fn fill_pool(calls: Calls, pool: String, stop: Stop) {
    while !*stop.borrow() {
        complete(
            &calls,
            &Work::probe(Dialect::Stub, POOL_STATEMENT_MS).in_pool(&pool),
        )
        .await;
    }
}

/// Submits a statement until it is accepted, and returns its final state.
async fn complete(calls: &Calls, work: &Work) -> Option<State> {
    let deadline = Instant::now() + GIVEN_UP_AFTER;
    while Instant::now() < deadline {
        if let Answer::Ok(job) = calls.submit(work).await {
            return follow(calls, &job).await;
        }
        pause(RETRY_PAUSE_MS).await;
    }
    None
}
