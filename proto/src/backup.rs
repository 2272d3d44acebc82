//! The format of backup files: magic bytes, then frames of `length | crc32 | body`.
//!
//! PURE: no runtime, no disk and no clock; bytes in, bytes out.
//!
//! **Invariant:** a file is accepted only if it is complete and valid, otherwise the error says what is wrong. Every
//! length is checked before it is used.

use crate::admin::{BackupFrame, BackupHeader, BackupTrailer, backup_frame};
use crate::registry::SnapshotRecord;
use prost::Message;
use thiserror::Error;
use xxhash_rust::xxh3::Xxh3;

const MAGIC: &[u8; 8] = b"LIBRABK3";
/// The magic bytes without their last one, which is the number of the format.
const MAGIC_PREFIX: &[u8] = b"LIBRABK";
const HEAD_BYTES: usize = 8;
/// Maximum size of a frame's body. All records are much smaller, so a larger length means that the file is
/// damaged.
const MAX_BODY_BYTES: usize = 16 << 20;

/// Why a file is not a valid backup.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MalformedBackup {
    /// The file does not begin with the magic bytes.
    #[error("it is not a backup of Libra")]
    Magic,
    /// The file is a backup in a format that this build does not know.
    #[error("it has backup format {0}, which this version of Libra cannot read")]
    Format(char),
    /// A frame is longer than the maximum.
    #[error("frame {frame} claims {bytes} bytes")]
    TooLong {
        /// Index of the frame, from 0.
        frame: u64,
        /// The length that the frame claims.
        bytes: usize,
    },
    /// A frame does not match its checksum.
    #[error("frame {frame} is damaged")]
    Damaged {
        /// Index of the frame, from 0.
        frame: u64,
    },
    /// A frame contains a record that is not allowed at this place in the file.
    #[error("frame {frame} holds an unexpected record")]
    Misplaced {
        /// Index of the frame, from 0.
        frame: u64,
    },
    /// The trailer at the end of the file does not match the records: some are missing, or the file was changed.
    #[error("its trailer does not match its records")]
    Trailer,
    /// The file is cut off.
    #[error("it is cut off after {bytes} bytes")]
    CutOff {
        /// Length of the file.
        bytes: u64,
    },
}

#[derive(Default)]
pub struct Writer {
    hash: Xxh3,
    bytes: u64,
    records: u64,
}

impl Writer {
    /// Returns the first bytes of the file: the magic bytes and the header.
    pub fn begin(&mut self, header: BackupHeader) -> Vec<u8> {
        let mut bytes = self.add_to_checksum(MAGIC.to_vec());
        let frame = framed(backup_frame::Frame::Header(header));
        bytes.extend(self.add_to_checksum(frame));
        bytes
    }

    pub fn record(&mut self, record: &SnapshotRecord) -> Vec<u8> {
        self.records += 1;
        let body = record.encode_to_vec().into();
        let frame = framed(backup_frame::Frame::Record(body));
        self.add_to_checksum(frame)
    }

    /// Returns the last bytes of the file: the trailer, with a hash of all earlier bytes.
    pub fn end(&mut self, state_hash: u64) -> Vec<u8> {
        let trailer = BackupTrailer {
            records: self.records,
            hash: self.hash.digest(),
            state_hash,
        };
        let frame = framed(backup_frame::Frame::Trailer(trailer));
        self.add_to_checksum(frame)
    }

    /// Number of bytes written so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn records(&self) -> u64 {
        self.records
    }

    fn add_to_checksum(&mut self, bytes: Vec<u8>) -> Vec<u8> {
        self.hash.update(&bytes);
        self.bytes += bytes.len() as u64;
        bytes
    }
}

fn framed(frame: backup_frame::Frame) -> Vec<u8> {
    let frame = BackupFrame { frame: Some(frame) };
    let body = frame.encode_to_vec();
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
    let mut bytes = Vec::with_capacity(HEAD_BYTES + body.len());
    bytes.extend(length.to_le_bytes());
    bytes.extend(crc32fast::hash(&body).to_le_bytes());
    bytes.extend(body);
    bytes
}

/// A decoded part of a backup file.
#[derive(Debug, Clone, PartialEq)]
pub enum Part {
    Header(BackupHeader),
    Record(Box<SnapshotRecord>),
}

/// The header, the trailer and the length in bytes of a complete backup file.
#[derive(Debug, Clone, PartialEq)]
pub struct BackupSummary {
    pub header: BackupHeader,
    pub trailer: BackupTrailer,
    pub bytes: u64,
}

/// Decodes a backup file. The bytes of the file can come in several calls.
#[derive(Default)]
pub struct BackupReader {
    /// Received bytes that are not decoded yet.
    left: Vec<u8>,
    hash: Xxh3,
    bytes: u64,
    frames: u64,
    header: Option<BackupHeader>,
    trailer: Option<BackupTrailer>,
    has_magic: bool,
}

impl BackupReader {
    /// Takes the next bytes of the file and checks them.
    ///
    /// # Errors
    /// If the bytes are invalid. After an error, the reader cannot read any further.
    pub fn check(&mut self, bytes: &[u8]) -> Result<(), MalformedBackup> {
        self.push(bytes).map(drop)
    }

    /// Takes the next bytes of the file, and returns the header and the records that are complete now.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<Part>, MalformedBackup> {
        self.left.extend_from_slice(bytes);
        let mut parts = Vec::new();
        let mut at = 0;
        if !self.has_magic {
            let Some(magic) = self.left.get(..MAGIC.len()) else {
                return Ok(parts);
            };
            if magic != MAGIC {
                return Err(match magic.strip_prefix(MAGIC_PREFIX) {
                    Some(&[format]) if format.is_ascii_digit() => {
                        MalformedBackup::Format(format.into())
                    }
                    _ => MalformedBackup::Magic,
                });
            }
            self.has_magic = true;
            at = MAGIC.len();
            self.add_to_checksum(0, at);
        }
        while let Some((body, next)) = self.body(at)? {
            let frame = self.frame(body)?;
            if self.trailer.is_some() {
                return Err(self.misplaced());
            }
            match frame {
                backup_frame::Frame::Header(header) if self.frames == 0 => {
                    self.header = Some(header.clone());
                    parts.push(Part::Header(header));
                }
                backup_frame::Frame::Record(record) if self.frames > 0 => {
                    let record = SnapshotRecord::decode(record).map_err(|_| self.misplaced())?;
                    parts.push(Part::Record(Box::new(record)));
                }
                backup_frame::Frame::Trailer(trailer) if self.frames > 0 => {
                    // `frames` also counts the header, which is not a record.
                    let records = self.frames - 1;
                    if trailer.records != records || trailer.hash != self.hash.digest() {
                        return Err(MalformedBackup::Trailer);
                    }
                    self.trailer = Some(trailer);
                }
                backup_frame::Frame::Header(_)
                | backup_frame::Frame::Record(_)
                | backup_frame::Frame::Trailer(_) => return Err(self.misplaced()),
            }
            self.frames += 1;
            self.add_to_checksum(at, next);
            at = next;
        }
        self.left.drain(..at);
        if self.trailer.is_some() && !self.left.is_empty() {
            return Err(self.misplaced());
        }
        Ok(parts)
    }

    /// Must be called after the last bytes of the file. Returns the summary of the backup.
    ///
    /// # Errors
    /// If the file is cut off.
    pub fn finish(self) -> Result<BackupSummary, MalformedBackup> {
        let bytes = self.bytes + self.left.len() as u64;
        match (self.header, self.trailer) {
            (Some(header), Some(trailer)) => Ok(BackupSummary {
                header,
                trailer,
                bytes,
            }),
            (_, _) => Err(MalformedBackup::CutOff { bytes }),
        }
    }

    /// Checks the frame that begins at byte `at`. Returns the range of the frame's body, and the start of the next
    /// frame; `None` if the frame is not complete yet.
    fn body(&self, at: usize) -> Result<Option<(std::ops::Range<usize>, usize)>, MalformedBackup> {
        let number = |from: usize| {
            let bytes = self.left.get(from..from + 4)?;
            bytes.try_into().ok().map(u32::from_le_bytes)
        };
        let (Some(length), Some(checksum)) = (number(at), number(at + 4)) else {
            return Ok(None);
        };
        let length = length as usize;
        let frame = self.frames;
        if length > MAX_BODY_BYTES {
            return Err(MalformedBackup::TooLong {
                frame,
                bytes: length,
            });
        }
        let body = at + HEAD_BYTES..at + HEAD_BYTES + length;
        let Some(bytes) = self.left.get(body.clone()) else {
            return Ok(None);
        };
        if crc32fast::hash(bytes) != checksum {
            return Err(MalformedBackup::Damaged { frame });
        }
        let next = body.end;
        Ok(Some((body, next)))
    }

    fn frame(&self, body: std::ops::Range<usize>) -> Result<backup_frame::Frame, MalformedBackup> {
        let bytes = self.left.get(body).unwrap_or_default();
        let frame = BackupFrame::decode(bytes).ok().and_then(|it| it.frame);
        frame.ok_or_else(|| self.misplaced())
    }

    fn misplaced(&self) -> MalformedBackup {
        MalformedBackup::Misplaced { frame: self.frames }
    }

    fn add_to_checksum(&mut self, from: usize, to: usize) {
        if let Some(bytes) = self.left.get(from..to) {
            self.hash.update(bytes);
        }
        self.bytes += to.saturating_sub(from) as u64;
    }
}

#[cfg(test)]
#[path = "backup_tests.rs"]
mod tests;
