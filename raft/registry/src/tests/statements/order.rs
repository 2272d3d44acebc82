//! The order of a user's statements around the changes of their session.

use libra_proto::registry::StatementState::{Cancelled, Failed, Queued, Running, Succeeded};
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::sql::{classify, session_change};
use libra_proto::types::{JobId, THIRD_LEVEL};

use crate::WaitReason;
use crate::tests::bench::*;
use crate::tests::sessions::session_states::{self, change, move_to, open_moved, report_state};

const ORDER: &str = "LIBRA_SESSION_ORDER";

impl Bench {
    /// A statement for the session `a`, as the service proposes it.
    pub(crate) fn sql_of(&self, user: &str, code: &str) -> Submit {
        Submit {
            user: user.to_owned(),
            code: code.to_owned(),
            session_change: session_change(code).into(),
            changes_session: classify(code).may_add_to_session(),
            only_reads: classify(code).only_reads(),
            ..self.next_submit("a", "default")
        }
    }

    fn send(&mut self, code: &str) -> u64 {
        self.accept(self.sql_of("alice", code)).job
    }

    fn blocker(&self, job: u64) -> Option<u64> {
        let waiting = self.registry.waiting([self.statement(job)]);
        match waiting.get(&JobId(job))?.reason {
            WaitReason::EarlierStatement(earlier) => Some(earlier.0),
            _ => None,
        }
    }

    fn analyze(&mut self, job: u64) {
        let statement = self.statement(job);
        assert!(self.changed(Kind::NoteAnalyzed(NoteAnalyzed {
            job,
            operation_id: statement.operation_id.clone(),
            spark_session_id: statement.spark_session_id.clone(),
        })));
    }

    fn overdue_after(&mut self, ms: u64) -> Vec<u64> {
        self.now += ms;
        let overdue = self.registry.overdue(self.now, 10).into_iter();
        overdue.map(|job| job.0).collect()
    }
}

#[test]
fn only_the_later_statements_of_its_user_wait_for_a_change_of_the_session() {
    let mut bench = Bench::with_open_session(8);
    let [chosen, write, query] =
        ["USE sales", "INSERT INTO t SELECT 1", "SELECT 1"].map(|it| bench.send(it));
    let other = bench.accept(bench.sql_of("bob", "SELECT 1")).job;
    let states = [chosen, write, query, other].map(|job| bench.state(job));
    assert_eq!(states, [Running, Queued, Queued, Running]);
    assert_eq!(bench.blocker(query), Some(chosen));
    assert_eq!(bench.jobs(start(&[write, query])), [0; 0]);
    bench.done(ends(chosen, Succeeded));
    assert_eq!(bench.jobs(start(&[query, write])), [query, write]);
    let next = bench.send("INSERT INTO t SELECT 2");
    assert_eq!(bench.state(next), Running);
}

#[test]
fn a_change_waits_until_the_earlier_statements_of_its_user_are_analyzed() {
    let mut bench = Bench::with_open_session(8);
    bench.accept(bench.sql_of("bob", "SELECT 1"));
    let [long, short, set, after] =
        ["INSERT INTO t SELECT 1", "SELECT 1", "SET a=b", "SELECT 2"].map(|it| bench.send(it));
    let awaited = bench.registry.awaited_analyses(&sid("a"));
    let awaited: Vec<u64> = awaited.iter().map(|it| it.job).collect();
    assert_eq!(awaited, [long, short]);
    bench.analyze(long);
    assert_eq!(bench.blocker(set), Some(short));
    bench.done(ends(short, Failed));
    assert_eq!(bench.jobs(start(&[after, set])), [set]);
    assert_eq!(bench.state(long), Running);
}

#[test]
fn a_change_that_is_held_for_ten_seconds_fails_with_the_statements_behind_it() {
    let mut bench = Bench::with_open_session(8);
    let [stuck, chosen, set, write] =
        ["SELECT 1", "USE a", "SET a=b", "INSERT INTO t SELECT 1"].map(|it| bench.send(it));
    assert_eq!(bench.overdue_after(9_999), [0; 0]);
    assert_eq!(bench.jobs(time_out(&[chosen])), [0; 0]);
    assert_eq!(bench.overdue_after(1), [chosen]);
    bench.done(time_out(&[chosen]));
    for (job, named) in [(chosen, stuck), (set, chosen), (write, chosen)] {
        assert_eq!(bench.error_class(job), ORDER);
        assert!(bench.error_message(job).contains(&format!("job-{named}")));
    }
    assert_eq!(bench.statement(write).written(), Written::No);
    assert_eq!(bench.state(stuck), Running);
}

#[test]
fn the_wait_for_a_spark_session_or_for_another_change_has_no_limit() {
    let mut bench = Bench::new(Mode::Isolated, 8);
    bench.done(create("a", "spark-a"));
    let [query, first, between, second] =
        ["SELECT 1", "USE a", "SELECT 2", "USE b"].map(|it| bench.send(it));
    assert_eq!(bench.overdue_after(60_000), [0; 0]);
    bench.done(open("a", 1, "spark-a"));
    assert_eq!(bench.overdue_after(9_000), [0; 0]);
    bench.done(start(&[query]));
    bench.done(ends(query, Succeeded));
    assert_eq!(bench.jobs(start(&[second, between, first])), [first]);
    assert_eq!(bench.overdue_after(60_000), [0; 0]);
    bench.done(ends(first, Succeeded));
    assert_eq!(bench.blocker(second), Some(between));
    assert_eq!(bench.overdue_after(9_000), [0; 0]);
    assert_eq!(bench.overdue_after(1_000), [second]);
}

#[test]
fn statements_behind_a_failed_or_cancelled_change_do_not_run() {
    for (in_order, end) in [(false, Failed), (false, Cancelled), (true, Failed)] {
        let mut bench = Bench::with_open_session(8);
        let [chosen, write] = ["USE missing", "INSERT OVERWRITE t SELECT 1"].map(|code| {
            let submit = bench.sql_of("alice", code);
            bench.accept(Submit { in_order, ..submit }).job
        });
        if end == Cancelled {
            bench.done(cancel(chosen));
        }
        bench.done(ends(chosen, end));
        assert_eq!(bench.error_class(write), ORDER);
        assert_eq!(bench.statement(write).written(), Written::No);
    }
}

#[test]
fn a_spark_connect_client_may_go_on_before_the_failure_of_its_change_is_committed() {
    let mut bench = Bench::with_open_session(8);
    let [chosen, next] = ["USE missing", "CREATE SCHEMA missing"].map(|code| {
        let mut submit = bench.sql_of("alice", code);
        submit.forwarded = Some(Box::default());
        bench.accept(submit).job
    });
    assert_eq!(bench.blocker(next), Some(chosen));
    bench.done(ends(chosen, Failed));
    assert_eq!(bench.jobs(start(&[next])), [next]);
}

#[test]
fn closing_a_session_cancels_the_statements_behind_a_change() {
    let mut bench = Bench::with_open_session(8);
    let [_, chosen, after] = ["SELECT 1", "USE a", "SELECT 2"].map(|it| bench.send(it));
    bench.done(close("a"));
    assert_eq!([chosen, after].map(|it| bench.state(it)), [Cancelled; 2]);
}

#[test]
fn drop_and_alter_are_changes_only_if_they_may_name_a_temporary_view() {
    for (code, expected) in [
        ("DROP VIEW V1", Queued),
        ("DROP TABLE `v1`", Queued),
        ("ALTER VIEW IDENTIFIER(:name) AS SELECT 1", Queued),
        ("DROP TABLE v10", Running),
    ] {
        let mut bench = session_states::bench();
        bench.done(report_state(change(0, &[], &[1])));
        bench.send("SELECT * FROM v1");
        let job = bench.send(code);
        assert_eq!(bench.state(job), expected, "{code}");
    }
}

#[test]
fn a_query_runs_again_after_a_failover_only_if_no_change_has_passed_it() {
    for is_passed in [false, true] {
        let mut bench = session_states::bench();
        let [query, other, chosen] =
            ["SELECT * FROM t", "SELECT 1", "USE b"].map(|it| bench.send(it));
        bench.analyze(query);
        if is_passed {
            bench.done(ends(other, Succeeded));
            assert_eq!(bench.jobs(start(&[chosen])), [chosen]);
            bench.done(Kind::Finish(Finish {
                session_state: Some(change(0, &[], &[1])),
                ..finish(chosen, 1, Succeeded)
            }));
        }
        bench.done(Kind::ResetSession(move_to(OTHER)));
        bench.done(open_moved(""));
        bench.done(start(&[query]));
        if is_passed {
            assert_eq!(bench.error_class(query), ORDER);
        } else {
            assert!(!bench.statement(query).waits_again);
            assert_eq!(bench.blocker(chosen), Some(query), "it is analyzed anew");
        }
    }
}

#[test]
fn no_statement_waits_for_a_change_before_all_nodes_know_the_rule() {
    let mut bench = Bench::with_open_session(8);
    bench.registry.records.feature_level = THIRD_LEVEL;
    let jobs = ["SELECT 1", "USE a", "SELECT 2"].map(|it| bench.send(it));
    assert_eq!(jobs.map(|it| bench.state(it)), [Running; 3]);
}
