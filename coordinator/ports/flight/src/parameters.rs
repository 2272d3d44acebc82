//! Converts parameters from Arrow to the JSON format of REST.
//!
//! Integers are sent without a type, so that they become INT if they fit, as over REST. Python clients send only
//! BIGINT, which `LIMIT ?` does not accept.

use arrow_array::cast::AsArray as _;
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_flight::FlightData;
use arrow_flight::decode::FlightRecordBatchStream;
use arrow_flight::error::FlightError;
use arrow_schema::{ArrowError, DataType, Field, IntervalUnit, TimeUnit};
use futures::{Stream, StreamExt as _, TryStreamExt as _, future, stream};
use libra_proto::spark;
use libra_storage::render::{Cells, plain_text};
use serde_json::{Map, Value, json};
use tonic::Status;
use uuid::Uuid;

/// The parameters that a client has bound to a prepared statement.
#[derive(Debug, Default)]
pub(super) struct BoundParameters {
    /// Whether the client has bound any parameters. Without parameters, the statement runs once.
    pub(super) has_columns: bool,
    /// The parameters of each execution: a list for `?`, an object for named parameters.
    pub(super) rows: Vec<Value>,
}

/// Reads the parameters, one row for each execution of the statement. `has_markers` = whether the statement has `?`
/// instead of named parameters.
pub(super) async fn read(
    first: FlightData,
    rest: impl Stream<Item = Result<FlightData, Status>> + Send + 'static,
    has_markers: bool,
) -> Result<BoundParameters, Status> {
    let messages = stream::iter([Ok(first)]).chain(rest);
    // Clients without parameters send an empty message.
    let messages = messages.try_filter(|it| future::ready(!it.data_header.is_empty()));
    let messages = messages.map_err(FlightError::from);
    let mut batches = FlightRecordBatchStream::new_from_flight_data(messages);
    let mut bound = BoundParameters::default();
    while let Some(batch) = batches.try_next().await? {
        let rows = rows(&batch, has_markers);
        bound
            .rows
            .extend(rows.map_err(|error| Status::invalid_argument(error.to_string()))?);
    }
    // The schema comes from the stream, because without rows there may be no batch.
    let schema = batches.schema();
    bound.has_columns = schema.is_some_and(|schema| !schema.fields().is_empty());
    Ok(bound)
}

fn rows(batch: &RecordBatch, has_markers: bool) -> Result<Vec<Value>, ArrowError> {
    let schema = batch.schema_ref();
    if schema.fields().is_empty() {
        return Ok(Vec::new());
    }
    let columns = batch.columns().iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| Ok((field.name(), values(field, column)?)));
    let columns = columns.collect::<Result<Vec<_>, ArrowError>>()?;
    let row = |at: usize| {
        let values = columns
            .iter()
            .map(|(name, values)| ((*name).clone(), values[at].clone()));
        if has_markers {
            Value::Array(values.map(|(_, value)| value).collect())
        } else {
            Value::Object(Map::from_iter(values))
        }
    };
    Ok((0..batch.num_rows()).map(row).collect())
}

/// Converts the values of one column to JSON.
fn values(field: &Field, column: &ArrayRef) -> Result<Vec<Value>, ArrowError> {
    let refused = |why: &dyn std::fmt::Display| {
        let message = format!(
            "parameter `{}` has type {}: {why}",
            field.name(),
            column.data_type()
        );
        ArrowError::InvalidArgumentError(message)
    };
    if is_uuid(field) {
        return Ok(uuids(column));
    }
    let Some((arrow, form)) = target(column.data_type()) else {
        let why =
            "only scalar values are supported. Pass text, and convert it in SQL with from_json";
        return Err(refused(&why));
    };
    let options = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    let column = cast_with_options(column, &arrow, &options).map_err(|error| refused(&error))?;
    let cells = Cells::new(&spark::DataType::default(), field, column.as_ref());
    let value = |at: usize| {
        if *column.data_type() == DataType::Null || column.is_null(at) {
            return Value::Null;
        }
        let text = plain_text(&cells, at);
        match &form {
            Form::Text => Value::String(text),
            Form::Boolean => Value::Bool(text == "true"),
            Form::Whole => match text.parse::<i64>() {
                Ok(number) => Value::from(number),
                Err(_) => json!({"type": "DECIMAL(20,0)", "value": text}),
            },
            Form::Typed(kind) => json!({"type": kind, "value": text}),
        }
    };
    Ok((0..column.len()).map(value).collect())
}

/// The JSON format of a value.
enum Form {
    Text,
    Boolean,
    /// An integer without the name of its Spark type: it becomes INT if it fits.
    Whole,
    /// Text with the name of its Spark type.
    Typed(String),
}

/// The Arrow type that Spark uses for values of this type, and their JSON format. `None` for lists and other nested
/// types.
fn target(kind: &DataType) -> Option<(DataType, Form)> {
    let typed = |arrow, spark: &str| Some((arrow, Form::Typed(spark.to_owned())));
    match kind {
        DataType::Null => Some((DataType::Null, Form::Text)),
        DataType::Boolean => Some((DataType::Boolean, Form::Boolean)),
        DataType::Int8
        | DataType::Int16
        | DataType::Int32
        | DataType::Int64
        | DataType::UInt8
        | DataType::UInt16
        | DataType::UInt32 => Some((DataType::Int64, Form::Whole)),
        DataType::UInt64 => Some((DataType::Decimal128(20, 0), Form::Whole)),
        DataType::Float16 | DataType::Float32 => typed(DataType::Float32, "FLOAT"),
        DataType::Float64 => typed(DataType::Float64, "DOUBLE"),
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale)
        | DataType::Decimal256(precision, scale) => {
            // In Spark, the scale must be between 0 and the precision. So a negative scale becomes 0, and the
            // precision is increased if necessary.
            let zeros = scale.min(&0).unsigned_abs();
            let scale = *scale.max(&0);
            let digits = precision.saturating_add(zeros).max(scale.unsigned_abs());
            let digits = digits.min(38);
            (scale <= 38).then(|| {
                let spark = format!("DECIMAL({digits},{scale})");
                (DataType::Decimal128(digits, scale), Form::Typed(spark))
            })
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => {
            Some((DataType::LargeUtf8, Form::Text))
        }
        DataType::Binary
        | DataType::LargeBinary
        | DataType::BinaryView
        | DataType::FixedSizeBinary(_) => typed(DataType::LargeBinary, "BINARY"),
        DataType::Date32 | DataType::Date64 => typed(DataType::Date32, "DATE"),
        DataType::Time32(_) | DataType::Time64(_) => {
            typed(DataType::Time64(TimeUnit::Nanosecond), "TIME")
        }
        // The time zone is only for display: it does not change the instant.
        DataType::Timestamp(_, Some(_)) => {
            let utc = DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()));
            typed(utc, "TIMESTAMP")
        }
        DataType::Timestamp(_, None) => typed(
            DataType::Timestamp(TimeUnit::Microsecond, None),
            "TIMESTAMP_NTZ",
        ),
        DataType::Duration(_) => typed(
            DataType::Duration(TimeUnit::Microsecond),
            "INTERVAL DAY TO SECOND",
        ),
        DataType::Interval(IntervalUnit::YearMonth) => {
            typed(kind.clone(), "INTERVAL YEAR TO MONTH")
        }
        DataType::Interval(_) => typed(DataType::Interval(IntervalUnit::MonthDayNano), "INTERVAL"),
        DataType::Dictionary(_, values) => target(values),
        DataType::RunEndEncoded(_, values) => target(values.data_type()),
        _ => None,
    }
}

/// Whether a field has UUIDs, in the format of Python clients. Spark gets them as text.
fn is_uuid(field: &Field) -> bool {
    *field.data_type() == DataType::FixedSizeBinary(16)
        && field.extension_type_name() == Some("arrow.uuid")
}

fn uuids(column: &ArrayRef) -> Vec<Value> {
    let bytes = column.as_fixed_size_binary().iter();
    let uuids = bytes.map(|it| Uuid::from_slice(it?).ok());
    uuids
        .map(|it| it.map_or(Value::Null, |it| Value::from(it.to_string())))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::types::{Int8Type, Int32Type};
    use arrow_array::{
        Date64Array, Decimal64Array, Decimal128Array, Decimal256Array, DictionaryArray,
        DurationSecondArray, FixedSizeBinaryArray, Float32Array, Float64Array, Int64Array,
        LargeStringArray, ListArray, NullArray, StringViewArray, Time32SecondArray,
        TimestampNanosecondArray, TimestampSecondArray, UInt64Array,
    };
    use libra_proto::parameters::with_parameters;

    use super::*;

    fn value_of(column: impl Array + 'static) -> Value {
        let column: ArrayRef = Arc::new(column);
        let field = Field::new("a", column.data_type().clone(), true);
        let value = values(&field, &column).unwrap().swap_remove(0);
        let taken = with_parameters(String::new(), &json!([value]));
        assert!(taken.is_ok(), "{taken:?}");
        value
    }

    #[test]
    fn supported_arrow_types_convert_to_sql_parameters() {
        let typed = |kind: &str, value: &str| json!({"type": kind, "value": value});
        let noon = 1_767_268_800;
        let zone = |zone: &str| TimestampSecondArray::from(vec![noon]).with_timezone(zone);
        let categories: DictionaryArray<Int8Type> = vec!["x", "y"].into_iter().collect();
        for (found, expected) in [
            (value_of(NullArray::new(1)), Value::Null),
            (value_of(Int64Array::from(vec![2])), json!(2)),
            (value_of(UInt64Array::from(vec![2])), json!(2)),
            (
                value_of(UInt64Array::from(vec![u64::MAX])),
                typed("DECIMAL(20,0)", "18446744073709551615"),
            ),
            (
                value_of(Float64Array::from(vec![0.1])),
                typed("DOUBLE", "0.1"),
            ),
            (
                value_of(Float32Array::from(vec![f32::NEG_INFINITY])),
                typed("FLOAT", "-Infinity"),
            ),
            (value_of(LargeStringArray::from(vec!["x"])), json!("x")),
            (value_of(StringViewArray::from(vec!["x"])), json!("x")),
            (value_of(categories), json!("x")),
            (
                value_of(
                    Decimal64Array::from(vec![15])
                        .with_precision_and_scale(3, 1)
                        .unwrap(),
                ),
                typed("DECIMAL(3,1)", "1.5"),
            ),
            (
                value_of(
                    Decimal128Array::from(vec![5])
                        .with_precision_and_scale(2, -3)
                        .unwrap(),
                ),
                typed("DECIMAL(5,0)", "5000"),
            ),
            (
                value_of(
                    Decimal256Array::from(vec![arrow_buffer::i256::from_i128(150)])
                        .with_precision_and_scale(76, 2)
                        .unwrap(),
                ),
                typed("DECIMAL(38,2)", "1.50"),
            ),
            (
                value_of(zone("UTC")),
                typed("TIMESTAMP", "2026-01-01T12:00:00Z"),
            ),
            (
                value_of(zone("Europe/Berlin")),
                typed("TIMESTAMP", "2026-01-01T12:00:00Z"),
            ),
            (
                value_of(zone("+02:00")),
                typed("TIMESTAMP", "2026-01-01T12:00:00Z"),
            ),
            (
                value_of(TimestampNanosecondArray::from(vec![1_500])),
                typed("TIMESTAMP_NTZ", "1970-01-01T00:00:00.000001"),
            ),
            (
                value_of(Date64Array::from(vec![86_400_000])),
                typed("DATE", "1970-01-02"),
            ),
            (
                value_of(Time32SecondArray::from(vec![61])),
                typed("TIME", "00:01:01"),
            ),
            (
                value_of(DurationSecondArray::from(vec![-90])),
                typed("INTERVAL DAY TO SECOND", "PT-1M-30S"),
            ),
            (
                value_of(FixedSizeBinaryArray::try_from(vec![&[0_u8, 255]]).unwrap()),
                typed("BINARY", "AP8="),
            ),
        ] {
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn an_unsupported_parameter_is_rejected_with_its_name() {
        let list = ListArray::from_iter_primitive::<Int32Type, _, _>([Some([Some(1)])]);
        let large = arrow_buffer::i256::from_string(&"9".repeat(60)).unwrap();
        let columns: [ArrayRef; 2] = [Arc::new(list), Arc::new(Decimal256Array::from(vec![large]))];
        for column in columns {
            let field = Field::new("ids", column.data_type().clone(), true);
            let error = values(&field, &column).unwrap_err().to_string();
            assert!(error.contains("`ids`"), "{error}");
        }
    }

    #[test]
    fn a_uuid_parameter_converts_to_a_string() {
        let column: ArrayRef = Arc::new(FixedSizeBinaryArray::try_from(vec![&[1_u8; 16]]).unwrap());
        let name = ("ARROW:extension:name".to_owned(), "arrow.uuid".to_owned());
        let field = Field::new("a", column.data_type().clone(), true);
        let field = field.with_metadata([name]);
        let expected = json!("01010101-0101-0101-0101-010101010101");
        assert_eq!(values(&field, &column).unwrap(), [expected]);
    }
}
