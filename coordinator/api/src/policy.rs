//! API types of row filters, column masks and hidden columns.

use libra_proto::registry::PolicyRecord;
use libra_proto::secrets;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// A policy. It binds those in `to` who are not in `except`. The table's owners and administrators are always free.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Policy {
    /// `catalog.schema.table`.
    #[schema(example = "spark_catalog.hr.pay")]
    pub table: String,
    /// Unique among the table's policies.
    #[schema(example = "ssn")]
    pub name: String,
    /// `ROW_FILTER`, `COLUMN_MASK` or `HIDE_COLUMNS`.
    #[schema(example = "COLUMN_MASK")]
    pub kind: String,
    /// The masked or hidden columns.
    pub columns: Vec<String>,
    /// The condition or the mask, in SQL. Missing for `HIDE_COLUMNS`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(example = "right(ssn, 4)")]
    pub expression: String,
    /// Each is `user:NAME`, `group:NAME` or `everyone`.
    pub to: Vec<String>,
    /// Written like `to`.
    pub except: Vec<String>,
    /// The expression reads other tables with this user's privileges.
    #[schema(example = "alice")]
    pub author: String,
    /// When it was created or last replaced.
    pub at: Timestamp,
}

impl From<&PolicyRecord> for Policy {
    fn from(record: &PolicyRecord) -> Self {
        let policy = record.policy.clone().unwrap_or_default();
        let principals = |names: &[String]| {
            let principals = names.iter().map(|it| policy.select_for(it).principal());
            principals.collect()
        };
        Self {
            table: policy.table_name(),
            kind: policy.kind().label().to_owned(),
            expression: secrets::redact(&policy.expression).into_owned(),
            to: principals(&policy.to),
            except: principals(&policy.except),
            name: policy.name,
            columns: policy.columns,
            author: policy.author,
            at: Timestamp::at(record.at_ms),
        }
    }
}

/// A list of policies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PolicyList {
    /// Sorted by table and name.
    pub policies: Vec<Policy>,
    /// Why the list may be incomplete, or may have too much.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
