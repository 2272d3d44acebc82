//! Parses the columns of a table from the text of Spark's `SHOW TABLE EXTENDED`.

use std::iter::Peekable;
use std::str::Lines;

use arrow_schema::Schema;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::{self, Kind, StructField};
use libra_storage::{arrow_schema, render};

use super::months;
use super::types::{Source, described};

/// The SRID of a geometry or geography type that allows all.
const ANY_SRID: i32 = -1;

/// Parses a table's columns. Returns an empty schema if the text has no columns.
pub(super) fn read(information: &str, table: Source<'_>) -> Schema {
    let mut lines = information.lines();
    if !lines.any(|line| line == "Schema: root") {
        return Schema::empty();
    }
    let columns = columns(&mut lines.peekable(), " |-- ");
    let schema = described(&arrow_schema(&columns), &render::columns(&columns), table);
    months::with_days(&schema)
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
    let (name, collation) = name.split_once(" collate ").unwrap_or((name, ""));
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
        // Spark's protocol has no place for both a length and a collation.
        "char" if collation.is_empty() => Kind::Char(data_type::Char {
            length: number(0).unwrap_or_default(),
        }),
        "varchar" if collation.is_empty() => Kind::VarChar(data_type::VarChar {
            length: number(0).unwrap_or_default(),
        }),
        "string" | "char" | "varchar" => Kind::String(data_type::String {
            collation: collation.to_owned(),
        }),
        "binary" => Kind::Binary(data_type::Binary::default()),
        "date" => Kind::Date(data_type::Date::default()),
        "timestamp" => Kind::Timestamp(data_type::Timestamp::default()),
        "timestamp_ntz" if rest.is_empty() => {
            Kind::TimestampNtz(data_type::TimestampNtz::default())
        }
        "timestamp_ntz" => Kind::TimestampNtzNanos(data_type::TimestampNtzNanos {
            precision: number(0),
        }),
        "timestamp_ltz" => Kind::TimestampLtzNanos(data_type::TimestampLtzNanos {
            precision: number(0),
        }),
        "time" => Kind::Time(data_type::Time {
            precision: number(0),
        }),
        "interval" => interval(rest),
        "geometry" => Kind::Geometry(data_type::Geometry {
            srid: number(0).unwrap_or(ANY_SRID),
        }),
        "geography" => Kind::Geography(data_type::Geography {
            srid: number(0).unwrap_or(ANY_SRID),
        }),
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
        "void" => Kind::Null(data_type::Null::default()),
        _ => Kind::Unparsed(data_type::Unparsed {
            data_type_string: name.to_owned(),
        }),
    };
    DataType { kind: Some(kind) }
}

/// The interval type with these units, such as `day to second`.
fn interval(units: &str) -> Kind {
    let range = |all: &[&str]| {
        let mut found = (0..).zip(all).filter(|(_, unit)| units.contains(**unit));
        let start: i32 = found.next()?.0;
        Some((Some(start), Some(found.last().map_or(start, |it| it.0))))
    };
    if let Some((start_field, end_field)) = range(&["year", "month"]) {
        Kind::YearMonthInterval(data_type::YearMonthInterval {
            start_field,
            end_field,
        })
    } else if let Some((start_field, end_field)) = range(&["day", "hour", "minute", "second"]) {
        Kind::DayTimeInterval(data_type::DayTimeInterval {
            start_field,
            end_field,
        })
    } else {
        Kind::CalendarInterval(data_type::CalendarInterval::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: Source<'_> = Source::Table {
        catalog: "c",
        schema: "s",
        name: "t",
        is_view: false,
    };

    #[test]
    fn a_column_keeps_the_parameters_of_its_type() {
        for (kind, expected) in [
            ("decimal(10,2)", "DECIMAL 10 0"),
            ("varchar(7)", "VARCHAR 7 1"),
            ("string collate UTF8_LCASE", "STRING 2147483647 0"),
            ("timestamp_ltz(9)", "TIMESTAMP_LTZ 29 0"),
            ("interval month", "INTERVAL MONTH 0 0"),
            ("interval hour to second", "INTERVAL HOUR TO SECOND 0 0"),
            ("geography(4326)", "GEOGRAPHY 0 0"),
            ("vector", "vector 0 0"),
        ] {
            let information = format!("Schema: root\n |-- c: {kind} (nullable = true)");
            let schema = read(&information, TABLE);
            let found = ["TYPE_NAME", "PRECISION", "IS_CASE_SENSITIVE"]
                .map(|key| &*schema.field(0).metadata()[&format!("ARROW:FLIGHT:SQL:{key}")]);
            assert_eq!(found.join(" "), expected);
        }
    }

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
        let schema = read(information, TABLE);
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
        assert_eq!(read("Type: VIEW", TABLE), Schema::empty());
    }
}
