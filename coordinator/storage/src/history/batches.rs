//! Ended batches in the history.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{BatchRecord, StatementRecord};
use libra_proto::types::BatchId;
use libra_raft::Handle;
use prost::Message;
use rusqlite::types::Value;
use rusqlite::{OptionalExtension, params_from_iter};
use tokio::time::sleep;

use super::batch_table;
use super::filter::StatementFilter;
use super::store::{History, HistoryError};
use super::sums::Additions;

/// Maximum number of batches in one transaction.
const MAX_WRITTEN: usize = 500;
/// Pause after each write, so that batches that end meanwhile share one transaction.
const PAUSE: Duration = Duration::from_millis(300);
/// Pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Which batches to find in the history.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct BatchSearch {
    pub user: Option<String>,
    pub pool: Option<String>,
    /// A value of [`libra_proto::registry::BatchState`].
    pub state: Option<i32>,
    /// Only batches with these numbers.
    pub numbers: Range<u64>,
    pub name: Option<String>,
    /// Only batches that this filter would select if they were statements, at the time `now_ms`.
    pub as_statement: Option<StatementFilter>,
    pub now_ms: u64,
}

impl BatchSearch {
    /// Whether the batch meets all conditions.
    pub fn matches(&self, batch: &BatchRecord) -> bool {
        let is = |wanted: &Option<String>, value: &str| {
            wanted.as_ref().is_none_or(|wanted| wanted == value)
        };
        let filter = self.as_statement.as_ref();
        is(&self.user, &batch.user)
            && is(&self.pool, &batch.pool)
            && is(&self.name, &batch.name)
            && self.state.is_none_or(|state| state == batch.state)
            && self.numbers.contains(&batch.batch)
            && filter.is_none_or(|it| it.matches(&as_statement(batch), self.now_ms))
    }
}

/// The fields of a batch that a filter of statements reads. The batch has no statement id and no session.
fn as_statement(batch: &BatchRecord) -> StatementRecord {
    let file = batch.program.as_ref().map(|it| it.file.clone());
    StatementRecord {
        user: batch.user.clone(),
        pool: batch.pool.clone(),
        tags: batch.tags.clone(),
        state: libra_api::BatchState::from(batch.state())
            .of_statement()
            .into(),
        code: file.unwrap_or_default(),
        description: Some(batch.name.clone()),
        submitted_at_ms: batch.submitted_at_ms,
        started_at_ms: batch.started_at_ms,
        completed_at_ms: batch.completed_at_ms,
        reads: batch.reads.clone(),
        writes: batch.writes.clone(),
        ..StatementRecord::default()
    }
}

/// Writes each batch to the history soon after its end, until the registry closes. Starts with all ended batches in the
/// registry, because after a crash the latest ones may be missing in the history.
pub async fn record_batches(raft: Handle, history: History) {
    let mut changes = raft.subscribe();
    let mut from = (0, BatchId(0));
    loop {
        let ended = raft.view(|registry| registry.ended_batches_from(from, MAX_WRITTEN));
        let is_last = ended.len() < MAX_WRITTEN;
        if let Some(last) = ended.last() {
            let next = (last.completed_at_ms, BatchId(last.batch + 1));
            if let Err(error) = history.write_batches(ended).await {
                tracing::warn!(%error, "cannot write ended batches to the history yet");
                sleep(RETRY_PAUSE).await;
                continue;
            }
            from = next;
        }
        if is_last {
            // More batches can still end in the same millisecond as the last one.
            from.1 = BatchId(0);
            sleep(PAUSE).await;
            if !changes.changed().await {
                return;
            }
        }
    }
}

impl History {
    /// Adds ended batches, unless the history has them already.
    ///
    /// # Errors
    /// When the history's file cannot be written. Then no batch is added.
    pub async fn write_batches(&self, batches: Vec<Arc<BatchRecord>>) -> Result<(), HistoryError> {
        self.change(move |transaction| {
            let mut additions = Additions::default();
            for batch in &batches {
                batch_table::insert(transaction, batch, &mut additions)?;
            }
            Ok(additions.write(transaction)?)
        })
        .await
    }

    /// Finds a batch by its id.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn find_batch(&self, id: BatchId) -> Result<Option<BatchRecord>, HistoryError> {
        self.read(move |connection| {
            let mut query =
                connection.prepare_cached("SELECT record FROM batches WHERE batch = ?1")?;
            let record: Option<Vec<u8>> = query.query_row([id.0], |row| row.get(0)).optional()?;
            Ok(record
                .map(|it| BatchRecord::decode(it.as_slice()))
                .transpose()?)
        })
        .await
    }

    /// Finds the newest batches that match, at most `limit`.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn find_batches(
        &self,
        search: BatchSearch,
        limit: usize,
    ) -> Result<Vec<BatchRecord>, HistoryError> {
        self.read(move |connection| {
            let number = |it: u64| Value::Integer(i64::try_from(it).unwrap_or(i64::MAX));
            let mut values = vec![number(search.numbers.start), number(search.numbers.end)];
            let mut sql = "SELECT record FROM batches WHERE batch >= ? AND batch < ?".to_owned();
            let conditions = [
                ("user", search.user.clone().map(Value::Text)),
                ("pool", search.pool.clone().map(Value::Text)),
                ("state", search.state.map(|it| Value::Integer(it.into()))),
            ];
            for (column, value) in conditions {
                if let Some(value) = value {
                    sql.push_str(&format!(" AND {column} = ?"));
                    values.push(value);
                }
            }
            sql.push_str(" ORDER BY batch DESC");
            let mut query = connection.prepare_cached(&sql)?;
            let mut rows = query.query(params_from_iter(values))?;
            let mut found = Vec::new();
            while found.len() < limit
                && let Some(row) = rows.next()?
            {
                let record: Vec<u8> = row.get(0)?;
                let batch = BatchRecord::decode(record.as_slice())?;
                if search.matches(&batch) {
                    found.push(batch);
                }
            }
            Ok(found)
        })
        .await
    }

    /// Returns the ids in `batches` that are in the history.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn known_batches(&self, batches: Vec<BatchId>) -> Result<Vec<BatchId>, HistoryError> {
        self.read(move |connection| {
            let mut query = connection.prepare_cached("SELECT 1 FROM batches WHERE batch = ?1")?;
            let mut known = Vec::new();
            for id in batches {
                if query.exists([id.0])? {
                    known.push(id);
                }
            }
            Ok(known)
        })
        .await
    }
}
