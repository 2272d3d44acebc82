//! Goes through the rows of a result, for the formats that are text.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow_array::RecordBatch;

use super::cursor::{Cursor, StoredBatch};
use super::{ReadError, Sealed};
use crate::ipc;
use crate::render::Cells;

/// The rows from `next` to `end` (exclusive), which are not rendered yet.
pub(super) struct Rows {
    pub(super) cursor: Cursor,
    /// The rest of the last stored batch, see [`decode`].
    batches: VecDeque<(u64, RecordBatch)>,
    pub(super) next: u64,
    pub(super) end: u64,
}

impl Rows {
    pub(super) fn new(sealed: &Arc<Sealed>, offset: u64, limit: u64) -> Self {
        Self {
            cursor: Cursor::near(sealed, offset),
            batches: VecDeque::new(),
            next: offset,
            end: offset.saturating_add(limit).min(sealed.rows),
        }
    }

    /// Continues with a batch that the cursor has returned.
    pub(super) fn load(&mut self, stored: &StoredBatch) -> Result<(), ReadError> {
        self.batches = decode(self.cursor.sealed(), stored)?.into();
        Ok(())
    }

    /// Renders rows until none is left, or `text` has reached `max_bytes`.
    pub(super) fn write(
        &mut self,
        text: &mut Vec<u8>,
        max_bytes: usize,
        mut write_row: impl FnMut(&mut Vec<u8>, &[Cells<'_>], usize),
    ) -> Result<(), ReadError> {
        let sealed = Arc::clone(self.cursor.sealed());
        while self.next < self.end && text.len() < max_bytes {
            let row = self.next;
            self.batches
                .retain(|(first, batch)| first + batch.num_rows() as u64 > row);
            let Some((first, batch)) = self.batches.front() else {
                let too_short =
                    || sealed.damaged(format!("it ends at row {row} of {}", sealed.rows));
                let stored = self.cursor.next_from(row)?.filter(|it| it.first <= row);
                self.load(&stored.ok_or_else(too_short)?)?;
                continue;
            };
            let cells = sealed.cells(batch)?;
            let end = self.end.min(first + batch.num_rows() as u64);
            while self.next < end && text.len() < max_bytes {
                write_row(text, &cells, (self.next - first) as usize);
                self.next += 1;
            }
        }
        Ok(())
    }
}

/// Decodes a stored batch, which may consist of several Arrow batches. Returns each of them with the index of its
/// first row in the result.
pub(super) fn decode(
    sealed: &Sealed,
    stored: &StoredBatch,
) -> Result<Vec<(u64, RecordBatch)>, ReadError> {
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
