//! Converts year-month intervals to month-day-nanosecond intervals, because PyArrow cannot read year-month intervals.
//! All other types are sent unchanged.

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_cast::cast;
use arrow_flight::decode::FlightRecordBatchStream;
use arrow_flight::encode::FlightDataEncoderBuilder;
use arrow_flight::error::FlightError;
use arrow_schema::{ArrowError, DataType, FieldRef, Fields, IntervalUnit, Schema, SchemaRef};
use futures::{StreamExt as _, TryStreamExt as _, future};
use libra_storage::Column;
use tonic::Status;

use super::messages::Messages;

/// Whether a column has intervals of years and months, including nested ones.
pub(super) fn are_in(columns: &[Column]) -> bool {
    let holds = |kind: &str| kind.contains("interval year") || kind.contains("interval month");
    columns.iter().any(|column| holds(&column.kind))
}

/// Converts the intervals in all rows.
pub(super) async fn readable(messages: Messages) -> Result<Messages, Status> {
    let messages = messages.map_err(FlightError::from);
    let mut batches = FlightRecordBatchStream::new_from_flight_data(messages);
    let first = batches.try_next().await?;
    let schema = batches.schema().map(|schema| Arc::new(with_days(schema)));
    let schema = schema.unwrap_or_else(|| Arc::new(Schema::empty()));
    let target = Arc::clone(&schema);
    let batches = futures::stream::iter(first.map(Ok)).chain(batches);
    let batches = batches.and_then(move |batch| {
        future::ready(converted(&batch, &target).map_err(FlightError::from))
    });
    let encoder = FlightDataEncoderBuilder::new().with_schema(schema);
    Ok(Box::pin(encoder.build(batches).map_err(Status::from)))
}

fn converted(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| cast(column, field.data_type()));
    RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_, _>>()?)
}

/// Converts a schema, to match the rows from [`readable`].
pub(super) fn with_days(schema: &Schema) -> Schema {
    Schema::new(fields(schema.fields()))
}

fn fields(fields: &Fields) -> Fields {
    fields.iter().map(field).collect()
}

fn field(field: &FieldRef) -> FieldRef {
    let kind = match field.data_type() {
        DataType::Interval(IntervalUnit::YearMonth) => {
            DataType::Interval(IntervalUnit::MonthDayNano)
        }
        DataType::List(element) => DataType::List(self::field(element)),
        DataType::Struct(parts) => DataType::Struct(fields(parts)),
        DataType::Map(entries, sorted) => DataType::Map(self::field(entries), *sorted),
        other => other.clone(),
    };
    Arc::new(field.as_ref().clone().with_data_type(kind))
}
