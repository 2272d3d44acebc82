//! Writes values as Spark's Thrift Server does, for Thrift clients. Nested values only look like JSON: nothing is escaped.

use std::fmt::{Debug, LowerExp};
use std::io::Write as _;

use arrow_array::cast::AsArray as _;
use arrow_array::types::Int32Type;
use thiserror::Error;

use super::RenderOptions;
use super::calendar::{Unit, write_fraction, write_local_time};
use super::cells::{Cells, TimestampKind};
use super::csv::write_text;
use super::json::span;
use super::spatial::well_known_text;
use super::text::write_float;

/// The time zone of a session is not in this build's database.
#[derive(Debug, Error)]
#[error(
    "the time zone `{0}` is not known; allowed: a name such as Europe/Paris, or an offset such as +01:00"
)]
pub struct UnknownZone(String);

/// Writes a value that is not null. A binary value is written as it is; all others are UTF-8. Timestamps are in the
/// session's time zone.
///
/// # Errors
/// When the time zone of a timestamp is unknown.
pub fn write_hive_text(
    out: &mut Vec<u8>,
    cells: &Cells<'_>,
    row: usize,
) -> Result<(), UnknownZone> {
    match cells {
        Cells::Binary(bytes) => out.extend_from_slice(bytes.value(row)),
        Cells::Float(array) => write_as_java(out, array.value(row)),
        Cells::Double(array) => write_as_java(out, array.value(row)),
        Cells::Timestamp(array, kind) => {
            write_timestamp(out, array.value(row), Unit::Micros, kind)?;
        }
        Cells::TimestampNanos(array, kind) => {
            write_timestamp(out, array.value(row), Unit::Nanos, kind)?;
        }
        Cells::YearMonth(array) => {
            let (sign, months) = split_sign(array.value(row).into());
            let _ = write!(out, "{sign}{}-{}", months / 12, months % 12);
        }
        Cells::DayTime(array) => {
            let (sign, micros) = split_sign(array.value(row));
            let (seconds, nanos) = (micros / 1_000_000, micros % 1_000_000 * 1_000);
            let (days, hours, minutes) =
                (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60);
            let _ = write!(
                out,
                "{sign}{days} {hours:02}:{minutes:02}:{:02}.{nanos:09}",
                seconds % 60
            );
        }
        Cells::Calendar(array) => {
            let value = array.value(row);
            write_calendar(
                out,
                value.months.into(),
                value.days.into(),
                value.nanoseconds / 1_000,
            );
        }
        Cells::Array(list, items) => {
            let items = span(list.value_offsets(), row).map(|at| nested(items, at));
            write_list(out, b"[]", items.collect::<Result<_, _>>()?);
        }
        Cells::Map(map, parts) => {
            let entry = |at| {
                Ok(format!(
                    "{}:{}",
                    nested(&parts.0, at)?,
                    nested(&parts.1, at)?
                ))
            };
            let mut entries = span(map.value_offsets(), row)
                .map(entry)
                .collect::<Result<Vec<_>, _>>()?;
            entries.sort();
            write_list(out, b"{}", entries);
        }
        Cells::Struct(array, fields) => {
            let fields = array.fields().iter().zip(&fields.cells);
            let fields = fields
                .map(|(field, cells)| Ok(format!("\"{}\":{}", field.name(), nested(cells, row)?)));
            write_list(out, b"{}", fields.collect::<Result<_, _>>()?);
        }
        Cells::Spatial(array, bytes) => {
            let systems = array
                .column_by_name("srid")
                .and_then(|it| it.as_primitive_opt::<Int32Type>());
            if let Some(system) = systems.map(|it| it.value(row)).filter(|it| *it != 0) {
                let _ = write!(out, "SRID={system};");
            }
            match well_known_text(bytes.value(row)) {
                Some(text) => out.extend(text),
                None => write_text(out, cells, row, RenderOptions::default()),
            }
        }
        _ => write_text(out, cells, row, RenderOptions::default()),
    }
    Ok(())
}

fn nested(cells: &Cells<'_>, row: usize) -> Result<String, UnknownZone> {
    if cells.is_null(row) {
        return Ok("null".to_owned());
    }
    let mut text = Vec::new();
    write_hive_text(&mut text, cells, row)?;
    let quote = if matches!(cells, Cells::Text(_) | Cells::Spatial(..)) {
        "\""
    } else {
        ""
    };
    Ok(format!("{quote}{}{quote}", String::from_utf8_lossy(&text)))
}

fn write_timestamp(
    out: &mut Vec<u8>,
    value: i64,
    unit: Unit,
    kind: &TimestampKind,
) -> Result<(), UnknownZone> {
    if let TimestampKind::InUnknownZone(name) = kind {
        return Err(UnknownZone(name.clone()));
    }
    write_local_time(out, value, unit, kind.offset_at(value, unit), b' ');
    Ok(())
}

fn write_list(out: &mut Vec<u8>, [open, close]: &[u8; 2], items: Vec<String>) {
    out.push(*open);
    out.extend(items.join(",").bytes());
    out.push(*close);
}

fn split_sign(value: i64) -> (&'static str, u64) {
    (if value < 0 { "-" } else { "" }, value.unsigned_abs())
}

/// Writes a float in Java's format, such as `0.001` or `1.0E7`.
fn write_as_java<F: Into<f64> + Copy + Debug + LowerExp>(out: &mut Vec<u8>, value: F) {
    let size = value.into().abs();
    match format!("{value:e}").split_once('e') {
        Some((digits, exponent)) if size != 0.0 && !(1e-3..1e7).contains(&size) => {
            let point = if digits.contains('.') { "" } else { ".0" };
            let _ = write!(out, "{digits}{point}E{exponent}");
        }
        _ => write_float(out, value, ""),
    }
}

fn write_calendar(out: &mut Vec<u8>, months: i64, days: i64, micros: i64) {
    let minutes = micros / 60_000_000;
    let units = [
        (months / 12, "years"),
        (months % 12, "months"),
        (days, "days"),
        (minutes / 60, "hours"),
        (minutes % 60, "minutes"),
    ];
    let begin = out.len();
    for (count, unit) in units.into_iter().filter(|it| it.0 != 0) {
        let _ = write!(out, "{count} {unit} ");
    }
    let (sign, rest) = split_sign(micros % 60_000_000);
    if rest == 0 && out.len() > begin {
        out.pop();
        return;
    }
    let _ = write!(out, "{sign}{}", rest / 1_000_000);
    write_fraction(out, (rest % 1_000_000).cast_signed(), 6);
    out.extend_from_slice(b" seconds");
}
