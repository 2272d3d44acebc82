//! Tests that a result file can be continued after a crash at any byte, and then has the same bytes as without a
//! crash. Also tests that damage is detected.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use libra_actors::ports::{AppendOutcome, ResultPart, StoreError};
use libra_proto::registry::Replica;
use libra_proto::types::{Epoch, JobId};
use proptest::prelude::*;

use super::file::{ResultFile, Target};
use crate::store::Limits;
use crate::store::format::HEADER_LEN;
use crate::testing::{EPOCH, JOB, Response, UNLIMITED};

pub(super) fn target(dir: &Path, limits: Limits) -> Target {
    Target {
        path: dir.join("xx").join("file"),
        job: JOB,
        epoch: EPOCH,
        limits,
        max_inline_bytes: 0,
        passes_rest: false,
        pages: Arc::default(),
    }
}

fn open(target: &Target) -> Box<ResultFile> {
    ResultFile::open(target.clone()).unwrap().expect("busy")
}

pub(super) fn replica() -> Replica {
    Replica {
        node_id: 1,
        store_uuid: "uuid".to_owned(),
    }
}

/// A result with batches of these numbers of rows. The last response is the end of the result.
pub(super) fn responses(batches: &[u64]) -> Vec<Response> {
    let mut start = 0;
    let schema = ResultPart::Schema(Bytes::from_static(b"schema"));
    let mut responses = vec![("schema".to_owned(), schema)];
    for (number, rows) in batches.iter().enumerate() {
        let data = vec![u8::try_from(number).unwrap(); 10 + number];
        let part = ResultPart::Batch {
            rows: *rows,
            start_offset: Some(start),
            data: data.into(),
        };
        responses.push((format!("batch-{number}"), part));
        start += rows;
    }
    responses.push(("end".to_owned(), ResultPart::Complete));
    responses
}

fn append(file: &mut ResultFile, responses: &[Response]) -> Result<AppendOutcome, StoreError> {
    let mut last = AppendOutcome::Stored;
    for (id, part) in responses {
        last = file.append(id, part)?;
    }
    Ok(last)
}

/// Writes a whole result without a crash. Returns the bytes of the file.
fn reference(target: &Target, responses: &[Response]) -> Vec<u8> {
    let mut file = open(target);
    append(&mut file, responses).unwrap();
    file.seal(replica()).unwrap();
    fs::read(&target.path).unwrap()
}

/// Opens a file with the bytes `left`, as after a crash, and appends the missing responses, or all responses again.
/// Checks that the file then has the same bytes as without a crash (`whole`).
fn continue_from(target: &Target, left: &[u8], responses: &[Response], whole: &[u8]) {
    for from_start in [false, true] {
        fs::write(&target.path, left).unwrap();
        let mut file = open(target);
        let stored = file.progress();
        assert!(file.is_synced() || stored == Default::default());
        let last = stored.last_response_id.as_ref();
        let after = last.map_or(0, |last| {
            1 + responses.iter().position(|(id, _)| id == last).unwrap()
        });
        append(&mut file, &responses[if from_start { 0 } else { after }..]).unwrap();
        let manifest = file.seal(replica()).unwrap();
        assert!(fs::read(&target.path).unwrap() == whole, "{}", left.len());
        assert_eq!(manifest.file_length, whole.len() as u64);
        assert_eq!(manifest.file_hash, xxhash_rust::xxh3::xxh3_64(whole));
    }
}

#[test]
fn a_torn_or_corrupted_file_is_recovered_to_identical_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let target = target(dir.path(), UNLIMITED);
    let responses = responses(&[3, 0, 1, 5]);
    let whole = reference(&target, &responses);
    for length in 0..=whole.len() {
        continue_from(&target, &whole[..length], &responses, &whole);
    }
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 0x10;
        continue_from(&target, &damaged, &responses, &whole);
    }
    for length in [0, 20, HEADER_LEN as usize, whole.len() - 1, whole.len()] {
        let left = [&whole[..length], &[7; 1000]].concat();
        continue_from(&target, &left, &responses, &whole);
    }
}

#[test]
fn a_result_truncated_at_a_limit_is_recovered_to_identical_bytes() {
    let dir = tempfile::tempdir().unwrap();
    for (limits, rows) in [
        ((7, u64::MAX), 7),
        ((4, u64::MAX), 4),
        ((u64::MAX, 33), 4),
        ((u64::MAX, 5), 0),
        ((0, u64::MAX), 0),
    ] {
        let limits = Limits {
            max_rows: limits.0,
            max_bytes: limits.1,
        };
        let target = target(dir.path(), limits);
        let responses = responses(&[3, 0, 1, 5, 2]);
        let _ = fs::remove_file(&target.path);
        let whole = reference(&target, &responses);
        for length in (0..=whole.len()).step_by(5) {
            continue_from(&target, &whole[..length], &responses, &whole);
        }
        let mut file = open(&target);
        assert!(file.progress().truncated && !file.progress().complete);
        assert_eq!(
            append(&mut file, &responses).unwrap(),
            AppendOutcome::Truncated
        );
        let manifest = file.seal(replica()).unwrap();
        assert!(manifest.truncated, "{limits:?}");
        assert_eq!(manifest.rows, rows, "{limits:?}");
    }
}

#[test]
fn corruption_far_from_the_end_of_a_file_is_reported_not_repaired() {
    let dir = tempfile::tempdir().unwrap();
    let target = target(dir.path(), UNLIMITED);
    let mut responses = responses(&[3]);
    let big = ResultPart::Batch {
        rows: 1,
        start_offset: Some(3),
        data: vec![1; 11 << 20].into(),
    };
    responses.insert(2, ("big".to_owned(), big));
    let mut whole = reference(&target, &responses);
    whole[HEADER_LEN as usize + 9] ^= 1;
    fs::write(&target.path, &whole).unwrap();
    let Err(StoreError::Damaged { job, cause }) = ResultFile::open(target.clone()) else {
        panic!("a long damaged file was taken");
    };
    assert_eq!(job, JOB);
    assert!(cause.starts_with("the record at byte 32 "), "{cause}");
    assert_eq!(fs::read(&target.path).unwrap(), whole, "left as it was");
}

#[test]
fn a_file_of_another_job_is_never_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let mine = target(dir.path(), UNLIMITED);
    let whole = reference(&mine, &responses(&[3]));
    for (job, epoch) in [(JobId(8), EPOCH), (JOB, Epoch(4))] {
        let other = Target {
            job,
            epoch,
            ..mine.clone()
        };
        assert!(matches!(
            ResultFile::open(other),
            Err(StoreError::Damaged { .. })
        ));
    }
    assert_eq!(fs::read(&mine.path).unwrap(), whole);
}

#[test]
fn a_batch_after_a_row_gap_is_rejected_and_not_written() {
    let dir = tempfile::tempdir().unwrap();
    let target = target(dir.path(), UNLIMITED);
    let mut file = open(&target);
    append(&mut file, &responses(&[3])[..2]).unwrap();
    let before = fs::read(&target.path).unwrap();
    let gap = ResultPart::Batch {
        rows: 2,
        start_offset: Some(4),
        data: Bytes::new(),
    };
    let refused = file.append("gap", &gap).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "result file of job-7 is damaged: Spark sent rows 4 to 6, but the next expected row is 3"
    );
    let endless = file.seal(replica()).unwrap_err();
    assert!(matches!(endless, StoreError::Damaged { .. }));
    assert_eq!(fs::read(&target.path).unwrap(), before);
}

#[test]
fn a_sync_on_a_full_disk_returns_an_io_error() {
    let target = Target {
        path: "/dev/full".into(),
        ..target(Path::new(""), UNLIMITED)
    };
    let mut file = open(&target);
    let Err(StoreError::Io { job, cause }) = file.sync() else {
        panic!("a full disk took a header");
    };
    assert_eq!(job, JOB);
    assert!(cause.contains("No space left"), "{cause}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn random_results_survive_random_crashes(
        batches in prop::collection::vec(0_u64..9, 0..12),
        max_rows in 0_u64..60,
        crashes in prop::collection::vec(0.0_f64..1.0, 1..4),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let limits = Limits { max_rows, max_bytes: u64::MAX };
        let target = target(dir.path(), limits);
        let responses = responses(&batches);
        let whole = reference(&target, &responses);
        for crash in crashes {
            let length = (crash * whole.len() as f64) as usize;
            continue_from(&target, &whole[..length], &responses, &whole);
        }
    }
}

/// Reads the new records of a file, and appends them to `bytes`, which has all earlier records, without the header.
fn follow(file: &ResultFile, bytes: &mut Vec<u8>) {
    let growth = file.growth();
    let position = |bytes: &[u8]| HEADER_LEN + bytes.len() as u64;
    while position(bytes) < growth.end {
        let piece = growth.segment(position(bytes)).unwrap();
        assert!(piece.byte_len() > 0);
        for (at, part) in piece.parts {
            assert_eq!(at, position(bytes));
            bytes.extend(part);
        }
    }
}

/// Readers get some records from memory, and the others from the file.
#[test]
fn readers_of_a_growing_result_get_the_same_bytes_as_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let target = target(dir.path(), UNLIMITED);
    let mut file = open(&target);
    let (mut near, mut behind) = (Vec::new(), Vec::new());
    for (number, (id, part)) in responses(&[3; 60]).iter().enumerate() {
        file.append(id, part).unwrap();
        if number % 5 == 0 {
            file.write_buffered().unwrap();
        }
        if number % 2 == 0 {
            follow(&file, &mut near);
        }
        if number % 23 == 0 {
            follow(&file, &mut behind);
        }
    }
    file.write_buffered().unwrap();
    let mut late = Vec::new();
    for reader in [&mut near, &mut behind, &mut late] {
        follow(&file, reader);
    }
    let whole = fs::read(&target.path).unwrap();
    let records = &whole[HEADER_LEN as usize..];
    assert!(near == records && behind == records && late == records);
    let hash = file.growth().hash(whole.len() as u64).unwrap();
    assert_eq!(hash, xxhash_rust::xxh3::xxh3_64(records));
}
