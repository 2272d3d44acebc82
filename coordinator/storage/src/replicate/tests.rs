//! Replicates results over real connections, while nodes die, freeze and come back.

use std::fs;
use std::sync::Arc;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use libra_actors::ports::{
    ReplicationOptions, ResultStorePort, ResultWriter, StoreError, StoredProgress,
};
use libra_proto::peer::{AppendReplica, FileId};
use libra_proto::registry::ResultManifest;
use libra_proto::types::{Epoch, JobId, NodeId};

use crate::store::{ReplicaRegistry, names};
use crate::testing::nodes::{LONG_TIMEOUT, TestNode, impatient_nodes, nodes, until};
use crate::testing::{JOB, Response, append, completed, equal_batches};

const ONE: Epoch = Epoch(1);
const TWO: Epoch = Epoch(2);
/// Number of rows in a batch of about 700 KB.
const LONG: u64 = 30_000;

fn responses(batches: u64, rows: u64) -> Vec<Response> {
    completed(equal_batches(batches, rows))
}

fn on(nodes: &[u64], fresh: bool) -> ReplicationOptions {
    ReplicationOptions {
        nodes: nodes.iter().copied().map(NodeId).collect(),
        fresh,
        ..ReplicationOptions::default()
    }
}

async fn open(
    node: &TestNode,
    epoch: Epoch,
    replication: &ReplicationOptions,
) -> Box<dyn ResultWriter> {
    let opened = node.store.replicated_writer(JOB, epoch, replication).await;
    opened.unwrap()
}

/// Begins a result in the first epoch, with replicas on these nodes.
async fn begin(node: &TestNode, nodes: &[u64], responses: &[Response]) -> Box<dyn ResultWriter> {
    let mut writer = open(node, ONE, &on(nodes, true)).await;
    append(&mut *writer, responses).await;
    writer
}

#[track_caller]
fn assert_short_wait(begun: Instant) {
    let waited = begun.elapsed();
    // The next timeouts are those of a ping (4 s) and of the search for replicas (5 s).
    assert!(waited < Duration::from_millis(3_500), "{waited:?}");
}

/// Stores the start of a result on this node alone.
async fn leave_unfinished(node: &TestNode, epoch: Epoch, responses: &[Response]) {
    let mut writer = open(node, epoch, &on(&[node.id.0], true)).await;
    append(&mut *writer, responses).await;
    writer.sync().await.unwrap();
}

fn bytes(node: &TestNode, epoch: Epoch) -> Vec<u8> {
    fs::read(names::path(node.store.dir(), JOB, epoch)).unwrap_or_default()
}

fn replicas(manifest: &ResultManifest) -> Vec<u64> {
    manifest
        .replicas
        .iter()
        .map(|replica| replica.node_id)
        .collect()
}

fn file_id(manifest: &ResultManifest) -> FileId {
    crate::file_id(JOB, manifest)
}

/// The bytes of a result file that was written without failures. They do not include the header, which contains the
/// epoch.
async fn undisturbed(responses: &[Response]) -> Vec<u8> {
    let (_, alone) = nodes(1).await;
    let mut writer = begin(&alone[0], &[], responses).await;
    writer.seal().await.unwrap();
    bytes(&alone[0], ONE).split_off(32)
}

#[tokio::test]
async fn the_manifest_lists_identical_replicas_after_a_write() {
    for (batches, rows) in [(1, 3), (20, LONG)] {
        let (_, nodes) = nodes(3).await;
        let mut writer = begin(&nodes[0], &[1, 2, 3], &responses(batches, rows)).await;
        writer.sync().await.unwrap();
        let manifest = writer.seal().await.unwrap();
        assert_eq!(replicas(&manifest), [1, 2, 3]);
        let here = bytes(&nodes[0], ONE);
        assert_eq!(here.len() as u64, manifest.file_length);
        for node in &nodes[1..] {
            assert!(bytes(node, ONE) == here);
            assert!(node.store.reader(JOB, &manifest).await.is_ok());
        }
    }
}

#[tokio::test]
async fn replica_lag_is_bounded_during_a_write() {
    let (_, nodes) = nodes(2).await;
    let mut writer = open(&nodes[0], ONE, &on(&[1, 2], true)).await;
    for (id, part) in responses(40, LONG) {
        writer.append(&id, part).await.unwrap();
        let (here, there) = (bytes(&nodes[0], ONE).len(), bytes(&nodes[1], ONE).len());
        assert!(here <= there + (4 << 20) + (64 << 10), "{here} and {there}");
    }
    assert_eq!(replicas(&writer.seal().await.unwrap()), [1, 2]);
}

/// A registry that remembers which nodes were recorded as those with replicas.
#[derive(Clone, Default)]
struct RecordedReplicas(Arc<Mutex<Vec<Vec<u64>>>>);

#[async_trait]
impl ReplicaRegistry for RecordedReplicas {
    async fn record_replicas(&self, job: JobId, epoch: Epoch, nodes: Vec<NodeId>) {
        assert_eq!((job, epoch), (JOB, ONE));
        let nodes = nodes.into_iter().map(|node| node.0).collect();
        self.0.lock().unwrap().push(nodes);
    }

    fn has_room(&self, _bytes: u64) -> bool {
        false
    }
}

#[tokio::test]
async fn a_replica_that_dies_mid_write_is_replaced_if_a_node_is_available() {
    let responses = responses(30, LONG);
    for substitute in [false, true] {
        let (directory, nodes) = nodes(3).await;
        if !substitute {
            directory.remove(3);
        }
        let recorded = RecordedReplicas::default();
        nodes[0]
            .store
            .set_replica_registry(Arc::new(recorded.clone()));
        let mut writer = begin(&nodes[0], &[1, 2], &responses[..10]).await;
        nodes[1].link.kill();
        append(&mut *writer, &responses[10..]).await;
        let manifest = writer.seal().await.unwrap();
        let expected: &[u64] = if substitute { &[1, 3] } else { &[1] };
        assert_eq!(replicas(&manifest), expected);
        until("recorded", || !recorded.0.lock().unwrap().is_empty()).await;
        assert_eq!(*recorded.0.lock().unwrap(), [expected]);
        if substitute {
            assert!(bytes(&nodes[2], ONE) == bytes(&nodes[0], ONE));
        }
    }
}

#[tokio::test]
async fn a_frozen_replica_delays_the_writer_only_briefly() {
    let (_, nodes) = impatient_nodes(3).await;
    // More than a replica may lag, but not much more: the replacement has one second to sync it all.
    let responses = responses(11, LONG);
    let mut writer = begin(&nodes[0], &[1, 2], &responses[..2]).await;
    writer.sync().await.unwrap();
    nodes[1].link.freeze(true);
    let begun = Instant::now();
    append(&mut *writer, &responses[2..]).await;
    let manifest = writer.seal().await.unwrap();
    assert_short_wait(begun);
    assert_eq!(replicas(&manifest), [1, 3]);

    // From the start, both other nodes do not answer, and the result is small.
    nodes[2].link.freeze(true);
    let replication = on(&[1, 2, 3], true);
    let mut writer = nodes[0]
        .store
        .replicated_writer(JobId(8), ONE, &replication)
        .await
        .unwrap();
    append(&mut *writer, &self::responses(1, 3)).await;
    let begun = Instant::now();
    let manifest = writer.seal().await.unwrap();
    assert_short_wait(begun);
    assert_eq!(replicas(&manifest), [1]);
}

/// The node freezes after the last sync, so only the wait at the end of the result detects the loss.
#[tokio::test]
async fn a_replica_lost_after_the_last_sync_is_replaced_during_sealing() {
    let (_, nodes) = impatient_nodes(3).await;
    let mut writer = open(&nodes[0], ONE, &on(&[1, 2], true)).await;
    let responses = responses(1, 3);
    append(&mut *writer, &responses[..2]).await;
    writer.sync().await.unwrap();
    nodes[1].link.freeze(true);
    append(&mut *writer, &responses[2..]).await;
    let manifest = writer.seal().await.unwrap();
    assert_eq!(replicas(&manifest), [1, 3]);
    assert!(bytes(&nodes[2], ONE) == bytes(&nodes[0], ONE));
}

#[tokio::test]
async fn a_writer_of_an_older_epoch_is_refused_everywhere() {
    let (_, nodes) = nodes(3).await;
    let responses = responses(10, LONG);
    let mut old = begin(&nodes[0], &[1, 2], &responses[..4]).await;
    old.sync().await.unwrap();
    let before = bytes(&nodes[1], ONE);
    let mut new = open(&nodes[1], TWO, &on(&[2, 3], false)).await;
    assert_eq!(new.stored().rows, 3 * LONG);
    // The old writer learns about the newer epoch from the node that has its replica.
    let mut refused = None;
    for (id, part) in &responses[4..] {
        refused = refused.or(old.append(id, part.clone()).await.err());
    }
    let refused = refused.or(old.seal().await.err());
    assert!(
        matches!(
            refused,
            Some(StoreError::Superseded {
                job: JOB,
                epoch: ONE
            })
        ),
        "{refused:?}"
    );
    assert!(bytes(&nodes[1], ONE) == before, "nothing late was taken");
    let again = nodes[0]
        .store
        .replicated_writer(JOB, ONE, &on(&[1, 2], false))
        .await;
    assert!(matches!(again.err(), Some(StoreError::Superseded { .. })));
    append(&mut *new, &responses[4..]).await;
    assert_eq!(replicas(&new.seal().await.unwrap()), [2, 3]);

    // After a restart, a node still refuses the old writer because of the newer writer's file.
    nodes[2].store.fence().forget(JOB);
    let late = nodes[2].store.receive(JOB, ONE).await;
    assert!(matches!(late.err(), Some(StoreError::Superseded { .. })));
}

#[tokio::test]
async fn a_replica_rejects_an_append_that_does_not_match_its_state() {
    let (_, nodes) = nodes(2).await;
    let mut writer = begin(&nodes[0], &[1], &responses(3, 100)).await;
    writer.seal().await.unwrap();
    let whole = bytes(&nodes[0], ONE);
    let (mut replica, replicated) = nodes[1].store.receive(JOB, ONE).await.unwrap();
    assert_eq!(replicated.length, 0);
    let hash = |end: usize| xxhash_rust::xxh3::xxh3_64(&whole[..end]);
    let part = |from: usize, to: usize, hash: u64| AppendReplica {
        offset: from as u64,
        hash,
        data: whole[from..to].to_vec().into(),
        flush: true,
        restart: false,
    };
    let replicated = replica.append(part(0, 80, hash(0))).await.unwrap().unwrap();
    assert_eq!(
        replicated.length, 32,
        "the header is whole, the record is not"
    );
    assert!(
        replica.append(part(81, 110, hash(81))).await.is_err(),
        "a gap"
    );
    drop(replica);
    let (mut replica, replicated) = nodes[1].store.receive(JOB, ONE).await.unwrap();
    assert_eq!(
        (replicated.length, replicated.hash),
        (32, hash(32)),
        "what is not whole is cut away"
    );
    let refused = replica.append(part(32, 110, hash(31))).await;
    assert!(refused.is_err(), "behind other bytes");
    assert!(
        replica.append(part(32, 110, hash(32))).await.is_err(),
        "after a refusal"
    );
    drop(replica);
    let (mut replica, _) = nodes[1].store.receive(JOB, ONE).await.unwrap();
    let replicated = replica
        .append(part(32, whole.len(), hash(32)))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (replicated.length, replicated.hash),
        (whole.len() as u64, hash(whole.len()))
    );
    drop(replica);
    assert!(bytes(&nodes[1], ONE) == whole);
    // A replica must not start with the header of another epoch.
    let (mut replica, _) = nodes[1].store.receive(JOB, TWO).await.unwrap();
    assert!(replica.append(part(0, 100, hash(0))).await.is_err());
}

#[tokio::test]
async fn a_new_owner_resumes_after_any_response() {
    let responses = responses(4, LONG / 4);
    let whole = undisturbed(&responses).await;
    for died_after in 0..=responses.len() {
        for synced in [false, true] {
            let (directory, mut nodes) = nodes(3).await;
            let mut writer = begin(&nodes[0], &[1, 2], &responses[..died_after]).await;
            if synced {
                writer.sync().await.unwrap();
            }
            drop(writer);
            let left = nodes.remove(0).die();
            // The third node becomes the owner. It has no replica itself.
            let mut writer = open(&nodes[1], TWO, &on(&[3, 2], false)).await;
            let stored = writer.stored().clone();
            if synced {
                let last = (died_after > 1).then(|| format!("r{}", died_after - 1));
                assert_eq!(stored.last_response_id, last, "what was durable there");
            }
            let from = stored.last_response_id.map_or(0, |last| {
                1 + responses.iter().position(|(id, _)| *id == last).unwrap()
            });
            append(&mut *writer, &responses[from..]).await;
            let manifest = writer.seal().await.unwrap();
            assert_eq!(replicas(&manifest), [3, 2], "{died_after}");
            for node in &nodes {
                assert!(bytes(node, TWO)[32..] == whole, "died after {died_after}");
            }
            // The first node comes back, and fetches the missing part.
            let back = TestNode::start_in(&directory, 1, left, LONG_TIMEOUT).await;
            let replica = back
                .store
                .replicate_result(file_id(&manifest), NodeId(2))
                .await
                .unwrap();
            assert_eq!(replica.node_id, 1);
            assert!(bytes(&back, TWO)[32..] == whole);
            assert!(back.store.remove_other_epochs(JOB, TWO).await.unwrap() <= 1);
            assert!(back.store.reader(JOB, &manifest).await.is_ok());
        }
    }
}

#[tokio::test]
async fn a_new_owner_resumes_from_the_longest_replica_of_any_epoch() {
    let responses = responses(8, LONG / 4);
    let whole = undisturbed(&responses).await;
    let (_, nodes) = nodes(3).await;
    leave_unfinished(&nodes[0], ONE, &responses[..6]).await;
    leave_unfinished(&nodes[1], TWO, &responses[..3]).await;
    let mut third = open(&nodes[1], Epoch(3), &on(&[2, 1, 3], false)).await;
    assert_eq!(third.stored().last_response_id.as_deref(), Some("r5"));
    append(&mut *third, &responses).await;
    let manifest = third.seal().await.unwrap();
    assert_eq!(replicas(&manifest), [2, 1, 3]);
    assert!(bytes(&nodes[0], Epoch(3))[32..] == whole);
    // Opens the result again in the same epoch, as after a restart. Nothing is fetched or lost.
    drop(third);
    let mut again = open(&nodes[1], Epoch(3), &on(&[2, 1, 3], false)).await;
    assert!(again.stored().complete);
    let sealed = again.seal().await.unwrap();
    assert_eq!(replicas(&sealed), [2, 1, 3]);
    assert_eq!(sealed.file_hash, manifest.file_hash);
}

#[tokio::test]
async fn a_new_owner_waits_a_limited_time_for_a_silent_replica() {
    let (_, nodes) = impatient_nodes(3).await;
    let writer = open(&nodes[0], ONE, &on(&[1, 2, 3], false)).await;
    assert_eq!(
        writer.stored(),
        &StoredProgress::default(),
        "all say that they have nothing"
    );
    drop(writer);
    nodes[1].link.freeze(true);
    let begun = Instant::now();
    let mut writer = open(&nodes[0], TWO, &on(&[1, 2, 3], false)).await;
    let waited = begun.elapsed();
    assert!(
        waited > Duration::from_secs(4) && waited < Duration::from_secs(9),
        "{waited:?}"
    );
    assert_eq!(writer.stored(), &StoredProgress::default());
    // Spark still had the whole result, so the unknown replica does not matter.
    append(&mut *writer, &responses(2, 10)).await;
    writer.sync().await.unwrap();
    assert!(writer.stored().complete);
    drop(writer);
    for node in &nodes {
        node.store.remove(JOB).await.unwrap();
    }

    // Node 3 has a replica and reports it, so the wait for the frozen node is shorter.
    leave_unfinished(&nodes[2], Epoch(3), &responses(2, 10)[..2]).await;
    let begun = Instant::now();
    let writer = open(&nodes[0], Epoch(4), &on(&[1, 2, 3], false)).await;
    assert_eq!(writer.stored().rows, 10);
    assert_short_wait(begun);
    drop(writer);

    // The answer of a node that comes back in time is used.
    let replication = on(&[1, 2], false);
    let opening = nodes[0]
        .store
        .replicated_writer(JobId(9), TWO, &replication);
    let (opened, ()) = tokio::join!(opening, async {
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        nodes[1].link.freeze(false);
    });
    assert_eq!(opened.unwrap().stored(), &StoredProgress::default());
}

/// The other node reports its replica, but its connection breaks before the replica is fetched.
#[tokio::test]
async fn a_result_starts_again_if_its_replica_cannot_be_fetched() {
    let (_, nodes) = nodes(2).await;
    leave_unfinished(&nodes[1], ONE, &responses(1, LONG)[..2]).await;
    // The connection breaks after this many bytes: enough for the answer, but not for the replica.
    nodes[1].link.die_after(16 << 10);
    let writer = open(&nodes[0], TWO, &on(&[1, 2], false)).await;
    assert!(nodes[1].link.is_dead());
    assert_eq!(writer.stored(), &StoredProgress::default());
}

/// The replica is needed, because Spark may no longer have the data for starting the result again. Another node may have
/// room for the replica.
#[tokio::test]
async fn a_takeover_fails_if_the_disk_has_no_space_for_the_replica() {
    let (_, nodes) = nodes(2).await;
    leave_unfinished(&nodes[1], ONE, &responses(1, LONG)[..2]).await;
    let part = names::temporary_path(&names::path(nodes[0].store.dir(), JOB, TWO));
    std::os::unix::fs::symlink("/dev/full", part).unwrap();
    let store = &nodes[0].store;
    let refused = store.replicated_writer(JOB, TWO, &on(&[1, 2], false)).await;
    assert!(matches!(refused.err(), Some(StoreError::Io { .. })));
}

#[tokio::test]
async fn a_sealed_result_is_replicated_on_request_only_if_its_hash_matches() {
    let (_, nodes) = nodes(3).await;
    let mut writer = begin(&nodes[0], &[1], &responses(10, LONG)).await;
    let manifest = writer.seal().await.unwrap();
    let limit = Duration::from_secs(5);
    let file = file_id(&manifest);
    // Asks node 2 to replicate the result from node 1, as the leader does. Repeating the request has no effect.
    for _ in 0..2 {
        let replication = nodes[2]
            .peers
            .replicate_result(NodeId(2), limit, file, NodeId(1));
        assert_eq!(replication.await.unwrap(), "uuid-2");
        assert!(bytes(&nodes[1], ONE) == bytes(&nodes[0], ONE));
        nodes[0].link.kill();
    }
    let mut damaged = bytes(&nodes[1], ONE);
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(names::path(nodes[1].store.dir(), JOB, ONE), damaged).unwrap();
    // A damaged replica is not passed on, and leaves no files behind.
    let mut other = manifest.clone();
    other.file_hash ^= 1;
    assert!(
        nodes[2]
            .store
            .replicate_result(file_id(&other), NodeId(2))
            .await
            .is_err()
    );
    assert!(bytes(&nodes[2], ONE).is_empty());
    assert!(nodes[2].store.list().await.unwrap().is_empty());
}
