//! Writes values as CSV (RFC 4180). The csv crate cannot be used, because it does not distinguish null (an empty
//! field) from an empty string (`""`).
//!
//! **Invariant:** a field has quotes if and only if it is an empty string, or contains a comma, a quote or a line
//! break. So a null in a result with one column is an empty line.

use super::cells::Cells;
use super::json::{write_plain, write_value};
use super::{Column, RenderOptions};

/// Writes the header line.
pub(crate) fn write_header(out: &mut Vec<u8>, columns: &[Column]) {
    for (at, column) in columns.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        write_field(out, column.name.as_bytes());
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
        write_text(field, cells, row, RenderOptions::default());
        write_field(out, field);
    }
    out.extend_from_slice(b"\r\n");
}

/// Writes a value as text, without quotes. Nested values are JSON.
pub(crate) fn write_text(out: &mut Vec<u8>, cells: &Cells<'_>, row: usize, options: RenderOptions) {
    match cells {
        Cells::Array(..) | Cells::Map(..) | Cells::Struct(..) | Cells::Variant(..) => {
            write_value(out, cells, row, options);
        }
        Cells::Text(bytes) => {
            let text = String::from_utf8_lossy(bytes.value(row));
            out.extend_from_slice(text.as_bytes());
        }
        plain => write_plain(out, plain, row, options),
    }
}

pub(super) fn write_field(out: &mut Vec<u8>, field: &[u8]) {
    let special = |byte: &u8| matches!(byte, b',' | b'"' | b'\r' | b'\n');
    if !field.is_empty() && !field.iter().any(special) {
        out.extend_from_slice(field);
        return;
    }
    out.push(b'"');
    for byte in field {
        if *byte == b'"' {
            out.push(b'"');
        }
        out.push(*byte);
    }
    out.push(b'"');
}
