//! Pools, settings, and the clock.

pub(super) mod budgets;
mod demand;
mod express;
pub(super) mod pauses;
mod pool_limits;
mod reservations;
mod statement_limits;
mod waiting;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::Change;

use super::bench::*;

#[test]
fn seeding_does_not_overwrite_existing_pools() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    let seeds = vec![
        PoolRecord {
            weight: 9,
            ..pool("default", 0)
        },
        pool("new", 0),
    ];
    assert!(bench.changed(Kind::SeedPools(SeedPools {
        pools: seeds.clone()
    })));
    assert_eq!(bench.changes, [Change::Settings]);
    assert_eq!(bench.registry.pool("default").unwrap().weight, 2);
    assert!(!bench.changed(Kind::SeedPools(SeedPools { pools: seeds })));
    let half = vec![pool("fine", 0), pool("", 0)];
    bench.rejects(
        Kind::SeedPools(SeedPools { pools: half }),
        RejectionCode::Malformed,
    );
    assert_eq!(bench.registry.pools().count(), 3);
}

#[test]
fn a_pool_can_be_deleted_only_when_unused() {
    let mut bench = Bench::with_open_session(1);
    bench.done(put_pool(PoolRecord {
        weight: 7,
        ..pool("narrow", 0)
    }));
    assert_eq!(bench.registry.pool("narrow").unwrap().weight, 7);
    for bad in [
        PoolRecord {
            weight: 0,
            ..pool("x", 0)
        },
        PoolRecord {
            scheduling_mode: 77,
            ..pool("x", 0)
        },
        pool("", 0),
    ] {
        bench.rejects(put_pool(bad), RejectionCode::Malformed);
    }
    bench.rejects(delete_pool("default"), RejectionCode::PoolProtected);
    assert_eq!(
        bench.refused(delete_pool("x")).allowed,
        ["default", "narrow"]
    );
    bench.done(Kind::Submit(submit_to("a", "narrow", "op-1")));
    assert_eq!(bench.registry.pool_load("narrow").running, 1);
    bench.rejects(delete_pool("narrow"), RejectionCode::PoolInUse);
    bench.done(ends(1, StatementState::Succeeded));
    assert!(bench.changed(delete_pool("narrow")));
    bench.rejects(delete_pool("narrow"), RejectionCode::UnknownPool);
}

#[test]
fn a_settings_update_requires_the_current_version() {
    let mut bench = Bench {
        now: 1,
        ..Bench::default()
    };
    assert_eq!(bench.registry.settings(), None);
    bench.rejects(
        put_settings(settings(Mode::Unspecified, 1), 0),
        RejectionCode::Malformed,
    );
    bench.rejects(
        put_settings(settings(Mode::Shared, 0), 0),
        RejectionCode::Malformed,
    );
    bench.done(put_settings(settings(Mode::Shared, 4), 0));
    assert_eq!(bench.registry.settings().unwrap().version, 1);
    bench.rejects_at_limit(
        put_settings(settings(Mode::Shared, 5), 0),
        RejectionCode::SettingsVersion,
        1,
    );
    let applied::Result::Settings(now) = bench.done(put_settings(settings(Mode::Shared, 5), 1))
    else {
        panic!("no settings");
    };
    assert_eq!((now.version, now.slots), (2, 5));
    assert_eq!(bench.changes, [Change::Settings]);
}

#[test]
fn existing_sessions_are_closed_when_the_session_mode_changes() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.open("a", "spark-a");
    bench.done(create("b", "spark-b"));
    bench.run_many(2);
    bench.done(put_settings(settings(Mode::Shared, 1), 1));
    assert_eq!(bench.session("a").state(), SessionState::Closing);
    assert_eq!(
        bench.session("b").state(),
        SessionState::Closed,
        "it never had a Spark session"
    );
    assert_ne!(bench.statement(1).cancel_requested_at_ms, 0);
    assert_eq!(bench.state(2), StatementState::Cancelled);
    bench.done(create("default", "spark-d"));
    assert_eq!(bench.registry.live_session_count(), 1);
    // Back in ISOLATED mode, the shared session has the wrong mode.
    bench.done(put_settings(settings(Mode::Isolated, 1), 2));
    assert_eq!(bench.session("default").state(), SessionState::Closed);
}

#[test]
fn a_replayed_log_entry_leaves_the_registry_unchanged() {
    let mut bench = Bench::with_open_session(1);
    bench.now = 500;
    bench.run("op-1");
    assert_eq!(
        (
            bench.registry.clock_ms(),
            bench.statement(1).submitted_at_ms
        ),
        (1_000, 1_000)
    );
    let index = bench.registry.applied_index();
    let late = Command {
        proposed_at_ms: 9_000,
        kind: Some(submit("a", "op-2")),
        ..Command::default()
    };
    let hash = bench.registry.state_hash();
    for old in [0, 1, index] {
        let applied = bench.registry.apply(old, 1, &late, &mut bench.changes);
        assert_eq!(
            applied.result,
            Some(applied::Result::Done(Done { changed: false }))
        );
    }
    assert_eq!(bench.registry.state_hash(), hash);
    bench.registry.advance(index + 3, 2);
    assert_eq!(bench.registry.applied_index(), index + 3);
    bench.registry.advance(index, 2);
    assert_eq!(bench.registry.applied_index(), index + 3);
    let refusal = bench.refused_command(&Command::default());
    assert_eq!(refusal.code(), RejectionCode::Malformed);
}
