//! The messages that bring the rows of `libra.system` to the plug-in, one page at a time.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The next page that a statement needs of a system table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RowsRequest {
    pub id: String,
    /// The id of the registry that has the statement.
    pub registry: String,
    /// The operation id of the statement that reads the table.
    pub operation: String,
    /// Whether the statement has reached Spark as that of an administrator.
    pub is_admin: bool,
    /// The table's name within `libra.system`.
    pub table: String,
    pub columns: Vec<String>,
    /// Each row must meet all of them. The plug-in does not check them again.
    pub conditions: Vec<ColumnCondition>,
    /// The [`RowsAnswer::next`] of the previous page.
    pub after: Option<String>,
    /// The statement needs no more rows than these.
    pub limit: Option<usize>,
}

/// A condition on the value of one column. NULL meets no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ColumnCondition {
    pub column: String,
    /// The allowed texts.
    pub any_of: Option<Vec<String>>,
    /// The lowest allowed number, in the unit that [`RowsAnswer::rows`] has.
    pub min: Option<i64>,
    /// The highest allowed number.
    pub max: Option<i64>,
}

/// A page of a system table. It can be empty although more pages follow.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowsAnswer {
    pub id: String,
    /// Why the table cannot be read. Empty if it can.
    pub error: String,
    /// The values of the requested columns. A timestamp is in microseconds, and a date in days, since the Unix epoch.
    pub rows: Vec<Vec<Value>>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<String>,
}
