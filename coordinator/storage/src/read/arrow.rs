//! Sends a whole result as one Arrow IPC stream. Spark sends each batch as its own stream. If these streams were
//! simply concatenated, clients would only read the first batch.
//!
//! **Invariant:** the stream has one schema message, Spark's unchanged batch messages, and one end marker. Only a batch
//! that was cut at a limit is encoded again.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use arrow_schema::Schema;
use bytes::{Bytes, BytesMut};
use futures::future::lazy;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt, stream};
use tokio_util::task::AbortOnDropHandle;

use super::cursor::{Cursor, StoredBatch};
use super::{ReadError, ResultReader, Sealed, schema};
use crate::ipc::{self, IpcError, Message, Split};

/// Messages shorter than this many bytes are joined.
const CHUNK_BYTES: usize = 64 << 10;

/// Minimum number of bytes that are read in one step, so that a thread is not woken for each small batch.
pub(super) const STEP_BYTES: usize = 512 << 10;

/// Maximum memory for all parts of one result. A client reads them at the same time.
const MAX_BYTES_OF_PARTS: u64 = 64 << 20;

/// The state of an Arrow download.
pub(super) struct Progress {
    pub(super) cursor: Cursor,
    /// The rows that remain to be sent, if only a part of the result is downloaded. `None` = the whole result.
    left: Option<Range<u64>>,
    /// The schema message that was sent, and the schema in it. `None` = no schema was sent yet.
    schema: Option<(Bytes, Schema)>,
}

impl ResultReader {
    /// The whole result as one Arrow IPC stream. Returns the same bytes each time.
    ///
    /// If the file cannot be read, the stream returns the error and ends.
    pub fn arrow_stream(&self) -> impl Stream<Item = Result<Bytes, ReadError>> + Send + use<> {
        self.arrow_from(Progress::start(&self.inner))
    }

    pub(super) fn arrow_from(
        &self,
        progress: Progress,
    ) -> impl Stream<Item = Result<Bytes, ReadError>> + Send + use<> {
        self.steps(progress, joined)
    }

    /// Splits the result into at most `max` parts of about `bytes` bytes each. Returns the rows of each part. Each
    /// part starts at the beginning of a batch.
    pub fn parts(&self, bytes: u64, max: u64) -> Vec<Range<u64>> {
        let (index, rows) = (&self.inner.index, self.inner.rows);
        let max = max.min(MAX_BYTES_OF_PARTS / self.stream_bytes().max(1));
        let count = (self.inner.end / bytes).min(max).max(1);
        let starts = (0..count).map(|part| index.first_row_near(rows / count * part));
        let mut edges: Vec<u64> = starts.chain([rows]).collect();
        edges.dedup();
        let parts = edges.iter().zip(edges.iter().skip(1));
        parts.map(|(from, to)| *from..*to).collect()
    }

    /// The messages of [`Self::arrow_stream`] as pairs of head and body. `part` is one of [`Self::parts`]; `None` = all
    /// rows.
    pub fn arrow_messages(
        &self,
        part: Option<Range<u64>>,
    ) -> impl Stream<Item = Result<(Bytes, Bytes), ReadError>> + Send + use<> {
        let mut progress = Progress::start(&self.inner);
        if let Some(rows) = part {
            progress.cursor = Cursor::near(&self.inner, rows.start);
            progress.left = Some(rows);
        }
        self.steps(progress, |messages, _| {
            let parts = messages.iter().map(|it| (it.head(), it.body()));
            parts.collect()
        })
    }

    /// The first message of [`Self::arrow_stream`]: the schema.
    pub async fn arrow_schema(&self) -> Result<Bytes, ReadError> {
        let mut cursor = Cursor::start(&self.inner);
        self.run(move || {
            let sealed = Arc::clone(cursor.sealed());
            let message = match cursor.next()? {
                Some(stored) => ipc::split(&stored.data).map(|split| split.schema),
                None => return schema_message(&sealed).map(|message| message.bytes),
            };
            let message = message.map_err(|error| sealed.unreadable(error))?;
            Ok(message.bytes)
        })
        .await
    }

    /// Returns a stream that reads the result in steps of at least [`STEP_BYTES`]. `pack` converts the messages of a
    /// step to items of the stream. Its second argument is true in the last step.
    fn steps<T: Send + 'static>(
        &self,
        progress: Progress,
        pack: fn(Vec<Message>, bool) -> Vec<T>,
    ) -> impl Stream<Item = Result<T, ReadError>> + Send + use<T> {
        let reader = self.clone();
        // Each step is a task of its own. Otherwise, a step would stop whenever its client stops reading. Meanwhile,
        // the step could hold one of the few permits for the disk, so that other clients could not read.
        let step = move |progress: Progress| {
            let reader = reader.clone();
            let read = async move {
                let step = move || {
                    let (messages, progress) = progress.step()?;
                    Ok((pack(messages, progress.is_none()), progress))
                };
                reader.run(step).await
            };
            AbortOnDropHandle::new(tokio::spawn(read))
        };
        let reader = self.clone();
        let steps = lazy(move |_| {
            stream::try_unfold(Some(step(progress)), move |reading| {
                let (reader, step) = (reader.clone(), step.clone());
                async move {
                    let Some(reading) = reading else {
                        return Ok(None);
                    };
                    let interrupted = |error| reader.inner.io(io::Error::other(error));
                    let (packed, progress) = reading.await.map_err(interrupted)??;
                    // Starts the next step now, so that its messages are ready when the current ones have been sent.
                    Ok(Some((packed, progress.map(step))))
                }
            })
        });
        steps
            .flatten_stream()
            .map_ok(|packed| stream::iter(packed).map(Ok))
            .try_flatten()
    }
}

/// The bytes of the messages. Joins short messages, and adds the end marker if `is_end`.
fn joined(messages: Vec<Message>, is_end: bool) -> Vec<Bytes> {
    let mut chunks = Vec::new();
    let mut small = BytesMut::new();
    for Message { bytes, .. } in messages {
        if bytes.len() < CHUNK_BYTES {
            small.extend_from_slice(&bytes);
        } else {
            chunks.extend([small.split().freeze(), bytes]);
        }
    }
    if is_end {
        small.extend_from_slice(ipc::END_OF_STREAM);
    }
    chunks.push(small.freeze());
    chunks.retain(|chunk| !chunk.is_empty());
    chunks
}

impl Progress {
    pub(super) fn start(sealed: &Arc<Sealed>) -> Self {
        Self {
            cursor: Cursor::start(sealed),
            left: None,
            schema: None,
        }
    }

    /// Returns all messages that the cursor has not read yet, without an end marker.
    pub(super) fn rest(&mut self) -> Result<Vec<Bytes>, ReadError> {
        let mut chunks = Vec::new();
        while let Some(stored) = self.cursor.next()? {
            let messages = self.messages(&stored);
            let messages = messages.map_err(|error| self.cursor.sealed().unreadable(error))?;
            chunks.extend(messages.into_iter().map(|message| message.bytes));
        }
        Ok(chunks)
    }

    fn next(&mut self) -> Result<Option<StoredBatch>, ReadError> {
        let Some(left) = &mut self.left else {
            return self.cursor.next();
        };
        if left.is_empty() {
            return Ok(None);
        }
        let stored = self.cursor.next_from(left.start)?;
        left.start = stored.as_ref().map_or(left.end, |it| it.first + it.rows);
        Ok(stored)
    }

    /// Reads the next messages. Also returns the state from which to continue, or `None` at the end.
    fn step(mut self) -> Result<(Vec<Message>, Option<Self>), ReadError> {
        let mut messages = Vec::new();
        let mut read = 0;
        while read < STEP_BYTES {
            let Some(stored) = self.next()? else {
                if self.schema.is_none() {
                    messages.push(schema_message(self.cursor.sealed())?);
                }
                return Ok((messages, None));
            };
            let sealed = Arc::clone(self.cursor.sealed());
            let more = self.messages(&stored);
            let more = more.map_err(|error| sealed.unreadable(error))?;
            read += more.iter().map(|it| it.bytes.len()).sum::<usize>();
            messages.extend(more);
        }
        Ok((messages, Some(self)))
    }

    /// The messages to send for a stored batch. The first time, they include the schema.
    fn messages(&mut self, stored: &StoredBatch) -> Result<Vec<Message>, IpcError> {
        let split = ipc::split(&stored.data)?;
        let mut out = Vec::new();
        if let Some((bytes, schema)) = &self.schema {
            check_same_schema(bytes, schema, &split)?;
        } else {
            self.schema = Some((split.schema.bytes.clone(), ipc::schema(&split)?));
            out.push(split.schema.clone());
        }
        if stored.valid_rows == stored.rows {
            out.extend(split.batches);
        } else {
            out.extend(ipc::cut(&split, stored.valid_rows)?);
        }
        Ok(out)
    }
}

/// The schema message for a result without batches.
fn schema_message(sealed: &Sealed) -> Result<Message, ReadError> {
    let schema = schema::arrow_schema(&sealed.fields);
    ipc::encode_schema(&schema).map_err(|error| sealed.unreadable(error))
}

fn check_same_schema(bytes: &Bytes, schema: &Schema, split: &Split) -> Result<(), IpcError> {
    if *bytes == split.schema.bytes || *schema == ipc::schema(split)? {
        return Ok(());
    }
    Err(IpcError::Unexpected("another schema"))
}
