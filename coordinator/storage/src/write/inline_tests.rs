//! Small results that the registry stores, and results that become too long for it.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use libra_actors::ports::{ReplicationOptions, ResultStorePort, ResultWriter, StoreError};
use libra_proto::registry::ResultManifest;
use libra_proto::types::{Epoch, JobId, NodeId};

use super::tests::replica;
use crate::store::names;
use crate::testing::{
    EPOCH, JOB, Response, UNLIMITED, append, batch, columns, completed, json_rows, schema, store,
    store_options, temporary_store,
};
use crate::{Limits, ReadError, ReplicaRegistry, ResultStore, StoreOptions};

/// A registry that has room for results if the value is true.
#[derive(Clone, Default)]
struct Room(Arc<AtomicBool>);

impl Room {
    fn is(&self, there: bool) {
        self.0.store(there, Ordering::Relaxed);
    }
}

#[async_trait]
impl ReplicaRegistry for Room {
    async fn record_replicas(&self, job: JobId, _epoch: Epoch, nodes: Vec<NodeId>) {
        panic!("{job} has replicas {nodes:?}");
    }

    fn has_room(&self, _bytes: u64) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

const INLINE: usize = 2_000;

async fn with_room(limits: Limits) -> (tempfile::TempDir, ResultStore, Room) {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions {
        inline_bytes: INLINE,
        ..store_options(dir.path(), limits)
    };
    let (store, room) = (ResultStore::open(options).await.unwrap(), Room::default());
    room.is(true);
    store.set_replica_registry(Arc::new(room.clone()));
    (dir, store, room)
}

/// The responses for a result: a schema, a batch for each of these numbers of rows, and the end. Each batch has at
/// least about 700 bytes.
fn responses(batches: &[u64]) -> Vec<Response> {
    let mut parts = vec![schema(columns())];
    let mut first = 0;
    for rows in batches {
        parts.push(batch(first, *rows, None));
        first += rows;
    }
    completed(parts)
}

async fn open(store: &ResultStore, fresh: bool) -> Box<dyn ResultWriter> {
    let replication = ReplicationOptions {
        fresh,
        ..ReplicationOptions::default()
    };
    let opened = store.replicated_writer(JOB, EPOCH, &replication).await;
    opened.unwrap()
}

async fn sealed(store: &ResultStore, fresh: bool, responses: &[Response]) -> ResultManifest {
    let mut writer = open(store, fresh).await;
    append(&mut *writer, responses).await;
    writer.sync().await.unwrap();
    writer.seal().await.unwrap()
}

async fn files(store: &ResultStore) -> usize {
    store.list().await.unwrap().len()
}

#[tokio::test]
async fn an_inline_result_is_readable_on_any_node() {
    let (_dir, owner, _) = with_room(UNLIMITED).await;
    let manifest = sealed(&owner, true, &responses(&[3])).await;
    assert_eq!((manifest.rows, manifest.batches, manifest.epoch), (3, 1, 3));
    assert_eq!(manifest.inline.len() as u64, manifest.file_length);
    assert_eq!((manifest.replicas.len(), files(&owner).await), (0, 0));

    // A store without a registry writes the same bytes to a file.
    let (_other_dir, other) = temporary_store().await;
    let of_a_file = sealed(&other, true, &responses(&[3])).await;
    let file = fs::read(names::path(other.dir(), JOB, EPOCH)).unwrap();
    assert_eq!(manifest.inline, file);
    assert_eq!(manifest.file_hash, of_a_file.file_hash);

    let fresh = tempfile::tempdir().unwrap();
    for reading in [&owner, &store(fresh.path(), UNLIMITED).await] {
        let reader = reading.reader(JOB, &manifest).await.unwrap();
        assert_eq!((reader.row_count(), reader.schema().len()), (3, 2));
        assert_eq!(
            json_rows(&reader, 1, 2).await,
            r#"[[1,"row, \"1\""],[2,"row, \"2\""]]"#
        );
        assert_eq!(files(reading).await, 0);
    }
}

#[tokio::test]
async fn an_inline_result_that_does_not_match_its_manifest_is_rejected() {
    let (_dir, owner, _) = with_room(UNLIMITED).await;
    let manifest = sealed(&owner, true, &responses(&[3])).await;
    // Reads with another store, whose cache is empty.
    let (_other_dir, other) = temporary_store().await;
    for at in 0..manifest.inline.len() {
        let mut bytes = manifest.inline.to_vec();
        bytes[at] ^= 1;
        let damaged = ResultManifest {
            inline: bytes.into(),
            ..manifest.clone()
        };
        let refused = other.reader(JOB, &damaged).await.unwrap_err();
        let said = matches!(&refused, ReadError::Damaged { job: JOB, .. });
        assert!(said, "byte {at}: {refused}");
    }
    let shorter = ResultManifest {
        inline: manifest.inline.slice(1..),
        ..manifest
    };
    let refused = other.reader(JOB, &shorter).await.unwrap_err();
    assert!(refused.to_string().contains("its length is"), "{refused}");
}

#[tokio::test]
async fn a_result_above_the_inline_limit_spills_completely_to_a_file() {
    let (_dir, owner, _) = with_room(UNLIMITED).await;
    let (_other_dir, plain) = temporary_store().await;
    for batches in [vec![2, 2, 2], vec![1, 5_000], vec![40_000, 1]] {
        let manifest = sealed(&owner, true, &responses(&batches)).await;
        assert_eq!(manifest, sealed(&plain, true, &responses(&batches)).await);
        assert_eq!(manifest.replicas, [replica()]);
        let path = |store: &ResultStore| names::path(store.dir(), JOB, EPOCH);
        assert_eq!(
            fs::read(path(&owner)).unwrap(),
            fs::read(path(&plain)).unwrap()
        );
        assert!(owner.reader(JOB, &manifest).await.is_ok());
        owner.remove(JOB).await.unwrap();
        plain.remove(JOB).await.unwrap();
    }
}

#[tokio::test]
async fn a_small_result_is_stored_in_a_file_if_inlining_is_unavailable() {
    let (_dir, owner, room) = with_room(UNLIMITED).await;
    for (room_before, room_after, fresh) in [
        (false, false, true),
        (true, false, true),
        (true, true, false),
    ] {
        room.is(room_before);
        let mut writer = open(&owner, fresh).await;
        append(&mut *writer, &responses(&[3])).await;
        room.is(room_after);
        writer.sync().await.unwrap();
        assert!(writer.stored().complete);
        let manifest = writer.seal().await.unwrap();
        assert_eq!((manifest.inline.len(), files(&owner).await), (0, 1));
        assert_eq!(manifest.replicas, [replica()]);
        drop(writer);
        owner.remove(JOB).await.unwrap();
    }
}

#[tokio::test]
async fn syncing_an_incomplete_result_writes_it_to_a_file() {
    let (_dir, owner, _) = with_room(UNLIMITED).await;
    let responses = responses(&[1, 1]);
    let mut writer = open(&owner, true).await;
    append(&mut *writer, &responses[..2]).await;
    assert!(!writer.stored().begun);
    assert_eq!(files(&owner).await, 0);
    let unfinished = writer.seal().await.unwrap_err();
    assert!(matches!(unfinished, StoreError::Damaged { .. }));
    // The result is not complete, so a sync must create a file.
    writer.sync().await.unwrap();
    assert_eq!(writer.stored().last_response_id.as_deref(), Some("r1"));
    assert_eq!(files(&owner).await, 1);
}

#[tokio::test]
async fn an_inline_result_saved_to_disk_is_recovered_by_the_next_writer() {
    let (_dir, owner, _) = with_room(UNLIMITED).await;
    let mut writer = open(&owner, true).await;
    append(&mut *writer, &responses(&[3])).await;
    writer.sync().await.unwrap();
    let manifest = writer.seal().await.unwrap();
    assert_eq!(
        (manifest.inline.is_empty(), files(&owner).await),
        (false, 0)
    );
    writer.keep().await.unwrap();
    drop(writer);
    let mut next = open(&owner, false).await;
    assert!(next.stored().complete);
    let of_the_file = next.seal().await.unwrap();
    assert_eq!(of_the_file.file_hash, manifest.file_hash);
    assert_eq!(of_the_file.replicas, [replica()]);
}

/// A result that was cut at a limit needs a file, because its operation still runs in Spark. If another node has to
/// stop the operation, that node needs the stored result.
#[tokio::test]
async fn a_small_truncated_result_is_stored_in_a_file_not_inline() {
    let limits = Limits {
        max_rows: 2,
        ..UNLIMITED
    };
    let (_dir, owner, _) = with_room(limits).await;
    let mut writer = open(&owner, true).await;
    append(&mut *writer, &responses(&[3])[..2]).await;
    writer.sync().await.unwrap();
    assert!(writer.stored().truncated);
    let manifest = writer.seal().await.unwrap();
    assert!(manifest.truncated && manifest.inline.is_empty());
    assert_eq!((manifest.replicas.len(), files(&owner).await), (1, 1));
}

#[tokio::test]
async fn a_writer_of_an_older_epoch_stores_nothing() {
    let (_dir, owner, _) = with_room(UNLIMITED).await;
    let mut writer = open(&owner, true).await;
    let responses = responses(&[3]);
    append(&mut *writer, &responses[..2]).await;
    assert!(owner.fence().accept_only_from(JOB, Epoch(EPOCH.0 + 1)));
    let (id, part) = &responses[2];
    let refused = writer.append(id, part.clone()).await.unwrap_err();
    assert!(matches!(refused, StoreError::Superseded { .. }));
    let refused = writer.seal().await.unwrap_err();
    assert!(matches!(refused, StoreError::Superseded { .. }));
}
