//! Tests of a session that moves to this node, or away from it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use libra_actors::spark::ServerAddress;
use libra_actors::supervisor::Node;
use libra_proto::registry::command::Kind;
use libra_proto::registry::{SessionState, StatementState};

use crate::cluster::node::{Fixture, options};
use crate::cluster::registry::{FakeRegistry, STARTED_MS, change_statement, operation};
use crate::cluster::spark::Call;
use crate::cluster::until;

/// Waits until the session is opened. Returns the epochs of all such proposals.
async fn opened_epochs(fixture: &Fixture) -> Vec<u64> {
    let epochs = || {
        fixture.registry.proposed(|kind| match kind {
            Kind::OpenSession(open) => Some(open.epoch),
            _ => None,
        })
    };
    until("it is open", || !epochs().is_empty()).await;
    epochs()
}

#[tokio::test]
async fn a_new_owner_reattaches_to_a_running_statement_without_resending_it() {
    let fixture = Fixture::with_session(2).await;
    fixture.registry.run(1);
    fixture.spark.know(1);
    let _node = fixture.start(None).await;
    fixture.registry.move_to(1);
    fixture.until_attached(1).await;
    assert!(fixture.spark.batch(1, "r1") && fixture.spark.complete(1, "r2"));
    let end = fixture.until_ended().await;
    assert_eq!(
        (end.job, end.epoch, end.state()),
        (1, 2, StatementState::Succeeded)
    );
    let written = [(2, "r1".to_owned()), (2, "r2".to_owned())];
    assert_eq!(fixture.store.appended(1), written);
    until("it is released", || {
        fixture.spark.has(&Call::Release(operation(1)))
    })
    .await;
    assert_eq!(fixture.spark.executions(), []);
    assert!(
        !fixture.spark.has(&Call::GetVersion),
        "its Spark session is as it was"
    );

    // A statement that starts after the move is sent at once.
    fixture.run(2).await;
    let sent = Call::Execute(operation(2), "SELECT 2".to_owned());
    assert_eq!(fixture.spark.executions(), [sent]);
    assert_eq!(fixture.spark.reattaches(), 1);
}

/// The statement was left behind on a drained server, whose address the new owner finds only at the second attempt.
#[tokio::test]
async fn a_new_owner_that_cannot_attach_at_once_does_not_send_the_statement_again() {
    let fixture = Fixture::with_session(2).await;
    fixture.registry.run(1);
    fixture.spark.know(1);
    fixture.registry.change(|view| {
        let incarnation = view.session.incarnation.clone();
        change_statement(view, |statement| {
            statement.server = String::from("drained");
            statement.left_behind_in = incarnation.map(Box::new);
        });
    });
    let address = Arc::new(ServerAddress::parse(&fixture.spark.remote()).unwrap());
    let has_tried = Arc::new(AtomicBool::new(false));
    let mut options = options(&fixture.registry, None);
    let tried = Arc::clone(&has_tried);
    options.find_server = Arc::new(move |name| {
        let is_known = name != "drained" || tried.swap(true, Ordering::SeqCst);
        Ok(is_known.then(|| Arc::clone(&address)))
    });
    let _node = Node::start(options).await.unwrap();
    fixture.registry.move_to(1);
    until("the first attempt", || has_tried.load(Ordering::SeqCst)).await;
    // Any change of the session makes its actor try again.
    fixture.registry.change(|_| {});
    fixture.until_attached(1).await;
    assert_eq!(fixture.spark.executions(), []);
}

#[tokio::test]
async fn a_new_owner_sends_an_unsent_statement_with_its_original_id() {
    let fixture = Fixture::with_session(2).await;
    fixture.registry.run(1);
    fixture
        .registry
        .set_clocks(STARTED_MS + 239_000, STARTED_MS);
    let _node = fixture.start(None).await;
    fixture.registry.move_to(1);
    fixture.until_attached(1).await;
    let sent = Call::Execute(operation(1), "SELECT 1".to_owned());
    let asked = Call::Status(operation(1));
    let reattach = Call::Reattach(operation(1), None);
    assert_eq!(fixture.spark.calls(), [reattach, asked, sent]);
}

/// By the registry clock, the statement has been running for four minutes, although this node's own clock is
/// behind. So it is not sent again.
#[tokio::test]
async fn a_new_owner_does_not_resend_an_old_statement_even_if_its_clock_lags() {
    let fixture = Fixture::with_session(2).await;
    fixture.registry.run(1);
    fixture
        .registry
        .set_clocks(STARTED_MS + 240_000, STARTED_MS - 600_000);
    let _node = fixture.start(None).await;
    fixture.registry.move_to(1);
    let end = fixture.until_ended().await;
    let class = end.error.clone().unwrap_or_default().error_class;
    assert_eq!((end.epoch, class.as_str()), (2, "LIBRA_OUTCOME_UNKNOWN"));
    let sent = fixture.spark.executions();
    assert!(
        matches!(&sent[..], [Call::Execute(_, sql)] if sql.contains("libra-poison-")),
        "{sent:?}"
    );
}

#[tokio::test]
async fn a_former_owner_leaves_its_operations_untouched() {
    let fixture = Fixture::with_session(1).await;
    let _node = fixture.start(None).await;
    fixture.registry.run(1);
    // The actor reattaches to a statement that was already running, and sends a new one. Both are fine here.
    fixture.spark.know(1);
    fixture.until_attached(1).await;
    assert!(fixture.spark.batch(1, "r1"));
    until("its first rows are stored", || {
        fixture.store.appended(1).len() == 1
    })
    .await;
    // Now the statement is to be cancelled and the session closed. Both are up to the next owner.
    fixture.registry.change(|view| {
        view.session.owner_node = 2;
        view.session.epoch += 1;
        view.session.set_state(SessionState::Closing);
        change_statement(view, |statement| statement.cancel_requested_at_ms = 1);
    });
    fixture.until_detached(1).await;
    until("its live signs are taken back", || {
        fixture.board.was_cleared(1)
    })
    .await;
    fixture.spark.batch(1, "r2");
    // So that only the previous owner could have interrupted it.
    fixture.registry.change(|view| {
        change_statement(view, |statement| statement.cancel_requested_at_ms = 0);
    });
    fixture.registry.run(2);
    // Any call of the old actor would come before the new actor attaches.
    fixture.registry.move_to(1);
    fixture.until_attached(1).await;
    let calls = fixture.spark.calls();
    let back = calls
        .iter()
        .rposition(|call| *call == Call::Reattach(operation(1), Some("r1".to_owned())))
        .unwrap();
    assert!(!calls[..back].iter().any(Call::disturbs), "{calls:?}");
    assert_eq!(fixture.store.appended(1), [(1, "r1".to_owned())]);
    assert_eq!(fixture.ends(), []);
}

#[tokio::test]
async fn the_next_owner_opens_a_session_that_moved_while_it_was_opening() {
    let fixture = Fixture::with_session(1).await;
    fixture.registry.change(|view| {
        view.session.set_state(SessionState::Starting);
        view.session.incarnation = None;
    });
    fixture.spark.open_gate(false);
    let _node = fixture.start(None).await;
    until("it is being opened", || {
        fixture.spark.has(&Call::GetVersion)
    })
    .await;
    fixture.registry.move_to(2);
    fixture.registry.move_to(1);
    until("it is being opened anew", || {
        fixture.spark.count(&Call::GetVersion) > 1
    })
    .await;
    fixture.spark.open_gate(true);
    let epochs = opened_epochs(&fixture).await;
    assert_eq!(epochs, [3]);
}

#[tokio::test]
async fn a_former_owner_does_not_open_a_session_that_another_node_reopened() {
    let fixture = Fixture::with_session(1).await;
    let _node = fixture.start(None).await;
    fixture.run(1).await;
    fixture.registry.change(|view| {
        view.running.clear();
        view.session.set_state(SessionState::Closed);
    });
    let reopen = |node| {
        fixture.registry.change(|view| {
            view.session.owner_node = node;
            view.session.epoch += 1;
            view.session.set_state(SessionState::Starting);
            view.session.incarnation = None;
        });
    };
    reopen(2);
    fixture.until_detached(1).await;
    reopen(1);
    let epochs = opened_epochs(&fixture).await;
    assert_eq!(epochs, [3], "never for the node that it was not on");
}

type Pick = fn(&Kind) -> Option<()>;

/// A registry without a leader answers at once. There must still be a pause between two calls to it or to
/// Spark.
#[tokio::test]
async fn unanswered_proposals_are_retried_with_backoff() {
    let closed = |kind: &Kind| matches!(kind, Kind::SessionClosed(_)).then_some(());
    let reset = |kind: &Kind| matches!(kind, Kind::ResetSession(_)).then_some(());
    let cases: [(SessionState, Pick); 2] =
        [(SessionState::Closing, closed), (SessionState::Open, reset)];
    for (session, pick) in cases {
        let fixture = Fixture::with_session(1).await;
        fixture.registry.set_leaderless(true);
        if session == SessionState::Open {
            fixture.registry.run(1);
            fixture.spark.lose_session();
        }
        fixture
            .registry
            .change(|view| view.session.set_state(session));
        let begun = Instant::now();
        let _node = fixture.start(None).await;
        until("it was proposed three times", || {
            fixture.registry.proposed(pick).len() == 3
        })
        .await;
        // 200 and 400 ms.
        assert!(begun.elapsed() >= Duration::from_millis(600), "{session:?}");
        let calls = fixture.spark.calls();
        assert!(calls.len() <= 9, "{calls:?}");
    }
}

#[tokio::test]
async fn a_session_on_an_unusable_server_fails_with_the_reason() {
    let registry = FakeRegistry::new();
    registry.put_node(1, "boot-1");
    registry.open_session("sc://elsewhere:15002", 1);
    let _node = Node::start(options(&registry, None)).await.unwrap();
    registry.run(1);
    let reasons = || {
        registry.proposed(|kind| match kind {
            Kind::FailSession(failed) => failed.error.clone().map(|error| error.message),
            _ => None,
        })
    };
    until("it is failed", || !reasons().is_empty()).await;
    assert_eq!(reasons(), ["no token for sc://elsewhere:15002"]);
}

/// The store knows the next owner's writer before this node knows of the move.
#[tokio::test]
async fn a_superseded_writer_neither_stores_rows_nor_ends_the_statement() {
    let fixture = Fixture::with_session(1).await;
    let _node = fixture.start(None).await;
    fixture.run(1).await;
    fixture.registry.set_truth(Some(None));
    fixture.store.supersede();
    assert!(fixture.spark.batch(1, "r1"));
    fixture.until_owner_reads_exceed(2).await;
    fixture.registry.set_truth(Some(Some(false)));
    fixture.registry.move_to(2);
    fixture.until_detached(1).await;
    until("its live signs are taken back", || {
        fixture.board.was_cleared(1)
    })
    .await;
    assert!(!fixture.spark.calls().iter().any(Call::disturbs));
    assert_eq!(fixture.ends(), []);
    assert_eq!(fixture.store.appended(1), []);
}

/// The other client may be an old owner or a new one. Only the registry knows.
#[tokio::test]
async fn a_disconnected_node_reattaches_only_after_confirming_ownership() {
    let fixture = Fixture::with_session(1).await;
    let _node = fixture.start(None).await;
    fixture.run(1).await;
    let reattaches = fixture.spark.reattaches();
    fixture.registry.set_truth(Some(None));
    fixture.spark.fail(1, "INVALID_CURSOR.DISCONNECTED");
    fixture.until_owner_reads_exceed(2).await;
    assert_eq!(fixture.spark.reattaches(), reattaches);
    fixture.registry.set_truth(None);
    fixture.until_attached(1).await;
    // There is a pause between two reads of the owner.
    let asked = fixture.registry.confirmed();
    assert!(asked < 20, "{asked}");
}
