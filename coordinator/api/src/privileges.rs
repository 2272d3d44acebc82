//! API types of privileges on tables.

use serde::{Deserialize, Serialize};

/// A privilege to grant or to revoke.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PrivilegeRequest {
    /// The privilege: `SELECT`, `MODIFY` (or `INSERT`, `UPDATE`, `DELETE`), `CREATE`, `OWN`, `PATH`, `PYTHON`, `CODE` or `ALL`.
    #[schema(example = "SELECT", required = true)]
    pub privilege: String,
    /// `catalog`, `catalog.schema`, `catalog.schema.table` or a path. Spark's own catalog is `spark_catalog`. Leave it out
    /// for `PYTHON` and `CODE`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schema(example = "spark_catalog.sales.orders")]
    pub object: String,
    /// `user:NAME`, `group:NAME` or `everyone`.
    #[schema(example = "user:bob", required = true)]
    pub to: String,
}

/// A privilege that was granted, as Libra has read it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Granted {
    /// The privilege: `SELECT`, `MODIFY`, `CREATE`, `OWN`, `PATH`, `PYTHON`, `CODE` or `ALL`.
    #[schema(example = "SELECT")]
    pub privilege: String,
    /// `catalog`, `catalog.schema`, `catalog.schema.table` or a path. Missing for `PYTHON` and `CODE`.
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

/// What a user may do, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PrivilegesOfUser {
    /// The user's name.
    #[schema(example = "bob")]
    pub user: String,
    /// Whether the user has the privilege of the request. Missing if the request names no privilege, or if only ownership could
    /// give it and Spark does not tell the owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed: Option<bool>,
    /// Each way in which the user has a privilege.
    pub reasons: Vec<Reason>,
    /// Why the reasons may be incomplete, or do not count now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// One way in which a user has a privilege.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Reason {
    /// Where the privilege comes from.
    pub kind: ReasonKind,
    /// The privilege, or `ALL`. `OWN` includes the other privileges on its object.
    #[schema(example = "SELECT")]
    pub privilege: String,
    /// `catalog`, `catalog.schema`, `catalog.schema.table` or a path. Missing for `PYTHON`, `CODE` and `ALL`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(example = "spark_catalog.sales")]
    pub object: String,
    /// The reason in words, as in `SHOW GRANTS FOR USER`.
    #[schema(
        example = "bob is in the group analysts, which was granted SELECT ON SCHEMA spark_catalog.sales"
    )]
    pub text: String,
}

/// Where a user's privilege comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReasonKind {
    /// The setting `authorization` is `off` or `report`.
    NotEnforced,
    /// The user is an administrator.
    Administrator,
    /// The user owns the object, or its schema.
    Owner,
    /// A grant to the user, or to everyone.
    Grant,
    /// A grant to one of the user's groups.
    Group,
}
