//! Renders pages of rows in JSON.
//!
//! **Invariant:** a page never ends within a row. If the text of a page reaches [`PAGE_BYTES`], the page ends early
//! and contains the offset of the next one.

use std::sync::Arc;

use serde_json::value::RawValue;

use super::rows::Rows;
use super::{ReadError, ResultReader, Sealed};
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
    /// Estimates the memory that a page of `limit` rows needs. A value that takes one bit is `false,` in JSON.
    pub fn page_bytes(&self, limit: u64) -> u64 {
        let sealed = &self.inner;
        let row = 2 * sealed.end / sealed.rows.max(1) + 6 * sealed.columns.len() as u64;
        let text = row.saturating_mul(limit.min(sealed.rows));
        self.stream_bytes() + text.min(PAGE_BYTES as u64)
    }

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
    let mut text = vec![b'['];
    let mut rows = Rows::new(sealed, offset, limit);
    rows.write(&mut text, PAGE_BYTES, |text, cells, row| {
        if text.len() > 1 {
            text.push(b',');
        }
        render::write_json_row(text, cells, row, options);
    })?;
    let row = rows.next;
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
