//! The locks of tables, and the versions of directories.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{
    Finish, FreeLocks, Lock, LockOwner, Mode, RecordTermination, StatementState, SyncLocks,
};
use libra_proto::types::{LockAnswer, LockReport};

use crate::Registry;
use crate::tests::bench::{Bench, error, finish};

pub(super) fn bench() -> Bench {
    let mut bench = Bench::new(Mode::Shared, 1);
    bench.register(&[1]);
    bench
}

pub(crate) fn lock(name: &str, is_exclusive: bool) -> Lock {
    Lock {
        name: name.to_owned(),
        is_exclusive,
        ..Lock::default()
    }
}

/// The first lock of the registry, when its owner asks to publish.
fn granted() -> Lock {
    Lock {
        has_grant: true,
        ticket: 1,
        ..lock("t", true)
    }
}

fn change(directories: Vec<String>) -> Lock {
    Lock {
        has_grant: true,
        changes: directories,
        ..Lock::default()
    }
}

pub(crate) fn sync<const N: usize>(process: &str, sequence: u64, locks: [Lock; N]) -> Kind {
    let owner = Some(LockOwner {
        process: process.to_owned(),
        server: process.to_owned(),
        sequence,
        locks: locks.into(),
        ..LockOwner::default()
    });
    Kind::SyncLocks(SyncLocks {
        owner,
        writes: Vec::new(),
    })
}

pub(super) fn free(process: &str, silent_since: Option<u64>) -> Kind {
    let process = process.to_owned();
    Kind::FreeLocks(FreeLocks {
        process,
        silent_since,
        have_requests_ended: false,
    })
}

/// Reads from a snapshot, so each test also shows that nothing is lost there.
pub(super) fn answer(bench: &Bench, process: &str) -> LockAnswer {
    let restored = Registry::restore(bench.registry.snapshot()).unwrap();
    restored
        .lock_answer(process, &LockReport::default())
        .unwrap()
}

fn waits_for(bench: &Bench, process: &str) -> String {
    answer(bench, process).locks[0].waits_for.join(" ")
}

#[test]
fn an_unresponsive_streaming_query_keeps_its_checkpoint_lock() {
    let checkpoint = |directory| Lock {
        has_grant: true,
        ..lock(&format!("checkpoint file://{directory}"), true)
    };
    let mut bench = bench();
    bench.done(sync("a", 1, [checkpoint("/c")]));
    bench.done(sync("same", 1, [checkpoint("/c")]));
    bench.done(sync("below", 1, [checkpoint("/c/d")]));
    bench.done(free("a", Some(1)));
    assert_eq!(["same", "below"].map(|it| waits_for(&bench, it)), ["a", ""]);
    let owner = bench.registry.lock_owner("a").unwrap();
    assert_eq!(bench.registry.open_commits(owner), []);
    bench.done(free("a", None));
    assert_eq!(waits_for(&bench, "same"), "");
}

#[test]
fn locks_conflict_if_they_overlap_and_one_is_exclusive() {
    for (first, second, waits) in [
        (lock("t", true), lock("t", false), "a"),
        (lock("t", false), lock("t", false), ""),
        (lock("t", false), lock("t/day=1", true), ""),
        (
            lock("s3a://b/t/", true),
            lock("s3a://b/t/day=1/", false),
            "a",
        ),
        (lock("s3a://b/t/day=1/", false), lock("s3a://b/", true), "a"),
        (lock("s3a://b/t/", true), lock("s3a://b/t2/", true), ""),
    ] {
        let mut bench = bench();
        bench.done(sync("a", 1, [first]));
        bench.done(sync("b", 1, [second.clone()]));
        assert_eq!(waits_for(&bench, "a"), "");
        assert_eq!(waits_for(&bench, "b"), waits, "{second:?}");
    }
}

#[test]
fn conflicting_locks_are_granted_in_fifo_order() {
    let mut bench = bench();
    for (process, is_exclusive) in [("a", false), ("b", true), ("c", false)] {
        bench.done(sync(process, 2, [lock("t", is_exclusive)]));
    }
    bench.done(sync("b", 3, [lock("t", true)]));
    assert!(!bench.changed(sync("a", 1, [])));
    assert_eq!([waits_for(&bench, "b"), waits_for(&bench, "c")], ["a", "b"]);
    bench.done(sync("a", 3, []));
    assert!(!bench.changed(sync("a", 2, [lock("t", false)])));
    assert_eq!(waits_for(&bench, "b"), "");
}

#[test]
fn a_lock_does_not_expire_once_its_holder_may_commit() {
    let mut bench = bench();
    bench.done(sync("a", 1, [lock("t", true)]));
    bench.done(sync("b", 1, [lock("t", true)]));
    bench.done(sync("a", 2, [granted()]));
    assert!(!bench.changed(free("a", Some(2))));
    assert_eq!(waits_for(&bench, "b"), "a");
    assert!(bench.changed(free("a", None)));
    assert_eq!(waits_for(&bench, "b"), "");
}

#[test]
fn a_writer_may_not_commit_after_losing_its_lock() {
    let mut bench = bench();
    bench.done(sync("a", 2, [lock("t", true)]));
    assert!(
        !bench.changed(free("a", Some(1))),
        "it has renewed the lock"
    );
    assert!(bench.changed(free("a", Some(2))));
    // It asks once more, before it reads the answer that gave it the first ticket.
    bench.done(sync("a", 3, [lock("t", true)]));
    bench.done(sync("a", 4, [granted()]));
    assert_eq!(answer(&bench, "a").locks, []);
}

#[test]
fn a_directory_version_increases_when_a_write_finishes_or_aborts() {
    for end in [sync("a", 2, []), free("a", None)] {
        let mut bench = bench();
        bench.done(sync("a", 1, [change(vec!["t/".to_owned()])]));
        assert!(answer(&bench, "b").changing.contains("t/"));
        bench.done(end);
        let after = answer(&bench, "b");
        assert_eq!((after.changing.len(), after.versions["t/"]), (0, 1));
    }
}

#[test]
fn a_directory_version_never_decreases_after_its_record_is_evicted() {
    let mut bench = bench();
    let directories: Vec<String> = (1..=5_000).map(|n| format!("{n}/")).collect();
    bench.done(sync("a", 1, [change(directories.clone())]));
    bench.done(sync("a", 2, []));
    let after = answer(&bench, "b");
    assert!(after.versions.len() < 3_000);
    for (version, directory) in (1..).zip(&directories) {
        assert!(
            *after
                .versions
                .get(directory)
                .unwrap_or(&after.version_floor)
                >= version
        );
    }
}

#[test]
fn a_lock_outlives_a_holder_that_dies_while_committing_to_an_object_store() {
    let mut bench = bench();
    let locks = [("s3a://b/t/_delta_log/1.json", 60_000), ("s3a://b/u/", 0)].map(
        |(name, late_request_ms)| Lock {
            late_request_ms,
            has_grant: true,
            ..lock(name, true)
        },
    );
    bench.done(sync("a", 1, locks));
    bench.done(Kind::RecordTermination(RecordTermination {
        process: "a".to_owned(),
        evidence: "any".to_owned(),
    }));
    // The leader has proposed this timeout before it knew of the termination.
    bench.done(free("a", Some(1)));
    assert_eq!(
        Vec::from_iter(answer(&bench, "a").locks.iter().map(|it| it.ticket)),
        [1]
    );
    bench.done(Kind::FreeLocks(FreeLocks {
        process: "a".to_owned(),
        silent_since: Some(1),
        have_requests_ended: true,
    }));
    assert_eq!(answer(&bench, "a").locks, []);
}

#[test]
fn an_incomplete_commit_keeps_its_job_id_after_the_statement_ends() {
    let mut bench = Bench::with_open_session(1);
    let statement = bench.run("write");
    let of_statement = |id, lock| Lock {
        id,
        operation: statement.operation_id.clone(),
        ..lock
    };
    let commits = |bench: &Bench| {
        bench
            .registry
            .open_commits(bench.registry.lock_owner("a").unwrap())
    };
    // Hive's INSERT and CREATE TABLE AS announce their directory before their first task.
    let announced = of_statement(2, change(vec!["t/".to_owned()]));
    bench.done(sync(
        "a",
        1,
        [of_statement(1, lock("t", true)), announced.clone()],
    ));
    assert_eq!(commits(&bench), []);

    bench.done(sync("a", 2, [of_statement(1, granted()), announced]));
    bench.done(Kind::Finish(Finish {
        error: Some(error("LIBRA_OUTCOME_UNKNOWN")),
        ..finish(statement.job, 1, StatementState::Failed)
    }));
    let commit = commits(&bench).remove(0);
    assert_eq!(commit.job_id, format!("job-{}", statement.job));
    assert_eq!(Vec::from_iter(commit.names), ["t", "t/"]);
    let error = bench.statement(statement.job).error.as_ref().unwrap();
    assert!(error.message.contains("commit to t and t/"), "{error:?}");
}
