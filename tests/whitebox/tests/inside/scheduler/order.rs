//! 10 000 queued statements start in the same order, whether the scheduler was restarted or not.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::fair::model::SchedulingOrder;
use libra_actors::fair::queue::Queue;
use libra_proto::registry::{PoolRecord, SchedulingMode};
use libra_proto::types::{JobId, QueueId};
use libra_whitebox::sandbox::{MemoryRegistry, open_session, pool, submit};

use crate::scheduler::{SERVER, registry, scheduler, started_after};

const QUEUED: usize = 10_000;
const STARTS: usize = 200;

fn backlog() -> Arc<MemoryRegistry> {
    let fifo = PoolRecord {
        scheduling_mode: SchedulingMode::Fifo.into(),
        ..pool("batch", 1, 0)
    };
    let registry = registry(4, &[fifo, pool("default", 2, 1)]);
    for command in open_session("t", SERVER) {
        registry.apply(command);
    }
    for n in 0..QUEUED {
        let session = ["s", "t"][n / 3 % 2];
        let user = ["ann", "bob", "cem"][(n / 7).min(n % 5) % 3];
        registry.apply(submit(session, user, ["batch", "default"][n % 2]));
    }
    registry
}

/// Ends the running statements one by one, and returns the jobs in the order of their start.
async fn starts(registry: &Arc<MemoryRegistry>, restart_every: usize) -> Vec<u64> {
    let mut drill = Some(scheduler(registry).await);
    let mut running: Vec<u64> = vec![1, 2, 3, 4];
    let mut started = Vec::new();
    while started.len() < STARTS {
        if restart_every != 0 && started.len() % restart_every == 0 {
            drill.take().unwrap().stop(Duration::from_secs(5)).await;
            drill = Some(scheduler(registry).await);
        }
        let next = started_after(registry, running.remove(0)).await;
        running.extend(&next);
        started.extend(next);
    }
    started
}

#[tokio::test(start_paused = true)]
async fn the_queue_order_is_preserved_when_the_scheduler_restarts() {
    let straight = starts(&backlog(), 0).await;
    let restarted = starts(&backlog(), 10).await;
    assert_eq!(straight, restarted);
    let mut distinct = straight.clone();
    distinct.sort_unstable();
    distinct.dedup();
    assert_eq!(distinct.len(), straight.len(), "none twice");
}

/// `waitingFor.ahead` and the scheduler are computed by different code, but must agree.
#[test]
fn statements_start_in_the_order_of_their_reported_queue_positions() {
    let fifo = PoolRecord {
        scheduling_mode: SchedulingMode::Fifo.into(),
        ..pool("batch", 1, 0)
    };
    let registry = registry(1, &[fifo, pool("default", 2, 1), pool("other", 1, 0)]);
    let [create, open] = open_session("t", SERVER);
    registry.apply(create);
    registry.apply(submit("s", "ann", "other"));
    for n in 0..300 {
        let session = ["s", "t"][n / 3 % 2];
        let user = ["ann", "bob", "cem"][(n / 7).min(n % 5) % 3];
        registry.apply(submit(session, user, ["batch", "default"][n * n % 7 % 2]));
    }
    for open in [None, Some(open)] {
        open.map(|open| registry.apply(open));
        for (pool, order) in [
            ("batch", SchedulingOrder::Fifo),
            ("default", SchedulingOrder::Fair),
        ] {
            let (shown, starts) = registry.view(|registry| {
                let all: Vec<_> = registry.statements_before(None, None).collect();
                let of_pool = all.iter().filter(|statement| statement.pool == pool);
                let waiting = registry.waiting(of_pool.map(|statement| &***statement));
                let mut shown: Vec<(u64, JobId)> =
                    waiting.iter().map(|(job, it)| (it.ahead, *job)).collect();
                shown.sort_unstable();
                let place = QueueId {
                    server: SERVER.to_owned(),
                    pool: pool.to_owned(),
                };
                (shown, Queue::of(&registry.backlog(&place)).head(order, 300))
            });
            assert!(starts.len() > 30, "{pool}: {}", starts.len());
            for (ahead, candidate) in starts.iter().enumerate() {
                assert_eq!(shown[ahead], (ahead as u64, candidate.job), "{pool}");
            }
        }
    }
}
