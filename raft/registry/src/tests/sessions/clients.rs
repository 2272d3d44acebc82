//! Sessions of Spark Connect clients, and the operations that they send themselves.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::ErrorClass;

use crate::tests::bench::*;
use crate::tests::nodes_bench::{down, register};

fn client_session(session: &str, spark: &str) -> CreateSession {
    CreateSession {
        client: Some(Box::new(ClientSession {
            spark_user_id: "client/alice".to_owned(),
            ..ClientSession::default()
        })),
        reopen: true,
        ..create_session(session, spark)
    }
}

fn forwarded(session: &str, operation: &str, reattachable: bool) -> Submit {
    Submit {
        forwarded: Some(Box::new(Forwarded {
            reattachable,
            node_id: 1,
            boot_id: "boot-1".to_owned(),
            ..Forwarded::default()
        })),
        ..submit_to(session, "default", operation)
    }
}

fn client_connection(job: u64, node_id: u64, has_left: bool) -> Kind {
    Kind::Attend(Attend {
        job,
        node_id,
        boot_id: format!("boot-{node_id}"),
        has_left,
    })
}

/// SHARED mode with one slot and the open client sessions `a` and `b`.
fn bench() -> Bench {
    let mut bench = Bench::new(Mode::Shared, 1);
    for (session, spark) in [("a", "spark-a"), ("b", "spark-b")] {
        bench.done(Kind::CreateSession(client_session(session, spark)));
        let epoch = bench.session(session).epoch;
        bench.done(open(session, epoch, spark));
    }
    bench
}

impl Bench {
    fn forward(&mut self, session: &str, operation: &str, reattachable: bool) -> u64 {
        let submit = forwarded(session, operation, reattachable);
        self.accept(submit).job
    }
}

#[test]
fn an_operation_id_belongs_to_the_user_of_its_statement() {
    let mut bench = bench();
    bench.forward("a", "running", true);
    let user = bench.accept(forwarded("b", "queued", true)).user;
    for (id, is_taken) in [("running", true), ("queued", true), ("queue", false)] {
        assert_eq!(bench.registry.is_operation_of_others(id, "eve"), is_taken);
        assert!(!bench.registry.is_operation_of_others(id, &user));
    }
}

#[test]
fn creating_a_client_session_twice_yields_one_session() {
    let mut bench = bench();
    bench.done(Kind::CreateSession(client_session("a", "spark-a")));
    assert_eq!(bench.session("a").epoch, 1);
    bench.done(close("a"));
    bench.done(closed("a", 1));
    bench.done(Kind::CreateSession(client_session("a", "spark-a")));
    let session = bench.session("a");
    assert_eq!(
        (session.state(), session.epoch),
        (SessionState::Starting, 2)
    );
}

#[test]
fn equal_operation_ids_of_different_clients_do_not_collide() {
    let mut bench = bench();
    let first = bench.forward("a", "op", true);
    assert_ne!(bench.forward("b", "op", true), first);
    let again = bench.submitted(Kind::Submit(forwarded("a", "op", true)));
    assert!(again.replayed);
    assert_eq!(again.statement.unwrap().job, first);
}

#[test]
fn a_queued_operation_starts_only_while_its_client_is_connected() {
    let mut bench = bench();
    let running = bench.forward("a", "1", true);
    let queued = bench.forward("a", "2", true);
    bench.done(client_connection(queued, 1, true));
    bench.done(ends(running, StatementState::Succeeded));
    assert_eq!(bench.eligible("default"), 0);
    assert!(bench.jobs(start(&[queued])).is_empty());
    // The client reconnects through another node. The first node reports its loss too late.
    bench.done(client_connection(queued, 2, false));
    assert!(!bench.changed(client_connection(queued, 1, true)));
    assert_eq!(bench.jobs(start(&[queued])), [queued]);
}

#[test]
fn an_operation_is_cancelled_five_minutes_after_its_client_disconnects() {
    let mut bench = bench();
    let job = bench.forward("a", "1", true);
    bench.done(client_connection(job, 1, true));
    bench.now += 299_999;
    assert!(bench.jobs(time_out(&[job])).is_empty());
    bench.now += 1;
    assert_eq!(bench.jobs(time_out(&[job])), [job]);
    let statement = bench.statement(job);
    assert_eq!(statement.state(), StatementState::Running);
    assert_ne!(statement.cancel_requested_at_ms, 0);
}

#[test]
fn a_non_reattachable_operation_is_cancelled_on_disconnect() {
    let mut bench = bench();
    let job = bench.forward("a", "1", false);
    bench.done(client_connection(job, 1, true));
    assert_ne!(bench.statement(job).cancel_requested_at_ms, 0);
}

#[test]
fn clients_are_marked_disconnected_when_their_node_fails_or_restarts() {
    let mut bench = bench();
    bench.register(&[1, 2]);
    let jobs = [bench.forward("a", "1", true), bench.forward("b", "2", true)];
    bench.done(client_connection(jobs[1], 2, false));
    bench.done(down(1, "boot-1"));
    let left = |bench: &Bench, job| bench.statement(job).forwarded.as_ref().unwrap().left_at_ms;
    assert_eq!(jobs.map(|job| left(&bench, job) != 0), [true, false]);
    bench.done(register(2, "another boot"));
    assert_ne!(left(&bench, jobs[1]), 0);
}

#[test]
fn a_query_rejected_by_spark_is_recorded_as_failed_without_queueing() {
    let mut bench = bench();
    bench.forward("a", "1", true);
    let refused = Submit {
        failed: Some(Box::new(error("TABLE_NOT_FOUND"))),
        ..forwarded("a", "2", true)
    };
    let job = bench.accept(refused).job;
    assert_eq!(bench.state(job), StatementState::Failed);
    assert_eq!(bench.error_class(job), "TABLE_NOT_FOUND");
}

#[test]
fn the_session_limit_evicts_a_client_only_after_long_inactivity() {
    let mut bench = bench();
    bench.change_settings(|it| it.client_sessions = 2);
    let next = || Kind::CreateSession(client_session("c", "spark-c"));
    bench.rejects(next(), RejectionCode::TooManyClientSessions);
    bench.now += 600_000;
    bench.forward("a", "1", true);
    bench.done(next());
    assert_eq!(bench.session("a").state(), SessionState::Open);
    assert_eq!(bench.session("b").state(), SessionState::Closing);
}

#[test]
fn client_sessions_on_an_exclusive_server_fail_when_its_session_closes() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.done(Kind::CreateSession(exclusive_session("host", "x")));
    bench.done(Kind::CreateSession(CreateSession {
        server: "session/host".to_owned(),
        ..client_session("guest", "spark-guest")
    }));
    bench.done(close("host"));
    assert_eq!(bench.session("guest").state(), SessionState::Failed);
}

fn starts_stream(session: &str, operation: &str) -> Kind {
    let mut submit = forwarded(session, operation, true);
    if let Some(forwarded) = &mut submit.forwarded {
        forwarded.starts_stream = true;
    }
    Kind::Submit(submit)
}

fn has_started(job: u64) -> Kind {
    Kind::UpdateOperation(UpdateOperation {
        job,
        streaming_query: Some(StreamingQuery {
            id: "query".to_owned(),
            run_id: "run".to_owned(),
        }),
        ..UpdateOperation::default()
    })
}

#[test]
fn streaming_queries_count_toward_their_own_limit_instead_of_slots() {
    let mut bench = bench();
    bench.change_settings(|it| it.streaming_queries = 2);
    let start = |bench: &mut Bench, operation: &str| {
        let submitted = bench.submitted(starts_stream("a", operation));
        submitted.statement.unwrap().job
    };
    let streams = [start(&mut bench, "1"), start(&mut bench, "2")];
    let running = bench.forward("a", "3", true);
    for job in [streams[0], streams[1], running] {
        assert_eq!(bench.state(job), StatementState::Running);
    }
    bench.rejects(
        starts_stream("b", "4"),
        RejectionCode::TooManyStreamingQueries,
    );
    bench.done(ends(streams[0], StatementState::Succeeded));
    start(&mut bench, "5");
}

#[test]
fn a_streaming_query_keeps_its_session_open_after_its_client_disconnects() {
    let mut bench = bench();
    let job = bench.submitted(starts_stream("a", "1"));
    let job = job.statement.unwrap().job;
    bench.done(has_started(job));
    bench.done(client_connection(job, 1, true));
    bench.now += 3_600_000;
    assert!(bench.jobs(time_out(&[job])).is_empty());
    let idle = bench.session("a").last_activity_ms;
    bench.rejects(close_if_idle("a", idle), RejectionCode::NotIdle);
    assert_eq!(bench.statement(job).cancel_requested_at_ms, 0);
    bench.done(ends(job, StatementState::Succeeded));
    let idle = bench.session("a").last_activity_ms;
    bench.done(close_if_idle("a", idle));
}

#[test]
fn an_operation_frees_its_slot_as_soon_as_spark_finishes_it() {
    let mut bench = bench();
    let (first, next) = (bench.forward("a", "1", true), bench.forward("b", "2", true));
    assert_eq!(bench.state(next), StatementState::Queued);
    bench.done(Kind::UpdateOperation(UpdateOperation {
        job: first,
        is_finished: true,
        ..UpdateOperation::default()
    }));
    assert_eq!(bench.jobs(start(&[next])), [next]);
    assert_eq!(bench.state(first), StatementState::Running);
    bench.done(ends(first, StatementState::Succeeded));
}

#[test]
fn an_operation_that_was_lost_with_its_client_can_be_sent_again() {
    let mut bench = bench();
    let mut job = bench.forward("a", "op", true);
    for _ in 0..2 {
        bench.done(Kind::Finish(Finish {
            error: Some(ErrorClass::ClientLost.error("gone")),
            ..finish(job, 1, StatementState::Failed)
        }));
        let next = bench.forward("a", "op", true);
        assert_ne!(next, job);
        job = next;
    }
    bench.done(ends(job, StatementState::Succeeded));
    assert_eq!(bench.forward("a", "op", true), job);
}
