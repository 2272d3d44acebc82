//! A pool's `maxRunning` with several servers.

use libra_proto::registry::StatementState::{Queued, Running, Succeeded};
use libra_proto::registry::*;
use libra_proto::types::JobId;

use crate::WaitReason;
use crate::tests::bench::*;

/// Session `a` on [`SERVER`], and session `b` on [`OTHER`]. Each server has two slots.
fn bench() -> Bench {
    let mut bench = Bench::with_open_session(2);
    bench.done(create_on(OTHER, "b", "spark-b"));
    bench.done(open("b", 1, "spark-b"));
    bench
}

impl Bench {
    /// Submits a statement to the pool `narrow`, and returns its state.
    fn in_narrow(&mut self, session: &str) -> StatementState {
        self.accept(self.next_submit(session, "narrow")).state()
    }

    /// How many statements of `narrow` the arbiters of [`SERVER`] and [`OTHER`] may start.
    fn rooms(&self) -> [u32; 2] {
        [SERVER, OTHER].map(|server| {
            let pools = self.registry.demand(server).pools;
            let pool = pools.iter().find(|pool| pool.name == "narrow");
            pool.map_or(0, |pool| {
                pool.eligible.min(pool.max_running.unwrap() - pool.running)
            })
        })
    }

    fn change_narrow(&mut self, max_running: u32, order: SchedulingMode) {
        let mut pool = pool("narrow", max_running);
        pool.set_scheduling_mode(order);
        self.done(put_pool(pool));
    }
}

#[test]
fn a_pool_concurrency_limit_applies_across_all_servers() {
    let mut bench = bench();
    assert_eq!(
        [bench.in_narrow("a"), bench.in_narrow("b")],
        [Running, Queued]
    );
    assert_eq!(bench.jobs(start(&[2])), [0; 0], "apply checks the limit");
    assert_eq!(bench.registry.spare_slots(OTHER, "narrow"), 0);
    let waiting = bench.registry.waiting([bench.statement(2)]);
    assert_eq!(waiting[&JobId(2)].reason, WaitReason::PoolLimit);
    assert_eq!(bench.registry.servers_waiting_for_pools(), [""; 0]);

    bench.done(ends(1, Succeeded));
    assert_eq!(bench.registry.servers_waiting_for_pools(), [OTHER]);
    assert_eq!(bench.in_narrow("a"), Queued, "it does not overtake");
    assert_eq!(bench.jobs(start(&[2, 3])), [2]);
}

#[test]
fn the_scheduling_mode_decides_which_server_starts_the_next_statement() {
    for (order, expected) in [
        (SchedulingMode::Fair, [4, 2, 5, 3]),
        (SchedulingMode::Fifo, [2, 3, 4, 5]),
    ] {
        let mut bench = bench();
        bench.change_narrow(1, order);
        for session in ["a", "a", "a", "b", "b"] {
            bench.in_narrow(session);
        }
        let mut running = 1;
        for job in expected {
            assert_eq!(bench.rooms(), [0, 0]);
            bench.now += 1;
            bench.done(ends(running, Succeeded));
            let rooms = if job <= 3 { [1, 0] } else { [0, 1] };
            assert_eq!(bench.rooms(), rooms, "{order:?}, job {job}");
            assert_eq!(bench.jobs(start(&[job])), [job]);
            running = job;
        }
    }
}

#[test]
fn a_full_server_is_allotted_only_one_slot_of_the_pool_limit() {
    let mut bench = bench();
    bench.done(submit("b", "fills-1"));
    bench.done(submit("b", "fills-2"));
    for session in ["b", "b", "b", "a", "a"] {
        assert_eq!(bench.in_narrow(session), Queued);
    }
    assert_eq!(bench.rooms(), [0, 1], "the room waits for a slot");
    bench.change_narrow(2, SchedulingMode::Fifo);
    assert_eq!(bench.rooms(), [1, 1]);
}

#[test]
fn an_orphaned_operation_counts_toward_the_pool_limit_until_its_session_resets() {
    let mut bench = bench();
    bench.in_narrow("a");
    bench.done(ends_unknown(1));
    assert_eq!(bench.in_narrow("b"), Queued);
    assert_eq!(
        bench.registry.kept_slots_of_pool(OTHER, "narrow").count(),
        1
    );
    // A dead server never confirms that the slot is free.
    bench.done(reset("a", 1, "spark-a", "next"));
    assert!(bench.registry.keeps_slot(JobId(1)));
    assert_eq!(bench.jobs(start(&[2])), [2]);
}
