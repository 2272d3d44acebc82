//! Ends batches whose drivers have disappeared without a final report.

use libra_actors::ports::RegistryPort as _;
use libra_proto::registry::{BatchRecord, EndBatch, command};
use libra_proto::types::{BatchId, ErrorClass};

use crate::BackgroundService;

impl BackgroundService {
    /// Ends an attempt whose admitted driver is gone for good. Nobody can know how far its program has come. The batch
    /// keeps the output that its driver has sent.
    ///
    /// If `is_terminated` is true, `reason` confirms that the program has ended. That frees its locks, also after the end of
    /// the batch, and allows a restart.
    pub async fn end_lost_batch(&self, batch: &BatchRecord, reason: &str, is_terminated: bool) {
        let id = BatchId(batch.batch);
        let (log_length, log_nodes) = self.batches.stored_log(batch).await;
        let advice = if batch.may_restart() {
            ""
        } else {
            ". Check what data the program has written before you run it again"
        };
        let message = format!("the driver of the batch is lost: {reason}{advice}");
        let driver = batch.driver.clone().unwrap_or_default();
        let end = command::Kind::EndBatch(EndBatch {
            batch: id.0,
            process_id: driver.process_id,
            error: Some(ErrorClass::OutcomeUnknown.error(message)),
            log_length,
            log_nodes,
            termination_evidence: if is_terminated { reason } else { "" }.to_owned(),
            ..EndBatch::default()
        });
        let ended = self.core.registry.propose(end).await;
        tracing::debug!(batch = %id, ?ended, "a batch without its driver");
    }
}
