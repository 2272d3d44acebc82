//! API types of request bodies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaType, Type};

use crate::whole::whole_opt;

/// Request body that cancels a statement.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelRequest {
    /// Shown to the statement's user; one line of at most 1000 bytes.
    #[schema(example = "It blocks the nightly load")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Request body that submits a statement.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SubmitRequest {
    /// The statement's text.
    #[schema(
        example = "SELECT COUNT(*) FROM range(1000000)",
        min_length = 1,
        pattern = r"\S"
    )]
    pub code: String,
    /// Values for the markers in `code`: a list for `?`, an object for `:name`. A value is a JSON value, or
    /// `{"type": "DATE", "value": "2026-01-01"}`.
    #[schema(schema_with = parameters_schema)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Value>,
    /// The kind of statement. Always `sql`.
    #[schema(example = "sql", pattern = "^sql$")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The statement's pool. If this field is missing: the user's default pool, or `default` if there is none.
    #[schema(
        example = "interactive",
        pattern = "^[!-.0-~]([ -.0-~]{0,126}[!-.0-~])?$"
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// Free text that is shown with the statement; at most 4096 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Labels for finding and counting statements; at most 16, of 1 to 64 characters each.
    #[schema(max_items = 16)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The user who sends the statement. The header `X-Libra-User` has the same meaning.
    #[schema(pattern = "^[A-Za-z0-9._@-]{1,128}$")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The statement fails with `LIBRA_TIMEOUT` after this many seconds, queue time included.
    #[schema(exclusive_minimum = 0, maximum = 31536000)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_seconds: Option<f64>,
    /// Cuts the result after this many rows, or at the cluster's limits. Only such a result can be `truncated`.
    #[schema(minimum = 1, maximum = 1_000_000_000_000_u64)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_rows: Option<u64>,
    /// `false`: Spark runs the query, even if Libra has its result. The header `X-Libra-Cache` has the same meaning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache: Option<bool>,
}

impl SubmitRequest {
    /// Creates a request for a statement with this text and default options.
    pub fn sql(code: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            ..Self::default()
        }
    }

    /// Sets the statement's pool.
    pub fn pool(self, pool: impl Into<String>) -> Self {
        Self {
            pool: Some(pool.into()),
            ..self
        }
    }
}

/// Request body that creates a session.
#[derive(Debug, Clone, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CreateSessionRequest {
    /// The new session's id; `s-<uuid>` by default.
    #[schema(
        example = "user-alice",
        pattern = "^[A-Za-z0-9][A-Za-z0-9._@-]{0,127}$"
    )]
    pub session_id: Option<String>,
    /// Settings of the Spark session.
    #[schema(schema_with = conf_schema)]
    pub conf: Option<BTreeMap<String, String>>,
    /// The user who creates the session. The header `X-Libra-User` has the same meaning.
    #[schema(pattern = "^[A-Za-z0-9._@-]{1,128}$")]
    pub user: Option<String>,
    /// The session is closed after this many minutes without activity; 0 = never.
    #[schema(example = 30, maximum = 527040)]
    #[serde(default, deserialize_with = "whole_opt")]
    pub timeout_minutes: Option<u64>,
}

/// The schema of a statement's parameters, in requests and in responses.
pub(crate) fn parameters_schema() -> Schema {
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([
            Type::Array,
            Type::Object,
            Type::Null,
        ]))
        .description(Some(
            "Values for the markers in `code`: a list for `?`, an object for `:name`",
        ))
        .into()
}

/// The schema of [`CreateSessionRequest::conf`]. Names of settings consist of visible ASCII characters. The OpenAPI
/// document cannot list the names, because only Spark knows which settings a session may change.
fn conf_schema() -> Schema {
    let key = ObjectBuilder::new().schema_type(Type::String);
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::Object, Type::Null]))
        .description(Some("Settings of the Spark session"))
        .property_names(Some(key.pattern(Some("^[!-~]{1,256}$"))))
        .additional_properties(Some(ObjectBuilder::new().schema_type(Type::String)))
        .into()
}

/// Who gets all that a user owns.
#[derive(Debug, Clone, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReassignOwnedRequest {
    /// The new owner.
    pub to: String,
}
