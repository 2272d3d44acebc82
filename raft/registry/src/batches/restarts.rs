//! Restarts of batches. A failed attempt is followed by a pause, the checks of a new batch, and the pool's queue.
//!
//! **Invariant:** a batch gives up its driver only if its request asks for restarts, and its program has certainly ended.

use libra_proto::events::{BatchRestarting, event};
use libra_proto::registry::{
    BatchRecord, BatchRestarts, BatchState, Launch, RejectionCode, RestartBatch, StatementError,
};
use libra_proto::types::BatchId;

use crate::apply::{Outcome, Step, done};
use crate::error::reject;

const FIRST_PAUSE_MS: u64 = 1_000;
/// After an attempt that has run this long, the backoff starts again at its minimum.
const HEALTHY_RUN_MS: u64 = 600_000;
/// A batch can restart without end, but its record must stay small.
const MAX_EARLIER_LOGS: usize = 1_000;

impl Step<'_> {
    /// Begins the pause after a failed attempt. The secrets of the attempt are no longer valid.
    pub(super) fn pause_batch(&mut self, id: BatchId, error: StatementError) -> Outcome {
        let (batch, now) = (self.batch(id)?, self.now);
        let pause_ms = next_pause_ms(batch, now);
        let restarting = BatchRestarting {
            batch_id: id.to_string(),
            pool: batch.pool.clone(),
            user: batch.user.clone(),
            attempt: batch.attempts,
            error_class: error.error_class.clone(),
            pause_ms,
            termination_evidence: batch.termination_evidence.clone(),
        };
        self.registry.update_batch(id, |batch| {
            let launches = batch.launch.as_ref().map_or(0, |it| it.attempt);
            batch.set_state(BatchState::Queued);
            batch.restarts = Some(Box::new(BatchRestarts {
                count: batch.attempts,
                launches,
                usage: batch.usage,
                last_error: Some(error),
                pause_ms,
                due_at_ms: now.saturating_add(pause_ms),
            }));
            // Launch numbers continue across attempts, so that a late command about an earlier launch is refused.
            batch.launch = Some(Launch {
                attempt: launches,
                ..Launch::default()
            });
            batch.driver = None;
            batch.exit_code = None;
            batch
                .earlier_logs
                .extend(batch.log.take().filter(|it| it.length > 0));
            if batch.earlier_logs.len() > MAX_EARLIER_LOGS {
                batch.earlier_logs.remove(0);
            }
        });
        self.batch_changed(id);
        self.emit(event::Kind::BatchRestarting(restarting));
        Ok(done(true))
    }

    pub(crate) fn restart_batch(&mut self, command: &RestartBatch) -> Outcome {
        let id = BatchId(command.batch);
        let batch = self.batch(id)?;
        let is_due = batch.restart_at_ms().is_some_and(|at| at <= self.now);
        // The leader frees the locks of the last attempt in a moment. The next attempt must not start while these locks
        // are held.
        if !is_due || batch.attempts != command.attempt || self.registry.batch_has_locks(id) {
            return Err(reject(RejectionCode::IllegalTransition, id.to_string()));
        }
        if command.refusal.is_empty() {
            self.check_room_in_queue(&batch.pool, &batch.user)?;
            self.registry.update_batch(id, |batch| {
                batch.restarts.get_or_insert_default().due_at_ms = 0
            });
            self.batch_changed(id);
        } else {
            let mut error = batch
                .restarts
                .as_ref()
                .and_then(|it| it.last_error.clone())
                .unwrap_or_default();
            error.message = format!(
                "the restart was refused: {}\nThe last attempt: {}",
                command.refusal, error.message
            );
            self.finish_batch(id, BatchState::Failed, Some(error));
        }
        Ok(done(true))
    }
}

fn next_pause_ms(batch: &BatchRecord, now_ms: u64) -> u64 {
    let was_healthy = now_ms.saturating_sub(batch.admitted_at_ms) >= HEALTHY_RUN_MS;
    let last = batch.restarts.as_ref().filter(|_| !was_healthy);
    let max_ms = batch
        .restart_policy
        .as_ref()
        .map_or(0, |it| it.max_pause_ms);
    last.map_or(FIRST_PAUSE_MS, |it| it.pause_ms.saturating_mul(2))
        .min(max_ms)
}
