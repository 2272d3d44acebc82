//! Reads results that are too large to be stored: one client can read all rows while Spark sends them.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::StructField;
use libra_proto::types::JobId;
use libra_storage::{Column, DownloadFormat, GrowingDownload, ReadPosition, Segment, render};
use prost::Message as _;
use tokio::time::Instant;

use crate::results::follow::segments;
use crate::results::memory::ReaderMemory;
use crate::{Caller, ResultService, ServiceError, StatementSnapshot, already_read, unreadable};

/// A timeout of one year, which is longer than any statement runs.
const FOR_EVER: Duration = Duration::from_secs(31_536_000);

/// All rows of a result, as Arrow messages. They can be read only once.
pub struct OneTimeResult {
    job: JobId,
    segments: BoxStream<'static, Option<Segment>>,
    download: GrowingDownload,
    memory: ReaderMemory,
    fields: Vec<StructField>,
    /// Arrow messages that were already read to learn the columns. `next` returns them first.
    first: Option<Vec<Bytes>>,
    /// True once the last rows were received.
    is_over: bool,
}

impl ResultService {
    /// Returns the columns of a result that can be read only once, and its schema as an Arrow message. The client can
    /// still read all rows afterwards.
    ///
    /// # Errors
    /// When the caller may not read the result, or the rows are no longer available.
    pub async fn columns_once(
        &self,
        caller: &Caller,
        statement: &StatementSnapshot,
    ) -> Result<(Vec<Column>, Bytes), ServiceError> {
        let mut reading = self.start_reading(caller, statement, false).await?;
        // The first Arrow message is the schema. It arrives together with the first rows.
        while let Some(messages) = reading.next().await? {
            if let Some(schema) = messages.into_iter().next() {
                return Ok((reading.columns(), schema));
            }
        }
        Err(already_read(statement.job()))
    }

    /// Starts to read all rows of a result, including those that are not stored.
    ///
    /// # Errors
    /// When the caller may not read the result, or a client is reading it or has read it.
    pub async fn read_once(
        &self,
        caller: &Caller,
        statement: &StatementSnapshot,
    ) -> Result<OneTimeResult, ServiceError> {
        let reading = self.start_reading(caller, statement, true).await?;
        self.core.audit_result_read(caller, statement);
        Ok(reading)
    }

    async fn start_reading(
        &self,
        caller: &Caller,
        statement: &StatementSnapshot,
        passes_rest: bool,
    ) -> Result<OneTimeResult, ServiceError> {
        caller.may_read_result(statement)?;
        let (job, results) = (statement.job(), self.core.results.clone());
        let mut download = GrowingDownload::new(results.clone(), job, DownloadFormat::Arrow);
        let position = ReadPosition {
            passes_rest,
            ..download.position()
        };
        let mut segments = segments(results, statement.owner, job, position);
        let first = tokio::select! {
            segment = segments.next() => segment.flatten(),
            // The statement has ended, so no more rows will come.
            ended = self.statements.until_ended(job, None, Instant::now() + FOR_EVER) => {
                ended?;
                None
            }
        };
        let first = first.ok_or_else(|| already_read(job))?;
        let schema = DataType::decode(first.schema.clone()).map_err(ServiceError::internal)?;
        let is_over = first.is_last;
        let memory = self.reader_memory(caller);
        memory.reserve(download.bytes_for(&first)).await?;
        let messages = download.take(first);
        Ok(OneTimeResult {
            fields: render::fields(schema),
            first: Some(messages.map_err(|error| unreadable(job, error))?),
            job,
            segments,
            download,
            memory,
            is_over,
        })
    }
}

impl OneTimeResult {
    pub fn columns(&self) -> Vec<Column> {
        render::columns(&self.fields)
    }

    /// The columns with Spark's own types.
    pub fn fields(&self) -> &[StructField] {
        &self.fields
    }

    /// The next Arrow messages; `None` after the last.
    ///
    /// # Errors
    /// When the statement has ended before its last row was read.
    pub async fn next(&mut self) -> Result<Option<Vec<Bytes>>, ServiceError> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        if self.is_over {
            return Ok(None);
        }
        let segment = self.segments.next().await.flatten();
        let segment = segment.ok_or_else(|| already_read(self.job))?;
        self.memory
            .reserve(self.download.bytes_for(&segment))
            .await?;
        self.is_over = segment.is_last;
        let messages = self.download.take(segment);
        Ok(Some(messages.map_err(|error| unreadable(self.job, error))?))
    }
}
