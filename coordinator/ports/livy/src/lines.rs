//! Where the lines of a log begin. Livy counts lines, but logs are stored as bytes.
//!
//! PURE: no I/O and no clock.

/// Every line whose number is a multiple of this is in the index.
const INTERVAL: u64 = 1_000;
/// Maximum number of lines in a page. All lines of a page are in memory, and a log can consist of millions.
const MAX_PAGE_LINES: u64 = 10_000;

/// The lines of the first `bytes` bytes of a log. Logs only grow, so an index stays valid.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LineIndex {
    bytes: u64,
    /// Number of line breaks.
    breaks: u64,
    /// Whether the last line has no line break yet.
    has_open_line: bool,
    /// Offsets of the lines `INTERVAL`, `2 * INTERVAL` and so on.
    starts: Vec<u64>,
}

impl LineIndex {
    /// How much of the log is in the index, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Number of lines, including a last line without a line break.
    pub(crate) fn lines(&self) -> u64 {
        self.breaks + u64::from(self.has_open_line)
    }

    /// Adds the next part of the log.
    pub(crate) fn add(&mut self, part: &[u8]) {
        for byte in part {
            self.bytes += 1;
            self.has_open_line = *byte != b'\n';
            if !self.has_open_line {
                self.breaks += 1;
                if self.breaks.is_multiple_of(INTERVAL) {
                    self.starts.push(self.bytes);
                }
            }
        }
    }

    /// A line at or before `line`, and its offset in bytes.
    pub(crate) fn near(&self, line: u64) -> (u64, u64) {
        let at = usize::try_from(line / INTERVAL).unwrap_or(usize::MAX);
        let at = at.min(self.starts.len());
        let offset = at.checked_sub(1).and_then(|at| self.starts.get(at));
        (at as u64 * INTERVAL, offset.copied().unwrap_or(0))
    }
}

/// The range of lines that a client gets. The start is inclusive, and the end is exclusive.
pub(crate) fn range(total: u64, from: Option<u64>, size: i64) -> (u64, u64) {
    // Livy sends all lines for a negative size.
    let size = u64::try_from(size).unwrap_or(u64::MAX);
    let size = size.min(MAX_PAGE_LINES);
    let from = from
        .unwrap_or_else(|| total.saturating_sub(size))
        .min(total);
    (from, from.saturating_add(size).min(total))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_lookup_returns_the_nearest_earlier_index_entry() {
        let text: String = (0..2_500).map(|n| format!("line {n}\n")).collect();
        let text = format!("{text}the rest");
        let mut index = LineIndex::default();
        assert_eq!(index.lines(), 0);
        for part in text.as_bytes().chunks(7) {
            index.add(part);
        }
        assert_eq!((index.lines(), index.bytes()), (2_501, text.len() as u64));
        for (line, known) in [
            (0, 0),
            (999, 0),
            (1_000, 1_000),
            (2_400, 2_000),
            (9_999, 2_000),
        ] {
            let (found, offset) = index.near(line);
            assert_eq!(found, known);
            let rest = &text[usize::try_from(offset).unwrap()..];
            assert!(rest.starts_with(&format!("line {known}\n")), "{line}");
        }
    }

    /// Airflow reads 100 lines a call, and adds 100 to `from` until it is above `total`.
    #[test]
    fn log_paging_follows_livy_semantics_for_from_and_size() {
        for (total, from, size, expected) in [
            (250, Some(0), 100, (0, 100)),
            (250, Some(200), 100, (200, 250)),
            (200, Some(200), 100, (200, 200)),
            (200, Some(300), 100, (200, 200)),
            (250, None, 100, (150, 250)),
            (50, None, 100, (0, 50)),
            (250, None, -1, (0, 250)),
            (250, Some(240), -1, (240, 250)),
            (0, None, 100, (0, 0)),
            (90_000, None, -1, (80_000, 90_000)),
            (90_000, Some(5), -1, (5, 10_005)),
            (90_000, Some(0), i64::MAX, (0, 10_000)),
        ] {
            assert_eq!(
                range(total, from, size),
                expected,
                "{total} {from:?} {size}"
            );
        }
    }
}
