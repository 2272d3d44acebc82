//! openraft's state machine: the registry in memory, and its snapshots in files.
//!
//! **Invariant:** a committed command is applied to the registry first, then its changes are published, and
//! only then its proposer gets the answer.

use std::io;
use std::sync::Arc;

use futures::{Stream, TryStreamExt};
use libra_proto::events::{Event, MembersChanged, Position, event};
use openraft::storage::RaftStateMachine;
use openraft::type_config::TypeConfigExt;
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::snapshot_dir::{Restored, SnapshotDir};
use super::snapshot_file::SnapshotFile;
use super::space::Space;
use crate::events::{EventLog, Events};
use crate::feed::Publisher;
use crate::registry::Registry;
use crate::store::snapshot_file::Snapshot;
use crate::type_config::{
    EntryResponder, LogId, Membership, SnapshotMeta, StoredMembership, TypeConfig,
};

/// Maximum number of log entries that are applied at once. Readers of the registry wait meanwhile, so this number is
/// small.
const MAX_BATCH_ENTRIES: usize = 256;

/// The registry that all readers on this node share.
#[derive(Debug)]
pub(crate) struct SharedRegistry {
    registry: RwLock<Registry>,
    publisher: Publisher,
    events: Arc<EventLog>,
    /// Index up to which the log is applied to the registry, exclusive.
    applied: watch::Sender<u64>,
}

impl SharedRegistry {
    pub(crate) fn new(registry: Registry, publisher: Publisher, next: u64) -> Self {
        Self {
            events: Arc::new(EventLog::new(registry.applied_index())),
            registry: RwLock::new(registry),
            publisher,
            applied: watch::Sender::new(next),
        }
    }

    pub(crate) fn view<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        read(&self.registry.read())
    }

    pub(crate) fn publisher(&self) -> &Publisher {
        &self.publisher
    }

    /// The events for operators.
    pub(crate) fn events(&self) -> Events {
        Events(Arc::clone(&self.events))
    }

    /// Index up to which the log is applied, exclusive.
    pub(crate) fn watch_applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Registry) -> T) -> T {
        change(&mut self.registry.write())
    }
}

#[derive(Debug)]
pub(crate) struct StateMachine {
    shared: Arc<SharedRegistry>,
    snapshots: Arc<SnapshotDir>,
    space: Arc<Space>,
    last_applied: Option<LogId>,
    membership: StoredMembership,
}

impl StateMachine {
    /// Creates a state machine that continues from the snapshot `meta`. `shared` already contains the registry of this
    /// snapshot.
    pub(crate) fn new(
        shared: Arc<SharedRegistry>,
        snapshots: Arc<SnapshotDir>,
        space: Arc<Space>,
        meta: SnapshotMeta,
    ) -> Self {
        Self {
            shared,
            snapshots,
            space,
            last_applied: meta.last_log_id,
            membership: meta.last_membership,
        }
    }

    /// Applies a batch of log entries under one lock, publishes the changes, then answers the proposers. Fails if this
    /// build does not support a command, because this node's registry would then differ from that of other nodes.
    fn apply_batch(&mut self, batch: Vec<EntryResponder>) -> io::Result<()> {
        let Some(last) = batch.last().map(|(entry, _)| entry.log_id) else {
            return Ok(());
        };
        let (mut changes, mut events) = (Vec::new(), Vec::new());
        let mut answers = Vec::with_capacity(batch.len());
        self.shared.change(|registry| {
            for (entry, responder) in batch {
                let (term, index) = (*entry.log_id.leader_id, entry.log_id.index);
                let applied = match entry.payload {
                    EntryPayload::Normal(proposal) => registry
                        .apply_entry(index, term, &proposal.0, &mut changes, &mut events)
                        .map_err(io::Error::other)?,
                    EntryPayload::Blank => {
                        registry.advance(index, term);
                        Vec::new()
                    }
                    EntryPayload::Membership(membership) => {
                        registry.advance(index, term);
                        events.extend(members_changed(&membership, index, registry.clock_ms()));
                        self.membership = StoredMembership::new(Some(entry.log_id), membership);
                        Vec::new()
                    }
                };
                answers.extend(responder.map(|responder| (responder, applied)));
            }
            Ok::<_, io::Error>(())
        })?;
        self.last_applied = Some(last);
        self.shared.publisher.changes(changes, last.index);
        self.shared.events.publish(events, last.index);
        self.shared.applied.send_replace(last.index + 1);
        for (responder, applied) in answers {
            responder.send(applied);
        }
        Ok(())
    }

    fn builder(&self) -> SnapshotBuilder {
        SnapshotBuilder {
            meta: self.meta(),
            // This is cheap, because a clone of the registry shares all large records with the original.
            registry: self.shared.view(Registry::clone),
            snapshots: Arc::clone(&self.snapshots),
        }
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder, io::Error>> + Unpin + OptionalSend,
    {
        let mut batch = Vec::new();
        while let Some(entry) = entries.try_next().await? {
            batch.push(entry);
            if batch.len() == MAX_BATCH_ENTRIES {
                self.apply_batch(std::mem::take(&mut batch))?;
            }
        }
        self.apply_batch(batch)
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        if !force && self.space.is_full() {
            tracing::warn!("snapshot skipped: the disk is full");
            return None;
        }
        Some(self.builder())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let snapshots = Arc::clone(&self.snapshots);
        // Writes the snapshot again from the restored registry. Then the file has exactly the content of the registry,
        // even if another version of Libra has written the received file.
        let install = move || {
            let (meta, registry) = snapshots.read(&snapshot)?;
            snapshots.write(meta.clone(), registry.snapshot())?;
            Ok::<_, io::Error>(Restored { meta, registry })
        };
        let Restored { meta, registry } = TypeConfig::spawn_blocking(install).await??;
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership;
        self.shared.change(|current| *current = registry);
        self.shared.publisher.replaced();
        let applied = self.last_applied.map_or(0, |id| id.index);
        self.shared.events.replaced(applied);
        let next = self.last_applied.map_or(0, |id| id.index + 1);
        self.shared.applied.send_replace(next);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.snapshots.newest().map(into_snapshot))
    }
}

/// Creates an event with the new members of the group; `None` while a change of the group is not complete.
fn members_changed(membership: &Membership, index: u64, at_ms: u64) -> Option<Event> {
    if membership.get_joint_config().len() != 1 {
        return None;
    }
    let members = MembersChanged {
        voters: membership.voter_ids().collect(),
        learners: membership.non_write_voter_ids().collect(),
    };
    Some(Event {
        position: Some(Position { index, ordinal: 0 }),
        at_ms,
        kind: Some(event::Kind::MembersChanged(members)),
        ..Event::default()
    })
}

/// Writes a snapshot from a copy of the registry. The registry itself can change meanwhile.
pub(crate) struct SnapshotBuilder {
    meta: SnapshotMeta,
    registry: Registry,
    snapshots: Arc<SnapshotDir>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let meta = self.meta.clone();
        let records = self.registry.snapshot();
        let snapshots = Arc::clone(&self.snapshots);
        let write = move || snapshots.write(meta, records);
        Ok(into_snapshot(TypeConfig::spawn_blocking(write).await??))
    }
}

pub(crate) fn into_snapshot(file: SnapshotFile) -> Snapshot {
    Snapshot {
        meta: file.meta.clone(),
        snapshot: file,
    }
}
