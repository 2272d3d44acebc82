//! API types of rights on tables.

use libra_proto::registry::GrantRecord;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// A right that somebody has on an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Grant {
    /// The right: `SELECT`, `MODIFY`, `CREATE`, `OWN`, `PATH` or `CODE`.
    #[schema(example = "SELECT")]
    pub right: String,
    /// `catalog`, `catalog.schema`, `catalog.schema.table` or a path. Missing for `CODE`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(example = "spark_catalog.sales.orders")]
    pub object: String,
    /// `user:NAME`, `group:NAME` or `everyone`.
    #[schema(example = "group:analysts")]
    pub to: String,
    /// When the right was granted, or was first missing.
    pub at: Timestamp,
    /// The user who granted it. Missing if nobody has.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(example = "alice")]
    pub by: String,
    /// Why the grant probably helps nobody. Missing if Libra knows its user or group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A list of grants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct GrantList {
    /// The grants, sorted by right, object and name.
    pub grants: Vec<Grant>,
}

/// A right to grant or to revoke.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RightRequest {
    /// The right: `SELECT`, `MODIFY`, `CREATE`, `OWN`, `PATH` or `CODE`.
    #[schema(example = "SELECT", required = true)]
    pub right: String,
    /// `catalog`, `catalog.schema`, `catalog.schema.table` or a path. Spark's own catalog is `spark_catalog`. Leave it out
    /// for `CODE`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schema(example = "spark_catalog.sales.orders")]
    pub object: String,
    /// `user:NAME`, `group:NAME` or `everyone`.
    #[schema(example = "user:bob", required = true)]
    pub to: String,
}

/// A right that was granted, as Libra has read it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Granted {
    /// The right: `SELECT`, `MODIFY`, `CREATE`, `OWN`, `PATH` or `CODE`.
    #[schema(example = "SELECT")]
    pub right: String,
    /// `catalog`, `catalog.schema`, `catalog.schema.table` or a path. Missing for `CODE`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(example = "spark_catalog.sales.orders")]
    pub object: String,
    /// `user:NAME`, `group:NAME` or `everyone`.
    #[schema(example = "user:bob")]
    pub to: String,
    /// What may be a mistake, such as a user or a table that does not exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Grant {
    pub fn new(record: &GrantRecord, warning: Option<String>) -> Self {
        let grant = record.grant.clone().unwrap_or_default();
        Self {
            right: grant.right().label().to_owned(),
            object: grant.full_name(),
            to: grant.principal(),
            at: Timestamp::at(record.at_ms),
            by: record.by.clone(),
            warning,
        }
    }
}
