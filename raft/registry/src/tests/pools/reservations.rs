//! Slots that are kept free for a pool.

use libra_proto::registry::StatementState::{Queued, Running, Succeeded};
use libra_proto::registry::*;

use crate::tests::bench::*;
use crate::tests::servers::fixed_servers::seed;
use crate::tests::tables::locks::{lock, sync};

/// A server whose pool `quick` has one reserved slot. `default` has a far higher weight.
fn bench_of_one_session(slots: u32) -> Bench {
    let mut bench = Bench::with_open_session(slots);
    let quick = PoolRecord {
        reserved_slots: 1,
        ..pool("quick", 0)
    };
    let default = PoolRecord {
        weight: 100,
        ..pool("default", 0)
    };
    for pool in [quick, default] {
        bench.done(put_pool(pool));
    }
    bench
}

fn bench(slots: u32) -> Bench {
    let mut bench = bench_of_one_session(slots);
    bench.done(seed(&[ServerRecord::fixed(SERVER)]));
    bench
}

fn submit_all<const N: usize>(bench: &mut Bench, pools: [&str; N]) -> [StatementState; N] {
    pools.map(|pool| bench.accept(bench.next_submit("a", pool)).state())
}

#[test]
fn a_statement_skips_the_queue_if_its_pool_has_a_reserved_slot() {
    let mut bench = bench(3);
    assert_eq!(
        submit_all(&mut bench, ["default"; 3]),
        [Running, Running, Queued]
    );
    assert!(bench.jobs(start(&[3])).is_empty());
    let pools = bench.registry.demand(SERVER).pools;
    assert_eq!((&*pools[1].name, pools[1].unused_reservation), ("quick", 1));
    assert_eq!(submit_all(&mut bench, ["quick"; 2]), [Running, Queued]);
}

#[test]
fn a_stalled_statement_does_not_count_against_the_reservation() {
    let wait_for_lock = |bench: &mut Bench| {
        let own = bench.statement(1).operation_id.clone();
        let locks = [(1, String::new()), (2, own)].map(|(id, operation)| Lock {
            id,
            operation,
            ..lock("t", true)
        });
        bench.done(sync(SERVER, 1, locks));
    };
    let next_after = |change: fn(&mut Bench)| {
        let mut bench = bench(3);
        submit_all(&mut bench, ["quick", "default"]);
        change(&mut bench);
        submit_all(&mut bench, ["default"])
    };
    assert_eq!(next_after(|bench| bench.now += 9_000), [Running]);
    assert_eq!(next_after(|bench| bench.now += 10_000), [Queued]);
    assert_eq!(next_after(|bench| drop(bench.done(cancel(1)))), [Queued]);
    assert_eq!(next_after(wait_for_lock), [Queued]);
}

#[test]
fn long_statements_can_at_most_double_a_reservation() {
    let mut bench = bench(4);
    submit_all(
        &mut bench,
        ["quick", "quick", "default", "default", "default"],
    );
    bench.now += 10_000;
    bench.done(ends(3, Succeeded));
    assert_eq!(bench.jobs(start(&[5])), [5]);
}

#[test]
fn a_reservation_never_starves_other_pools() {
    assert_eq!(submit_all(&mut bench(1), ["default"]), [Running]);
    let mut bench = bench(2);
    submit_all(&mut bench, ["quick"]);
    bench.now += 10_000;
    submit_all(&mut bench, ["default"]);
    bench.jobs(start(&[2]));
    assert_eq!(bench.state(2), Running);
}

#[test]
fn long_statements_cannot_extend_a_reservation_so_far_that_other_pools_starve() {
    let with_two_reservations = || {
        let mut bench = bench(4);
        let pool = PoolRecord {
            reserved_slots: 1,
            ..pool("other", 0)
        };
        bench.done(put_pool(pool));
        bench
    };
    let mut bench = with_two_reservations();
    submit_all(&mut bench, ["quick", "default", "default"]);
    bench.now += 10_000;
    assert_eq!(
        submit_all(&mut bench, ["quick", "other"]),
        [Queued, Running]
    );

    let mut bench = with_two_reservations();
    submit_all(&mut bench, ["quick", "other"]);
    bench.now += 10_000;
    assert_eq!(submit_all(&mut bench, ["default"; 2]), [Running, Queued]);
}

#[test]
fn an_exclusive_server_ignores_reservations() {
    let mut bench = bench_of_one_session(2);
    assert_eq!(submit_all(&mut bench, ["default"; 2]), [Running; 2]);
}
