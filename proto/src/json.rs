//! The JSON format of the operator API's responses: times in RFC 3339, enum values as words, and `null` for
//! unknown values. `build.rs` assigns a format to each field.

use chrono::{DateTime, SecondsFormat};
use serde::{Serialize, Serializer};
use utoipa::openapi::schema::{ObjectBuilder, OneOfBuilder, Schema, Type};

/// Converts milliseconds since the Unix epoch to RFC 3339 in UTC. 0 means that a time is not set, and gives `None`.
pub fn rfc3339(millis: u64) -> Option<String> {
    let millis = i64::try_from(millis).ok().filter(|millis| *millis > 0)?;
    let time = DateTime::from_timestamp_millis(millis)?;
    Some(time.to_rfc3339_opts(SecondsFormat::Millis, true))
}

pub(crate) fn time<S: Serializer>(millis: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    rfc3339(*millis).serialize(serializer)
}

/// Writes a number or a text; 0 and an empty text become `null`.
pub(crate) fn known<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
where
    T: Serialize + Default + PartialEq,
    S: Serializer,
{
    let known = (*value != T::default()).then_some(value);
    known.serialize(serializer)
}

/// Writes whether a list has another page. `next` is the token of the next page, and empty on the last page.
pub(crate) fn has_next<S: Serializer>(next: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(!next.is_empty())
}

/// Writes the value of a setting: as a number if the text is one.
pub(crate) fn setting<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    match text.parse::<serde_json::Number>() {
        Ok(number) => number.serialize(serializer),
        Err(_) => text.serialize(serializer),
    }
}

pub(crate) fn setting_if_set<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    match text {
        "" => serializer.serialize_none(),
        text => setting(text, serializer),
    }
}

pub(crate) fn setting_schema() -> Schema {
    let [number, text] =
        [Type::Number, Type::String].map(|it| ObjectBuilder::new().schema_type(it));
    Schema::OneOf(OneOfBuilder::new().item(number).item(text).build())
}

pub(crate) fn hash<S: Serializer>(hash: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    let digits = (*hash != 0).then(|| format!("{hash:016x}"));
    digits.serialize(serializer)
}

pub(crate) fn word<E, S>(number: &i32, serializer: S) -> Result<S::Ok, S::Error>
where
    E: Serialize + Default + TryFrom<i32>,
    S: Serializer,
{
    let value = E::try_from(*number).unwrap_or_default();
    value.serialize(serializer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_settings_are_written_as_numbers() {
        let written = ["50", "0.5", "4MiB", ""]
            .map(|it| setting_if_set(it, serde_json::value::Serializer).unwrap());
        assert_eq!(
            serde_json::to_string(&written).unwrap(),
            r#"[50,0.5,"4MiB",null]"#
        );
    }

    #[test]
    fn a_timestamp_is_formatted_in_utc_unless_zero_or_out_of_range() {
        let written = rfc3339(1_767_225_600_042);
        assert_eq!(written.as_deref(), Some("2026-01-01T00:00:00.042Z"));
        assert_eq!(rfc3339(0), None);
        assert_eq!(rfc3339(u64::MAX), None);
    }
}
