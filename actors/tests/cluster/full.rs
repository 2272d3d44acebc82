//! Tests of an owner with a full disk: another node stores the result.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{NodeState, StatementRecord, StatementState};

use crate::cluster::node::Fixture;
use crate::cluster::registry::{change_statement, operation};
use crate::cluster::spark::Call;
use crate::cluster::store::Step;
use crate::cluster::until;

/// Node 1, which owns the session, and other nodes, which are up.
async fn among(others: &[u64]) -> Fixture {
    let fixture = Fixture::with_session(1).await;
    fixture.registry.put_node(1, "boot-1");
    for node in others {
        fixture.registry.put_node(*node, "boot");
    }
    fixture.spark.know(1);
    fixture
}

fn moves(fixture: &Fixture) -> Vec<(u64, u64, u64)> {
    fixture.registry.proposed(|kind| match kind {
        Kind::MoveSession(moved) => Some((moved.epoch, moved.to_node, moved.not_stored)),
        _ => None,
    })
}

/// The error class of the only end that was committed.
fn class(fixture: &Fixture) -> String {
    let ends = fixture.ends();
    assert_eq!(ends.len(), 1, "{ends:?}");
    ends[0].error.clone().unwrap_or_default().error_class
}

/// Changes the record of the running statement.
fn record(fixture: &Fixture, change: impl FnOnce(&mut StatementRecord)) {
    fixture
        .registry
        .change(|view| change_statement(view, change));
}

/// Spark sends two responses to the attached client.
async fn responds(fixture: &Fixture) {
    fixture.until_attached(1).await;
    fixture.spark.batch(1, "r1");
    fixture.spark.complete(1, "r2");
}

#[tokio::test]
async fn the_next_owner_stores_the_result_if_the_first_owners_disk_is_full() {
    for step in [Step::Open, Step::Append, Step::Sync, Step::Seal] {
        let fixture = among(&[2, 3]).await;
        fixture.store.fill(Some(step));
        let _node = fixture.start(None).await;
        fixture.registry.run(1);
        if step > Step::Open {
            responds(&fixture).await;
        }
        until("its session is given away", || !moves(&fixture).is_empty()).await;
        assert_eq!(moves(&fixture), [(1, 2, 1)], "{step:?}");
        fixture.until_detached(1).await;
        assert_eq!(fixture.ends(), [], "{step:?}");
        let calls = fixture.spark.calls();
        assert!(!calls.iter().any(Call::disturbs), "{step:?}: {calls:?}");

        // This node now acts as the next owner, and has space.
        fixture.store.fill(None);
        let sent = fixture.spark.executions().len();
        fixture.registry.move_to(1);
        responds(&fixture).await;
        let end = fixture.until_ended().await;
        let state = (end.epoch, end.state());
        assert_eq!(state, (3, StatementState::Succeeded), "{step:?}");
        assert_eq!(fixture.spark.executions().len(), sent, "sent again");
    }
}

#[tokio::test]
async fn a_sent_statement_keeps_running_if_its_result_file_cannot_be_opened() {
    let fixture = among(&[2]).await;
    let _node = fixture.start(None).await;
    fixture.run(1).await;
    fixture.store.fill(Some(Step::Open));
    // The statement becomes `running` under the actor, so it is sent while the file is opened.
    fixture.registry.run(2);
    until("its session is given away", || !moves(&fixture).is_empty()).await;
    assert_eq!(moves(&fixture), [(1, 2, 2)]);
    let sent = Call::Execute(operation(2), "SELECT 2".to_owned());
    assert_eq!(fixture.spark.count(&sent), 1);
    fixture.until_detached(1).await;
    assert!(!fixture.spark.calls().iter().any(Call::disturbs));
    assert_eq!(fixture.ends(), []);
}

#[tokio::test]
async fn a_session_moves_to_another_node_if_the_replica_node_is_down() {
    let fixture = among(&[2, 3, 4]).await;
    fixture.store.fill(Some(Step::Append));
    let _node = fixture.start(None).await;
    fixture.registry.run(1);
    record(&fixture, |statement| statement.replicas = vec![1, 3]);
    fixture.until_attached(1).await;
    // The outcome of the proposals is still unknown.
    fixture.registry.set_leaderless(true);
    fixture.spark.batch(1, "r1");
    until("it was proposed", || moves(&fixture).len() > 2).await;
    assert!(moves(&fixture).iter().all(|moved| *moved == (1, 3, 1)));
    assert_eq!(fixture.ends(), [], "an answer that is lost is no refusal");
    fixture.registry.set_node_state(3, NodeState::Down);
    fixture.registry.set_leaderless(false);
    fixture.until_detached(1).await;
    until("its session is another's", || {
        moves(&fixture).last() == Some(&(1, 2, 1))
    })
    .await;
    assert_eq!(fixture.ends(), []);
}

#[tokio::test]
async fn a_result_is_lost_if_no_other_node_can_store_it() {
    // No other node; one that is down; one that could not store the result; and after many moves.
    let cases: [(&[u64], bool, &[u64]); 4] = [
        (&[], false, &[]),
        (&[2], true, &[]),
        (&[2], false, &[2]),
        (&[2], false, &[1; 8]),
    ];
    for (others, down, before) in cases {
        let fixture = among(others).await;
        if down {
            fixture.registry.set_node_state(2, NodeState::Down);
        }
        fixture.store.fill(Some(Step::Append));
        let _node = fixture.start(None).await;
        fixture.registry.run(1);
        record(&fixture, |statement| {
            statement.not_stored_on = before.to_vec()
        });
        responds(&fixture).await;
        fixture.until_ended().await;
        assert_eq!(
            class(&fixture),
            "LIBRA_RESULT_LOST",
            "{others:?} {before:?}"
        );
        assert_eq!(moves(&fixture), []);
        assert!(fixture.ends()[0].leaves_orphan);
    }
}

/// After a crash in between, the next owner would find a cancelled operation and not know the reason.
#[tokio::test]
async fn a_statement_is_not_stopped_in_spark_before_its_end_is_committed() {
    let fixture = among(&[]).await;
    fixture.store.fill(Some(Step::Append));
    let _node = fixture.start(None).await;
    fixture.run(1).await;
    fixture.registry.set_leaderless(true);
    fixture.spark.batch(1, "r1");
    until("its end is proposed", || fixture.ends().len() > 1).await;
    assert!(fixture.ends().iter().all(|end| end.leaves_orphan));
    let calls = fixture.spark.calls();
    assert!(!calls.iter().any(Call::disturbs), "{calls:?}");
}
