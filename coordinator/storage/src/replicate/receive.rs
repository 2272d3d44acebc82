//! Receives a replica from the owner of a result.
//!
//! **Invariant:** writers of older epochs are refused, even in the middle of a transfer. Only one call at a time uses the
//! file.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::ports::StoreError;
use libra_proto::peer::{AppendReplica, FileId, ReplicaLength};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{Epoch, JobId};

use super::replica_file::ReplicaFile;
use crate::store::ResultStore;

/// How long to wait until an earlier writer closes the same replica.
const BUSY_LIMIT: Duration = Duration::from_millis(800);
const BUSY_POLL: Duration = Duration::from_millis(20);

pub(crate) struct IncomingReplica {
    store: ResultStore,
    job: JobId,
    epoch: Epoch,
    file: Option<Box<ReplicaFile>>,
}

impl ResultStore {
    /// Opens a replica that the result's owner will send. Also returns the length that this node already has. Returns an
    /// error if a newer epoch of the result is known, or another writer has the file open.
    pub(crate) async fn receive(
        &self,
        job: JobId,
        epoch: Epoch,
    ) -> Result<(IncomingReplica, ReplicaLength), StoreError> {
        self.supersede(job, epoch).await?;
        let opening = async {
            loop {
                let path = self.path(job, epoch);
                let pages = Arc::clone(self.pages());
                let open = move || ReplicaFile::open(&path, job, epoch, &pages);
                let opened = self.writes().run(open).await.flatten();
                match opened.map_err(|error| StoreError::io(job, error))? {
                    Some(file) => return Ok(Box::new(file)),
                    None => tokio::time::sleep(BUSY_POLL).await,
                }
            }
        };
        let opened = tokio::time::timeout(BUSY_LIMIT, opening).await;
        let file = opened
            .unwrap_or_else(|_| Err(StoreError::io(job, "another writer has the replica")))?;
        let replicated = file.replicated();
        let receiving = IncomingReplica {
            store: self.clone(),
            job,
            epoch,
            file: Some(file),
        };
        Ok((receiving, replicated))
    }

    /// Finds this node's longest replica of a result, in any epoch up to `epoch`. Refuses writers of older epochs from now
    /// on.
    ///
    /// # Errors
    /// When a newer epoch is known, or the disk fails.
    pub async fn find(&self, job: JobId, epoch: Epoch) -> Result<Option<FileId>, StoreError> {
        self.supersede(job, epoch).await?;
        let found = self.longest(job, epoch).await;
        found.map_err(|error| StoreError::io(job, error))
    }

    /// From now on, refuses writers of epochs older than `epoch`.
    ///
    /// Tests can switch this check off ([`Safety::EpochCheck`]): then writers of older epochs are accepted.
    async fn supersede(&self, job: JobId, epoch: Epoch) -> Result<(), StoreError> {
        let stored = self.epochs(job).await;
        let stored = stored.map_err(|error| StoreError::io(job, error))?;
        let newer = stored.into_iter().any(|stored| stored > epoch);
        let newer = newer && !safety::is_off(Safety::EpochCheck);
        if newer || !self.fence().accept_only_from(job, epoch) {
            return Err(StoreError::Superseded { job, epoch });
        }
        Ok(())
    }
}

impl IncomingReplica {
    /// Appends bytes to the replica. If they were synced to disk, returns the new durable length, else `None`. Returns an
    /// error if the bytes do not follow the existing ones, or a newer epoch is known.
    pub(crate) async fn append(
        &mut self,
        append: AppendReplica,
    ) -> Result<Option<ReplicaLength>, StoreError> {
        let (job, epoch) = (self.job, self.epoch);
        if !self.store.fence().accepts(job, epoch) {
            return Err(StoreError::Superseded { job, epoch });
        }
        let bytes = append.data.len() as u64;
        let broken = || StoreError::io(job, "an earlier write of the replica failed");
        let mut file = self.file.take().ok_or_else(broken)?;
        // After an error the file is dropped, so it accepts no more data.
        let work = move || file.append(&append).map(|replicated| (file, replicated));
        let done = self.store.writes().run(work).await.flatten();
        let (file, replicated) = done.map_err(|error| StoreError::io(job, error))?;
        self.file = Some(file);
        self.store.metrics().replicated.inc_by(bytes);
        Ok(replicated)
    }
}
