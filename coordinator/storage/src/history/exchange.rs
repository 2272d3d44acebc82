//! Asks other nodes for statements that are missing in this node's history. Statements are missing if the node was
//! down, is new, or had a damaged file.
//!
//! To compare two histories, the ids of the statements are divided into blocks. For each block, this node sends a
//! summary: the number of its statements, and a checksum of their ids. The other node answers with its statements of
//! all blocks in which the summaries differ. Batches are compared like statements.
//!
//! In the same way, a node takes the daily sums of usage from other nodes that have counted more. So a node with a new
//! disk also gets the usage of statements that are no longer in any history.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use libra_config::cluster_settings::EffectiveConfig;
use libra_proto::peer::{HistoryBlock, ReadHistoryRequest, ReadHistoryResponse};
use libra_proto::registry::{BatchRecord, UsageDay};
use libra_proto::types::NodeId;
use libra_raft::Handle;
use prost::Message;
use thiserror::Error;
use tokio::time::sleep;

use super::blocks::{self, IDS_PER_BLOCK};
use super::lineage;
use super::retention::Retention;
use super::store::{History, HistoryError, decode};
use super::sums;
use crate::peer::{PeerError, Peers, next_within};

/// Interval between two requests to the same node, and the timeout for each message of the response.
const INTERVAL: Duration = Duration::from_secs(60);
/// Minimum age of the statements that two nodes compare. The nodes may not have written newer statements to their
/// history yet.
const MIN_AGE_MS: u64 = 10_000;
/// Maximum number of statements that are read or written in one transaction.
const MAX_BATCH: usize = 200;
const MAX_BATCH_BYTES: usize = 1 << 20;

#[derive(Debug, Error)]
enum ExchangeError {
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Peer(#[from] PeerError),
}

/// Regularly removes the oldest statements from the history, as far as the limits in the settings require it. Also
/// asks other nodes for statements that this node's history lacks. Never returns. `now_ms` returns the registry's
/// time, in milliseconds since the Unix epoch.
pub async fn exchange(
    settings: EffectiveConfig,
    now_ms: impl Fn() -> u64 + Send,
    raft: Handle,
    history: History,
    peers: Peers,
) {
    loop {
        let kept = settings.config().history.clone();
        let now_ms = now_ms();
        let kept_ms = u64::try_from(kept.time.as_millis()).unwrap_or(u64::MAX);
        let since_ms = now_ms.saturating_sub(kept_ms);
        // After a restart, all ended statements and batches of the registry are written to the history again. They
        // would be counted twice if the history had already removed them.
        let retention = raft.view(|registry| {
            let statement = registry.first_unused_end(false);
            let ended_ms = statement.into_iter().chain(registry.first_ended_batch());
            Retention {
                since_ms,
                max: kept.statements,
                kept_from_ms: ended_ms.min().unwrap_or(now_ms),
                hits_kept_from_ms: registry.first_unused_end(true).unwrap_or(now_ms),
                in_use: Arc::new(registry.ended_in_use()),
                lineage_kept_after: lineage::kept_after(registry.lineage(), kept.statements),
            }
        });
        if let Err(error) = history.trim(retention).await {
            tracing::warn!(%error, "cannot remove old statements from the history");
        }
        for node in peers.others() {
            let from_node = node.node_id;
            let request = ReadHistoryRequest {
                since_ms,
                until_ms: now_ms.saturating_sub(MIN_AGE_MS),
                ..ReadHistoryRequest::default()
            };
            match fetch(&history, &peers, from_node, request, kept.statements).await {
                Ok(0) => {}
                Ok(entries) => {
                    tracing::info!(entries, %from_node, "history completed");
                }
                Err(error) => tracing::debug!(%error, %from_node, "the history is not compared"),
            }
        }
        sleep(INTERVAL).await;
    }
}

/// Fetches the statements that are in the history of `node`, but not in this node's history. Returns their number.
/// `max` is the maximum number of statements in the history.
async fn fetch(
    history: &History,
    peers: &Peers,
    node: NodeId,
    mut request: ReadHistoryRequest,
    max: u32,
) -> Result<usize, ExchangeError> {
    // A full history needs no older statements.
    request.first_job = history.oldest_in_quota(false, max).await?;
    request.first_hit = history.oldest_in_quota(true, max).await?;
    let request = history.summarize(request).await?;
    let mut incoming = peers.read_history(node, request).await?;
    let (mut batch, mut n_added) = (Vec::new(), 0);
    loop {
        let next = next_within(node, INTERVAL, &mut incoming).await?;
        let is_last = next.is_none();
        batch.extend(next);
        if is_last || batch.len() == MAX_BATCH {
            n_added += history.add(std::mem::take(&mut batch)).await?;
        }
        if is_last {
            return Ok(n_added);
        }
    }
}

/// A table that two histories compare in blocks.
#[derive(Debug, Clone, Copy)]
enum Table {
    /// Those from the id `first_job` on, and the coordinator cache hits from `first_hit` on.
    Statements {
        first_job: u64,
        first_hit: u64,
    },
    Batches,
}

impl Table {
    fn statements_of(request: &ReadHistoryRequest) -> Self {
        Self::Statements {
            first_job: request.first_job,
            first_hit: request.first_hit,
        }
    }

    /// The SQL condition for the entries that are compared.
    fn condition(self) -> String {
        match self {
            Self::Statements {
                first_job,
                first_hit,
            } => format!("job >= iif(is_hit, {first_hit}, {first_job})"),
            Self::Batches => "true".to_owned(),
        }
    }

    /// The query for the number, the count and the checksum of each block, in the period from `?1` to `?2`.
    fn summaries(self) -> String {
        let in_period = "ended_ms >= ?1 AND ended_ms < ?2";
        let Self::Statements {
            first_job,
            first_hit,
        } = self
        else {
            return format!(
                "SELECT batch / {IDS_PER_BLOCK}, count(*), sum(batch % {IDS_PER_BLOCK}) FROM batches WHERE {in_period} GROUP BY 1"
            );
        };
        // Only the statements of the blocks at the edges are read. Without the `+`, SQLite would build an index on `is_hit`.
        format!(
            "WITH overlapping AS MATERIALIZED (
                SELECT number, is_hit, statements, checksum, number * {IDS_PER_BLOCK} AS start,
                    iif(is_hit, {first_hit}, {first_job}) AS first, first_ended_ms >= ?1 AND last_ended_ms < ?2 AS is_in_period
                FROM blocks WHERE last_ended_ms >= ?1 AND first_ended_ms < ?2)
             SELECT number, sum(statements), sum(checksum) FROM (
                SELECT number, statements, checksum FROM overlapping WHERE is_in_period AND start >= first
                UNION ALL
                SELECT number, 1, job - start FROM overlapping CROSS JOIN statements s ON +s.is_hit = overlapping.is_hit
                WHERE NOT (is_in_period AND start >= first) AND job >= max(start, first) AND job < start + {IDS_PER_BLOCK}
                    AND {in_period})
             GROUP BY number"
        )
    }
}

/// The entries that another node may lack. They are read from the history in parts: first the daily sums, then the
/// statements ordered by id, then the batches.
#[derive(Debug)]
pub struct MissingEntries {
    history: History,
    /// Only entries that ended in this period, in milliseconds since the Unix epoch.
    period_ms: Range<u64>,
    days: VecDeque<u64>,
    /// The ids that remain to be read.
    ids: VecDeque<(Table, Range<u64>)>,
}

impl MissingEntries {
    /// Reads the next entries. Returns an empty list after the last one.
    ///
    /// # Errors
    /// When the history cannot be read.
    pub async fn next(&mut self) -> Result<Vec<ReadHistoryResponse>, HistoryError> {
        if let Some(day) = self.days.pop_front() {
            let usage = self.history.usage_of(day).await?;
            return Ok(vec![ReadHistoryResponse {
                usage_day: usage.encode_to_vec().into(),
                ..ReadHistoryResponse::default()
            }]);
        }
        while let Some((table, ids)) = self.ids.front_mut() {
            let reading = self
                .history
                .between(*table, ids.clone(), self.period_ms.clone());
            let (last, entries) = reading.await?;
            if !entries.is_empty() {
                ids.start = last + 1;
                return Ok(entries);
            }
            self.ids.pop_front();
        }
        Ok(Vec::new())
    }
}

/// Returns the ids of the blocks whose summaries differ between this node and the other node.
fn differing(
    ours: Vec<HistoryBlock>,
    theirs: Vec<HistoryBlock>,
) -> impl Iterator<Item = Range<u64>> {
    let theirs: BTreeMap<_, _> = theirs.into_iter().map(|it| (it.number, it)).collect();
    ours.into_iter()
        .filter(move |it| theirs.get(&it.number) != Some(it))
        .map(|it| blocks::ids(it.number))
}

impl History {
    /// Returns the statements that the requesting node may lack. `request.blocks` has that node's summary of each
    /// block: the number of statements, and a checksum of their ids. If this node's summary of a block differs,
    /// returns all of this node's statements in that block. Also returns the sums of the days in which this node has
    /// counted more than `request.counted_days` says.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub(crate) async fn missing(
        &self,
        request: ReadHistoryRequest,
    ) -> Result<MissingEntries, HistoryError> {
        let ours = self.summarize(request.clone()).await?;
        let counted = request.counted_days.iter();
        let counted: BTreeMap<_, _> = counted
            .map(|day| (day.day, (day.statements, day.tasks)))
            .collect();
        let days = ours.counted_days.iter().filter(|day| {
            let theirs = counted.get(&day.day);
            theirs.is_none_or(|theirs| (day.statements, day.tasks) > *theirs)
        });
        let table = Table::statements_of(&request);
        let statements = differing(ours.blocks, request.blocks).map(|ids| (table, ids));
        let batches =
            differing(ours.batch_blocks, request.batch_blocks).map(|ids| (Table::Batches, ids));
        Ok(MissingEntries {
            history: self.clone(),
            period_ms: request.since_ms..request.until_ms,
            days: days.map(|day| day.day).collect(),
            ids: statements.chain(batches).collect(),
        })
    }

    /// Returns all entries of this history. The daily sums of usage come first, without those of the latest days. The
    /// statements follow, ordered by id.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn all(&self) -> Result<MissingEntries, HistoryError> {
        let request = ReadHistoryRequest {
            until_ms: i64::MAX.unsigned_abs(),
            ..ReadHistoryRequest::default()
        };
        self.missing(request).await
    }

    /// Adds all statements and daily sums of the history `other` to this one.
    ///
    /// # Errors
    /// When the file of one of the two histories cannot be used. Some statements may have been added by then.
    pub async fn import(&self, other: &Self) -> Result<(), HistoryError> {
        let mut all = other.all().await?;
        loop {
            let entries = all.next().await?;
            if entries.is_empty() {
                return Ok(());
            }
            self.add(entries).await?;
        }
    }

    /// Adds entries of another history. Returns the number of added statements and batches.
    async fn add(&self, entries: Vec<ReadHistoryResponse>) -> Result<usize, HistoryError> {
        let (mut statements, mut batches) = (Vec::new(), Vec::new());
        for entry in entries {
            if !entry.usage_day.is_empty() {
                self.copy_usage(UsageDay::decode(entry.usage_day)?).await?;
            } else if !entry.batch.is_empty() {
                batches.push(Arc::new(BatchRecord::decode(entry.batch)?));
            } else {
                statements.push(Arc::new(decode(&entry.statement)?));
            }
        }
        let n_batches = batches.len();
        if n_batches > 0 {
            self.write_batches(batches).await?;
        }
        Ok(self.write(statements).await? + n_batches)
    }

    /// Takes a day's usage from another history, if the other history has counted more.
    ///
    /// # Errors
    /// When the history's file cannot be written.
    pub async fn copy_usage(&self, day: UsageDay) -> Result<(), HistoryError> {
        self.change(move |transaction| Ok(sums::copy_day(transaction, &day)?))
            .await
    }

    async fn usage_of(&self, day: u64) -> Result<UsageDay, HistoryError> {
        self.read(move |connection| Ok(sums::day(connection, day)?))
            .await
    }

    /// Fills in what this history has in the period of the request.
    pub(super) async fn summarize(
        &self,
        request: ReadHistoryRequest,
    ) -> Result<ReadHistoryRequest, HistoryError> {
        self.read(move |connection| {
            let blocks = |table: Table| -> rusqlite::Result<Vec<HistoryBlock>> {
                let mut query = connection.prepare(&table.summaries())?;
                let bounds = [request.since_ms, request.until_ms];
                let blocks = query.query_map(bounds, |row| {
                    let (number, statements, sum) = row.try_into()?;
                    Ok(HistoryBlock {
                        number,
                        statements,
                        sum,
                    })
                })?;
                blocks.collect()
            };
            Ok(ReadHistoryRequest {
                blocks: blocks(Table::statements_of(&request))?,
                batch_blocks: blocks(Table::Batches)?,
                counted_days: sums::final_days(connection)?,
                ..request
            })
        })
        .await
    }

    /// Reads the first entries with these ids. Returns the id of the last entry that was read, and the entries.
    async fn between(
        &self,
        table: Table,
        ids: Range<u64>,
        period_ms: Range<u64>,
    ) -> Result<(u64, Vec<ReadHistoryResponse>), HistoryError> {
        let condition = table.condition();
        let (id, source) = match table {
            Table::Statements { .. } => ("job", "statements JOIN records USING (job)"),
            Table::Batches => ("batch", "batches"),
        };
        self.read(move |connection| {
            let mut query = connection.prepare_cached(&format!(
                "SELECT {id}, record FROM {source}
                 WHERE {id} >= ?1 AND {id} < ?2 AND ended_ms >= ?3 AND ended_ms < ?4 AND {condition}
                 ORDER BY {id} LIMIT {MAX_BATCH}"
            ))?;
            let mut rows = query.query([ids.start, ids.end, period_ms.start, period_ms.end])?;
            let (mut last, mut entries, mut n_bytes) = (0, Vec::new(), 0);
            while n_bytes < MAX_BATCH_BYTES
                && let Some(row) = rows.next()?
            {
                last = row.get(0)?;
                let record: Vec<u8> = row.get(1)?;
                n_bytes += record.len();
                let mut entry = ReadHistoryResponse::default();
                match table {
                    Table::Statements { .. } => entry.statement = record.into(),
                    Table::Batches => entry.batch = record.into(),
                }
                entries.push(entry);
            }
            Ok((last, entries))
        })
        .await
    }
}
