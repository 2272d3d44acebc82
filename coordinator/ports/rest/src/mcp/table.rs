//! Rows as CSV that fits a model's context.
//!
//! **Invariant:** the text names each cut: of the result, of the page, of the columns, and of a cell.

use std::borrow::Cow;

use libra_service::ResultSummary;
use serde_json::value::RawValue;

/// An answer has at most 32 KiB, of which 1 KiB is left for the lines before the CSV.
const MAX_CSV_BYTES: usize = 31 << 10;
const MAX_CELL_CHARS: usize = 500;
/// A cell of this length still fits into an answer if each character takes four bytes.
const MAX_COMMAND_CELL_CHARS: usize = 7_000;
const NULL: &str = "NULL";

/// The kind of statement that a result comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Query,
    /// A command such as `DESCRIBE`. Its cells may be longer, because a model cannot apply `substr` to them.
    Command,
}

impl Source {
    fn max_cell_chars(self) -> usize {
        match self {
            Self::Query => MAX_CELL_CHARS,
            Self::Command => MAX_COMMAND_CELL_CHARS,
        }
    }

    fn way_to_whole_cells(self) -> &'static str {
        match self {
            Self::Query => "substr gives the rest",
            Self::Command => "SHOW CREATE TABLE gives a whole definition",
        }
    }
}

/// The only value of a command's result, such as a plan. It is never cut, and its pages count characters.
#[derive(Debug)]
pub(super) struct LongText(String);

impl LongText {
    /// `None` unless the JSON array `rows` has exactly one cell, with a long text.
    pub(super) fn of(rows: &str) -> Option<Self> {
        let [[text]]: [[String; 1]; 1] = serde_json::from_str(rows).ok()?;
        (text.chars().count() > MAX_CELL_CHARS).then_some(Self(text))
    }

    pub(super) fn chars(&self) -> u64 {
        self.0.chars().count() as u64
    }

    /// One line about the page, then the text after its first `offset` characters.
    pub(super) fn page(&self, offset: u64) -> String {
        let rest = || {
            self.0
                .chars()
                .skip(usize::try_from(offset).unwrap_or(usize::MAX))
        };
        let count = count_fitting(rest().map(char::len_utf8));
        let (end, total) = (offset + count as u64, self.chars());
        let more = if end < total {
            format!(" For more, call result with offset {end}.")
        } else {
            String::new()
        };
        let text: String = rest().take(count).collect();
        format!(
            "one text, characters {} to {end} of {total}.{more}\n{text}",
            end.min(offset + 1)
        )
    }
}

/// A page of a result. All its texts are fields of CSV.
#[derive(Debug)]
pub(super) struct Table {
    header: Vec<Field>,
    rows: Vec<Vec<Field>>,
    /// Number of rows that Libra has of the whole result.
    kept_rows: u64,
    is_truncated: bool,
    source: Source,
}

impl Table {
    /// `rows` is a JSON array of arrays. Numbers keep all their digits, and nested values stay JSON.
    pub(super) fn new(
        summary: &ResultSummary,
        rows: &str,
        source: Source,
    ) -> serde_json::Result<Self> {
        let field = |value| Field::of_json(value, source.max_cell_chars());
        let rows: Vec<Vec<&RawValue>> = serde_json::from_str(rows)?;
        Ok(Self {
            header: summary
                .schema
                .iter()
                .map(|it| Field::new(&format!("{} {}", it.name, it.kind), source.max_cell_chars()))
                .collect(),
            rows: rows
                .into_iter()
                .map(|row| row.into_iter().map(field).collect())
                .collect(),
            kept_rows: summary.row_count,
            is_truncated: summary.truncated,
            source,
        })
    }

    /// One line about the rows and the cuts, then the columns with their types, then the rows. `offset` is the index of the
    /// first row in the result.
    pub(super) fn into_text(mut self, offset: u64) -> String {
        let (all_columns, all_rows) = (self.header.len(), self.rows.len());
        self.shrink_to_fit();
        let (kept, end) = (self.kept_rows, offset + self.rows.len() as u64);
        let lines = || [&self.header].into_iter().chain(&self.rows);
        let total = if self.is_truncated {
            format!("more than {kept}")
        } else {
            kept.to_string()
        };
        let notes = [
            (self.rows.is_empty(), format!("0 rows of {total}.")),
            (
                !self.rows.is_empty(),
                format!("rows {} to {end} of {total}.", offset + 1),
            ),
            (
                end < kept,
                format!("For more, call result with offset {end}."),
            ),
            (
                self.is_truncated,
                format!("The result was cut after {kept} rows: filter or aggregate in SQL."),
            ),
            (
                self.rows.len() < all_rows,
                "This page was cut at 32 KiB.".to_owned(),
            ),
            (
                self.header.len() < all_columns,
                format!(
                    "Rows were cut after {} of {all_columns} columns: select fewer.",
                    self.header.len()
                ),
            ),
            (
                lines().flatten().any(|it| it.is_cut),
                format!(
                    "Marked cells were cut at {} characters: {}.",
                    self.source.max_cell_chars(),
                    self.source.way_to_whole_cells()
                ),
            ),
        ];
        let notes: Vec<String> = notes
            .into_iter()
            .filter_map(|(holds, note)| holds.then_some(note))
            .collect();
        let lines: Vec<String> = lines()
            .map(|line| {
                line.iter()
                    .map(|it| it.text.as_str())
                    .collect::<Vec<_>>()
                    .join(",")
            })
            .collect();
        format!("{}\n{}", notes.join(" "), lines.join("\n"))
    }

    /// Drops columns until one row fits, so that paging always makes progress. Then drops rows.
    fn shrink_to_fit(&mut self) {
        let first = |column: usize| {
            self.rows
                .first()
                .and_then(|it| it.get(column))
                .map_or(0, Field::bytes)
        };
        let columns = count_fitting(
            self.header
                .iter()
                .enumerate()
                .map(|(column, it)| it.bytes() + first(column)),
        );
        self.header.truncate(columns);
        self.rows.iter_mut().for_each(|it| it.truncate(columns));
        let lines = count_fitting(
            [&self.header]
                .into_iter()
                .chain(&self.rows)
                .map(|it| it.iter().map(Field::bytes).sum()),
        );
        self.rows.truncate(lines.saturating_sub(1));
    }
}

/// How many of the first items fit into an answer, by their sizes in bytes.
fn count_fitting(sizes: impl Iterator<Item = usize>) -> usize {
    let rooms = sizes.scan(MAX_CSV_BYTES, |room, size| {
        *room = room.checked_sub(size)?;
        Some(())
    });
    rooms.count()
}

#[derive(Debug)]
struct Field {
    text: String,
    is_cut: bool,
}

impl Field {
    /// Quotes a value as in RFC 4180, and also if it could be mistaken for null.
    fn new(value: &str, max_chars: usize) -> Self {
        let text = cut(value, max_chars);
        let needs_quotes = text.is_empty() || text == NULL || text.contains([',', '"', '\n', '\r']);
        Self {
            is_cut: text != value,
            text: if needs_quotes {
                format!("\"{}\"", text.replace('"', "\"\""))
            } else {
                text.into_owned()
            },
        }
    }

    fn of_json(value: &RawValue, max_chars: usize) -> Self {
        match serde_json::from_str::<Option<String>>(value.get()) {
            Ok(None) => Self {
                text: NULL.to_owned(),
                is_cut: false,
            },
            Ok(Some(text)) => Self::new(&text, max_chars),
            Err(_) => Self::new(value.get(), max_chars),
        }
    }

    /// With the separator.
    fn bytes(&self) -> usize {
        self.text.len() + 1
    }
}

/// The start of a text, and how much is missing.
pub(super) fn cut(text: &str, max_chars: usize) -> Cow<'_, str> {
    let Some((at, _)) = text.char_indices().nth(max_chars) else {
        return text.into();
    };
    let (start, rest) = text.split_at(at);
    format!("{start}[cut: {} more characters]", rest.chars().count()).into()
}

#[cfg(test)]
mod tests {
    use libra_storage::Column;
    use serde_json::json;

    use super::*;

    fn text_of(columns: usize, row_count: u64, rows: &str) -> String {
        let column = Column {
            name: "c".to_owned(),
            kind: "t".to_owned(),
            nullable: true,
        };
        let summary = ResultSummary {
            schema: vec![column; columns],
            row_count,
            truncated: false,
        };
        Table::new(&summary, rows, Source::Query)
            .unwrap()
            .into_text(0)
    }

    #[test]
    fn table_cells_are_rendered_without_losing_information() {
        let text = text_of(
            3,
            2,
            r#"[[null,"NULL",""],[9007199254740993,"a\"b",[1,2]]]"#,
        );
        assert_eq!(
            text,
            "rows 1 to 2 of 2.\nc t,c t,c t\nNULL,\"NULL\",\"\"\n9007199254740993,\"a\"\"b\",\"[1,2]\""
        );
    }

    #[test]
    fn a_long_text_is_paged_within_the_size_limit_without_loss() {
        let whole = "a, \"語\"\n".repeat(9_000);
        let text = LongText::of(&json!([[whole]]).to_string()).unwrap();
        let (mut read, mut offset) = (String::new(), Some(0));
        while let Some(page) = offset.map(|it| text.page(it)) {
            let (first_line, part) = page.split_once('\n').unwrap();
            assert!(page.len() <= 32 << 10);
            read.push_str(part);
            offset = first_line
                .split_once("offset ")
                .map(|it| it.1.trim_end_matches('.').parse().unwrap());
        }
        assert_eq!(read, whole);
    }

    #[test]
    fn an_oversized_table_is_truncated_with_a_notice() {
        for (columns, rows, chars) in [
            (1, 100, 10),
            (1, 100, 500),
            (1, 1, 501),
            (200, 3, 900),
            (20_000, 2, 1),
        ] {
            let cells = json!(vec![vec!["語".repeat(chars); columns]; rows]);
            let text = text_of(columns, rows as u64, &cells.to_string());
            let lines: Vec<&str> = text.lines().collect();
            let shown = lines.len() - 2;
            assert!(text.len() < 32_500 && shown > 0);
            assert_eq!(
                lines[0].contains(&format!("offset {shown}. This page was cut")),
                shown < rows
            );
            assert_eq!(
                lines[0].contains("columns"),
                lines[2].split(',').count() < columns
            );
            assert_eq!(lines[0].contains("Marked cells"), chars > 500);
        }
    }
}
