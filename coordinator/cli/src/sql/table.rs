//! Formats rows as a table. The first rows determine the widths, so that a result is never held in memory as a whole.

use std::fmt::Write as _;

use libra_api::{Column, Rows, Statement};
use unicode_width::UnicodeWidthStr as _;

use super::cell;
use crate::output::count;

/// Cells on a terminal are cut at this width.
pub(super) const MAX_WIDTH: usize = 100;

pub(super) struct Table {
    widths: Vec<usize>,
    align_right: Vec<bool>,
    cut: bool,
}

impl Table {
    /// Lays out a table by its first rows; `cut` shortens long cells.
    pub(super) fn new(schema: &[Column], rows: &Rows, cut: bool) -> Self {
        let mut table = Self {
            widths: schema.iter().map(|column| column.name.width()).collect(),
            align_right: schema.iter().map(is_number).collect(),
            cut,
        };
        for row in rows.cells() {
            for (at, value) in row.iter().enumerate() {
                let lines = table.lines(value.get());
                let width = lines.iter().map(|line| line.width()).max();
                if let Some(widest) = table.widths.get_mut(at) {
                    *widest = width.unwrap_or(0).max(*widest);
                }
            }
        }
        table
    }

    /// Header row: column names between two rules.
    pub(super) fn head(&self, schema: &[Column]) -> String {
        let names = schema
            .iter()
            .map(|column| vec![cell::escaped(&column.name)]);
        format!(
            "{0}{1}{0}",
            self.line(),
            self.row(&names.collect::<Vec<_>>())
        )
    }

    /// Horizontal rule.
    pub(super) fn line(&self) -> String {
        let dashes: Vec<_> = self
            .widths
            .iter()
            .map(|width| "-".repeat(width + 2))
            .collect();
        format!("+{}+\n", dashes.join("+"))
    }

    pub(super) fn rows(&self, rows: &Rows) -> String {
        let rows = rows.cells().into_iter().map(|row| {
            let cells: Vec<_> = row.iter().map(|value| self.lines(value.get())).collect();
            self.row(&cells)
        });
        rows.collect()
    }

    /// Formats one row, which may have several lines. A `+` means that the cell continues on the next line, as in
    /// psql.
    fn row(&self, cells: &[Vec<String>]) -> String {
        let height = cells.iter().map(Vec::len).max().unwrap_or(1);
        let mut row = String::new();
        for n in 0..height {
            for ((lines, width), align_right) in
                cells.iter().zip(&self.widths).zip(&self.align_right)
            {
                let line = lines.get(n).map_or("", String::as_str);
                let pad = " ".repeat(width.saturating_sub(line.width()));
                let end = if n + 1 < lines.len() { '+' } else { ' ' };
                // Writing to a string does not fail.
                let _ = if *align_right {
                    write!(row, "| {pad}{line}{end}")
                } else {
                    write!(row, "| {line}{pad}{end}")
                };
            }
            row.push_str("|\n");
        }
        row
    }

    /// The lines of a value; long lines are cut if `cut` is set.
    fn lines(&self, json: &str) -> Vec<String> {
        let mut lines = cell::lines(&cell::text(json));
        for line in lines.iter_mut().filter(|_| self.cut) {
            if line.width() > MAX_WIDTH {
                *line = line.chars().take(MAX_WIDTH - 1).chain(['…']).collect();
            }
        }
        lines
    }
}

fn is_number(column: &Column) -> bool {
    let numbers = [
        "tinyint", "smallint", "int", "bigint", "float", "double", "decimal",
    ];
    numbers.iter().any(|number| column.kind.starts_with(number))
        && !column.kind.starts_with("interval")
}

/// Number of rows and execution time: `3 rows (0.042 s)`.
pub(super) fn footer(statement: &Statement) -> String {
    let rows = statement
        .result
        .as_ref()
        .map_or(0, |result| result.row_count);
    let millis = statement.execution_time_ms.unwrap_or_default();
    let cached = match statement.cache.age_seconds {
        Some(age) => format!(", cached, {age:.0} s old"),
        None if statement.cache.hit => ", cached".to_owned(),
        None => String::new(),
    };
    format!(
        "{} ({}.{:03} s{cached})",
        count(rows, "row"),
        millis / 1000,
        millis % 1000
    )
}

#[cfg(test)]
mod tests {
    use libra_api::ResultPage;
    use libra_proto::registry::StatementRecord;
    use libra_proto::types::NodeId;

    use super::*;

    fn page(rows: &str) -> ResultPage {
        let text = format!(
            r#"{{"jobId": "job-1", "offset": 0, "rowCount": 4, "schema": [{{"name": "id", "type": "bigint", "nullable": false}},
            {{"name": "näme", "type": "string", "nullable": true}}], "truncated": false, "rows": {rows}}}"#
        );
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn columns_stay_aligned_if_cells_are_wide_or_multiline() {
        let first =
            page(r#"[[1, "a"], [20000000000000000001, null], [3, "日本"], [4, "x\ty\nz"]]"#);
        let table = Table::new(&first.schema, &first.rows, false);
        let text = table.head(&first.schema) + &table.rows(&first.rows) + &table.line();
        let expected = "\
+----------------------+------+
|                   id | näme |
+----------------------+------+
|                    1 | a    |
| 20000000000000000001 | NULL |
|                    3 | 日本 |
|                    4 | x\\ty+|
|                      | z    |
+----------------------+------+
";
        assert_eq!(text, expected);
    }

    #[test]
    fn a_long_cell_is_cut_on_terminals_only() {
        let long = page(&format!(r#"[[1, "{}"]]"#, "x".repeat(500)));
        let [cut, whole] = [true, false]
            .map(|on_terminal| Table::new(&long.schema, &long.rows, on_terminal).rows(&long.rows));
        assert!(cut.len() < 200 && cut.contains('…') && whole.len() > 500);
    }

    #[test]
    fn the_footer_shows_row_count_and_elapsed_time() {
        let record = StatementRecord {
            started_at_ms: 1,
            completed_at_ms: 1_043,
            ..StatementRecord::default()
        };
        let statement = Statement::of(&record, NodeId(1));
        assert_eq!(footer(&statement), "0 rows (1.042 s)");
    }
}
