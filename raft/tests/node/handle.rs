//! Proposals, reads and subscriptions, and their errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use libra_proto::types::MAX_STATEMENT_BYTES;
use libra_proto::types::{Change, NodeId};
use libra_raft::{FeedEvent, Outcome, ProposeError, ReadError, Role};

use crate::support::{LIMIT, large_text, pools, propose_all, put_pool, start_new};

#[tokio::test(flavor = "multi_thread")]
async fn a_first_start_forms_a_single_node_group() {
    let (_dir, node, handle) = start_new(|_| {}).await;
    assert_eq!(handle.wait_leader(LIMIT).await, Some(NodeId(1)));
    let index = handle.read_index().await.unwrap();
    let status = handle.status();
    assert_eq!((status.role, status.node_id), (Role::Leader, NodeId(1)));
    assert!(
        status.applied_index >= index && status.durable_index >= index,
        "{status:?}"
    );
    assert!(!status.store_uuid.is_empty());
    assert_eq!(status.failure, None);
    node.shutdown().await.unwrap();
}

/// Reading the status while openraft publishes metrics must not deadlock.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn reading_the_status_during_proposals_does_not_deadlock() {
    let (_dir, node, handle) = start_new(|_| {}).await;
    let done = Arc::new(AtomicBool::new(false));
    let askers: Vec<_> = (0..3)
        .map(|_| {
            let (handle, done) = (handle.clone(), Arc::clone(&done));
            // Own threads: a deadlock must not block those of the test.
            std::thread::spawn(move || {
                while !done.load(Ordering::Relaxed) {
                    assert_eq!(handle.status().node_id, NodeId(1));
                }
            })
        })
        .collect();
    propose_all(&handle, 0..400).await;
    done.store(true, Ordering::Relaxed);
    for asker in askers {
        asker.join().unwrap();
    }
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_change_feed_reports_every_command_once() {
    let (_dir, node, handle) = start_new(|_| {}).await;
    handle.read_index().await.unwrap();
    let mut feed = handle.subscribe();
    propose_all(&handle, 0..10).await;
    let mut changes = Vec::new();
    let mut last = 0;
    while changes.len() < 10 {
        match feed.next().await {
            FeedEvent::Changes(more, index) => {
                assert!(index > last);
                last = index;
                changes.extend(more.iter().cloned());
            }
            other => unreachable!("{other:?}"),
        }
    }
    assert_eq!(changes, vec![Change::Settings; 10]);
    assert_eq!(last, handle.status().applied_index);
    node.shutdown().await.unwrap();
    assert_eq!(feed.next().await, FeedEvent::Closed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_rejects_requests_after_it_stops() {
    let (_dir, node, handle) = start_new(|_| {}).await;
    propose_all(&handle, 0..1).await;
    node.shutdown().await.unwrap();
    let error = handle.propose(put_pool(1)).await.unwrap_err();
    assert_eq!(
        (&error, error.outcome()),
        (&ProposeError::Stopped, Outcome::Retryable)
    );
    assert_eq!(handle.read_index().await, Err(ReadError::Stopped));
    assert_eq!(handle.subscribe().next().await, FeedEvent::Closed);
    assert_eq!(
        pools(&handle).len(),
        1,
        "what was applied can still be read"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_is_too_large_is_not_appended() {
    let (_dir, node, handle) = start_new(|it| it.max_command_bytes = 1000).await;
    let before = handle.read_index().await.unwrap();
    let error = handle.propose(large_text(1000)).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Rejected);
    assert!(
        error.to_string().contains("at most 1000 are allowed"),
        "{error}"
    );
    assert_eq!(handle.read_index().await.unwrap(), before);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_of_the_maximum_size_is_accepted() {
    let (_dir, node, handle) = start_new(|_| {}).await;
    handle
        .propose(large_text(MAX_STATEMENT_BYTES))
        .await
        .unwrap();
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_rejects_proposals_while_its_disk_is_full() {
    let (_dir, node, handle) = start_new(|it| it.disk.min_free_bytes = u64::MAX).await;
    handle.read_index().await.unwrap();
    let error = handle.propose(put_pool(1)).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Retryable);
    assert!(matches!(error, ProposeError::DiskFull { .. }), "{error}");
    assert!(handle.status().disk_full);
    node.shutdown().await.unwrap();
}
