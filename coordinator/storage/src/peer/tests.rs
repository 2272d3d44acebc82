//! Reads results and live statuses from other nodes, over real connections.

use std::fs;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use libra_actors::ports::{ProgressReporter, ResultStorePort};
use libra_proto::registry::{Replica, ResultManifest};
use libra_proto::types::{Epoch, JobId, NodeId};

use super::{Contacts, relay};
use crate::live::LiveStatus;
use crate::testing::nodes::{TestNode, nodes, until};
use crate::testing::{EPOCH, JOB, arrow, columns, csv, equal_batches, schema, stored};
use crate::{ReadError, RenderOptions, ResultReader};

const BATCHES: u64 = 30;
const ROWS: u64 = 5_000;

fn replica(node: &TestNode) -> Replica {
    Replica {
        node_id: node.id.0,
        store_uuid: format!("uuid-{}", node.id),
    }
}

/// Stores the same result on each of these nodes.
async fn on_each(nodes: &[&TestNode], batches: u64, rows: u64) -> ResultManifest {
    let mut manifest = ResultManifest::default();
    for node in nodes {
        manifest = stored(&node.store, equal_batches(batches, rows)).await;
    }
    manifest.replicas = nodes.iter().map(|node| replica(node)).collect();
    manifest
}

/// Reads a result in every format.
async fn everything(reader: &ResultReader) -> Vec<Bytes> {
    let rows = reader.row_count();
    let mut all = vec![arrow(reader).await];
    for (offset, limit) in [
        (0, None),
        (rows / 2, Some(7)),
        (rows - 1, None),
        (rows, None),
    ] {
        all.push(csv(reader, offset, limit).await.into());
        let limit = limit.unwrap_or(100);
        let page = reader.page(offset, limit, RenderOptions::default()).await;
        let page = page.unwrap();
        let place = format!("{} {} {:?}", page.offset, page.page_rows, page.next);
        all.extend([place.into(), page.rows.get().to_owned().into()]);
    }
    all
}

fn file(node: &TestNode) -> std::path::PathBuf {
    crate::store::names::path(node.store.dir(), JOB, EPOCH)
}

async fn download(node: &TestNode, manifest: &ResultManifest) -> Bytes {
    arrow(&node.store.reader(JOB, manifest).await.unwrap()).await
}

#[tokio::test]
async fn a_remote_read_returns_the_same_data_as_a_local_read() {
    for (batches, rows) in [(1, 3), (BATCHES, ROWS)] {
        let (_, nodes) = nodes(2).await;
        let manifest = on_each(&[&nodes[0]], batches, rows).await;
        let here = nodes[0].store.reader(JOB, &manifest).await.unwrap();
        let here = everything(&here).await;
        // The second time, the index or the whole file is cached.
        for _ in 0..2 {
            let there = nodes[1].store.reader(JOB, &manifest).await.unwrap();
            assert!(here == everything(&there).await, "{batches} batches");
        }
        if batches == 1 {
            nodes[0].link.kill();
            let there = nodes[1].store.reader(JOB, &manifest).await.unwrap();
            assert!(
                here == everything(&there).await,
                "a small one is remembered"
            );
        }
    }
}

#[tokio::test]
async fn a_download_fails_over_when_its_replica_dies_midstream() {
    let (_, nodes) = nodes(3).await;
    let manifest = on_each(&[&nodes[0], &nodes[1]], BATCHES, ROWS).await;
    let expected = download(&nodes[1], &manifest).await;
    let reader = nodes[2].store.reader(JOB, &manifest).await.unwrap();
    nodes[0].link.die_after(manifest.file_length / 2);
    assert!(arrow(&reader).await == expected);
    assert!(nodes[0].link.is_dead(), "it died while it was read from");
    assert!(nodes[1].link.sent() >= manifest.file_length / 3);
    // A frozen node causes a timeout, and the stream continues at the same position.
    let manifest = on_each(&[&nodes[1], &nodes[0]], BATCHES, ROWS).await;
    nodes[0].link.break_off().await;
    nodes[0].link.die_after(u64::MAX / 2);
    let reader = nodes[2].store.reader(JOB, &manifest).await.unwrap();
    let mut stream = Box::pin(reader.arrow_stream());
    let mut read = stream.next().await.unwrap().unwrap().to_vec();
    nodes[1].link.freeze(true);
    while let Some(chunk) = stream.next().await {
        read.extend_from_slice(&chunk.unwrap());
    }
    assert!(expected == read);
}

/// Replicas that are down are asked last. Otherwise each page of a result would wait until the request to such a replica
/// times out.
#[tokio::test]
async fn a_replica_on_a_down_node_is_tried_last() {
    for (batches, rows) in [(1, 3), (BATCHES, ROWS)] {
        let (directory, nodes) = nodes(3).await;
        let manifest = on_each(&[&nodes[0], &nodes[1]], batches, rows).await;
        nodes[0].link.freeze(true);
        directory.set_down(1);
        let expected = download(&nodes[1], &manifest).await;
        assert!(download(&nodes[2], &manifest).await == expected);
        assert_eq!(nodes[0].link.accepted(), 0);
        // If no other replica is left, the node that is down is asked too. The small result is already cached, so it
        // needs no request.
        nodes[0].link.freeze(false);
        nodes[1].link.kill();
        assert!(download(&nodes[2], &manifest).await == expected);
        assert_eq!(nodes[0].link.accepted() > 0, batches > 1);
    }
}

#[tokio::test]
async fn a_read_falls_back_from_a_damaged_replica_to_an_intact_replica() {
    let (_, nodes) = nodes(3).await;
    let manifest = on_each(&[&nodes[0], &nodes[1]], BATCHES, ROWS).await;
    let expected = download(&nodes[1], &manifest).await;
    let mut damaged = fs::read(file(&nodes[0])).unwrap();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(file(&nodes[0]), &damaged).unwrap();
    let reader = nodes[2].store.reader(JOB, &manifest).await.unwrap();
    // The replica has the undamaged file in its cache, so only the reader can detect the damage.
    assert!(arrow(&reader).await == expected);
    assert!(nodes[1].link.sent() > 100_000, "it turned away");
    // A replica that has not read its damaged file yet detects the damage itself.
    let (_, others) = self::nodes(3).await;
    let mut manifest = on_each(&[&others[1]], BATCHES, ROWS).await;
    manifest.replicas.insert(0, replica(&others[0]));
    fs::write(file(&others[0]), &damaged).unwrap();
    assert!(download(&others[2], &manifest).await == expected);
    assert!(others[0].link.sent() < 10_000, "nothing of it was sent");
    // A node whose own replica is damaged reads the result from another node.
    assert!(download(&others[0], &manifest).await == expected);
}

#[tokio::test]
async fn a_lost_or_unreachable_result_returns_an_error_without_hanging() {
    let (directory, nodes) = nodes(3).await;
    let mut manifest = on_each(&[&nodes[0]], 1, 3).await;
    let asked = Instant::now();
    manifest.replicas = vec![replica(&nodes[1])];
    let error = nodes[2].store.reader(JOB, &manifest).await.unwrap_err();
    let told = "the result of job-7 is lost: every replica is gone; node 2: the result of job-7 \
                is not stored here (NotFound)";
    assert_eq!(
        error.to_string(),
        told.replace("node 2", &format!("node {}", nodes[1].id))
    );
    assert!(matches!(error, ReadError::Gone { .. }));
    // A node with a new data directory has lost its replica.
    manifest.replicas[0] = replica(&nodes[0]);
    manifest.replicas[0].store_uuid = "before".to_owned();
    let error = nodes[2].store.reader(JOB, &manifest).await.unwrap_err();
    assert!(matches!(error, ReadError::Gone { .. }), "{error}");
    // One replica is disconnected, the other one is frozen.
    manifest.replicas = vec![replica(&nodes[0]), replica(&nodes[1])];
    nodes[0].link.kill();
    nodes[1].link.freeze(true);
    let error = nodes[2].store.reader(JOB, &manifest).await.unwrap_err();
    assert!(matches!(error, ReadError::NotHere { .. }), "{error}");
    directory.remove(1);
    directory.remove(2);
    assert!(nodes[2].store.reader(JOB, &manifest).await.is_err());
    assert!(
        asked.elapsed() < Duration::from_secs(15),
        "{:?}",
        asked.elapsed()
    );
}

#[tokio::test]
async fn a_slow_reader_applies_backpressure_to_the_sending_node() {
    let (_, nodes) = nodes(2).await;
    let manifest = on_each(&[&nodes[0]], 120, ROWS).await;
    assert!(manifest.file_length > 8 << 20);
    let reader = nodes[1].store.reader(JOB, &manifest).await.unwrap();
    let before = nodes[0].link.sent();
    let mut stream = Box::pin(reader.arrow_stream());
    let (mut taken, mut max) = (0, 0);
    while taken < 4 << 20 {
        taken += stream.next().await.unwrap().unwrap().len() as u64;
        // Waits until the other node has sent all it can while nobody reads.
        let mut sent = nodes[0].link.sent();
        loop {
            tokio::time::sleep(Duration::from_millis(20)).await;
            let now = nodes[0].link.sent();
            if now == sent {
                break;
            }
            sent = now;
        }
        max = max.max((sent - before).saturating_sub(taken));
    }
    assert!(max < 2 << 20, "{max} bytes were outstanding");
    assert!(max > 100 << 10, "something is read ahead: {max}");
}

#[tokio::test]
async fn a_call_for_another_cluster_or_node_is_refused() {
    let (directory, nodes) = nodes(2).await;
    let manifest = on_each(&[&nodes[0]], 1, 3).await;
    let mut known = super::PeerDirectory::node(&directory, NodeId(1)).unwrap();
    known.node_id = NodeId(5);
    directory.put(known);
    let mut elsewhere = manifest.clone();
    elsewhere.replicas[0] = Replica {
        node_id: 5,
        store_uuid: "uuid-1".to_owned(),
    };
    let error = nodes[1].store.reader(JOB, &elsewhere).await.unwrap_err();
    assert!(
        error.to_string().contains("but the call is for node"),
        "{error}"
    );
    assert!(nodes[1].store.reader(JOB, &manifest).await.is_ok());
}

#[tokio::test]
async fn an_unsealed_file_is_not_served_as_a_finished_result() {
    let (_, nodes) = nodes(2).await;
    let mut manifest = on_each(&[&nodes[0]], 1, 3).await;
    let mut writer = nodes[0].store.writer(JobId(8), Epoch(1)).await.unwrap();
    writer.append("r0", schema(columns())).await.unwrap();
    writer.sync().await.unwrap();
    manifest.epoch = 1;
    let error = nodes[1]
        .store
        .reader(JobId(8), &manifest)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("damaged"), "{error}");
}

#[tokio::test]
async fn statement_progress_is_relayed_to_every_node() {
    let (directory, nodes) = nodes(3).await;
    let job = JobId(4);
    let [one, two, three] = nodes.as_slice() else {
        panic!("three nodes");
    };
    one.live.progress(job, 1, 10);
    let relays: Vec<_> = nodes
        .iter()
        .map(|node| relay(node.peers.clone(), node.live.clone(), Contacts::default()))
        .map(|relay| tokio_util::task::AbortOnDropHandle::new(tokio::spawn(relay)))
        .collect();
    let shown = |node: &TestNode| node.live.status(job);
    let same = || shown(two) == shown(one) && shown(three) == shown(one);
    until("what was there before", same).await;
    let mut changes = two.live.subscribe();
    one.live.progress(job, 2, 10);
    one.live.reconnecting(job, true);
    until("what changes", same).await;
    assert_eq!(changes.recv().await, Ok(job), "whoever waits is woken");

    // The connection breaks, and the status changes meanwhile.
    one.link.kill();
    one.live.progress(job, 3, 10);
    assert_ne!(shown(two), LiveStatus::default(), "not forgotten at once");
    one.link.freeze(false);
    until("what was missed", same).await;

    one.live.clear(job);
    until("the end", || shown(two) == LiveStatus::default()).await;
    assert_eq!(shown(three), LiveStatus::default());

    // The statuses of a node disappear when it dies, and when it leaves the cluster.
    one.live.progress(job, 4, 10);
    three.live.progress(JobId(5), 4, 10);
    until("more signs", || {
        same() && two.live.status(JobId(5)) != LiveStatus::default()
    })
    .await;
    one.link.kill();
    directory.remove(3);
    until("they go", || shown(two) == LiveStatus::default()).await;
    until("and these", || {
        two.live.status(JobId(5)) == LiveStatus::default()
    })
    .await;
    drop(relays);
}
