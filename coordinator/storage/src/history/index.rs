//! What the history derives from its records, so that no search has to read them all: the statements of each tag and
//! table, the users of each table, and the [`load`].
//!
//! **Invariant:** the index covers exactly the statements from `indexed.first_job` on. Older versions of Libra write
//! statements without it. Then it is built again in the background, newest statements first.

use libra_proto::registry::StatementRecord;
use libra_proto::types::JobId;
use rusqlite::{Connection, params};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::load::{self, Loads};

/// `statements_by_user` has all columns that the sums by user need, so those sort nothing.
const TABLES: &str = "
    CREATE INDEX IF NOT EXISTS statements_by_user ON statements (user, job, ran_ms, state, submitted_ms, pool);
    CREATE TABLE IF NOT EXISTS labels (label INTEGER NOT NULL, job INTEGER NOT NULL, PRIMARY KEY (label, job)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS table_users (
        name TEXT NOT NULL, user TEXT NOT NULL, is_write INTEGER NOT NULL, statements INTEGER NOT NULL,
        last_ms INTEGER NOT NULL, last_job INTEGER NOT NULL, PRIMARY KEY (name, user, is_write)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS indexed AS SELECT 0 AS first_job, 0 AS last_job;";

/// How often a user has read or written a table, in the statements that the history has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableUser {
    pub user: String,
    pub is_write: bool,
    pub statements: u64,
    /// When the last of these statements ended, in ms since the Unix epoch.
    pub last_ms: u64,
    pub last_job: JobId,
}

/// Creates the tables. Empties them if the history has statements that an older version has written.
pub(super) fn open(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(TABLES)?;
    connection.execute_batch(load::TABLES)?;
    let unknown = "SELECT 1 FROM statements WHERE job > (SELECT last_job FROM indexed)";
    if connection.prepare(unknown)?.exists([])? {
        tracing::info!(
            "the history is being indexed: until then, charts and the users of tables lack older statements"
        );
        connection.execute_batch(
            "BEGIN; DELETE FROM labels; DELETE FROM table_users; DELETE FROM pool_minutes;
             UPDATE indexed SET (first_job, last_job) = (SELECT max(job) + 1, max(job) FROM statements); COMMIT;",
        )?;
    }
    Ok(())
}

/// The lowest job number that the index covers. 0 = it is complete.
pub(super) fn first_job(connection: &Connection) -> rusqlite::Result<u64> {
    connection
        .prepare_cached("SELECT first_job FROM indexed")?
        .query_row([], |row| row.get(0))
}

/// Labels are hashes, because a million statements have several millions of them.
pub(super) fn tag_label(tag: &str) -> i64 {
    xxh3_64_with_seed(tag.as_bytes(), 0).cast_signed()
}

pub(super) fn table_label(name: &str) -> i64 {
    xxh3_64_with_seed(name.as_bytes(), 1).cast_signed()
}

/// A search may leave out catalog and schema, so `a.b.c` also gets the labels of `b.c` and `c`.
fn labels(record: &StatementRecord) -> Vec<i64> {
    let mut labels: Vec<_> = record.tags.iter().map(|it| tag_label(it)).collect();
    for (name, _) in tables(record) {
        labels.push(table_label(name));
        labels.extend(
            name.match_indices('.')
                .map(|(dot, _)| table_label(&name[dot + 1..])),
        );
    }
    labels
}

/// Each table of a statement, and whether the statement has written it.
fn tables(record: &StatementRecord) -> impl Iterator<Item = (&String, bool)> {
    let reads = record.reads.iter().map(|name| (name, false));
    reads.chain(record.writes.iter().map(|name| (name, true)))
}

/// Changes the index within one transaction. Call [`IndexWriter::finish`] before the commit.
pub(super) struct IndexWriter<'a> {
    connection: &'a Connection,
    first_job: u64,
    loads: Loads,
}

impl<'a> IndexWriter<'a> {
    pub(super) fn new(connection: &'a Connection) -> rusqlite::Result<Self> {
        Ok(Self::down_to(connection, first_job(connection)?))
    }

    /// A writer that extends the index down to `first_job`. The caller adds the statements that this concerns.
    pub(super) fn down_to(connection: &'a Connection, first_job: u64) -> Self {
        Self {
            connection,
            first_job,
            loads: Loads::new(),
        }
    }

    pub(super) fn add(&mut self, record: &StatementRecord) -> rusqlite::Result<()> {
        if record.job >= self.first_job {
            load::count(&mut self.loads, record);
        }
        self.add_names(record)
    }

    /// Adds only the tags and tables of a statement.
    pub(super) fn add_names(&self, record: &StatementRecord) -> rusqlite::Result<()> {
        if record.job < self.first_job {
            return Ok(());
        }
        self.for_each_label(record, "INSERT OR IGNORE INTO labels VALUES (?1, ?2)")?;
        let count = "INSERT INTO table_users VALUES (?1, ?2, ?3, 1, ?4, ?5) ON CONFLICT DO UPDATE SET
                     statements = statements + 1, last_job = iif(?4 > last_ms, ?5, last_job), last_ms = max(last_ms, ?4)";
        for (name, is_write) in tables(record) {
            let values = params![
                name,
                record.user,
                is_write,
                record.completed_at_ms,
                record.job
            ];
            self.connection.prepare_cached(count)?.execute(values)?;
        }
        Ok(())
    }

    pub(super) fn remove_names(&self, record: &StatementRecord) -> rusqlite::Result<()> {
        if record.job < self.first_job {
            return Ok(());
        }
        self.for_each_label(record, "DELETE FROM labels WHERE label = ?1 AND job = ?2")?;
        for (name, is_write) in tables(record) {
            for sql in [
                "DELETE FROM table_users WHERE (name, user, is_write, statements) = (?1, ?2, ?3, 1)",
                "UPDATE table_users SET statements = statements - 1 WHERE (name, user, is_write) = (?1, ?2, ?3)",
            ] {
                self.connection.prepare_cached(sql)?.execute(params![
                    name,
                    record.user,
                    is_write
                ])?;
            }
        }
        Ok(())
    }

    fn for_each_label(&self, record: &StatementRecord, sql: &str) -> rusqlite::Result<()> {
        let mut change = self.connection.prepare_cached(sql)?;
        labels(record)
            .into_iter()
            .try_for_each(|label| change.execute(params![label, record.job]).map(drop))
    }

    pub(super) fn finish(self) -> rusqlite::Result<()> {
        load::write(self.connection, &self.loads)?;
        let update = "UPDATE indexed SET first_job = ?1, last_job = ifnull((SELECT max(job) FROM statements), 0)";
        self.connection
            .prepare_cached(update)?
            .execute([self.first_job])
            .map(drop)
    }
}

pub(super) fn table_users(
    connection: &Connection,
    table: &str,
) -> rusqlite::Result<Vec<TableUser>> {
    let mut query = connection.prepare_cached(
        "SELECT user, is_write, statements, last_ms, last_job FROM table_users WHERE name = ?1 ORDER BY last_ms DESC",
    )?;
    let users = query.query_map([table], |row| {
        let (user, is_write, statements, last_ms, job) = row.try_into()?;
        Ok(TableUser {
            user,
            is_write,
            statements,
            last_ms,
            last_job: JobId(job),
        })
    })?;
    users.collect()
}
