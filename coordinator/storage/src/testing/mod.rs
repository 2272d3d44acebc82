//! Helpers for tests, which build results as Spark would send them. `nodes`: starts nodes that are connected to each
//! other.

pub(crate) mod nodes;

use std::path::Path;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow_ipc::CompressionType;
use arrow_ipc::writer::{IpcWriteOptions, StreamWriter};
use arrow_schema::{Field, Schema};
use bytes::Bytes;
use futures::TryStreamExt;
use libra_actors::ports::{ResultPart, ResultStorePort, ResultWriter};
use libra_proto::registry::ResultManifest;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::{self, Kind, StructField};
use libra_proto::types::{Epoch, JobId, NodeId};
use prost::Message;

use super::{Limits, LineFormat, RenderOptions, ResultReader, ResultStore, StoreOptions};

pub(crate) const JOB: JobId = JobId(7);
pub(crate) const EPOCH: Epoch = Epoch(3);
pub(crate) const UNLIMITED: Limits = Limits {
    max_rows: u64::MAX,
    max_bytes: u64::MAX,
};

/// A Spark type.
pub(crate) fn spark(kind: Kind) -> DataType {
    DataType { kind: Some(kind) }
}

pub(crate) fn long() -> Kind {
    Kind::Long(data_type::Long {})
}

pub(crate) fn int() -> Kind {
    Kind::Integer(data_type::Integer {})
}

pub(crate) fn array_of(kind: Kind) -> Kind {
    Kind::Array(data_type::Array {
        element_type: spark(kind).to_nested(),
        contains_null: true,
    })
}

pub(crate) fn string() -> Kind {
    Kind::String(data_type::String::default())
}

pub(crate) fn field(name: &str, kind: Kind) -> StructField {
    StructField {
        name: name.to_owned(),
        data_type: spark(kind).to_nested(),
        nullable: true,
        metadata: None,
    }
}

pub(crate) fn structure(fields: Vec<StructField>) -> Kind {
    Kind::Struct(data_type::Struct { fields })
}

/// The response with a result's schema, for these columns.
pub(crate) fn schema(fields: Vec<StructField>) -> ResultPart {
    ResultPart::Schema(spark(structure(fields)).encode_to_vec().into())
}

/// The columns of [`batch`].
pub(crate) fn columns() -> Vec<StructField> {
    vec![field("id", long()), field("name", string())]
}

/// An Arrow stream of one batch.
pub(crate) fn stream(
    columns: Vec<(&str, ArrayRef)>,
    compression: Option<CompressionType>,
) -> Bytes {
    let fields = columns
        .iter()
        .map(|(name, array)| Field::new(*name, array.data_type().clone(), true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let arrays = columns.into_iter().map(|(_, array)| array).collect();
    let batch = RecordBatch::try_new(Arc::clone(&schema), arrays).unwrap();
    let options = IpcWriteOptions::default()
        .try_with_compression(compression)
        .unwrap();
    let mut writer = StreamWriter::try_new_with_options(Vec::new(), &schema, options).unwrap();
    writer.write(&batch).unwrap();
    writer.finish().unwrap();
    writer.into_inner().unwrap().into()
}

/// A batch with the rows from `first` (inclusive) to `first + rows` (exclusive). The columns are the row number and a
/// text. The text is null in every third row, and empty in every fifth row.
pub(crate) fn batch(first: u64, rows: u64, compression: Option<CompressionType>) -> ResultPart {
    let ids = Int64Array::from_iter_values((first..first + rows).map(u64::cast_signed));
    let names = StringArray::from_iter((first..first + rows).map(name));
    let data = stream(
        vec![("id", Arc::new(ids)), ("name", Arc::new(names))],
        compression,
    );
    ResultPart::Batch {
        rows,
        start_offset: Some(first),
        data,
    }
}

/// A schema, and batches of equal size.
pub(crate) fn equal_batches(batches: u64, rows: u64) -> Vec<ResultPart> {
    let mut parts = vec![schema(columns())];
    parts.extend((0..batches).map(|number| batch(number * rows, rows, None)));
    parts
}

/// Splits a batch into pieces of `length` bytes, as Spark does if a batch is too large for one response.
pub(crate) fn in_pieces(batch: ResultPart, length: usize) -> Vec<ResultPart> {
    let ResultPart::Batch {
        rows,
        start_offset,
        data,
    } = batch
    else {
        return vec![batch];
    };
    let count = data.len().div_ceil(length);
    let piece = |at: usize| ResultPart::Chunk {
        rows,
        start_offset,
        index: at as u64,
        last: at + 1 == count,
        data: data.slice(at * length..data.len().min((at + 1) * length)),
    };
    (0..count).map(piece).collect()
}

/// The value in the text column of [`batch`], for this row.
pub(crate) fn name(row: u64) -> Option<String> {
    match row {
        row if row.is_multiple_of(3) => None,
        row if row.is_multiple_of(5) => Some(String::new()),
        row => Some(format!("row, \"{row}\"")),
    }
}

/// Opens a result store in this directory.
pub(crate) async fn store(dir: &Path, limits: Limits) -> ResultStore {
    ResultStore::open(store_options(dir, limits)).await.unwrap()
}

pub(crate) fn store_options(dir: &Path, limits: Limits) -> StoreOptions {
    StoreOptions {
        dir: dir.join("results"),
        node_id: NodeId(1),
        store_uuid: "uuid".to_owned(),
        inline_bytes: 0,
        limits,
    }
}

/// Stores these parts, followed by the end, as the result of [`JOB`]. Returns the manifest.
pub(crate) async fn stored(store: &ResultStore, parts: Vec<ResultPart>) -> ResultManifest {
    let mut writer = store.writer(JOB, EPOCH).await.unwrap();
    for (number, part) in parts.into_iter().enumerate() {
        writer.append(&format!("r{number}"), part).await.unwrap();
    }
    writer.append("end", ResultPart::Complete).await.unwrap();
    writer.seal().await.unwrap()
}

/// A store without limits. Its files live as long as the directory.
pub(crate) async fn temporary_store() -> (tempfile::TempDir, ResultStore) {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path(), UNLIMITED).await;
    (dir, store)
}

/// A part of a result, with its response id.
pub(crate) type Response = (String, ResultPart);

/// These parts and the end, with the ids `r0`, `r1`, …
pub(crate) fn completed(parts: impl IntoIterator<Item = ResultPart>) -> Vec<Response> {
    let parts = parts.into_iter().chain([ResultPart::Complete]);
    (0..).map(|at| format!("r{at}")).zip(parts).collect()
}

pub(crate) async fn append(writer: &mut dyn ResultWriter, responses: &[Response]) {
    for (id, part) in responses {
        writer.append(id, part.clone()).await.unwrap();
    }
}

/// The whole result as an Arrow stream.
pub(crate) async fn arrow(reader: &ResultReader) -> Bytes {
    let chunks: Vec<Bytes> = reader.arrow_stream().try_collect().await.unwrap();
    chunks.concat().into()
}

pub(crate) async fn csv(reader: &ResultReader, offset: u64, limit: Option<u64>) -> String {
    let stream = reader.lines(LineFormat::Csv, offset, limit);
    let chunks: Vec<Bytes> = stream.try_collect().await.unwrap();
    String::from_utf8(chunks.concat()).unwrap()
}

/// The rows of a page as JSON.
pub(crate) async fn json_rows(reader: &ResultReader, offset: u64, limit: u64) -> String {
    let page = reader.page(offset, limit, RenderOptions::default()).await;
    page.unwrap().rows.get().to_owned()
}

/// What a renderer writes.
pub(crate) fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::new();
    write(&mut out);
    String::from_utf8(out).unwrap()
}
