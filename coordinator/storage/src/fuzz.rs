//! Entry points for fuzzing: data from Spark, and files on disk.

use std::fs::File;

use bytes::Bytes;
use libra_proto::types::{Epoch, JobId};

use super::ipc;
use super::render::variant::write_variant;
use super::store::{format, scan};

const JOB: JobId = JobId(7);
const EPOCH: Epoch = Epoch(3);

/// Splits and decodes an Arrow IPC stream, and shortens it to 3 rows.
pub fn arrow(bytes: &[u8]) {
    if let Ok(split) = ipc::split(&Bytes::copy_from_slice(bytes)) {
        let _ = ipc::schema(&split);
        let _ = ipc::decode(&split);
        let _ = ipc::cut(&split, 3);
    }
}

/// Renders a value of Spark's type VARIANT as JSON. `bytes` has three parts: the length of the value's dictionary (one
/// byte), the dictionary, and the encoded value.
pub fn variant(bytes: &[u8]) {
    let Some((length, rest)) = bytes.split_first() else {
        return;
    };
    let (metadata, value) = rest.split_at(usize::from(*length).min(rest.len()));
    let mut out = Vec::new();
    let _ = write_variant(&mut out, value, metadata);
}

/// Scans a result file from its start, as after a crash.
pub fn result_file(file: &File) {
    let _ = scan::scan(file, JOB, EPOCH, drop);
}

/// Returns the bytes of a valid result file, from which the fuzzer starts.
pub fn result_file_seed() -> Vec<u8> {
    let mut file = format::encode_header(JOB, EPOCH);
    let records = [
        (format::Kind::Schema, &b"schema"[..]),
        (format::Kind::Batch, &[7; 64]),
        (format::Kind::Complete, &[]),
    ];
    for (at, (kind, payload)) in records.into_iter().enumerate() {
        let id = format!("response-{at}");
        if let Ok(head) = format::encode_head(kind, &id, 5, 0, payload) {
            file.extend(head);
            file.extend(payload);
        }
    }
    file
}
