//! The types of fields, and the values that each type allows.

use serde_json::{Number, Value};

use crate::types::parse_bytes;

pub(super) const MAX_DELAY_SECONDS: f64 = 1e6;
pub(super) const MIN_DURATION: f64 = 0.001;
pub(super) const MAX_DURATION: f64 = 1e5;
pub(super) const MAX_NAMES: usize = 1_000;
pub(super) const MAX_NAME_CHARS: usize = 256;

/// The type and range of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Whole {
        min: u64,
        max: u64,
    },
    /// A whole number from 1, or no limit.
    Limit {
        max: u64,
    },
    /// Like `Limit`, in bytes. As text, it may have a unit.
    ByteLimit {
        max: u64,
    },
    /// Seconds from 0, or never.
    Delay,
    /// A positive time, in the unit that the field's name says.
    Duration,
    /// Like `Duration`, or 0 for no limit.
    DurationOrZero,
    Flag,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// The name of a server group. The caller checks that the group exists.
    ServerGroup,
    /// Names of users, groups or Spark settings.
    Names,
    /// Spark settings. The caller checks their keys.
    SparkConfig,
}

impl Kind {
    /// Converts what a user has typed. Text that is invalid for this type stays a string, which [`Self::allows`]
    /// refuses.
    pub fn parse(self, text: &str) -> Value {
        let value = match self {
            Self::Whole { .. } | Self::Limit { .. } => text.parse().ok().map(Value::Number),
            Self::ByteLimit { .. } => parse_bytes(text).map(Value::from),
            Self::Delay | Self::Duration | Self::DurationOrZero => text
                .parse()
                .ok()
                .and_then(Number::from_f64)
                .map(Value::Number),
            Self::Flag => text.to_ascii_lowercase().parse().ok().map(Value::Bool),
            Self::Choice(words) => {
                let word = words.iter().find(|word| word.eq_ignore_ascii_case(text));
                word.copied().map(Value::from)
            }
            // A JSON array or a comma-separated list. Only the array allows commas in names.
            Self::Names => serde_json::from_str(text)
                .ok()
                .map(Value::Array)
                .or_else(|| {
                    let names = text.split(',').map(str::trim);
                    Some(names.filter(|name| !name.is_empty()).collect())
                }),
            Self::SparkConfig => {
                let lines = text.lines().filter(|line| !line.trim().is_empty());
                let pairs = lines.map(|line| line.split_once('='));
                pairs
                    .map(|pair| pair.map(|(key, value)| (key.trim(), value.trim())))
                    .collect()
            }
            Self::ServerGroup => None,
        };
        value.unwrap_or_else(|| text.into())
    }

    /// Whether the value has this type, and is in its range.
    pub fn allows(self, value: &Value) -> bool {
        let is_whole = |min, max| value.as_u64().is_some_and(|it| (min..=max).contains(&it));
        let is_number = |min, max| value.as_f64().is_some_and(|it| (min..=max).contains(&it));
        match self {
            Self::Whole { min, max } => is_whole(min, max),
            Self::Limit { max } | Self::ByteLimit { max } => is_whole(1, max),
            Self::Delay => is_number(0.0, MAX_DELAY_SECONDS),
            Self::Duration => is_number(MIN_DURATION, MAX_DURATION),
            Self::DurationOrZero => *value == 0.0 || Self::Duration.allows(value),
            Self::Flag => value.is_boolean(),
            Self::Choice(words) => words.iter().any(|word| value == word),
            Self::ServerGroup => value.is_string(),
            Self::Names => value
                .as_array()
                .is_some_and(|names| names.len() <= MAX_NAMES && names.iter().all(is_name)),
            Self::SparkConfig => value
                .as_object()
                .is_some_and(|it| it.values().all(Value::is_string)),
        }
    }

    /// The allowed values in words, for error messages.
    pub fn allowed(self) -> String {
        match self {
            Self::Whole { min, max } => format!("a whole number from {min} to {max}"),
            Self::Limit { max } => Self::Whole { min: 1, max }.allowed(),
            Self::ByteLimit { max } => {
                format!("1 to {max} bytes; outside JSON also in KiB, MiB, GiB or TiB")
            }
            Self::Delay => format!("a number of seconds from 0 to {MAX_DELAY_SECONDS}"),
            Self::Duration => format!("a number from {MIN_DURATION} to {MAX_DURATION}"),
            Self::DurationOrZero => format!("0 for no limit, or {}", Self::Duration.allowed()),
            Self::Flag => "true or false".to_owned(),
            Self::Choice(words) => words.join(" or "),
            Self::ServerGroup => "the name of a server group".to_owned(),
            Self::Names => {
                format!("at most {MAX_NAMES} names, each of 1 to {MAX_NAME_CHARS} characters")
            }
            Self::SparkConfig => {
                "Spark settings by their keys; as text, a line KEY=VALUE for each".to_owned()
            }
        }
    }

    /// What a missing value means, in words. `None` if a field of this type always has a value.
    pub fn without_value(self) -> Option<&'static str> {
        match self {
            Self::Limit { .. } | Self::ByteLimit { .. } => Some("no limit"),
            Self::Delay => Some("never"),
            Self::Names => Some("none"),
            _ => None,
        }
    }
}

fn is_name(value: &Value) -> bool {
    let name = value.as_str().unwrap_or_default();
    (1..=MAX_NAME_CHARS).contains(&name.chars().count()) && !name.contains(char::is_control)
}
