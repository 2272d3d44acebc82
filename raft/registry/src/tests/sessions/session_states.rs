//! Sessions that continue in another Spark session, with the same state.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{EntryState, JobId};

use crate::tests::bench::*;
use crate::tests::servers::fixed_servers::seed;

pub(crate) fn change(since: u64, kept: &[u64], numbers: &[u64]) -> SessionStateChange {
    let object = |number: &u64| SessionObject {
        number: *number,
        kind: "view".to_owned(),
        name: format!("v{number}"),
        value: "{}".to_owned(),
        is_call: false,
    };
    SessionStateChange {
        spark_session_id: "spark-a".to_owned(),
        since,
        last: numbers.last().copied().unwrap_or(since),
        kept: kept.to_vec(),
        objects: numbers.iter().map(object).collect(),
        too_large: false,
    }
}

pub(crate) fn report_state(change: SessionStateChange) -> Kind {
    Kind::NoteSessionState(NoteSessionState {
        session_id: "a".to_owned(),
        change: Some(change),
    })
}

/// Two slots and two servers. The state of the session `a` is kept.
pub(crate) fn bench() -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 2);
    bench.done(seed(&[SERVER, OTHER].map(ServerRecord::fixed)));
    bench.done(create("a", "spark-a"));
    bench.done(Kind::OpenSession(OpenSession {
        keeps_state: true,
        ..open_session("a", 1, "spark-a")
    }));
    bench
}

fn query(operation: &str) -> Kind {
    Kind::Submit(Submit {
        only_reads: true,
        ..submit_to("a", "default", operation)
    })
}

pub(crate) fn move_to(server: &str) -> ResetSession {
    let Kind::ResetSession(reset) = reset("a", 1, "spark-a", "spark-b") else {
        unreachable!();
    };
    ResetSession {
        server: server.to_owned(),
        ..reset
    }
}

/// Opens the session after its first move.
pub(crate) fn open_moved(not_restored: &str) -> Kind {
    Kind::OpenSession(OpenSession {
        keeps_state: true,
        not_restored: not_restored.to_owned(),
        ..open_session("a", 2, "spark-b")
    })
}

fn numbers(bench: &Bench) -> Vec<u64> {
    let state = bench.registry.session_state(&"a".parse().unwrap());
    let objects = state.into_iter().flat_map(|state| &state.objects);
    objects.map(|object| object.number).collect()
}

fn is_too_large(bench: &Bench, id: &str) -> bool {
    bench.registry.session_state(&sid(id)).unwrap().too_large
}

#[test]
fn session_state_updates_are_merged_even_if_out_of_order() {
    let mut bench = bench();
    assert!(bench.changed(report_state(change(0, &[], &[1, 2]))));
    assert!(bench.changed(report_state(change(2, &[2], &[3]))));
    assert_eq!(numbers(&bench), [2, 3]);
    assert!(
        !bench.changed(report_state(change(0, &[], &[1, 2]))),
        "it is older"
    );
    // A node that knew less than the registry.
    assert!(bench.changed(report_state(change(1, &[], &[3, 4]))));
    assert_eq!(numbers(&bench), [3, 4]);
    let foreign = SessionStateChange {
        spark_session_id: "spark-0".to_owned(),
        ..change(4, &[3, 4], &[5])
    };
    assert!(
        !bench.changed(report_state(foreign)),
        "of an earlier Spark session"
    );
    let job = bench.run("op-1").job;
    bench.done(Kind::Finish(Finish {
        session_state: Some(change(4, &[4], &[5])),
        ..finish(job, 1, StatementState::Succeeded)
    }));
    assert_eq!(
        numbers(&bench),
        [4, 5],
        "committed with the statement's end"
    );
    bench.done(fail("a", 1, "ANY"));
    assert_eq!(numbers(&bench), [0; 0]);
}

#[test]
fn storing_of_session_state_resumes_when_it_fits_the_size_limit() {
    let mut bench = bench();
    let mut large = change(0, &[], &[1]);
    large.objects[0].value = "x".repeat(5 << 20);
    bench.done(report_state(large));
    assert!(is_too_large(&bench, "a"));
    assert_eq!(numbers(&bench), [1], "the view's name stays");
    assert!(bench.registry.session_state_bytes() < 1_000);
    bench.done(report_state(change(0, &[], &[2])));
    assert!(!is_too_large(&bench, "a"));
    assert_eq!(numbers(&bench), [2]);
}

/// Clones the session `a`.
fn clone_for(user: &str, id: &str) -> Kind {
    let clone_of = ClonedSession {
        session_id: "a".to_owned(),
        ..ClonedSession::default()
    };
    Kind::CreateSession(CreateSession {
        user: user.to_owned(),
        client: Some(Box::new(ClientSession {
            clone_of: Some(clone_of),
            ..ClientSession::default()
        })),
        ..create_session(id, &format!("spark-{id}"))
    })
}

#[test]
fn the_total_size_of_all_session_state_is_limited() {
    let mut bench = bench();
    let settings = bench.registry.records.settings.as_mut();
    settings.unwrap().max_sessions = 100;
    bench.done(report_state(change(0, &[], &[1])));
    // Clones copy the state, so 63 of them and the session itself have just room.
    let mut large = change(1, &[], &[2]);
    large.objects[0].value = "x".repeat((4 << 20) - 100);
    bench.done(report_state(large));
    let mut kept = Vec::new();
    for n in 0..65 {
        let id = format!("clone-{n}");
        bench.done(clone_for("alice", &id));
        kept.push(!is_too_large(&bench, &id));
    }
    assert_eq!(kept.iter().filter(|kept| **kept).count(), 63);
    bench.done(close("clone-0"));
    bench.done(closed("clone-0", 1));
    bench.done(clone_for("alice", "next"));
    assert!(!is_too_large(&bench, "next"), "a closed session makes room");
}

#[test]
fn a_session_keeps_its_state_after_its_server_is_lost() {
    let mut bench = bench();
    bench.done(report_state(change(0, &[], &[1])));
    bench.done(query("read"));
    bench.done(submit("a", "write"));
    bench.done(query("waits"));
    bench.done(Kind::ResetSession(move_to(OTHER)));
    let session = bench.session("a").clone();
    assert_eq!(
        (session.epoch, session.state()),
        (2, SessionState::Starting)
    );
    assert_eq!(session.server, OTHER);
    assert_eq!((session.lost_state, session.untold_reset_ms), (None, 0));
    assert_eq!(numbers(&bench), [1]);
    assert_eq!(bench.error_class(2), "LIBRA_OUTCOME_UNKNOWN");
    assert!(bench.registry.keeps_slot(JobId(2)), "it may still run");
    // Clients do not see the read go back to the queue.
    let read = bench.statement(1).clone();
    assert_eq!(
        (read.state(), read.waits_again),
        (StatementState::Running, true)
    );
    assert_eq!(bench.registry.slots_taken(OTHER), 0);

    bench.done(open("a", 2, "spark-b"));
    assert_eq!(bench.jobs(start(&[1, 3])), [1, 3]);
    assert_eq!(bench.statement(1).spark_session_id, "spark-b");
    assert_eq!(bench.registry.slots_taken(OTHER), 2);
}

#[test]
fn each_user_is_refused_after_session_state_was_too_large_to_keep() {
    let mut bench = bench();
    let of = |user: &str, operation| {
        Kind::Submit(Submit {
            user: user.to_owned(),
            only_reads: true,
            ..submit_to("a", "default", operation)
        })
    };
    bench.done(of("ann", "ends"));
    bench.done(ends(1, StatementState::Succeeded));
    bench.done(of("bob", "runs"));
    bench.done(report_state(SessionStateChange {
        too_large: true,
        last: 1,
        ..change(0, &[], &[])
    }));
    bench.done(Kind::ResetSession(move_to(OTHER)));
    bench.done(open_moved("its state was too large to keep"));
    assert_eq!(bench.error_class(2), "LIBRA_SESSION_RESET", "it waited");
    assert!(!is_too_large(&bench, "a"), "nothing more can be lost");
    bench.done(of("ann", "is told"));
    assert_eq!(bench.error_class(3), "LIBRA_SESSION_RESET");
    bench.done(of("ann", "repeats"));
    bench.done(of("bob", "repeats too"));
    assert_eq!(
        [bench.error_class(4), bench.error_class(5)],
        ["LIBRA_SESSION_RESET"; 2]
    );
}

#[test]
fn a_requeued_read_can_be_cancelled() {
    let mut bench = bench();
    bench.done(query("read"));
    bench.done(Kind::ResetSession(move_to("")));
    bench.done(cancel(1));
    assert_eq!(bench.state(1), StatementState::Cancelled);
}

fn drain(left_behind: &[u64]) -> Kind {
    Kind::ResetSession(ResetSession {
        is_drain: true,
        left_behind: left_behind.to_vec(),
        ..move_to(OTHER)
    })
}

#[test]
fn a_running_write_finishes_on_the_drained_server_after_its_session_moves() {
    let mut bench = bench();
    bench.done(submit("a", "write"));
    bench.done(query("not received"));
    bench.done(query("queued"));
    assert_eq!(
        bench.code(drain(&[])),
        RejectionCode::NotIdle,
        "it may write"
    );
    bench.done(drain(&[1]));
    assert_eq!(bench.session("a").server, OTHER);
    assert_eq!(bench.registry.slots_taken(SERVER), 1);
    bench.rejects(remove_server(SERVER, false), RejectionCode::ServerInUse);
    bench.done(open_moved("a checkpoint"));
    assert_eq!(
        bench.state(1),
        StatementState::Running,
        "it has all it needs"
    );
    bench.done(Kind::Finish(Finish {
        leaves_orphan: true,
        ..finish(1, 2, StatementState::Succeeded)
    }));
    let kept = bench.registry.kept_slots(SERVER).next().unwrap();
    assert_eq!(
        kept.incarnation.as_ref().unwrap().spark_session_id,
        "spark-a"
    );
}

#[test]
fn a_query_keeps_its_retry_if_a_drained_server_rejects_it() {
    let mut bench = bench();
    bench.done(query("not received"));
    bench.done(drain(&[]));
    bench.done(open_moved(""));
    assert_eq!(bench.jobs(start(&[1])), [1]);
    let read = bench.statement(1);
    assert_eq!((read.server.as_str(), read.has_run_again), (OTHER, false));
}

#[test]
fn a_statement_on_the_previous_server_survives_a_reset_of_the_new_server() {
    for end in [
        reset("a", 3, "spark-a", "unused"),
        remove_server(SERVER, true),
        close("a"),
    ] {
        let mut bench = bench();
        bench.done(submit("a", "write"));
        bench.done(drain(&[1]));
        bench.done(open_moved(""));
        bench.done(reset("a", 2, "spark-b", "spark-c"));
        assert_eq!(bench.state(1), StatementState::Running);
        bench.done(end);
        assert_eq!(bench.error_class(1), "LIBRA_OUTCOME_UNKNOWN");
        assert_eq!(bench.session("a").spark_session_id, "spark-c");
    }
}

#[test]
fn read_only_statements_are_retried_serially_after_their_server_is_lost() {
    let mut bench = bench();
    bench.done(query("first"));
    bench.done(query("second"));
    bench.done(query("queued"));
    bench.done(Kind::ResetSession(move_to(OTHER)));
    bench.done(open_moved(""));
    assert_eq!(bench.jobs(start(&[1, 2, 3])), [1, 3]);
    bench.done(Kind::Finish(finish(3, 2, StatementState::Succeeded)));
    assert_eq!(bench.registry.demand(OTHER).pools[0].eligible, 0);
    let second = bench.registry.queue_entry(JobId(2)).unwrap();
    assert_eq!(second.state, EntryState::Ended, "it blocks nobody");
    // The first read ends this server too. The second one still has its turn.
    bench.done(reset("a", 2, "spark-b", "spark-c"));
    assert_eq!(bench.error_class(1), "LIBRA_OUTCOME_UNKNOWN");
    bench.done(open("a", 3, "spark-c"));
    assert_eq!(bench.jobs(start(&[2])), [2]);
}

#[test]
fn a_user_is_limited_to_a_share_of_session_state_storage() {
    let mut bench = bench();
    let settings = bench.registry.records.settings.as_mut().unwrap();
    (settings.max_sessions, settings.user_share) = (1_000, 100);
    let mut large = change(0, &[], &[1]);
    large.objects[0].value = "x".repeat((4 << 20) - 100);
    bench.done(report_state(large));
    let mut is_kept = |user: &str, n: u32| {
        let id = format!("{user}-{n}");
        bench.done(clone_for(user, &id));
        !is_too_large(&bench, &id)
    };
    assert_eq!((0..10).filter(|n| is_kept("greedy", *n)).count(), 6);
    assert!(is_kept("modest", 0));
}

#[test]
fn a_placement_moves_a_session_at_once_only_if_it_is_not_open_and_all_nodes_can_do_that() {
    for (level, id, server) in [(2, "b", OTHER), (1, "b", SERVER), (2, "a", SERVER)] {
        let mut bench = bench();
        bench.registry.records.feature_level = level;
        bench.done(create("b", "spark-b"));
        bench.done(submit(id, "write"));
        bench.done(Kind::PlaceSession(PlaceSession {
            session_id: id.to_owned(),
            epoch: 1,
            server: OTHER.to_owned(),
        }));
        assert_eq!(bench.session(id).server, server, "{id} at level {level}");
        assert_eq!(bench.statement(1).server, server);
        assert!(bench.session(id).resets.is_empty() && !bench.state(1).has_ended());
        // The new epoch refuses a late answer of the old server.
        assert_eq!(bench.session(id).epoch > 1, server == OTHER);
    }
}

#[test]
fn a_query_that_waits_to_run_again_reports_why() {
    use crate::WaitReason::{OtherRetry, SessionStarting, Slot};
    let reasons = |bench: &Bench| {
        let waiting = bench
            .registry
            .waiting([1, 2].map(|job| bench.statement(job)));
        [1, 2].map(|job| waiting.get(&JobId(job)).map(|it| it.reason))
    };
    let mut bench = bench();
    bench.done(query("first"));
    bench.done(query("second"));
    bench.done(Kind::ResetSession(move_to(OTHER)));
    assert_eq!(reasons(&bench), [Some(SessionStarting); 2]);
    bench.done(open_moved(""));
    assert_eq!(reasons(&bench), [Some(Slot); 2]);
    bench.done(start(&[1]));
    assert_eq!(reasons(&bench), [None, Some(OtherRetry)]);
}
