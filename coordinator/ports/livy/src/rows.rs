//! Reads the rows of a result in Livy's form.

use libra_proto::spark::DataType;
use libra_service::{ServiceError, StatementSnapshot, unreadable};
use libra_storage::RenderOptions;
use libra_storage::render;
use prost::Message as _;
use serde::Serialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use crate::call::Call;
use crate::schema;

/// Maximum number of rows in a result, as in Livy by default.
const MAX_ROWS: u64 = 1_000;

/// The columns and the first rows of a result. Both are empty if the statement has no result table.
#[derive(Debug, Serialize)]
pub(crate) struct Table {
    schema: Value,
    data: Box<RawValue>,
}

/// Reads the first rows of a statement that has succeeded.
pub(crate) async fn read(
    call: &Call,
    statement: &StatementSnapshot,
) -> Result<Table, ServiceError> {
    let schema = statement.record.result.as_ref().map(|it| &it.schema);
    let schema = schema.map(|it| DataType::decode(it.as_slice()));
    let schema = schema.transpose().map_err(ServiceError::internal)?;
    let fields = render::fields(schema.unwrap_or_default());
    let opened = call
        .services
        .results
        .open_result(&call.caller, statement)
        .await?;
    let options = RenderOptions {
        decimal_as_number: true,
        ..RenderOptions::default()
    };
    let data = match opened.reader {
        Some(reader) => {
            let page = reader.page(0, MAX_ROWS, options).await;
            page.map_err(|error| unreadable(opened.job, error))?.rows
        }
        None => to_raw_value(&[(); 0]).map_err(ServiceError::internal)?,
    };
    Ok(Table {
        schema: schema::of_columns(&fields),
        data,
    })
}
