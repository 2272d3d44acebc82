//! Creates the Arrow schema for a result without batches. It is the schema that Spark would have sent with a batch. A
//! result has no batches if its first batch exceeds a limit.
//!
//! **Invariant:** this module is pure. Names, nullability and field metadata are the same as in Spark 4.3.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow_schema::{
    DECIMAL128_MAX_PRECISION, DataType, Field, Fields, IntervalUnit, Schema, TimeUnit,
};
use bytes::Bytes;
use libra_proto::spark::DataType as SparkType;
use libra_proto::spark::data_type::{Array, Kind, Map, Struct, StructField};

/// Time zone of TIMESTAMP columns. Spark would write the session's time zone. The difference only affects how clients
/// display the values.
const ZONE: &str = "UTC";

/// The Arrow schema of a result's columns.
pub fn arrow_schema(fields: &[StructField]) -> Schema {
    let fields = fields
        .iter()
        .map(|field| arrow_field(&field.name, &field.data_type, field.nullable));
    Schema::new(fields.collect::<Vec<_>>())
}

fn arrow_field(name: &str, kind: &Bytes, nullable: bool) -> Field {
    let kind = SparkType::nested(kind);
    Field::new(name, arrow_type(&kind), nullable).with_metadata(metadata(&kind))
}

/// Metadata with the precision of a type. Spark adds it if the Arrow type has no precision.
fn metadata(kind: &SparkType) -> HashMap<String, String> {
    const TIME: &str = "SPARK::time::precision";
    const NANOS: &str = "SPARK::timestampNanos::precision";
    let precision = if let Some(Kind::Time(time)) = &kind.kind {
        (TIME, time.precision.unwrap_or(6))
    } else if let Some(Kind::TimestampNtzNanos(nanos)) = &kind.kind {
        (NANOS, nanos.precision.unwrap_or(9))
    } else if let Some(Kind::TimestampLtzNanos(nanos)) = &kind.kind {
        (NANOS, nanos.precision.unwrap_or(9))
    } else {
        return HashMap::new();
    };
    HashMap::from([(precision.0.to_owned(), precision.1.to_string())])
}

/// The Arrow type of a Spark type. Unknown types become `Null`, which is safe because the result has no values.
fn arrow_type(kind: &SparkType) -> DataType {
    let Some(kind) = &kind.kind else {
        return DataType::Null;
    };
    match kind {
        Kind::Null(_) | Kind::Unparsed(_) => DataType::Null,
        Kind::Binary(_) => DataType::Binary,
        Kind::Boolean(_) => DataType::Boolean,
        Kind::Byte(_) => DataType::Int8,
        Kind::Short(_) => DataType::Int16,
        Kind::Integer(_) => DataType::Int32,
        Kind::Long(_) => DataType::Int64,
        Kind::Float(_) => DataType::Float32,
        Kind::Double(_) => DataType::Float64,
        Kind::Decimal(decimal) => DataType::Decimal128(
            u8::try_from(decimal.precision()).unwrap_or(DECIMAL128_MAX_PRECISION),
            i8::try_from(decimal.scale()).unwrap_or_default(),
        ),
        Kind::String(_) | Kind::Char(_) | Kind::VarChar(_) => DataType::Utf8,
        Kind::Date(_) => DataType::Date32,
        Kind::Timestamp(_) => timestamp(TimeUnit::Microsecond, Some(ZONE)),
        Kind::TimestampNtz(_) => timestamp(TimeUnit::Microsecond, None),
        Kind::TimestampLtzNanos(_) => timestamp(TimeUnit::Nanosecond, Some(ZONE)),
        Kind::TimestampNtzNanos(_) => timestamp(TimeUnit::Nanosecond, None),
        Kind::Time(_) => DataType::Time64(TimeUnit::Nanosecond),
        Kind::CalendarInterval(_) => DataType::Interval(IntervalUnit::MonthDayNano),
        Kind::YearMonthInterval(_) => DataType::Interval(IntervalUnit::YearMonth),
        Kind::DayTimeInterval(_) => DataType::Duration(TimeUnit::Microsecond),
        Kind::Array(array) => list(array),
        Kind::Map(entries) => map(entries),
        Kind::Struct(fields) => DataType::Struct(struct_fields(fields)),
        Kind::Variant(_) => DataType::Struct(variant_fields()),
        Kind::Geometry(spatial) => DataType::Struct(spatial_fields("geometry", spatial.srid)),
        Kind::Geography(spatial) => DataType::Struct(spatial_fields("geography", spatial.srid)),
        Kind::Udt(udt) => {
            let kind = udt.sql_type.as_ref().map(SparkType::nested);
            arrow_type(&kind.unwrap_or_default())
        }
    }
}

fn timestamp(unit: TimeUnit, zone: Option<&str>) -> DataType {
    DataType::Timestamp(unit, zone.map(Arc::from))
}

fn nested(name: &str, kind: &Bytes, nullable: bool) -> Arc<Field> {
    Arc::new(arrow_field(name, kind, nullable))
}

fn list(array: &Array) -> DataType {
    DataType::List(nested("element", &array.element_type, array.contains_null))
}

fn map(map: &Map) -> DataType {
    let key = nested("key", &map.key_type, false);
    let value = nested("value", &map.value_type, map.value_contains_null);
    let entries = Field::new_struct("entries", vec![key, value], false);
    DataType::Map(Arc::new(entries), false)
}

/// The Arrow fields of a struct. Repeated names get numbers, as in Spark: `a_0`, `a_1`.
fn struct_fields(fields: &Struct) -> Fields {
    let mut seen = HashSet::new();
    let repeated: HashSet<&String> = fields
        .fields
        .iter()
        .filter_map(|field| (!seen.insert(&field.name)).then_some(&field.name))
        .collect();
    let mut numbers: HashMap<&String, usize> = HashMap::new();
    let named = fields.fields.iter().map(|field| {
        let name = if repeated.contains(&field.name) {
            let number = numbers.entry(&field.name).or_default();
            *number += 1;
            format!("{}_{}", field.name, *number - 1)
        } else {
            field.name.clone()
        };
        nested(&name, &field.data_type, field.nullable)
    });
    named.collect()
}

fn variant_fields() -> Fields {
    let flag = HashMap::from([("variant".to_owned(), "true".to_owned())]);
    Fields::from(vec![
        Field::new("value", DataType::Binary, false),
        Field::new("metadata", DataType::Binary, false).with_metadata(flag),
    ])
}

fn spatial_fields(name: &str, srid: i32) -> Fields {
    let flags = HashMap::from([
        (name.to_owned(), "true".to_owned()),
        ("srid".to_owned(), srid.to_string()),
    ]);
    Fields::from(vec![
        Field::new("srid", DataType::Int32, false),
        Field::new("wkb", DataType::Binary, false).with_metadata(flags),
    ])
}
