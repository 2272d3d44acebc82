//! Writes types in Spark's DDL syntax, in lower case as in `DESCRIBE`, but never shortened.
//!
//! **Invariant:** every type has a text. Unknown types become `unknown`.

use bytes::Bytes;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::{Kind, Struct, StructField, Udt};

/// Metadata key for the declared type of a char or varchar column. Spark sends the column's type itself as `string`.
const DECLARED_TYPE_KEY: &str = "__CHAR_VARCHAR_TYPE_STRING";

/// Spark 4.1 sends this collation for a plain string.
const DEFAULT_COLLATION: &str = "UTF8_BINARY";

/// The SRID that means "any" in a geometry or geography type.
const ANY_SRID: i32 = -1;

/// The type of a column as DDL text: the declared type if Spark has sent it.
pub(super) fn field_ddl(field: &StructField) -> String {
    declared(field).unwrap_or_else(|| inner(&field.data_type))
}

fn declared(field: &StructField) -> Option<String> {
    let metadata = field.metadata.as_deref()?;
    let metadata: serde_json::Value = serde_json::from_str(metadata).ok()?;
    Some(metadata.get(DECLARED_TYPE_KEY)?.as_str()?.to_owned())
}

fn unknown() -> String {
    "unknown".to_owned()
}

/// A type as DDL text.
pub(super) fn ddl(kind: &DataType) -> String {
    let Some(kind) = &kind.kind else {
        return unknown();
    };
    match kind {
        Kind::Decimal(decimal) => {
            let (precision, scale) = (decimal.precision(), decimal.scale());
            format!("decimal({precision},{scale})")
        }
        Kind::String(string) if !["", DEFAULT_COLLATION].contains(&string.collation.as_str()) => {
            format!("string collate {}", string.collation)
        }
        Kind::Char(char) => format!("char({})", char.length),
        Kind::VarChar(varchar) => format!("varchar({})", varchar.length),
        Kind::Time(time) => format!("time({})", time.precision.unwrap_or(6)),
        Kind::TimestampNtzNanos(nanos) => {
            format!("timestamp_ntz({})", nanos.precision.unwrap_or(9))
        }
        Kind::TimestampLtzNanos(nanos) => {
            format!("timestamp_ltz({})", nanos.precision.unwrap_or(9))
        }
        Kind::YearMonthInterval(interval) => {
            interval_ddl(&["year", "month"], interval.start_field, interval.end_field)
        }
        Kind::DayTimeInterval(interval) => interval_ddl(
            &["day", "hour", "minute", "second"],
            interval.start_field,
            interval.end_field,
        ),
        Kind::Array(array) => format!("array<{}>", inner(&array.element_type)),
        Kind::Struct(fields) => struct_ddl(fields),
        Kind::Map(map) => format!("map<{},{}>", inner(&map.key_type), inner(&map.value_type)),
        Kind::Geometry(geometry) => spatial_ddl("geometry", geometry.srid),
        Kind::Geography(geography) => spatial_ddl("geography", geography.srid),
        Kind::Udt(udt) => udt_ddl(udt),
        Kind::Unparsed(unparsed) => unparsed.data_type_string.clone(),
        plain => plain_ddl(plain).to_owned(),
    }
}

/// A type without parameters, as DDL text.
fn plain_ddl(kind: &Kind) -> &'static str {
    match kind {
        Kind::Null(_) => "void",
        Kind::Binary(_) => "binary",
        Kind::Boolean(_) => "boolean",
        Kind::Byte(_) => "tinyint",
        Kind::Short(_) => "smallint",
        Kind::Integer(_) => "int",
        Kind::Long(_) => "bigint",
        Kind::Float(_) => "float",
        Kind::Double(_) => "double",
        Kind::String(_) => "string",
        Kind::Date(_) => "date",
        Kind::Timestamp(_) => "timestamp",
        Kind::TimestampNtz(_) => "timestamp_ntz",
        Kind::CalendarInterval(_) => "interval",
        Kind::Variant(_) => "variant",
        _ => "unknown",
    }
}

/// A user-defined type as DDL text: its storage type if Spark has sent it, else its class. Spark sends the storage
/// type only if the type was defined in Python.
fn udt_ddl(udt: &Udt) -> String {
    match (&udt.sql_type, &udt.jvm_class) {
        (Some(kind), _) => inner(kind),
        (None, Some(class)) => format!("udt({class})"),
        (None, None) => udt.r#type.clone(),
    }
}

fn inner(kind: &Bytes) -> String {
    ddl(&DataType::nested(kind))
}

fn struct_ddl(fields: &Struct) -> String {
    let fields: Vec<String> = fields
        .fields
        .iter()
        .map(|field| format!("{}:{}", field.name, inner(&field.data_type)))
        .collect();
    format!("struct<{}>", fields.join(","))
}

/// An interval type as DDL text. `start` and `end` are indexes into `units`. Without them, the interval has all units.
fn interval_ddl(units: &[&str], start: Option<i32>, end: Option<i32>) -> String {
    let unit = |at: i32| {
        let at = usize::try_from(at).ok();
        at.and_then(|at| units.get(at))
            .copied()
            .unwrap_or("unknown")
    };
    let last = i32::try_from(units.len()).unwrap_or(i32::MAX) - 1;
    let (start, end) = (start.unwrap_or(0), end.unwrap_or(last));
    if start == end {
        format!("interval {}", unit(start))
    } else {
        format!("interval {} to {}", unit(start), unit(end))
    }
}

fn spatial_ddl(name: &str, srid: i32) -> String {
    if srid == ANY_SRID {
        format!("{name}(any)")
    } else {
        format!("{name}({srid})")
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::spark::data_type as kinds;

    use super::*;
    use crate::render::{columns, fields};
    use crate::testing::{array_of, field, int, spark, string, structure};

    fn interval(start: i32, end: i32) -> Kind {
        Kind::DayTimeInterval(kinds::DayTimeInterval {
            start_field: Some(start),
            end_field: Some(end),
        })
    }

    fn udt(sql_type: Option<Kind>) -> Kind {
        Kind::Udt(Udt {
            r#type: "udt".to_owned(),
            sql_type: sql_type.map(|kind| spark(kind).to_nested()),
            ..Udt::default()
        })
    }

    #[test]
    fn spark_types_render_as_ddl_strings() {
        let collated = |name: &str| {
            Kind::String(kinds::String {
                collation: name.to_owned(),
            })
        };
        let time = Kind::Time(kinds::Time { precision: Some(0) });
        let parts = vec![field("a b", int()), field("a b", array_of(string()))];
        for (kind, expected) in [
            (Kind::Null(kinds::Null {}), "void"),
            (collated("UNICODE_CI"), "string collate UNICODE_CI"),
            (array_of(collated("UTF8_BINARY")), "array<string>"),
            (Kind::Char(kinds::Char { length: 3 }), "char(3)"),
            (Kind::VarChar(kinds::VarChar { length: 3 }), "varchar(3)"),
            (time, "time(0)"),
            (interval(0, 3), "interval day to second"),
            (interval(1, 1), "interval hour"),
            (interval(7, 9), "interval unknown to unknown"),
            (
                Kind::YearMonthInterval(kinds::YearMonthInterval::default()),
                "interval year to month",
            ),
            (
                Kind::Geometry(kinds::Geometry { srid: -1 }),
                "geometry(any)",
            ),
            (
                Kind::Geography(kinds::Geography { srid: 4326 }),
                "geography(4326)",
            ),
            (
                array_of(structure(parts)),
                "array<struct<a b:int,a b:array<string>>>",
            ),
            (udt(Some(int())), "int"),
            (udt(None), "udt"),
        ] {
            assert_eq!(ddl(&spark(kind)), expected);
        }
        assert_eq!(ddl(&DataType::default()), "unknown");
    }

    #[test]
    fn columns_show_the_declared_type() {
        let mut declared = field("c", string());
        declared.metadata = Some(r#"{"__CHAR_VARCHAR_TYPE_STRING":"char(5)"}"#.to_owned());
        let mut commented = field("d", string());
        commented.metadata = Some(r#"{"comment":"x"}"#.to_owned());
        let schema = spark(structure(vec![declared, commented]));
        let columns = columns(&fields(schema));
        assert_eq!(
            serde_json::to_string(&columns).unwrap(),
            r#"[{"name":"c","type":"char(5)","nullable":true},{"name":"d","type":"string","nullable":true}]"#
        );
        assert!(fields(DataType::default()).is_empty());
    }
}
