//! The driver's logs of failed and of long statements. The plug-in bounds their size.

use std::sync::Arc;

use libra_api::StatementLog;
use libra_proto::registry::StatementRecord;

use super::profiles::compress;
use super::store::{History, HistoryError, find_record, update_record};

impl History {
    /// Adds the log of an ended statement, and the statement itself if it is still missing.
    ///
    /// # Errors
    /// When the history's file cannot be used.
    pub async fn put_log(
        &self,
        statement: &Arc<StatementRecord>,
        log: &StatementLog,
    ) -> Result<(), HistoryError> {
        let (job, compressed) = (statement.job, compress(log).unwrap_or_default());
        self.write(vec![Arc::clone(statement)]).await?;
        self.change(move |transaction| {
            if let Some(mut record) = find_record(transaction, job)? {
                record.log = compressed;
                update_record(transaction, &record)?;
            }
            Ok(())
        })
        .await
    }
}

/// The log in a record of the history; `None` if it has none.
pub fn log_of(record: &StatementRecord) -> Option<StatementLog> {
    let json = zstd::decode_all(&record.log[..]).ok()?;
    serde_json::from_slice(&json).ok()
}
