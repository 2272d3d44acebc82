//! The files of batches: the output of each batch, and the contents of files that users have uploaded.
//!
//! - `disk`: the files below `<data-dir>/batches/`.
//! - `remote`: reads files from other nodes, and replicates them.
//! - `workbook`: unpacks an uploaded workbook to its cells.
//!
//! **Invariant:** a content gets its final name, its SHA-256, only when it is complete and durable. A log is durable up
//! to the length that it reports.

mod disk;
mod remote;
#[cfg(test)]
mod tests;
mod workbook;

use std::fmt;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use libra_proto::peer::BatchFileId;
use libra_proto::peer::batch_file_id::Kind;
use libra_proto::text::hex;
use libra_proto::types::BatchId;
use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;
use thiserror::Error;

use crate::peer::PeerError;
use crate::store::ResultStore;
pub use workbook::WorkbookError;

/// Maximum number of bytes that one call reads.
pub const MAX_READ_BYTES: u64 = 1 << 20;

/// A file of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum BatchFileKey {
    /// The output of a batch in one attempt.
    Log(BatchId, u32),
    /// The content of an uploaded file, by its SHA-256.
    Content(Vec<u8>),
}

impl fmt::Display for BatchFileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Log(batch, attempt) => write!(f, "the log of {batch} (attempt {attempt})"),
            Self::Content(sha256) => write!(f, "the content {}", hex(sha256)),
        }
    }
}

impl BatchFileKey {
    fn to_message(&self) -> BatchFileId {
        let (kind, attempt) = match self {
            Self::Log(batch, attempt) => (Kind::Batch(batch.0), *attempt),
            Self::Content(sha256) => (Kind::Sha256(sha256.clone().into()), 0),
        };
        BatchFileId {
            kind: Some(kind),
            attempt,
        }
    }

    /// The key in a message of another node; `None` if the message names no file.
    pub(crate) fn of_message(message: Option<BatchFileId>) -> Option<Self> {
        let message = message?;
        match message.kind? {
            Kind::Batch(batch) => Some(Self::Log(BatchId(batch), message.attempt)),
            Kind::Sha256(sha256) => Some(Self::Content(sha256.to_vec())),
        }
    }
}

/// A file of a batch cannot be read or written.
#[derive(Debug, Error)]
pub enum BatchFileError {
    #[error("the disk failed")]
    Io(#[from] io::Error),
    #[error("another node failed")]
    Peer(#[from] PeerError),
    /// No node that can be reached has the file, or this part of it.
    #[error("no node has {file}")]
    Nowhere { file: String },
    /// The received bytes are not those of the file.
    #[error("the received bytes do not match {file}")]
    Damaged { file: String },
    /// The new bytes would leave a gap, because this node's log has only `length` bytes.
    #[error("the log has only {length} bytes here")]
    Gap { length: u64 },
}

/// A file in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBatchFile {
    pub key: BatchFileKey,
    pub length: u64,
    /// Time since the last write.
    pub age: Duration,
}

/// The files of batches on this node, and those of other nodes. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BatchFiles {
    store: ResultStore,
    dir: PathBuf,
}

impl ResultStore {
    /// The files of batches. Their directory is next to the results directory.
    pub fn batch_files(&self) -> BatchFiles {
        BatchFiles {
            store: self.clone(),
            dir: self.dir().with_file_name("batches"),
        }
    }
}

impl BatchFiles {
    /// Appends bytes to a log. `offset` is their position in the attempt's output. Bytes that the log already has are
    /// skipped. Returns the new length, which is durable.
    ///
    /// # Errors
    /// When bytes before `offset` are missing, or the disk fails.
    pub async fn append(
        &self,
        batch: BatchId,
        attempt: u32,
        offset: u64,
        data: Bytes,
    ) -> Result<u64, BatchFileError> {
        let path = disk::path(&self.dir, &BatchFileKey::Log(batch, attempt));
        self.store
            .writes()
            .run(move || disk::append(&path, offset, &data))
            .await?
    }

    /// Starts to store the content of an uploaded file.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn upload(&self) -> Result<Upload, BatchFileError> {
        let dir = self.dir.clone();
        let part = self
            .store
            .writes()
            .run(move || disk::create_part(&dir))
            .await??;
        Ok(Upload {
            files: self.clone(),
            part,
            hash: Sha256::new(),
            length: 0,
        })
    }

    /// Length of a file on this node; `None` if it is not here.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn length_here(&self, key: &BatchFileKey) -> Result<Option<u64>, BatchFileError> {
        let path = disk::path(&self.dir, key);
        Ok(self
            .store
            .reads()
            .run(move || disk::length(&path))
            .await??)
    }

    /// Reads at most `max` bytes of a file on this node. Returns the bytes and the file's length. Returns no bytes at
    /// the end of the file, or if this node does not have the file.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn read_here(
        &self,
        key: &BatchFileKey,
        from: u64,
        max: u64,
    ) -> Result<(Bytes, u64), BatchFileError> {
        let path = disk::path(&self.dir, key);
        let max = max.min(MAX_READ_BYTES);
        let read = move || disk::read(&path, from, max);
        Ok(self.store.reads().run(read).await??)
    }

    /// All files on this node, in no particular order.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn list(&self) -> Result<Vec<StoredBatchFile>, BatchFileError> {
        let dir = self.dir.clone();
        Ok(self.store.reads().run(move || disk::list(&dir)).await??)
    }

    /// Removes a file from this node.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn remove(&self, key: &BatchFileKey) -> Result<(), BatchFileError> {
        let path = disk::path(&self.dir, key);
        Ok(self
            .store
            .writes()
            .run(move || disk::remove(&path))
            .await??)
    }
}

/// A content that is being stored. Dropping it removes the incomplete file.
#[derive(Debug)]
pub struct Upload {
    files: BatchFiles,
    part: NamedTempFile,
    hash: Sha256,
    length: u64,
}

impl Upload {
    /// Adds the next bytes.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn write(&mut self, data: Bytes) -> Result<(), BatchFileError> {
        self.hash.update(&data);
        self.length += data.len() as u64;
        let mut file = self.part.as_file().try_clone()?;
        self.files
            .store
            .writes()
            .run(move || file.write_all(&data))
            .await??;
        Ok(())
    }

    /// Replaces the content, an Excel workbook, with its cells.
    ///
    /// # Errors
    /// When the content is no workbook or is too large, or the disk fails.
    pub async fn unpack_workbook(self) -> Result<Self, WorkbookError> {
        let files = self.files.clone();
        let unpack = move || {
            let mut cells = Self {
                part: disk::create_part(&self.files.dir)?,
                files: self.files,
                hash: Sha256::new(),
                length: 0,
            };
            workbook::unpack(
                self.part.as_file(),
                &mut BufWriter::new(Blocking(&mut cells)),
            )?;
            Ok(cells)
        };
        files.store.workbooks().run(unpack).await?
    }

    /// Number of bytes so far.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Completes the file. Returns the SHA-256 of its content, which is durable now.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn finish(self) -> Result<Vec<u8>, BatchFileError> {
        let Self {
            files, part, hash, ..
        } = self;
        let sha256 = hash.finalize().to_vec();
        let path = disk::path(&files.dir, &BatchFileKey::Content(sha256.clone()));
        files
            .store
            .writes()
            .run(move || disk::finish_part(part, &path))
            .await??;
        Ok(sha256)
    }
}

/// Writes to an upload on the caller's thread.
struct Blocking<'a>(&'a mut Upload);

impl Write for Blocking<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.part.write_all(data)?;
        self.0.hash.update(data);
        self.0.length += data.len() as u64;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.part.flush()
    }
}
