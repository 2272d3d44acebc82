//! The request that changes settings of the cluster.

use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use utoipa::PartialSchema;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaType, Type};

/// Request body that changes settings: pairs of a setting's name and its new value. Null, here `None`, resets the
/// setting to its default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSettingsRequest(pub Vec<(String, Option<String>)>);

impl<'de> Deserialize<'de> for ChangeSettingsRequest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Changes)
    }
}

/// Reads a [`ChangeSettingsRequest`] from a JSON object. Keeps duplicate names, so that a later check can reject them
/// together with all other errors.
struct Changes;

impl<'de> Visitor<'de> for Changes {
    type Value = ChangeSettingsRequest;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("names of settings with their values")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<ChangeSettingsRequest, A::Error> {
        let mut changes = Vec::new();
        while let Some((name, value)) = map.next_entry::<String, Value>()? {
            changes.push((name, text_of(value)));
        }
        Ok(ChangeSettingsRequest(changes))
    }
}

/// Converts a JSON value to the text that a configuration file would have; `None` for null. If the value is neither a
/// number nor a string, the setting's check rejects it later.
fn text_of(value: Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text),
        Value::Number(number) => {
            let text = number.to_string();
            Some(text.strip_suffix(".0").unwrap_or(&text).to_owned())
        }
        Value::Bool(_) | Value::Array(_) | Value::Object(_) => Some(value.to_string()),
    }
}

impl PartialSchema for ChangeSettingsRequest {
    fn schema() -> RefOr<Schema> {
        let types = [Type::Number, Type::String, Type::Null];
        let value = ObjectBuilder::new().schema_type(SchemaType::from_iter(types));
        let object = ObjectBuilder::new()
            .schema_type(Type::Object)
            .additional_properties(Some(value));
        RefOr::T(Schema::Object(object.build()))
    }
}

impl utoipa::ToSchema for ChangeSettingsRequest {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_setting_values_are_converted_to_strings_in_order() {
        let body = r#"{"a":50,"b":"4MiB","c":null,"d":0.5,"e":7.0,"f":[1],"a":51}"#;
        let ChangeSettingsRequest(changes) = serde_json::from_str(body).unwrap();
        let changes: Vec<_> = changes
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_deref()))
            .collect();
        assert_eq!(
            changes,
            [
                ("a", Some("50")),
                ("b", Some("4MiB")),
                ("c", None),
                ("d", Some("0.5")),
                ("e", Some("7")),
                ("f", Some("[1]")),
                ("a", Some("51")),
            ]
        );
    }
}
