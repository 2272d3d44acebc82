//! Splits and decodes Arrow IPC streams, and shortens them to a number of rows.
//!
//! **Invariant:** splitting only reads the heads of messages, so bodies stay exactly as Spark sent them. Strings are
//! decoded as bytes, because Spark allows strings that are not valid UTF-8, and Arrow would refuse a whole batch with
//! such a string. Messages are verified with a higher limit for nested types than that of Arrow's readers, which
//! refuse types with more than about 60 levels.

use std::collections::HashMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_buffer::Buffer;
use arrow_ipc::reader::RecordBatchDecoder;
use arrow_ipc::writer::StreamWriter;
use arrow_ipc::{CompressionType, MessageHeader, convert, root_as_message_with_opts};
use arrow_schema::{ArrowError, DataType, Field, FieldRef, Schema};
use bytes::Bytes;
use flatbuffers::VerifierOptions;
use libra_proto::spark;
use thiserror::Error;

/// The marker in the first 4 bytes of every message.
const CONTINUATION: u32 = u32::MAX;

/// Number of bytes before a message's head: the marker and the length of the head, 4 bytes each.
const PREFIX_LEN: usize = 8;

/// The end of a stream: a message without a head.
pub(crate) const END_OF_STREAM: &[u8] = &[0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];

/// A decoded field has this key in its metadata if its values were text. Without the key, the field would look like a
/// binary field, because decoding turns text into bytes.
const TEXT_MARKER: &str = "libra.text";

/// Maximum nesting depth of a message's head. A level of a Spark type can need two levels in Arrow, as in maps, and
/// the schema and the message add some more.
const MAX_DEPTH: usize = 2 * spark::DataType::MAX_NESTING_LEVELS + 8;

/// The Arrow stream is invalid.
#[derive(Debug, Error)]
pub(crate) enum IpcError {
    #[error("an Arrow message is cut short or has no valid header")]
    BadMessage,
    #[error("an Arrow stream does not begin with a schema")]
    NoSchema,
    #[error("an Arrow stream holds a message of kind {0}, which Spark does not send")]
    Unexpected(&'static str),
    #[error("an Arrow batch does not decode: {0}")]
    Arrow(#[from] ArrowError),
    #[error("an Arrow batch refers to bytes outside of its body")]
    BadBuffers,
    #[error("an Arrow batch does not decode")]
    Undecodable,
    #[error("a batch has {stored} columns, the schema {named}")]
    Columns { stored: usize, named: usize },
    #[error("an Arrow batch is compressed with a codec that is not known")]
    UnknownCodec,
}

/// A message of an Arrow IPC stream. It consists of a prefix (a marker and the length of the head), the head and the
/// body. The body may be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    /// The whole message, as Spark sent it.
    pub bytes: Bytes,
    /// Position of the head in `bytes`.
    head: Range<usize>,
}

impl Message {
    /// The head, which describes the message.
    pub(crate) fn head(&self) -> Bytes {
        self.bytes.slice(self.head.clone())
    }

    pub(crate) fn body(&self) -> Bytes {
        self.bytes.slice(self.head.end..)
    }
}

/// An Arrow IPC stream, split into its messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Split {
    pub schema: Message,
    /// All messages between the schema and the end marker.
    pub(crate) batches: Vec<Message>,
}

/// Splits a stream into its messages.
pub(crate) fn split(stream: &Bytes) -> Result<Split, IpcError> {
    let mut rest = stream.clone();
    let schema = next_message(&mut rest)?.ok_or(IpcError::NoSchema)?;
    if head(&schema)?.header_type() != MessageHeader::Schema {
        return Err(IpcError::NoSchema);
    }
    let mut batches = Vec::new();
    while let Some(message) = next_message(&mut rest)? {
        batches.push(message);
    }
    Ok(Split { schema, batches })
}

/// Checks `begin`, the first bytes of a result's first batch. The schema must have `columns` columns, and the
/// compression must be known: otherwise nobody could read the result. Ignores a head that is not completely in
/// `begin`.
pub(crate) fn check_start(begin: &Bytes, columns: usize) -> Result<(), IpcError> {
    let Some(head) = head_range(begin)?.filter(|head| head.end <= begin.len()) else {
        return Ok(());
    };
    let schema_head = parse(begin.get(head.clone()).unwrap_or_default())?;
    let schema = schema_head.header_as_schema().ok_or(IpcError::NoSchema)?;
    let stored = convert::try_fb_to_schema(schema)?.fields().len();
    if stored != columns {
        let named = columns;
        return Err(IpcError::Columns { stored, named });
    }
    let rest = begin.slice(head.end..);
    if rest.len() < PREFIX_LEN {
        return Ok(());
    }
    let Some(head) = head_range(&rest)?.filter(|head| head.end <= rest.len()) else {
        return Ok(());
    };
    let head = parse(rest.get(head).unwrap_or_default())?;
    check_codec(&record_batch(&head)?)
}

/// Finds the head of the message at the start of `bytes`. `None` at the end marker or if `bytes` is empty.
fn head_range(bytes: &Bytes) -> Result<Option<Range<usize>>, IpcError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let (marker, after) = bytes.split_first_chunk().ok_or(IpcError::BadMessage)?;
    let (length, _) = after.split_first_chunk().ok_or(IpcError::BadMessage)?;
    if u32::from_le_bytes(*marker) != CONTINUATION {
        return Err(IpcError::BadMessage);
    }
    let length = u32::from_le_bytes(*length) as usize;
    Ok((length > 0).then_some(PREFIX_LEN..PREFIX_LEN + length))
}

/// Removes the next message from `rest` and returns it. `None` at the end marker or if `rest` is empty.
fn next_message(rest: &mut Bytes) -> Result<Option<Message>, IpcError> {
    let Some(head) = head_range(rest)? else {
        return Ok(None);
    };
    let message = parse(rest.get(head.clone()).ok_or(IpcError::BadMessage)?)?;
    let body = usize::try_from(message.bodyLength()).map_err(|_| IpcError::BadMessage)?;
    let end = head.end.checked_add(body);
    let end = end.filter(|end| *end <= rest.len());
    Ok(Some(Message {
        bytes: rest.split_to(end.ok_or(IpcError::BadMessage)?),
        head,
    }))
}

fn parse(head: &[u8]) -> Result<arrow_ipc::Message<'_>, IpcError> {
    let options = VerifierOptions {
        max_depth: MAX_DEPTH,
        ..VerifierOptions::default()
    };
    root_as_message_with_opts(&options, head).map_err(|_| IpcError::BadMessage)
}

fn record_batch<'a>(head: &arrow_ipc::Message<'a>) -> Result<arrow_ipc::RecordBatch<'a>, IpcError> {
    let kind = head.header_type().variant_name().unwrap_or("?");
    let batch = head.header_as_record_batch();
    batch.ok_or(IpcError::Unexpected(kind))
}

fn check_codec(batch: &arrow_ipc::RecordBatch<'_>) -> Result<(), IpcError> {
    match batch.compression().map(|compression| compression.codec()) {
        None | Some(CompressionType::LZ4_FRAME | CompressionType::ZSTD) => Ok(()),
        Some(_) => Err(IpcError::UnknownCodec),
    }
}

fn head(message: &Message) -> Result<arrow_ipc::Message<'_>, IpcError> {
    let head = message.bytes.get(message.head.clone());
    parse(head.unwrap_or_default())
}

/// The Arrow schema of a stream.
pub(crate) fn schema(split: &Split) -> Result<Schema, IpcError> {
    let head = head(&split.schema)?;
    let schema = head.header_as_schema().ok_or(IpcError::NoSchema)?;
    Ok(convert::try_fb_to_schema(schema)?)
}

/// Decodes all batches of a stream. Strings become bytes.
pub(crate) fn decode(split: &Split) -> Result<Vec<RecordBatch>, IpcError> {
    // Arrow's decoder panics on some malformed batches, as fuzzing has shown. The decoder shares no state with this
    // code, so catching the panic is safe.
    catch_unwind(AssertUnwindSafe(|| decode_all(split))).unwrap_or(Err(IpcError::Undecodable))
}

fn decode_all(split: &Split) -> Result<Vec<RecordBatch>, IpcError> {
    let schema = Arc::new(lenient_schema(&schema(split)?));
    let dictionaries = HashMap::new();
    let mut decoded = Vec::with_capacity(split.batches.len());
    for message in &split.batches {
        let head = head(message)?;
        let batch = record_batch(&head)?;
        let body = Buffer::from(message.body());
        check_buffers(&batch, body.len())?;
        let (schema, version) = (Arc::clone(&schema), head.version());
        let decoder = RecordBatchDecoder::try_new(&body, batch, schema, &dictionaries, &version)?;
        decoded.push(decoder.read_record_batch()?);
    }
    Ok(decoded)
}

/// Checks that all buffers are within the batch's body, which has `body` bytes. The decoder does not check this.
fn check_buffers(batch: &arrow_ipc::RecordBatch<'_>, body: usize) -> Result<(), IpcError> {
    let inside = |buffer: &arrow_ipc::Buffer| {
        let offset = usize::try_from(buffer.offset()).ok();
        let length = usize::try_from(buffer.length()).ok();
        let end = offset
            .zip(length)
            .and_then(|(offset, length)| offset.checked_add(length));
        end.is_some_and(|end| end <= body)
    };
    let mut buffers = batch.buffers().into_iter().flatten();
    if buffers.all(inside) {
        Ok(())
    } else {
        Err(IpcError::BadBuffers)
    }
}

/// Returns batch messages with exactly the first `rows` rows of a stream.
pub(crate) fn cut(split: &Split, rows: u64) -> Result<Vec<Message>, IpcError> {
    let mut left = usize::try_from(rows).unwrap_or(usize::MAX);
    let mut kept = Vec::new();
    for batch in decode(split)? {
        let taken = left.min(batch.num_rows());
        if taken > 0 {
            kept.extend(encode(&batch.slice(0, taken))?.batches);
        }
        left -= taken;
    }
    Ok(kept)
}

fn encode(batch: &RecordBatch) -> Result<Split, IpcError> {
    let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
    writer.write(batch)?;
    writer.finish()?;
    split(&writer.into_inner()?.into())
}

/// Encodes a schema as a message.
pub(crate) fn encode_schema(schema: &Schema) -> Result<Message, IpcError> {
    let writer = StreamWriter::try_new(Vec::new(), schema)?;
    Ok(split(&writer.into_inner()?.into())?.schema)
}

/// Returns the schema for decoding a batch. Strings become bytes, which have the same layout. All fields become
/// nullable, because only the batch decides which values are null. Exceptions are the entries and keys of maps, which
/// Arrow does not allow to be nullable.
fn lenient_schema(schema: &Schema) -> Schema {
    let fields = schema.fields().iter().map(lenient_field);
    Schema::new(fields.collect::<Vec<_>>())
}

fn lenient_field(field: &FieldRef) -> FieldRef {
    Arc::new(lenient_part(field, true))
}

fn lenient_part(field: &Field, nullable: bool) -> Field {
    let part = Field::new(field.name(), lenient(field.data_type()), nullable);
    match field.data_type() {
        DataType::Utf8 | DataType::LargeUtf8 => {
            part.with_metadata(HashMap::from([(TEXT_MARKER.to_owned(), String::new())]))
        }
        _ => part,
    }
}

/// Whether the values of a decoded field were text before decoding.
pub(crate) fn is_text(field: &Field) -> bool {
    field.metadata().contains_key(TEXT_MARKER)
}

fn lenient(kind: &DataType) -> DataType {
    match kind {
        DataType::Utf8 => DataType::Binary,
        DataType::LargeUtf8 => DataType::LargeBinary,
        DataType::List(item) => DataType::List(lenient_field(item)),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(lenient_field).collect()),
        DataType::Map(entries, sorted) => DataType::Map(lenient_entries(entries), *sorted),
        other => other.clone(),
    }
}

/// Converts the entries of a map for decoding. Entries and keys do not become nullable, because Arrow refuses such
/// maps.
fn lenient_entries(entries: &FieldRef) -> FieldRef {
    let kind = match entries.data_type() {
        DataType::Struct(fields) => {
            let parts = fields.iter().enumerate();
            let parts = parts.map(|(at, field)| lenient_part(field, at > 0));
            DataType::Struct(parts.collect())
        }
        other => other.clone(),
    };
    Arc::new(Field::new(entries.name(), kind, false))
}
