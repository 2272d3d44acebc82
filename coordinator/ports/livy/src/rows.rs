//! Reads the rows of a result in Livy's form.

use libra_proto::spark::DataType;
use libra_proto::types::JobId;
use libra_service::{ServiceError, StatementSnapshot};
use libra_storage::RenderOptions;
use libra_storage::render;
use prost::Message as _;
use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::call::Call;
use crate::schema;

/// Maximum size of the rows as JSON. Livy's protocol has no pages.
const MAX_BYTES: usize = 64 << 20;

/// The columns and the rows of a result. Both are empty if the statement has no result table.
#[derive(Debug, Serialize)]
pub(crate) struct Table {
    schema: Value,
    data: Box<RawValue>,
}

/// Reads all rows of a statement that has succeeded. `None` if they exceed [`MAX_BYTES`].
pub(crate) async fn read(
    call: &Call,
    statement: &StatementSnapshot,
) -> Result<Option<Table>, ServiceError> {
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
    opened.require_rows(false)?;
    let mut text = String::from("[");
    let mut next = Some(0);
    while let Some(offset) = next
        && let Some(page) = opened.page(offset, u64::MAX, options).await?
    {
        let rows = page.rows.get();
        if text.len() + rows.len() > MAX_BYTES {
            return Ok(None);
        }
        text.extend((offset > 0).then_some(','));
        // Without its brackets, a page is a part of the whole list.
        text.push_str(&rows[1..rows.len() - 1]);
        next = page.next;
    }
    text.push(']');
    Ok(Some(Table {
        schema: schema::of_columns(&fields),
        data: RawValue::from_string(text).map_err(ServiceError::internal)?,
    }))
}

/// The error in place of a result that is too large.
pub(crate) fn too_large(job: JobId) -> String {
    format!(
        "[LIBRA_LIMIT_EXCEEDED] {job} has succeeded, but its rows exceed the {} MiB that a Livy response can have. Add a \
         LIMIT, or download them from /api/v1/statements/{job}/result on the REST port",
        MAX_BYTES >> 20
    )
}
