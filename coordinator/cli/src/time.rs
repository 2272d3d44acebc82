//! Parsers for times in arguments: durations, days, and times with or without a time zone.

use std::time::Duration;

use chrono::{DateTime, Local, TimeZone};
use libra_api::{ALLOWED_DURATIONS, ALLOWED_TIMES, parse_duration, parse_time};

/// Parses a duration such as `90s`, `5m` or `1h30m`. A number without a unit means seconds.
pub(crate) fn length(text: &str) -> Result<Duration, String> {
    parse_duration(text).ok_or_else(|| format!("allowed: {ALLOWED_DURATIONS}"))
}

/// Parses a point in time, and returns milliseconds since the Unix epoch. A time without a time zone is in this
/// machine's time zone.
pub(crate) fn point(text: &str) -> Result<u64, String> {
    let point = parse_time(text, &Local::now());
    let point = point.ok_or_else(|| format!("allowed: {ALLOWED_TIMES}"))?;
    Ok(point.millis())
}

/// Parses an age: a duration, or a point in the past (the age is the time since then).
pub(crate) fn age(text: &str) -> Result<Duration, String> {
    between(text, &Local::now(), |now, point| now.checked_sub(point))
        .ok_or_else(|| format!("allowed: {ALLOWED_DURATIONS}, or a time in the past"))
}

/// Parses a lifetime: a duration, or a point in the future (the lifetime ends then).
pub(crate) fn lifetime(text: &str) -> Result<Duration, String> {
    between(text, &Local::now(), |now, point| point.checked_sub(now))
        .ok_or_else(|| format!("allowed: {ALLOWED_DURATIONS}, or a day in the future"))
}

/// Parses a duration or a point in time. `from_now(now_ms, point_ms)` converts a point in time to a duration in ms.
fn between<Z: TimeZone>(
    text: &str,
    now: &DateTime<Z>,
    from_now: impl Fn(u64, u64) -> Option<u64>,
) -> Option<Duration> {
    let until = || {
        let now_ms = u64::try_from(now.timestamp_millis()).ok()?;
        let millis = from_now(now_ms, parse_time(text, now)?.millis())?;
        Some(Duration::from_millis(millis)).filter(|length| !length.is_zero())
    };
    parse_duration(text).or_else(until)
}

#[cfg(test)]
mod tests {
    use chrono::Utc;

    use super::*;

    #[test]
    fn a_duration_can_be_given_as_a_point_in_time() {
        let now = Utc.with_ymd_and_hms(2026, 8, 23, 12, 0, 0).unwrap();
        let ago = |text| between(text, &now, |now, point| now.checked_sub(point));
        let ahead = |text| between(text, &now, |now, point| point.checked_sub(now));
        let hours = |hours| Some(Duration::from_hours(hours));
        assert_eq!((ago("2h"), ahead("2h")), (hours(2), hours(2)));
        assert_eq!((ago("yesterday"), ahead("yesterday")), (hours(36), None));
        assert_eq!((ago("2026-08-24"), ahead("2026-08-24")), (None, hours(12)));
    }

    #[test]
    fn an_invalid_time_is_rejected_with_the_allowed_formats() {
        for refused in [
            length("soon").unwrap_err(),
            point("soon").unwrap_err(),
            age("2999-01-01").unwrap_err(),
            lifetime("1999-01-01").unwrap_err(),
        ] {
            assert!(refused.starts_with("allowed: a "), "{refused}");
        }
    }
}
