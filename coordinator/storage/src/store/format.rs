//! The format of a result file.
//!
//! ```text
//! file   = header record*
//! header = "LIBRARES" version:u32 job:u64 epoch:u64 crc32:u32        crc32 of all bytes before the crc32
//! record = length:u32 crc32:u32 body                                 length and crc32 of the body
//! body   = kind:u8 id-length:u16 rows:u64 start:u64 id payload       little-endian throughout
//! ```
//!
//! `id` is the id of Spark's response. `rows` is the number of rows in a batch. In the record that marks where a
//! result was cut at a limit, `rows` is the number of valid rows in the whole result. `start` is the position of the
//! batch's first row within the whole result, from 0. If Spark sent a batch in pieces, each piece is a chunk record,
//! except for the last piece, which is a batch record.
//!
//! **Invariant:** this module never accesses a file.

use bytes::Buf as _;
use libra_proto::types::{Epoch, JobId};
use thiserror::Error;

const MAGIC: &[u8; 8] = b"LIBRARES";
const VERSION: u32 = 1;

/// Length in bytes of the header of a file.
pub(crate) const HEADER_LEN: u64 = 32;
/// Number of bytes in a record before its id.
pub(crate) const HEAD_LEN: usize = PREFIX_LEN + FIXED_LEN;
/// Number of bytes for the length and the checksum of a record.
const PREFIX_LEN: usize = 8;
/// Number of bytes for the kind, the length of the id, `rows` and `start` of a record.
const FIXED_LEN: usize = 19;

/// The kind of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// An encoded `spark.connect.DataType`.
    Schema,
    /// An Arrow IPC stream of one batch.
    Batch,
    /// The end of the result: Spark has sent `result_complete`.
    Complete,
    /// The result was cut here because of a limit.
    Cut,
    /// A piece of a batch, but not the last one. The last piece is in a [`Kind::Batch`] record.
    Chunk,
}

impl Kind {
    pub fn code(self) -> u8 {
        match self {
            Self::Schema => 1,
            Self::Batch => 2,
            Self::Complete => 3,
            Self::Cut => 4,
            Self::Chunk => 5,
        }
    }

    fn from_code(code: u8) -> Option<Self> {
        [
            Self::Schema,
            Self::Batch,
            Self::Complete,
            Self::Cut,
            Self::Chunk,
        ]
        .into_iter()
        .find(|kind| kind.code() == code)
    }
}

/// The first part of a record, before its id. It always has the same length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Head {
    pub kind: Kind,
    pub rows: u64,
    pub start: u64,
    pub(crate) crc: u32,
    pub(crate) id_len: usize,
    pub(crate) payload_len: u64,
}

impl Head {
    /// Reads a head. `None` if the bytes are not a valid head.
    pub(crate) fn parse(bytes: &[u8; HEAD_LEN]) -> Option<Self> {
        let mut rest = bytes.as_slice();
        let length = u64::from(rest.try_get_u32_le().ok()?);
        let crc = rest.try_get_u32_le().ok()?;
        let kind = Kind::from_code(rest.try_get_u8().ok()?)?;
        let id_len = rest.try_get_u16_le().ok()?;
        let rows = rest.try_get_u64_le().ok()?;
        let start = rest.try_get_u64_le().ok()?;
        let payload_len = length.checked_sub(FIXED_LEN as u64 + u64::from(id_len))?;
        Some(Self {
            kind,
            rows,
            start,
            crc,
            id_len: usize::from(id_len),
            payload_len,
        })
    }

    /// Length of the whole record in bytes.
    pub(crate) fn record_len(&self) -> u64 {
        HEAD_LEN as u64 + self.id_len as u64 + self.payload_len
    }

    /// Position of the payload within the record.
    pub(crate) fn payload_at(&self) -> u64 {
        HEAD_LEN as u64 + self.id_len as u64
    }
}

/// A response is too long for a record.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{what} of {length} bytes is too large for a record; the limit is {allowed}")]
pub(crate) struct TooLong {
    what: &'static str,
    length: usize,
    allowed: u64,
}

/// Starts the checksum of a record with the bytes of its head. The checksum does not cover the first two fields, the
/// length and the checksum itself.
pub(crate) fn checksum(head: &[u8; HEAD_LEN]) -> crc32fast::Hasher {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(head.get(PREFIX_LEN..).unwrap_or_default());
    hasher
}

/// Encodes a record without its payload. The caller writes the payload directly after the returned bytes.
pub(crate) fn encode_head(
    kind: Kind,
    id: &str,
    rows: u64,
    start: u64,
    payload: &[u8],
) -> Result<Vec<u8>, TooLong> {
    let id_len = u16::try_from(id.len()).map_err(|_| TooLong {
        what: "response id",
        length: id.len(),
        allowed: u64::from(u16::MAX),
    })?;
    let length = u32::try_from(FIXED_LEN + id.len() + payload.len()).map_err(|_| TooLong {
        what: "response",
        length: payload.len(),
        allowed: u64::from(u32::MAX) - FIXED_LEN as u64 - u64::from(id_len),
    })?;
    let mut body = Vec::with_capacity(FIXED_LEN + id.len());
    body.push(kind.code());
    body.extend(id_len.to_le_bytes());
    body.extend(rows.to_le_bytes());
    body.extend(start.to_le_bytes());
    body.extend(id.as_bytes());
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&body);
    hasher.update(payload);
    let mut record = Vec::with_capacity(PREFIX_LEN + body.len());
    record.extend(length.to_le_bytes());
    record.extend(hasher.finalize().to_le_bytes());
    record.extend(body);
    Ok(record)
}

/// Encodes the header of a job's file.
pub(crate) fn encode_header(job: JobId, epoch: Epoch) -> Vec<u8> {
    let mut header = Vec::with_capacity(HEADER_LEN as usize);
    header.extend(MAGIC);
    header.extend(VERSION.to_le_bytes());
    header.extend(job.0.to_le_bytes());
    header.extend(epoch.0.to_le_bytes());
    header.extend(crc32fast::hash(&header).to_le_bytes());
    header
}

/// A file does not have the expected header.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum BadHeader {
    /// The bytes are not a header.
    #[error("the header is damaged")]
    Damaged,
    /// A valid header of another file.
    #[error(
        "the header has version {version}, {job}, epoch {epoch}; expected version {VERSION}, {expected_job}, \
         epoch {expected_epoch}"
    )]
    Foreign {
        version: u32,
        job: JobId,
        epoch: Epoch,
        expected_job: JobId,
        expected_epoch: Epoch,
    },
}

/// Checks that a header belongs to the file of this job and epoch.
pub(crate) fn check_header(header: &[u8], job: JobId, epoch: Epoch) -> Result<(), BadHeader> {
    let read = || {
        let mut rest = header.strip_prefix(MAGIC)?;
        let version = rest.try_get_u32_le().ok()?;
        let job = rest.try_get_u64_le().ok()?;
        let epoch = rest.try_get_u64_le().ok()?;
        let crc = rest.try_get_u32_le().ok()?;
        let whole = crc32fast::hash(header.get(..header.len() - 4)?) == crc;
        whole.then_some((version, JobId(job), Epoch(epoch)))
    };
    let found = read().ok_or(BadHeader::Damaged)?;
    if found == (VERSION, job, epoch) {
        return Ok(());
    }
    Err(BadHeader::Foreign {
        version: found.0,
        job: found.1,
        epoch: found.2,
        expected_job: job,
        expected_epoch: epoch,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_head_with_an_invalid_kind_or_length_is_rejected() {
        let good = encode_head(Kind::Cut, "", 0, 0, b"").unwrap();
        let good: [u8; HEAD_LEN] = good.try_into().unwrap();
        assert!(Head::parse(&good).is_some());
        for (at, value) in [(8, 0), (8, 6), (0, 18)] {
            let mut bad = good;
            bad[at] = value;
            assert_eq!(Head::parse(&bad), None, "byte {at} = {value}");
        }
        assert!(encode_head(Kind::Cut, &"x".repeat(65_536), 0, 0, b"").is_err());
    }

    #[test]
    fn a_header_is_rejected_if_it_is_damaged_or_belongs_to_another_job() {
        let header = encode_header(JobId(5), Epoch(2));
        assert_eq!(header.len() as u64, HEADER_LEN);
        assert_eq!(check_header(&header, JobId(5), Epoch(2)), Ok(()));
        let foreign = check_header(&header, JobId(6), Epoch(2)).unwrap_err();
        assert_eq!(
            foreign.to_string(),
            "the header has version 1, job-5, epoch 2; expected version 1, job-6, epoch 2"
        );
        for at in 0..header.len() {
            let mut bad = header.clone();
            bad[at] ^= 1;
            assert_eq!(
                check_header(&bad, JobId(5), Epoch(2)),
                Err(BadHeader::Damaged)
            );
        }
    }
}
