//! Reads the logs of batches by lines.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt as _;
use libra_api::Batch;
use libra_proto::types::BatchId;
use libra_service::ServiceError;
use parking_lot::Mutex;

use crate::call::Call;
use crate::lines::{LineIndex, range};

/// Maximum number of batches whose lines are remembered.
const MAX_INDEXES: usize = 100;

/// Remembers where the lines of recent logs begin. Airflow reads a log in pages of 100 lines. Without these indexes,
/// Libra would have to read the whole log for each page. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Logs(Arc<Mutex<BTreeMap<BatchId, LineIndex>>>);

/// Some lines of a log.
#[derive(Debug, Default)]
pub(crate) struct Page {
    /// Number of the first line, from 0.
    pub(crate) from: u64,
    /// Number of lines in the whole log.
    pub(crate) total: u64,
    pub(crate) lines: Vec<String>,
}

impl Logs {
    /// Reads up to `size` lines, starting at line `from`. Without `from`, reads the last lines. A negative `size` means
    /// the maximum page size.
    pub(crate) async fn page(
        &self,
        call: &Call,
        batch: &Batch,
        from: Option<u64>,
        size: i64,
    ) -> Result<Page, ServiceError> {
        let (last, batch) = (end_of(batch), BatchId(batch.number()));
        let index = self.index(call, batch).await?;
        let total = index.lines() + u64::from(last.is_some());
        let (from, end) = range(total, from, size);
        let has_last = from < end && end > index.lines();
        let end = end.min(index.lines());
        let mut lines = Vec::new();
        if from < end {
            let (mut line, offset) = index.near(from);
            let mut log = call
                .services
                .batches
                .batch_log(&call.caller, batch, None, offset, false)
                .await?;
            let mut rest = Vec::new();
            while line < end {
                let part = log.next().await.transpose()?;
                let is_last = part.is_none();
                rest.extend_from_slice(&part.unwrap_or_default());
                let mut read = 0;
                for text in rest.split_inclusive(|byte| *byte == b'\n') {
                    if line >= end || !(is_last || text.ends_with(b"\n")) {
                        break;
                    }
                    read += text.len();
                    if line >= from {
                        let text = String::from_utf8_lossy(text);
                        lines.push(text.trim_end_matches(['\n', '\r']).to_owned());
                    }
                    line += 1;
                }
                rest.drain(..read);
                if is_last {
                    break;
                }
            }
        }
        lines.extend(last.filter(|_| has_last));
        Ok(Page { from, total, lines })
    }

    /// The index of the whole log, as far as it is written.
    async fn index(&self, call: &Call, batch: BatchId) -> Result<LineIndex, ServiceError> {
        let known = self.0.lock().get(&batch).cloned();
        let mut index = known.unwrap_or_default();
        let mut log = call
            .services
            .batches
            .batch_log(&call.caller, batch, None, index.bytes(), false)
            .await?;
        while let Some(part) = log.next().await {
            index.add(&part?);
        }
        let mut indexes = self.0.lock();
        indexes.insert(batch, index.clone());
        if indexes.len() > MAX_INDEXES {
            indexes.pop_first();
        }
        Ok(index)
    }
}

/// Why a batch has failed, as the last line of its log: Airflow shows nothing else.
fn end_of(batch: &Batch) -> Option<String> {
    let error = batch.error.as_ref()?;
    // Only the first line is needed: the others repeat the end of the log.
    let reason = error.message.lines().next().unwrap_or_default();
    let reason = reason.trim_end_matches(':');
    Some(format!("[{}] {reason}", error.error_class))
}
