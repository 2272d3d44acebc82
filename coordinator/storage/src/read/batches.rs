//! Decoded batches, for a port that has its own format. [`crate::render::Cells`] reads their values.

use arrow_array::RecordBatch;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use libra_proto::spark::data_type::StructField;
use libra_proto::types::JobId;

use super::cursor::Cursor;
use super::rows::decode;
use super::{ReadError, ResultReader};
use crate::ipc;

impl ResultReader {
    /// The columns with Spark's own types.
    pub fn fields(&self) -> &[StructField] {
        &self.inner.fields
    }

    /// The batches from the one that has `row` on, each with the index of its first row.
    pub fn batches_from(
        &self,
        row: u64,
    ) -> BoxStream<'static, Result<(u64, RecordBatch), ReadError>> {
        let start = (self.clone(), Cursor::near(&self.inner, row));
        let stored = stream::try_unfold(start, move |(reader, mut cursor)| async move {
            let read = reader.run(move || {
                let stored = cursor.next_from(row)?;
                Ok((
                    stored.map(|it| decode(cursor.sealed(), &it)).transpose()?,
                    cursor,
                ))
            });
            let (batches, cursor) = read.await?;
            Ok::<_, ReadError>(batches.map(|it| (stream::iter(it).map(Ok), (reader, cursor))))
        });
        stored.try_flatten().boxed()
    }
}

/// Decodes a message of the Arrow stream that begins with the message `schema`.
///
/// # Errors
/// When the messages are not valid.
pub fn decode_message(
    job: JobId,
    schema: &[u8],
    message: &[u8],
) -> Result<Vec<RecordBatch>, ReadError> {
    let batches =
        ipc::split(&Bytes::from([schema, message].concat())).and_then(|it| ipc::decode(&it));
    batches.map_err(|error| ReadError::Unreadable {
        job,
        cause: error.to_string(),
    })
}
