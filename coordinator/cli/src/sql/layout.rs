//! Formats rows for people: as a table, with one column per line, or as plain text.

use libra_api::{Column, Rows};
use unicode_width::UnicodeWidthStr as _;

use super::cell;
use super::expanded::Expanded;
use super::table::{MAX_WIDTH, Table};
use crate::output::without_control_characters;

pub(super) enum Layout {
    /// A single long text without a border, such as a query plan or the output of `SHOW CREATE TABLE`.
    Text,
    Table(Table),
    Expanded(Expanded),
}

/// Options of the layout.
#[derive(Debug, Clone, Copy)]
pub(super) struct View {
    /// Writes one column per line.
    pub(super) expanded: bool,
    /// Whether standard output is a terminal. Long cells are then cut.
    pub(super) on_terminal: bool,
}

/// Whether the result is a single text that is long or has several lines.
pub(super) fn is_single_text(schema: &[Column], rows: &Rows) -> bool {
    let rows = rows.cells();
    let ([_], [row]) = (schema, &rows[..]) else {
        return false;
    };
    let text = row.first().map(|value| cell::text(value.get()));
    text.is_some_and(|text| text.trim_end().contains('\n') || text.width() > MAX_WIDTH)
}

impl Layout {
    /// Chooses the layout from the first rows of a result. `are_all` = no further rows follow.
    pub(super) fn new(schema: &[Column], rows: &Rows, are_all: bool, view: View) -> Self {
        if schema.is_empty() {
            // A statement such as CREATE TABLE has no columns, so there is nothing to draw.
            Self::Text
        } else if view.expanded {
            Self::Expanded(Expanded::new(schema))
        } else if are_all && is_single_text(schema, rows) {
            Self::Text
        } else {
            Self::Table(Table::new(schema, rows, view.on_terminal))
        }
    }

    /// The text above the rows.
    pub(super) fn head(&self, schema: &[Column]) -> String {
        match self {
            Self::Table(table) => table.head(schema),
            Self::Text | Self::Expanded(_) => String::new(),
        }
    }

    pub(super) fn rows(&mut self, rows: &Rows) -> String {
        match self {
            Self::Table(table) => table.rows(rows),
            Self::Expanded(expanded) => expanded.rows(rows),
            Self::Text => {
                let values = rows.cells().into_iter().flatten();
                let texts = values.map(|value| {
                    let text = without_control_characters(&cell::text(value.get()));
                    format!("{}\n", text.trim_end())
                });
                texts.collect()
            }
        }
    }

    /// The text below the rows.
    pub(super) fn foot(&self) -> String {
        match self {
            Self::Table(table) => table.line(),
            Self::Text | Self::Expanded(_) => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const TERMINAL: View = View {
        expanded: false,
        on_terminal: true,
    };

    fn shown(columns: &[&str], rows: serde_json::Value, are_all: bool, view: View) -> String {
        let column = |name: &&str| json!({ "name": name, "type": "string", "nullable": true });
        let schema: Vec<_> = columns.iter().map(column).collect();
        let schema: Vec<Column> = serde_json::from_value(json!(schema)).unwrap();
        let rows: Rows = serde_json::from_str(&rows.to_string()).unwrap();
        let mut layout = Layout::new(&schema, &rows, are_all, view);
        layout.head(&schema) + &layout.rows(&rows) + &layout.foot()
    }

    #[test]
    fn a_statement_without_columns_draws_no_table() {
        assert_eq!(shown(&[], json!([]), true, TERMINAL), "");
    }

    #[test]
    fn a_single_multiline_or_long_value_is_printed_without_a_table() {
        let plan = "== Physical Plan ==\n*(1) Project\n\t+- Scan\u{1b}[2J\n\n";
        let text = shown(&["plan"], json!([[plan]]), true, TERMINAL);
        assert_eq!(text, "== Physical Plan ==\n*(1) Project\n\t+- Scan [2J\n");
        let long = "x".repeat(500);
        let text = shown(&["text"], json!([[long]]), true, TERMINAL);
        assert_eq!(text, format!("{long}\n"));
    }

    #[test]
    fn an_ordinary_result_is_printed_as_a_table() {
        for (columns, rows, are_all) in [
            (&["a"][..], json!([["short"]]), true),
            (&["a"], json!([["one line\n"]]), true),
            (&["a"], json!([["two\nlines"]]), false),
            (&["a"], json!([["two\nlines"], ["x"]]), true),
            (&["a", "b"], json!([["two\nlines", "x"]]), true),
            (&["a"], json!([]), true),
        ] {
            let text = shown(columns, rows.clone(), are_all, TERMINAL);
            assert!(text.starts_with("+-"), "{rows}: {text}");
        }
    }

    #[test]
    fn expanded_view_prints_one_column_per_line() {
        let view = View {
            expanded: true,
            on_terminal: true,
        };
        let long = "y".repeat(200);
        let text = shown(
            &["id", "näme"],
            json!([["1", "a\nb"], [null, long]]),
            true,
            view,
        );
        let expected = format!(
            "\
-[ row 1 ]------------------------------
id   | 1
näme | a
     | b
-[ row 2 ]------------------------------
id   | NULL
näme | {long}
"
        );
        assert_eq!(text, expected);
    }
}
