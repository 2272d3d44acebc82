//! Sessions being closed.

use libra_proto::registry::*;
use libra_proto::types::{Change, JobId};

use crate::tests::bench::*;

#[test]
fn closing_a_session_cancels_its_queued_and_running_statements() {
    let mut bench = Bench::with_open_session(1);
    let running = bench.run("op-1").job;
    let queued = bench.run("op-2").job;
    bench.now = 3_000;
    assert!(bench.changed(close("a")));
    assert!(!bench.changed(close("a")), "closing again");
    assert_eq!(bench.session("a").state(), SessionState::Closing);
    assert_eq!(bench.session("a").close_reason, "asked");
    assert_eq!(bench.state(queued), StatementState::Cancelled);
    assert_eq!(bench.state(running), StatementState::Running);
    assert_eq!(bench.statement(running).cancel_requested_at_ms, 3_000);
    bench.rejects(submit("a", "op-3"), RejectionCode::SessionClosed);
    bench.rejects(closed("a", 1), RejectionCode::IllegalTransition);
    bench.done(ends(running, StatementState::Cancelled));
    assert_eq!(bench.state(running), StatementState::Cancelled);
    bench.rejects(closed("a", 2), RejectionCode::StaleEpoch);
    assert!(bench.changed(closed("a", 1)));
    assert!(!bench.changed(closed("a", 1)));
    assert_eq!(bench.session("a").closed_at_ms, 3_000);
    assert!(!bench.changed(close("a")), "closed already");
    bench.rejects(close("nobody"), RejectionCode::UnknownSession);
}

/// Tasks can outlive their Spark session. Then another user waits for the slot.
#[test]
fn an_orphaned_operation_keeps_its_slot_after_its_session_closes() {
    let mut bench = Bench::with_open_session(1);
    let job = bench.run("op-1").job;
    bench.done(ends_unknown(job));
    assert!(bench.registry.keeps_slot(JobId(job)));
    // Nobody has closed it yet.
    bench.rejects(closed("a", 1), RejectionCode::IllegalTransition);
    bench.done(reset("a", 1, "spark-a", "spark-b"));
    bench.done(open("a", 1, "spark-b"));
    bench.done(close("a"));
    bench.done(closed("a", 1));
    let kept: Vec<u64> = bench.registry.kept_slots(SERVER).map(|c| c.job).collect();
    assert_eq!(kept, [job]);

    bench.open("b", "spark-c");
    bench.done(submit("b", "op-2"));
    assert_eq!(bench.jobs(start(&[job + 1])), [0; 0]);
    bench.done(orphan_stopped(job, 1));
    assert_eq!(bench.jobs(start(&[job + 1])), [job + 1]);
}

#[test]
fn a_session_closes_immediately_if_it_has_no_spark_session() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.done(create("a", "spark-a"));
    let queued = bench.run("op-1").job;
    bench.done(close("a"));
    assert_eq!(bench.session("a").state(), SessionState::Closed);
    assert_eq!(bench.state(queued), StatementState::Cancelled);
    let session = Change::Session(sid("a"));
    assert_eq!(
        bench.changes,
        [Change::Statement(JobId(queued), sid("a")), session]
    );
}

#[test]
fn a_session_is_not_closed_as_idle_after_new_activity() {
    let mut bench = Bench::with_open_session(1);
    let idle_close = |since| close_if_idle("a", since);
    bench.rejects(idle_close(999), RejectionCode::NotIdle);
    let job = bench.run("op-1").job;
    assert_eq!(
        bench.code(idle_close(1_000)),
        RejectionCode::NotIdle,
        "it is busy"
    );
    bench.now = 2_000;
    bench.done(ends(job, StatementState::Succeeded));
    assert_eq!(
        bench.code(idle_close(1_000)),
        RejectionCode::NotIdle,
        "the end was activity"
    );
    assert!(bench.changed(idle_close(2_000)));
}
