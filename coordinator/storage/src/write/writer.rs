//! The async writer of a result. While more rows arrive, a long result is synced in parts, on this node and on the
//! nodes with replicas. A result that is small enough for the registry has no file: the command that ends the statement
//! contains the result.
//!
//! **Invariant:** only one call at a time uses the file. If a call is dropped, the writer refuses all further calls,
//! because nobody knows what the dropped call has written. Bytes count as durable only after the outcome of their sync
//! was checked, because the kernel reports an error only once.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use libra_actors::ports::{
    AppendOutcome, ReplicationOptions, ResultPart, ResultWriter, StoreError, StoredProgress,
};
use libra_proto::registry::ResultManifest;
use libra_proto::types::{Epoch, JobId};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::contents;
use super::file::{ResultFile, Target};
use super::tail::Tail;
use crate::replicate::ReplicaSet;
use crate::store::ResultStore;
use crate::store::cache::file_id;
use crate::store::growth::Growth;

/// How long to wait until an earlier writer closes the same file. That writer's last call may still be running.
const BUSY_WAIT: Duration = Duration::from_secs(5);
const BUSY_POLL: Duration = Duration::from_millis(20);

pub(crate) struct Writer {
    store: ResultStore,
    job: JobId,
    epoch: Epoch,
    replication: ReplicationOptions,
    replicas: Option<ReplicaSet>,
    /// `None` while a call uses the file. Stays `None` if that call was dropped.
    file: Option<Box<ResultFile>>,
    stored: StoredProgress,
    syncing: Option<Syncing>,
    /// Tells readers how far the result is written.
    growth: Arc<watch::Sender<Growth>>,
    /// Passes the rows beyond the size limit to a client. `None` until the limit is reached.
    tail: Option<Tail>,
}

/// A sync that runs in the background.
struct Syncing {
    task: JoinHandle<io::Result<()>>,
    /// The progress that is durable when the sync has finished.
    progress: StoredProgress,
}

impl Writer {
    /// Opens the file and starts the replicas on other nodes. A new result that may be small stays in memory at first.
    /// Waits until an earlier writer has closed the file.
    pub(crate) async fn open(
        store: ResultStore,
        target: Target,
        replication: &ReplicationOptions,
    ) -> Result<Self, StoreError> {
        let (job, epoch) = (target.job, target.epoch);
        let may_be_small = replication.fresh && target.max_inline_bytes > 0;
        let file = if may_be_small && store.has_room_inline(target.max_inline_bytes as u64) {
            ResultFile::in_memory(target)
        } else {
            let opened = tokio::time::timeout(BUSY_WAIT, open_when_free(&store, target)).await;
            opened.map_err(|_elapsed| busy(job))??
        };
        let mut writer = Self {
            growth: store.growing().begin(job),
            store,
            job,
            epoch,
            replication: replication.clone(),
            replicas: None,
            file: None,
            stored: StoredProgress::default(),
            syncing: None,
            tail: None,
        };
        writer.start_replicas(&file);
        writer.return_file(file);
        Ok(writer)
    }

    fn start_replicas(&mut self, file: &ResultFile) {
        if let Some(shared) = file.shared() {
            let (store, replication) = (&self.store, &self.replication);
            let written = file.written();
            self.replicas =
                ReplicaSet::begin(store, self.job, self.epoch, replication, shared, written);
        }
    }

    /// If the result is only in memory, creates its file and starts its replicas.
    async fn create_file(&mut self) -> Result<(), StoreError> {
        if !self.is_in_memory() {
            return Ok(());
        }
        let begin = async {
            while !self.with(ResultFile::create_file).await? {
                tokio::time::sleep(BUSY_POLL).await;
            }
            Ok(())
        };
        let begun = tokio::time::timeout(BUSY_WAIT, begin).await;
        begun.map_err(|_elapsed| busy(self.job))??;
        if let Some(file) = self.file.take() {
            self.start_replicas(&file);
            self.file = Some(file);
        }
        Ok(())
    }

    fn is_in_memory(&self) -> bool {
        self.file.as_deref().is_some_and(ResultFile::is_in_memory)
    }

    /// Whether the result is complete and small enough for the registry. A result that was cut at a limit needs a file,
    /// because its operation still runs in Spark and must be stopped. If this node fails before it stops the operation,
    /// another node does so, and that node needs the stored result.
    fn fits_registry(&self) -> bool {
        let Some(file) = self.file.as_deref().filter(|file| file.is_in_memory()) else {
            return false;
        };
        file.is_complete() && self.store.has_room_inline(file.len())
    }

    /// Returns an error if another node has become the writer, with a newer epoch.
    fn check_epoch(&self) -> Result<(), StoreError> {
        let elsewhere = self
            .replicas
            .as_ref()
            .is_some_and(ReplicaSet::is_superseded);
        let (job, epoch) = (self.job, self.epoch);
        if elsewhere || !self.store.fence().accepts(job, epoch) {
            return Err(StoreError::Superseded { job, epoch });
        }
        Ok(())
    }

    /// Makes all appended responses durable, in this node's file and in all replicas at the same time. `is_last` is true
    /// if the result has ended.
    async fn sync_all(&mut self, is_last: bool) -> Result<(), StoreError> {
        let Some(mut replicas) = self.replicas.take() else {
            return self.sync_here().await;
        };
        let file = self.file.as_ref();
        if file.is_none_or(|file| file.written() < file.len()) {
            self.with(ResultFile::write_buffered).await?;
        }
        if let Some(file) = &self.file {
            replicas.set_written(file.written());
        }
        let (synced, ()) = tokio::join!(self.sync_here(), replicas.wait_until_durable(is_last));
        self.replicas = Some(replicas);
        self.check_epoch().and(synced)
    }

    async fn sync_here(&mut self) -> Result<(), StoreError> {
        match &self.file {
            Some(file) if file.is_synced() => Ok(()),
            _ => self.with(ResultFile::sync).await,
        }
    }

    fn return_file(&mut self, file: Box<ResultFile>) {
        self.growth.send_modify(|growth| {
            let tail = growth.tail.take();
            *growth = file.growth();
            growth.tail = tail;
        });
        if file.is_synced() {
            self.stored = file.progress();
        }
        self.file = Some(file);
    }

    /// Starts a background sync, if enough bytes are unsynced.
    fn start_background_sync(&mut self) {
        let Some(file) = &mut self.file else { return };
        let progress = file.progress();
        let Some(file) = file.begin_sync() else {
            return;
        };
        let disk = self.store.writes().clone();
        let task = tokio::spawn(async move { disk.run(move || file.sync_data()).await.flatten() });
        self.syncing = Some(Syncing { task, progress });
    }

    /// Waits for the background sync, if one is running.
    async fn finish_background_sync(&mut self) -> Result<(), StoreError> {
        let Some(syncing) = &mut self.syncing else {
            return Ok(());
        };
        // Waits for the task by reference, so that the next call still gets the outcome if this future is dropped.
        let outcome = (&mut syncing.task)
            .await
            .map_err(io::Error::other)
            .flatten();
        let syncing = self.syncing.take();
        if let Some(file) = &mut self.file {
            file.end_sync(outcome)?;
        }
        if let Some(syncing) = syncing {
            self.stored = syncing.progress;
        }
        Ok(())
    }

    /// Appends a response to the stored result.
    async fn store(
        &mut self,
        response_id: &str,
        part: ResultPart,
    ) -> Result<AppendOutcome, StoreError> {
        if let Some(file) = &mut self.file
            && file.can_buffer(response_id, &part)
        {
            let appended = file.append(response_id, &part);
            self.growth.send_replace(file.growth());
            return appended;
        }
        self.create_file().await?;
        let waits = |file: &ResultFile| file.must_wait(&part);
        let through = self.syncing.as_ref().is_some_and(|s| s.task.is_finished());
        if through || self.file.as_deref().is_some_and(waits) {
            self.finish_background_sync().await?;
        }
        if let (Some(replicas), Some(file)) = (&mut self.replicas, &self.file) {
            let length = file.len() + contents::payload(&part).len() as u64;
            replicas.wait_for_room(length).await;
        }
        let id = response_id.to_owned();
        let append = move |file: &mut ResultFile| {
            let appended = file.append(&id, &part)?;
            file.write_buffered()?;
            Ok(appended)
        };
        let appended = self.with(append).await?;
        self.start_background_sync();
        if let (Some(replicas), Some(file)) = (&self.replicas, &self.file) {
            replicas.set_written(file.written());
        }
        Ok(appended)
    }

    async fn with<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut ResultFile) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let job = self.job;
        let abandoned = || StoreError::io(job, "an earlier call was abandoned");
        let mut file = self.file.take().ok_or_else(abandoned)?;
        let disk = self.store.writes();
        let call = disk.run(move || {
            let outcome = work(&mut file);
            (file, outcome)
        });
        let (file, outcome) = call.await.map_err(|error| StoreError::io(job, error))?;
        self.return_file(file);
        outcome
    }
}

async fn open_when_free(
    store: &ResultStore,
    target: Target,
) -> Result<Box<ResultFile>, StoreError> {
    loop {
        let job = target.job;
        let attempt = target.clone();
        let disk = store.writes();
        let call = disk.run(move || ResultFile::open(attempt));
        match call.await.map_err(|error| StoreError::io(job, error))?? {
            Some(file) => return Ok(file),
            None => tokio::time::sleep(BUSY_POLL).await,
        }
    }
}

fn busy(job: JobId) -> StoreError {
    let cause = format!("another writer has held the file for {BUSY_WAIT:?}");
    StoreError::io(job, cause)
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.store.growing().end(self.job, &self.growth);
    }
}

#[async_trait]
impl ResultWriter for Writer {
    fn stored(&self) -> &StoredProgress {
        &self.stored
    }

    async fn append(
        &mut self,
        response_id: &str,
        part: ResultPart,
    ) -> Result<AppendOutcome, StoreError> {
        self.check_epoch()?;
        if let ResultPart::Batch { data, .. } | ResultPart::Chunk { data, .. } = &part {
            self.store.metrics().written.inc_by(data.len() as u64);
        }
        if let Some(tail) = &mut self.tail {
            let appended = tail.append(response_id, &part).await?;
            self.stored.last_response_id = tail.last_response_id();
            return Ok(appended);
        }
        let same_part = self.replication.reader_timeout.map(|it| (part.clone(), it));
        let appended = self.store(response_id, part).await?;
        let rest = self.file.as_mut().and_then(|file| file.take_rest());
        if let (Some(rest), Some((part, reader_timeout))) = (rest, same_part) {
            // The result has reached its limit, so the stored part is final.
            self.keep().await?;
            let mut tail = Tail::begin(rest, &self.growth, reader_timeout);
            // The end of this response may be beyond the limit, so the client gets the response too.
            tail.push(response_id, &part)?;
            self.stored.last_response_id = tail.last_response_id();
            self.tail = Some(tail);
            return Ok(AppendOutcome::PassedToReader);
        }
        Ok(appended)
    }

    async fn sync(&mut self) -> Result<(), StoreError> {
        self.check_epoch()?;
        if self.fits_registry() {
            return Ok(());
        }
        self.keep().await
    }

    async fn keep(&mut self) -> Result<(), StoreError> {
        self.check_epoch()?;
        self.create_file().await?;
        self.finish_background_sync().await?;
        self.sync_all(false).await
    }

    async fn seal(&mut self) -> Result<ResultManifest, StoreError> {
        self.check_epoch()?;
        if self.fits_registry()
            && let Some(file) = &mut self.file
        {
            let manifest = file.seal_inline()?;
            let (progress, cached) = (file.progress(), file.cache_entry());
            self.stored = progress;
            self.store.cache().put(file_id(self.job, &manifest), cached);
            return Ok(manifest);
        }
        self.create_file().await?;
        self.finish_background_sync().await?;
        self.sync_all(true).await?;
        let replica = self.store.replica();
        let sealed = |file: &mut ResultFile| Ok((file.seal(replica)?, file.cache_entry()));
        let (mut manifest, cached) = match &mut self.file {
            Some(file) if file.is_synced() => sealed(file)?,
            _ => self.with(sealed).await?,
        };
        manifest.streamed_rows = self
            .tail
            .as_ref()
            .and_then(Tail::delivered_rows)
            .unwrap_or(0);
        if let Some(replicas) = &self.replicas {
            let (length, hash) = (manifest.file_length, manifest.file_hash);
            manifest.replicas.extend(replicas.complete(length, hash));
        }
        self.store.cache().put(file_id(self.job, &manifest), cached);
        Ok(manifest)
    }
}
