//! Tables without borders.
//!
//! PURE: cells in, text out.

use comfy_table::presets::NOTHING;
use comfy_table::{
    Attribute, Cell as Drawn, CellAlignment, Color, ColumnConstraint, ContentArrangement, Row,
    Table, Width,
};
use unicode_width::UnicodeWidthStr as _;

use super::text::{TextStyle, without_control_characters};

/// The last character of a text that was cut.
const ELLIPSIS: &str = "…";
/// Minimum width of a text column, unless all its texts are shorter.
const MIN_TEXT_WIDTH: u16 = 12;
/// Shown in empty cells.
const EMPTY: &str = "-";
/// Spaces between two columns.
const GAP: u16 = 2;

/// Meaning of a cell, shown as its colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Plain,
    /// Healthy.
    Good,
    /// Needs attention.
    Warn,
    /// Failed.
    Bad,
}

/// Type of a column, which decides whether it may be cut on a narrow terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Never cut, because users copy it: an id, for example.
    Key,
    /// Never cut, and aligned to the right.
    Number,
    /// May be cut to [`MIN_TEXT_WIDTH`].
    Text,
}

/// A cell of a table, or a single value. The cells of the first row decide how the columns are drawn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cell {
    text: String,
    tone: Tone,
    kind: Kind,
    optional: bool,
}

/// Cells with their names: a row with its column titles, or names with their values.
pub(crate) type Fields = Vec<(&'static str, Cell)>;

impl Cell {
    /// Puts the text on one line and removes control characters. [`EMPTY`] replaces an empty text.
    fn new(text: &str, kind: Kind) -> Self {
        let text = without_control_characters(text);
        let words: Vec<&str> = text.split_whitespace().collect();
        Self {
            text: if words.is_empty() {
                EMPTY.to_owned()
            } else {
                words.join(" ")
            },
            tone: Tone::Plain,
            kind,
            optional: false,
        }
    }

    /// Text that may be cut on a narrow terminal.
    pub(crate) fn text(text: impl ToString) -> Self {
        Self::new(&text.to_string(), Kind::Text)
    }

    /// A word that is never cut.
    pub(crate) fn key(word: impl ToString) -> Self {
        Self::new(&word.to_string(), Kind::Key)
    }

    /// A number, aligned to the right.
    pub(crate) fn number(number: impl ToString) -> Self {
        Self::new(&number.to_string(), Kind::Number)
    }

    /// Marks the column as optional. A narrow terminal shows fewer optional columns; the last one is left out first.
    pub(crate) fn optional(self) -> Self {
        Self {
            optional: true,
            ..self
        }
    }

    /// Whether the cell has no text.
    pub(crate) fn is_empty(&self) -> bool {
        self.text == EMPTY
    }

    pub(crate) fn toned(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }

    fn drawn(&self, style: TextStyle) -> Drawn {
        let cell = Drawn::new(&self.text);
        match self.tone {
            _ if !style.colours => cell,
            Tone::Plain => cell,
            Tone::Good => cell.fg(Color::Green),
            Tone::Warn => cell.fg(Color::Yellow),
            Tone::Bad => cell.fg(Color::Red),
        }
    }
}

/// Draws a table with column titles. Returns `none` if there are no rows.
pub(super) fn grid(rows: &[Fields], none: &str, style: TextStyle) -> String {
    let Some(columns) = rows.first() else {
        return none.to_owned();
    };
    let widths: Vec<u16> = (0..columns.len()).map(|n| min_width(rows, n)).collect();
    let shown = fitting_columns(columns, &widths, style);
    let mut table = plain_table(style);
    // By default, text is cut only between words, which wastes space.
    table.set_delimiter('\0');
    table.set_header(shown.iter().map(|n| title(columns[*n].0, style)));
    for row in rows {
        let cells = shown.iter().filter_map(|n| row.get(*n));
        let mut row = Row::from(cells.map(|(_, cell)| cell.drawn(style)).collect::<Vec<_>>());
        row.max_height(1);
        table.add_row(row);
    }
    let last = shown.last();
    for (n, drawn) in shown.iter().zip(table.column_iter_mut()) {
        let gap = if Some(n) == last { 0 } else { GAP };
        let kind = columns[*n].1.kind;
        drawn.set_constraint(match kind {
            Kind::Key | Kind::Number => ColumnConstraint::ContentWidth,
            Kind::Text => ColumnConstraint::LowerBoundary(Width::Fixed(widths[*n] + gap)),
        });
        if kind == Kind::Number {
            drawn.set_cell_alignment(CellAlignment::Right);
        }
    }
    render(table)
}

/// Indexes of the columns that fit on the terminal.
fn fitting_columns(columns: &Fields, widths: &[u16], style: TextStyle) -> Vec<usize> {
    let mut shown: Vec<usize> = (0..columns.len()).collect();
    let Some(room) = style.columns else {
        return shown;
    };
    let needed = |shown: &[usize]| {
        shown
            .iter()
            .map(|n| u32::from(widths[*n] + GAP))
            .sum::<u32>()
    };
    // There is no gap after the last column.
    while needed(&shown) > u32::from(room) + u32::from(GAP) {
        let Some(last) = shown.iter().rposition(|n| columns[*n].1.optional) else {
            break;
        };
        shown.remove(last);
    }
    shown
}

/// Minimum width of column `n`: its whole content, or [`MIN_TEXT_WIDTH`] for long texts.
fn min_width(rows: &[Fields], n: usize) -> u16 {
    let (title, cell) = &rows[0][n];
    let cells = rows.iter().filter_map(|row| row.get(n));
    let widest = cells
        .map(|(_, cell)| width_of(&cell.text))
        .max()
        .unwrap_or(0);
    let widest = match cell.kind {
        Kind::Key | Kind::Number => widest,
        Kind::Text => widest.min(MIN_TEXT_WIDTH),
    };
    widest.max(width_of(title))
}

fn width_of(text: &str) -> u16 {
    u16::try_from(text.width()).unwrap_or(u16::MAX / 2)
}

fn title(text: &str, style: TextStyle) -> Drawn {
    let cell = Drawn::new(text);
    if style.colours {
        cell.add_attribute(Attribute::Bold)
    } else {
        cell
    }
}

/// An empty table without borders, at most as wide as the terminal.
fn plain_table(style: TextStyle) -> Table {
    let mut table = Table::new();
    table.load_style(NOTHING);
    table.set_truncation_indicator(ELLIPSIS);
    if style.colours {
        table.enforce_styling();
    } else {
        table.force_no_tty();
    }
    match style.columns {
        Some(columns) => {
            table.set_content_arrangement(ContentArrangement::Dynamic);
            table.set_width(columns);
        }
        None => {
            table.set_content_arrangement(ContentArrangement::Disabled);
        }
    }
    table
}

/// Draws names with their values. Names are never cut, long values are wrapped.
pub(super) fn pairs(pairs: &[(String, Cell)], style: TextStyle) -> String {
    let mut table = plain_table(style);
    for (name, value) in pairs {
        table.add_row(vec![title(name, style), value.drawn(style)]);
    }
    if let Some(first) = table.column_mut(0) {
        first.set_constraint(ColumnConstraint::ContentWidth);
    }
    render(table)
}

/// Renders the table, without spaces at the ends of lines.
fn render(mut table: Table) -> String {
    let last = table.column_count().saturating_sub(1);
    for (index, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, if index == last { 0 } else { GAP }));
    }
    let lines = table.lines().map(|line| line.trim_end().to_owned());
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn style(columns: Option<u16>, colours: bool) -> TextStyle {
        TextStyle {
            columns,
            rows: None,
            colours,
        }
    }

    fn sessions(columns: Option<u16>) -> String {
        let row = |session, running: u32, code| {
            vec![
                ("SESSION", Cell::key(session)),
                ("RUNNING", Cell::number(running)),
                ("CODE", Cell::text(code)),
            ]
        };
        let long = "SELECT count(*) FROM large_table WHERE name = 'x'";
        let rows = [
            row("default", 12, "SELECT\n\t1\u{1b}[2J"),
            row("数据", 3, long),
        ];
        grid(&rows, "no sessions", style(columns, false))
    }

    #[test]
    fn piped_output_is_not_truncated() {
        let expected = "\
SESSION  RUNNING  CODE
default       12  SELECT 1 [2J
数据           3  SELECT count(*) FROM large_table WHERE name = 'x'";
        assert_eq!(sessions(None), expected);
    }

    #[test]
    fn a_narrow_terminal_truncates_only_text_columns() {
        let expected = "\
SESSION  RUNNING  CODE
default       12  SELECT 1 [2J
数据           3  SELECT count(*) FROM …";
        assert_eq!(sessions(Some(40)), expected);
    }

    #[test]
    fn a_narrow_terminal_drops_optional_columns() {
        let row = vec![
            ("NODE", Cell::key("1")),
            ("STATE", Cell::text("up")),
            ("ADDRESS", Cell::text("h:1").optional()),
            ("LEASE", Cell::number(7).optional()),
        ];
        let head = |columns| {
            let text = grid(std::slice::from_ref(&row), "", style(columns, false));
            text.lines().next().unwrap().to_owned()
        };
        assert_eq!(head(None), "NODE  STATE  ADDRESS  LEASE");
        assert_eq!(head(Some(27)), "NODE  STATE  ADDRESS  LEASE");
        assert_eq!(head(Some(26)), "NODE  STATE  ADDRESS");
        assert_eq!(head(Some(19)), "NODE  STATE");
        assert_eq!(head(Some(5)), "NODE  STATE", "what must be there is there");
    }

    #[test]
    fn colours_are_printed_only_if_enabled() {
        let rows = [vec![("STATE", Cell::key("down").toned(Tone::Bad))]];
        assert_eq!(grid(&rows, "", style(Some(40), false)), "STATE\ndown");
        let coloured = grid(&rows, "", style(Some(40), true));
        assert!(coloured.contains("\u{1b}["), "{coloured:?}");
        assert!(coloured.contains("down"), "{coloured:?}");
    }

    #[test]
    fn an_empty_grid_prints_its_placeholder_text() {
        assert_eq!(
            grid(&[], "no sessions", style(Some(40), true)),
            "no sessions"
        );
    }

    #[test]
    fn long_values_wrap_beside_their_labels() {
        let facts = vec![
            ("session".to_owned(), Cell::text("default")),
            (
                "error".to_owned(),
                Cell::text("the server went away and did not come back"),
            ),
        ];
        let expected = "\
session  default
error    the server went away
         and did not come back";
        assert_eq!(pairs(&facts, style(Some(30), false)), expected);
    }
}
