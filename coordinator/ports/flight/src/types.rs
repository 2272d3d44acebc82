//! Spark's types, as drivers see them: the list of all types, and the metadata of a column.
//!
//! **Invariant:** both come from one table, so that a client finds the type of each column in the list.

use std::sync::LazyLock;

use arrow_flight::error::FlightError;
use arrow_flight::sql::metadata::{XdbcTypeInfo, XdbcTypeInfoData, XdbcTypeInfoDataBuilder};
use arrow_flight::sql::{
    Nullable, Searchable, XdbcDataType as Xdbc, XdbcDatetimeSubcode as Subcode,
};
use arrow_schema::{DataType, Field, IntervalUnit, Schema};
use libra_service::ServiceError;
use libra_storage::Column;

/// The length of a string or a binary value whose type sets no limit.
const NO_LIMIT: i32 = i32::MAX;
const MAX_DECIMAL_DIGITS: i32 = 38;
/// Digits after the decimal point of the seconds, unless the type says otherwise.
const DEFAULT_SECOND_DIGITS: i32 = 6;
const MAX_SECOND_DIGITS: i32 = 9;

/// What determines the precision and the scale of a type.
#[derive(Clone, Copy)]
enum Size {
    /// The type has neither.
    None,
    /// A fixed precision, and no scale.
    Fixed(i32),
    /// A whole number with at most so many digits.
    Integer(i32),
    /// A floating-point number with so many significant digits.
    Float(i32),
    Decimal,
    /// The precision is the maximum length.
    Length,
    /// The precision is the length of the value as text. The number is the length without fractional seconds.
    Clock(i32),
    /// Microseconds, and no precision.
    Seconds,
}

/// A type's name without parameters, its code, its size, and what precedes the quoted part of a literal.
type Type = (&'static str, Xdbc, Size, Option<&'static str>);

#[rustfmt::skip]
const TYPES: [Type; 38] = [
    ("BOOLEAN", Xdbc::XdbcBit, Size::Fixed(1), None),
    ("TINYINT", Xdbc::XdbcTinyint, Size::Integer(3), None),
    ("SMALLINT", Xdbc::XdbcSmallint, Size::Integer(5), None),
    ("INT", Xdbc::XdbcInteger, Size::Integer(10), None),
    ("BIGINT", Xdbc::XdbcBigint, Size::Integer(19), None),
    ("FLOAT", Xdbc::XdbcReal, Size::Float(7), None),
    ("DOUBLE", Xdbc::XdbcDouble, Size::Float(15), None),
    ("DECIMAL", Xdbc::XdbcDecimal, Size::Decimal, None),
    ("STRING", Xdbc::XdbcVarchar, Size::Length, Some("")),
    ("VARCHAR", Xdbc::XdbcVarchar, Size::Length, Some("")),
    ("CHAR", Xdbc::XdbcChar, Size::Length, Some("")),
    ("BINARY", Xdbc::XdbcVarbinary, Size::Length, Some("X")),
    ("DATE", Xdbc::XdbcDate, Size::Fixed(10), Some("DATE")),
    ("TIME", Xdbc::XdbcTime, Size::Clock(8), Some("TIME")),
    ("TIMESTAMP", Xdbc::XdbcTimestamp, Size::Clock(19), Some("TIMESTAMP")),
    ("TIMESTAMP_LTZ", Xdbc::XdbcTimestamp, Size::Clock(19), Some("TIMESTAMP_LTZ")),
    ("TIMESTAMP_NTZ", Xdbc::XdbcTimestamp, Size::Clock(19), Some("TIMESTAMP_NTZ")),
    ("INTERVAL YEAR", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL YEAR TO MONTH", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL MONTH", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL DAY", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL DAY TO HOUR", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL DAY TO MINUTE", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL DAY TO SECOND", Xdbc::XdbcInterval, Size::Seconds, None),
    ("INTERVAL HOUR", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL HOUR TO MINUTE", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL HOUR TO SECOND", Xdbc::XdbcInterval, Size::Seconds, None),
    ("INTERVAL MINUTE", Xdbc::XdbcInterval, Size::None, None),
    ("INTERVAL MINUTE TO SECOND", Xdbc::XdbcInterval, Size::Seconds, None),
    ("INTERVAL SECOND", Xdbc::XdbcInterval, Size::Seconds, None),
    // Flight SQL has no codes for the remaining types.
    ("INTERVAL", Xdbc::XdbcUnknownType, Size::Seconds, None),
    ("ARRAY", Xdbc::XdbcUnknownType, Size::None, None),
    ("MAP", Xdbc::XdbcUnknownType, Size::None, None),
    ("STRUCT", Xdbc::XdbcUnknownType, Size::None, None),
    ("VARIANT", Xdbc::XdbcUnknownType, Size::None, None),
    ("GEOMETRY", Xdbc::XdbcUnknownType, Size::None, None),
    ("GEOGRAPHY", Xdbc::XdbcUnknownType, Size::None, None),
    ("VOID", Xdbc::XdbcUnknownType, Size::None, None),
];

/// Spark cannot compare values of these types.
const NOT_COMPARABLE: [&str; 5] = ["INTERVAL", "MAP", "VARIANT", "GEOMETRY", "GEOGRAPHY"];

static TYPE_INFO: LazyLock<Result<XdbcTypeInfoData, FlightError>> = LazyLock::new(|| {
    let mut types = XdbcTypeInfoDataBuilder::new();
    for kind in TYPES {
        types.append(info_of(kind));
    }
    types.build()
});

/// The response to `GetXdbcTypeInfo`.
pub(super) fn type_info() -> Result<&'static XdbcTypeInfoData, ServiceError> {
    TYPE_INFO.as_ref().map_err(ServiceError::internal)
}

fn info_of((name, code, size, literal): Type) -> XdbcTypeInfo {
    let (parameters, largest): (&[&str], &[i32]) = match (size, name) {
        (Size::Decimal, _) => (&["precision", "scale"], &[MAX_DECIMAL_DIGITS; 2]),
        (_, "VARCHAR" | "CHAR") => (&["length"], &[NO_LIMIT]),
        (Size::Clock(_), _) => (&[], &[MAX_SECOND_DIGITS]),
        _ => (&[], &[]),
    };
    let (precision, scale) = size.precision_and_scale(largest);
    let is_number = matches!(size, Size::Integer(_) | Size::Float(_) | Size::Decimal);
    let is_datetime = matches!(code, Xdbc::XdbcDate | Xdbc::XdbcTime | Xdbc::XdbcTimestamp);
    XdbcTypeInfo {
        type_name: name.to_owned(),
        data_type: code,
        column_size: precision,
        literal_prefix: literal.map(|it| format!("{it}'")),
        literal_suffix: literal.map(|_| "'".to_owned()),
        create_params: (!parameters.is_empty())
            .then(|| parameters.iter().map(|&it| it.to_owned()).collect()),
        nullable: Nullable::NullabilityNullable,
        case_sensitive: is_text(code),
        searchable: match name {
            _ if NOT_COMPARABLE.contains(&name) => Searchable::None,
            _ if is_text(code) => Searchable::Full,
            // All comparisons but LIKE.
            _ => Searchable::Basic,
        },
        unsigned_attribute: is_number.then_some(false),
        auto_increment: is_number.then_some(false),
        local_type_name: Some(name.to_owned()),
        minimum_scale: scale.map(|scale| if largest.is_empty() { scale } else { 0 }),
        maximum_scale: scale,
        sql_data_type: if is_datetime {
            Xdbc::XdbcDatetime
        } else {
            code
        },
        datetime_subcode: match code {
            // The subcodes of a year and of a date have the same number.
            Xdbc::XdbcDate => Some(Subcode::XdbcSubcodeYear),
            Xdbc::XdbcTime => Some(Subcode::XdbcSubcodeTime),
            Xdbc::XdbcTimestamp => Some(Subcode::XdbcSubcodeTimestamp),
            _ => Subcode::from_str_name(&format!("XDBC_SUBCODE_{}", name.replace(' ', "_")))
                .filter(|_| code == Xdbc::XdbcInterval),
        },
        num_prec_radix: is_number.then_some(10),
        ..XdbcTypeInfo::default()
    }
}

fn is_text(code: Xdbc) -> bool {
    matches!(code, Xdbc::XdbcVarchar | Xdbc::XdbcChar)
}

impl Size {
    /// `parameters` are the numbers in parentheses after the type's name.
    fn precision_and_scale(self, parameters: &[i32]) -> (Option<i32>, Option<i32>) {
        let first = parameters.first().copied();
        match self {
            Self::None => (None, None),
            Self::Fixed(precision) | Self::Float(precision) => (Some(precision), None),
            Self::Integer(digits) => (Some(digits), Some(0)),
            Self::Decimal => (first, parameters.get(1).copied()),
            Self::Length => (first.or(Some(NO_LIMIT)), None),
            Self::Clock(whole) => {
                let digits = first.unwrap_or(DEFAULT_SECOND_DIGITS);
                let fraction = if digits == 0 { 0 } else { 1 + digits };
                (Some(whole + fraction), Some(digits))
            }
            Self::Seconds => (None, Some(DEFAULT_SECOND_DIGITS)),
        }
    }
}

/// What the columns of a schema belong to.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// The result of a query. Without `with_lengths`, strings and binary values get the length 0, which means unknown.
    Result { with_lengths: bool },
    Table {
        catalog: &'a str,
        schema: &'a str,
        name: &'a str,
        is_view: bool,
    },
}

/// Adds Flight SQL's metadata to each field. `columns` has the Spark types of the same fields.
pub(super) fn described(schema: &Schema, columns: &[Column], source: Source<'_>) -> Schema {
    let fields = schema.fields().iter().enumerate().map(|(at, field)| {
        let ddl = columns.get(at).map_or("unknown", |column| &column.kind);
        let mut metadata = field.metadata().clone();
        for (key, value) in column_metadata(field, ddl, source) {
            metadata.insert(format!("ARROW:FLIGHT:SQL:{key}"), value);
        }
        Field::clone(field).with_metadata(metadata)
    });
    Schema::new(fields.collect::<Vec<_>>()).with_metadata(schema.metadata().clone())
}

fn column_metadata(field: &Field, ddl: &str, source: Source<'_>) -> Vec<(&'static str, String)> {
    let (plain, collation) = ddl.split_once(" collate ").unwrap_or((ddl, ""));
    let (name, parameters) = plain.split_once('(').unwrap_or((plain, ""));
    let parameters = parameters.trim_end_matches(')').split(',');
    let parameters: Vec<i32> = parameters.filter_map(|it| it.trim().parse().ok()).collect();
    // A nested type keeps its whole text as its name, because nothing else tells a client its parts.
    let known = TYPES.into_iter().find(|it| it.0.eq_ignore_ascii_case(name));
    let (name, code, size, _) = known.unwrap_or(("", Xdbc::XdbcUnknownType, Size::None, None));
    let (precision, scale) = match (size, source) {
        (
            Size::Length,
            Source::Result {
                with_lengths: false,
            },
        ) => (None, None),
        _ => size.precision_and_scale(&parameters),
    };
    let ignores_case = |part: &str| {
        ["LCASE", "CI"]
            .iter()
            .any(|it| it.eq_ignore_ascii_case(part))
    };
    let is_case_sensitive = is_text(code) && !collation.split('_').skip(1).any(ignores_case);
    let is_read_only = !matches!(source, Source::Table { is_view: false, .. });
    let flag = |value: bool| u8::from(value).to_string();
    let mut metadata = vec![
        ("TYPE_NAME", known.map_or(ddl, |_| name).to_owned()),
        // Never omitted: the ODBC driver would assume 1,024 characters, also for the text of a nested value.
        ("PRECISION", precision.unwrap_or(0).to_string()),
        ("IS_SEARCHABLE", flag(is_comparable(field))),
        ("IS_CASE_SENSITIVE", flag(is_case_sensitive)),
        ("IS_READ_ONLY", flag(is_read_only)),
        ("IS_AUTO_INCREMENT", flag(false)),
    ];
    metadata.extend(scale.map(|scale| ("SCALE", scale.to_string())));
    if let Source::Table {
        catalog,
        schema,
        name,
        ..
    } = source
    {
        let names = [
            ("CATALOG_NAME", catalog),
            ("SCHEMA_NAME", schema),
            ("TABLE_NAME", name),
        ];
        metadata.extend(names.map(|(key, name)| (key, name.to_owned())));
    }
    metadata
}

/// Whether none of [`NOT_COMPARABLE`] is in a field, at any depth. Reads the Arrow type, because the names of a struct's
/// fields can imitate types in the DDL text.
fn is_comparable(field: &Field) -> bool {
    // Spark sends these types as structs, and marks one of their fields.
    let marks = ["variant", "geometry", "geography"];
    match field.data_type() {
        DataType::Map(..) | DataType::Interval(IntervalUnit::MonthDayNano) => false,
        DataType::List(element) => is_comparable(element),
        DataType::Struct(fields) => fields.iter().all(|it| is_comparable(it)),
        _ => !marks.iter().any(|it| field.metadata().contains_key(it)),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    const RESULT: Source<'_> = Source::Result { with_lengths: true };

    /// The values of some keys, with `-` for a missing one.
    fn values(ddl: &str, kind: DataType, source: Source<'_>, keys: &str) -> String {
        let column = Column {
            name: "c".to_owned(),
            kind: ddl.to_owned(),
            nullable: true,
        };
        let schema = Schema::new(vec![Field::new("c", kind, true)]);
        let schema = described(&schema, &[column], source);
        let metadata = schema.field(0).metadata();
        let value = |key| metadata.get(&format!("ARROW:FLIGHT:SQL:{key}"));
        let values = keys.split(' ').map(|key| value(key).map_or("-", |it| it));
        values.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_column_has_the_name_precision_and_scale_of_its_type() {
        for (ddl, expected) in [
            ("bigint", "BIGINT 19 0 0"),
            ("double", "DOUBLE 15 - 0"),
            ("decimal(3,2)", "DECIMAL 3 2 0"),
            ("string", "STRING 2147483647 - 1"),
            ("string collate UNICODE_AI", "STRING 2147483647 - 1"),
            ("string collate UNICODE_CI_AI", "STRING 2147483647 - 0"),
            ("varchar(7) collate UTF8_LCASE", "VARCHAR 7 - 0"),
            ("binary", "BINARY 2147483647 - 0"),
            ("time(0)", "TIME 8 0 0"),
            ("timestamp", "TIMESTAMP 26 6 0"),
            ("timestamp_ntz(9)", "TIMESTAMP_NTZ 29 9 0"),
            ("interval hour to second", "INTERVAL HOUR TO SECOND 0 6 0"),
            ("geometry(any)", "GEOMETRY 0 - 0"),
            ("array<decimal(3,2)>", "array<decimal(3,2)> 0 - 0"),
            ("udt(a.B)", "udt(a.B) 0 - 0"),
        ] {
            let keys = "TYPE_NAME PRECISION SCALE IS_CASE_SENSITIVE";
            assert_eq!(values(ddl, DataType::Null, RESULT, keys), expected);
        }
    }

    #[test]
    fn a_result_without_lengths_still_has_the_precision_of_numbers() {
        let source = Source::Result {
            with_lengths: false,
        };
        for (ddl, expected) in [("string", "0"), ("char(3)", "0"), ("decimal(3,2)", "3")] {
            assert_eq!(values(ddl, DataType::Null, source, "PRECISION"), expected);
        }
    }

    #[test]
    fn a_column_is_searchable_unless_it_contains_a_type_that_spark_cannot_compare() {
        let list = |kind| DataType::new_list(kind, true);
        let structure = |field: Field| DataType::Struct(vec![field].into());
        let part = Field::new("variant", DataType::Binary, false);
        let mark = HashMap::from([("variant".to_owned(), "true".to_owned())]);
        let variant = structure(part.clone().with_metadata(mark));
        let map = Field::new_map("m", "entries", part.clone(), part.clone(), false, true);
        for (kind, expected) in [
            (list(structure(part)), "1"),
            (DataType::Interval(IntervalUnit::YearMonth), "1"),
            (DataType::Interval(IntervalUnit::MonthDayNano), "0"),
            (list(variant), "0"),
            (structure(map), "0"),
        ] {
            let found = values("", kind.clone(), RESULT, "IS_SEARCHABLE");
            assert_eq!(found, expected, "{kind}");
        }
    }

    #[test]
    fn only_the_columns_of_a_table_are_writable() {
        let table = |is_view| Source::Table {
            catalog: "c",
            schema: "s",
            name: "t",
            is_view,
        };
        for (source, expected) in [
            (table(false), "c s t 0"),
            (table(true), "c s t 1"),
            (RESULT, "- - - 1"),
        ] {
            let keys = "CATALOG_NAME SCHEMA_NAME TABLE_NAME IS_READ_ONLY";
            assert_eq!(values("int", DataType::Int32, source, keys), expected);
        }
    }

    #[test]
    fn the_list_of_types_has_limits_and_a_subcode_for_each_interval() {
        let all = TYPES.map(info_of);
        let decimal = all.iter().find(|it| it.type_name == "DECIMAL").unwrap();
        assert_eq!(
            [
                decimal.column_size,
                decimal.minimum_scale,
                decimal.maximum_scale
            ],
            [Some(38), Some(0), Some(38)]
        );
        for kind in all.iter().filter(|it| it.data_type == Xdbc::XdbcInterval) {
            assert!(kind.datetime_subcode.is_some(), "{}", kind.type_name);
        }
        let listed = type_info().unwrap().record_batch(None).unwrap();
        assert_eq!(listed.num_rows(), TYPES.len());
    }
}
