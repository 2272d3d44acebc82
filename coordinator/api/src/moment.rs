//! Parses times in the formats that people type: `24h`, `yesterday`, `2026-08-23`, `2026-08-23 10:15`.

use std::time::Duration;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone, Utc};

use crate::Timestamp;

/// Describes what [`parse_time`] accepts, for error messages.
pub const ALLOWED_TIMES: &str = "a time such as 2026-08-23T10:15:30Z, 2026-08-23, yesterday or 24h";
/// Describes what [`parse_duration`] accepts, for error messages.
pub const ALLOWED_DURATIONS: &str = "a duration such as 90s, 5m, 1h30m or 7d";

/// The units of time: the names of each unit, and its length in seconds.
const UNITS: [(&[&str], f64); 6] = [
    (&["ms"], 0.001),
    (&["s", "sec", "secs", "second", "seconds"], 1.0),
    (&["m", "min", "mins", "minute", "minutes"], 60.0),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600.0),
    (&["d", "day", "days"], 86_400.0),
    (&["w", "week", "weeks"], 604_800.0),
];

/// Parses a duration: `90` (seconds), `90s`, `1h30m`, `2 days`. `None` if the text is invalid or the duration is 0.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    let mut seconds = 0.0;
    if rest.bytes().all(|byte| byte.is_ascii_digit()) {
        seconds = rest.parse::<u32>().ok()?.into();
        rest = "";
    }
    while !rest.is_empty() {
        let (number, after) = split_where(rest, |c| !c.is_ascii_digit() && c != '.');
        let (unit, after) = split_where(after.trim_start(), |c| !c.is_ascii_alphabetic());
        let unit = unit.to_ascii_lowercase();
        let known = UNITS.iter().find(|(names, _)| names.contains(&&*unit));
        seconds += number.parse::<f64>().ok()? * known?.1;
        rest = after.trim_start();
    }
    let length = Duration::try_from_secs_f64(seconds).ok()?;
    (!length.is_zero()).then_some(length)
}

fn split_where(text: &str, is_end: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(is_end).unwrap_or(text.len()))
}

/// Parses a point in time: a day, a time of day, both, or a duration before `now` such as `24h`. A day without a time
/// means midnight, a time without a day means today. Without a time zone, the zone of `now` applies. `None` if the
/// text is invalid.
pub fn parse_time<Z: TimeZone>(text: &str, now: &DateTime<Z>) -> Option<Timestamp> {
    let text = text.trim();
    let present = text.eq_ignore_ascii_case("now").then(|| now.to_utc());
    let zoned = present.or_else(|| zoned(text)).or_else(|| {
        let ago = text.strip_suffix("ago").unwrap_or(text);
        let ago = TimeDelta::from_std(parse_duration(ago)?).ok()?;
        now.to_utc().checked_sub_signed(ago)
    });
    let time = zoned.or_else(|| in_zone_of(now, local(text, now.date_naive())?))?;
    let millis = u64::try_from(time.timestamp_millis()).ok()?;
    Some(Timestamp::at(millis))
}

/// Replaces the `T` between day and time with a space. Other texts stay the same.
fn spaced(text: &str) -> String {
    match text.split_at_checked(10) {
        Some((day, time)) if time.starts_with(['T', 't']) => format!("{day} {}", &time[1..]),
        _ => text.to_owned(),
    }
}

/// Parses a time with a time zone.
fn zoned(text: &str) -> Option<DateTime<Utc>> {
    let text = match text.strip_suffix("UTC") {
        Some(time) => format!("{time}Z"),
        None => text.to_owned(),
    };
    let text = spaced(&text);
    let forms = ["%Y-%m-%d %H:%M:%S%.f%#z", "%Y-%m-%d %H:%M%#z"];
    let time = forms
        .iter()
        .find_map(|form| DateTime::parse_from_str(&text, form).ok());
    time.map(|time| time.to_utc())
}

/// Parses a day or a time without a time zone.
fn local(text: &str, today: NaiveDate) -> Option<NaiveDateTime> {
    let day = match text.to_ascii_lowercase().as_str() {
        "today" => Some(today),
        "yesterday" => today.pred_opt(),
        "tomorrow" => today.succ_opt(),
        day => NaiveDate::parse_from_str(day, "%Y-%m-%d").ok(),
    };
    if let Some(day) = day {
        return Some(day.and_time(NaiveTime::MIN));
    }
    let times = ["%H:%M:%S%.f", "%H:%M"];
    let of_today = times
        .iter()
        .find_map(|form| NaiveTime::parse_from_str(text, form).ok());
    let text = spaced(text);
    let with_day = || {
        let forms = ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M"];
        forms
            .iter()
            .find_map(|form| NaiveDateTime::parse_from_str(&text, form).ok())
    };
    of_today.map(|time| today.and_time(time)).or_else(with_day)
}

fn in_zone_of<Z: TimeZone>(now: &DateTime<Z>, time: NaiveDateTime) -> Option<DateTime<Utc>> {
    let zone = now.timezone();
    let exact = zone.from_local_datetime(&time).earliest();
    // Daylight saving time skips an hour in spring. A time in this hour is moved one hour ahead.
    let later = || {
        let time = time.checked_add_signed(TimeDelta::hours(1))?;
        zone.from_local_datetime(&time).earliest()
    };
    exact.or_else(later).map(|time| time.to_utc())
}

#[cfg(test)]
mod tests {
    use chrono::FixedOffset;

    use super::*;

    #[test]
    fn durations_are_parsed_with_their_units() {
        for (text, millis) in [
            ("1", Some(1_000)),
            ("90s", Some(90_000)),
            ("5m", Some(300_000)),
            ("24h", Some(86_400_000)),
            ("7d", Some(604_800_000)),
            ("2w", Some(1_209_600_000)),
            ("1h30m", Some(5_400_000)),
            ("1.5h", Some(5_400_000)),
            ("2 Hours 5 min", Some(7_500_000)),
            ("500ms", Some(500)),
            ("0", None),
            ("0s", None),
            ("", None),
            ("s", None),
            ("5 x", None),
            ("-5s", None),
            ("+5s", None),
            ("1..5h", None),
            ("h5", None),
            ("5h7", None),
            ("5µ", None),
            ("5000000000", None),
            ("999999999999999999999999d", None),
        ] {
            let expected = millis.map(Duration::from_millis);
            assert_eq!(parse_duration(text), expected, "{text:?}");
        }
    }

    #[test]
    fn absolute_and_relative_times_are_parsed_in_the_local_zone() {
        let zone = FixedOffset::east_opt(2 * 3_600).unwrap();
        let now = zone.with_ymd_and_hms(2026, 8, 23, 1, 30, 0).unwrap();
        for (text, expected) in [
            ("24h", "2026-08-21T23:30:00Z"),
            ("90 minutes ago", "2026-08-22T22:00:00Z"),
            ("now", "2026-08-22T23:30:00Z"),
            ("today", "2026-08-22T22:00:00Z"),
            ("Yesterday", "2026-08-21T22:00:00Z"),
            ("2026-08-01", "2026-07-31T22:00:00Z"),
            ("2026-08-01 10:15", "2026-08-01T08:15:00Z"),
            ("2026-08-01T10:15:30", "2026-08-01T08:15:30Z"),
            ("2026-08-01T10:15:30.5Z", "2026-08-01T10:15:30.5Z"),
            ("2026-08-01 10:15:30 UTC", "2026-08-01T10:15:30Z"),
            ("2026-08-01T10:15-05:00", "2026-08-01T15:15:00Z"),
            ("2026-08-01 10:15:30 +0200", "2026-08-01T08:15:30Z"),
            ("2026-08-01T10:15:30+02", "2026-08-01T08:15:30Z"),
            ("00:15", "2026-08-22T22:15:00Z"),
        ] {
            let expected = DateTime::parse_from_rfc3339(expected).unwrap();
            let millis = expected.timestamp_millis().try_into().unwrap();
            let read = parse_time(text, &now);
            assert_eq!(read, Some(Timestamp::at(millis)), "{text}");
        }
        for text in [
            "",
            "soon",
            "2026-13-01",
            "2026-08",
            "2026-08-01T25:00",
            "1960-01-01",
            "ago",
            "2026-08-0é",
            "2026-08-01T10:15:30 02:00",
            "999999999w",
        ] {
            assert_eq!(parse_time(text, &now), None, "{text}");
        }
    }
}
