//! Renders a result as a stream of lines: one with the columns, then one for each row.
//!
//! **Invariant:** only one decoded batch and one chunk of text are in memory.

use bytes::Bytes;
use futures::{Stream, stream};

use super::rows::Rows;
use super::{ReadError, ResultReader};
use crate::render::{self, Cells, Column, RenderOptions};

/// Length in bytes after which a chunk of text is sent.
const CHUNK_BYTES: usize = 64 << 10;

/// The format of the lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineFormat {
    Csv,
    /// CSV for a spreadsheet, which must not evaluate any text.
    GuardedCsv,
    /// Each line is a JSON array. The first line has the names and types of the columns.
    Json(RenderOptions),
}

impl LineFormat {
    fn write_header(self, text: &mut Vec<u8>, columns: &[Column]) {
        match self {
            Self::Csv => render::write_header(text, columns),
            Self::GuardedCsv => render::guarded_csv::write_header(text, columns),
            Self::Json(_) => {
                text.extend(serde_json::to_vec(columns).unwrap_or_default());
                text.push(b'\n');
            }
        }
    }

    /// Writes a row. `field` is only a buffer, which callers reuse for the next row.
    fn write_row(self, text: &mut Vec<u8>, cells: &[Cells<'_>], row: usize, field: &mut Vec<u8>) {
        match self {
            Self::Csv => render::write_csv_row(text, cells, row, field),
            Self::GuardedCsv => render::guarded_csv::write_row(text, cells, row, field),
            Self::Json(options) => {
                render::write_json_row(text, cells, row, options);
                text.push(b'\n');
            }
        }
    }
}

/// The state of a stream of lines.
pub(super) struct Progress {
    format: LineFormat,
    pub(super) rows: Rows,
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
        let rows = Rows::new(&self.inner, offset, limit.unwrap_or(u64::MAX));
        self.lines_from(Progress::new(rows, format))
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
    pub(super) fn new(rows: Rows, format: LineFormat) -> Self {
        Self {
            format,
            rows,
            header_due: true,
        }
    }

    /// Renders all rows that the cursor has not read yet.
    pub(super) fn rest(&mut self) -> Result<Vec<Bytes>, ReadError> {
        let mut text = Vec::new();
        while let Some(stored) = self.rows.cursor.next()? {
            // Spark answers DDL with a batch without columns. Such a result has no lines, as when it is complete.
            if self.rows.cursor.sealed().columns.is_empty() {
                continue;
            }
            self.rows.load(&stored)?;
            self.rows.end = stored.first + stored.valid_rows;
            self.write(&mut text, usize::MAX)?;
        }
        let text = Some(Bytes::from(text)).filter(|text| !text.is_empty());
        Ok(text.into_iter().collect())
    }

    /// Renders the next chunk of text. Also returns the state for the chunk after it, or `None` at the end.
    fn step(mut self) -> Result<(Bytes, Option<Self>), ReadError> {
        let mut text = Vec::with_capacity(CHUNK_BYTES);
        self.write(&mut text, CHUNK_BYTES)?;
        let more = self.rows.next < self.rows.end;
        Ok((text.into(), more.then_some(self)))
    }

    fn write(&mut self, text: &mut Vec<u8>, max_bytes: usize) -> Result<(), ReadError> {
        if std::mem::take(&mut self.header_due) {
            self.format
                .write_header(text, &self.rows.cursor.sealed().columns);
        }
        let mut field = Vec::new();
        self.rows.write(text, max_bytes, |text, cells, row| {
            self.format.write_row(text, cells, row, &mut field);
        })
    }
}
