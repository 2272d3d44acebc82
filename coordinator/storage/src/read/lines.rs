//! Renders a result as a stream of lines: one with the columns, then one for each row.
//!
//! **Invariant:** only one decoded batch and one chunk of text are in memory.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow_array::RecordBatch;
use bytes::Bytes;
use futures::{Stream, stream};

use super::cursor::Cursor;
use super::{ReadError, ResultReader, Sealed, page};
use crate::render::{self, Cells, Column, RenderOptions};

/// Length in bytes after which a chunk of text is sent.
const CHUNK_BYTES: usize = 64 << 10;

/// The format of the lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineFormat {
    Csv,
    /// Each line is a JSON array. The first line has the names and types of the columns.
    Json,
}

impl LineFormat {
    fn write_header(self, text: &mut Vec<u8>, columns: &[Column]) {
        match self {
            Self::Csv => render::write_header(text, columns),
            Self::Json => {
                text.extend(serde_json::to_vec(columns).unwrap_or_default());
                text.push(b'\n');
            }
        }
    }

    /// Writes a row. `field` is only a buffer, which callers reuse for the next row.
    fn write_row(self, text: &mut Vec<u8>, cells: &[Cells<'_>], row: usize, field: &mut Vec<u8>) {
        match self {
            Self::Csv => render::write_csv_row(text, cells, row, field),
            Self::Json => {
                render::write_json_row(text, cells, row, RenderOptions::default());
                text.push(b'\n');
            }
        }
    }
}

/// The state of a stream of lines.
pub(super) struct Progress {
    format: LineFormat,
    pub(super) cursor: Cursor,
    batches: VecDeque<(u64, RecordBatch)>,
    row: u64,
    pub(super) end: u64,
    header_due: bool,
}

impl ResultReader {
    /// Renders a line with the columns, then at most `limit` rows, starting at `offset`. The stream is empty if the
    /// result has no columns.
    ///
    /// If the file cannot be read, or a column cannot be rendered, the stream returns the error and ends.
    pub fn lines(
        &self,
        format: LineFormat,
        offset: u64,
        limit: Option<u64>,
    ) -> impl Stream<Item = Result<Bytes, ReadError>> + Send + use<> {
        let rows = self.inner.rows;
        let end = limit.map_or(rows, |limit| offset.saturating_add(limit).min(rows));
        let progress = Progress {
            cursor: Cursor::near(&self.inner, offset),
            row: offset,
            end,
            ..Progress::start(&self.inner, format)
        };
        self.lines_from(progress)
    }

    pub(super) fn lines_from(
        &self,
        progress: Progress,
    ) -> impl Stream<Item = Result<Bytes, ReadError>> + Send + use<> {
        let reader = self.clone();
        let has_columns = !self.inner.columns.is_empty();
        stream::try_unfold(has_columns.then_some(progress), move |progress| {
            let reader = reader.clone();
            async move {
                let Some(progress) = progress else {
                    return Ok(None);
                };
                let step = reader.run(move || progress.step()).await?;
                Ok(Some(step))
            }
        })
    }
}

impl Progress {
    pub(super) fn start(sealed: &Arc<Sealed>, format: LineFormat) -> Self {
        Self {
            format,
            cursor: Cursor::start(sealed),
            batches: VecDeque::new(),
            row: 0,
            end: 0,
            header_due: true,
        }
    }

    /// Renders all rows that the cursor has not read yet.
    pub(super) fn rest(&mut self) -> Result<Vec<Bytes>, ReadError> {
        let mut text = Vec::new();
        while let Some(stored) = self.cursor.next()? {
            let sealed = Arc::clone(self.cursor.sealed());
            // Spark answers DDL with a batch without columns. Such a result has no lines, as when it is complete.
            if sealed.columns.is_empty() {
                continue;
            }
            if std::mem::take(&mut self.header_due) {
                self.format.write_header(&mut text, &sealed.columns);
            }
            self.end = stored.first + stored.valid_rows;
            let mut field = Vec::new();
            for (first, batch) in page::decode(&sealed, &stored)? {
                let cells = sealed.cells(&batch)?;
                let behind = (first + batch.num_rows() as u64).min(self.end);
                for row in self.row.max(first)..behind {
                    let at = usize::try_from(row - first).unwrap_or(usize::MAX);
                    self.format.write_row(&mut text, &cells, at, &mut field);
                }
                self.row = self.row.max(behind);
            }
        }
        let text = Some(Bytes::from(text)).filter(|text| !text.is_empty());
        Ok(text.into_iter().collect())
    }

    /// Renders the next chunk of text. Also returns the state for the chunk after it, or `None` at the end.
    fn step(mut self) -> Result<(Bytes, Option<Self>), ReadError> {
        let mut text = Vec::with_capacity(CHUNK_BYTES);
        if self.header_due {
            let columns = &self.cursor.sealed().columns;
            self.format.write_header(&mut text, columns);
            self.header_due = false;
        }
        while self.row < self.end && text.len() < CHUNK_BYTES {
            self.fill()?;
            self.write_rows(&mut text)?;
        }
        let more = self.row < self.end;
        Ok((text.into(), more.then_some(self)))
    }

    /// Reads the next batch, unless the next row is in a batch that is already in memory.
    fn fill(&mut self) -> Result<(), ReadError> {
        let row = self.row;
        self.batches
            .retain(|(first, batch)| first + batch.num_rows() as u64 > row);
        if !self.batches.is_empty() {
            return Ok(());
        }
        let sealed = Arc::clone(self.cursor.sealed());
        let stored = self.cursor.next_from(row)?.ok_or_else(|| {
            let rows = sealed.rows;
            sealed.damaged(format!("it ends at row {row} of {rows}"))
        })?;
        self.batches = page::decode(&sealed, &stored)?.into();
        Ok(())
    }

    /// Renders rows of the batch in memory, until the batch ends or the chunk is full.
    fn write_rows(&mut self, text: &mut Vec<u8>) -> Result<(), ReadError> {
        let Some((first, batch)) = self.batches.front() else {
            return Ok(());
        };
        let sealed = self.cursor.sealed();
        let cells = sealed.cells(batch)?;
        let behind = (first + batch.num_rows() as u64).min(self.end);
        let mut field = Vec::new();
        while self.row < behind && text.len() < CHUNK_BYTES {
            let at = usize::try_from(self.row - first).unwrap_or(usize::MAX);
            self.format.write_row(text, &cells, at, &mut field);
            self.row += 1;
        }
        Ok(())
    }
}
