//! Paused pools, and cancelling many statements at once.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::tests::bench::*;

pub(crate) fn pause(pool: &str, paused: bool) -> Kind {
    Kind::PausePool(PausePool {
        name: pool.to_owned(),
        paused,
    })
}

fn is_paused(bench: &Bench, pool: &str) -> bool {
    bench.registry.pool(pool).unwrap().paused
}

#[test]
fn a_paused_pool_queues_statements_without_starting_them() {
    let mut bench = Bench::with_open_session(3);
    bench.run("op-1");
    assert!(bench.changed(pause("default", true)));
    assert!(!bench.changed(pause("default", true)));
    bench.run("op-2");
    assert_eq!(bench.state(1), StatementState::Running, "what runs goes on");
    assert_eq!(
        bench.state(2),
        StatementState::Queued,
        "although slots are free"
    );
    assert_eq!(bench.eligible("default"), 0);
    assert_eq!(bench.jobs(start(&[2])), [0_u64; 0], "apply checks it too");

    // Other statements do not queue behind ones that cannot start.
    bench.done(Kind::Submit(submit_to("a", "narrow", "op-3")));
    assert_eq!(bench.state(3), StatementState::Running);

    bench.run("op-4");
    assert_eq!(bench.registry.pool_load("default").queued, 2);
    bench.done(cancel(4));
    assert_eq!(bench.state(4), StatementState::Cancelled);

    assert!(bench.changed(pause("default", false)));
    assert_eq!(bench.eligible("default"), 1);
    assert_eq!(bench.jobs(start(&[2])), [2]);
    bench.rejects(pause("nowhere", true), RejectionCode::UnknownPool);
}

#[test]
fn updating_a_pool_does_not_change_its_paused_state() {
    let mut bench = Bench::with_open_session(3);
    bench.done(pause("narrow", true));
    bench.done(put_pool(pool("narrow", 7)));
    assert!(is_paused(&bench, "narrow"));
    assert_eq!(bench.registry.pool("narrow").unwrap().max_running, 7);
    bench.done(Kind::SeedPools(SeedPools {
        pools: vec![pool("narrow", 1)],
    }));
    assert!(is_paused(&bench, "narrow"));
    bench.done(put_pool(pool("new", 0)));
    assert!(!is_paused(&bench, "new"));
    let sleeping = PoolRecord {
        paused: true,
        ..pool("new", 0)
    };
    bench.done(put_pool(sleeping));
    assert!(!is_paused(&bench, "new"), "nor put it to sleep");
}

#[test]
fn a_bulk_cancel_skips_ended_and_unknown_statements() {
    let mut bench = Bench::with_open_session(2);
    bench.run_many(4);
    bench.done(ends(1, StatementState::Succeeded));
    let batch = Kind::CancelStatements(CancelStatements {
        reason: String::new(),
        jobs: vec![1, 2, 3, 99],
    });
    assert_eq!(bench.jobs(batch.clone()), [2, 3]);
    assert_eq!(bench.state(1), StatementState::Succeeded);
    assert_eq!(bench.state(2), StatementState::Running);
    assert_ne!(bench.statement(2).cancel_requested_at_ms, 0, "the intent");
    assert_eq!(bench.state(3), StatementState::Cancelled);
    assert_eq!(bench.state(4), StatementState::Queued);
    assert_eq!(bench.jobs(batch), [2], "still active, and asked for before");
}
