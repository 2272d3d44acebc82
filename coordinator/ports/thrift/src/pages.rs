//! Cuts the batches of a result into pages. A reader stays open between two calls, because a batch has many pages.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use arrow_array::{Array as _, RecordBatch};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use libra_proto::spark::data_type::StructField;
use libra_proto::types::JobId;
use libra_service::{
    Caller, Held, Limit, OneTimeResult, ServiceError, StatementSnapshot, already_read, unreadable,
};
use libra_storage::decode_message;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Services;

/// An unused reader of a stored result is closed after this time. The next call opens it again.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// A page ends early at about this size of its Arrow data.
const PAGE_BYTES: usize = 8 << 20;

/// Batches with the index of their first row.
type Batches = BoxStream<'static, Result<(u64, RecordBatch), ServiceError>>;

/// Holds the reader of one statement. A call locks it while reading.
pub(crate) type Place = Arc<tokio::sync::Mutex<Option<Reader>>>;

/// The open readers of this node.
#[derive(Default)]
pub(crate) struct Readers(Mutex<BTreeMap<JobId, Place>>);

impl Readers {
    pub(crate) fn of(&self, job: JobId) -> Place {
        Arc::clone(self.0.lock().entry(job).or_default())
    }

    /// Returns whether the reader had got all rows.
    pub(crate) fn remove(&self, job: JobId) -> bool {
        let place = self.0.lock().remove(&job);
        place.is_some_and(|it| {
            it.try_lock()
                .is_ok_and(|it| it.as_ref().is_some_and(|it| it.rest.is_none()))
        })
    }

    /// `stalled` is the time limit for results that cannot be opened again.
    pub(crate) fn remove_idle(&self, stalled: Duration) {
        let is_fresh =
            |it: &Reader| it.used_at.elapsed() < if it.is_stored { IDLE_TIMEOUT } else { stalled };
        self.0.lock().retain(|_, place| {
            Arc::get_mut(place).is_none_or(|unused| unused.get_mut().as_ref().is_some_and(is_fresh))
        });
    }
}

/// Reads one result from some row on.
pub(crate) struct Reader {
    pub(crate) fields: Vec<StructField>,
    pub(crate) is_stored: bool,
    /// The batches that are not read yet. `None` after the last one.
    rest: Option<Batches>,
    /// The batches from the last page on, so that this page can be repeated.
    window: VecDeque<(u64, RecordBatch)>,
    /// The first row of the last page.
    start: u64,
    used_at: Instant,
    _stream: Held,
}

/// Some rows of a result.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) parts: Vec<RecordBatch>,
    /// The first row of the next page.
    pub(crate) end: u64,
    pub(crate) has_more: bool,
}

impl Reader {
    /// Opens the result of a readable statement at the row `start`.
    pub(crate) async fn open(
        services: &Services,
        caller: &Caller,
        statement: &StatementSnapshot,
        start: u64,
    ) -> Result<Self, ServiceError> {
        let (job, is_stored) = (statement.job(), statement.has_ended());
        let _stream = services
            .core
            .holder(caller.identity())
            .hold(Limit::Streams, 1)?;
        let (fields, rest) = if is_stored {
            match services
                .results
                .open_result(caller, statement)
                .await?
                .reader
            {
                Some(reader) if reader.is_truncated() => return Err(already_read(job)),
                Some(reader) => {
                    let batches = reader
                        .batches_from(start)
                        .map_err(move |error| unreadable(job, error));
                    (reader.fields().to_vec(), Some(batches.boxed()))
                }
                None => (Vec::new(), None),
            }
        } else if statement.record.cursor.is_none() {
            let result = services.results.read_once(caller, statement).await?;
            (result.fields().to_vec(), Some(batches_of(job, result)))
        } else {
            return Err(already_read(job));
        };
        Ok(Self {
            fields,
            is_stored,
            rest,
            window: VecDeque::new(),
            start,
            used_at: Instant::now(),
            _stream,
        })
    }

    /// Whether this reader still has the row, or will get it.
    pub(crate) fn reaches(&self, row: u64) -> bool {
        row >= self.start
    }

    /// Reads at most `rows` rows from `start` on. The page is empty only at the end of the result, because clients stop
    /// there. The same arguments give the same page on every node.
    pub(crate) async fn page(&mut self, start: u64, rows: u64) -> Result<Page, ServiceError> {
        let mut page = Page {
            end: start,
            ..Page::default()
        };
        let mut bytes = 0;
        self.start = start;
        while let Some((first, batch)) = self.batch_with(page.end).await? {
            let row_bytes = (size_of_data(&batch) / batch.num_rows()).max(1);
            let offset = (page.end - first) as usize;
            let room = PAGE_BYTES.saturating_sub(bytes).div_ceil(row_bytes);
            let length = (batch.num_rows() - offset)
                .min((start + rows - page.end) as usize)
                .min(room);
            if length == 0 {
                page.has_more = true;
                break;
            }
            page.parts.push(batch.slice(offset, length));
            page.end += length as u64;
            bytes += length * row_bytes;
        }
        self.used_at = Instant::now();
        Ok(page)
    }

    async fn batch_with(&mut self, row: u64) -> Result<Option<(u64, RecordBatch)>, ServiceError> {
        let end = |(first, batch): &(u64, RecordBatch)| first + batch.num_rows() as u64;
        loop {
            self.window
                .drain(..self.window.partition_point(|it| end(it) <= self.start));
            if let Some(found) = self
                .window
                .get(self.window.partition_point(|it| end(it) <= row))
            {
                return Ok(Some(found.clone()));
            }
            let Some(rest) = &mut self.rest else {
                return Ok(None);
            };
            match rest.try_next().await? {
                Some(next) => self.window.push_back(next),
                None => self.rest = None,
            }
        }
    }
}

/// The arrays of a batch share one buffer, so their own measure of memory would count it many times.
fn size_of_data(batch: &RecordBatch) -> usize {
    batch
        .columns()
        .iter()
        .map(|it| it.to_data().get_slice_memory_size().unwrap_or_default())
        .sum()
}

fn batches_of(job: JobId, result: OneTimeResult) -> Batches {
    let batches = stream::try_unfold(
        (result, None, 0),
        move |(mut result, mut schema, mut first)| async move {
            let Some(messages) = result.next().await? else {
                return Ok(None);
            };
            let mut batches = Vec::new();
            for message in messages {
                let Some(schema) = &schema else {
                    schema = Some(message.to_vec());
                    continue;
                };
                for batch in
                    decode_message(job, schema, &message).map_err(|error| unreadable(job, error))?
                {
                    let rows = batch.num_rows() as u64;
                    batches.push(Ok((first, batch)));
                    first += rows;
                }
            }
            Ok::<_, ServiceError>(Some((stream::iter(batches), (result, schema, first))))
        },
    );
    batches.try_flatten().boxed()
}
