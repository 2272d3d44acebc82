//! Writes results to this node's disk, and replicates them to other nodes.
//!
//! - `contents`: the summary of a result file. It decides whether the next response is stored, because a response can
//!   be a duplicate, leave a gap or exceed a limit.
//! - `file`: appends to a result file, recovers it after a crash, and seals it. `writer`: does the same for an actor,
//!   without blocking.
//! - `tail`: passes rows beyond the size limit directly to a client.

mod contents;
mod file;
mod tail;
mod writer;

#[cfg(test)]
mod inline_tests;
#[cfg(test)]
mod port_tests;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use libra_actors::ports::{ReplicationOptions, ResultStorePort, ResultWriter, StoreError};
use libra_proto::registry::{ContentRecord, ResultManifest};
use libra_proto::types::{Epoch, JobId};

use crate::files::BatchFileKey;
use crate::store::ResultStore;
use file::Target;
use writer::Writer;

#[async_trait]
impl ResultStorePort for ResultStore {
    async fn writer(&self, job: JobId, epoch: Epoch) -> Result<Box<dyn ResultWriter>, StoreError> {
        self.replicated_writer(job, epoch, &ReplicationOptions::default())
            .await
    }

    async fn replicated_writer(
        &self,
        job: JobId,
        epoch: Epoch,
        replication: &ReplicationOptions,
    ) -> Result<Box<dyn ResultWriter>, StoreError> {
        if !replication.fresh {
            self.continue_longest_replica(job, epoch, &replication.nodes)
                .await?;
        } else if !self.fence().accept_only_from(job, epoch) {
            return Err(StoreError::Superseded { job, epoch });
        }
        let target = target(self, job, epoch, replication);
        let writer = Writer::open(self.clone(), target, replication).await?;
        Ok(Box::new(writer))
    }

    async fn read_upload(&self, content: &ContentRecord, offset: u64) -> Option<Bytes> {
        let key = BatchFileKey::Content(content.sha256.clone());
        let read = self
            .batch_files()
            .read(&key, &content.replicas, offset)
            .await;
        let read = read.inspect_err(|error| tracing::warn!(%error, "cannot read an uploaded file"));
        read.ok().filter(|data| !data.is_empty())
    }

    async fn can_read(&self, job: JobId, manifest: &ResultManifest) -> bool {
        match self.reader(job, manifest).await {
            Ok(reader) => reader.is_available().await,
            Err(_) => false,
        }
    }
}

fn target(
    store: &ResultStore,
    job: JobId,
    epoch: Epoch,
    replication: &ReplicationOptions,
) -> Target {
    let (mut limits, max_inline_bytes) = store.limits();
    limits.max_rows = limits
        .max_rows
        .min(replication.max_rows.unwrap_or(u64::MAX));
    Target {
        path: store.path(job, epoch),
        job,
        epoch,
        limits,
        max_inline_bytes,
        passes_rest: replication.reader_timeout.is_some(),
        pages: Arc::clone(store.pages()),
    }
}
