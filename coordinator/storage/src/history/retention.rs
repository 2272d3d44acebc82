//! Removes old statements from the history.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use libra_proto::admin::FullHistory;
use libra_proto::types::JobId;
use rusqlite::{Connection, OptionalExtension as _, Transaction, params};

use super::blocks::{self, IDS_PER_BLOCK};
use super::index::IndexWriter;
use super::store::{History, HistoryError, record_of};
use super::{batch_table, load, sums};

/// Which statements the history keeps. All times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone)]
pub(super) struct Retention {
    /// Statements that ended earlier are removed.
    pub(super) since_ms: u64,
    /// The oldest statements beyond this number are removed. Coordinator cache hits are counted apart.
    pub(super) max: u32,
    /// Statements that ended at this time or later stay in any case.
    pub(super) kept_from_ms: u64,
    /// The same for coordinator cache hits.
    pub(super) hits_kept_from_ms: u64,
    /// These statements stay too, however old they are.
    pub(super) in_use: Arc<BTreeSet<JobId>>,
    /// Statements with a higher lineage number stay although there are more than `max`.
    pub(super) lineage_kept_after: u64,
}

/// The statements of one kind that are due for removal.
#[derive(Debug, Clone)]
struct Expired {
    retention: Retention,
    is_hit: bool,
    oldest_in_quota: u64,
}

impl History {
    /// Removes what `retention` does not keep. Each block has a transaction of its own, so that new statements need not
    /// wait when an operator has lowered a limit.
    ///
    /// # Errors
    /// When the history's file cannot be written.
    pub(super) async fn trim(&self, retention: Retention) -> Result<(), HistoryError> {
        for is_hit in [false, true] {
            let expired = Expired {
                retention: retention.clone(),
                is_hit,
                oldest_in_quota: self.oldest_in_quota(is_hit, retention.max).await?,
            };
            let sought = expired.clone();
            for block in self.read(move |it| Ok(sought.blocks(it)?)).await? {
                let expired = expired.clone();
                self.change(move |it| expired.remove(it, block)).await?;
            }
        }
        let (since_ms, kept_from_ms) = (retention.since_ms, retention.kept_from_ms);
        let full = self.read(move |it| Ok(retention.full(it)?)).await?;
        self.set_full(full);
        self.change(move |transaction| {
            load::trim(transaction)?;
            batch_table::trim(transaction, since_ms, kept_from_ms)?;
            Ok(sums::trim(transaction)?)
        })
        .await
    }

    /// Returns the id of the oldest statement that a quota of `max` keeps, or 0 if the history has fewer.
    pub(super) async fn oldest_in_quota(
        &self,
        is_hit: bool,
        max: u32,
    ) -> Result<u64, HistoryError> {
        self.read(move |connection| Ok(blocks::oldest_in_quota(connection, is_hit, max)?))
            .await
    }
}

impl Retention {
    /// Returns how far back the history reaches, if it has `max` statements.
    fn full(&self, connection: &Connection) -> rusqlite::Result<Option<FullHistory>> {
        let oldest = blocks::oldest_in_quota(connection, false, self.max)?;
        let query = "SELECT submitted_ms FROM statements WHERE job = ?1 AND job > 0";
        let oldest_ms = connection.query_row(query, [oldest], |row| row.get(0));
        Ok(oldest_ms.optional()?.map(|oldest_ms| FullHistory {
            statements: self.max,
            oldest_ms,
            wanted_since_ms: self.since_ms,
        }))
    }
}

impl Expired {
    fn kept_from_ms(&self) -> u64 {
        if self.is_hit {
            self.retention.hits_kept_from_ms
        } else {
            self.retention.kept_from_ms
        }
    }

    /// The blocks that may have such statements.
    fn blocks(&self, connection: &Connection) -> rusqlite::Result<Vec<u64>> {
        let mut query = connection.prepare_cached(&format!(
            "SELECT number FROM blocks
             WHERE (number * {IDS_PER_BLOCK} < ?1 OR first_ended_ms < ?2) AND first_ended_ms < ?3 AND is_hit = ?4"
        ))?;
        let bounds = (
            self.oldest_in_quota,
            self.retention.since_ms,
            self.kept_from_ms(),
            self.is_hit,
        );
        query.query_map(bounds, |row| row.get(0))?.collect()
    }

    fn remove(&self, transaction: &Transaction<'_>, block: u64) -> Result<(), HistoryError> {
        let Range { start, end } = blocks::ids(block);
        let in_use = self.retention.in_use.range(JobId(start)..JobId(end));
        let in_use: Vec<_> = in_use.map(|job| job.0.to_string()).collect();
        let old = format!(
            "SELECT job FROM statements WHERE job >= ?1 AND job < ?2 AND is_hit = ?3
             AND (job < ?4 AND lineage <= ?5 OR ended_ms < ?6) AND ended_ms < ?7 AND job NOT IN ({})",
            in_use.join(",")
        );
        let bounds = params![
            start,
            end,
            self.is_hit,
            self.oldest_in_quota,
            self.retention.lineage_kept_after,
            self.retention.since_ms,
            self.kept_from_ms(),
        ];
        if !transaction.prepare(&old)?.exists(bounds)? {
            return Ok(());
        }
        let index = IndexWriter::new(transaction);
        let mut records =
            transaction.prepare(&format!("SELECT record FROM records WHERE job IN ({old})"))?;
        // A damaged record must not keep the history from shrinking.
        for record in records.query_and_then(bounds, record_of)?.flatten() {
            index.remove_names(&record)?;
        }
        for rows in [
            "counted_totals WHERE NOT is_batch AND id",
            "texts WHERE rowid",
            "records WHERE job",
            "statements WHERE job",
        ] {
            transaction.execute(&format!("DELETE FROM {rows} IN ({old})"), bounds)?;
        }
        Ok(blocks::summarize(transaction, block, [])?)
    }
}
