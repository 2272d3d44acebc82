//! Times as RFC 3339 in UTC, with milliseconds and `Z`.

use std::fmt;

use chrono::{DateTime, SecondsFormat, Utc};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A point in time, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(u64);

impl Timestamp {
    /// Converts a time from the registry that may not be set: 0 gives `None`.
    pub fn if_set(ms: u64) -> Option<Self> {
        (ms != 0).then_some(Self(ms))
    }

    /// Converts a time from the registry that is always set.
    pub fn at(ms: u64) -> Self {
        Self(ms)
    }

    /// Milliseconds since the Unix epoch.
    pub fn millis(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = i64::try_from(self.0).unwrap_or(i64::MAX);
        let time: DateTime<Utc> =
            DateTime::from_timestamp_millis(ms).unwrap_or(DateTime::<Utc>::MAX_UTC);
        f.write_str(&time.to_rfc3339_opts(SecondsFormat::Millis, true))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let time = DateTime::parse_from_rfc3339(&text).map_err(D::Error::custom)?;
        let ms = time.timestamp_millis().try_into();
        ms.map(Self).map_err(D::Error::custom)
    }
}

impl utoipa::PartialSchema for Timestamp {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::schema::Schema> {
        use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, SchemaFormat, Type};
        ObjectBuilder::new()
            .schema_type(Type::String)
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::DateTime)))
            .examples(["2026-08-23T10:15:30.123Z"])
            .into()
    }
}

impl utoipa::ToSchema for Timestamp {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_round_trip_as_utc_with_milliseconds() {
        for (ms, text) in [
            (1, "1970-01-01T00:00:00.001Z"),
            (1_755_944_130_000, "2025-08-23T10:15:30.000Z"),
            (1_755_944_130_120, "2025-08-23T10:15:30.120Z"),
        ] {
            assert_eq!(Timestamp::at(ms).to_string(), text);
            let read: Timestamp = serde_json::from_str(&format!("{text:?}")).unwrap();
            assert_eq!(read, Timestamp::at(ms));
        }
        assert_eq!(Timestamp::if_set(0), None);
        assert!(!Timestamp::at(u64::MAX).to_string().is_empty(), "no panic");
    }
}
