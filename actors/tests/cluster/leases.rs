//! Tests of an expired lease: the node's sessions are paused. After that, nothing is done before the epoch is
//! confirmed.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::lease::{Options, Setup};
use libra_actors::supervisor::Node;
use libra_proto::registry::SessionState;

use crate::cluster::node::Fixture;
use crate::cluster::registry::{change_statement, operation};
use crate::cluster::renewer::{Leader, Port};
use crate::cluster::spark::Call;
use crate::cluster::until;

async fn start(fixture: &Fixture) -> (Arc<Port>, Node) {
    let port = Port::new();
    let options = Options {
        length: Duration::from_millis(500),
        margin: Duration::from_millis(100),
        ..Options::default()
    };
    let lease = Setup {
        port: Arc::clone(&port) as _,
        options,
    };
    let node = fixture.start(Some(lease)).await;
    until("the lease is held", || node.lease().period().is_some()).await;
    (port, node)
}

async fn lose(port: &Port, node: &Node) {
    port.set(Leader::Hangs);
    until("the lease is over", || node.lease().period().is_none()).await;
}

#[tokio::test]
async fn a_node_pauses_its_sessions_while_it_has_no_lease() {
    let fixture = Fixture::with_session(1).await;
    let (port, node) = start(&fixture).await;
    fixture.run(1).await;
    assert!(fixture.spark.batch(1, "r1"));
    until("its first rows are stored", || {
        fixture.store.appended(1).len() == 1
    })
    .await;
    lose(&port, &node).await;
    let sent = fixture.spark.executions().len();
    let reattaches = fixture.spark.reattaches();
    assert!(fixture.spark.batch(1, "r2") && fixture.spark.complete(1, "r3"));
    fixture.registry.run(2);
    fixture
        .registry
        .change(|view| view.session.set_state(SessionState::Closing));
    // The lease is renewed, but the owner is still unknown: the sessions stay paused.
    fixture.registry.set_truth(Some(None));
    port.set(Leader::Renews);
    until("the lease is held", || node.lease().period().is_some()).await;
    fixture.until_owner_reads_exceed(5).await;
    assert_eq!(fixture.store.appended(1).len(), 1);
    assert_eq!(fixture.spark.executions().len(), sent);
    assert_eq!(fixture.ends().len(), 0);
    fixture.registry.set_truth(None);
    until("its end is committed", || fixture.ends().len() == 1).await;
    assert_eq!(fixture.store.appended(1).len(), 3);
    fixture.until_attached(2).await;
    let now = fixture.spark.reattaches();
    assert_eq!(now, reattaches, "its stream was held");
}

/// The pause between two calls to Spark may be longer than a lease. So the fence must be checked after the
/// pause.
#[tokio::test]
async fn a_retry_after_lease_expiry_waits_for_ownership_confirmation() {
    let fixture = Fixture::with_session(1).await;
    fixture.registry.change(|view| {
        view.session.set_state(SessionState::Starting);
        view.session.incarnation = None;
    });
    fixture.spark.refuse_version_requests();
    let (port, node) = start(&fixture).await;
    // The next one is due 1.6 s after this one.
    until("it was tried four times", || {
        fixture.spark.count(&Call::GetVersion) >= 4
    })
    .await;
    let tried = fixture.spark.count(&Call::GetVersion);
    let confirmed = fixture.registry.confirmed();
    lose(&port, &node).await;
    fixture.registry.set_truth(Some(None));
    port.set(Leader::Renews);
    fixture.until_owner_reads_exceed(confirmed + 1).await;
    assert_eq!(fixture.spark.count(&Call::GetVersion), tried);
}

/// The node was suspended. Its registry is out of date, and the session has another owner.
#[tokio::test]
async fn a_stale_owner_does_not_resume_its_statements_after_regaining_a_lease() {
    let fixture = Fixture::with_session(1).await;
    let (port, node) = start(&fixture).await;
    fixture.run(1).await;
    lose(&port, &node).await;
    assert!(fixture.spark.batch(1, "r1") && fixture.spark.complete(1, "r2"));
    fixture.registry.set_truth(Some(Some(false)));
    fixture.registry.run(2);
    fixture.registry.change(|view| {
        change_statement(view, |statement| statement.cancel_requested_at_ms = 1);
    });
    port.set(Leader::Renews);
    fixture.until_detached(1).await;
    fixture.until_owner_reads_exceed(0).await;
    assert_eq!(fixture.store.appended(1), []);
    assert_eq!(fixture.ends().len(), 0);
    let second = Call::Execute(operation(2), "SELECT 2".to_owned());
    assert!(!fixture.spark.has(&second));
    assert!(!fixture.spark.has(&Call::Interrupt));
}

/// This node learns that the statement's end is committed only after the session has got another owner.
#[tokio::test]
async fn a_former_owner_does_not_release_a_finished_operation() {
    let fixture = Fixture::with_session(1).await;
    let (port, node) = start(&fixture).await;
    fixture.run(1).await;
    fixture.registry.hold_answers(true);
    assert!(fixture.spark.batch(1, "r1") && fixture.spark.complete(1, "r2"));
    until("its end is committed", || fixture.ends().len() == 1).await;
    lose(&port, &node).await;
    fixture.registry.set_truth(Some(Some(false)));
    let asked = fixture.registry.confirmed();
    fixture.registry.hold_answers(false);
    port.set(Leader::Renews);
    fixture.until_owner_reads_exceed(asked).await;
    // Once the next statement is sent, a release would have been sent, too.
    fixture.registry.set_truth(None);
    fixture.run(2).await;
    assert!(!fixture.spark.has(&Call::Release(operation(1))));
}

/// A session that moves here while the lease is expired must wait, too.
#[tokio::test]
async fn a_new_owner_waits_for_its_lease_before_serving_a_session() {
    let fixture = Fixture::with_session(2).await;
    fixture.registry.run(1);
    fixture.spark.know(1);
    let (port, node) = start(&fixture).await;
    lose(&port, &node).await;
    fixture.registry.set_truth(Some(None));
    fixture.registry.move_to(1);
    port.set(Leader::Renews);
    fixture.until_owner_reads_exceed(2).await;
    assert_eq!(fixture.spark.calls(), []);
    fixture.registry.set_truth(None);
    fixture.until_attached(1).await;
    assert_eq!(fixture.spark.executions(), []);
}

/// The session has another owner, but its previous owner continues.
#[cfg(feature = "safety-switches")]
#[tokio::test]
async fn a_stale_owner_ends_the_statement_if_the_epoch_check_is_disabled() {
    use libra_proto::safety::{Safety, turn_off};

    turn_off(&[Safety::EpochCheck]);
    let fixture = Fixture::with_session(1).await;
    let (port, node) = start(&fixture).await;
    fixture.run(1).await;
    lose(&port, &node).await;
    fixture.registry.set_truth(Some(Some(false)));
    assert!(fixture.spark.batch(1, "r1") && fixture.spark.complete(1, "r2"));
    port.set(Leader::Renews);
    until("it is ended", || fixture.ends().len() == 1).await;
    assert_eq!(fixture.registry.confirmed(), 0);
}
