//! The values of one column in one batch: an Arrow array, combined with Spark's type.
//!
//! **Invariant:** [`Cells`] are created once per column and batch. After that, reading a value needs no type checks.

use arrow_array::cast::AsArray;
use arrow_array::types::{
    ArrowPrimitiveType, Date32Type, Decimal128Type, DurationMicrosecondType, Float32Type,
    Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, IntervalMonthDayNanoType,
    IntervalYearMonthType, Time64NanosecondType, TimestampMicrosecondType, TimestampNanosecondType,
};
use arrow_array::{Array, BooleanArray, ListArray, MapArray, PrimitiveArray, StructArray};
use arrow_schema::{DataType as ArrowType, Field, IntervalUnit};
use jiff::tz::TimeZone;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::{self, Kind};

use super::calendar::Unit;
use super::text::write_string;
use super::zone;
use crate::ipc;

/// The values of one column in one batch. The variants are Spark's types, with the matching Arrow arrays.
pub enum Cells<'a> {
    Void,
    Boolean(&'a BooleanArray),
    Byte(&'a PrimitiveArray<Int8Type>),
    Short(&'a PrimitiveArray<Int16Type>),
    Int(&'a PrimitiveArray<Int32Type>),
    Long(&'a PrimitiveArray<Int64Type>),
    Float(&'a PrimitiveArray<Float32Type>),
    Double(&'a PrimitiveArray<Float64Type>),
    Decimal(&'a PrimitiveArray<Decimal128Type>, i32),
    Text(Bytes<'a>),
    Binary(Bytes<'a>),
    Date(&'a PrimitiveArray<Date32Type>),
    Timestamp(&'a PrimitiveArray<TimestampMicrosecondType>, TimestampKind),
    TimestampNanos(&'a PrimitiveArray<TimestampNanosecondType>, TimestampKind),
    Time(&'a PrimitiveArray<Time64NanosecondType>),
    YearMonth(&'a PrimitiveArray<IntervalYearMonthType>),
    DayTime(&'a PrimitiveArray<DurationMicrosecondType>),
    Calendar(&'a PrimitiveArray<IntervalMonthDayNanoType>),
    Array(&'a ListArray, Box<Cells<'a>>),
    Map(&'a MapArray, Box<(Cells<'a>, Cells<'a>)>),
    Struct(&'a StructArray, Fields<'a>),
    Variant(&'a StructArray, Box<(Bytes<'a>, Bytes<'a>)>),
    Spatial(&'a StructArray, Bytes<'a>),
}

/// The kinds of timestamps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TimestampKind {
    /// TIMESTAMP: an instant, with the time zone of its session.
    Instant(TimeZone),
    /// TIMESTAMP, with the name of a time zone that is not in this build's database.
    InUnknownZone(String),
    /// TIMESTAMP_NTZ: a local date and time without a time zone.
    Local,
}

pub struct Fields<'a> {
    pub(super) cells: Vec<Cells<'a>>,
    /// The field names as JSON strings. `None` if a name occurs twice: then the struct is written as an array.
    pub(super) names: Option<Vec<Vec<u8>>>,
}

/// Strings or binary values, with 32-bit or 64-bit offsets. Spark's strings can have any bytes.
pub enum Bytes<'a> {
    Short(&'a arrow_array::BinaryArray),
    Long(&'a arrow_array::LargeBinaryArray),
    ShortText(&'a arrow_array::StringArray),
    LongText(&'a arrow_array::LargeStringArray),
}

impl<'a> Bytes<'a> {
    fn new(array: &'a dyn Array) -> Option<Self> {
        None.or_else(|| array.as_binary_opt().map(Self::Short))
            .or_else(|| array.as_binary_opt().map(Self::Long))
            .or_else(|| array.as_string_opt().map(Self::ShortText))
            .or_else(|| array.as_string_opt().map(Self::LongText))
    }

    pub(super) fn is_null(&self, row: usize) -> bool {
        match self {
            Self::Short(array) => array.is_null(row),
            Self::Long(array) => array.is_null(row),
            Self::ShortText(array) => array.is_null(row),
            Self::LongText(array) => array.is_null(row),
        }
    }

    pub(super) fn value(&self, row: usize) -> &'a [u8] {
        match self {
            Self::Short(array) => array.value(row),
            Self::Long(array) => array.value(row),
            Self::ShortText(array) => array.value(row).as_bytes(),
            Self::LongText(array) => array.value(row).as_bytes(),
        }
    }
}

fn primitive<T: ArrowPrimitiveType>(array: &dyn Array) -> Option<&PrimitiveArray<T>> {
    array.as_primitive_opt()
}

impl<'a> Cells<'a> {
    /// Pairs a column's Spark type with its array. `field` is the array's Arrow field. If the Spark type is unknown,
    /// or does not match the array, the values are rendered by their Arrow type. Values of an Arrow type that Spark
    /// never uses are rendered as null.
    pub fn new(kind: &DataType, field: &Field, array: &'a dyn Array) -> Self {
        let known = match &kind.kind {
            Some(Kind::Array(list)) => Self::array(list, array),
            Some(Kind::Map(map)) => Self::map(map, array),
            Some(Kind::Struct(fields)) => Self::fields(fields, array),
            Some(Kind::Udt(udt)) => udt
                .sql_type
                .as_ref()
                .map(|kind| Self::new(&DataType::nested(kind), field, array)),
            Some(Kind::Variant(_)) => Self::variant(array),
            Some(Kind::Geometry(_) | Kind::Geography(_)) => Self::spatial(array),
            Some(plain) => Self::plain(plain, array),
            None => None,
        };
        known.unwrap_or_else(|| Self::as_arrow(field, array))
    }

    /// Selects the format of the values by their Arrow type, also for the parts of nested values.
    fn as_arrow(field: &Field, array: &'a dyn Array) -> Self {
        let cells = match array.data_type() {
            ArrowType::Boolean => array.as_boolean_opt().map(Self::Boolean),
            ArrowType::Int8 => primitive(array).map(Self::Byte),
            ArrowType::Int16 => primitive(array).map(Self::Short),
            ArrowType::Int32 => primitive(array).map(Self::Int),
            ArrowType::Int64 => primitive(array).map(Self::Long),
            ArrowType::Float32 => primitive(array).map(Self::Float),
            ArrowType::Float64 => primitive(array).map(Self::Double),
            ArrowType::Decimal128(_, scale) => {
                let scale = i32::from(*scale);
                primitive(array).map(|values| Self::Decimal(values, scale))
            }
            ArrowType::Utf8 | ArrowType::LargeUtf8 => Bytes::new(array).map(Self::Text),
            ArrowType::Binary | ArrowType::LargeBinary if ipc::is_text(field) => {
                Bytes::new(array).map(Self::Text)
            }
            ArrowType::Binary | ArrowType::LargeBinary => Bytes::new(array).map(Self::Binary),
            ArrowType::Date32 => primitive(array).map(Self::Date),
            ArrowType::Timestamp(_, Some(_)) => {
                Self::timestamp(array, TimestampKind::instant(array))
            }
            ArrowType::Timestamp(_, None) => Self::timestamp(array, TimestampKind::Local),
            ArrowType::Time64(_) => primitive(array).map(Self::Time),
            ArrowType::Interval(IntervalUnit::YearMonth) => primitive(array).map(Self::YearMonth),
            ArrowType::Interval(_) => primitive(array).map(Self::Calendar),
            ArrowType::Duration(_) => primitive(array).map(Self::DayTime),
            ArrowType::List(_) => Self::array(&data_type::Array::default(), array),
            ArrowType::Map(..) => Self::map(&data_type::Map::default(), array),
            ArrowType::Struct(fields) => {
                let fields = fields.iter().map(|field| data_type::StructField {
                    name: field.name().clone(),
                    ..data_type::StructField::default()
                });
                let fields = fields.collect();
                Self::fields(&data_type::Struct { fields }, array)
            }
            _ => None,
        };
        cells.unwrap_or(Self::Void)
    }

    /// `None` if the Arrow type alone determines the format.
    fn plain(kind: &Kind, array: &'a dyn Array) -> Option<Self> {
        match kind {
            Kind::Null(_) => Some(Self::Void),
            Kind::Binary(_) => Bytes::new(array).map(Self::Binary),
            Kind::String(_) | Kind::Char(_) | Kind::VarChar(_) => Bytes::new(array).map(Self::Text),
            Kind::Decimal(decimal) => {
                primitive(array).map(|values| Self::Decimal(values, decimal.scale()))
            }
            Kind::Timestamp(_) | Kind::TimestampLtzNanos(_) => {
                Self::timestamp(array, TimestampKind::instant(array))
            }
            Kind::TimestampNtz(_) | Kind::TimestampNtzNanos(_) => {
                Self::timestamp(array, TimestampKind::Local)
            }
            _ => None,
        }
    }

    fn timestamp(array: &'a dyn Array, kind: TimestampKind) -> Option<Self> {
        match primitive(array) {
            Some(micros) => Some(Self::Timestamp(micros, kind)),
            None => primitive(array).map(|nanos| Self::TimestampNanos(nanos, kind)),
        }
    }

    fn array(list: &data_type::Array, array: &'a dyn Array) -> Option<Self> {
        let values = array.as_list_opt::<i32>()?;
        let ArrowType::List(item) = array.data_type() else {
            return None;
        };
        let kind = DataType::nested(&list.element_type);
        let items = Self::new(&kind, item, values.values());
        Some(Self::Array(values, Box::new(items)))
    }

    fn map(map: &data_type::Map, array: &'a dyn Array) -> Option<Self> {
        let values = array.as_map_opt()?;
        let [key, value] = values.entries().fields().as_ref() else {
            return None;
        };
        let (key_type, value_type) = (&map.key_type, &map.value_type);
        let keys = Self::new(&DataType::nested(key_type), key, values.keys());
        let items = Self::new(&DataType::nested(value_type), value, values.values());
        Some(Self::Map(values, Box::new((keys, items))))
    }

    fn fields(fields: &data_type::Struct, array: &'a dyn Array) -> Option<Self> {
        let values = array.as_struct_opt()?;
        if values.num_columns() != fields.fields.len() {
            return None;
        }
        let columns = values.fields().iter().zip(values.columns());
        let cells = fields.fields.iter().zip(columns);
        let cells = cells.map(|(field, (arrow, column))| {
            Self::new(&DataType::nested(&field.data_type), arrow, column)
        });
        let cells = cells.collect();
        let names = distinct_names(&fields.fields);
        Some(Self::Struct(values, Fields { cells, names }))
    }

    fn variant(array: &'a dyn Array) -> Option<Self> {
        let values = array.as_struct_opt()?;
        let value = Bytes::new(values.column_by_name("value")?)?;
        let metadata = Bytes::new(values.column_by_name("metadata")?)?;
        Some(Self::Variant(values, Box::new((value, metadata))))
    }

    fn spatial(array: &'a dyn Array) -> Option<Self> {
        let values = array.as_struct_opt()?;
        Some(Self::Spatial(
            values,
            Bytes::new(values.column_by_name("wkb")?)?,
        ))
    }

    /// Whether the value of a row is null.
    pub fn is_null(&self, row: usize) -> bool {
        match self {
            Self::Void => true,
            Self::Boolean(array) => array.is_null(row),
            Self::Byte(array) => array.is_null(row),
            Self::Short(array) => array.is_null(row),
            Self::Int(array) => array.is_null(row),
            Self::Long(array) => array.is_null(row),
            Self::Float(array) => array.is_null(row),
            Self::Double(array) => array.is_null(row),
            Self::Decimal(array, _) => array.is_null(row),
            Self::Text(bytes) | Self::Binary(bytes) => bytes.is_null(row),
            Self::Date(array) => array.is_null(row),
            Self::Timestamp(array, _) => array.is_null(row),
            Self::TimestampNanos(array, _) => array.is_null(row),
            Self::Time(array) => array.is_null(row),
            Self::YearMonth(array) => array.is_null(row),
            Self::DayTime(array) => array.is_null(row),
            Self::Calendar(array) => array.is_null(row),
            Self::Array(array, _) => array.is_null(row),
            Self::Map(array, _) => array.is_null(row),
            Self::Struct(array, _) | Self::Variant(array, _) | Self::Spatial(array, _) => {
                array.is_null(row)
            }
        }
    }
}

fn distinct_names(fields: &[data_type::StructField]) -> Option<Vec<Vec<u8>>> {
    let mut seen = std::collections::HashSet::new();
    fields
        .iter()
        .map(|field| {
            let mut name = Vec::new();
            write_string(&mut name, field.name.as_bytes());
            seen.insert(&field.name).then_some(name)
        })
        .collect()
}

impl TimestampKind {
    fn instant(array: &dyn Array) -> Self {
        let ArrowType::Timestamp(_, Some(name)) = array.data_type() else {
            return Self::Instant(TimeZone::UTC);
        };
        zone::parse_zone(name).map_or_else(|| Self::InUnknownZone(name.to_string()), Self::Instant)
    }

    /// The offset of the session's time zone from UTC at this time, in seconds. 0 without a known zone.
    pub(super) fn offset_at(&self, value: i64, unit: Unit) -> i32 {
        match self {
            Self::Instant(zone) => zone::offset_at(zone, value.div_euclid(unit.per_second())),
            Self::InUnknownZone(_) | Self::Local => 0,
        }
    }
}
