//! Parses the columns of a table from the text of Spark's `SHOW TABLE EXTENDED`.

use std::iter::Peekable;
use std::str::Lines;

use arrow_schema::{Field, Schema};
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::{self, Kind, StructField};
use libra_storage::{arrow_schema, render};

/// Metadata key of a column's type name, as drivers expect it.
const TYPE_NAME: &str = "ARROW:FLIGHT:SQL:TYPE_NAME";

/// Parses a table's columns. Returns an empty schema if the text has no columns.
pub(super) fn read(information: &str) -> Schema {
    let mut lines = information.lines();
    if !lines.any(|line| line == "Schema: root") {
        return Schema::empty();
    }
    let columns = columns(&mut lines.peekable(), " |-- ");
    let schema = arrow_schema(&columns);
    let fields = schema.fields().iter().zip(render::columns(&columns));
    let fields = fields.map(|(field, column)| {
        let mut metadata = field.metadata().clone();
        metadata.insert(TYPE_NAME.to_owned(), column.kind);
        Field::clone(field).with_metadata(metadata)
    });
    Schema::new(fields.collect::<Vec<_>>())
}

/// Parses the columns of one nesting level.
fn columns(lines: &mut Peekable<Lines<'_>>, indent: &str) -> Vec<StructField> {
    let mut columns = Vec::new();
    while let Some(line) = lines.next_if(|line| line.starts_with(indent)) {
        let line = &line[indent.len()..];
        // `name: type (nullable = true)`. The line for a map's key has no parentheses.
        let (line, nullable) = match line.rsplit_once(" = ") {
            Some((line, flag)) if flag.ends_with(')') => {
                let line = line.rsplit_once(" (").map_or(line, |(line, _)| line);
                (line, flag.starts_with("true"))
            }
            _ => (line, false),
        };
        let (name, kind) = line.rsplit_once(": ").unwrap_or((line, ""));
        let parts = self::columns(lines, &format!(" |   {indent}"));
        columns.push(StructField {
            name: name.to_owned(),
            data_type: data_type(kind, parts).to_nested(),
            nullable,
            metadata: None,
        });
    }
    columns
}

fn data_type(name: &str, parts: Vec<StructField>) -> DataType {
    let (word, rest) = name.split_at(name.find(['(', ' ']).unwrap_or(name.len()));
    let numbers: Vec<i32> = rest
        .trim_matches(['(', ')'])
        .split(',')
        .filter_map(|it| it.trim().parse().ok())
        .collect();
    let number = |at: usize| numbers.get(at).copied();
    let mut parts = parts.into_iter();
    let mut part = || parts.next().unwrap_or_default();
    let kind = match word {
        "boolean" => Kind::Boolean(data_type::Boolean::default()),
        "byte" => Kind::Byte(data_type::Byte::default()),
        "short" => Kind::Short(data_type::Short::default()),
        "integer" => Kind::Integer(data_type::Integer::default()),
        "long" => Kind::Long(data_type::Long::default()),
        "float" => Kind::Float(data_type::Float::default()),
        "double" => Kind::Double(data_type::Double::default()),
        "decimal" => Kind::Decimal(data_type::Decimal {
            precision: number(0),
            scale: number(1),
        }),
        "string" | "char" | "varchar" => Kind::String(data_type::String::default()),
        "binary" => Kind::Binary(data_type::Binary::default()),
        "date" => Kind::Date(data_type::Date::default()),
        "timestamp" => Kind::Timestamp(data_type::Timestamp::default()),
        "timestamp_ntz" => Kind::TimestampNtz(data_type::TimestampNtz::default()),
        "time" => Kind::Time(data_type::Time {
            precision: number(0),
        }),
        "interval" if rest.contains("year") || rest.contains("month") => {
            Kind::YearMonthInterval(data_type::YearMonthInterval::default())
        }
        "interval" if rest.is_empty() => {
            Kind::CalendarInterval(data_type::CalendarInterval::default())
        }
        "interval" => Kind::DayTimeInterval(data_type::DayTimeInterval::default()),
        "variant" => Kind::Variant(data_type::Variant::default()),
        "array" => {
            let element = part();
            Kind::Array(data_type::Array {
                element_type: element.data_type,
                contains_null: element.nullable,
            })
        }
        "map" => {
            let (key, value) = (part(), part());
            Kind::Map(data_type::Map {
                key_type: key.data_type,
                value_type: value.data_type,
                value_contains_null: value.nullable,
            })
        }
        "struct" => Kind::Struct(data_type::Struct {
            fields: parts.collect(),
        }),
        _ => Kind::Null(data_type::Null::default()),
    };
    DataType { kind: Some(kind) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nested_spark_schema_is_converted_to_arrow() {
        let information = "\
Catalog: spark_catalog
Comment: root
Schema: root
 |-- id: long (nullable = false)
 |-- a: b: decimal(10,2) (nullable = true)
 |-- m: map (nullable = true)
 |    |-- key: string
 |    |-- value: array (valueContainsNull = true)
 |    |    |-- element: struct (containsNull = false)
 |    |    |    |-- x: interval day to second (nullable = true)
 |    |    |    |-- y: time(6) (nullable = true)
 |-- last: timestamp_ntz (nullable = true)

";
        let schema = read(information);
        let types = schema
            .fields()
            .iter()
            .map(|it| format!("{} {}", it.name(), it.data_type()));
        let types: Vec<_> = types.collect();
        assert_eq!(types[0], "id Int64");
        assert_eq!(types[1], "a: b Decimal128(10, 2)");
        assert!(
            types[2].contains("Duration(µs)") && types[2].contains("Time64(ns)"),
            "{types:?}"
        );
        assert_eq!(types[3], "last Timestamp(µs)");
        assert!(!schema.field(0).is_nullable() && schema.field(1).is_nullable());
        assert_eq!(schema.field(1).metadata()[TYPE_NAME], "decimal(10,2)");
        assert_eq!(read("Type: VIEW"), Schema::empty());
    }
}
