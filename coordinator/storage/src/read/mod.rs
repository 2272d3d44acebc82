//! Reads sealed results: as pages of JSON, as a stream of lines, or as one Arrow stream.
//!
//! - `open`: opens a file if its length and hash match the manifest.
//! - `remote`, `remote_stream`: read a result from another node. `serve`: sends a result to another node.
//! - `cursor`: reads the batches in order, starting at any row. `rows`: decodes them.
//! - `page`, `lines`, `arrow`, `batches`, `workbook`: the output formats. `follow`, `growing`: read a result while it is written.
//!
//! **Invariant:** a reader has one batch in memory. An Arrow download has two parts in memory, because it reads the
//! next part while it sends the current one. A part has at most 512 KiB plus one batch. Streams only advance when the
//! client reads. The same request returns the same bytes on every node.

mod arrow;
mod batches;
mod cursor;
mod follow;
mod growing;
mod lines;
mod open;
mod page;
mod remote;
mod remote_stream;
mod rows;
mod schema;
mod serve;
mod texts;
mod workbook;

#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::sync::Arc;

use arrow_array::RecordBatch;
use bytes::Bytes;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::StructField;
use libra_proto::types::JobId;
use thiserror::Error;

use super::ipc::IpcError;
use super::metrics::ReadCounters;
use super::render::{Cells, Column};
use super::store::disk::Disk;
use super::store::growth::{Segment, read_whole};
use super::store::index::Index;
use remote::Remote;
use remote_stream::RemoteStream;

pub use batches::decode_message;
pub use growing::{DownloadFormat, GrowingDownload};
pub use lines::LineFormat;
pub use page::Page;
pub(crate) use remote::open_timeout;
pub use schema::arrow_schema;
pub use serve::{OutgoingFile, prefix_hash};
pub use texts::texts;
pub use workbook::MAX_SHEET_ROWS;

/// Why a result cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ReadError {
    /// This node does not have the result, and no node that has it could be reached.
    #[error("the result of {job} is not stored here{tried}")]
    NotHere {
        job: JobId,
        /// The errors of other nodes, each with `; ` before it.
        tried: String,
    },
    /// No node has the result any more.
    #[error("the result of {job} is lost: every replica is gone{tried}")]
    Gone {
        job: JobId,
        /// The errors of all nodes, each with `; ` before it.
        tried: String,
    },
    /// The stored file does not match its manifest. Another node may have a good replica.
    #[error("result file of {job} is damaged: {cause}")]
    Damaged { job: JobId, cause: String },
    #[error("result file of {job}: {cause}")]
    Io { job: JobId, cause: String },
    /// The format of the download cannot hold the result.
    #[error("{cause}: download the result of {job} as CSV")]
    ExceedsFormat { job: JobId, cause: String },
    /// Spark sent invalid data, which all replicas of the result contain.
    #[error("the result of {job} cannot be read: {cause}")]
    Unreadable { job: JobId, cause: String },
}

/// A sealed result, open for reading. Cheap to clone, because it contains no batch.
#[derive(Debug, Clone)]
pub struct ResultReader {
    inner: Arc<Sealed>,
    /// See [`Self::keeping`].
    _kept: Option<Arc<dyn Debug + Send + Sync>>,
}

#[derive(Debug)]
struct Sealed {
    job: JobId,
    source: Source,
    /// Length of the file in bytes.
    end: u64,
    /// Number of valid rows. The last stored batch may have more rows, which are ignored.
    rows: u64,
    truncated: bool,
    fields: Vec<StructField>,
    columns: Vec<Column>,
    index: Arc<Index>,
    disk: Disk,
    counters: ReadCounters,
}

/// Where the bytes of a result are read from.
#[derive(Debug)]
enum Source {
    File(File),
    /// The whole file in memory. Only for files of a few KB.
    Memory(Bytes),
    /// Some records of a result that is being written.
    Segment(Segment),
    /// A file on other nodes.
    Remote(Remote),
}

impl Source {
    /// Reads exactly `length` bytes at position `at`. `remote_stream` is only used if the file is on another node.
    fn read(&self, remote_stream: &mut RemoteStream, at: u64, length: usize) -> io::Result<Bytes> {
        match self {
            Self::Remote(remote) => remote.read(remote_stream, at, length).map(Bytes::from),
            Self::File(file) => read_whole(file, at, length).map(Bytes::from),
            Self::Segment(segment) => {
                let part = segment.read(at, length);
                part.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
            }
            Self::Memory(whole) => slice(whole, at, length),
        }
    }
}

fn slice(bytes: &Bytes, at: u64, length: usize) -> io::Result<Bytes> {
    let part = usize::try_from(at)
        .ok()
        .and_then(|at| Some(at..at.checked_add(length)?))
        .filter(|part| part.end <= bytes.len())
        .ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(bytes.slice(part))
}

impl ResultReader {
    /// The result's columns, in order. Several columns can have the same name.
    pub fn schema(&self) -> &[Column] {
        &self.inner.columns
    }

    /// Number of rows in the whole result.
    pub fn row_count(&self) -> u64 {
        self.inner.rows
    }

    /// Whether the result was cut at a limit.
    pub fn is_truncated(&self) -> bool {
        self.inner.truncated
    }

    /// The memory that a stream of this result needs: two parts, or one batch and its text.
    pub fn stream_bytes(&self) -> u64 {
        let Sealed { index, end, .. } = &*self.inner;
        2 * (index.longest_batch(*end) + arrow::STEP_BYTES as u64).min(*end)
    }

    /// Returns the same reader, which keeps `value` until it and all its streams are dropped.
    pub fn keeping(self, value: Arc<dyn Debug + Send + Sync>) -> Self {
        Self {
            _kept: Some(value),
            ..self
        }
    }

    /// Whether the rows can be read now. A remote file whose index is cached opens without a call to its replicas.
    pub(crate) async fn is_available(&self) -> bool {
        match &self.inner.source {
            Source::Remote(remote) => remote.has_replica().await,
            Source::File(_) | Source::Memory(_) | Source::Segment(_) => true,
        }
    }

    /// Runs a read outside the async threads, because it may block. Exception: reads from memory run directly.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ReadError> {
        if let Source::Memory(_) = self.inner.source {
            return work();
        }
        let outcome = self.inner.disk.run(work).await;
        outcome.unwrap_or_else(|error| Err(self.inner.io(error)))
    }
}

impl ReadError {
    fn io(job: JobId, cause: impl ToString) -> Self {
        let cause = cause.to_string();
        Self::Io { job, cause }
    }
}

impl Sealed {
    fn io(&self, error: impl ToString) -> ReadError {
        ReadError::io(self.job, error)
    }

    fn damaged(&self, cause: impl ToString) -> ReadError {
        ReadError::Damaged {
            job: self.job,
            cause: cause.to_string(),
        }
    }

    fn unreadable(&self, cause: impl ToString) -> ReadError {
        ReadError::Unreadable {
            job: self.job,
            cause: cause.to_string(),
        }
    }

    /// Pairs each column of a batch with its Spark type.
    fn cells<'a>(&self, batch: &'a RecordBatch) -> Result<Vec<Cells<'a>>, ReadError> {
        if batch.num_columns() != self.fields.len() {
            let (stored, named) = (batch.num_columns(), self.fields.len());
            return Err(self.unreadable(IpcError::Columns { stored, named }));
        }
        let columns = batch.schema_ref().fields().iter().zip(batch.columns());
        let cells = self.fields.iter().zip(columns);
        let cells = cells.map(|(field, (arrow, column))| {
            Cells::new(&DataType::nested(&field.data_type), arrow, column)
        });
        Ok(cells.collect())
    }
}
