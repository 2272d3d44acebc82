//! What the history derives from its records, so that no search has to read them all: the statements of each tag and
//! table, the users of each table, the [`blocks`], and the [`load`].
//!
//! **Invariant:** the index covers exactly the statements of the history, because one transaction changes both.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::registry::StatementRecord;
use libra_proto::types::{JobId, folded_name};
use rusqlite::{Connection, params};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::blocks::{self, BlockValue, IDS_PER_BLOCK};
use super::load::{self, Loads};

/// With the further columns of `statements_by_user`, a search skips most statements of a user without reading the table.
pub(super) const TABLES: &str = "
    CREATE INDEX statements_by_user ON statements (user, job, ran_ms, state, submitted_ms, pool);
    CREATE TABLE labels (label INTEGER NOT NULL, job INTEGER NOT NULL, PRIMARY KEY (label, job)) WITHOUT ROWID;
    CREATE TABLE table_users (
        name TEXT NOT NULL, user TEXT NOT NULL, is_write INTEGER NOT NULL, statements INTEGER NOT NULL,
        last_ms INTEGER NOT NULL, last_job INTEGER NOT NULL, PRIMARY KEY (name, user, is_write)) WITHOUT ROWID;";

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
        labels.push(table_label(&name));
        labels.extend(
            name.match_indices('.')
                .map(|(dot, _)| table_label(&name[dot + 1..])),
        );
    }
    labels
}

/// The search key of each table of a statement, and whether the statement has written it.
fn tables(record: &StatementRecord) -> impl Iterator<Item = (String, bool)> {
    let reads = record.reads.iter().map(|name| (folded_name(name), false));
    reads.chain(record.writes.iter().map(|name| (folded_name(name), true)))
}

/// Changes the index within one transaction. After [`IndexWriter::add`], call [`IndexWriter::finish`] before the commit.
pub(super) struct IndexWriter<'a> {
    connection: &'a Connection,
    loads: Loads,
    /// The changed blocks, with the keys of their new statements.
    blocks: BTreeMap<u64, BTreeSet<i64>>,
}

impl<'a> IndexWriter<'a> {
    pub(super) fn new(connection: &'a Connection) -> Self {
        Self {
            connection,
            loads: Loads::new(),
            blocks: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, record: &StatementRecord) -> rusqlite::Result<()> {
        load::count(&mut self.loads, record);
        let values = [
            BlockValue::Session(&record.session_id),
            BlockValue::Pool(&record.pool),
            BlockValue::State(record.state),
        ];
        let keys = self.blocks.entry(record.job / IDS_PER_BLOCK).or_default();
        keys.extend(values.map(BlockValue::key));
        self.add_names(record)
    }

    /// Adds only the tags and tables of a statement.
    pub(super) fn add_names(&self, record: &StatementRecord) -> rusqlite::Result<()> {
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
        for (number, keys) in self.blocks {
            blocks::summarize(self.connection, number, keys)?;
        }
        load::write(self.connection, &self.loads)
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
