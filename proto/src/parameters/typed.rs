//! Converts values with an explicit type to Spark's literals. Such a value is a text, in the same form as in results.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Timelike as _};

use crate::spark::expression::literal::{CalendarInterval, Decimal, LiteralType, Time};

/// Number of decimal places of the seconds in Spark's type TIME, if no precision is given.
const TIME_PRECISION: i32 = 6;
const DAY_MICROS: i64 = 86_400_000_000;

/// Why a typed value was refused.
#[derive(Debug)]
pub(super) enum Refusal {
    /// Spark has no type with this name.
    Type,
    /// The value is not valid for its type. The string describes the allowed values.
    Value(String),
}

/// Converts the value `text` to a literal. `name` is the name of the value's type, which must be in upper case.
pub(super) fn literal(name: &str, text: &str) -> Result<LiteralType, Refusal> {
    let refused = |allowed: &str| Refusal::Value(allowed.to_owned());
    let whole = |min: i64, max: i64| {
        let number = text.parse().ok();
        let number = number.filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| Refusal::Value(format!("a whole number from {min} to {max}")))
    };
    let small = |min: i32, max: i32| {
        let number = whole(min.into(), max.into())?;
        i32::try_from(number).map_err(|_| refused("a smaller number"))
    };
    let (word, arguments) = name.split_at(name.find(['(', ' ']).unwrap_or(name.len()));
    if !arguments.is_empty() && !matches!(word, "DECIMAL" | "NUMERIC" | "TIME" | "INTERVAL") {
        return Err(Refusal::Type);
    }
    Ok(match word {
        "BOOLEAN" => LiteralType::Boolean(text.parse().map_err(|_| refused("true or false"))?),
        "TINYINT" | "BYTE" => LiteralType::Byte(small(i8::MIN.into(), i8::MAX.into())?),
        "SMALLINT" | "SHORT" => LiteralType::Short(small(i16::MIN.into(), i16::MAX.into())?),
        "INT" | "INTEGER" => LiteralType::Integer(small(i32::MIN, i32::MAX)?),
        "BIGINT" | "LONG" => LiteralType::Long(whole(i64::MIN, i64::MAX)?),
        "FLOAT" | "REAL" => LiteralType::Float(text.parse().map_err(|_| refused("a number"))?),
        "DOUBLE" => LiteralType::Double(text.parse().map_err(|_| refused("a number"))?),
        "DECIMAL" | "NUMERIC" => decimal(arguments, text)?,
        "STRING" => LiteralType::String(text.to_owned()),
        "BINARY" => {
            let bytes = STANDARD.decode(text);
            LiteralType::Binary(bytes.map_err(|_| refused("bytes in base64"))?)
        }
        "DATE" => {
            let date: Option<NaiveDate> = text.parse().ok();
            let date = date.ok_or_else(|| refused("a date such as 2026-01-01"))?;
            let days = date.signed_duration_since(NaiveDate::default()).num_days();
            LiteralType::Date(i32::try_from(days).map_err(|_| refused("a nearer date"))?)
        }
        "TIME" => time(arguments, text)?,
        "TIMESTAMP" | "TIMESTAMP_LTZ" => {
            let time = instant(text).ok_or_else(|| {
                refused("a time with its offset from UTC, such as 2026-01-01T10:00:00Z")
            })?;
            LiteralType::Timestamp(time.timestamp_micros())
        }
        "TIMESTAMP_NTZ" => {
            let time: Option<NaiveDateTime> = text.trim().replacen(' ', "T", 1).parse().ok();
            let time = time
                .ok_or_else(|| refused("a time without time zone, such as 2026-01-01T10:00:00"))?;
            LiteralType::TimestampNtz(time.and_utc().timestamp_micros())
        }
        "INTERVAL" => interval(arguments.trim(), text)?,
        _ => return Err(Refusal::Type),
    })
}

/// Parses a time with its offset from UTC. Ignores the time zone name that Java appends in brackets.
fn instant(text: &str) -> Option<DateTime<chrono::FixedOffset>> {
    let text = text.trim();
    let text = text.split_once('[').map_or(text, |(time, _)| time);
    let utc = text.strip_suffix("UTC").map(|time| format!("{time}Z"));
    utc.as_deref().unwrap_or(text).parse().ok()
}

/// The numbers in a list such as `(10, 2)`. An empty text has no numbers. `None` if the text has another form.
fn numbers(arguments: &str) -> Option<Vec<i32>> {
    if arguments.is_empty() {
        return Some(Vec::new());
    }
    let inner = arguments.trim().strip_prefix('(')?.strip_suffix(')')?;
    let numbers = inner.split(',').map(|number| number.trim().parse().ok());
    numbers.collect()
}

fn decimal(arguments: &str, text: &str) -> Result<LiteralType, Refusal> {
    let (precision, scale) = match numbers(arguments).as_deref() {
        Some([]) => (10, 0),
        Some([precision]) => (*precision, 0),
        Some([precision, scale]) => (*precision, *scale),
        _ => return Err(Refusal::Type),
    };
    if !(1..=38).contains(&precision) || !(0..=precision).contains(&scale) {
        return Err(Refusal::Type);
    }
    let digits = text.trim_start_matches('-');
    let is_number = !digits.is_empty()
        && digits.split('.').count() <= 2
        && digits.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    if !is_number {
        return Err(Refusal::Value(
            "a decimal number such as \"12.50\"".to_owned(),
        ));
    }
    Ok(LiteralType::Decimal(Decimal {
        value: text.to_owned(),
        precision: Some(precision),
        scale: Some(scale),
    }))
}

fn time(arguments: &str, text: &str) -> Result<LiteralType, Refusal> {
    let precision = match numbers(arguments).as_deref() {
        Some([]) => TIME_PRECISION,
        Some([precision]) if (0..=TIME_PRECISION).contains(precision) => *precision,
        _ => return Err(Refusal::Type),
    };
    let time: Option<NaiveTime> = text.parse().ok();
    let time = time.ok_or_else(|| Refusal::Value("a time of day such as 10:00:00".to_owned()))?;
    let seconds = i64::from(time.num_seconds_from_midnight());
    Ok(LiteralType::Time(Time {
        nano: seconds * 1_000_000_000 + i64::from(time.nanosecond()),
        precision: Some(precision),
    }))
}

/// Converts an ISO 8601 duration to an interval. `fields` says which kind of interval: `DAY TO SECOND`,
/// `YEAR TO MONTH`, or empty for a calendar interval.
fn interval(fields: &str, text: &str) -> Result<LiteralType, Refusal> {
    let counts_months = fields.starts_with("YEAR") || fields.starts_with("MONTH");
    let example = if counts_months { "P1Y2M" } else { "P1DT2H" };
    let refused = || Refusal::Value(format!("an ISO 8601 duration such as {example}"));
    let parts = Parts::read(text).ok_or_else(refused)?;
    let months = i32::try_from(parts.months).map_err(|_| refused())?;
    let literal = if fields.is_empty() {
        let days = i32::try_from(parts.days).map_err(|_| refused())?;
        let microseconds = parts.micros;
        LiteralType::CalendarInterval(CalendarInterval {
            months,
            days,
            microseconds,
        })
    } else if counts_months && parts.days == 0 && parts.micros == 0 {
        LiteralType::YearMonthInterval(months)
    } else if !counts_months && months == 0 {
        let days = parts.days.checked_mul(DAY_MICROS);
        let micros = days.and_then(|days| days.checked_add(parts.micros));
        LiteralType::DayTimeInterval(micros.ok_or_else(refused)?)
    } else {
        return Err(refused());
    };
    Ok(literal)
}

/// The parts of an ISO 8601 duration, each of which may have a sign of its own.
#[derive(Default)]
struct Parts {
    months: i64,
    days: i64,
    micros: i64,
}

impl Parts {
    fn read(text: &str) -> Option<Self> {
        let duration = text.trim().strip_prefix('P')?;
        let (date, time) = duration.split_once('T').unwrap_or((duration, ""));
        let mut parts = Self::default();
        for (number, unit) in fields(date)? {
            let number: i64 = number.parse().ok()?;
            let (sum, factor) = match unit {
                'Y' => (&mut parts.months, 12),
                'M' => (&mut parts.months, 1),
                'W' => (&mut parts.days, 7),
                'D' => (&mut parts.days, 1),
                _ => return None,
            };
            *sum = sum.checked_add(number.checked_mul(factor)?)?;
        }
        for (number, unit) in fields(time)? {
            let seconds = match unit {
                'H' => 3_600,
                'M' => 60,
                'S' => 1,
                _ => return None,
            };
            let micros = micros(number)?.checked_mul(seconds)?;
            parts.micros = parts.micros.checked_add(micros)?;
        }
        (!date.is_empty() || !time.is_empty()).then_some(parts)
    }
}

/// Splits a text such as `1Y2M` into numbers, each with the letter after it. `None` if the text has another form.
fn fields(text: &str) -> Option<Vec<(&str, char)>> {
    let mut rest = text;
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let at = rest.find(|c: char| c.is_ascii_alphabetic())?;
        let (number, unit) = rest.split_at(at);
        fields.push((number, unit.chars().next()?));
        rest = unit.get(1..)?;
    }
    Some(fields)
}

/// Converts a decimal number such as `1.5` to millionths.
fn micros(number: &str) -> Option<i64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let seconds: i64 = whole.parse().ok()?;
    let digits = format!("{fraction:0<6}");
    let fraction: i64 = digits.get(..6)?.parse().ok()?;
    let fraction = if whole.starts_with('-') {
        -fraction
    } else {
        fraction
    };
    seconds.checked_mul(1_000_000)?.checked_add(fraction)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_parsed_in_several_common_formats() {
        let expected = LiteralType::Timestamp(3_600_000_000);
        for text in [
            "1970-01-01T01:00:00Z",
            "1970-01-01 01:00:00 UTC",
            "1970-01-01 02:00:00+01:00",
            "1970-01-01T02:00:00+01:00[Europe/Berlin]",
        ] {
            assert_eq!(literal("TIMESTAMP", text).unwrap(), expected, "{text}");
        }
        let far = literal("TIMESTAMP", "+12345-01-01T00:00:00Z");
        assert!(matches!(far, Ok(LiteralType::Timestamp(_))));
        assert!(literal("TIMESTAMP", "1970-01-01T01:00:00").is_err());
        let local = literal("TIMESTAMP_NTZ", "1970-01-01 01:00:00").unwrap();
        assert_eq!(local, LiteralType::TimestampNtz(3_600_000_000));
    }

    #[test]
    fn a_malformed_interval_is_rejected() {
        for text in [
            "", "P", "PT", "1D", "P1", "P1H", "PT1D", "P1.5D", "PTS", "PT1.xS",
        ] {
            assert!(literal("INTERVAL", text).is_err(), "{text}");
        }
    }
}
