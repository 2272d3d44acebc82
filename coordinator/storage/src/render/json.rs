//! Writes values as JSON. The rules are in `deploy/docs/clients.md`, "Values in JSON".
//!
//! **Invariant:** each type has one format, whether the value is a whole cell or a part of a nested value.

use std::io::Write;

use super::RenderOptions;
use super::calendar::{self, Unit};
use super::cells::{Cells, Fields, TimestampKind};
use super::decimal::write_decimal;
use super::interval;
use super::text::{write_base64, write_float, write_string};
use super::variant::write_variant;

/// Writes a row as an array of its values.
pub(crate) fn write_row(
    out: &mut Vec<u8>,
    columns: &[Cells<'_>],
    row: usize,
    options: RenderOptions,
) {
    write_list(out, b"[]", columns.iter(), |out, cells| {
        write_value(out, cells, row, options);
    });
}

/// Writes the value of one column in this row.
pub(super) fn write_value(
    out: &mut Vec<u8>,
    cells: &Cells<'_>,
    row: usize,
    options: RenderOptions,
) {
    if cells.is_null(row) {
        out.extend_from_slice(b"null");
        return;
    }
    let quote = needs_quotes(cells, options);
    if quote {
        out.push(b'"');
    }
    match cells {
        Cells::Text(bytes) => write_string(out, bytes.value(row)),
        Cells::Float(array) => write_float(out, array.value(row), "\""),
        Cells::Double(array) => write_float(out, array.value(row), "\""),
        Cells::Array(list, items) => {
            let rows = span(list.value_offsets(), row);
            write_list(out, b"[]", rows, |out, row| {
                write_value(out, items, row, options);
            });
        }
        Cells::Map(map, entries) => {
            let rows = span(map.value_offsets(), row);
            write_list(out, b"[]", rows, |out, row| {
                out.push(b'[');
                write_value(out, &entries.0, row, options);
                out.push(b',');
                write_value(out, &entries.1, row, options);
                out.push(b']');
            });
        }
        Cells::Struct(_, fields) => write_struct(out, fields, row, options),
        Cells::Variant(_, parts) => {
            let begin = out.len();
            if write_variant(out, parts.0.value(row), parts.1.value(row)).is_err() {
                out.truncate(begin);
                out.extend_from_slice(b"null");
            }
        }
        plain => write_plain(out, plain, row, options),
    }
    if quote {
        out.push(b'"');
    }
}

/// Whether to add quotes around the plain text of a value.
fn needs_quotes(cells: &Cells<'_>, options: RenderOptions) -> bool {
    match cells {
        Cells::Long(_) => options.bigint_as_string,
        Cells::Decimal(..) => !options.decimal_as_number,
        Cells::Binary(_)
        | Cells::Spatial(..)
        | Cells::Date(_)
        | Cells::Timestamp(..)
        | Cells::TimestampNanos(..)
        | Cells::Time(_)
        | Cells::YearMonth(_)
        | Cells::DayTime(_)
        | Cells::Calendar(_) => true,
        Cells::Void
        | Cells::Boolean(_)
        | Cells::Byte(_)
        | Cells::Short(_)
        | Cells::Int(_)
        | Cells::Float(_)
        | Cells::Double(_)
        | Cells::Text(_)
        | Cells::Array(..)
        | Cells::Map(..)
        | Cells::Struct(..)
        | Cells::Variant(..) => false,
    }
}

/// Writes a value as plain text, without quotes. JSON and CSV use the same text. Writes nothing for nested values.
pub(super) fn write_plain(
    out: &mut Vec<u8>,
    cells: &Cells<'_>,
    row: usize,
    options: RenderOptions,
) {
    match cells {
        Cells::Boolean(array) => write_display(out, array.value(row)),
        Cells::Byte(array) => write_display(out, array.value(row)),
        Cells::Short(array) => write_display(out, array.value(row)),
        Cells::Int(array) => write_display(out, array.value(row)),
        Cells::Long(array) => write_display(out, array.value(row)),
        Cells::Float(array) => write_float(out, array.value(row), ""),
        Cells::Double(array) => write_float(out, array.value(row), ""),
        Cells::Decimal(array, scale) => write_decimal(out, array.value(row), *scale),
        Cells::Binary(bytes) | Cells::Spatial(_, bytes) => write_base64(out, bytes.value(row)),
        Cells::Date(array) => calendar::write_date(out, array.value(row).into()),
        Cells::Timestamp(array, kind) => {
            write_timestamp(out, array.value(row), Unit::Micros, kind, options);
        }
        Cells::TimestampNanos(array, kind) => {
            write_timestamp(out, array.value(row), Unit::Nanos, kind, options);
        }
        Cells::Time(array) => calendar::write_time(out, array.value(row)),
        Cells::YearMonth(array) => interval::write_months(out, array.value(row)),
        Cells::DayTime(array) => interval::write_micros(out, array.value(row)),
        Cells::Calendar(array) => {
            let value = array.value(row);
            interval::write_calendar(out, value.months, value.days, value.nanoseconds);
        }
        Cells::Text(bytes) => out.extend_from_slice(bytes.value(row)),
        Cells::Void
        | Cells::Array(..)
        | Cells::Map(..)
        | Cells::Struct(..)
        | Cells::Variant(..) => {}
    }
}

fn write_timestamp(
    out: &mut Vec<u8>,
    value: i64,
    unit: Unit,
    kind: &TimestampKind,
    options: RenderOptions,
) {
    let offset = match kind {
        TimestampKind::Local => None,
        _ if options.in_session_zone => Some(kind.offset_at(value, unit)),
        _ => Some(0),
    };
    calendar::write_timestamp(out, value, unit, offset);
}

fn write_display(out: &mut Vec<u8>, value: impl std::fmt::Display) {
    let _ = write!(out, "{value}");
}

/// Writes a struct as an object. If a field name occurs twice, writes an array of the values instead.
fn write_struct(out: &mut Vec<u8>, fields: &Fields<'_>, row: usize, options: RenderOptions) {
    let Some(names) = &fields.names else {
        return write_row(out, &fields.cells, row, options);
    };
    let fields = names.iter().zip(&fields.cells);
    write_list(out, b"{}", fields, |out, (name, cells)| {
        out.extend_from_slice(name);
        out.push(b':');
        write_value(out, cells, row, options);
    });
}

/// The range of the items that belong to the list in this row.
pub(super) fn span(offsets: &[i32], row: usize) -> std::ops::Range<usize> {
    let at = |row: usize| {
        let offset = offsets.get(row).copied().unwrap_or_default();
        usize::try_from(offset).unwrap_or_default()
    };
    at(row)..at(row + 1)
}

/// Writes the items with commas between them, in these brackets.
fn write_list<T>(
    out: &mut Vec<u8>,
    [open, close]: &[u8; 2],
    items: impl Iterator<Item = T>,
    mut write: impl FnMut(&mut Vec<u8>, T),
) {
    out.push(*open);
    for (at, item) in items.enumerate() {
        if at > 0 {
            out.push(b',');
        }
        write(out, item);
    }
    out.push(*close);
}
