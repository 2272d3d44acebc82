//! Idle sessions and history.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::JobId;

use crate::tests::bench::*;

fn retire_with_sessions(jobs: &[u64], sessions: &[&str]) -> Kind {
    Kind::Retire(Retire {
        jobs: jobs.to_vec(),
        sessions: sessions.iter().map(|id| (*id).to_owned()).collect(),
        ..Retire::default()
    })
}

#[test]
fn idle_sessions_expire_unless_busy_or_shared() {
    let mut bench = Bench::with_open_session(1);
    assert_eq!(bench.registry.idle_sessions(5_999), []);
    assert_eq!(bench.registry.idle_sessions(6_000), [(sid("a"), 1_000)]);
    let job = bench.run("op-1").job;
    assert_eq!(bench.registry.idle_sessions(99_999), [], "it is busy");
    bench.now = 4_000;
    bench.done(ends(job, StatementState::Succeeded));
    assert_eq!(bench.registry.idle_sessions(8_999), []);
    assert_eq!(bench.registry.idle_sessions(9_000), [(sid("a"), 4_000)]);
    bench.done(close("a"));
    assert_eq!(
        bench.registry.idle_sessions(99_999),
        [],
        "it is closing already"
    );

    let mut shared = Bench::new(Mode::Shared, 1);
    shared.done(create("default", "spark"));
    assert_eq!(shared.registry.idle_sessions(99_999), []);
}

#[test]
fn statements_expire_in_order_of_completion() {
    let mut bench = Bench::with_open_session(3);
    bench.run_many(3);
    for (job, at) in [(2, 2_000), (1, 3_000), (3, 4_000)] {
        bench.now = at;
        bench.done(ends(job, StatementState::Succeeded));
    }
    let jobs = |bench: &Bench, now: u64, limit: usize| bench.registry.retirable(now, limit).0;
    assert_eq!(jobs(&bench, 11_999, 9), []);
    assert_eq!(jobs(&bench, 13_000, 9), [JobId(2), JobId(1)]);
    assert_eq!(jobs(&bench, 13_000, 1), [JobId(2)]);
    bench.change_settings(|it| it.retention_statements = 1);
    assert_eq!(jobs(&bench, 4_000, 9), [JobId(2), JobId(1)]);
    bench.change_settings(|it| (it.retention_statements, it.retention_ms) = (0, 0));
    assert_eq!(jobs(&bench, u64::MAX, 9), []);
}

#[test]
fn long_sql_texts_are_evicted_only_if_older_than_one_hour() {
    const HOUR: u64 = 3_600_000;
    let mut bench = Bench::with_open_session(3);
    for (n, at) in [(1, 10_000), (2, 20_000), (3, 30_000)] {
        bench.now = at;
        let long = Submit {
            code: "x".repeat(100),
            ..submit_to("a", "default", &format!("op-{n}"))
        };
        bench.done(Kind::Submit(long));
        bench.done(ends(n, StatementState::Succeeded));
    }
    bench.change_settings(|settings| {
        settings.retention_statements = 0;
        settings.retention_ms = 0;
    });
    let jobs = |now, kept| bench.registry.retirable_jobs(now, 9, kept);
    assert_eq!(jobs(u64::MAX, 300), []);
    assert_eq!(jobs(u64::MAX, 299), [JobId(1)]);
    assert_eq!(jobs(u64::MAX, 150), [JobId(1), JobId(2)]);
    assert_eq!(jobs(HOUR + 10_000, 0), [JobId(1)]);
    assert_eq!(jobs(HOUR, 0), []);
}

#[test]
fn deleting_a_statement_frees_its_operation_id_and_idempotency_key() {
    let mut bench = Bench::with_open_session(2);
    let keyed = Submit {
        idempotency_key: "k".to_owned(),
        ..submit_to("a", "default", "op-1")
    };
    bench.done(Kind::Submit(keyed));
    assert!(
        !bench.changed(retire_with_sessions(&[1, 77], &["a", "nobody"])),
        "it runs, the session is open"
    );
    bench.done(ends_unknown(1));
    assert!(
        !bench.changed(retire(&[1])),
        "an orphaned operation still needs it"
    );
    bench.done(orphan_stopped(1, 1));
    assert!(bench.changed(retire_with_sessions(&[1], &["a"])));
    assert_eq!(bench.registry.statement(JobId(1)), None);
    assert_eq!(bench.registry.by_operation("op-1"), None);
    assert_eq!(bench.registry.index.idempotency.get("k"), None);
    assert_eq!(bench.session("a").total_statements, 1, "open, so it stays");
    assert_eq!(bench.run("op-1").job, 2, "numbers are never used again");
}

#[test]
fn an_ended_session_is_deleted_only_after_its_statements() {
    let mut bench = Bench::with_open_session(1);
    bench.run("op-1");
    bench.done(ends(1, StatementState::Succeeded));
    bench.done(close("a"));
    bench.done(closed("a", 1));
    assert_eq!(
        bench.registry.retirable(11_000, 9),
        (vec![JobId(1)], vec![])
    );
    assert!(
        !bench.changed(retire_with_sessions(&[], &["a"])),
        "a statement is left"
    );
    assert!(bench.changed(retire(&[1])));
    assert_eq!(bench.registry.retirable(10_999, 9), (vec![], vec![]));
    assert_eq!(
        bench.registry.retirable(11_000, 9),
        (vec![], vec![sid("a")])
    );
    assert!(bench.changed(retire_with_sessions(&[], &["a"])));
    assert_eq!(bench.registry.session(&sid("a")), None);
    bench.done(create("a", "spark-2"));
    assert_eq!(
        bench.session("a").epoch,
        2,
        "a late word of the first life must not fit"
    );
}

/// An agent sends the same write again. Returns the job that answers it.
fn call(bench: &mut Bench, operation: &str) -> u64 {
    let submit = Submit {
        idempotency_key: "k".to_owned(),
        source: StatementSource::Mcp.into(),
        code: "INSERT INTO t VALUES (1)".to_owned(),
        ..submit_to("a", "default", operation)
    };
    bench.accept(submit).job
}

#[test]
fn an_acknowledged_write_is_not_deduplicated_after_its_user_writes_again() {
    let answer = |after_job| Kind::NoteAnswer(NoteAnswer { job: 1, after_job });
    let unknown = Kind::Finish(Finish {
        error: Some(error("LIBRA_OUTCOME_UNKNOWN")),
        ..finish(1, 1, StatementState::Failed)
    });
    let succeeded = ends(1, StatementState::Succeeded);
    // Statement 2 is the other one.
    for (end, answered_after, is_own, is_write, runs_again) in [
        (&succeeded, Some(1), true, true, true),
        (&succeeded, None, true, true, false),
        (&succeeded, Some(2), true, true, false),
        (&succeeded, Some(1), false, true, false),
        (&succeeded, Some(1), true, false, false),
        (&unknown, Some(1), true, true, false),
    ] {
        let mut bench = Bench::with_open_session(2);
        call(&mut bench, "op-1");
        assert!(!bench.changed(answer(1)), "it has no outcome yet");
        bench.done(end.clone());
        let mut other = submit_to("a", "default", "op-2");
        other.code = if is_write { "DROP TABLE u" } else { "SET a=b" }.to_owned();
        if !is_own {
            other.user = "somebody else".to_owned();
        }
        bench.submitted(Kind::Submit(other));
        if let Some(after_job) = answered_after {
            bench.done(answer(after_job));
        }
        let wanted = if runs_again { 3 } else { 1 };
        assert_eq!(
            call(&mut bench, "op-3"),
            wanted,
            "{answered_after:?} {is_own} {is_write}"
        );
        assert_eq!(call(&mut bench, "op-4"), wanted, "a retry of the new run");
    }
}

#[test]
fn an_implicit_idempotency_key_lasts_ten_minutes_unless_nothing_was_written() {
    for (end, holds) in [
        (ends(1, StatementState::Succeeded), true),
        (fails(1, Written::Unknown), true),
        (fails(1, Written::No), false),
        (ends(1, StatementState::Cancelled), false),
    ] {
        for is_retired in [false, true] {
            let mut bench = Bench::with_open_session(2);
            call(&mut bench, "op-1");
            bench.now += 3_600_000;
            assert_eq!(call(&mut bench, "op-2"), 1, "it still runs");
            bench.done(cancel(1));
            bench.done(end.clone());
            assert!(!is_retired || bench.changed(retire(&[1])));
            bench.now += 599_999;
            assert_eq!(call(&mut bench, "op-3") == 1, holds, "{end:?}");
            bench.now += 1;
            assert_eq!(call(&mut bench, "op-4"), 2);
            bench.done(retire(&[1]));
            assert_eq!(
                call(&mut bench, "op-5"),
                2,
                "the first statement takes no key along"
            );
        }
    }
}
