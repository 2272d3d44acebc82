//! The gate, confirmed termination, and the recovery of writes. Tests here and on real Spark name these attacks by number:
//!
//! | | what happens | rule |
//! |---|---|---|
//! | 1 | death after the commit, before the response | the grant stays on the statement |
//! | 2–4 | the old attempt asks during or after the move, with the same operation id | only the current Spark session gets a grant |
//! | 5–7 | a write that never asks; a script; user code | they are not guarded |
//! | 8 | `USE` has run meanwhile | the session's state must be unchanged |
//! | 9 | a cancel, then death | the look-up decides |
//! | 10, 11 | the second server dies, or the coordinator with the request | `LIBRA_SERVER_LOST` |
//! | 12, 13 | Delta retries with the next version; a compaction follows | each try has a receipt, and the first success keeps it |
//! | 14 | Delta's CTAS has no catalog entry | unknown |
//! | 15 | a dead server's request lands late | the barrier comes before the last look-up |
//! | 16 | the history has expired, or the table was replaced | unknown |
//! | 17 | a MERGE is found | it succeeds without row counts |
//! | 18, 19 | a JVM closes its port and commits; another writer comes before the look-up | the lock needs confirmed termination, and then passes to the recovery |

use libra_proto::registry::TableWriters;
use libra_proto::registry::command::Kind;
use libra_proto::registry::resolve_write::Outcome;
use libra_proto::registry::*;
use libra_proto::types::{CACHE_OBJECT, LockReport};

use super::locks::lock;
use crate::tests::bench::*;
use crate::tests::sessions::session_states::{bench, change, move_to, open_moved, report_state};

const LOST: (&str, Written) = ("LIBRA_SERVER_LOST", Written::No);
const UNKNOWN: (&str, Written) = ("LIBRA_OUTCOME_UNKNOWN", Written::Unknown);

fn attempt(spark: &str) -> String {
    format!("{spark}/op/{}", incarnation(spark).spark_user_id)
}

/// Job 1 is a write that runs in the Spark session `spark-a`.
fn running() -> Bench {
    let mut bench = bench();
    let code = "INSERT INTO t VALUES (1)".to_owned();
    bench.accept(Submit {
        code,
        ..submit_to("a", "default", "op")
    });
    bench
}

fn guarded(receipt: Option<&str>) -> Bench {
    let mut bench = running();
    assert!(bench.asks(&attempt("spark-a"), receipt));
    bench
}

impl Bench {
    /// Reports an attempt with a lock, from a process of the same name. With a receipt, asks for its grant.
    fn asks(&mut self, attempt: &str, receipt: Option<&str>) -> bool {
        self.reports(attempt, receipt, WriteRequest::default())
    }

    fn reports(&mut self, attempt: &str, receipt: Option<&str>, more: WriteRequest) -> bool {
        let writes = vec![WriteRequest {
            id: 1,
            attempt: attempt.to_owned(),
            asks_for_grant: receipt.is_some(),
            receipt: receipt.unwrap_or_default().to_owned(),
            ..more
        }];
        let known = self.registry.lock_owner(attempt);
        let owner = Some(LockOwner {
            process: attempt.to_owned(),
            server: SERVER.to_owned(),
            sequence: known.map_or(1, |it| it.sequence + 1),
            locks: vec![Lock {
                attempt: attempt.to_owned(),
                has_grant: receipt.is_some(),
                ticket: known.map_or(0, |it| it.locks.first().map_or(1, |it| it.ticket)),
                ..lock("s3a://b/t/", true)
            }],
            ..LockOwner::default()
        });
        let report = LockReport {
            writes: writes.clone(),
            ..LockReport::default()
        };
        self.done(Kind::SyncLocks(SyncLocks { owner, writes }));
        self.registry
            .lock_answer(attempt, &report)
            .unwrap()
            .refused_writes
            .is_empty()
    }

    fn loses_server(&mut self) {
        self.done(Kind::ResetSession(move_to(OTHER)));
        self.done(open_moved(""));
    }

    fn resolves(&mut self, attempts: u32, outcome: Outcome) -> bool {
        let outcome = Some(outcome);
        self.changed(Kind::ResolveWrite(ResolveWrite {
            job: 1,
            attempts,
            outcome,
        }))
    }

    fn starts_again(&mut self) -> bool {
        self.resolves(1, repeat());
        self.jobs(start(&[1])) == [1]
    }

    fn failure(&self) -> (&str, Written) {
        (self.error_class(1), self.statement(1).written())
    }
}

fn repeat() -> Outcome {
    Outcome::Repeat(StatementAccess::default())
}

fn termination() -> Kind {
    let (process, evidence) = (attempt("spark-a"), "exit code 137".to_owned());
    Kind::RecordTermination(RecordTermination { process, evidence })
}

/// Like [`guarded`], for a write that ends with its client's connection to node 7. The answers are to these questions of
/// the leader; 0 is a new question.
fn on_connection(checks: &[u32]) -> Bench {
    let mut bench = bench();
    bench.register(&[7]);
    bench.accept(Submit {
        code: "INSERT INTO t VALUES (1)".to_owned(),
        connection_node: 7,
        ..submit_to("a", "default", "op")
    });
    assert!(bench.asks(&attempt("spark-a"), None));
    for confirms in checks.iter().copied() {
        bench.done(Kind::CheckConnection(CheckConnection { job: 1, confirms }));
    }
    bench
}

fn lose_node(bench: &mut Bench) {
    let boot = bench.registry.records.nodes[&7].boot_id.clone();
    bench.done(crate::tests::nodes_bench::down(7, &boot));
}

#[test]
fn a_write_on_a_connection_gets_its_grant_only_after_an_answer_to_the_last_question() {
    for (checks, is_granted) in [
        (&[][..], false),
        (&[0], false),
        (&[0, 1], true),
        (&[0, 1, 0], false),
        (&[0, 0, 1], false),
        (&[0, 0, 2], true),
    ] {
        let mut bench = on_connection(checks);
        let answer = bench.asks(&attempt("spark-a"), Some("receipt"));
        assert_eq!(answer, is_granted, "{checks:?}");
        let is_cancelled = bench.statement(1).cancel_requested_at_ms != 0;
        assert_eq!(is_cancelled, !is_granted, "{checks:?}");
    }
}

#[test]
fn a_lost_connection_cancels_its_write_unless_the_commit_has_its_grant() {
    let mut bench = on_connection(&[0, 1]);
    lose_node(&mut bench);
    assert!(!bench.asks(&attempt("spark-a"), Some("receipt")));
    let epoch = bench.session("a").epoch;
    bench.done(Kind::Finish(finish(1, epoch, StatementState::Failed)));
    assert_eq!(bench.state(1), StatementState::Cancelled);
    assert_eq!(bench.statement(1).written(), Written::No);

    let mut bench = on_connection(&[0, 1]);
    assert!(bench.asks(&attempt("spark-a"), Some("receipt")));
    lose_node(&mut bench);
    assert!(bench.asks(&attempt("spark-a"), Some("the next version")));
    bench.done(Kind::Finish(finish(1, epoch, StatementState::Succeeded)));
    assert_eq!(bench.statement(1).written(), Written::Yes);
}

#[test]
fn each_run_after_a_conflict_counts_once_and_leaves_the_second_attempt() {
    let mut bench = guarded(None);
    for reruns in [1, 1, 0, 2] {
        let request = WriteRequest {
            reruns,
            ..WriteRequest::default()
        };
        bench.reports(&attempt("spark-a"), None, request);
    }
    assert_eq!(bench.statement(1).runs(), 3);
    bench.loses_server();
    assert!(bench.resolves(1, repeat()));
    assert_eq!(bench.statement(1).state(), StatementState::Running);
}

#[test]
fn a_returned_grant_leaves_no_commit_in_doubt_until_the_next_grant() {
    let mut bench = guarded(Some("the rejected commit"));
    let request = WriteRequest {
        returns_grant: true,
        ..WriteRequest::default()
    };
    bench.reports(&attempt("spark-a"), None, request);
    let grant = |bench: &Bench| {
        let write = bench.statement(1).write.clone().unwrap();
        (write.has_grant, write.receipt)
    };
    assert_eq!(grant(&bench), (false, String::new()));
    assert!(bench.asks(&attempt("spark-a"), Some("the next commit")));
    assert_eq!(grant(&bench), (true, "the next commit".to_owned()));
}

#[test]
fn attack_1_permission_to_commit_stays_recorded_after_the_lock_is_released() {
    let mut bench = guarded(Some(""));
    assert!(bench.asks(&attempt("spark-a"), Some("a later receipt")));
    bench.done(termination());
    assert_eq!(bench.registry.locks().count(), 0);
    bench.loses_server();
    assert_eq!(bench.failure(), UNKNOWN);
    assert!(bench.error_message(1).contains("commit to s3a://b/t/, so"));
}

#[test]
fn attacks_2_to_4_only_the_current_attempt_may_commit() {
    let mut bench = guarded(None);
    assert!(
        !bench.asks("spark-a/op/mallory", None),
        "equal ids of another user"
    );
    bench.loses_server();
    assert!(!bench.asks(&attempt("spark-a"), Some("")));
    assert_eq!(
        bench.registry.locks().count(),
        1,
        "only that user's lock stays"
    );
    assert!(bench.starts_again());
    assert!(!bench.asks(&attempt("spark-a"), Some("")));
    assert!(bench.asks(&attempt("spark-b"), Some("")));
    let of_woken_server = Finish {
        spark_session_id: "spark-a".to_owned(),
        ..finish(1, 2, StatementState::Cancelled)
    };
    assert!(!bench.changed(Kind::Finish(of_woken_server)));
    assert_eq!(bench.statement(1).attempts, 2);
}

#[test]
fn attack_5_a_lost_write_has_an_unknown_outcome_unless_its_commit_is_fenced() {
    let mut bench = running();
    bench.loses_server();
    assert_eq!(bench.failure(), UNKNOWN);

    let mut bench = guarded(None);
    bench.done(fail("a", 1, "ANY"));
    assert_eq!(bench.failure(), LOST);
    assert!(!bench.asks(&attempt("spark-a"), Some("")));
}

#[test]
fn attack_8_a_write_runs_again_only_with_the_same_session_state() {
    let (mut cached, mut cache) = (guarded(None), change(0, &[], &[1]));
    CACHE_OBJECT.clone_into(&mut cache.objects[0].kind);
    cached.done(report_state(cache));
    cached.loses_server();
    assert!(cached.starts_again());

    let mut changed = guarded(None);
    changed.done(report_state(change(0, &[], &[1])));
    changed.loses_server();
    assert!(!changed.starts_again());

    let mut incomplete = guarded(None);
    incomplete.done(Kind::ResetSession(move_to(OTHER)));
    incomplete.done(open_moved("a view"));
    assert!(!incomplete.starts_again());

    let mut overtaken = guarded(None);
    overtaken.loses_server();
    assert!(overtaken.starts_again());
    let code = "USE other".to_owned();
    overtaken.accept(Submit {
        code,
        ..submit_to("a", "default", "use")
    });
    assert!(!overtaken.asks(&attempt("spark-b"), Some("")));

    for bench in [changed, incomplete, overtaken] {
        assert_eq!(bench.failure(), LOST);
    }
}

#[test]
fn attack_9_a_cancel_waits_for_the_outcome_of_a_commit() {
    for (receipt, outcome, state) in [
        (None, repeat(), StatementState::Cancelled),
        (Some("r"), repeat(), StatementState::Cancelled),
        (
            Some("r"),
            Outcome::Found(ResultManifest::default()),
            StatementState::Succeeded,
        ),
    ] {
        let mut bench = guarded(receipt);
        bench.loses_server();
        bench.done(cancel(1));
        assert_eq!(bench.resolves(1, outcome), receipt.is_some());
        assert_eq!(bench.state(1), state);
        assert_eq!(
            bench.statement(1).recovered,
            state == StatementState::Succeeded
        );
    }
    let mut bench = guarded(Some("r"));
    bench.loses_server();
    bench.done(close("a"));
    assert_eq!(bench.failure(), UNKNOWN);
}

#[test]
fn attack_10_a_lost_write_gets_no_third_attempt() {
    let mut bench = guarded(None);
    bench.loses_server();
    assert!(bench.starts_again());
    bench.done(reset("a", 2, "spark-b", "spark-c"));
    assert!(
        !bench.resolves(1, repeat()),
        "a late decision about the first"
    );
    assert!(bench.resolves(2, repeat()));
    assert_eq!(bench.failure(), LOST);
}

#[test]
fn attack_12_each_attempt_needs_its_own_permission_to_commit() {
    let mut bench = guarded(Some("version 1"));
    assert!(bench.asks(&attempt("spark-a"), Some("version 2")));
    bench.loses_server();
    assert!(
        bench.asks(&attempt("spark-a"), Some("version 2")),
        "its answer was lost"
    );
    assert!(!bench.asks(&attempt("spark-a"), Some("version 3")));
    assert_eq!(
        bench.statement(1).lost_write().unwrap().receipt,
        "version 2"
    );
}

#[test]
fn attack_18_a_removed_server_keeps_its_lock_if_its_termination_is_unconfirmed() {
    let bench = guarded(Some(""));
    let owner = LockOwner {
        server_id: "removed".to_owned(),
        ..bench.registry.lock_owners().next().unwrap().clone()
    };
    assert!(!bench.registry.is_gone(&owner));
}

#[test]
fn attack_19_a_dead_server_keeps_its_lock_until_the_outcome_of_its_commit_is_known() {
    let mut bench = guarded(Some("r"));
    bench.done(termination());
    bench.loses_server();
    assert_eq!(
        (bench.registry.locks().count(), bench.jobs(start(&[1]))),
        (1, vec![])
    );
    assert!(bench.starts_again());
    assert_eq!(bench.registry.locks().count(), 0);
}

#[test]
fn a_write_with_unknown_outcome_awaits_the_termination_of_its_original_server() {
    for closes in [false, true] {
        let mut bench = guarded(Some("receipt"));
        bench.change_settings(|it| it.set_table_writers(TableWriters::Cluster));
        bench.loses_server();
        if closes {
            bench.done(close("a"));
        } else {
            bench.resolves(1, Outcome::Unknown("why".to_owned()));
        }
        assert_eq!(
            Vec::from_iter(bench.registry.writers_awaiting_termination()),
            [SERVER]
        );
        bench.done(termination());
        assert!(
            bench
                .registry
                .writers_awaiting_termination()
                .next()
                .is_none()
                && bench.registry.has_detached_writer(SERVER)
        );
    }
}
