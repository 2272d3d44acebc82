//! The SQLite file of the history.
//!
//! **Invariant:** the tables `statements`, `records` and `texts` contain the same statements, because a transaction
//! always changes all of them.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use libra_proto::admin::FullHistory;
use libra_proto::registry::{CoordinatorCacheEntry, StatementRecord};
use libra_proto::secrets;
use libra_proto::types::JobId;
use parking_lot::Mutex;
use prost::Message;
use rusqlite::{Connection, Transaction, params};
use thiserror::Error;

use super::index::{self, IndexWriter};
use super::sums::{Additions, Work};
use super::{batch_table, blocks, load, sums};
use crate::{Disk, Threads};

/// Maximum number of concurrent reads.
const MAX_CONCURRENT_READS: usize = 4;
/// How long an operation waits while another connection has locked the database.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);
const VERSION: i64 = 6;

/// SQL that creates the tables. The rows of `statements` are small, so reading a million of them takes only about 50
/// ms. `trigrams` is a view of the text index, and stores nothing.
const TABLES: &str = "
    CREATE TABLE statements (
        job INTEGER PRIMARY KEY, session TEXT NOT NULL, user TEXT NOT NULL, pool TEXT NOT NULL, state INTEGER NOT NULL,
        submitted_ms INTEGER NOT NULL, ended_ms INTEGER NOT NULL, ran_ms INTEGER NOT NULL, is_hit INTEGER NOT NULL,
        lineage INTEGER NOT NULL);
    CREATE INDEX statements_by_lineage ON statements (lineage) WHERE lineage > 0;
    CREATE TABLE records (job INTEGER PRIMARY KEY, record BLOB NOT NULL);
    CREATE VIRTUAL TABLE texts USING fts5 (
        text, content='', contentless_delete=1, tokenize='trigram', detail='none');
    CREATE VIRTUAL TABLE trigrams USING fts5vocab (texts, row);";

/// The history's file cannot be read or written.
#[derive(Debug, Error)]
pub enum HistoryError {
    #[error("the history cannot be read or written")]
    Sqlite(#[from] rusqlite::Error),
    #[error("the history has an entry that cannot be read")]
    Damaged(#[from] prost::DecodeError),
    #[error("{0} cannot be replaced")]
    Replace(PathBuf, #[source] std::io::Error),
    #[error("the history has format {0}, and this version of Libra reads only format {VERSION}")]
    Format(i64),
    #[error(transparent)]
    Interrupted(#[from] std::io::Error),
}

/// The history of this node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct History {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    path: PathBuf,
    reads: Disk,
    writes: Disk,
    writer: Mutex<Connection>,
    idle: Mutex<Vec<Connection>>,
    written: Mutex<Written>,
    full: Mutex<Option<FullHistory>>,
}

/// Describes which of the registry's ended statements are already in the history's file.
#[derive(Debug, Default)]
pub(super) struct Written {
    /// All statements that ended before this time are in the file. In milliseconds since the Unix epoch.
    pub(super) until_ms: u64,
    /// The statements that ended exactly at `until_ms` and are in the file. More statements may still end in this
    /// millisecond.
    pub(super) ended_at_until: HashSet<JobId>,
}

impl History {
    /// Opens or creates the history's file. A damaged file is replaced with an empty one, because the statements can
    /// be fetched again from other nodes.
    ///
    /// # Errors
    /// When the file cannot be opened or created.
    pub async fn open(path: PathBuf) -> Result<Self, HistoryError> {
        Self::open_on(path, Threads::Own).await
    }

    /// Like [`History::open`], but runs blocking work on `threads`.
    pub async fn open_on(path: PathBuf, threads: Threads) -> Result<Self, HistoryError> {
        Self::open_with(path, threads, open_or_replace).await
    }

    /// Like [`History::open`], but a damaged file is an error.
    pub async fn open_intact(path: PathBuf) -> Result<Self, HistoryError> {
        Self::open_with(path, Threads::Own, open).await
    }

    async fn open_with(
        path: PathBuf,
        threads: Threads,
        open_file: fn(&Path) -> Result<Connection, HistoryError>,
    ) -> Result<Self, HistoryError> {
        let writes = Disk::new(1, threads);
        let file = path.clone();
        let writer = writes.run(move || open_file(&file)).await??;
        Ok(Self {
            inner: Arc::new(Inner {
                path,
                reads: Disk::new(MAX_CONCURRENT_READS, threads),
                writes,
                writer: Mutex::new(writer),
                idle: Mutex::default(),
                written: Mutex::default(),
                full: Mutex::default(),
            }),
        })
    }

    /// Returns a time in milliseconds since the Unix epoch. All statements that ended before this time are in the
    /// history.
    pub fn written_ms(&self) -> u64 {
        self.inner.written.lock().until_ms
    }

    /// Whether the statement `job`, which ended at `ended_ms`, was written to the history. Answers without reading the
    /// file, because statements are written in the order in which they end.
    pub fn has(&self, job: JobId, ended_ms: u64) -> bool {
        let written = self.inner.written.lock();
        ended_ms < written.until_ms
            || (ended_ms == written.until_ms && written.ended_at_until.contains(&job))
    }

    pub(super) fn set_written(&self, written: Written) {
        *self.inner.written.lock() = written;
    }

    /// Returns the time range of a full history, as of the last cleanup. `None` if the history has room.
    pub fn full(&self) -> Option<FullHistory> {
        *self.inner.full.lock()
    }

    pub(super) fn set_full(&self, full: Option<FullHistory>) {
        *self.inner.full.lock() = full;
    }

    /// Adds ended statements, unless the history has them already. Returns the number of added statements. If the
    /// history has a statement without its usage, adds the usage.
    ///
    /// # Errors
    /// When the history's file cannot be written. Then no statement is added.
    pub async fn write(
        &self,
        mut statements: Vec<Arc<StatementRecord>>,
    ) -> Result<usize, HistoryError> {
        // FTS5 writes and merges a segment whenever an id is lower than the one before.
        statements.sort_by_key(|it| it.job);
        self.change(move |transaction| {
            let mut n_added = 0;
            let mut additions = Additions::default();
            let mut index = IndexWriter::new(transaction);
            for statement in &statements {
                n_added += usize::from(insert(transaction, statement, &mut additions, &mut index)?);
            }
            additions.write(transaction)?;
            index.finish()?;
            Ok(n_added)
        })
        .await
    }

    /// Adds to the daily sums what statements and batches with running totals have consumed so far.
    pub(super) async fn count_running(
        &self,
        running: Vec<(Work, Arc<StatementRecord>)>,
    ) -> Result<(), HistoryError> {
        self.change(move |transaction| {
            let mut additions = Additions::default();
            for (work, record) in &running {
                additions.count(transaction, *work, record, 0)?;
            }
            Ok(additions.write(transaction)?)
        })
        .await
    }

    /// Finds a statement by its id.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn find(&self, job: JobId) -> Result<Option<StatementRecord>, HistoryError> {
        self.read(move |connection| find_record(connection, job.0))
            .await
    }

    pub(super) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Connection) -> Result<T, HistoryError> + Send + 'static,
    ) -> Result<T, HistoryError> {
        let inner = Arc::clone(&self.inner);
        let reading = self.inner.reads.run(move || {
            let idle = inner.idle.lock().pop();
            let connection = idle.map_or_else(|| connect(&inner.path), Ok)?;
            let answer = read(&connection);
            inner.idle.lock().push(connection);
            answer
        });
        reading.await?
    }

    pub(super) async fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&Transaction<'_>) -> Result<T, HistoryError> + Send + 'static,
    ) -> Result<T, HistoryError> {
        let inner = Arc::clone(&self.inner);
        let changing = self.inner.writes.run(move || {
            let mut writer = inner.writer.lock();
            let transaction = writer.transaction()?;
            let answer = change(&transaction)?;
            transaction.commit()?;
            Ok(answer)
        });
        changing.await?
    }
}

pub fn decode(record: &[u8]) -> Result<StatementRecord, HistoryError> {
    Ok(StatementRecord::decode(record)?)
}

pub(super) fn find_record(
    connection: &Connection,
    job: u64,
) -> Result<Option<StatementRecord>, HistoryError> {
    let mut query = connection.prepare_cached("SELECT record FROM records WHERE job = ?1")?;
    query.query_and_then([job], record_of)?.next().transpose()
}

pub(super) fn update_record(
    connection: &Connection,
    record: &StatementRecord,
) -> rusqlite::Result<usize> {
    let mut update = connection.prepare_cached("UPDATE records SET record = ?2 WHERE job = ?1")?;
    update.execute(params![record.job, record.encode_to_vec()])
}

/// Reads a row whose first column is a record.
pub(super) fn record_of(row: &rusqlite::Row<'_>) -> Result<StatementRecord, HistoryError> {
    decode(row.get_ref(0)?.as_blob().map_err(rusqlite::Error::from)?)
}

fn open_or_replace(path: &Path) -> Result<Connection, HistoryError> {
    match open(path) {
        Err(HistoryError::Sqlite(error)) if is_damage(&error) => {
            let aside = path.with_extension("damaged");
            tracing::warn!(%error, aside = %aside.display(), "the history is damaged; starting a new one");
            fs::rename(path, &aside)
                .map_err(|error| HistoryError::Replace(path.to_owned(), error))?;
            for rest in ["-wal", "-shm"] {
                let _ = fs::remove_file(format!("{}{rest}", path.display()));
            }
            open(path)
        }
        opened => opened,
    }
}

fn is_damage(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{DatabaseCorrupt, NotADatabase};
    matches!(
        error.sqlite_error_code(),
        Some(DatabaseCorrupt | NotADatabase)
    )
}

fn open(path: &Path) -> Result<Connection, HistoryError> {
    let connection = connect(path)?;
    // A large sort needs a temporary file, and a container may have no other writable directory. The setting holds for
    // the whole process. The variable `SQLITE_TMPDIR` cannot be set safely once threads run.
    if let Some(directory) = path.parent().and_then(Path::to_str) {
        connection.pragma_update(None, "temp_store_directory", directory)?;
    }
    let version = connection.pragma_query_value(None, "user_version", |row| row.get(0))?;
    match version {
        0 => {
            connection.pragma_update(None, "journal_mode", "wal")?;
            let tables = [
                TABLES,
                &sums::tables(),
                batch_table::TABLES,
                blocks::TABLES,
                index::TABLES,
                load::TABLES,
            ]
            .concat();
            connection.execute_batch(&format!(
                "BEGIN; {tables} PRAGMA user_version = {VERSION}; COMMIT;"
            ))?;
        }
        VERSION => {}
        other => return Err(HistoryError::Format(other)),
    }
    connection.execute_batch(&sums::later_tables())?;
    Ok(connection)
}

fn connect(path: &Path) -> Result<Connection, HistoryError> {
    let connection = Connection::open(path)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    // Searches and writes use more than the 16 prepared statements of the default.
    connection.set_prepared_statement_cache_capacity(64);
    // With this setting, a power failure can lose the last transactions. The registry still has their statements.
    connection.pragma_update(None, "synchronous", "normal")?;
    Ok(connection)
}

/// Adds a statement. Returns false if the history has it already.
fn insert(
    transaction: &Transaction<'_>,
    statement: &StatementRecord,
    additions: &mut Additions,
    index: &mut IndexWriter<'_>,
) -> Result<bool, HistoryError> {
    let ran_ms = match statement.started_at_ms {
        0 => 0,
        started => statement.completed_at_ms.saturating_sub(started),
    };
    let mut add = transaction.prepare_cached(
        "INSERT OR IGNORE INTO statements VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)",
    )?;
    let added = add.execute(params![
        statement.job,
        statement.session_id,
        statement.user,
        statement.pool,
        statement.state,
        statement.submitted_at_ms,
        statement.completed_at_ms,
        ran_ms,
        statement.is_coordinator_hit(),
        statement.lineage_number,
    ])?;
    if added == 0 {
        add_usage(transaction, statement, additions, index)?;
        return Ok(false);
    }
    additions.count(transaction, Work::Statement(statement.job), statement, 1)?;
    index.add(statement)?;
    // The history keeps statements for a long time, so it never stores their secrets.
    let mut record = secrets::redact_statement(statement).into_owned();
    if let Some(result) = &mut record.result {
        // The result's rows are deleted long before the statement leaves the history, so their location is not stored.
        (result.inline, result.replicas) = Default::default();
    }
    // The rest of a cache entry matters only to the registry, and can have the state of a session.
    record.cache_entry = statement.coordinator_miss_reason().map(|it| {
        Box::new(CoordinatorCacheEntry {
            miss_reason: it.to_owned(),
            ..CoordinatorCacheEntry::default()
        })
    });
    let mut add = transaction.prepare_cached("INSERT INTO records VALUES (?1, ?2)")?;
    add.execute(params![statement.job, record.encode_to_vec()])?;
    let description = record.description.as_deref().unwrap_or_default();
    // The two final line feeds make each letter of the text begin a trigram. Searches for short texts rely on that.
    let text = format!(
        "{}{}\n{description}\n\n",
        blocks::span_mark(record.job),
        record.code
    );
    let mut add = transaction.prepare_cached("INSERT INTO texts (rowid, text) VALUES (?1, ?2)")?;
    add.execute(params![statement.job, text])?;
    Ok(true)
}

/// Adds the usage of a statement that is already in the history. Does nothing if the usage is already stored.
fn add_usage(
    transaction: &Transaction<'_>,
    statement: &StatementRecord,
    additions: &mut Additions,
    index: &IndexWriter<'_>,
) -> Result<(), HistoryError> {
    if statement.usage_at_ms == 0 {
        return Ok(());
    }
    let stored = find_record(transaction, statement.job)?;
    let Some(record) = stored.filter(|it| it.usage_at_ms == 0) else {
        return Ok(());
    };
    index.remove_names(&record)?;
    let record = StatementRecord {
        usage: statement.usage,
        usage_at_ms: statement.usage_at_ms,
        reads: statement.reads.clone(),
        writes: statement.writes.clone(),
        lifecycle_changes: statement.lifecycle_changes.clone(),
        policies: statement.policies.clone(),
        small_query: statement.small_query,
        streams: statement.streams.clone(),
        lineage_number: statement.lineage_number,
        ..record
    };
    update_record(transaction, &record)?;
    if record.lineage_number != 0 {
        let update = "UPDATE statements SET lineage = ?2 WHERE job = ?1";
        let mut update = transaction.prepare_cached(update)?;
        update.execute([record.job, record.lineage_number])?;
    }
    additions.count(transaction, Work::Statement(record.job), &record, 0)?;
    index.add_names(&record)?;
    Ok(())
}
