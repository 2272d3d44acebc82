//! Writes the CSV that people open in a spreadsheet. It has the session's time zone, and no text in it is evaluated.

use super::cells::Cells;
use super::csv::{write_field, write_text};
use super::{Column, RenderOptions};

/// Writes the header line.
pub(crate) fn write_header(out: &mut Vec<u8>, columns: &[Column]) {
    for (at, column) in columns.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        write_field(out, &guarded(column.name.as_bytes()));
    }
    out.extend_from_slice(b"\r\n");
}

/// Writes a row. `field` is only a buffer, which callers reuse for the next row.
pub(crate) fn write_row(out: &mut Vec<u8>, columns: &[Cells<'_>], row: usize, field: &mut Vec<u8>) {
    for (at, cells) in columns.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        if cells.is_null(row) {
            continue;
        }
        field.clear();
        write_text(field, cells, row, RenderOptions::FOR_PEOPLE);
        if is_number(cells, field) {
            out.extend_from_slice(field);
        } else {
            write_field(out, &guarded(field));
        }
    }
    out.extend_from_slice(b"\r\n");
}

/// `-Infinity` is no number for a spreadsheet.
fn is_number(cells: &Cells<'_>, text: &[u8]) -> bool {
    let is_numeric = matches!(
        cells,
        Cells::Byte(_)
            | Cells::Short(_)
            | Cells::Int(_)
            | Cells::Long(_)
            | Cells::Decimal(..)
            | Cells::Float(_)
            | Cells::Double(_)
    );
    is_numeric && text.last().is_some_and(u8::is_ascii_digit)
}

/// Puts an apostrophe before each place where a formula could begin. In many countries, a spreadsheet splits the line at
/// semicolons, and then ignores the quotes of all fields but the first.
fn guarded(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + 1);
    for part in text.split_inclusive(|byte| matches!(byte, b';' | b'\t' | b'\r' | b'\n')) {
        let first = part.iter().find(|byte| !matches!(byte, b' ' | b'"'));
        if matches!(first, Some(b'=' | b'+' | b'-' | b'@')) {
            out.push(b'\'');
        }
        out.extend_from_slice(part);
    }
    out
}

#[cfg(test)]
mod tests {
    use arrow_array::{Array, Float64Array, StringArray, TimestampMicrosecondArray};
    use arrow_schema::Field;
    use libra_proto::spark::DataType;

    use super::*;

    fn lines(values: &dyn Array) -> Vec<String> {
        let field = Field::new("c", values.data_type().clone(), true);
        let cells = [Cells::new(&DataType::default(), &field, values)];
        let line = |row| {
            let mut out = Vec::new();
            write_row(&mut out, &cells, row, &mut Vec::new());
            String::from_utf8(out).unwrap().trim_end().to_owned()
        };
        (0..values.len()).map(line).collect()
    }

    #[test]
    fn no_text_becomes_a_formula_and_numbers_stay() {
        let texts = StringArray::from(vec!["=1+2", " @a", "-5", "a;+1", "\t=1", "a-b=c", ""]);
        assert_eq!(
            lines(&texts),
            ["'=1+2", "' @a", "'-5", "a;'+1", "\t'=1", "a-b=c", "\"\""]
        );
        let numbers = Float64Array::from(vec![-1.5, f64::NEG_INFINITY]);
        assert_eq!(lines(&numbers), ["-1.5", "'-Infinity"]);
    }

    #[test]
    fn a_timestamp_has_the_session_time_zone() {
        let midnight = TimestampMicrosecondArray::from(vec![1_790_805_600_000_000]);
        assert_eq!(
            lines(&midnight.with_timezone("Europe/Berlin")),
            ["2026-10-01T00:00:00+02:00"]
        );
    }
}
