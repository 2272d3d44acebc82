//! Receives a copy from the owner of a result.
//!
//! **Invariant:** writers of older epochs are refused, even in the middle of a copy. Only one call at a time uses the
//! file.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::peer::{AppendCopy, CopyLength, FileId};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{Epoch, JobId};
use thiserror::Error;

use super::copy_file::{CopyFault, CopyFile};
use crate::store::ResultStore;

/// How long to wait until an earlier writer closes the same copy.
const BUSY_LIMIT: Duration = Duration::from_millis(800);
const BUSY_POLL: Duration = Duration::from_millis(20);

/// A copy of a result cannot be received.
#[derive(Debug, Error)]
pub enum ReceiveError {
    /// A newer epoch of the result is known.
    #[error("{job} is written in a newer epoch than {epoch}")]
    Superseded { job: JobId, epoch: Epoch },
    /// Another writer has the file open.
    #[error("another writer has the copy of {job}")]
    Busy { job: JobId },
    /// The bytes cannot be appended.
    #[error("copy of the result of {job}")]
    Fault { job: JobId, source: CopyFault },
    /// A file operation was interrupted.
    #[error("copy of the result of {job}: {cause}")]
    Interrupted { job: JobId, cause: String },
}

pub(crate) struct IncomingCopy {
    store: ResultStore,
    job: JobId,
    epoch: Epoch,
    file: Option<Box<CopyFile>>,
}

impl ResultStore {
    /// Opens a copy that the result's owner will send. Also returns the length that this node already has. Returns an
    /// error if a newer epoch of the result is known, or another writer has the file open.
    pub(crate) async fn receive(
        &self,
        job: JobId,
        epoch: Epoch,
    ) -> Result<(IncomingCopy, CopyLength), ReceiveError> {
        self.supersede(job, epoch).await?;
        let opening = async {
            loop {
                let path = self.path(job, epoch);
                let pages = Arc::clone(self.pages());
                let open = move || CopyFile::open(&path, job, epoch, &pages);
                let opened = self.writes().run(open).await;
                let opened = opened.map_err(|error| interrupted(job, &error))?;
                match opened.map_err(|source| ReceiveError::Fault { job, source })? {
                    Some(file) => return Ok(Box::new(file)),
                    None => tokio::time::sleep(BUSY_POLL).await,
                }
            }
        };
        let opened = tokio::time::timeout(BUSY_LIMIT, opening).await;
        let file = opened.unwrap_or(Err(ReceiveError::Busy { job }))?;
        let copied = file.copied();
        let receiving = IncomingCopy {
            store: self.clone(),
            job,
            epoch,
            file: Some(file),
        };
        Ok((receiving, copied))
    }

    /// Finds this node's longest copy of a result, in any epoch up to `epoch`. Refuses writers of older epochs from now
    /// on.
    ///
    /// # Errors
    /// When a newer epoch is known, or the disk fails.
    pub async fn find(&self, job: JobId, epoch: Epoch) -> Result<Option<FileId>, ReceiveError> {
        self.supersede(job, epoch).await?;
        let found = self.longest(job, epoch).await;
        found.map_err(|error| interrupted(job, &error))
    }

    /// From now on, refuses writers of epochs older than `epoch`.
    ///
    /// Tests can switch this check off ([`Safety::EpochCheck`]): then writers of older epochs are accepted.
    async fn supersede(&self, job: JobId, epoch: Epoch) -> Result<(), ReceiveError> {
        let stored = self.epochs(job).await;
        let stored = stored.map_err(|error| interrupted(job, &error))?;
        let newer = stored.into_iter().any(|stored| stored > epoch);
        let newer = newer && !safety::is_off(Safety::EpochCheck);
        if newer || !self.fence().accept_only_from(job, epoch) {
            return Err(ReceiveError::Superseded { job, epoch });
        }
        Ok(())
    }
}

fn interrupted(job: JobId, error: &impl ToString) -> ReceiveError {
    ReceiveError::Interrupted {
        job,
        cause: error.to_string(),
    }
}

impl IncomingCopy {
    /// Appends bytes to the copy. If they were synced to disk, returns the new durable length, else `None`. Returns an
    /// error if the bytes do not follow the existing ones, or a newer epoch is known.
    pub(crate) async fn append(
        &mut self,
        append: AppendCopy,
    ) -> Result<Option<CopyLength>, ReceiveError> {
        let (job, epoch) = (self.job, self.epoch);
        if !self.store.fence().accepts(job, epoch) {
            return Err(ReceiveError::Superseded { job, epoch });
        }
        let bytes = append.data.len() as u64;
        let fault = |source| ReceiveError::Fault { job, source };
        let mut file = self.file.take().ok_or_else(|| fault(CopyFault::Broken))?;
        let work = move || {
            let outcome = file.append(&append);
            (file, outcome)
        };
        let done = self.store.writes().run(work).await;
        let (file, outcome) = done.map_err(|error| interrupted(job, &error))?;
        self.file = Some(file);
        self.store.metrics().copied.inc_by(bytes);
        outcome.map_err(fault)
    }
}
