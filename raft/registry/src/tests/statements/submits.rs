//! Acceptance of statements.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{Change, JobId};

use crate::tests::bench::*;

#[test]
fn a_statement_starts_at_once_if_a_slot_is_free() {
    let mut bench = Bench::with_open_session(1);
    bench.now = 1_500;
    let first = bench.submitted(submit("a", "op-1"));
    assert_eq!((first.replayed, first.session_reset_ms), (false, 0));
    let statement = first.statement.unwrap();
    assert_eq!(
        (statement.job, statement.state()),
        (1, StatementState::Running)
    );
    assert_eq!(
        (statement.submitted_at_ms, statement.started_at_ms),
        (1_500, 1_500)
    );
    assert_eq!(statement.spark_session_id, "spark-a");
    assert_eq!(statement.server, SERVER);
    assert_eq!(
        bench.changes,
        [
            Change::Statement(JobId(1), sid("a")),
            Change::Session(sid("a"))
        ]
    );
    let second = bench.run("op-2");
    assert_eq!(
        (second.job, second.state(), second.started_at_ms),
        (2, StatementState::Queued, 0)
    );
    let counts = bench.registry.counts(&sid("a"));
    assert_eq!((counts.running, counts.queued, counts.total), (1, 1, 2));
    assert_eq!(bench.session("a").last_activity_ms, 1_500);
}

#[test]
fn a_new_statement_does_not_overtake_an_eligible_queued_statement() {
    let mut bench = Bench::with_open_session(2);
    let narrow = |op: &str| Kind::Submit(submit_to("a", "narrow", op));
    bench.done(narrow("op-1"));
    let waits = bench.submitted(narrow("op-2")).statement.unwrap();
    assert_eq!(
        waits.state(),
        StatementState::Queued,
        "its pool is at its limit"
    );
    let other = bench.run("op-3");
    assert_eq!(
        other.state(),
        StatementState::Running,
        "job-2 could not have started"
    );
    bench.done(ends(1, StatementState::Succeeded));
    let later = bench.run("op-4");
    assert_eq!(
        later.state(),
        StatementState::Queued,
        "job-2 may start, and comes first"
    );
}

#[test]
fn a_repeated_operation_id_returns_the_same_statement() {
    let mut bench = Bench::with_open_session(1);
    bench.done(submit("a", "op-1"));
    bench.done(ends(1, StatementState::Succeeded));
    let again = bench.submitted(submit("a", "op-1"));
    assert!(again.replayed);
    assert_eq!(again.statement.unwrap().state(), StatementState::Succeeded);
    assert_eq!(bench.registry.by_operation("op-1"), Some(JobId(1)));
    bench.rejects(submit("a", ""), RejectionCode::Malformed);
}

#[test]
fn a_repeated_idempotency_key_returns_the_same_statement_only_for_the_same_body() {
    let mut bench = Bench::with_open_session(1);
    let keyed = |operation: &str, body: u8| {
        Kind::Submit(Submit {
            idempotency_key: "/sessions/a/statements\nk".to_owned(),
            idempotency_body_hash: vec![body],
            ..submit_to("a", "default", operation)
        })
    };
    bench.done(keyed("op-1", 1));
    let again = bench.submitted(keyed("op-2", 1));
    assert_eq!((again.replayed, again.statement.unwrap().job), (true, 1));
    bench.rejects(keyed("op-3", 2), RejectionCode::IdempotencyMismatch);
}

#[test]
fn queues_are_bounded_by_number_and_by_bytes() {
    let mut bench = Bench::with_open_session(1);
    for n in 0..11 {
        bench.done(submit("a", &format!("op-{n}")));
    }
    bench.rejects_at_limit(submit("a", "op-x"), RejectionCode::QueueFull, 10);
    // Another pool has its own queue, but the byte limit is shared.
    let long = |bytes: usize| {
        let code = "x".repeat(bytes);
        Kind::Submit(Submit {
            code,
            ..submit_to("a", "narrow", "op-long")
        })
    };
    let left = 1_000 - 10 * "SELECT 1".len();
    bench.rejects_at_limit(long(left + 1), RejectionCode::QueuedBytes, 1_000);
    bench.done(long(left));
    assert_eq!(bench.registry.totals().queued_bytes, 1_000);
}

#[test]
fn active_statements_are_limited_per_session_and_per_user() {
    let mut bench = Bench::with_open_session(1);
    bench.change_settings(|settings| {
        settings.active_per_session = 3;
        settings.active_per_user = 2;
    });
    let by = |user: &str, operation: &str| {
        Kind::Submit(Submit {
            user: user.to_owned(),
            ..submit_to("a", "default", operation)
        })
    };
    bench.done(by("ann", "op-1"));
    bench.done(by("ann", "op-2"));
    bench.rejects_at_limit(by("ann", "op-3"), RejectionCode::ActivePerUser, 2);
    bench.done(by("bob", "op-4"));
    bench.rejects_at_limit(by("bob", "op-5"), RejectionCode::ActivePerSession, 3);
    bench.done(Kind::Cancel(Cancel {
        job: 2,
        ..Cancel::default()
    }));
    bench.done(by("ann", "op-6"));
}

#[test]
fn a_statement_that_starts_immediately_bypasses_the_queue_limits() {
    let mut bench = Bench::with_open_session(1);
    bench.change_settings(|settings| {
        settings.max_queued = 0;
        settings.queued_bytes = 0;
    });
    assert_eq!(bench.run("op-1").state(), StatementState::Running);
    bench.rejects(submit("a", "op-2"), RejectionCode::QueueFull);
}

fn submit_making(session: &str, operation: &str, spark: &str) -> Kind {
    Kind::Submit(Submit {
        create_if_missing: Some(create_session(session, spark).into()),
        ..submit_to(session, "default", operation)
    })
}

#[test]
fn submitting_a_statement_atomically_creates_its_session_if_missing() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.rejects(submit("a", "op-1"), RejectionCode::UnknownSession);
    let statement = bench
        .submitted(submit_making("a", "op-1", "spark-1"))
        .statement
        .unwrap();
    assert_eq!(statement.state(), StatementState::Queued);
    assert_eq!(bench.session("a").state(), SessionState::Starting);
    bench.done(submit_making("a", "op-2", "spark-2"));
    assert_eq!(
        bench.session("a").spark_session_id,
        "spark-1",
        "two at once make one"
    );
    bench.done(submit_making("b", "op-3", "spark-3"));
    bench.done(submit_making("c", "op-4", "spark-4"));
    bench.rejects_at_limit(
        submit_making("d", "op-5", "spark-5"),
        RejectionCode::TooManySessions,
        3,
    );
    let elsewhere = Submit {
        create_if_missing: Some(create_session("e", "spark-6").into()),
        ..submit_to("d", "default", "op-6")
    };
    bench.rejects(Kind::Submit(elsewhere), RejectionCode::Malformed);
}

#[test]
fn a_trace_context_longer_than_the_w3c_limits_is_dropped() {
    let mut bench = Bench::with_open_session(1);
    let traced = |operation: &str, parent: usize, state: usize| {
        Kind::Submit(Submit {
            traceparent: "p".repeat(parent),
            tracestate: "s".repeat(state),
            ..submit_to("a", "default", operation)
        })
    };
    for (operation, given, kept) in [
        ("op-1", (55, 512), (55, 512)),
        ("op-2", (0, 0), (0, 0)),
        ("op-3", (56, 513), (0, 0)),
    ] {
        let statement = bench
            .submitted(traced(operation, given.0, given.1))
            .statement;
        let statement = statement.unwrap();
        let lengths = (statement.traceparent.len(), statement.tracestate.len());
        assert_eq!(lengths, kept, "{operation}");
    }
}

#[test]
fn a_new_statement_reopens_its_session_only_if_the_session_has_ended() {
    let mut bench = Bench::with_open_session(1);
    bench.done(close("a"));
    bench.rejects(
        submit_making("a", "op-1", "spark-2"),
        RejectionCode::SessionClosed,
    );
    bench.done(closed("a", 1));
    bench.rejects(submit("a", "op-1"), RejectionCode::SessionClosed);
    bench.rejects(
        submit_making("a", "op-1", "spark-a"),
        RejectionCode::Malformed,
    );
    bench.done(submit_making("a", "op-1", "spark-2"));
    assert_eq!(
        (bench.session("a").epoch, bench.state(1)),
        (2, StatementState::Queued)
    );
    bench.done(fail("a", 2, "X"));
    bench.rejects(submit("a", "op-2"), RejectionCode::SessionFailed);
    bench.done(submit_making("a", "op-2", "spark-3"));
    assert_eq!(bench.session("a").epoch, 3);
}

#[test]
fn sessions_cannot_be_created_before_the_settings_are_seeded() {
    let mut bench = Bench {
        now: 1,
        ..Bench::default()
    };
    bench.rejects(
        submit_making("a", "op", "s"),
        RejectionCode::SettingsVersion,
    );
    bench.rejects(create("a", "s"), RejectionCode::SettingsVersion);
}

#[test]
fn the_proposer_says_what_a_text_can_do_from_the_fourth_level() {
    let code = "EXPLAIN EXECUTE IMMEDIATE 'DROP TABLE t'";
    for (level, expected) in [(3, false), (4, true)] {
        let mut bench = Bench::with_open_session(1);
        bench.registry.records.feature_level = level;
        let statement = bench.accept(Submit {
            code: code.to_owned(),
            effects: Some(libra_proto::sql::classify(code).into()),
            connection_node: 1,
            ..submit_to("a", "default", "op")
        });
        assert_eq!(statement.can_write(), expected);
        assert_eq!(statement.may_change_session(), expected);
        assert_eq!(statement.connection.is_some(), expected);
    }
}

#[test]
fn a_text_that_a_variable_can_turn_into_a_write_counts_as_a_write() {
    let mut bench = Bench::with_open_session(1);
    for (code, can_write) in [("FROM t ${rest}", true), ("SELECT ${column}", false)] {
        let statement = bench.accept(Submit {
            code: code.to_owned(),
            ..submit_to("a", "default", code)
        });
        assert_eq!(statement.can_write(), can_write, "{code}");
    }
}
