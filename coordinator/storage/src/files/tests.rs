use bytes::Bytes;
use libra_proto::types::BatchId;

use super::*;
use crate::{Limits, testing};

const BATCH: BatchId = BatchId(300);
const LIMITS: Limits = Limits {
    max_rows: 1,
    max_bytes: 1,
};

async fn read_all(files: &BatchFiles, key: &BatchFileKey) -> Vec<u8> {
    files.read_here(key, 0, u64::MAX).await.unwrap().0.to_vec()
}

#[tokio::test]
async fn appending_to_a_log_is_idempotent() {
    let directory = tempfile::tempdir().unwrap();
    let files = testing::store(directory.path(), LIMITS).await.batch_files();
    let append = async |offset, text: &'static str| {
        let data = Bytes::from_static(text.as_bytes());
        files.append(BATCH, 1, offset, data).await
    };
    assert_eq!(append(0, "line 1\n").await.unwrap(), 7);
    assert_eq!(append(0, "line 1\n").await.unwrap(), 7, "repeated");
    assert_eq!(append(3, "e 1\nline 2\n").await.unwrap(), 14, "overlaps");
    let gap = append(20, "line 4\n").await.unwrap_err();
    assert!(matches!(gap, BatchFileError::Gap { length: 14 }), "{gap}");
    let key = BatchFileKey::Log(BATCH, 1);
    assert_eq!(read_all(&files, &key).await, b"line 1\nline 2\n");
    let (rest, length) = files.read_here(&key, 7, 4).await.unwrap();
    assert_eq!((rest.as_ref(), length), (b"line".as_slice(), 14));
}

#[tokio::test]
async fn an_upload_is_listed_under_its_hash_only_when_finished() {
    let directory = tempfile::tempdir().unwrap();
    let files = testing::store(directory.path(), LIMITS).await.batch_files();
    let mut upload = files.upload().await.unwrap();
    upload.write(Bytes::from_static(b"print(")).await.unwrap();
    assert_eq!(files.list().await.unwrap(), []);
    upload.write(Bytes::from_static(b"1)")).await.unwrap();
    let sha256 = upload.finish().await.unwrap();
    assert_eq!(sha256, Sha256::digest(b"print(1)").to_vec());
    let key = BatchFileKey::Content(sha256);
    assert_eq!(read_all(&files, &key).await, b"print(1)");
    let listed = files.list().await.unwrap();
    assert_eq!((listed[0].key.clone(), listed[0].length), (key.clone(), 8));
    files.remove(&key).await.unwrap();
    files.remove(&key).await.unwrap();
    assert_eq!(files.length_here(&key).await.unwrap(), None);

    drop(files.upload().await.unwrap());
    let left = std::fs::read_dir(files.dir.join("contents")).unwrap();
    assert_eq!(left.count(), 0, "an abandoned upload leaves nothing");
}
