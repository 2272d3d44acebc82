//! Ends batches whose drivers have disappeared without a final report.

use libra_actors::ports::RegistryPort as _;
use libra_proto::registry::{EndBatch, command};
use libra_proto::types::{BatchId, ErrorClass};

use crate::BackgroundService;

impl BackgroundService {
    /// Ends a batch whose admitted driver is gone for good. Nobody can know how far its program has come. The batch keeps
    /// the output that its driver has sent. Does nothing if the batch has ended.
    pub async fn end_lost_batch(&self, id: BatchId, reason: &str) {
        let Some(batch) = self.view(|registry| registry.batch(id).cloned()) else {
            return;
        };
        let (log_length, log_nodes) = self.batches.stored_log(&batch).await;
        let message = format!(
            "the driver of the batch is lost: {reason}. Look at what the program has written before you run it again"
        );
        let driver = batch.driver.clone().unwrap_or_default();
        let end = command::Kind::EndBatch(EndBatch {
            batch: id.0,
            process_id: driver.process_id,
            error: Some(ErrorClass::OutcomeUnknown.error(message)),
            log_length,
            log_nodes,
            ..EndBatch::default()
        });
        let ended = self.core.registry.propose(end).await;
        tracing::debug!(batch = %id, ?ended, "a batch without its driver");
    }
}
