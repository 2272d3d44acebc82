//! Reads the runs for OpenLineage in the order of their numbers, from this node's history or from another node's.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::peer::{ReadHistoryRequest, ReadHistoryResponse};
use libra_proto::registry::{BatchRecord, LineageProgress};
use libra_proto::types::{LineageRun, NodeId};
use prost::Message;

use super::store::{History, HistoryError, decode};
use crate::peer::{Peers, next_within};

/// Maximum number of runs that are read at once.
pub const LINEAGE_PAGE: usize = 500;
/// A page ends with the run that exceeds this size.
const PAGE_BYTES: usize = 1 << 20;
/// The newest unsent runs stay in a full history, up to this multiple of `libra.history.statements`.
const UNSENT_FACTOR: u64 = 3;
/// Timeout for each message of another node.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The number above which runs stay in a full history. `max` is `libra.history.statements`.
pub(super) fn kept_after(progress: &LineageProgress, max: u32) -> u64 {
    progress.last_number - progress.unsent().min(UNSENT_FACTOR * u64::from(max))
}

impl History {
    /// Returns the first runs with the number `first` or a higher one, in order. Empty if the history has none.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn lineage_runs(&self, first: u64) -> Result<Vec<LineageRun>, HistoryError> {
        let entries = self.lineage_entries(first).await?;
        entries.into_iter().map(run_of).collect()
    }

    /// Like [`History::lineage_runs`], as messages for another node.
    pub(crate) async fn lineage_entries(
        &self,
        first: u64,
    ) -> Result<Vec<ReadHistoryResponse>, HistoryError> {
        self.read(move |connection| {
            // SQLite uses a partial index only if the query repeats its condition.
            let mut query = connection.prepare_cached(
                "SELECT lineage, false, record FROM statements JOIN records USING (job) WHERE lineage > 0 AND lineage >= ?1
                 UNION ALL SELECT lineage, true, record FROM batches WHERE lineage > 0 AND lineage >= ?1
                 ORDER BY 1 LIMIT ?2",
            )?;
            let mut rows = query.query((first, LINEAGE_PAGE))?;
            let (mut entries, mut n_bytes) = (Vec::new(), 0);
            while n_bytes < PAGE_BYTES
                && let Some(row) = rows.next()?
            {
                let record: Vec<u8> = row.get(2)?;
                n_bytes += record.len();
                let mut entry = ReadHistoryResponse::default();
                if row.get(1)? {
                    entry.batch = record.into();
                } else {
                    entry.statement = record.into();
                }
                entries.push(entry);
            }
            Ok(entries)
        })
        .await
    }
}

/// Like [`History::lineage_runs`], from the history of `node`.
///
/// # Errors
/// When the node does not answer, or its answer cannot be read. The text says why.
pub async fn lineage_runs_of(
    peers: &Peers,
    node: NodeId,
    first: u64,
) -> Result<Vec<LineageRun>, String> {
    let request = ReadHistoryRequest {
        first_lineage_number: first,
        ..ReadHistoryRequest::default()
    };
    let incoming = peers.read_history(node, request).await;
    let mut incoming = incoming.map_err(|it| it.to_string())?;
    let mut runs = Vec::new();
    loop {
        let next = next_within(node, TIMEOUT, &mut incoming).await;
        match next.map_err(|it| it.to_string())? {
            Some(entry) => runs.push(run_of(entry).map_err(|it| it.to_string())?),
            None => return Ok(runs),
        }
    }
}

fn run_of(entry: ReadHistoryResponse) -> Result<LineageRun, HistoryError> {
    Ok(if entry.batch.is_empty() {
        LineageRun::Statement(Arc::new(decode(&entry.statement)?))
    } else {
        LineageRun::Batch(Arc::new(BatchRecord::decode(entry.batch)?))
    })
}
