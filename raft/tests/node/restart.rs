//! Restarts keep everything.

use std::fs;
use std::path::{Path, PathBuf};

use libra_raft::store::StoppedNode;
use libra_raft::{Node, Role, SnapshotPolicy, StartError};

use crate::support::{
    LIMIT, large_text, named, options, propose_all, read_pools, start, start_new, until,
};

fn snapshots(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(dir.join("snapshots"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    files
}

/// Starts a node that writes a snapshot every ten entries.
async fn start_snapshotting(dir: &Path) -> Result<Node, StartError> {
    let mut options = options(dir);
    options.snapshot = SnapshotPolicy {
        entries: 10,
        log_bytes: u64::MAX,
    };
    Node::start(options).await
}

/// Prepares a directory with two snapshots and a log that starts at the older one.
async fn with_two_snapshots(dir: &Path) -> u64 {
    let node = start_snapshotting(dir).await.unwrap();
    let handle = node.handle();
    let mut number = 0;
    while handle.status().purged_index == 0 {
        propose_all(&handle, number..number + 10).await;
        number += 10;
        let applied = handle.status().applied_index;
        until("snapshot", || handle.status().snapshot_index + 10 > applied).await;
        assert!(number < 100, "no purge: {:?}", handle.status());
    }
    propose_all(&handle, number..number + 3).await;
    node.shutdown().await.unwrap();
    number + 3
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_preserves_the_registry_and_the_store_id() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path()).await;
    propose_all(&node.handle(), 0..20).await;
    let before = node.handle().status();
    node.shutdown().await.unwrap();

    let node = start(dir.path()).await;
    let handle = node.handle();
    assert_eq!(read_pools(&handle).await, named(0..20));
    let after = handle.status();
    assert_eq!(after.role, Role::Leader);
    assert_eq!(after.store_uuid, before.store_uuid);
    assert!(after.term > before.term, "led again, by an election");
    // Only the new leader's blank entry was added.
    assert_eq!(after.last_log_index, before.last_log_index + 1);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_dropped_without_shutdown_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    for round in 0..3 {
        let node = start(dir.path()).await;
        let handle = node.handle();
        assert_eq!(read_pools(&handle).await, named(0..round * 5));
        propose_all(&handle, round * 5..round * 5 + 5).await;
        drop((node, handle));
        // The directory is unlocked once Raft has stopped.
        until("unlocked", || {
            let lock = fs::File::open(dir.path().join("lock")).unwrap();
            lock.try_lock().is_ok()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_rebuilds_the_registry_from_a_snapshot_and_the_log_tail() {
    let dir = tempfile::tempdir().unwrap();
    let count = with_two_snapshots(dir.path()).await;
    assert_eq!(snapshots(dir.path()).len(), 2);
    let node = start_snapshotting(dir.path()).await.unwrap();
    let handle = node.handle();
    assert_eq!(read_pools(&handle).await, named(0..count));
    let status = handle.status();
    assert!(
        status.purged_index > 0 && status.snapshot_index > status.purged_index,
        "{status:?}"
    );
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_recovers_when_its_newest_snapshot_is_corrupt() {
    let dir = tempfile::tempdir().unwrap();
    let count = with_two_snapshots(dir.path()).await;
    let newest = snapshots(dir.path()).pop().unwrap();
    let mut bytes = fs::read(&newest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&newest, bytes).unwrap();

    let node = start(dir.path()).await;
    assert_eq!(read_pools(&node.handle()).await, named(0..count));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn startup_fails_when_all_snapshots_are_corrupt() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    for file in snapshots(dir.path()) {
        fs::write(file, b"LBRSNAP").unwrap();
    }
    let error = Node::start(options(dir.path())).await.unwrap_err();
    assert!(matches!(error, StartError::Snapshot { .. }), "{error}");
    assert!(error.to_string().contains("cut short"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_is_taken_when_the_log_reaches_its_byte_limit() {
    let (dir, node, handle) = start_new(|it| {
        it.snapshot = SnapshotPolicy {
            entries: u64::MAX,
            log_bytes: 4 << 20,
        }
    })
    .await;
    while handle.status().purged_index == 0 {
        handle.propose(large_text(256 * 1024)).await.unwrap();
        assert!(
            // Snapshots are written in the background, much more slowly on a busy machine.
            handle.status().last_log_index < 1_000,
            "{:?}",
            handle.status()
        );
    }
    until("log is short again", || handle.status().log_bytes < 9 << 20).await;
    node.shutdown().await.unwrap();
    // sled never syncs its blob files, so there must be none.
    assert_eq!(
        fs::read_dir(dir.path().join("log/blobs")).unwrap().count(),
        0
    );
    assert!(
        start(dir.path())
            .await
            .handle()
            .wait_leader(LIMIT)
            .await
            .is_some()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reading_a_stopped_node_gives_its_last_change_and_leaves_its_log_untouched() {
    let [dir, scratch] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let count = with_two_snapshots(dir.path()).await;
    let node = start(dir.path()).await;
    propose_all(&node.handle(), count..count + 3).await;
    let expected: Vec<_> = node.handle().view(|it| it.snapshot().collect());
    let refused = StoppedNode::read(dir.path(), scratch.path()).unwrap_err();
    assert!(matches!(refused, StartError::InUse { .. }), "{refused}");
    node.shutdown().await.unwrap();

    let log = || fs::read(dir.path().join("log/db")).unwrap();
    let before = log();
    let stopped = StoppedNode::read(dir.path(), scratch.path()).unwrap();
    assert_eq!(stopped.registry.snapshot().collect::<Vec<_>>(), expected);
    assert!(log() == before);
    let refused = Node::start(options(dir.path())).await.unwrap_err();
    assert!(matches!(refused, StartError::InUse { .. }), "{refused}");
}
