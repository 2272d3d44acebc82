//! Batches: programs that run as with `spark-submit`.
//!
//! - `submit`: accepts batches. `lists`: finds them, in the registry and in the history.
//! - `drivers`: answers the drivers, which run the programs. `lost`: ends batches whose drivers are gone.
//! - `restarts`: checks a batch again before its next attempt.
//! - `logs`: the output of the programs. `files`: what users upload.
//!
//! The controller of batches launches the drivers. The controller runs on the leader, and its code is in another crate.

pub(crate) mod command;
mod drivers;
mod files;
mod lists;
mod logs;
mod lost;
pub(crate) mod maintenance;
mod restarts;
mod submit;

use std::sync::Arc;

use libra_api::Batch;
use libra_proto::registry::{BatchRecord, CancelBatch, command as registry_command};
use libra_proto::types::BatchId;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::{BackgroundService, BatchService, Caller, ServiceError};

pub use files::{FileStream, NewFile};
pub use lists::BatchFilter;
pub use logs::LogStream;
pub use submit::{BatchSubmission, SubmittedBatch};

impl BatchService {
    /// Reads a batch. First waits for the batch to end, but not past `until`.
    ///
    /// # Errors
    /// When there is no such batch, or no leader.
    pub async fn batch(
        &self,
        caller: &Caller,
        id: BatchId,
        until: Instant,
    ) -> Result<Batch, ServiceError> {
        let found = self.batch_record(caller, id).await?;
        if found.state().has_ended() || until <= Instant::now() {
            return Ok(Batch::of(&found));
        }
        self.wait_while(id, until, |it| !it.state().has_ended())
            .await?;
        let found = self
            .batch_record(&self.core.with_new_deadline(caller), id)
            .await?;
        Ok(Batch::of(&found))
    }

    /// Waits while the batch fulfils the condition, but not past `until`.
    async fn wait_while(
        &self,
        id: BatchId,
        until: Instant,
        condition: fn(&BatchRecord) -> bool,
    ) -> Result<(), ServiceError> {
        let mut waiter = self.core.waiters.batch_waiter(id);
        while self.batch_in_registry(id).is_some_and(|it| condition(&it)) {
            tokio::select! {
                changed = timeout_at(until, waiter.changed()) => match changed {
                    Err(_) => break,
                    Ok(changed) => changed.map_err(|_| ServiceError::no_leader(false))?,
                },
                // This node is shutting down. The client repeats the request on another node.
                () = self.core.drained() => break,
            }
        }
        Ok(())
    }

    fn batch_in_registry(&self, id: BatchId) -> Option<Arc<BatchRecord>> {
        self.core.view(|registry| registry.batch(id).cloned())
    }

    /// Cancels a batch, and returns it. A running batch ends when its driver has stopped the program. Does nothing if
    /// the batch has ended.
    ///
    /// # Errors
    /// When there is no such batch, or no leader.
    pub async fn cancel_batch(&self, caller: &Caller, id: BatchId) -> Result<Batch, ServiceError> {
        let found = self.batch_record(caller, id).await?;
        caller.may_run()?;
        if found.state().has_ended() {
            return Ok(Batch::of(&found));
        }
        let cancel = registry_command::Kind::CancelBatch(CancelBatch { batch: id.0 });
        self.core.propose(caller, cancel).await?;
        let found = self.batch_record(caller, id).await?;
        Ok(Batch::of(&found))
    }

    /// Returns the record of a batch that the caller may see.
    async fn batch_record(
        &self,
        caller: &Caller,
        id: BatchId,
    ) -> Result<Arc<BatchRecord>, ServiceError> {
        self.core.catch_up(caller).await?;
        let found = self.find_batch(id).await?;
        if caller.sees(&found.user) && caller.may_continue_batch(&found) {
            Ok(found)
        } else {
            Err(ServiceError::unknown_batch(id).hidden())
        }
    }
}

impl BackgroundService {
    /// Subscribes to changes of all batches, and of the pools and settings that decide which batch is next.
    pub fn batch_changes(&self) -> watch::Receiver<()> {
        self.core.waiters.batches()
    }
}
