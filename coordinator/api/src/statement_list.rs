//! The result of a search for statements.

use serde::{Deserialize, Serialize};

use crate::batch::Batch;
use crate::statement::Statement;

/// A page of a list of statements, newest first. The results have no rows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct StatementList {
    /// The statements.
    pub statements: Vec<Statement>,
    /// Only on the first page of a search for a `table`: the newest batches that match, at most `limit`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub batches: Vec<Batch>,
    /// The value of `after` for the next page; missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "job-17")]
    pub next: Option<String>,
}
