//! The statements that list names.

use libra_proto::sql::quoted;
use libra_proto::types::quoted_name;
use serde_json::json;

/// The start of the plug-in's statement that lists catalogs and their contents. A `listing` follows: see `proto/plugin`.
pub const SHOW_METADATA: &str = "SHOW JDBC METADATA ";

/// The names that an editor or a driver needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NameQuery {
    /// The tables and views of the current schema, and temporary views.
    Tables,
    /// The schemas of the current catalog.
    Schemas,
    /// The tables and views of a schema, whose name is written as in SQL. Spark adds the temporary views, without a detail.
    TablesOf(String),
    /// The columns of a table, whose name is written as in SQL.
    Columns(String),
    /// The contents of the object at this path, which starts with the catalog. A catalog contains schemas, a schema
    /// contains tables and views, and a table contains columns. An empty path lists the catalogs. The schema is one
    /// element, written as in SQL: `hr.eu` is a nested one.
    In(Vec<String>),
    /// Spark's keywords and built-in functions. The detail is `keywords`, or the function's group, such as `math_funcs`.
    BuiltIn,
}

impl NameQuery {
    /// The statement for the plug-in. `None` if Spark's own statement is used.
    pub fn to_listing(&self) -> Option<String> {
        let listing = match self {
            Self::Tables => json!({"what": "current-names"}),
            Self::BuiltIn => json!({"what": "built-in"}),
            Self::In(path) if path.len() <= 2 => {
                json!({"what": "names", "catalog": path.first(), "schema": path.get(1)})
            }
            Self::In(_) | Self::Schemas | Self::TablesOf(_) | Self::Columns(_) => return None,
        };
        Some(format!("{SHOW_METADATA}{listing}"))
    }

    /// Like [`Self::to_sql`], but lists only views. `None` unless this is [`Self::In`] with the path of a schema.
    pub fn views_sql(&self) -> Option<(String, [usize; 2])> {
        match self {
            Self::In(path) if path.len() == 2 => {
                Some((format!("SHOW VIEWS IN {}", dotted(path)), [1, 0]))
            }
            _ => None,
        }
    }

    /// Returns Spark's own statement, and the positions of two result columns: the name, and its details. `None` if
    /// only the plug-in can list the names.
    pub fn to_sql(&self) -> Option<(String, [usize; 2])> {
        Some(match self {
            Self::BuiltIn => return None,
            Self::Tables => ("SHOW TABLES".to_owned(), [1, 0]),
            Self::Schemas => ("SHOW SCHEMAS".to_owned(), [0, 1]),
            Self::TablesOf(schema) => (format!("SHOW TABLES IN {}", quoted_name(schema)), [1, 0]),
            Self::Columns(table) => (format!("DESCRIBE TABLE {}", quoted_name(table)), [0, 1]),
            Self::In(path) => match path.len() {
                0 => ("SHOW CATALOGS".to_owned(), [0, 1]),
                1 => (format!("SHOW SCHEMAS IN {}", dotted(path)), [0, 1]),
                2 => (format!("SHOW TABLES IN {}", dotted(path)), [1, 0]),
                _ => (format!("DESCRIBE TABLE {}", dotted(path)), [0, 1]),
            },
        })
    }
}

fn dotted(path: &[String]) -> String {
    let parts = path.iter().enumerate().map(|(level, part)| match level {
        1 => quoted_name(part),
        _ => quoted(part),
    });
    parts.collect::<Vec<_>>().join(".")
}
