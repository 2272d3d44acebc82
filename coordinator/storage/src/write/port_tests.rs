//! Tests the store through its public interface.

use std::fs;

use libra_actors::ports::{ResultPart, ResultStorePort, ResultWriter, StoredProgress};
use libra_proto::types::{Epoch, JobId};

use super::tests::{replica, responses};
use crate::ReadError;
use crate::store::names;
use crate::testing::{
    EPOCH, JOB, Response, UNLIMITED, append, batch, columns, completed, in_pieces, json_rows,
    schema, store, temporary_store,
};

#[tokio::test]
async fn a_response_counts_as_stored_only_after_a_sync() {
    let (_dir, store) = temporary_store().await;
    let mut writer = store.writer(JOB, EPOCH).await.unwrap();
    append(&mut *writer, &responses(&[3, 1])).await;
    assert_eq!(writer.stored(), &StoredProgress::default());
    writer.sync().await.unwrap();
    let stored = writer.stored().clone();
    assert_eq!(stored.last_response_id.as_deref(), Some("end"));
    assert_eq!((stored.rows, stored.bytes, stored.complete), (4, 21, true));
    let manifest = writer.seal().await.unwrap();
    assert_eq!(manifest.schema, b"schema");
    assert_eq!(
        (manifest.rows, manifest.bytes, manifest.batches),
        (4, 21, 2)
    );
    assert_eq!(manifest.replicas, [replica()]);
    assert_eq!(writer.seal().await.unwrap(), manifest, "sealed again");
    drop(writer);
    let mut again = store.writer(JOB, EPOCH).await.unwrap();
    assert_eq!(again.stored(), &stored);
    assert_eq!(
        again.seal().await.unwrap(),
        manifest,
        "sealed by a later one"
    );
}

#[tokio::test]
async fn a_second_writer_waits_until_the_first_is_dropped() {
    let (_dir, store) = temporary_store().await;
    let mut first = store.writer(JOB, EPOCH).await.unwrap();
    let second = tokio::spawn({
        let store = store.clone();
        async move { store.writer(JOB, EPOCH).await.map(|w| w.stored().rows) }
    });
    append_all(&mut *first, &responses(&[3, 1])).await;
    assert!(!second.is_finished());
    drop(first);
    assert_eq!(second.await.unwrap().unwrap(), 4);
}

async fn append_all(writer: &mut dyn ResultWriter, responses: &[Response]) {
    append(writer, responses).await;
    writer.sync().await.unwrap();
}

#[tokio::test]
async fn the_store_lists_and_removes_only_result_files() {
    let (_dir, store) = temporary_store().await;
    let mut lengths = Vec::new();
    for (job, epoch) in [(1, 1), (1, 2), (257, 1)] {
        let mut writer = store.writer(JobId(job), Epoch(epoch)).await.unwrap();
        append_all(&mut *writer, &responses(&[3])).await;
        lengths.push((job, epoch, writer.seal().await.unwrap().file_length));
    }
    fs::write(store.dir().join("01").join("notes.txt"), "mine").unwrap();
    fs::write(store.dir().join("README"), "mine").unwrap();
    let mut listed: Vec<_> = store
        .list()
        .await
        .unwrap()
        .iter()
        .map(|stored| (stored.job.0, stored.epoch.0, stored.length))
        .collect();
    listed.sort_unstable();
    assert_eq!(listed, lengths);
    assert_eq!(store.remove(JobId(1)).await.unwrap(), 2);
    assert_eq!(store.remove(JobId(1)).await.unwrap(), 0);
    assert_eq!(store.list().await.unwrap().len(), 1);
    assert!(store.dir().join("01").join("notes.txt").exists());
}

#[tokio::test]
async fn a_file_that_does_not_match_its_manifest_is_not_served() {
    let dir = tempfile::tempdir().unwrap();
    let first = store(dir.path(), UNLIMITED).await;
    let mut writer = first.writer(JOB, EPOCH).await.unwrap();
    append_all(&mut *writer, &responses(&[3, 1])).await;
    let mut manifest = writer.seal().await.unwrap();
    manifest.schema.clear();
    assert!(first.reader(JOB, &manifest).await.is_ok());
    let absent = first.reader(JobId(99), &manifest).await.unwrap_err();
    assert!(matches!(absent, ReadError::NotHere { job: JobId(99), .. }));

    let path = names::path(first.dir(), JOB, EPOCH);
    let whole = fs::read(&path).unwrap();
    // Reads with another store, whose cache is empty.
    let second = store(dir.path(), UNLIMITED).await;
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        fs::write(&path, damaged).unwrap();
        let refused = second.reader(JOB, &manifest).await.unwrap_err();
        let said = matches!(&refused, ReadError::Damaged { job: JOB, .. });
        assert!(said, "byte {at}: {refused}");
    }
    fs::write(&path, &whole[..whole.len() - 1]).unwrap();
    let refused = second.reader(JOB, &manifest).await.unwrap_err();
    let length = whole.len();
    let expected = format!(
        "result file of job-7 is damaged: its length is {}, the manifest says {length}",
        length - 1
    );
    assert_eq!(refused.to_string(), expected);
    // Another writer's file is valid, but does not have the hash in the manifest.
    let mut other = responses(&[3, 1]);
    other[1].0 = "batch-9".to_owned();
    fs::remove_file(&path).unwrap();
    let mut writer = second.writer(JOB, EPOCH).await.unwrap();
    append_all(&mut *writer, &other).await;
    let refused = second.reader(JOB, &manifest).await.unwrap_err();
    assert!(refused.to_string().contains("its hash is"), "{refused}");
}

#[tokio::test]
async fn background_syncing_limits_the_number_of_unsynced_bytes() {
    let (dir, store) = temporary_store().await;
    let mut writer = store.writer(JOB, EPOCH).await.unwrap();
    let (mut appended, mut seen) = (0, 0);
    for number in 0..60 {
        let data = vec![0; 500 << 10];
        appended += data.len() as u64;
        let part = ResultPart::Batch {
            rows: 1,
            start_offset: Some(number),
            data: data.into(),
        };
        writer.append(&number.to_string(), part).await.unwrap();
        let stored = writer.stored();
        assert!(appended - stored.bytes <= 4 << 20, "{stored:?}");
        // The next writer finds all responses that were reported as stored.
        assert_eq!(stored.bytes, stored.rows * (500 << 10));
        seen += u64::from(stored.rows > 0);
    }
    assert!(seen > 0);
    let complete = ResultPart::Complete;
    writer.append("end", complete).await.unwrap();
    writer.sync().await.unwrap();
    assert_eq!(writer.stored().bytes, appended);
    assert!(writer.stored().complete);
    let manifest = writer.seal().await.unwrap();
    // Reads with another store, whose cache is empty, so that the length and hash are compared with the file.
    let other = crate::testing::store(dir.path(), UNLIMITED).await;
    assert!(other.reader(JOB, &manifest).await.is_ok());
}

#[tokio::test]
async fn a_new_owner_resumes_in_the_middle_of_a_chunked_batch() {
    let (_dir, store) = temporary_store().await;
    let pieces = in_pieces(batch(0, 1_000, None), 2_000);
    let responses = completed([schema(columns())].into_iter().chain(pieces));
    assert!(responses.len() > 6);
    for stop in 2..responses.len() - 1 {
        store.remove(JOB).await.unwrap();
        let mut first = store.writer(JOB, Epoch(1)).await.unwrap();
        append_all(&mut *first, &responses[..stop]).await;
        drop(first);
        let mut next = store.writer(JOB, Epoch(2)).await.unwrap();
        let stored = next.stored().clone();
        assert_eq!(stored.last_response_id, Some(format!("r{}", stop - 1)));
        assert_eq!(stored.rows, 0, "the batch is not whole");
        // After a reattach, Spark sends either the responses after the last stored one, or all responses again.
        let from = if stop == 3 { 0 } else { stop };
        append_all(&mut *next, &responses[from..]).await;
        let manifest = next.seal().await.unwrap();
        let reader = store.reader(JOB, &manifest).await.unwrap();
        assert_eq!(reader.row_count(), 1_000);
        assert_eq!(
            json_rows(&reader, 998, 9).await,
            r#"[[998,"row, \"998\""],[999,null]]"#
        );
    }
    store.remove(JOB).await.unwrap();
    let mut writer = store.writer(JOB, Epoch(3)).await.unwrap();
    append_all(&mut *writer, &responses[..2]).await;
    let (id, skipped) = responses[3].clone();
    let refused = writer.append(&id, skipped).await.unwrap_err();
    assert!(
        refused.to_string().contains("piece 2 of a batch"),
        "{refused}"
    );
}
