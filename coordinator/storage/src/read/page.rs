//! Renders pages of rows in JSON.
//!
//! **Invariant:** a page never ends within a row. If the text of a page reaches [`PAGE_BYTES`], the page ends early
//! and contains the offset of the next one.

use std::sync::Arc;

use serde_json::value::RawValue;

use super::cursor::{Cursor, StoredBatch};
use super::{ReadError, ResultReader, Sealed};
use crate::ipc;
use crate::render::{self, RenderOptions};

/// A page ends when its text reaches this many bytes, even if the page has fewer rows than requested. This limits
/// memory use.
const PAGE_BYTES: usize = 32 << 20;

/// A page with some rows of a result.
#[derive(Debug, Clone)]
pub struct Page {
    /// Index of the page's first row in the result, from 0.
    pub offset: u64,
    pub page_rows: u64,
    /// Number of rows in the whole result.
    pub row_count: u64,
    /// Whether the result was cut at a limit.
    pub truncated: bool,
    /// A JSON array of rows, each an array of values in the order of the columns.
    pub rows: Box<RawValue>,
    /// Index of the next page's first row. `None` on the last page.
    pub next: Option<u64>,
}

impl ResultReader {
    /// Renders up to `limit` rows, starting at `offset`. If the rows are very large, the page has fewer rows, and
    /// [`Page::next`] is the offset of the next page.
    pub async fn page(
        &self,
        offset: u64,
        limit: u64,
        options: RenderOptions,
    ) -> Result<Page, ReadError> {
        let sealed = Arc::clone(&self.inner);
        self.run(move || render_page(&sealed, offset, limit, options))
            .await
    }
}

fn render_page(
    sealed: &Arc<Sealed>,
    offset: u64,
    limit: u64,
    options: RenderOptions,
) -> Result<Page, ReadError> {
    let end = offset.saturating_add(limit).min(sealed.rows);
    let mut text = vec![b'['];
    let mut row = offset;
    let mut cursor = Cursor::near(sealed, offset);
    while row < end && text.len() < PAGE_BYTES {
        let Some(stored) = cursor.next_from(row)? else {
            let rows = sealed.rows;
            return Err(sealed.damaged(format!("it ends at row {row} of {rows}")));
        };
        write_rows(sealed, &stored, &mut row, end, &mut text, options)?;
    }
    text.push(b']');
    let rows = String::from_utf8(text).map_err(|error| sealed.damaged(error))?;
    let rows = RawValue::from_string(rows).map_err(|error| sealed.damaged(error))?;
    Ok(Page {
        offset,
        page_rows: row.saturating_sub(offset),
        row_count: sealed.rows,
        truncated: sealed.truncated,
        rows,
        next: (row < sealed.rows).then_some(row),
    })
}

/// Renders the rows of a stored batch from `row` to `end` (exclusive), and appends them to `text`. Sets `row` to the
/// first row that is not rendered yet.
fn write_rows(
    sealed: &Sealed,
    stored: &StoredBatch,
    row: &mut u64,
    end: u64,
    text: &mut Vec<u8>,
    options: RenderOptions,
) -> Result<(), ReadError> {
    for (first, batch) in decode(sealed, stored)? {
        let cells = sealed.cells(&batch)?;
        let behind = first + batch.num_rows() as u64;
        while (first..behind.min(end)).contains(row) && text.len() < PAGE_BYTES {
            if text.len() > 1 {
                text.push(b',');
            }
            let at = usize::try_from(*row - first).unwrap_or(usize::MAX);
            render::write_json_row(text, &cells, at, options);
            *row += 1;
        }
    }
    Ok(())
}

/// Decodes a stored batch, which may consist of several Arrow batches. Returns each of them with the index of its
/// first row in the result.
pub(super) fn decode(
    sealed: &Sealed,
    stored: &StoredBatch,
) -> Result<Vec<(u64, arrow_array::RecordBatch)>, ReadError> {
    let batches = ipc::split(&stored.data)
        .and_then(|split| ipc::decode(&split))
        .map_err(|error| sealed.unreadable(error))?;
    let mut first = stored.first;
    let mut placed = Vec::with_capacity(batches.len());
    for batch in batches {
        let rows = batch.num_rows() as u64;
        placed.push((first, batch));
        first += rows;
    }
    if first != stored.first + stored.rows {
        let (found, said) = (first - stored.first, stored.rows);
        let cause = format!("a batch holds {found} rows, Spark said {said}");
        return Err(sealed.unreadable(cause));
    }
    Ok(placed)
}
