//! Reads a result file record by record and checks every byte. Needs little memory.
//!
//! **Invariant:** only records with a correct checksum are reported. The hash covers exactly the header and the
//! reported records.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};

use libra_proto::types::{Epoch, JobId};
use thiserror::Error;
use xxhash_rust::xxh3::Xxh3;

use super::format::{self, BadHeader, HEAD_LEN, HEADER_LEN, Head, Kind};

/// Maximum number of bytes in one read.
const BUFFER_BYTES: usize = 256 << 10;

pub(crate) struct Record {
    /// Position of the record in the file.
    pub at: u64,
    pub head: Head,
    pub id: String,
    /// The payload of a schema record. `None` for other records, whose payloads are only checked.
    pub schema: Option<Vec<u8>>,
}

/// Why a scan stopped before the end of the file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum Stop {
    /// The header is missing, or belongs to another file.
    #[error("{0}")]
    Header(BadHeader),
    /// A record is incomplete or damaged.
    #[error("the record at byte {at} {why}")]
    Record { at: u64, why: &'static str },
}

/// The result of a scan.
pub(crate) struct Scanned {
    /// Length in bytes of the header and all valid records. 0 if the header is invalid.
    pub(crate) valid: u64,
    /// Length of the file in bytes.
    pub len: u64,
    /// XXH3 hash of the valid bytes.
    pub hash: Xxh3,
    /// Why the scan stopped early. `None` if the whole file is valid.
    pub stop: Option<Stop>,
}

/// Reads a file from its start, and calls `visit` for every valid record.
pub(crate) fn scan(
    file: &File,
    job: JobId,
    epoch: Epoch,
    visit: impl FnMut(Record),
) -> io::Result<Scanned> {
    let len = file.metadata()?.len();
    let capacity = usize::try_from(len).map_or(BUFFER_BYTES, |len| len.min(BUFFER_BYTES));
    let mut reader = BufReader::with_capacity(capacity, file);
    reader.rewind()?;
    scan_from(reader, len, job, epoch, visit)
}

/// Reads the `len` bytes of a file from `reader`, and calls `visit` for every valid record.
pub(crate) fn scan_from(
    mut reader: impl BufRead,
    len: u64,
    job: JobId,
    epoch: Epoch,
    mut visit: impl FnMut(Record),
) -> io::Result<Scanned> {
    let mut scanned = Scanned {
        valid: 0,
        len,
        hash: Xxh3::new(),
        stop: None,
    };
    let mut header = Vec::new();
    (&mut reader).take(HEADER_LEN).read_to_end(&mut header)?;
    if let Err(bad) = format::check_header(&header, job, epoch) {
        scanned.stop = Some(Stop::Header(bad));
        return Ok(scanned);
    }
    scanned.hash.update(&header);
    scanned.valid = HEADER_LEN;
    while scanned.valid < scanned.len {
        let mut hash = scanned.hash.clone();
        let left = scanned.len - scanned.valid;
        match read_record(&mut reader, scanned.valid, left, &mut hash)? {
            Ok(record) => {
                scanned.valid += record.head.record_len();
                scanned.hash = hash;
                visit(record);
            }
            Err(why) => {
                let at = scanned.valid;
                scanned.stop = Some(Stop::Record { at, why });
                break;
            }
        }
    }
    Ok(scanned)
}

/// Reads the record at position `at`, and adds its bytes to `hash`. `Ok(Err(why))` if the record is incomplete or
/// damaged.
fn read_record(
    reader: &mut impl BufRead,
    at: u64,
    left: u64,
    hash: &mut Xxh3,
) -> io::Result<Result<Record, &'static str>> {
    if left < HEAD_LEN as u64 {
        return Ok(Err("is incomplete"));
    }
    let mut bytes = [0; HEAD_LEN];
    reader.read_exact(&mut bytes)?;
    let Some(head) = Head::parse(&bytes) else {
        return Ok(Err("has no valid head"));
    };
    if head.record_len() > left {
        return Ok(Err("is incomplete"));
    }
    let mut sum = format::checksum(&bytes);
    hash.update(&bytes);
    let mut id = vec![0; head.id_len];
    reader.read_exact(&mut id)?;
    sum.update(&id);
    hash.update(&id);
    let mut kept = (head.kind == Kind::Schema).then(Vec::new);
    for_each_chunk(reader, head.payload_len, |chunk| {
        sum.update(chunk);
        hash.update(chunk);
        if let Some(kept) = &mut kept {
            kept.extend_from_slice(chunk);
        }
    })?;
    if sum.finalize() != head.crc {
        return Ok(Err("does not match its checksum"));
    }
    Ok(String::from_utf8(id)
        .map_err(|_| "has no valid response id")
        .map(|id| Record {
            at,
            head,
            id,
            schema: kept,
        }))
}

fn for_each_chunk(
    reader: &mut impl BufRead,
    mut left: u64,
    mut visit: impl FnMut(&[u8]),
) -> io::Result<()> {
    while left > 0 {
        let buffer = reader.fill_buf()?;
        if buffer.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let taken = usize::try_from(left).map_or(buffer.len(), |left| left.min(buffer.len()));
        visit(buffer.get(..taken).unwrap_or_default());
        reader.consume(taken);
        left -= taken as u64;
    }
    Ok(())
}
