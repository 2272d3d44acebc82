//! Tests of statements whose tasks go on in Spark after their end.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{Finish, OrphanedOperationRecord, StatementState};

use crate::cluster::node::Fixture;
use crate::cluster::registry::{change_statement, operation};
use crate::cluster::spark::Call;
use crate::cluster::until;

fn freed(fixture: &Fixture) -> Vec<u64> {
    fixture.registry.proposed(|kind| match kind {
        Kind::OrphanStopped(done) => Some(done.job),
        _ => None,
    })
}

/// Runs statement 1 and cancels it. Returns its end.
async fn cancelled(fixture: &Fixture) -> Finish {
    fixture.run(1).await;
    fixture.registry.change(|view| {
        change_statement(view, |statement| statement.cancel_requested_at_ms = 1);
    });
    until("it is interrupted", || fixture.spark.has(&Call::Interrupt)).await;
    fixture.spark.fail(1, "OPERATION_CANCELED");
    fixture.until_ended().await
}

#[tokio::test]
async fn a_cancelled_statement_keeps_its_slot_only_if_it_has_tasks() {
    for has_tasks in [false, true] {
        let fixture = Fixture::with_session(1).await;
        let _node = fixture.start(None).await;
        fixture.spark.set_tasks(1, has_tasks);
        let end = cancelled(&fixture).await;
        assert_eq!(end.state(), StatementState::Cancelled);
        assert_eq!(end.leaves_orphan, has_tasks);
    }
}

#[tokio::test]
async fn a_successful_statement_ends_without_a_check_for_running_tasks() {
    let fixture = Fixture::with_session(1).await;
    let _node = fixture.start(None).await;
    fixture.run(1).await;
    assert!(fixture.spark.batch(1, "r1") && fixture.spark.complete(1, "r2"));
    fixture.until_ended().await;
    assert!(!fixture.ends()[0].leaves_orphan);
    assert_eq!(fixture.spark.asked_for_tasks(), 0);
}

#[tokio::test]
async fn an_orphaned_operation_frees_its_slot_when_its_tasks_end() {
    let fixture = Fixture::with_session(1).await;
    let _node = fixture.start(None).await;
    fixture.spark.set_tasks(1, true);
    cancelled(&fixture).await;
    let asked = fixture.spark.asked_for_tasks();
    fixture.registry.change(|view| {
        view.orphaned_operations.push(OrphanedOperationRecord {
            job: 1,
            server: view.session.server.clone(),
            operation_id: operation(1),
            incarnation: view.session.incarnation.clone(),
            ..OrphanedOperationRecord::default()
        });
    });
    until("Spark is asked again and again", || {
        fixture.spark.asked_for_tasks() > asked + 2
    })
    .await;
    assert_eq!(freed(&fixture), [0_u64; 0]);
    fixture.spark.set_tasks(1, false);
    until("the slot is free", || freed(&fixture) == [1]).await;
}
