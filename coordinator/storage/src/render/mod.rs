//! Renders Spark's types as DDL text, and Spark's values as JSON and CSV. Arrow's own writers cannot be used, because
//! they do not follow the rules in `deploy/docs/clients.md` ("Values in JSON").
//!
//! **Invariant:** this module is pure. The format of a value follows its Spark type, where Spark's types share an Arrow type.

mod calendar;
mod cells;
mod csv;
mod ddl;
mod decimal;
pub(crate) mod guarded_csv;
mod hive;
mod interval;
mod json;
mod sheet;
mod spatial;
mod text;
pub(super) mod variant;
mod zone;

#[cfg(test)]
mod tests;

use libra_proto::spark::{DataType, data_type};
use serde::Serialize;

pub use cells::Cells;
pub(crate) use csv::{write_header, write_row as write_csv_row, write_text};
pub use hive::{UnknownZone, write_hive_text};
pub(crate) use json::write_row as write_json_row;
pub(crate) use sheet::write_cell;

/// One column of a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Column {
    /// Several columns can have the same name.
    pub name: String,
    /// The type in Spark's DDL syntax.
    #[serde(rename = "type")]
    pub kind: String,
    /// Whether the column may contain null.
    pub nullable: bool,
}

/// Options for values in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RenderOptions {
    /// Writes `bigint` values as strings, for clients that read all numbers as floats. Numbers in a variant stay
    /// numbers.
    pub bigint_as_string: bool,
    /// Writes decimals as numbers with all their digits, as Livy does.
    pub decimal_as_number: bool,
    /// Writes each TIMESTAMP in the session's time zone, with its offset. Timestamps in a variant stay in UTC.
    pub in_session_zone: bool,
}

impl RenderOptions {
    /// The options for output that people read.
    pub const FOR_PEOPLE: Self = Self {
        bigint_as_string: false,
        decimal_as_number: false,
        in_session_zone: true,
    };
}

/// The columns of a result's schema.
pub fn columns(fields: &[data_type::StructField]) -> Vec<Column> {
    fields
        .iter()
        .map(|field| Column {
            name: field.name.clone(),
            kind: ddl::field_ddl(field),
            nullable: field.nullable,
        })
        .collect()
}

/// The text of the value in this row, as in CSV. The value must not be null or nested.
pub fn plain_text(cells: &Cells<'_>, row: usize) -> String {
    let mut text = Vec::new();
    json::write_plain(&mut text, cells, row, RenderOptions::default());
    String::from_utf8_lossy(&text).into_owned()
}

/// The fields of a result's schema. Empty if the result has no columns.
pub fn fields(schema: DataType) -> Vec<data_type::StructField> {
    if let Some(data_type::Kind::Struct(columns)) = schema.kind {
        columns.fields
    } else {
        Vec::new()
    }
}
