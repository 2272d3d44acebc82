use std::collections::BTreeMap;

use super::*;
use crate::evidence::{
    Dialect, Execution, Executions, ExpectedEnd, FinalNodeState, Injection, LeaseSeen, Logged,
    LoggedWhat, NewestSeen, Outcome, OwnerSeen, Reading, RegisterRead, RegisterWrite, Seen, Served,
    Share, Span, Submitted, Work,
};
use crate::harness::{State, Statement};
use crate::stub::speakers::Turn;

/// A successful run of one short statement. Each test breaks something in it.
struct Run {
    evidence: Evidence,
    work: Work,
}

fn span(began: u64, ended: u64) -> Span {
    Span { began, ended }
}

fn statement(job: &str, code: &str, operation: &str, state: &str) -> Statement {
    let value = serde_json::json!({
        "jobId": job, "sessionId": "default", "kind": "sql", "source": "rest", "pool": "default", "user": "a",
        "state": state, "code": code, "ownerNodeId": 1, "operationId": operation,
        "submittedAt": "2026-01-02T03:04:05.006Z",
        "result": {"schema": [], "rowCount": 1, "truncated": false},
    });
    serde_json::from_value(value).unwrap()
}

impl Run {
    fn well() -> Self {
        let work = Work::probe(Dialect::Stub, 0);
        let mut run = Self {
            evidence: Evidence {
                finals: vec![statement("job-1", &work.code, "op", "succeeded")],
                slots: 2,
                log: vec![Logged {
                    index: 1,
                    ordinal: 0,
                    session: "default".to_owned(),
                    epoch: 1,
                    what: LoggedWhat::Owned,
                }],
                ..Evidence::default()
            },
            work,
        };
        run.submit(Answer::Ok("job-1".into()));
        run.see(1, 2, Some(State::Queued));
        run.see(3, 4, Some(State::Succeeded));
        run.execute();
        run
    }

    fn submit(&mut self, answer: Answer) {
        let submit = Submitted {
            work: self.work.clone(),
            session: "default".to_owned(),
            span: span(0, 1),
            answer,
        };
        self.evidence.history.submits.push(submit);
    }

    fn see(&mut self, began: u64, ended: u64, state: Option<State>) {
        let seen = Seen {
            job: "job-1".into(),
            span: span(began, ended),
            state,
        };
        self.evidence.history.seen.push(seen);
    }

    fn execute(&mut self) {
        self.evidence.executions.0.push(Execution {
            text: self.work.code.clone(),
            operation: Some("op".to_owned()),
            ..Execution::default()
        });
    }

    fn read(&mut self, hash: u64, wrong: Option<&str>) {
        let reading = Reading {
            job: "job-1".into(),
            form: "arrow".to_owned(),
            hash,
            wrong: wrong.map(str::to_owned),
        };
        self.evidence.history.readings.push(reading);
    }

    fn classes(&self) -> Vec<Class> {
        evaluate(&self.evidence)
            .into_iter()
            .map(|v| v.class)
            .collect()
    }
}

#[test]
fn a_correct_run_has_no_violations() {
    let mut run = Run::well();
    run.submit(Answer::Unknown("reset".into()));
    run.submit(Answer::Ok("job-1".into()));
    run.read(1, None);
    run.read(1, None);
    // This request began before the end was seen, so it may show an earlier state.
    run.see(2, 9, Some(State::Running));
    assert_eq!(run.classes(), []);
}

#[test]
fn detects_a_lost_acknowledged_statement() {
    let mut run = Run::well();
    run.evidence.finals.clear();
    assert_eq!(run.classes(), [Class::Lost, Class::Phantom]);

    let mut run = Run::well();
    run.evidence.finals = vec![statement("job-1", &run.work.code, "op", "running")];
    assert_eq!(run.classes(), [Class::Lost]);

    let mut run = Run::well();
    run.see(5, 6, None);
    assert_eq!(run.classes(), [Class::Lost]);
}

#[test]
fn detects_a_statement_that_ran_twice() {
    let mut run = Run::well();
    run.execute();
    assert_eq!(
        run.classes(),
        [Class::Doubled, Class::WrongEnd, Class::Doubled]
    );
}

#[test]
fn detects_a_success_without_an_execution() {
    let mut run = Run::well();
    run.evidence.executions = Executions::default();
    assert_eq!(run.classes(), [Class::WrongEnd]);
}

#[test]
fn detects_a_state_regression_across_clients() {
    for back in [State::Running, State::Failed] {
        let mut run = Run::well();
        run.see(4, 5, Some(back));
        assert_eq!(run.classes(), [Class::Back], "{back}");
    }
}

#[test]
fn detects_two_statements_with_one_idempotency_key() {
    let mut run = Run::well();
    run.submit(Answer::Ok("job-2".into()));
    let second = statement("job-2", &run.work.code, "op-2", "succeeded");
    run.evidence.finals.push(second);
    assert_eq!(run.classes(), [Class::Key]);
}

#[test]
fn detects_a_statement_whose_submit_was_refused() {
    let mut run = Run::well();
    run.evidence.history.submits.clear();
    run.submit(Answer::Refused("429".into()));
    assert_eq!(run.classes(), [Class::Phantom]);
}

#[test]
fn detects_a_corrupted_result() {
    let mut run = Run::well();
    run.read(1, None);
    run.read(2, None);
    assert_eq!(run.classes(), [Class::Bytes]);

    let mut run = Run::well();
    run.read(1, Some("a row is missing"));
    assert_eq!(run.classes(), [Class::Bytes]);
}

#[test]
fn detects_a_cancelled_statement_without_an_acknowledged_cancel() {
    let mut run = Run::well();
    run.work.wants = ExpectedEnd::Stop;
    run.evidence.history = History::default();
    run.submit(Answer::Ok("job-1".into()));
    run.evidence.finals = vec![statement("job-1", &run.work.code, "op", "cancelled")];
    assert_eq!(run.classes(), [Class::WrongEnd]);
    run.evidence.history.cancels.push("job-1".into());
    run.evidence.executions.0.clear();
    assert_eq!(run.classes(), []);
    // The statement was cancelled in the queue but ran nevertheless.
    run.execute();
    assert_eq!(run.classes(), [Class::WrongEnd]);
}

fn lasting(text: &str, began: u64, ended: Option<u64>) -> Execution {
    Execution {
        text: text.to_owned(),
        span: Some((began, ended)),
        ..Execution::default()
    }
}

#[test]
fn detects_more_concurrent_executions_than_slots() {
    let mut run = Run::well();
    let executions = [lasting("a", 0, Some(10)), lasting("b", 5, None)];
    run.evidence.executions.0.extend(executions);
    assert_eq!(run.classes(), []);
    run.evidence.executions.0.push(lasting("c", 9, Some(11)));
    assert_eq!(run.classes(), [Class::Slots]);
}

#[test]
fn detects_too_many_executions_on_express_slots() {
    for (text, allowed) in [("probe=small gives_up", 2), ("probe=small", 6)] {
        let mut run = Run::well();
        let ordinary = vec![lasting("a", 0, None); 2];
        let express = vec![lasting(text, 0, None); allowed];
        run.evidence
            .executions
            .0
            .extend([ordinary, express].concat());
        assert_eq!(run.classes(), []);
        run.evidence.executions.0.push(lasting(text, 0, None));
        assert_eq!(run.classes(), [Class::Slots]);
    }
}

#[test]
fn detects_a_leaked_slot() {
    let mut run = Run::well();
    run.evidence.slots_whole = Some(Ok(()));
    assert_eq!(run.classes(), []);
    run.evidence.slots_whole = Some(Err("2 of 3 ran".to_owned()));
    assert_eq!(run.classes(), [Class::Slots]);
}

#[test]
fn a_failure_is_no_violation_if_its_error_class_is_tolerated() {
    let mut run = Run::well();
    let mut failed = statement("job-1", &run.work.code, "op", "failed");
    failed.error = serde_json::from_value(serde_json::json!({
        "errorClass": "LIBRA_OUTCOME_UNKNOWN", "sqlState": "HY000", "message": "gone",
    }))
    .unwrap();
    run.evidence.finals = vec![failed];
    run.evidence.history.seen.clear();
    assert_eq!(run.classes(), [Class::WrongEnd]);
    run.evidence.tolerated = vec!["LIBRA_OUTCOME_UNKNOWN".to_owned()];
    assert_eq!(run.classes(), []);
    run.execute();
    assert_eq!(run.classes(), [], "a read may run again");
    run.execute();
    assert_eq!(run.classes(), [Class::Doubled]);
}

fn owned(epoch: u64, owner: u64, began: u64, ended: u64) -> OwnerSeen {
    OwnerSeen {
        session: "s".to_owned(),
        epoch,
        owner,
        span: span(began, ended),
    }
}

#[test]
fn detects_a_lease_that_is_held_after_its_sessions_moved() {
    let of = |held: bool, node: u64, began: u64| {
        let mut run = Run::well();
        run.evidence.history.owners = vec![owned(1, 1, 90, 95), owned(2, 2, 140, 150)];
        run.evidence.injections = vec![Injection {
            owners: BTreeMap::from([("s".to_owned(), 1)]),
            began: 100,
            healed: 200,
            leases: vec![LeaseSeen {
                node,
                span: span(began, began + 5),
                held,
            }],
            ..Injection::default()
        }];
        run.classes()
    };
    assert_eq!(of(true, 1, 151), [Class::Owners]);
    assert_eq!(of(false, 1, 151), []);
    assert_eq!(of(true, 1, 149), []);
    assert_eq!(of(true, 2, 151), []);
    assert_eq!(of(true, 1, 199), []);
}

#[test]
fn detects_a_lease_that_an_isolated_node_holds_too_long() {
    let of = |last: u64| {
        let mut run = Run::well();
        let said = [(1_000, true), (last, true), (last + 50_000, false)];
        let said = said.iter().map(|(began, held)| LeaseSeen {
            node: 1,
            span: span(*began, began + 5),
            held: *held,
        });
        run.evidence.injections = vec![Injection {
            began: 100,
            healed: 9_000_000,
            leases: said.collect(),
            ..Injection::default()
        }];
        run.classes()
    };
    assert_eq!(of(1_201_000), []);
    assert_eq!(of(1_500_000), [Class::Owners]);
}

#[test]
fn detects_calls_to_spark_under_an_old_epoch() {
    let of = |turns: &[(u64, u64, u64, u64)]| {
        let mut run = Run::well();
        let turns = turns.iter().map(|(node, epoch, from_ms, until_ms)| Turn {
            session_id: "s".to_owned(),
            node: *node,
            epoch: *epoch,
            call: "ReattachExecute".to_owned(),
            from_ms: *from_ms,
            until_ms: *until_ms,
        });
        run.evidence.turns = turns.collect();
        run.classes()
    };
    assert_eq!(
        of(&[(1, 1, 0, 500), (2, 2, 510, 900), (1, 3, 910, 950)]),
        []
    );
    // The call was already on its way when the new owner began.
    assert_eq!(of(&[(1, 1, 0, 5), (2, 2, 10, 20), (1, 1, 30, 200)]), []);
    let again = [
        (1, 1, 0, 5),
        (2, 2, 10, 20),
        (1, 1, 30, 40),
        (2, 2, 50, 400),
        (1, 1, 401, 402),
    ];
    assert_eq!(of(&again), [Class::Owners]);
    assert_eq!(of(&[(1, 1, 0, 5), (2, 1, 6, 7)]), [Class::Owners]);
}

#[test]
fn detects_inconsistent_ownership_epochs() {
    let of = |sights: &[OwnerSeen]| {
        let mut run = Run::well();
        run.evidence.history.owners = sights.to_vec();
        run.classes()
    };
    assert_eq!(of(&[owned(1, 1, 0, 1), owned(2, 2, 2, 3)]), []);
    assert_eq!(of(&[owned(2, 2, 0, 5), owned(1, 1, 4, 9)]), []);
    assert_eq!(of(&[owned(2, 2, 0, 1), owned(1, 1, 2, 3)]), [Class::Back]);
    assert_eq!(of(&[owned(1, 1, 0, 1), owned(1, 2, 2, 3)]), [Class::Owners]);
}

fn newest(job: u64, began: u64, ended: u64) -> NewestSeen {
    NewestSeen {
        session: "default".to_owned(),
        job,
        span: span(began, ended),
    }
}

#[test]
fn detects_a_stale_read_of_the_newest_statement() {
    let verdict = |reads: &[NewestSeen]| {
        let mut run = Run::well();
        run.evidence.history.newest = reads.to_vec();
        reads::check(&run.evidence).verdict
    };
    assert!(matches!(verdict(&[]), Verdict::Unknown(_)));
    assert_eq!(verdict(&[newest(0, 0, 1), newest(1, 2, 3)]), Verdict::Pass);
    assert_eq!(verdict(&[newest(0, 2, 3)]), Verdict::Violated);
    assert_eq!(verdict(&[newest(2, 2, 3)]), Verdict::Violated);
}

#[test]
fn an_unacknowledged_submit_may_become_visible_late_or_never() {
    let verdict = |found: bool, reads: &[NewestSeen]| {
        let mut run = Run::well();
        run.evidence.history.submits.clear();
        run.submit(Answer::Unknown("reset".into()));
        if !found {
            run.evidence.finals.clear();
        }
        run.evidence.history.newest = reads.to_vec();
        reads::check(&run.evidence).verdict
    };
    let late = [newest(0, 5, 6), newest(1, 7, 8)];
    assert_eq!(verdict(true, &late), Verdict::Pass);
    assert_eq!(verdict(false, &late[..1]), Verdict::Pass);
    assert_eq!(verdict(false, &late), Verdict::Violated);
}

#[test]
fn detects_a_register_read_of_a_stale_or_rejected_value() {
    let wrote = |value, began, ended, outcome| RegisterWrite {
        key: "k".to_owned(),
        value,
        span: span(began, ended),
        outcome,
    };
    let kept = |value, began, ended| RegisterRead {
        key: "k".to_owned(),
        value,
        span: span(began, ended),
    };
    let verdict = |writes: &[RegisterWrite], reads: &[RegisterRead]| {
        let mut run = Run::well();
        run.evidence.history.register_writes = writes.to_vec();
        run.evidence.history.register_reads = reads.to_vec();
        reads::check(&run.evidence).verdict
    };
    let one = [wrote(5, 1, 2, Outcome::Ok)];
    assert_eq!(verdict(&one, &[kept(5, 3, 4)]), Verdict::Pass);
    assert_eq!(verdict(&one, &[kept(1, 3, 4)]), Verdict::Violated);
    let refused = [wrote(5, 1, 2, Outcome::Refused)];
    assert_eq!(verdict(&refused, &[kept(5, 3, 4)]), Verdict::Violated);
    let open = [wrote(5, 1, 2, Outcome::Unknown)];
    for value in [1, 5] {
        assert_eq!(verdict(&open, &[kept(value, 3, 4)]), Verdict::Pass);
    }
}

/// Three slots in use all the time, of which `first` go to the pool `a` and the rest to `b`.
fn shared(first: u64) -> Evidence {
    let mut run = Run::well();
    run.evidence.slots = 3;
    run.evidence.executions.0.clear();
    run.evidence.history.submits.clear();
    let share = |pool: &str, slots| Share {
        pool: pool.to_owned(),
        slots,
    };
    run.evidence.shares = vec![share("a", 2), share("b", 1)];
    for n in 0..3 {
        let pool = if n < first { "a" } else { "b" };
        run.work = Work::probe(Dialect::Stub, 10).in_pool(pool);
        run.submit(Answer::Ok(format!("job-{}", n + 2)));
        let text = run.work.code.clone();
        let long = lasting(&text, 0, Some(5_000));
        run.evidence.executions.0.push(long);
    }
    run.evidence
}

#[test]
fn detects_a_pool_that_does_not_get_its_share() {
    let verdict = |first| pools::check(&shared(first)).verdict;
    assert_eq!(verdict(2), Verdict::Pass);
    assert_eq!(verdict(1), Verdict::Pass);
    assert_eq!(verdict(0), Verdict::Violated);
    let mut short = shared(2);
    short.executions.0.clear();
    let seen = pools::check(&short).verdict;
    assert!(matches!(seen, Verdict::Unknown(_)));
}

fn last(node: u64, index: u64, hash: u64) -> FinalNodeState {
    FinalNodeState {
        node,
        index,
        hash,
        answered: 3,
        same_statements: true,
    }
}

#[test]
fn detects_nodes_with_different_final_states() {
    let verdict = |nodes: &[FinalNodeState]| {
        let mut run = Run::well();
        run.evidence.nodes = nodes.to_vec();
        agreement::check(&run.evidence).verdict
    };
    assert!(matches!(verdict(&[]), Verdict::Unknown(_)));
    assert_eq!(verdict(&[last(1, 9, 7), last(2, 9, 7)]), Verdict::Pass);
    assert_eq!(verdict(&[last(1, 9, 7), last(2, 9, 8)]), Verdict::Violated);
    assert_eq!(verdict(&[last(1, 9, 7), last(2, 8, 7)]), Verdict::Violated);
    for spoil in [
        |last: &mut FinalNodeState| last.answered = 2,
        |last: &mut FinalNodeState| last.same_statements = false,
    ] {
        let mut nodes = [last(1, 9, 7)];
        spoil(&mut nodes[0]);
        assert_eq!(verdict(&nodes), Verdict::Violated);
    }
}

fn served(session: &str, began: u64, ended: u64) -> Served {
    Served {
        session: session.to_owned(),
        span: span(began, ended),
    }
}

#[test]
fn downtime_ends_with_the_first_successful_probe() {
    let injection = Injection {
        began: 100,
        healed: 500,
        well: Some(900),
        ..Injection::default()
    };
    let ops = [
        served("a", 80, 110),
        served("a", 120, 400),
        served("a", 410, 420),
        served("b", 95, 800),
        served("b", 1_000, 9_000),
        served("c", 130, 140),
    ];
    let found = gaps(&ops, &injection, 100);
    let wanted = [("a", 300), ("b", 700), ("c", 40)];
    let wanted: BTreeMap<String, u64> = wanted.map(|(s, gap)| (s.to_owned(), gap)).into();
    assert_eq!(found, wanted);
    let never = Injection {
        well: None,
        ..injection
    };
    assert_eq!(gaps(&ops, &never, 100), BTreeMap::new());
}

#[test]
fn a_fault_without_a_recovery_is_a_violation() {
    let minimums = Minimums {
        injections: 2,
        served: 1,
        acknowledged: 1,
    };
    let mut run = Run::well();
    let mut injection = Injection {
        well: Some(9),
        in_flight: 1,
        ..Injection::default()
    };
    run.evidence.injections = vec![injection.clone()];
    let verdict = |evidence: &Evidence| rates::check(evidence, &minimums).verdict;
    assert!(matches!(verdict(&run.evidence), Verdict::Unknown(_)));
    run.evidence.injections.push(injection.clone());
    run.evidence.history.served = vec![served("a", 0, 1), served("a", 2, 3)];
    run.submit(Answer::Ok("job-2".into()));
    assert_eq!(verdict(&run.evidence), Verdict::Pass);
    injection.well = None;
    run.evidence.injections.push(injection);
    assert_eq!(verdict(&run.evidence), Verdict::Violated);
}

#[test]
fn detects_a_statement_completed_by_a_former_owner() {
    let logged = |index, ordinal, session: &str, epoch, what| Logged {
        index,
        ordinal,
        session: session.to_owned(),
        epoch,
        what,
    };
    let ended = || LoggedWhat::Ended("job-1".to_owned());
    let mut run = Run::well();
    run.evidence.log = vec![
        logged(9, 0, "a", 1, ended()),
        logged(10, 0, "a", 2, LoggedWhat::Owned),
        logged(10, 1, "b", 2, LoggedWhat::Owned),
        // Ended by no owner, by the current owner, and in another session.
        logged(11, 0, "a", 0, ended()),
        logged(12, 0, "a", 2, ended()),
        logged(13, 0, "c", 1, ended()),
    ];
    run.evidence.log.reverse();
    assert_eq!(run.classes(), []);
    for (index, ordinal) in [(10, 2), (14, 0)] {
        let mut late = run.evidence.log.clone();
        late.push(logged(index, ordinal, "a", 1, ended()));
        let found = log::check(&late);
        assert_eq!(found.len(), 1, "{index}/{ordinal}");
        assert_eq!(found[0].class, Class::Owners);
        assert!(found[0].text.contains("epoch 1"), "{}", found[0].text);
    }
}

#[test]
fn an_empty_log_gives_an_unknown_verdict() {
    let verdict = |run: &Run| {
        findings(&run.evidence, &Minimums::default())
            .remove(0)
            .verdict
    };
    let mut run = Run::well();
    run.evidence.slots_whole = Some(Ok(()));
    assert_eq!(verdict(&run), Verdict::Pass);
    run.evidence.log.clear();
    assert!(matches!(verdict(&run), Verdict::Unknown(_)));
}

#[test]
fn the_checker_flags_rows_that_contradict_the_statement_outcome() {
    // State, error class, rows written of 25, and what is wrong.
    let cases = [
        ("succeeded", None, 25, None),
        ("succeeded", None, 0, Some(Class::Written)),
        ("succeeded", None, 50, Some(Class::Written)),
        ("cancelled", None, 0, None),
        ("cancelled", None, 25, Some(Class::Written)),
        ("cancelled", None, 7, Some(Class::Written)),
        ("failed", Some("LIBRA_TIMEOUT"), 0, None),
        ("failed", Some("LIBRA_TIMEOUT"), 25, Some(Class::Written)),
        ("failed", Some("LIBRA_OUTCOME_UNKNOWN"), 0, None),
        ("failed", Some("LIBRA_OUTCOME_UNKNOWN"), 25, None),
        (
            "failed",
            Some("LIBRA_OUTCOME_UNKNOWN"),
            7,
            Some(Class::Written),
        ),
    ];
    for (state, class, written, wrong) in cases {
        let mut run = Run::well();
        run.work.wants = ExpectedEnd::Written(25);
        run.work.timeout_seconds = Some(1);
        run.evidence.history = History::default();
        run.submit(Answer::Ok("job-1".into()));
        run.evidence.history.cancels.push("job-1".into());
        let mut ended = statement("job-1", &run.work.code, "op", state);
        let error = serde_json::json!({ "errorClass": class, "sqlState": "", "message": "" });
        ended.error = class.map(|_| serde_json::from_value(error).unwrap());
        run.evidence.finals = vec![ended];
        run.evidence.executions.0[0].written = Some(written).filter(|rows| *rows > 0);
        let classes = run.classes();
        assert_eq!(
            classes.first(),
            wrong.as_ref(),
            "{state} {class:?} {written}"
        );
    }
}

#[test]
fn detects_an_uncancelled_write_that_does_not_succeed() {
    for state in ["cancelled", "failed"] {
        let mut run = Run::well();
        run.work.wants = ExpectedEnd::Written(25);
        run.evidence.history = History::default();
        run.submit(Answer::Ok("job-1".into()));
        run.evidence.finals = vec![statement("job-1", &run.work.code, "op", state)];
        assert_eq!(run.classes(), [Class::WrongEnd], "{state}");
    }
}
