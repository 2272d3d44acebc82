//! Reads and writes snapshot files.
//!
//! A file begins with `LBRSNAP` and a format byte. Then come frames of `u32 length | bytes`: a header, and the records
//! of the registry. A frame of length 0 ends the records. The trailer is `u64 number of records | u64 xxh3`, with the
//! hash of everything before it. An incomplete file is never used.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use libra_proto::raft as disk;
use libra_proto::registry::SnapshotRecord;
use prost::Message;
use xxhash_rust::xxh3::Xxh3;

use super::codec::{
    log_id_from_disk, log_id_to_disk, stored_membership_from_disk, stored_membership_to_disk,
};
use crate::registry::{Registry, RestoreError};
use crate::type_config::{SnapshotMeta, TypeConfig};

const MAGIC: &[u8; 7] = b"LBRSNAP";
/// The newest file format. Format 1 has been in use since 2026-11-22.
const FORMAT: u8 = 1;
/// Maximum size of a record, in bytes. All records are much smaller, so a larger length means that the file is
/// damaged.
const MAX_FRAME_BYTES: usize = 64 << 20;

/// A snapshot, as openraft's type.
pub(crate) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotFile>;

/// A complete snapshot file.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotFile {
    pub(crate) path: PathBuf,
    pub(crate) meta: SnapshotMeta,
}

impl SnapshotFile {
    /// Index up to which this snapshot covers the log, exclusive.
    pub(crate) fn next_index(&self) -> u64 {
        self.meta.last_log_id.map_or(0, |id| id.index + 1)
    }
}

/// Why a snapshot file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("it cannot be read")]
    Io(#[from] io::Error),
    #[error("format {found}")]
    NewerFormat { found: u8 },
    #[error("{reason}")]
    Damaged { reason: String },
    #[error("its records are not a valid registry")]
    Restore(#[source] RestoreError),
    #[error("it is of cluster `{found}`")]
    OtherCluster { found: String },
}

fn damaged(reason: impl Into<String>) -> ReadError {
    ReadError::Damaged {
        reason: reason.into(),
    }
}

/// Writes a snapshot to `path` and syncs the file. The caller then renames the file to its final name.
pub(crate) fn write(
    path: &Path,
    cluster_name: &str,
    meta: &SnapshotMeta,
    records: impl Iterator<Item = SnapshotRecord>,
) -> io::Result<()> {
    let header = disk::SnapshotFileHeader {
        cluster_name: cluster_name.to_owned(),
        last_log_id: meta.last_log_id.as_ref().map(log_id_to_disk),
        membership: Some(stored_membership_to_disk(&meta.last_membership)),
    };
    let mut out = Hashed::new(BufWriter::new(File::create(path)?));
    out.write_all(MAGIC)?;
    out.write_all(&[FORMAT])?;
    write_frame(&mut out, &header)?;
    let mut frames: u64 = 0;
    for record in records {
        write_frame(&mut out, &record)?;
        frames += 1;
    }
    out.write_all(&0u32.to_le_bytes())?;
    out.write_all(&frames.to_le_bytes())?;
    let hash = out.hash();
    out.write_all(&hash.to_le_bytes())?;
    let file = out.inner.into_inner();
    file.map_err(io::IntoInnerError::into_error)?.sync_all()
}

fn write_frame(out: &mut impl Write, message: &impl Message) -> io::Result<()> {
    let bytes = message.encode_to_vec();
    let len = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    out.write_all(&len.to_le_bytes())?;
    out.write_all(&bytes)
}

/// Reads a snapshot file and checks that it is complete.
pub(crate) fn read(path: &Path, cluster_name: &str) -> Result<(SnapshotMeta, Registry), ReadError> {
    let mut input = Hashed::new(BufReader::new(File::open(path)?));
    check_format(&mut input)?;
    let header = read_frame(&mut input)?.ok_or_else(|| damaged("it has no header"))?;
    let header = disk::SnapshotFileHeader::decode(header.as_slice())
        .map_err(|error| damaged(error.to_string()))?;
    if header.cluster_name != cluster_name {
        let found = header.cluster_name;
        return Err(ReadError::OtherCluster { found });
    }
    let mut records = Records {
        input,
        frames: 0,
        end: None,
    };
    let registry = Registry::restore(records.by_ref());
    // Damage of the file is reported first, because it explains why records are missing.
    records.check_end()?;
    let registry = registry.map_err(ReadError::Restore)?;
    Ok((meta_of(&header)?, registry))
}

fn meta_of(header: &disk::SnapshotFileHeader) -> Result<SnapshotMeta, ReadError> {
    let stored = header.membership.as_ref().map(stored_membership_from_disk);
    Ok(SnapshotMeta {
        last_log_id: header.last_log_id.as_ref().map(log_id_from_disk),
        last_membership: stored.transpose().map_err(damaged)?.unwrap_or_default(),
    })
}

fn check_format(input: &mut impl Read) -> Result<(), ReadError> {
    let mut start = [0; 8];
    input.read_exact(&mut start).map_err(cut)?;
    match start.split_last() {
        Some((format, magic)) if magic == MAGIC => match *format {
            FORMAT => Ok(()),
            0 => Err(damaged("format 0")),
            found => Err(ReadError::NewerFormat { found }),
        },
        Some(_) | None => Err(damaged("it is not a snapshot")),
    }
}

fn cut(error: io::Error) -> ReadError {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        damaged("it is cut short")
    } else {
        ReadError::Io(error)
    }
}

/// Reads the next frame; `None` after the last one.
fn read_frame(input: &mut impl Read) -> Result<Option<Vec<u8>>, ReadError> {
    let mut len = [0; 4];
    input.read_exact(&mut len).map_err(cut)?;
    let len = u32::from_le_bytes(len) as usize;
    if len == 0 {
        return Ok(None);
    }
    if len > MAX_FRAME_BYTES {
        return Err(damaged(format!("a record of {len} bytes")));
    }
    let mut bytes = vec![0; len];
    input.read_exact(&mut bytes).map_err(cut)?;
    Ok(Some(bytes))
}

/// Reads the records of a snapshot file, up to the end of the file or the first error.
struct Records {
    input: Hashed<BufReader<File>>,
    frames: u64,
    end: Option<Result<(), ReadError>>,
}

impl Records {
    fn next_record(&mut self) -> Result<Option<SnapshotRecord>, ReadError> {
        let Some(bytes) = read_frame(&mut self.input)? else {
            return Ok(None);
        };
        self.frames += 1;
        let record = SnapshotRecord::decode(bytes.as_slice());
        record.map(Some).map_err(|error| damaged(error.to_string()))
    }

    /// Reads the remaining records, then checks the trailer.
    fn check_end(mut self) -> Result<(), ReadError> {
        // [`Registry::restore`] stops reading at an invalid record, so some records may remain.
        while self.end.is_none() {
            self.next();
        }
        self.end.unwrap_or(Ok(()))?;
        let mut frames = [0; 8];
        self.input.read_exact(&mut frames).map_err(cut)?;
        let expected = self.input.hash();
        let mut hash = [0; 8];
        self.input.read_exact(&mut hash).map_err(cut)?;
        if u64::from_le_bytes(frames) != self.frames {
            return Err(damaged("records are missing"));
        }
        if u64::from_le_bytes(hash) != expected {
            return Err(damaged("its checksum does not match"));
        }
        match self.input.read(&mut [0])? {
            0 => Ok(()),
            _ => Err(damaged("there is data after its end")),
        }
    }
}

impl Iterator for Records {
    type Item = SnapshotRecord;

    fn next(&mut self) -> Option<SnapshotRecord> {
        if self.end.is_some() {
            return None;
        }
        match self.next_record() {
            Ok(Some(record)) => return Some(record),
            Ok(None) => self.end = Some(Ok(())),
            Err(error) => self.end = Some(Err(error)),
        }
        None
    }
}

/// Wraps a reader or a writer, and hashes all bytes that are read or written.
struct Hashed<T> {
    inner: T,
    hasher: Box<Xxh3>,
}

impl<T> Hashed<T> {
    fn new(inner: T) -> Self {
        Self {
            inner,
            hasher: Box::default(),
        }
    }

    fn hash(&self) -> u64 {
        self.hasher.digest()
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hasher.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(bytes)?;
        self.hasher.update(&bytes[..read]);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_config::log_id;

    fn written() -> (tempfile::TempDir, PathBuf, SnapshotMeta) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let meta = SnapshotMeta {
            last_log_id: Some(log_id(3, 17)),
            ..SnapshotMeta::default()
        };
        let mut registry = Registry::default();
        registry.advance(17, 3);
        write(&path, "c", &meta, registry.snapshot()).unwrap();
        (dir, path, meta)
    }

    #[test]
    fn a_snapshot_file_round_trips() {
        let (_dir, path, meta) = written();
        let (found, registry) = read(&path, "c").unwrap();
        assert_eq!(found, meta);
        assert_eq!(registry.applied_index(), 17);
    }

    #[test]
    fn any_flipped_byte_or_truncation_is_detected() {
        let (_dir, path, _) = written();
        let whole = std::fs::read(&path).unwrap();
        for place in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[place] ^= 0x10;
            std::fs::write(&path, &bytes).unwrap();
            assert!(read(&path, "c").is_err(), "byte {place}");
            std::fs::write(&path, &whole[..place]).unwrap();
            assert!(read(&path, "c").is_err(), "cut at {place}");
        }
        let mut longer = whole.clone();
        longer.push(0);
        std::fs::write(&path, &longer).unwrap();
        assert!(read(&path, "c").is_err());
    }

    #[test]
    fn a_snapshot_of_a_newer_format_or_another_cluster_is_rejected() {
        let (_dir, path, _) = written();
        assert!(matches!(
            read(&path, "d"),
            Err(ReadError::OtherCluster { .. })
        ));
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[7] = 2;
        std::fs::write(&path, &bytes).unwrap();
        assert!(matches!(
            read(&path, "c"),
            Err(ReadError::NewerFormat { found: 2 })
        ));
    }
}
