//! Nodes that store a result while it is written, and afterwards.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{Change, JobId};

use crate::state::records::MAX_INLINE_BYTES;
use crate::tests::bench::*;
use crate::tests::nodes_bench::*;

const HASH: u64 = 77;

/// Nodes 1 to 3, with the open session `a` on node 1 and its running job 1.
fn bench() -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 2);
    bench.register(&[1, 2, 3]);
    bench.open("a", "spark-a");
    bench.run("op-1");
    bench
}

fn succeeds(nodes: &[u64]) -> Finish {
    Finish {
        result: Some(ResultManifest {
            file_hash: HASH,
            replicas: replicas_on(nodes),
            ..ResultManifest::default()
        }),
        ..finish(1, 1, StatementState::Succeeded)
    }
}

fn held(bench: &Bench, node: u64) -> Vec<u64> {
    held_by(&bench.registry, node).collect()
}

#[test]
fn the_owner_can_change_the_replicas_of_a_running_statement() {
    let mut bench = bench();
    assert_eq!(bench.statement(1).replicas, [1]);
    assert!(bench.changed(put_replicas(1, 1, &[1, 3])));
    assert_eq!(bench.statement(1).replicas, [1, 3]);
    assert_eq!(bench.changes, [Change::Statement(JobId(1), sid("a"))]);
    assert!(!bench.changed(put_replicas(1, 1, &[1, 3])));
    // A node that is DOWN may be named: the owner may know that it is back.
    bench.done(down(3, "boot-3"));
    bench.done(put_replicas(1, 1, &[1, 2, 3]));
    for (list, code) in [
        (vec![], RejectionCode::Malformed),
        (vec![2, 1], RejectionCode::Malformed),
        (vec![1, 2, 2], RejectionCode::Malformed),
        (vec![1, 9], RejectionCode::UnknownNode),
    ] {
        assert_eq!(bench.code(put_replicas(1, 1, &list)), code, "{list:?}");
    }
    bench.rejects(put_replicas(1, 2, &[1]), RejectionCode::StaleEpoch);
    bench.rejects(put_replicas(9, 1, &[1]), RejectionCode::UnknownJob);
    bench.done(ends(1, StatementState::Succeeded));
    bench.rejects(put_replicas(1, 1, &[1]), RejectionCode::AlreadyEnded);
}

#[test]
fn the_manifest_lists_the_replicas_of_a_completed_result() {
    let mut bench = bench();
    bench.rejects(
        put_result_replicas(1, HASH, &[1]),
        RejectionCode::IllegalTransition,
    );
    bench.done(Kind::Finish(succeeds(&[1, 2])));
    assert_eq!(
        (held(&bench, 1), held(&bench, 2), held(&bench, 3)),
        (vec![1], vec![1], vec![])
    );
    assert!(bench.changed(put_result_replicas(1, HASH, &[2, 3])));
    assert_eq!(bench.changes, [Change::Statement(JobId(1), sid("a"))]);
    assert_eq!(
        (held(&bench, 1), held(&bench, 2), held(&bench, 3)),
        (vec![], vec![1], vec![1])
    );
    assert!(!bench.changed(put_result_replicas(1, HASH, &[2, 3])));
    // The owner got no answer to its commit, and repeats it.
    assert!(!bench.changed(Kind::Finish(succeeds(&[1, 2]))));
    assert_eq!(held(&bench, 3), [1]);
    bench.rejects(
        put_result_replicas(1, HASH + 1, &[1]),
        RejectionCode::IllegalTransition,
    );
    bench.rejects(
        put_result_replicas(2, HASH, &[1]),
        RejectionCode::UnknownJob,
    );
    for list in [vec![], vec![0], vec![2, 2]] {
        bench.rejects(
            put_result_replicas(1, HASH, &list),
            RejectionCode::Malformed,
        );
    }
    bench.done(retire(&[1]));
    assert_eq!(held(&bench, 3), [0_u64; 0]);
}

#[test]
fn inline_results_share_a_total_byte_limit() {
    let mut bench = bench();
    let room = |bench: &Bench, bytes| bench.registry.has_room_inline(bytes);
    assert!(room(&bench, MAX_INLINE_BYTES) && !room(&bench, MAX_INLINE_BYTES + 1));
    let mut small = succeeds(&[]);
    if let Some(result) = &mut small.result {
        result.inline = vec![7; 100].into();
    }
    bench.done(Kind::Finish(small));
    assert!(room(&bench, MAX_INLINE_BYTES - 100) && !room(&bench, MAX_INLINE_BYTES - 99));
    // The result has no file, so there is nothing to replicate.
    assert_eq!(bench.registry.under_replicated(JobId(0), 10, 10).found, []);
    bench.done(retire(&[1]));
    assert!(room(&bench, MAX_INLINE_BYTES));
}

#[test]
fn a_replica_on_a_removed_node_stays_listed_but_is_unreachable() {
    let mut bench = bench();
    bench.done(Kind::Finish(succeeds(&[1, 2, 3])));
    let reach = |bench: &Bench| -> Vec<u64> {
        let result = bench.statement(1).result.as_ref().unwrap();
        let near = result
            .replicas
            .iter()
            .filter(|replica| bench.registry.is_reachable(replica));
        near.map(|replica| replica.node_id).collect()
    };
    assert_eq!(reach(&bench), [1, 2, 3]);
    bench.done(remove(3));
    assert_eq!(held(&bench, 3), [1]);
    assert_eq!(reach(&bench), [1, 2]);
    bench.done(drain(2, true));
    assert_eq!(reach(&bench), [1, 2], "it still works");
    bench.done(down(2, "boot-2"));
    assert_eq!(reach(&bench), [1]);
    let wiped = NodeRecord {
        store_uuid: "another".to_owned(),
        ..node(2, "boot-2b")
    };
    bench.done(register_as(wiped));
    assert_eq!(reach(&bench), [1], "its replica went with its store");
}

#[test]
fn under_replicated_results_are_listed_in_pages() {
    let mut bench = Bench::new(Mode::Isolated, 9);
    bench.register(&[1, 2, 3]);
    bench.change_settings(|it| it.result_replicas = 2);
    bench.open("a", "spark-a");
    let held_by: [&[u64]; 5] = [&[1], &[1, 2], &[3], &[2], &[1, 3]];
    for (job, nodes) in (1..).zip(held_by) {
        bench.run(&format!("op-{job}"));
        bench.done(Kind::Finish(Finish {
            job,
            ..succeeds(nodes)
        }));
    }
    bench.run("op-6");
    let look = |bench: &Bench, from: u64, looked, found| -> (Vec<(u64, Vec<u64>)>, Option<u64>) {
        let shortages = bench.registry.under_replicated(JobId(from), looked, found);
        let found = shortages.found.iter().map(|found| {
            let targets = found.targets.iter().map(|node| node.0).collect();
            (found.job.0, targets)
        });
        (found.collect(), shortages.next.map(|job| job.0))
    };
    let all = vec![(1, vec![3, 2]), (3, vec![2, 1]), (4, vec![1, 3])];
    assert_eq!(look(&bench, 0, 100, 100), (all.clone(), None));
    assert_eq!(look(&bench, 2, 100, 100), (all[1..].to_vec(), None));
    assert_eq!(look(&bench, 0, 2, 100), (all[..1].to_vec(), Some(3)));
    assert_eq!(look(&bench, 0, 100, 1), (all[..1].to_vec(), Some(2)));
    assert_eq!(look(&bench, 5, 100, 100), (vec![], None));
    // Result 3 has no reachable replica left, so nothing can be replicated. Result 5 has lost one of its replicas.
    bench.done(down(3, "boot-3"));
    let left = vec![(1, vec![2]), (4, vec![1]), (5, vec![2])];
    assert_eq!(look(&bench, 0, 100, 100), (left, None));
}

/// The next owners know which node could not store a result.
#[test]
fn moving_a_session_records_which_node_failed_to_store_a_result() {
    let mut bench = bench();
    bench.run("op-2");
    let give = |epoch, to_node, job| {
        Kind::MoveSession(MoveSession {
            session_id: "a".to_owned(),
            epoch,
            to_node,
            not_stored: job,
            ..MoveSession::default()
        })
    };
    let not_stored_on = |bench: &Bench, job| bench.statement(job).not_stored_on.clone();
    bench.done(give(1, 2, 1));
    assert_eq!(
        (not_stored_on(&bench, 1), not_stored_on(&bench, 2)),
        (vec![1], vec![])
    );
    assert!(
        bench
            .changes
            .contains(&Change::Statement(JobId(1), sid("a")))
    );
    // These moves fail or change nothing, so nothing is recorded.
    bench.rejects(give(1, 3, 1), RejectionCode::StaleEpoch);
    bench.done(down(3, "boot-3"));
    bench.rejects(give(2, 3, 1), RejectionCode::NoNode);
    bench.done(give(2, 2, 1));
    assert_eq!(not_stored_on(&bench, 1), [1]);
    bench.done(give(2, 1, 1));
    bench.done(give(3, 2, 1));
    assert_eq!(not_stored_on(&bench, 1), [1, 2, 1], "in order, and again");
    // Jobs that do not run in the session are ignored.
    bench.done(Kind::Finish(finish(2, 4, StatementState::Succeeded)));
    bench.done(give(4, 1, 2));
    bench.done(give(5, 2, 99));
    assert_eq!(
        (not_stored_on(&bench, 1), not_stored_on(&bench, 2)),
        (vec![1, 2, 1], vec![])
    );
}
