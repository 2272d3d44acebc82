//! Ends batches whose drivers have disappeared without a final report.

use libra_actors::ports::RegistryPort as _;
use libra_proto::registry::{EndBatch, command};
use libra_proto::types::{BatchId, ErrorClass};
use libra_results::files::BatchFileKey;

use crate::Service;

impl Service {
    /// Ends a batch whose admitted driver is gone for good. Nobody can know how far its program has come. The batch keeps
    /// the output that its driver has sent. Does nothing if the batch has ended.
    pub async fn end_lost_batch(&self, id: BatchId, reason: &str) {
        let Some(batch) = self.view(|registry| registry.batch(id).cloned()) else {
            return;
        };
        let holders = batch.log.clone().unwrap_or_default().holders;
        let files = self.inner.results.batch_files();
        let lengths = files.lengths(&BatchFileKey::Log(id), &holders).await;
        let longest = lengths.iter().map(|(_, length)| *length).max();
        let longest = longest.unwrap_or_default();
        let complete = lengths.iter().filter(|(_, length)| *length == longest);
        let message = format!(
            "the driver of the batch is lost: {reason}. Look at what the program has written before you run it again"
        );
        let driver = batch.driver.clone().unwrap_or_default();
        let end = command::Kind::EndBatch(EndBatch {
            batch: id.0,
            process_id: driver.process_id,
            error: Some(ErrorClass::OutcomeUnknown.error(message)),
            log_length: longest,
            log_nodes: complete.map(|(node, _)| node.0).collect(),
            ..EndBatch::default()
        });
        let ended = self.inner.registry.propose(end).await;
        tracing::debug!(batch = %id, ?ended, "a batch without its driver");
    }
}
