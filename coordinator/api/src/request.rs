//! API types of request bodies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaType, Type};

use crate::whole::{whole, whole_opt, whole_or_null};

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
    /// `false`: Spark runs the query, even if Libra has its result. The header `X-Libra-Reuse` has the same meaning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reuse: Option<bool>,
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

/// Request body that creates or replaces a pool.
#[derive(Debug, Clone, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct PutPoolRequest {
    /// The pool's share of the slots, relative to the weights of the other pools; at least 1.
    #[schema(example = 3, minimum = 1, maximum = 1000000)]
    #[serde(deserialize_with = "whole")]
    pub weight: u64,
    /// Number of slots that the pool gets before any other pool gets more than its own `minShare`; 0 is allowed.
    #[schema(example = 4, maximum = 1000000)]
    #[serde(deserialize_with = "whole")]
    pub min_share: u64,
    /// Order in which the pool's statements start. `FIFO`: in order of acceptance. `FAIR`: users take turns.
    #[schema(example = "FAIR", pattern = "^(FIFO|FAIR)$")]
    pub scheduling_mode: String,
    /// Maximum number of statements of this pool that run at the same time; no limit by default.
    #[schema(minimum = 1, maximum = 1000000)]
    #[serde(default, deserialize_with = "whole_opt")]
    pub max_running: Option<u64>,
    /// Maximum run time of each statement, in seconds; no limit by default. The time in the queue does not count.
    #[schema(minimum = 1, maximum = 1000000)]
    #[serde(default, deserialize_with = "whole_opt")]
    pub max_run_seconds: Option<u64>,
    /// Maximum number of bytes that each statement may read; no limit by default. Needs Libra's plug-in in Spark.
    #[schema(minimum = 1, maximum = 9007199254740992_i64)]
    #[serde(default, deserialize_with = "whole_opt")]
    pub max_read_bytes: Option<u64>,
    /// Number of slots of each Spark server that no other pool takes; by default 0, but 1 for `interactive`.
    #[schema(maximum = 1000000)]
    #[serde(default, deserialize_with = "whole_opt")]
    pub reserved_slots: Option<u64>,
    /// The same for cores. Needs Libra's plug-in in Spark.
    #[schema(maximum = 1000000)]
    #[serde(default, deserialize_with = "whole_opt")]
    pub reserved_cores: Option<u64>,
    /// How long the pool waits for cores before tasks of other pools are killed; never by default.
    #[schema(minimum = 0, maximum = 1000000)]
    pub preempt_after_seconds: Option<f64>,
    /// The server group in which the pool's statements run. If this field is missing, the pool keeps its group, and a new
    /// pool gets `default`.
    #[schema(example = "default", pattern = "^[a-z][a-z0-9-]{0,23}$")]
    pub server_group: Option<String>,
    /// The users who may use the pool. If no user and no group is listed, everybody may. A missing list stays as it is.
    #[schema(
        example = json!(["alice"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub users: Option<Vec<String>>,
    /// The groups whose members may use the pool.
    #[schema(
        example = json!(["analysts"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub groups: Option<Vec<String>>,
    /// The users whose statements run in this pool if they select none.
    #[schema(
        example = json!(["alice"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub default_for_users: Option<Vec<String>>,
    /// The groups whose members' statements run in this pool if they select none. A pool that names the user counts
    /// first.
    #[schema(
        example = json!(["analysts"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub default_for_groups: Option<Vec<String>>,
}

/// Tells `null` from a missing field.
fn number_or_null<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Option<f64>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// Request body that changes a pool. Settings whose fields are missing stay the same.
#[derive(Debug, Clone, Default, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ChangePoolRequest {
    /// The pool's share of the slots, relative to the weights of the other pools; at least 1.
    #[schema(example = 3, minimum = 1, maximum = 1000000)]
    #[serde(deserialize_with = "whole_opt")]
    pub weight: Option<u64>,
    /// Number of slots that the pool gets before any other pool gets more than its own `minShare`; 0 is allowed.
    #[schema(example = 4, maximum = 1000000)]
    #[serde(deserialize_with = "whole_opt")]
    pub min_share: Option<u64>,
    /// Order in which the pool's statements start. `FIFO`: in order of acceptance. `FAIR`: users take turns.
    #[schema(example = "FAIR", pattern = "^(FIFO|FAIR)$")]
    pub scheduling_mode: Option<String>,
    /// Maximum number of statements of this pool that run at the same time; `null` removes the limit.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 1000000)]
    #[serde(deserialize_with = "whole_or_null")]
    pub max_running: Option<Option<u64>>,
    /// Maximum run time of each statement, in seconds; `null` removes the limit. The time in the queue does not count.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 1000000)]
    #[serde(deserialize_with = "whole_or_null")]
    pub max_run_seconds: Option<Option<u64>>,
    /// Maximum number of bytes that each statement may read; `null` removes the limit. Needs Libra's plug-in in Spark.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 9007199254740992_i64)]
    #[serde(deserialize_with = "whole_or_null")]
    pub max_read_bytes: Option<Option<u64>>,
    /// Number of slots of each Spark server that no other pool takes; `null` restores the default.
    #[schema(value_type = Option<u64>, maximum = 1000000)]
    #[serde(deserialize_with = "whole_or_null")]
    pub reserved_slots: Option<Option<u64>>,
    /// The same for cores. Needs Libra's plug-in in Spark.
    #[schema(value_type = Option<u64>, maximum = 1000000)]
    #[serde(deserialize_with = "whole_or_null")]
    pub reserved_cores: Option<Option<u64>>,
    /// How long the pool waits for cores before tasks of other pools are killed; `null` means never.
    #[schema(value_type = Option<f64>, minimum = 0, maximum = 1000000)]
    #[serde(deserialize_with = "number_or_null")]
    pub preempt_after_seconds: Option<Option<f64>>,
    /// The server group in which the pool's statements run.
    #[schema(example = "default", pattern = "^[a-z][a-z0-9-]{0,23}$")]
    pub server_group: Option<String>,
    /// The users who may use the pool. If no user and no group is listed, everybody may.
    #[schema(
        example = json!(["alice"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub users: Option<Vec<String>>,
    /// The groups whose members may use the pool.
    #[schema(
        example = json!(["analysts"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub groups: Option<Vec<String>>,
    /// The users whose statements run in this pool if they select none.
    #[schema(
        example = json!(["alice"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub default_for_users: Option<Vec<String>>,
    /// The groups whose members' statements run in this pool if they select none. A pool that names the user counts
    /// first.
    #[schema(
        example = json!(["analysts"]),
        max_items = 1000,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]{1,256}$"
    )]
    pub default_for_groups: Option<Vec<String>>,
}
