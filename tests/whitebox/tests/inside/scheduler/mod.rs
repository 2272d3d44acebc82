//! Tests of the scheduler: slots are never lost or given twice, pools get their shares, and a
//! restart changes nothing. They use the real registry in memory.

#![expect(clippy::unwrap_used, reason = "tests")]

mod express;
mod model;
mod order;
mod random;
mod shares;
mod urgent;

use std::sync::Arc;
use std::time::{Duration, Instant};

use libra_actors::scheduler::StandaloneScheduler;
use libra_actors::supervisor::RestartPolicy;
use libra_proto::registry::command::Kind;
use libra_proto::registry::{PoolRecord, SchedulingMode, applied};
use libra_whitebox::sandbox::{MemoryRegistry, finish, open_session, put_pool, settings};

const SERVER: &str = "sc://spark-1:15002";

/// Restart policy of the actors: restarts them immediately, any number of times.
const RESTART_ALWAYS: RestartPolicy = RestartPolicy {
    intensity: 1_000_000,
    period: Duration::from_secs(60),
    first_backoff: Duration::from_millis(1),
    max_backoff: Duration::from_millis(1),
};

/// Creates a registry with these pools, and with the open session `s` on [`SERVER`].
fn registry(slots: u32, pools: &[PoolRecord]) -> Arc<MemoryRegistry> {
    let registry = MemoryRegistry::new();
    registry.apply(settings(slots, SchedulingMode::Fair, 0));
    for pool in pools {
        registry.apply(put_pool(pool.clone()));
    }
    for command in open_session("s", SERVER) {
        registry.apply(command);
    }
    registry
}

async fn scheduler(registry: &Arc<MemoryRegistry>) -> StandaloneScheduler {
    StandaloneScheduler::start(Arc::clone(registry) as _, RESTART_ALWAYS)
        .await
        .unwrap()
}

/// Lets the actors work until the condition is true.
async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    // These tests get only the processor time that others leave.
    let deadline = Instant::now() + Duration::from_secs(300);
    while !condition() {
        assert!(Instant::now() < deadline, "waited in vain: {what}");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Ends a running statement, and returns the jobs that the scheduler then starts.
async fn started_after(registry: &MemoryRegistry, job: u64) -> Vec<u64> {
    drop(registry.journal());
    registry.apply(finish(job, true, false));
    let mut started = Vec::new();
    until("a slot is given away", || {
        for committed in registry.journal() {
            if let (Kind::StartStatements(_), Some(applied::Result::Jobs(batch))) =
                (committed.kind, committed.applied.result)
            {
                started.extend(batch.jobs);
            }
        }
        !started.is_empty()
    })
    .await;
    started
}
