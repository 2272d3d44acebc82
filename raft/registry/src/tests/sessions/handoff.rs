//! What moves along with a session: queued and running statements, and orphaned operations.

use libra_proto::registry::*;
use libra_proto::types::{Change, JobId, NodeId};

use crate::tests::bench::*;
use crate::tests::nodes_bench::*;

/// Nodes 1 to 3, with the open session `a` on node 1.
fn bench() -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 2);
    bench.register(&[1, 2, 3]);
    bench.open("a", "spark-a");
    bench
}

fn answered(bench: &mut Bench, kind: command::Kind) -> (u64, u64) {
    match bench.done(kind) {
        applied::Result::Session(session) => (session.owner_node, session.epoch),
        other => panic!("no session: {other:?}"),
    }
}

#[test]
fn statements_keep_their_state_when_their_session_fails_over() {
    let mut bench = bench();
    bench.run_many(3);
    bench.done(cancel(2));
    bench.done(down(1, "boot-1"));
    assert_eq!(
        (bench.session("a").owner_node, bench.session("a").epoch),
        (2, 2)
    );
    assert_eq!(bench.state(1), StatementState::Running);
    assert_ne!(
        bench.statement(2).cancel_requested_at_ms,
        0,
        "the intent goes along"
    );
    assert_eq!(bench.state(3), StatementState::Queued);
    assert_eq!(bench.eligible("default"), 1);
    assert_eq!(bench.registry.demand(SERVER).taken, 2);
    // A command of the old owner comes too late.
    bench.rejects(
        ends(1, StatementState::Succeeded),
        RejectionCode::StaleEpoch,
    );
    bench.done(command::Kind::Finish(finish(
        1,
        2,
        StatementState::Succeeded,
    )));
    assert_eq!(bench.statement(1).ended_on_node, 2);
    assert_eq!(bench.jobs(start(&[3])), [3]);
}

#[test]
fn a_failed_session_fails_over_while_it_has_orphaned_operations() {
    let mut bench = bench();
    bench.run("op-1");
    bench.done(fail("a", 1, "LIBRA_SPARK_UNREACHABLE"));
    assert_eq!(bench.registry.demand(SERVER).taken, 1);
    bench.done(down(1, "boot-1"));
    let owned: Vec<&str> = bench
        .registry
        .sessions_owned_by(NodeId(2))
        .map(|session| session.session_id.as_str())
        .collect();
    assert_eq!(owned, ["a"]);
    assert!(bench.changes.contains(&Change::Session(sid("a"))));
    assert_eq!(bench.session("a").state(), SessionState::Failed);
    bench.rejects(orphan_stopped(1, 1), RejectionCode::StaleEpoch);
    bench.done(orphan_stopped(1, 2));
    assert_eq!(bench.registry.demand(SERVER).taken, 0);
    // The session has no work left, so it stays.
    bench.done(down(2, "boot-2"));
    assert_eq!(
        (bench.session("a").owner_node, bench.session("a").epoch),
        (2, 2)
    );
    bench.rejects(move_to("a", 2, 3), RejectionCode::SessionFailed);
}

#[test]
fn closing_sessions_are_closed_by_their_new_owner() {
    let mut bench = bench();
    bench.done(close("a"));
    bench.done(down(1, "boot-1"));
    assert_eq!(bench.session("a").state(), SessionState::Closing);
    bench.rejects(closed("a", 1), RejectionCode::StaleEpoch);
    bench.done(closed("a", 2));
    bench.rejects(move_to("a", 2, 3), RejectionCode::SessionClosed);
}

#[test]
fn moving_a_session_requires_the_current_epoch_and_an_available_node() {
    let mut bench = bench();
    assert_eq!(answered(&mut bench, move_to("a", 1, 3)), (3, 2));
    assert!(bench.changes.contains(&Change::Session(sid("a"))));
    bench.rejects(move_to("a", 1, 3), RejectionCode::StaleEpoch);
    assert_eq!(
        answered(&mut bench, move_to("a", 2, 3)),
        (3, 2),
        "it is there"
    );
    assert_eq!(bench.changes, []);
    bench.rejects(move_to("a", 2, 9), RejectionCode::UnknownNode);
    bench.done(drain(2, true));
    bench.rejects(move_to("a", 2, 2), RejectionCode::NoNode);
    bench.rejects(move_to("b", 2, 1), RejectionCode::UnknownSession);
}

#[test]
fn rebalancing_moves_a_session_only_if_the_balance_improves() {
    let mut bench = bench();
    assert_eq!(
        answered(&mut bench, move_to("a", 1, 0)),
        (1, 1),
        "no better anywhere"
    );
    bench.open("b", "spark-b");
    assert_eq!(answered(&mut bench, move_to("a", 1, 0)), (2, 2));
    assert_eq!(answered(&mut bench, move_to("a", 2, 0)), (2, 2));
}

#[test]
fn replica_nodes_are_chosen_again_after_a_failover() {
    let mut bench = bench();
    bench.change_settings(|it| it.result_replicas = 2);
    bench.run_many(3);
    let replicas = |bench: &Bench, job| bench.statement(job).replicas.clone();
    assert_eq!(replicas(&bench, 1), [1, 3]);
    assert_eq!(replicas(&bench, 2), [1, 2]);
    assert_eq!(replicas(&bench, 3), [0_u64; 0], "it waits");
    bench.rejects(put_replicas(3, 1, &[1]), RejectionCode::IllegalTransition);
    bench.done(ends(1, StatementState::Succeeded));
    bench.done(start(&[3]));
    assert_eq!(replicas(&bench, 3), [1, 3]);
    bench.done(down(1, "boot-1"));
    assert_eq!(bench.session("a").owner_node, 2);
    assert_eq!(replicas(&bench, 2), [2, 3]);
    assert_eq!(replicas(&bench, 3), [2, 3]);
    assert!(
        bench
            .changes
            .contains(&Change::Statement(JobId(3), sid("a")))
    );
    assert_eq!(
        replicas(&bench, 1),
        [1, 3],
        "what has ended stays as it was"
    );
}

#[test]
fn a_session_move_avoids_nodes_that_cannot_reach_its_server() {
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.register(&[1, 2, 3]);
    // All are on node 1.
    for id in ["a", "b", "c"] {
        bench.open(id, &format!("spark-{id}"));
    }
    let give = |id: &str, epoch: u64, to_node: u64, nodes: &[u64]| {
        command::Kind::MoveSession(MoveSession {
            session_id: id.to_owned(),
            epoch,
            to_node,
            unreachable: cut_off(nodes, SERVER),
            ..MoveSession::default()
        })
    };
    let refusal = bench.refused(give("a", 1, 2, &[2]));
    assert_eq!(
        (refusal.code(), refusal.subject.as_str()),
        (RejectionCode::ServerUnreachable, "2")
    );
    bench.done(give("a", 1, 0, &[2]));
    assert_eq!(bench.session("a").owner_node, 3, "the one that reaches it");
    bench.done(give("b", 1, 0, &[2, 3]));
    assert_eq!(bench.session("b").owner_node, 1, "nobody else reaches it");
    // The owner cannot reach the server, so the session moves even if that does not improve the balance.
    bench.done(give("a", 2, 0, &[3]));
    assert_eq!(bench.session("a").owner_node, 2);
    bench.done(give("a", 3, 0, &[2, 3]));
    assert_eq!(
        bench.session("a").owner_node,
        1,
        "however much that one has"
    );
    // If no node reaches the server, all count as if they did.
    bench.done(give("c", 1, 0, &[1, 2, 3]));
    assert_eq!(bench.session("c").owner_node, 2);
}
