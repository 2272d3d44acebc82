//! Restores a backup into a new cluster.
//!
//! **Invariant:** restored records become visible only after the whole file was read and its checksums were verified.
//! If a restore fails before that, the cluster stays as it was.

use std::sync::Arc;

use bytes::Bytes;
use futures::Stream;
use libra_proto::admin::{BackupHeader, RestoreResponse, RestoreStart};
use libra_proto::backup::{BackupReader, MalformedBackup, Part};
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{
    BatchRecord, Mode, RestoreBegin, RestoreEnd, RestorePart, SnapshotRecord, StatementRecord,
    applied, command,
};
use libra_proto::types::DEFAULT_GROUP;
use libra_storage::history::History;
use prost::Message;
use tempfile::TempDir;
use tokio_stream::StreamExt;
use uuid::Uuid;

use crate::{Caller, ClusterService, ErrorCode, ServiceError};

/// Maximum size of the backup's records in one command to the registry. A larger record gets a command of its own.
const MAX_PART_BYTES: usize = 256 << 10;

/// Number of statements per write to the history.
const HISTORY_BATCH: usize = 500;

impl ClusterService {
    /// Restores a backup file into this cluster, which must be new. `bytes` is the content of the file.
    ///
    /// # Errors
    /// When the file is not a complete backup, the cluster is in use, or there is no leader. Errors of `bytes` are
    /// passed on.
    pub async fn restore<E: From<ServiceError>>(
        self: &Arc<Self>,
        caller: &Caller,
        start: RestoreStart,
        mut bytes: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<RestoreResponse, E> {
        caller.may_administer()?;
        let directory = TempDir::new_in(&self.core.options.config.node.data_dir);
        let directory = directory.map_err(ServiceError::internal)?;
        let past = History::open(directory.path().join("history.sqlite")).await;
        let mut restore = ActiveRestore {
            past: past.map_err(ServiceError::internal)?,
            unwritten_past: Vec::new(),
            unwritten_batches: Vec::new(),
            n_past: 0,
            _directory: directory,
            service: self,
            caller,
            start,
            restore_id: Uuid::new_v4().to_string(),
            cleanup: None,
            buffered: Vec::new(),
            buffered_bytes: 0,
            parts: 0,
            counted: RestoreResponse::default(),
        };
        let mut reader = BackupReader::default();
        while let Some(bytes) = bytes.next().await {
            for part in reader.push(&bytes?).map_err(malformed)? {
                match part {
                    Part::Header(header) => restore.begin(header).await?,
                    Part::Record(record) => restore.record(*record).await?,
                }
            }
        }
        reader.finish().map_err(malformed)?;
        restore.flush().await?;
        restore.flush_past().await?;
        Ok(restore.end().await?)
    }
}

/// A restore in progress.
struct ActiveRestore<'a> {
    service: &'a Arc<ClusterService>,
    /// Statements from the backup's history. They stay in this temporary file until the whole backup was read.
    past: History,
    unwritten_past: Vec<Arc<StatementRecord>>,
    unwritten_batches: Vec<Arc<BatchRecord>>,
    n_past: u64,
    _directory: TempDir,
    caller: &'a Caller,
    start: RestoreStart,
    restore_id: String,
    /// Makes the registry delete the collected records if the restore does not complete.
    cleanup: Option<AbandonOnDrop>,
    buffered: Vec<SnapshotRecord>,
    buffered_bytes: usize,
    parts: u64,
    counted: RestoreResponse,
}

impl ActiveRestore<'_> {
    async fn begin(&mut self, header: BackupHeader) -> Result<(), ServiceError> {
        let ours = self.service.core.options.cluster_name.as_str();
        if header.cluster_name != ours && !self.start.other_cluster {
            let message = format!(
                "the backup is from cluster `{}`, not from `{ours}`",
                header.cluster_name
            );
            let error = ServiceError::new(ErrorCode::OtherCluster, message);
            return Err(error.with("cluster_name", &header.cluster_name));
        }
        if !self.start.dry_run {
            tracing::info!(
                cluster = header.cluster_name,
                index = header.applied_index,
                "restoring a backup"
            );
            self.cleanup = Some(AbandonOnDrop {
                service: self.service.clone(),
                caller: self.caller.clone(),
                restore_id: self.restore_id.clone(),
                is_done: false,
            });
            let begin = RestoreBegin {
                restore_id: self.restore_id.clone(),
                feature_level: header.feature_level,
            };
            let begin = command::Kind::RestoreBegin(begin);
            self.service.core.propose(self.caller, begin).await?;
        }
        self.counted.info = Some(header);
        Ok(())
    }

    async fn record(&mut self, record: SnapshotRecord) -> Result<(), ServiceError> {
        if matches!(record.entity, Some(Entity::Token(_))) && self.start.without_tokens {
            self.counted.tokens_left_out += 1;
            return Ok(());
        }
        if let Some(Entity::Header(header)) = &record.entity
            && let Some(settings) = &header.settings
        {
            self.check_mode(settings.mode())?;
        }
        self.count(&record);
        if self.start.dry_run {
            return Ok(());
        }
        match record.entity {
            Some(Entity::Past(statement)) => {
                self.n_past += 1;
                self.unwritten_past.push(Arc::new(statement));
                if self.unwritten_past.len() == HISTORY_BATCH {
                    self.flush_past().await?;
                }
                return Ok(());
            }
            Some(Entity::PastBatch(batch)) => {
                self.unwritten_batches.push(Arc::new(batch));
                if self.unwritten_batches.len() == HISTORY_BATCH {
                    self.flush_past().await?;
                }
                return Ok(());
            }
            Some(Entity::UsageDay(day)) => {
                let copying = self.past.copy_usage(day).await;
                return copying.map_err(ServiceError::internal);
            }
            _ => {}
        }
        let bytes = record.encoded_len();
        if self.buffered_bytes + bytes > MAX_PART_BYTES {
            self.flush().await?;
        }
        self.buffered_bytes += bytes;
        self.buffered.push(record);
        Ok(())
    }

    /// Checks that the backup's session mode fits this cluster's sharing level. An exclusive level fits only one mode.
    fn check_mode(&self, mode: Mode) -> Result<(), ServiceError> {
        let level = self.service.core.view(|it| it.sharing(DEFAULT_GROUP));
        if !level.is_exclusive() || level.mode() == Some(mode) {
            return Ok(());
        }
        let message = format!(
            "the backup's session mode {0} is incompatible with this cluster's sharing level {1}; restore it into a \
             new cluster with the session mode {0}",
            mode.label(),
            level.label()
        );
        Err(ServiceError::new(ErrorCode::InvalidRequest, message))
    }

    fn count(&mut self, record: &SnapshotRecord) {
        let counted = &mut self.counted;
        match &record.entity {
            Some(Entity::Pool(_)) => counted.pools += 1,
            Some(Entity::Token(_)) => counted.tokens += 1,
            Some(Entity::Session(session)) => {
                counted.sessions += 1;
                counted.sessions_reopened += u64::from(session.state().is_live());
            }
            Some(Entity::Statement(statement)) => {
                counted.statements += 1;
                counted.outcomes_unknown += u64::from(!statement.state().has_ended());
                let result = statement
                    .result
                    .as_ref()
                    .filter(|_| statement.cache_source().is_none());
                let is_lost = result.is_some_and(|it| it.rows > 0 && it.inline.is_empty());
                counted.results_lost += u64::from(is_lost);
            }
            Some(Entity::Past(_)) => counted.statements += 1,
            _ => {}
        }
    }

    async fn flush_past(&mut self) -> Result<(), ServiceError> {
        let batches = std::mem::take(&mut self.unwritten_batches);
        let writing = self.past.write_batches(batches);
        writing.await.map_err(ServiceError::internal)?;
        let writing = self.past.write(std::mem::take(&mut self.unwritten_past));
        writing.await.map(drop).map_err(ServiceError::internal)
    }

    async fn flush(&mut self) -> Result<(), ServiceError> {
        if self.buffered.is_empty() {
            return Ok(());
        }
        let part = RestorePart {
            restore_id: self.restore_id.clone(),
            position: self.parts,
            records: std::mem::take(&mut self.buffered),
        };
        self.buffered_bytes = 0;
        self.parts += 1;
        let part = command::Kind::RestorePart(part);
        self.service.core.propose(self.caller, part).await.map(drop)
    }

    async fn end(mut self) -> Result<RestoreResponse, ServiceError> {
        let Some(mut cleanup) = self.cleanup.take() else {
            return Ok(self.counted);
        };
        let info = self.counted.info.take();
        let end = RestoreEnd {
            restore_id: self.restore_id.clone(),
            parts: self.parts,
            abandon: false,
            servers: self.service.core.options.servers.fixed(),
            unreachable: self.service.core.unreachable(),
            seed: Uuid::new_v4().into_bytes().to_vec(),
            cluster_name: info
                .as_ref()
                .map(|i| i.cluster_name.clone())
                .unwrap_or_default(),
        };
        let end = command::Kind::RestoreEnd(end);
        let applied = self.service.core.propose(self.caller, end).await?;
        cleanup.is_done = true;
        let applied::Result::Restored(restored) = applied else {
            let message = "the backup was restored, but the registry returned no result";
            return Err(ServiceError::new(ErrorCode::Internal, message));
        };
        let history = &self.service.core.registry.history;
        if let Err(error) = history.import(&self.past).await {
            tracing::warn!(%error, "the history was not restored");
        }
        tracing::info!(
            sessions = restored.sessions,
            statements = restored.statements,
            outcomes_unknown = restored.outcomes_unknown,
            tokens = self.counted.tokens,
            "restored from a backup"
        );
        let identity = self.caller.identity();
        Ok(RestoreResponse {
            tokens: self.counted.tokens,
            tokens_left_out: self.counted.tokens_left_out,
            ends_own_token: identity.is_some_and(|it| self.service.auth.revocation(it).is_some()),
            info,
            sessions: restored.sessions,
            statements: restored.statements + self.n_past,
            pools: restored.pools,
            sessions_reopened: restored.sessions_reopened,
            outcomes_unknown: restored.outcomes_unknown,
            results_lost: restored.results_lost,
            index: self.service.core.applied_index(),
        })
    }
}

/// The registry collects the backup's records separately until the restore completes. If the restore does not complete,
/// dropping this value makes the registry delete the records. Otherwise they would stay in memory and in every snapshot
/// until the next restore.
struct AbandonOnDrop {
    service: Arc<ClusterService>,
    caller: Caller,
    restore_id: String,
    is_done: bool,
}

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        if self.is_done {
            return;
        }
        let (service, caller) = (self.service.clone(), self.caller.clone());
        let end = RestoreEnd {
            restore_id: self.restore_id.clone(),
            abandon: true,
            ..RestoreEnd::default()
        };
        tokio::spawn(async move {
            let end = command::Kind::RestoreEnd(end);
            if let Err(error) = service.core.propose(&caller, end).await {
                tracing::debug!(%error, "cannot remove the parts of an unfinished restore");
            }
        });
    }
}

fn malformed(error: MalformedBackup) -> ServiceError {
    ServiceError::new(
        ErrorCode::MalformedBackup,
        format!("the file is not a complete backup: {error}"),
    )
}
