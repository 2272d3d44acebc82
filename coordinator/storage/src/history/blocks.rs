//! Summarizes each block of 4,096 statement ids. A summary has a count, a checksum, time bounds, and the sessions, pools
//! and states. Searches, the removal of old statements and the comparison of two nodes read only the blocks that matter. So
//! their cost does not grow with the history. PostgreSQL's block range index (BRIN) has the same idea.
//!
//! **Invariant:** the transaction that changes the statements of a block also calls [`summarize`].

use std::ops::Range;

use rusqlite::{Connection, OptionalExtension as _};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) const IDS_PER_BLOCK: u64 = 4_096;
/// A search reads at most one span of blocks with one query. That must take much less time than its time limit.
pub(super) const BLOCKS_PER_SPAN: u64 = 64;

/// Coordinator cache hits are summarized separately, because they have their own quota. `block_values` may still list a
/// value whose statements were removed.
pub(super) const TABLES: &str = "
    CREATE TABLE blocks (
        number INTEGER NOT NULL, is_hit INTEGER NOT NULL, statements INTEGER NOT NULL, checksum INTEGER NOT NULL,
        first_submitted_ms INTEGER NOT NULL, last_submitted_ms INTEGER NOT NULL, first_ended_ms INTEGER NOT NULL,
        last_ended_ms INTEGER NOT NULL, longest_ms INTEGER NOT NULL, PRIMARY KEY (number, is_hit)) WITHOUT ROWID;
    CREATE TABLE block_values (number INTEGER NOT NULL, value INTEGER NOT NULL, PRIMARY KEY (number, value)) WITHOUT ROWID;";

/// A value that a search can ask for, and that blocks remember.
#[derive(Debug, Clone, Copy)]
pub(super) enum BlockValue<'a> {
    Session(&'a str),
    Pool(&'a str),
    State(i32),
}

impl BlockValue<'_> {
    /// Its entry in `block_values`.
    pub(super) fn key(self) -> i64 {
        match self {
            Self::Session(id) => xxh3_64_with_seed(id.as_bytes(), 0).cast_signed(),
            Self::Pool(name) => xxh3_64_with_seed(name.as_bytes(), 1).cast_signed(),
            Self::State(state) => state.into(),
        }
    }
}

/// The ids of a block.
pub(super) fn ids(number: u64) -> Range<u64> {
    number * IDS_PER_BLOCK..(number + 1) * IDS_PER_BLOCK
}

/// Returns the trigram of private-use characters that marks all statements of a span in the text index. An FTS5 query
/// with AND scans past its rowid bounds, but requiring this trigram stops it at the end of the span.
pub(super) fn span_mark(job: u64) -> String {
    let span = job / IDS_PER_BLOCK / BLOCKS_PER_SPAN;
    let letter = char::from_u32(0xF_0000 + (span % 0xFFFE) as u32);
    letter.unwrap_or_default().to_string().repeat(3)
}

/// Renews the summary of a block, and adds the [keys](BlockValue::key) of its new statements.
pub(super) fn summarize(
    connection: &Connection,
    number: u64,
    keys: impl IntoIterator<Item = i64>,
) -> rusqlite::Result<()> {
    let Range { start, end } = ids(number);
    connection
        .prepare_cached("DELETE FROM blocks WHERE number = ?1")?
        .execute([number])?;
    // One query runs for each value of `is_hit`, because GROUP BY would sort the rows.
    let mut summarize = connection.prepare_cached(
        "INSERT INTO blocks SELECT ?1, ?4, count(*), sum(job - ?2), min(submitted_ms), max(submitted_ms), min(ended_ms),
         max(ended_ms), max(ran_ms) FROM statements WHERE job >= ?2 AND job < ?3 AND is_hit = ?4 HAVING count(*) > 0",
    )?;
    let mut summaries = 0;
    for is_hit in [false, true] {
        summaries += summarize.execute((number, start, end, is_hit))?;
    }
    if summaries == 0 {
        connection.execute("DELETE FROM block_values WHERE number = ?1", [number])?;
    }
    let mut add =
        connection.prepare_cached("INSERT OR IGNORE INTO block_values VALUES (?1, ?2)")?;
    keys.into_iter()
        .try_for_each(|key| add.execute((number, key)).map(drop))
}

/// The id of the oldest statement that a quota of `max` statements keeps. 0 if the history has fewer. `is_hit` selects
/// the coordinator cache hits, or all other statements.
pub(super) fn oldest_in_quota(
    connection: &Connection,
    is_hit: bool,
    max: u32,
) -> rusqlite::Result<u64> {
    let mut query = connection.prepare_cached(&format!(
        "WITH last AS (
            SELECT number, ?2 - 1 - (total - statements) AS skipped
            FROM (SELECT *, sum(statements) OVER (ORDER BY number DESC) AS total FROM blocks WHERE is_hit = ?1)
            WHERE total >= ?2 ORDER BY number DESC LIMIT 1)
         SELECT job FROM statements WHERE job < (SELECT (number + 1) * {IDS_PER_BLOCK} FROM last) AND is_hit = ?1
         ORDER BY job DESC LIMIT 1 OFFSET ifnull((SELECT skipped FROM last), 0)"
    ))?;
    let oldest = query.query_row((is_hit, max), |row| row.get(0));
    Ok(oldest.optional()?.unwrap_or_default())
}
