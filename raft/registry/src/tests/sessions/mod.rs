//! Sessions: created, opened, reset, failed.

mod clients;
mod closings;
mod default_sessions;
mod displacement;
mod expiry;
mod handoff;
mod retention;
pub(super) mod session_states;
mod sharing;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{Change, NodeId};

use super::bench::*;
use crate::session_key;

#[test]
fn shared_mode_allows_only_the_default_session() {
    let mut bench = Bench::new(Mode::Shared, 2);
    bench.rejects(create("a", "s"), RejectionCode::ModeShared);
    bench.done(create("default", "s"));
    bench.rejects(create("default", "other"), RejectionCode::SessionTaken);
    bench.rejects(close("default"), RejectionCode::ModeShared);
    bench.rejects(submit("a", "op"), RejectionCode::UnknownSession);
}

#[test]
fn a_session_is_created_only_if_new_and_within_the_limit() {
    let mut bench = Bench::new(Mode::Isolated, 2);
    bench.done(create("a", "spark-a"));
    assert_eq!(bench.changes, [Change::Session(sid("a"))]);
    let made = bench.session("a").clone();
    assert_eq!(
        (made.state(), made.epoch, made.created_at_ms),
        (SessionState::Starting, 1, 1_000)
    );
    let applied::Result::Session(again) = bench.done(create("a", "spark-a")) else {
        panic!("no session");
    };
    assert_eq!((again, bench.changes.len()), (made, 0));
    bench.rejects(create("a", "spark-b"), RejectionCode::SessionTaken);
    bench.rejects(reopen("a", "spark-b"), RejectionCode::SessionTaken);
    bench.rejects(create("../etc", "s"), RejectionCode::Malformed);
    bench.rejects(create("x", ""), RejectionCode::Malformed);
    bench.done(create("b", "spark-b"));
    bench.done(create("c", "spark-c"));
    bench.rejects_at_limit(create("d", "spark-d"), RejectionCode::TooManySessions, 3);
    // Closed sessions do not count.
    bench.done(close("c"));
    bench.done(create("d", "spark-d"));
    assert_eq!(
        (
            bench.registry.records.sessions.len(),
            bench.registry.live_session_count()
        ),
        (4, 3)
    );
    let after_b: Vec<_> = bench.registry.sessions_after(Some(&sid("b"))).collect();
    assert_eq!(
        after_b
            .iter()
            .map(|s| s.session_id.as_str())
            .collect::<Vec<_>>(),
        ["c", "d"]
    );

    // A closing session does not count either.
    bench.done(open("a", 1, "spark-a"));
    bench.done(close("a"));
    bench.done(create("e", "spark-e"));
    assert_eq!(bench.registry.live_sessions().count(), 3);
    bench.rejects(create("f", "spark-f"), RejectionCode::TooManySessions);
}

#[test]
fn a_repeated_idempotency_key_returns_the_same_session() {
    let mut bench = Bench::new(Mode::Isolated, 2);
    let keyed = |id: &str, spark: &str, hash: &[u8]| {
        Kind::CreateSession(CreateSession {
            idempotency_key: session_key("/sessions\nk1", hash),
            ..create_session(id, spark)
        })
    };
    bench.done(keyed("s-1", "spark-1", &[0xab, 7]));
    let applied::Result::Session(again) = bench.done(keyed("s-2", "spark-2", &[0xab, 7])) else {
        panic!("no session");
    };
    assert_eq!(again.session_id, "s-1");
    bench.rejects(
        keyed("s-1", "spark-1", &[9]),
        RejectionCode::IdempotencyMismatch,
    );
}

#[test]
fn a_closed_session_reopens_in_the_next_epoch() {
    let mut bench = Bench::with_open_session(2);
    bench.done(close("a"));
    bench.rejects(reopen("a", "spark-2"), RejectionCode::SessionTaken);
    bench.done(closed("a", 1));
    bench.rejects(create("a", "spark-2"), RejectionCode::SessionTaken);
    bench.done(reopen("a", "spark-2"));
    let session = bench.session("a");
    assert_eq!(
        (session.state(), session.epoch),
        (SessionState::Starting, 2)
    );
    assert_eq!(
        (session.closed_at_ms, session.incarnation.is_none()),
        (0, true)
    );
    bench.rejects(open("a", 1, "spark-2"), RejectionCode::StaleEpoch);
    bench.done(open("a", 2, "spark-2"));
}

#[test]
fn opening_a_session_requires_the_current_epoch_and_spark_session_id() {
    let mut bench = Bench::new(Mode::Isolated, 2);
    bench.rejects(open("a", 1, "spark-a"), RejectionCode::UnknownSession);
    bench.done(create("a", "spark-a"));
    let queued = bench.run("op-1");
    assert_eq!(
        (queued.state(), queued.spark_session_id.as_str()),
        (StatementState::Queued, "")
    );
    assert_eq!(bench.eligible("default"), 0, "its session is not open yet");
    assert_eq!(bench.jobs(start(&[1])), [0; 0]);
    bench.rejects(open("a", 2, "spark-a"), RejectionCode::StaleEpoch);
    bench.rejects(open("a", 1, "spark-b"), RejectionCode::StaleEpoch);
    assert!(bench.changed(open("a", 1, "spark-a")));
    assert_eq!(
        bench
            .session("a")
            .incarnation
            .as_ref()
            .unwrap()
            .opened_at_ms,
        1_000
    );
    assert_eq!(bench.statement(1).spark_session_id, "spark-a");
    assert_eq!(bench.eligible("default"), 1);
    bench.now += 1;
    assert!(!bench.changed(open("a", 1, "spark-a")), "the same again");
    let other = OpenSession {
        incarnation: Some(Incarnation {
            server_side_session_id: "another".to_owned(),
            ..incarnation("spark-a")
        }),
        ..open_session("a", 1, "spark-a")
    };
    bench.rejects(Kind::OpenSession(other), RejectionCode::IllegalTransition);
}

#[test]
fn the_spark_ui_url_can_be_recorded_after_the_session_opens() {
    let mut bench = Bench::new(Mode::Isolated, 2);
    bench.done(create("a", "spark-a"));
    let opened = |incarnation| {
        Kind::OpenSession(OpenSession {
            incarnation: Some(incarnation),
            ..open_session("a", 1, "spark-a")
        })
    };
    let silent = Incarnation {
        spark_ui_url: String::new(),
        silent_ui: "h:4040".to_owned(),
        ..incarnation("spark-a")
    };
    assert!(bench.changed(opened(silent)));
    let committed = bench.session("a").incarnation.clone().unwrap();
    let answered = Incarnation {
        spark_ui_url: "http://h:4040".to_owned(),
        silent_ui: String::new(),
        ..committed
    };
    assert!(bench.changed(opened(answered.clone())));
    assert_eq!(bench.session("a").incarnation, Some(answered));
}

#[test]
fn a_reset_fails_the_statements_of_the_lost_spark_session() {
    let mut bench = Bench::with_open_session(2);
    let running = bench.run("op-1").job;
    let unknown = bench.run("op-2").job;
    bench.done(ends_unknown(unknown));
    let queued = bench.run("op-3").job;
    assert_eq!(bench.registry.totals().orphaned_operations, 1);
    bench.now = 2_000;
    bench.rejects(
        reset("a", 1, "spark-a", "spark-a"),
        RejectionCode::Malformed,
    );
    bench.rejects(
        reset("a", 2, "spark-a", "spark-b"),
        RejectionCode::StaleEpoch,
    );
    bench.rejects(
        reset("a", 1, "spark-z", "spark-b"),
        RejectionCode::StaleEpoch,
    );
    assert!(bench.changed(reset("a", 1, "spark-a", "spark-b")));
    assert!(
        !bench.changed(reset("a", 1, "spark-a", "spark-b")),
        "the same again"
    );
    bench.rejects(
        reset("a", 1, "spark-a", "spark-c"),
        RejectionCode::StaleEpoch,
    );

    assert_eq!(bench.error_class(running), "LIBRA_OUTCOME_UNKNOWN");
    assert_eq!(bench.error_class(queued), "LIBRA_SESSION_RESET");
    assert_eq!(
        bench.registry.totals(),
        crate::Totals {
            ended: 3,
            orphaned_operations: 1,
            ..Default::default()
        }
    );
    let session = bench.session("a").clone();
    assert_eq!(
        (session.state(), session.epoch),
        (SessionState::Starting, 1)
    );
    assert_eq!(session.resets.len(), 1);
    assert_eq!(session.untold_reset_ms, 2_000);

    // The first submit reports the reset, once. It waits for the new Spark session.
    let submitted = bench.submitted(submit("a", "op-4"));
    assert_eq!(submitted.session_reset_ms, 2_000);
    assert_eq!(bench.submitted(submit("a", "op-5")).session_reset_ms, 0);
    assert!(
        bench.changed(reset("a", 1, "spark-b", "spark-c")),
        "again, before it had opened"
    );
    assert_eq!(
        bench.state(4),
        StatementState::Queued,
        "it relied on no Spark session yet"
    );
    bench.done(open("a", 1, "spark-c"));
    bench.done(orphan_stopped(unknown, 1));
    assert_eq!(bench.jobs(start(&[4, 5])), [4, 5]);
    assert_eq!(bench.statement(4).spark_session_id, "spark-c");
}

/// It ends with the session. Otherwise a client that has seen its end could submit the next to the lost Spark session.
#[test]
fn an_unsent_statement_has_a_known_outcome_after_a_reset_or_failure() {
    for mut end in [
        reset("a", 1, "spark-a", "spark-b"),
        fail("a", 1, "LIBRA_SESSION_RESET"),
    ] {
        let mut bench = Bench::with_open_session(2);
        bench.run_many(2);
        match &mut end {
            Kind::ResetSession(it) => it.never_sent = vec![1, 99],
            Kind::FailSession(it) => it.never_sent = vec![1],
            _ => unreachable!(),
        }
        bench.done(end);
        assert_eq!(bench.error_class(1), "LIBRA_SESSION_RESET");
        assert_eq!(bench.error_class(2), "LIBRA_OUTCOME_UNKNOWN");
    }
}

#[test]
fn only_the_newest_hundred_resets_are_kept() {
    let mut bench = Bench::with_open_session(2);
    for n in 0..150_u32 {
        let old = if n == 0 {
            "spark-a".to_owned()
        } else {
            format!("spark-{n}")
        };
        bench.done(reset("a", 1, &old, &format!("spark-{}", n + 1)));
    }
    let resets = &bench.session("a").resets;
    assert_eq!(resets.len(), 100);
    assert_eq!(resets.last().unwrap().old_spark_session_id, "spark-149");
}

#[test]
fn a_session_finishes_closing_if_it_is_reset() {
    let mut bench = Bench::with_open_session(2);
    let running = bench.run("op-1").job;
    bench.done(close("a"));
    assert_eq!(bench.session("a").state(), SessionState::Closing);
    bench.done(reset("a", 1, "spark-a", "spark-b"));
    assert_eq!(bench.session("a").state(), SessionState::Closed);
    assert_eq!(bench.error_class(running), "LIBRA_OUTCOME_UNKNOWN");
    assert_eq!(bench.registry.totals().orphaned_operations, 0);
}

#[test]
fn a_failed_session_holds_its_slots_until_its_operations_stop() {
    let mut bench = Bench::with_open_session(1);
    let running = bench.run("op-1").job;
    let queued = bench.run("op-2").job;
    bench.rejects(fail("a", 7, "X"), RejectionCode::StaleEpoch);
    assert!(bench.changed(fail("a", 1, "LIBRA_SPARK_UNREACHABLE")));
    assert!(!bench.changed(fail("a", 1, "LIBRA_SPARK_UNREACHABLE")));
    bench.rejects(fail("a", 1, "OTHER"), RejectionCode::SessionFailed);
    assert_eq!(bench.error_class(running), "LIBRA_OUTCOME_UNKNOWN");
    assert_eq!(bench.error_class(queued), "LIBRA_SPARK_UNREACHABLE");
    assert_eq!(bench.registry.orphaned_operations_of(&sid("a")).count(), 1);
    bench.rejects(submit("a", "op-3"), RejectionCode::SessionFailed);

    // The slot stays taken, and the session stays with its node, until the owner has cleaned up.
    bench.open("b", "spark-b");
    assert_eq!(
        bench
            .submitted(submit("b", "op-4"))
            .statement
            .unwrap()
            .state(),
        StatementState::Queued
    );
    assert_eq!(bench.jobs(start(&[3])), [0; 0]);
    let owned = |bench: &Bench| bench.registry.sessions_owned_by(NodeId(1)).count();
    assert_eq!(owned(&bench), 2);
    bench.rejects(orphan_stopped(running, 2), RejectionCode::StaleEpoch);
    assert!(bench.changed(orphan_stopped(running, 1)));
    assert!(!bench.changed(orphan_stopped(running, 1)));
    assert_eq!(owned(&bench), 1);
    assert_eq!(bench.jobs(start(&[3])), [3]);
}

#[test]
fn a_session_that_fails_before_opening_leaves_no_orphaned_operations() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.done(create("a", "spark-a"));
    let queued = bench.run("op-1").job;
    bench.done(Kind::FailSession(FailSession {
        session_id: "a".to_owned(),
        epoch: 1,
        error: None,
        ..FailSession::default()
    }));
    assert_eq!(bench.error_class(queued), "LIBRA_SESSION_CLOSED");
    assert_eq!(bench.registry.totals().orphaned_operations, 0);
}

#[test]
fn orphaned_operations_are_kept_when_their_session_reopens() {
    let mut bench = Bench::with_open_session(2);
    bench.run("op-1");
    bench.done(fail("a", 1, "X"));
    bench.done(reopen("a", "spark-2"));
    bench.done(open("a", 2, "spark-2"));
    bench.done(reset("a", 2, "spark-2", "spark-3"));
    assert_eq!(bench.registry.orphaned_operations_of(&sid("a")).count(), 1);
    bench.done(orphan_stopped(1, 2));
    assert_eq!(bench.registry.orphaned_operations_of(&sid("a")).count(), 0);
}
