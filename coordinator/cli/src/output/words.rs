//! Formats values for people: counts, sizes, durations, times and states.

use chrono::{DateTime, Utc};
use libra_api::WaitingFor;
use libra_proto::admin::WaitReason;
use libra_proto::json::rfc3339;
use serde::Serialize;
use serde_json::Value;

use super::{Cell, Tone};

/// Formats a number with its noun: `1 session`, `2 sessions`.
pub(crate) fn count(number: u64, one: &str) -> String {
    if number == 1 {
        format!("1 {one}")
    } else {
        format!("{number} {one}s")
    }
}

/// The time since `since_ms` (milliseconds since the Unix epoch), as [`span`] writes it.
pub(crate) fn age(since_ms: u64, now: DateTime<Utc>) -> String {
    span(since_ms, now.timestamp_millis().try_into().unwrap_or(0))
}

/// Formats the time between `since_ms` and `until_ms` in its two largest units: `12s`, `4m 7s`, `3h 12m`, `9d 4h`.
/// Returns `-` if `since_ms` is 0 (not started). Returns `0s` if clock differences put the end before the start.
pub(crate) fn span(since_ms: u64, until_ms: u64) -> String {
    if since_ms == 0 {
        return "-".to_owned();
    }
    let seconds = until_ms.saturating_sub(since_ms) / 1_000;
    let (days, hours) = (seconds / 86_400, seconds / 3_600 % 24);
    let (minutes, rest) = (seconds / 60 % 60, seconds % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{rest}s"),
        (0, 0, _) => format!("{minutes}m {rest}s"),
        (0, _, _) => format!("{hours}h {minutes}m"),
        (_, _, _) => format!("{days}d {hours}h"),
    }
}

/// A time in UTC without fractions of a second; empty for 0.
pub(crate) fn utc_time(ms: u64) -> String {
    let time = rfc3339(ms).unwrap_or_default();
    let second = time.split_once('.').map(|(second, _)| format!("{second}Z"));
    second.unwrap_or_default()
}

/// The value as text; empty for `None`.
pub(crate) fn or_empty(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// The name of an enum value, as in JSON.
pub(crate) fn json_name(value: impl Serialize) -> String {
    match serde_json::to_value(value) {
        Ok(Value::String(word)) => word,
        Ok(_) | Err(_) => String::new(),
    }
}

/// Says in a few words what a statement waits for: `slot, 3 ahead`, `spark-busy with job-47`, or
/// `table a.b.c, in use by job-7`.
pub(crate) fn waits_for(waiting_for: &WaitingFor) -> String {
    let reason = json_name(waiting_for.reason);
    let message = waiting_for.message.as_ref().map(|it| format!(": {it}"));
    let message = message.unwrap_or_default();
    let jobs = waiting_for.job_ids.join(", ");
    match &waiting_for.table {
        Some(table) if jobs.is_empty() => format!("{reason} {table}{message}"),
        Some(table) => format!("{reason} {table}, in use by {jobs}{message}"),
        None if waiting_for.reason == WaitReason::Core && !jobs.is_empty() => {
            format!("{reason}, in use by {jobs}{message}")
        }
        None if !message.is_empty() => format!("{reason}{message}"),
        None if jobs.is_empty() => format!("{reason}, {} ahead", waiting_for.ahead),
        None => format!("{reason} with {jobs}"),
    }
}

/// Returns the fields of a response that contain a text, a number or `true`, except for those in `shown`. Their names
/// are derived from JSON: `sparkSessionId` becomes `spark session id`.
pub(crate) fn other_facts(response: &impl Serialize, shown: &[&str]) -> Vec<(String, Cell)> {
    let Ok(Value::Object(fields)) = serde_json::to_value(response) else {
        return Vec::new();
    };
    let fields = fields.into_iter();
    let others = fields.filter(|(name, _)| !shown.contains(&name.as_str()));
    let facts = others.filter_map(|(name, value)| {
        let fact = match value {
            Value::String(text) => Cell::text(text),
            Value::Number(number) => Cell::text(number),
            Value::Bool(true) => Cell::text("yes"),
            Value::Bool(false) | Value::Null | Value::Array(_) | Value::Object(_) => return None,
        };
        Some((words(&name), fact))
    });
    facts.collect()
}

fn words(camel_case: &str) -> String {
    let mut words = String::new();
    for letter in camel_case.chars() {
        if letter.is_ascii_uppercase() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

/// A coloured cell for the state of a node, session, statement, pool or Spark server.
pub(crate) fn state(state: impl Serialize) -> Cell {
    let state = json_name(state);
    let tone = match state.as_str() {
        "up" | "busy" | "running" | "ready" | "yes" => Tone::Good,
        "down" | "failed" | "no" | "unreachable" => Tone::Bad,
        "suspect" | "draining" | "unregistered" | "starting" | "closing" | "paused" | "warming"
        | "ending" | "cancelling" | "reconnecting" => Tone::Warn,
        _ => Tone::Plain,
    };
    Cell::key(state).toned(tone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_with_at_most_two_units() {
        let since = 1_767_225_600_000;
        for (seconds, expected) in [
            (0, "0s"),
            (59, "59s"),
            (60, "1m 0s"),
            (3_599, "59m 59s"),
            (3_600, "1h 0m"),
            (90_000, "1d 1h"),
        ] {
            assert_eq!(span(since, since + seconds * 1_000), expected);
        }
        assert_eq!(span(since, since - 5_000), "0s");
        assert_eq!(span(0, since), "-");
    }

    #[test]
    fn timestamps_are_formatted_in_utc_with_whole_seconds() {
        assert_eq!(utc_time(1_767_225_600_999), "2026-01-01T00:00:00Z");
        assert_eq!(utc_time(0), "");
    }

    #[test]
    fn extra_response_fields_get_labels_from_their_json_keys() {
        let response = serde_json::json!({
            "jobId": "job-1", "sparkSessionId": "s", "rows": 2, "cut": false, "error": {"class": "X"}
        });
        let expected = [
            ("rows".to_owned(), Cell::text(2)),
            ("spark session id".to_owned(), Cell::text("s")),
        ];
        assert_eq!(other_facts(&response, &["jobId"]), expected);
    }

    #[test]
    fn a_noun_is_plural_unless_its_count_is_1() {
        assert_eq!(count(1, "node"), "1 node");
        assert_eq!(count(0, "node"), "0 nodes");
    }
}
