//! A download that starts while the result is still being written. It first renders new records as they are written,
//! then the rest of the sealed result.
//!
//! **Invariant:** the bytes are the same as in a download of the sealed result.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use libra_proto::peer::ReadPosition;
use libra_proto::spark::DataType;
use libra_proto::types::{Epoch, JobId};
use prost::Message as _;
use xxhash_rust::xxh3::Xxh3;

use super::follow::changed;
use super::remote_stream::RemoteStream;
use super::rows::Rows;
use super::{LineFormat, ReadError, ResultReader, Sealed, Source, arrow, lines};

use crate::ipc;
use crate::render;
use crate::store::ResultStore;
use crate::store::format::HEADER_LEN;
use crate::store::growth::{Segment, hash_of_records};

/// The format of a download.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DownloadFormat {
    Arrow,
    Lines(LineFormat),
}

enum Progress {
    Arrow(arrow::Progress),
    Lines(lines::Progress),
}

/// The state of a download that has started before its result was sealed.
pub struct GrowingDownload {
    store: ResultStore,
    job: JobId,
    format: DownloadFormat,
    /// The state of the output. `None` before the first records.
    progress: Option<Progress>,
    at: u64,
    epoch: Epoch,
    hash: Xxh3,
}

impl GrowingDownload {
    pub fn new(store: ResultStore, job: JobId, format: DownloadFormat) -> Self {
        Self {
            store,
            job,
            format,
            progress: None,
            at: HEADER_LEN,
            epoch: Epoch(0),
            hash: Xxh3::new(),
        }
    }

    pub fn position(&self) -> ReadPosition {
        ReadPosition {
            at: self.at,
            epoch: self.epoch.0,
            hash: self.hash.digest(),
            passes_rest: false,
        }
    }

    /// The memory that [`Self::take`] needs for these records: their batches, and the output. After a large batch, it
    /// also covers [`ResultReader::stream_bytes`], so the download is not refused at the statement's end.
    pub fn bytes_for(&self, segment: &Segment) -> u64 {
        let buffered = match &self.progress {
            Some(Progress::Arrow(it)) => it.cursor.buffered_bytes(),
            Some(Progress::Lines(it)) => it.rows.cursor.buffered_bytes(),
            None => 0,
        };
        let bytes = buffered + segment.byte_len();
        2 * (bytes + bytes.min(arrow::STEP_BYTES as u64))
    }

    /// Renders the next records of the result.
    pub fn take(&mut self, segment: Segment) -> Result<Vec<Bytes>, ReadError> {
        let schema =
            DataType::decode(segment.schema.clone()).map_err(|error| ReadError::Damaged {
                job: self.job,
                cause: format!("its schema: {error}"),
            })?;
        let fields = render::fields(schema);
        for (_, part) in &segment.parts {
            self.hash.update(part);
        }
        self.at += segment.byte_len();
        self.epoch = segment.epoch;
        let sealed = Arc::new(Sealed {
            job: self.job,
            end: self.at,
            rows: segment.rows,
            truncated: false,
            columns: render::columns(&fields),
            fields,
            index: Arc::default(),
            disk: self.store.reads().clone(),
            counters: self.store.metrics().read.clone(),
            source: Source::Segment(segment),
        });
        match self.progress_in(&sealed) {
            Progress::Arrow(progress) => progress.rest(),
            Progress::Lines(progress) => progress.rest(),
        }
    }

    /// The bytes that end a download whose last records were rendered by [`Self::take`].
    pub fn end_marker(&self) -> Option<Bytes> {
        (self.format == DownloadFormat::Arrow).then(|| Bytes::from_static(ipc::END_OF_STREAM))
    }

    /// Returns the rest of the download, which is read from the sealed result.
    ///
    /// # Errors
    /// When the sealed result does not start with the records that were already rendered.
    pub async fn finish(
        mut self,
        reader: &ResultReader,
        epoch: Epoch,
    ) -> Result<BoxStream<'static, Result<Bytes, ReadError>>, ReadError> {
        if epoch != self.epoch && self.at > HEADER_LEN {
            let (sealed, end) = (Arc::clone(&reader.inner), self.at);
            let hash = reader.run(move || {
                let mut stream = RemoteStream::default();
                let hash = hash_of_records(end, |at, length| {
                    let length = usize::try_from(length).unwrap_or(usize::MAX);
                    sealed.source.read(&mut stream, at, length)
                });
                hash.map_err(|error| sealed.io(error))
            });
            if hash.await? != self.hash.digest() {
                return Err(changed(self.job));
            }
        }
        self.progress_in(&reader.inner);
        Ok(match self.progress {
            Some(Progress::Arrow(progress)) => reader.arrow_from(progress).boxed(),
            Some(Progress::Lines(mut progress)) => {
                progress.rows.end = reader.row_count();
                reader.lines_from(progress).boxed()
            }
            None => unreachable!("progress_in has created it"),
        })
    }

    fn progress_in(&mut self, sealed: &Arc<Sealed>) -> &mut Progress {
        let format = self.format;
        let progress = self.progress.get_or_insert_with(|| match format {
            DownloadFormat::Arrow => Progress::Arrow(arrow::Progress::start(sealed)),
            DownloadFormat::Lines(format) => {
                Progress::Lines(lines::Progress::new(Rows::new(sealed, 0, 0), format))
            }
        });
        match progress {
            Progress::Arrow(it) => it.cursor.continue_in(sealed),
            Progress::Lines(it) => it.rows.cursor.continue_in(sealed),
        }
        progress
    }
}
