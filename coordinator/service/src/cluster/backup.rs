//! Creates backups. A backup is a stream of bytes with the history of ended statements, and with the registry as it
//! was at one moment.
//!
//! [`libra_proto::backup`] defines the file format.
//!
//! **Invariant:** a backup has the registry at exactly one log index, which was reached after the call arrived. So the
//! backup contains every change that was acknowledged before the call. Only the backup of a stopped node cannot
//! guarantee that, and its header says so.

use std::{io, mem};

use bytes::Bytes;
use futures::Stream;
use libra_proto::admin::{BackupDone, BackupHeader, BackupRequest, backup_response};
use libra_proto::backup::Writer;
use libra_proto::peer::ReadHistoryResponse;
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{BatchRecord, SnapshotRecord, UsageDay};
use libra_proto::types::{BatchId, JobId, NodeId};
use libra_raft::registry::Registry;
use libra_raft::store::StoppedNode;
use libra_storage::history::{History, HistoryError, decode};
use prost::Message;
use thiserror::Error;
use tokio::runtime;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use xxhash_rust::xxh3::Xxh3;

use crate::{Caller, ClusterService, ErrorCode, ServiceError};

/// Maximum size of the data in one message to the client. By default, clients accept messages of up to 4 MiB.
const MAX_MESSAGE_BYTES: usize = 256 << 10;
/// Maximum number of messages that wait until the client reads them.
const MAX_WAITING_MESSAGES: usize = 4;

/// Channel to the client's response stream.
type PartSender = mpsc::Sender<Result<backup_response::Part, ServiceError>>;

impl ClusterService {
    /// Streams the current registry and the history as the parts of a backup file. The last part is `Done`.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn backup(
        &self,
        caller: &Caller,
        request: BackupRequest,
    ) -> Result<
        impl Stream<Item = Result<backup_response::Part, ServiceError>> + Send + use<>,
        ServiceError,
    > {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        // Cloning the registry is cheap: only its maps are copied, and they point to the same records.
        let registry = self.core.view(Registry::clone);
        let options = &self.core.options;
        let info = BackupHeader {
            taken_at_ms: self.core.now_ms(),
            ..header(&registry, &options.cluster_name, options.node_id)
        };
        tracing::info!(index = info.applied_index, "backup requested");
        self.core.audit_action(caller, "backup", []);
        let (parts, receiver) = mpsc::channel(MAX_WAITING_MESSAGES);
        let (caller, runtime) = (caller.clone(), runtime::Handle::current());
        let history = self.core.registry.history.clone();
        tokio::task::spawn_blocking(move || {
            let outgoing = Outgoing {
                caller,
                runtime,
                parts,
            };
            if let Err(error) = outgoing.send_backup(&registry, &history, info, request) {
                tracing::warn!("a backup was not completed");
                if let BackupError::History(error) = error {
                    let _ = outgoing.parts.try_send(Err(ServiceError::internal(&error)));
                }
            }
        });
        Ok(ReceiverStream::new(receiver))
    }
}

/// Why a backup is not complete.
#[derive(Debug, Error)]
pub enum BackupError {
    /// The history cannot be read.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The file or the client takes no more bytes.
    #[error("the backup cannot be written")]
    Output(#[from] io::Error),
}

/// Writes a backup of what a stopped node has stored, marked as possibly behind. Call it on a blocking thread of Tokio.
///
/// # Errors
/// When the history cannot be read, or the file cannot be written.
pub fn back_up_stopped_node(
    node: &StoppedNode,
    history: &History,
    request: BackupRequest,
    mut file: impl io::Write,
) -> Result<BackupDone, BackupError> {
    let info = BackupHeader {
        possibly_behind: true,
        ..header(&node.registry, &node.cluster_name, node.node_id)
    };
    write(&node.registry, history, info, request, |bytes| {
        file.write_all(&bytes)
    })
}

fn header(registry: &Registry, cluster_name: &str, node: NodeId) -> BackupHeader {
    BackupHeader {
        cluster_name: cluster_name.to_owned(),
        applied_index: registry.applied_index(),
        applied_term: registry.applied_term(),
        feature_level: registry.feature_level(),
        taken_at_ms: registry.clock_ms(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        node_id: node.0,
        possibly_behind: false,
    }
}

/// The response stream of one backup.
struct Outgoing {
    caller: Caller,
    runtime: runtime::Handle,
    parts: PartSender,
}

impl Outgoing {
    /// Sends a part to the client. If too many parts are unread, waits for the client, but not past the call's
    /// deadline.
    fn send(&self, part: backup_response::Part) -> io::Result<()> {
        let sent = timeout(self.caller.time_left(), self.parts.send(Ok(part)));
        match self.runtime.block_on(sent) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(io::ErrorKind::BrokenPipe.into()),
            Err(_elapsed) => {
                let message = "the call timed out before the backup was complete";
                let late = ServiceError::new(ErrorCode::DeadlineExceeded, message);
                // If the channel is full, the error is lost. The client then notices that `Done` is missing.
                let _ = self.parts.try_send(Err(late));
                Err(io::ErrorKind::TimedOut.into())
            }
        }
    }

    fn send_backup(
        &self,
        registry: &Registry,
        history: &History,
        info: BackupHeader,
        request: BackupRequest,
    ) -> Result<(), BackupError> {
        self.send(backup_response::Part::Info(info.clone()))?;
        let done = write(registry, history, info, request, |bytes| {
            self.send_bytes(bytes.into())
        })?;
        Ok(self.send(backup_response::Part::Done(done))?)
    }

    fn send_bytes(&self, mut data: Bytes) -> io::Result<()> {
        while !data.is_empty() {
            let piece = data.split_to(data.len().min(MAX_MESSAGE_BYTES));
            self.send(backup_response::Part::Data(piece))?;
        }
        Ok(())
    }
}

fn write(
    registry: &Registry,
    history: &History,
    info: BackupHeader,
    request: BackupRequest,
    mut output: impl FnMut(Vec<u8>) -> io::Result<()>,
) -> Result<BackupDone, BackupError> {
    let mut writer = Writer::default();
    let mut done = BackupDone::default();
    let mut state = Xxh3::new();
    let now_ms = info.taken_at_ms;
    let mut buffer = writer.begin(info);
    for mut record in registry.snapshot() {
        state.update(&record.encode_length_delimited_to_vec());
        if let Some(Entity::Server(server)) = &mut record.entity {
            // The driver and its token are left out, because they belong to this cluster only.
            (server.launch, server.driver) = (None, None);
        }
        if let Some(Entity::ServerGroup(group)) = &mut record.entity {
            group.released_uploads.clear();
        }
        // Locks are left out. A stuck lock would have left a mark, so the backup gets that mark now.
        if let Some(Entity::LockOwner(owner)) = &record.entity
            && owner.is_silent(now_ms)
        {
            let locks = owner.locks.iter();
            for mark in locks.filter_map(|it| it.mark(&owner.server, now_ms)) {
                let entity = Some(Entity::IncompleteTable(mark));
                buffer.extend(writer.record(&SnapshotRecord { entity }));
            }
        }
        let is_left_out = request.without_tokens && matches!(record.entity, Some(Entity::Token(_)));
        if is_left_out || !count(&record, &mut done) {
            continue;
        }
        buffer.extend(writer.record(&record));
        if buffer.len() >= MAX_MESSAGE_BYTES {
            output(mem::take(&mut buffer))?;
        }
    }
    let runtime = runtime::Handle::current();
    let mut past = runtime.block_on(history.all())?;
    loop {
        let entries = runtime.block_on(past.next())?;
        if entries.is_empty() {
            break;
        }
        for entry in entries {
            let entity = entity_of(entry)?;
            let is_in_registry = match &entity {
                Entity::Past(past) => registry.statement(JobId(past.job)).is_some(),
                Entity::PastBatch(past) => registry.batch(BatchId(past.batch)).is_some(),
                _ => false,
            };
            if is_in_registry {
                continue;
            }
            let entity = Some(entity);
            let record = SnapshotRecord { entity };
            count(&record, &mut done);
            buffer.extend(writer.record(&record));
        }
        output(mem::take(&mut buffer))?;
    }
    buffer.extend(writer.end(state.digest()));
    output(buffer)?;
    done.bytes = writer.bytes();
    done.records = writer.records();
    Ok(done)
}

fn entity_of(entry: ReadHistoryResponse) -> Result<Entity, HistoryError> {
    if !entry.usage_day.is_empty() {
        Ok(Entity::UsageDay(UsageDay::decode(entry.usage_day)?))
    } else if !entry.batch.is_empty() {
        Ok(Entity::PastBatch(BatchRecord::decode(entry.batch)?))
    } else {
        decode(&entry.statement).map(Entity::Past)
    }
}

/// Counts the record in `done`, and returns whether the record belongs in a backup. Secrets, nodes, servers, recent
/// Kerberos logins and the answers to recent requests are left out, because they belong to this cluster only. The state of
/// Spark sessions is left out, because it can contain secrets, and a restored session begins with a new Spark session.
/// Uploaded files are left out, because their contents are not in the registry.
fn count(record: &SnapshotRecord, done: &mut BackupDone) -> bool {
    match &record.entity {
        Some(
            Entity::Header(_)
            | Entity::OrphanedOperation(_)
            | Entity::PastKey(_)
            | Entity::UsageDay(_)
            | Entity::Grant(_)
            | Entity::Ownership(_)
            | Entity::IncompleteTable(_)
            | Entity::Policy(_)
            | Entity::RangerCopy(_)
            | Entity::ServerGroup(_)
            | Entity::User(_)
            | Entity::Batch(_)
            | Entity::PastBatch(_),
        ) => true,
        Some(Entity::Server(server)) => server.is_elastic() || !server.session_id.is_empty(),
        Some(Entity::Pool(_)) => {
            done.pools += 1;
            true
        }
        Some(Entity::Token(_)) => {
            done.tokens += 1;
            true
        }
        Some(Entity::Session(_)) => {
            done.sessions += 1;
            true
        }
        Some(Entity::Statement(_) | Entity::Past(_)) => {
            done.statements += 1;
            true
        }
        Some(
            Entity::Secrets(_)
            | Entity::Node(_)
            | Entity::Request(_)
            | Entity::Staged(_)
            | Entity::SessionState(_)
            | Entity::File(_)
            | Entity::Content(_)
            | Entity::LockOwner(_)
            | Entity::UsedKerberosTokens(_)
            | Entity::DirectoryVersions(_),
        )
        | None => false,
    }
}
