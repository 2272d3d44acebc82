//! The table of ended batches in the history's file.

use libra_proto::registry::{BatchRecord, StatementRecord};
use libra_proto::secrets;
use prost::Message;
use rusqlite::{Transaction, params};

use super::sums::{Additions, Work};

/// SQL that creates the table.
pub(super) const TABLES: &str = "
    CREATE TABLE batches (
        batch INTEGER PRIMARY KEY, user TEXT NOT NULL, pool TEXT NOT NULL, state INTEGER NOT NULL,
        ended_ms INTEGER NOT NULL, lineage INTEGER NOT NULL, record BLOB NOT NULL);
    CREATE INDEX batches_by_lineage ON batches (lineage) WHERE lineage > 0;";

/// Removes the batches that ended before `before_ms`, except those that ended at `kept_from_ms` or later.
pub(super) fn trim(
    transaction: &Transaction<'_>,
    before_ms: u64,
    kept_from_ms: u64,
) -> rusqlite::Result<()> {
    let delete = "DELETE FROM counted_totals WHERE is_batch AND id IN (SELECT batch FROM batches WHERE ended_ms < min(?1, ?2))";
    transaction.execute(delete, [before_ms, kept_from_ms])?;
    let delete = "DELETE FROM batches WHERE ended_ms < min(?1, ?2)";
    transaction.execute(delete, [before_ms, kept_from_ms])?;
    Ok(())
}

/// Adds a batch, unless the table has it already.
pub(super) fn insert(
    transaction: &Transaction<'_>,
    batch: &BatchRecord,
    additions: &mut Additions,
) -> rusqlite::Result<()> {
    let mut add = transaction
        .prepare_cached("INSERT OR IGNORE INTO batches VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")?;
    let added = add.execute(params![
        batch.batch,
        batch.user,
        batch.pool,
        batch.state,
        batch.completed_at_ms,
        batch.lineage_number,
        without_secrets(batch).encode_to_vec(),
    ])?;
    if added == 0 {
        return Ok(());
    }
    // The batch adds its usage to the sums, but does not increase the number of statements.
    additions.count(
        transaction,
        Work::Batch(batch.batch),
        &counted_fields(batch),
        0,
    )
}

/// The fields of a batch that the sums need.
pub(super) fn counted_fields(batch: &BatchRecord) -> StatementRecord {
    StatementRecord {
        user: batch.user.clone(),
        pool: batch.pool.clone(),
        tags: batch.tags.clone(),
        completed_at_ms: batch.completed_at_ms,
        usage: batch.usage,
        running_totals: batch.running_totals.clone(),
        ..StatementRecord::default()
    }
}

/// The history keeps batches for a long time, so it never stores their secrets.
fn without_secrets(batch: &BatchRecord) -> BatchRecord {
    let mut shown = batch.clone();
    shown.launch = None;
    shown.program = batch.program.as_ref().map(secrets::redact_program);
    shown
}
