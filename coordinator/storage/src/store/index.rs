//! Finds the position of a row in a result file.
//!
//! **Invariant:** an index has at most [`MAX_MARKS`] marks (positions of batches), for any number of batches. A reader
//! starts at the last mark before the row, and skips records from there.

use super::format::{Head, Kind};

/// Maximum number of marks. If there are more, the index drops every second mark.
const MAX_MARKS: usize = 16_384;

/// The number of a batch's first row, and the position of the batch in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    row: u64,
    at: u64,
}

/// The positions of batches in a file, ordered by their first rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Index {
    marks: Vec<Mark>,
    stride: u64,
    batches: u64,
    /// Position of the first piece of the current batch, until the batch's last piece is added.
    batch_start: Option<u64>,
}

impl Default for Index {
    fn default() -> Self {
        Self {
            marks: Vec::new(),
            stride: 1,
            batches: 0,
            batch_start: None,
        }
    }
}

impl Index {
    /// Adds the next record of the file. `at` is the record's position.
    pub fn add(&mut self, head: &Head, at: u64) {
        match head.kind {
            Kind::Chunk => {
                self.batch_start.get_or_insert(at);
            }
            Kind::Batch => {
                let batch_start = self.batch_start.take().unwrap_or(at);
                if head.rows > 0 {
                    self.push(head.start, batch_start);
                }
            }
            Kind::Schema | Kind::Complete | Kind::Cut => {}
        }
    }

    /// Adds the next batch: its first row, and the position of its first record.
    fn push(&mut self, row: u64, at: u64) {
        if self.batches.is_multiple_of(self.stride) {
            self.marks.push(Mark { row, at });
        }
        self.batches += 1;
        if self.marks.len() > MAX_MARKS {
            let mut keep = false;
            self.marks.retain(|_| {
                keep = !keep;
                keep
            });
            self.stride *= 2;
        }
    }

    /// The marks as two lists: the first rows of the batches, and their positions.
    pub(crate) fn marks(&self) -> (Vec<u64>, Vec<u64>) {
        self.marks.iter().map(|mark| (mark.row, mark.at)).unzip()
    }

    /// Creates the index of a sealed file from its marks. `None` if the marks are invalid for a file of `end` bytes.
    pub(crate) fn from_marks(rows: &[u64], places: &[u64], end: u64) -> Option<Self> {
        if rows.len() != places.len() || rows.len() > MAX_MARKS {
            return None;
        }
        let pairs = rows.iter().zip(places);
        let marks: Vec<Mark> = pairs.map(|(row, at)| Mark { row: *row, at: *at }).collect();
        let rising = marks
            .iter()
            .zip(marks.iter().skip(1))
            .all(|(one, next)| one.row < next.row && one.at < next.at);
        let inside = marks.last().is_none_or(|last| last.at < end);
        (rising && inside).then(|| Self {
            batches: marks.len() as u64,
            marks,
            ..Self::default()
        })
    }

    /// Position in the file of a batch that contains this row or comes before it. A reader that starts there finds the
    /// row. `None` if the index is empty.
    pub fn seek(&self, row: u64) -> Option<u64> {
        Some(self.mark_of(row)?.at)
    }

    /// An upper bound for the length of one batch, in a file of `end` bytes.
    pub(crate) fn longest_batch(&self, end: u64) -> u64 {
        let starts = self.marks.iter().map(|mark| mark.at);
        let ends = starts.clone().skip(1).chain([end]);
        starts
            .zip(ends)
            .map(|(from, to)| to - from)
            .max()
            .unwrap_or(0)
    }

    /// First row of a batch that contains this row or comes before it. 0 if the index is empty.
    pub(crate) fn first_row_near(&self, row: u64) -> u64 {
        self.mark_of(row).map_or(0, |mark| mark.row)
    }

    fn mark_of(&self, row: u64) -> Option<&Mark> {
        let after = self.marks.partition_point(|mark| mark.row <= row);
        self.marks.get(after.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_batch_that_holds_a_row() {
        let mut index = Index::default();
        assert_eq!(index.seek(0), None);
        for (row, at) in [(0, 100), (10, 200), (15, 300)] {
            index.push(row, at);
        }
        for (row, at) in [
            (0, 100),
            (9, 100),
            (10, 200),
            (14, 200),
            (15, 300),
            (99, 300),
        ] {
            assert_eq!(index.seek(row), Some(at), "row {row}");
        }
        assert_eq!(
            [9, 10, 99].map(|row| index.first_row_near(row)),
            [0, 10, 15]
        );
        assert_eq!([350, 450].map(|end| index.longest_batch(end)), [100, 150]);
    }

    #[test]
    fn an_index_is_restored_only_from_valid_offsets() {
        let mut index = Index::default();
        for (row, at) in [(0, 100), (10, 200), (15, 300)] {
            index.push(row, at);
        }
        let (rows, places) = index.marks();
        assert_eq!(Index::from_marks(&rows, &places, 301), Some(index));
        assert_eq!(
            Index::from_marks(&rows, &places, 300),
            None,
            "behind the end"
        );
        assert_eq!(Index::from_marks(&rows, &places[1..], 400), None);
        assert_eq!(Index::from_marks(&[1, 1], &[1, 2], 400), None, "not rising");
        assert_eq!(Index::from_marks(&[1, 2], &[2, 2], 400), None, "not rising");
        assert_eq!(Index::from_marks(&[], &[], 400), Some(Index::default()));
    }

    #[test]
    fn a_sparse_index_never_seeks_past_the_requested_row() {
        let mut index = Index::default();
        let batches = 10 * MAX_MARKS as u64;
        for batch in 0..batches {
            index.push(batch * 3, batch * 50);
        }
        assert!(index.marks.len() <= MAX_MARKS);
        for row in (0..batches * 3).step_by(101) {
            let at = index.seek(row).unwrap();
            let exact = row / 3 * 50;
            assert!(at <= exact && exact - at < index.stride * 50, "row {row}");
        }
    }
}
