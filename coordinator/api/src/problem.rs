//! API types of errors: why a request was refused.

use std::borrow::Cow;
use std::fmt;

use libra_proto::secrets;
use libra_proto::text::truncated;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

/// The body of every error response, in the format of RFC 9457.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// The prefix `urn:libra:problem:`, followed by the error code.
    #[serde(rename = "type")]
    #[schema(example = "urn:libra:problem:session-not-found")]
    pub kind: String,
    /// The error code, for programs.
    #[schema(value_type = String, example = "session-not-found")]
    pub code: Cow<'static, str>,
    /// A short description of the error, the same for every problem with this code.
    #[schema(value_type = String)]
    pub title: Cow<'static, str>,
    /// The HTTP status code.
    #[schema(example = 404)]
    pub status: u16,
    /// What went wrong in this request.
    pub detail: String,
    /// The path of the request.
    pub instance: String,
    /// The invalid values in the request; missing if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<FieldError>,
    /// `unknown` if the request may have taken effect in spite of the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, example = "unknown")]
    pub outcome: Option<Cow<'static, str>>,
    /// The id of the request, as in the header `X-Request-Id` and in the server's log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
}

/// The values that a field allows: as a description or as a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Allowed {
    /// A description of the allowed values.
    Text(String),
    /// A list of all allowed values.
    OneOf(Vec<String>),
}

impl Allowed {
    /// Creates a list of all allowed values.
    pub fn one_of(values: &[&str]) -> Self {
        Self::OneOf(values.iter().map(|v| (*v).to_owned()).collect())
    }
}

impl From<&str> for Allowed {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for Allowed {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl fmt::Display for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::OneOf(values) => write!(f, "one of {}", values.join(", ")),
        }
    }
}

/// An invalid value in a request.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize, ToSchema)]
#[error("`{field}` is `{value}`, allowed: {allowed}")]
pub struct FieldError {
    /// Name of the field, parameter or header that has the invalid value.
    pub field: String,
    /// The invalid value, without secrets. Long values are cut.
    pub value: String,
    /// The values that the field allows.
    pub allowed: Allowed,
}

/// Maximum number of characters of an invalid value that a response repeats.
const SHOWN_VALUE_CHARS: usize = 120;

impl FieldError {
    /// Describes the invalid value of a field. Hides secrets in the value, and cuts long values.
    pub fn new(
        field: impl Into<String>,
        value: impl Into<String>,
        allowed: impl Into<Allowed>,
    ) -> Self {
        let (field, value): (String, String) = (field.into(), value.into());
        let value = secrets::redact_setting(&field, &value);
        let shown = truncated(&value, SHOWN_VALUE_CHARS);
        Self {
            field,
            value: shown,
            allowed: allowed.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_is_truncated_at_a_character_boundary() {
        let error = FieldError::new("code", "ä".repeat(500), "short");
        assert_eq!(error.value.chars().count(), SHOWN_VALUE_CHARS + 1);
    }

    #[test]
    fn a_field_error_redacts_a_secret_value() {
        for (field, value) in [
            ("conf.spark.my.password", "hunter2"),
            ("code", "SET spark.my.password=hunter2"),
        ] {
            let error = FieldError::new(field, value, "another");
            assert!(!error.to_string().contains("hunter2"), "{error}");
        }
    }
}
