//! Writes values as Spark's Thrift Server does, for Thrift clients. Nested values only look like JSON: nothing is escaped.

use std::fmt::{Debug, LowerExp};
use std::io::Write as _;

use arrow_array::cast::AsArray as _;
use arrow_array::types::Int32Type;
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};
use thiserror::Error;

use super::calendar::{write_date, write_fraction, write_time};
use super::cells::Cells;
use super::csv::write_text;
use super::json::span;
use super::spatial::well_known_text;
use super::text::write_float;

/// Spark accepts Java's abbreviations of time zones.
const SHORT_ZONES: &str = "ACT=Australia/Darwin AET=Australia/Sydney AGT=America/Argentina/Buenos_Aires ART=Africa/Cairo \
    AST=America/Anchorage BET=America/Sao_Paulo BST=Asia/Dhaka CAT=Africa/Harare CNT=America/St_Johns CST=America/Chicago \
    CTT=Asia/Shanghai EAT=Africa/Addis_Ababa ECT=Europe/Paris IET=America/Indiana/Indianapolis IST=Asia/Kolkata JST=Asia/Tokyo \
    MIT=Pacific/Apia NET=Asia/Yerevan NST=Pacific/Auckland PLT=Asia/Karachi PNT=America/Phoenix PRT=America/Puerto_Rico \
    PST=America/Los_Angeles SST=Pacific/Guadalcanal VST=Asia/Ho_Chi_Minh Z=UTC UT=UTC";

/// The time zone of a session is not in this build's database.
#[derive(Debug, Error)]
#[error(
    "the time zone `{0}` is not known; allowed: a name such as Europe/Paris, or an offset such as +01:00"
)]
pub struct UnknownZone(String);

/// Writes values. Timestamps are in the session's time zone, which comes with their Arrow type.
#[derive(Debug, Default)]
pub struct HiveText {
    last_zone: Option<(String, TimeZone)>,
}

impl HiveText {
    /// Writes a value that is not null. A binary value is written as it is; all others are UTF-8.
    ///
    /// # Errors
    /// When the time zone of a timestamp is unknown.
    pub fn write(
        &mut self,
        out: &mut Vec<u8>,
        cells: &Cells<'_>,
        row: usize,
    ) -> Result<(), UnknownZone> {
        match cells {
            Cells::Binary(bytes) => out.extend_from_slice(bytes.value(row)),
            Cells::Float(array) => write_as_java(out, array.value(row)),
            Cells::Double(array) => write_as_java(out, array.value(row)),
            Cells::Timestamp(array, _) => {
                self.write_timestamp(out, array.value(row), 1_000_000, array.timezone())?
            }
            Cells::TimestampNanos(array, _) => {
                self.write_timestamp(out, array.value(row), 1_000_000_000, array.timezone())?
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
                let items = span(list.value_offsets(), row).map(|at| self.nested(items, at));
                write_list(out, b"[]", items.collect::<Result<_, _>>()?);
            }
            Cells::Map(map, parts) => {
                let entry = |at| {
                    Ok(format!(
                        "{}:{}",
                        self.nested(&parts.0, at)?,
                        self.nested(&parts.1, at)?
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
                let fields = fields.map(|(field, cells)| {
                    Ok(format!("\"{}\":{}", field.name(), self.nested(cells, row)?))
                });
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
                    None => write_text(out, cells, row),
                }
            }
            _ => write_text(out, cells, row),
        }
        Ok(())
    }

    fn nested(&mut self, cells: &Cells<'_>, row: usize) -> Result<String, UnknownZone> {
        if cells.is_null(row) {
            return Ok("null".to_owned());
        }
        let mut text = Vec::new();
        self.write(&mut text, cells, row)?;
        let quote = if matches!(cells, Cells::Text(_) | Cells::Spatial(..)) {
            "\""
        } else {
            ""
        };
        Ok(format!("{quote}{}{quote}", String::from_utf8_lossy(&text)))
    }

    fn write_timestamp(
        &mut self,
        out: &mut Vec<u8>,
        value: i64,
        per_second: i64,
        zone: Option<&str>,
    ) -> Result<(), UnknownZone> {
        let mut seconds = value.div_euclid(per_second);
        if let Some(name) = zone {
            let (_, zone) = match &mut self.last_zone {
                Some(last) if last.0 == name => &*last,
                last => last.insert((
                    name.to_owned(),
                    parse_zone(name).ok_or_else(|| UnknownZone(name.to_owned()))?,
                )),
            };
            // Spark has more years than the database of zones.
            let nearest = if seconds < 0 {
                Timestamp::MIN
            } else {
                Timestamp::MAX
            };
            seconds += i64::from(
                zone.to_offset(Timestamp::from_second(seconds).unwrap_or(nearest))
                    .seconds(),
            );
        }
        write_date(out, seconds.div_euclid(86_400));
        out.push(b' ');
        let nanos = value.rem_euclid(per_second) * (1_000_000_000 / per_second);
        write_time(out, seconds.rem_euclid(86_400) * 1_000_000_000 + nanos);
        Ok(())
    }
}

/// Parses the forms of Java's `ZoneId`.
fn parse_zone(name: &str) -> Option<TimeZone> {
    let offset = ["UTC", "UT", "GMT"]
        .iter()
        .find_map(|it| name.strip_prefix(it))
        .unwrap_or(name);
    let Some(digits) = offset.strip_prefix(['+', '-']) else {
        let long = SHORT_ZONES
            .split(' ')
            .find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
        return TimeZone::get(long.unwrap_or(name)).ok();
    };
    let mut seconds = 0;
    for (part, unit) in digits
        .split(':')
        .flat_map(|it| it.as_bytes().chunks(2))
        .zip([3_600, 60, 1])
    {
        seconds += unit * str::from_utf8(part).ok()?.parse::<i32>().ok()?;
    }
    let offset = Offset::from_seconds(if offset.starts_with('-') {
        -seconds
    } else {
        seconds
    });
    Some(offset.ok()?.to_time_zone())
}

fn write_list(out: &mut Vec<u8>, [open, close]: &[u8; 2], items: Vec<String>) {
    out.push(*open);
    out.extend(items.join(",").bytes());
    out.push(*close);
}

fn split_sign(value: i64) -> (&'static str, u64) {
    (if value < 0 { "-" } else { "" }, value.unsigned_abs())
}

/// Java writes `0.001` and `1.0E7`.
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
