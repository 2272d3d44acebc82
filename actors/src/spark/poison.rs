//! Poisons operation ids. To poison an id, Libra runs a harmless statement, the
//! *poison*, with that id. Afterwards, the user's statement for which the id was created can never run.
//!
//! PURE. **Invariant:** the result of a poison differs from the result of any user's statement. Every client
//! that attaches to a poisoned id recognizes the poison by the schema of the result.

/// Start of the column name in the result of a poison. The operation id follows. A user's statement cannot have
/// such a column, because the operation id is created only when the statement is accepted.
const COLUMN_PREFIX: &str = "libra-poison-";

/// Outcome of poisoning an operation id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Poisoned {
    /// The id is poisoned: the user's statement never ran and never will.
    InTime,
    /// The user's statement had already arrived in Spark. It still runs, or has ended and is not released.
    Arrived,
}

/// The SQL text of the poison for this operation id.
pub fn sql(operation_id: &str) -> String {
    format!("SELECT 0 AS `{COLUMN_PREFIX}{operation_id}`")
}

/// Whether `schema` belongs to the result of the poison for this operation id, and not to the result of a user's
/// statement.
pub fn is_poisoned(operation_id: &str, schema: &[u8]) -> bool {
    has_column(schema, &format!("{COLUMN_PREFIX}{operation_id}"))
}

/// Whether `schema` says that the plug-in has skipped this operation, because its result is known.
pub fn is_skipped(operation_id: &str, schema: &[u8]) -> bool {
    has_column(schema, &format!("libra-skipped-{operation_id}"))
}

fn has_column(schema: &[u8], name: &str) -> bool {
    schema
        .windows(name.len())
        .any(|window| window == name.as_bytes())
}
