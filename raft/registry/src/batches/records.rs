//! Batches and uploaded files: queries, and the functions that change their records.
//!
//! **Invariant:** only the functions of this file change the records of batches, files and contents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libra_proto::registry::{
    BatchRecord, BatchState, ContentRecord, FileRecord, LockOwner, NodeRecord, Replica, StoredFile,
};
use libra_proto::types::{BatchId, NodeId, UserName, user_share};

use crate::state::Registry;
use crate::state::batch_index::program_bytes;

/// A launch's `waits_for` begins with this text while the cluster manager does not answer.
pub const WAITS_FOR_ANSWER: &str = "an answer of Spark's cluster manager";
/// Maximum size of the programs of all ended batches, in bytes. Beyond this, the oldest batches are removed early.
const MAX_ENDED_BYTES: u64 = 128 << 20;
/// Minimum time from the end of a batch until it can be removed early, in milliseconds.
const MIN_RETENTION_MS: u64 = 3_600_000;

/// A log or an uploaded file with too few replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingReplica {
    /// The batch and its ended attempt whose log lacks a replica. `None` = the content of an uploaded file lacks a replica.
    pub batch: Option<(BatchId, u32)>,
    /// The SHA-256 of a content. Empty for logs.
    pub sha256: Vec<u8>,
    pub length: u64,
    /// The nodes that have a replica and can be reached.
    pub replicas: Vec<NodeId>,
    /// A node that can store another replica.
    pub target: NodeId,
}

impl Registry {
    pub fn batch(&self, id: BatchId) -> Option<&Arc<BatchRecord>> {
        self.records.batches.get(&id)
    }

    /// The batches with lower ids than `before`, newest first.
    pub fn batches_before(&self, before: BatchId) -> impl Iterator<Item = &Arc<BatchRecord>> {
        let older = self.records.batches.range(..before).rev();
        older.map(|(_, batch)| batch)
    }

    /// All batches that have not ended, in the order of their acceptance.
    pub fn unfinished_batches(&self) -> impl Iterator<Item = &Arc<BatchRecord>> {
        let live = self.index.batches.live.iter();
        live.filter_map(|id| self.records.batches.get(id))
    }

    /// The batches that have a driver or may get one now, in the order of their acceptance. A queued batch is left out
    /// while it pauses before a restart, or while its user must leave the next driver to other users.
    pub fn live_batches(&self) -> impl Iterator<Item = &Arc<BatchRecord>> {
        self.unfinished_batches().filter(move |batch| {
            batch.state() != BatchState::Queued
                || (batch.restart_at_ms().is_none() && !self.must_leave_driver(&batch.user))
        })
    }

    /// Whether a program of the batch holds or wants a lock.
    pub fn batch_has_locks(&self, id: BatchId) -> bool {
        self.lock_owners()
            .any(|it| !it.locks.is_empty() && it.server.parse().ok() == Some(id))
    }

    /// [`Self::is_gone`] for a process of a batch. The process id has the form `BATCH/ATTEMPT/…`.
    pub(crate) fn is_program_gone(&self, id: BatchId, owner: &LockOwner) -> bool {
        let Some(batch) = self.batch(id) else {
            return owner.locks.is_empty();
        };
        let attempt = owner
            .process
            .split('/')
            .nth(1)
            .and_then(|it| it.parse::<u32>().ok());
        // The end of a batch confirms no termination: its program can outlive a lost driver.
        !batch.termination_evidence.is_empty()
            || attempt.is_some_and(|it| it < batch.attempts)
            || (batch.state().has_ended() && owner.locks.is_empty())
    }

    /// Whether the user must leave the next driver to others. That is the case if the user has reached their share of
    /// the drivers (`libra.limits.user-share`), and another user who is below the share has a queued batch.
    pub(super) fn must_leave_driver(&self, user: &str) -> bool {
        let settings = self.records.settings.unwrap_or_default();
        let share = user_share(self.max_launched_batches(), settings.user_share.into());
        let launched = &self.index.batches.launched_by;
        let has_share = |user: &str| launched.get(user).is_some_and(|number| *number >= share);
        if user == UserName::ANONYMOUS || !has_share(user) {
            return false;
        }
        let mut waiting = self.open_queues().flat_map(BTreeMap::keys);
        waiting.any(|other| other.as_str() != user && !has_share(other))
    }

    /// For each pool that is not paused, the number of queued batches by user.
    fn open_queues(&self) -> impl Iterator<Item = &BTreeMap<String, u64>> {
        let queues = self.index.batches.queued.iter();
        let open = queues.filter(move |(pool, _)| self.pool(pool).is_none_or(|it| !it.paused));
        open.map(|(_, users)| users)
    }

    /// The batches whose drivers find no machine, and so keep queued batches from starting. Returns no more batches
    /// than are queued.
    ///
    /// Such a driver has waited since `since_ms`, and no program has run since then. While programs run, a driver may
    /// simply be waiting for the memory that those programs use.
    pub fn unplaced_batches(&self, since_ms: u64) -> Vec<Arc<BatchRecord>> {
        let queued: u64 = self.open_queues().flat_map(BTreeMap::values).sum();
        // Below the limit, a batch can stay queued because the waiting driver would need all the memory.
        let is_stuck = |batch: &Arc<BatchRecord>| {
            let is_paused = self.pool(&batch.pool).is_some_and(|pool| pool.paused)
                || batch.restart_at_ms().is_some();
            batch.state() == BatchState::Queued && batch.submitted_at_ms <= since_ms && !is_paused
        };
        let is_full = self.launched_batches() >= self.max_launched_batches();
        if queued == 0 || !(is_full || self.unfinished_batches().any(is_stuck)) {
            return Vec::new();
        }
        let ended = self.index.batches.ended.range((since_ms, BatchId(0))..);
        let mut ended = ended.filter_map(|(_, id)| self.batch(*id));
        if ended.any(|batch| batch.started_at_ms != 0)
            || self
                .unfinished_batches()
                .any(|batch| batch.driver.is_some())
        {
            return Vec::new();
        }
        let waits = |batch: &&Arc<BatchRecord>| {
            let launch = batch.launch.as_ref();
            launch.is_some_and(|launch| {
                // While the cluster manager does not answer, no other batch could start either.
                let is_waiting =
                    !launch.waits_for.is_empty() && !launch.waits_for.starts_with(WAITS_FOR_ANSWER);
                is_waiting && launch.at_ms <= since_ms
            })
        };
        let unplaced = self.unfinished_batches().filter(waits);
        let max = usize::try_from(queued).unwrap_or(usize::MAX);
        unplaced.take(max).map(Arc::clone).collect()
    }

    /// Number of batches that are starting or running.
    pub fn launched_batches(&self) -> u64 {
        self.index.batches.launched
    }

    /// Maximum number of batches that are starting or running.
    pub fn max_launched_batches(&self) -> u64 {
        let settings = self.records.settings.unwrap_or_default();
        settings.running_batches.into()
    }

    /// Maximum size of all uploaded files, in bytes.
    pub(super) fn max_uploaded_bytes(&self) -> u64 {
        let settings = self.records.settings.unwrap_or_default();
        settings.uploaded_bytes
    }

    /// Number of queued batches in the pool: of all users, or of one.
    pub fn queued_batches(&self, pool: &str, user: Option<&str>) -> u64 {
        let Some(users) = self.index.batches.queued.get(pool) else {
            return 0;
        };
        match user {
            Some(user) => users.get(user).copied().unwrap_or_default(),
            None => users.values().sum(),
        }
    }

    /// The batches whose timeout has passed, at most `limit`, the longest overdue first.
    pub fn overdue_batches(&self, now_ms: u64, limit: usize) -> Vec<BatchId> {
        let deadlines = self.index.batches.deadlines.iter();
        let due = deadlines.take_while(|(deadline, _)| *deadline <= now_ms);
        due.map(|(_, id)| *id).take(limit).collect()
    }

    /// The ended batches that can be removed, at most `limit`, in the order in which they ended. Batches use the same
    /// retention settings as statements.
    pub fn retirable_batches(&self, now_ms: u64, limit: usize) -> Vec<BatchId> {
        let index = &self.index.batches;
        let is_due = self.past_retention(index.ended.len(), now_ms);
        let mut excess_bytes = index.ended_bytes.saturating_sub(MAX_ENDED_BYTES);
        let ended = index.ended.iter().enumerate();
        ended
            .take_while(|(position, (at, id))| {
                let is_old = at.saturating_add(MIN_RETENTION_MS) <= now_ms;
                let is_in_excess = excess_bytes > 0 && is_old;
                let bytes = self.batch(*id).map_or(0, |batch| program_bytes(batch));
                excess_bytes = excess_bytes.saturating_sub(bytes);
                is_in_excess || is_due(*position, *at)
            })
            .map(|(_, (_, id))| *id)
            // Without the record, no confirmed termination could free the locks.
            .filter(|id| !self.batch_has_locks(*id))
            .take(limit)
            .collect()
    }

    /// At most `limit` ended batches, in the order in which they ended. `from` is the end time and the id of the first
    /// one.
    pub fn ended_batches_from(&self, from: (u64, BatchId), limit: usize) -> Vec<Arc<BatchRecord>> {
        let ended = self.index.batches.ended.range(from..).take(limit);
        let records = ended.filter_map(|(_, id)| self.records.batches.get(id));
        records.map(Arc::clone).collect()
    }

    /// End time of the batch that ended first; `None` if no batch has ended.
    pub fn first_ended_batch(&self) -> Option<u64> {
        let first = self.index.batches.ended.first();
        first.map(|(ended_ms, _)| *ended_ms)
    }

    /// The uploaded file with this name.
    pub fn file(&self, user: &str, name: &str) -> Option<&FileRecord> {
        let key = (user.to_owned(), name.to_owned());
        self.records.files.get(&key)
    }

    /// All uploaded files, by user and name.
    pub fn files(&self) -> impl Iterator<Item = &FileRecord> {
        self.records.files.values()
    }

    /// The content with this SHA-256; `None` if no file or unfinished batch needs the content.
    pub fn content(&self, sha256: &[u8]) -> Option<&ContentRecord> {
        self.records.contents.get(sha256)
    }

    /// Number of files and unfinished batches that need the content.
    pub(super) fn needs_of_content(&self, sha256: &[u8]) -> u64 {
        let needed = self.index.batches.needed.get(sha256);
        needed.copied().unwrap_or_default()
    }

    /// Size of all contents that uploaded files and unfinished batches need, in bytes: of all users, or of one.
    pub(crate) fn uploaded_bytes(&self, user: Option<&str>) -> u64 {
        let Some(user) = user else {
            let contents = self.records.contents.values();
            return contents.map(|content| content.length).sum();
        };
        let files = self.records.files.values().filter(|it| it.user == user);
        let files = files.filter_map(|record| record.file.as_ref());
        let batches = self.unfinished_batches().filter(|it| it.user == user);
        let uploads = batches.flat_map(|batch| &batch.uploads);
        let contents = files.chain(uploads);
        let lengths: BTreeMap<&[u8], u64> = contents
            .map(|file| (file.sha256.as_slice(), file.length))
            .collect();
        lengths.values().sum()
    }

    /// Finds at most `limit` file contents and logs of ended attempts that have too few replicas. A content or log without
    /// a reachable replica is left out.
    pub fn missing_replicas(&self, limit: usize) -> Vec<MissingReplica> {
        let up: Vec<NodeId> = self.up_nodes().map(|node| NodeId(node.node_id)).collect();
        let contents = self.records.contents.values().zip(0_u64..);
        let contents = contents.filter_map(|(content, turn)| {
            let (replicas, target) = self.shortage_of(&content.replicas, &up, turn)?;
            Some(MissingReplica {
                batch: None,
                sha256: content.sha256.clone(),
                length: content.length,
                replicas,
                target,
            })
        });
        let ended = self.index.batches.ended.iter().rev();
        let ended = ended.filter_map(|(_, id)| self.records.batches.get(id));
        let batches = ended.chain(self.unfinished_batches());
        let logs = batches.flat_map(|batch| batch.logs().rev().map(move |log| (batch, log)));
        // A log has a length only when its attempt has ended.
        let logs = logs
            .filter(|(_, log)| log.length > 0)
            .filter_map(|(batch, log)| {
                let (replicas, target) = self.shortage_of(&log.replicas, &up, batch.batch)?;
                Some(MissingReplica {
                    batch: Some((BatchId(batch.batch), log.attempt)),
                    sha256: Vec::new(),
                    length: log.length,
                    replicas,
                    target,
                })
            });
        contents.chain(logs).take(limit).collect()
    }

    /// The reachable nodes among `replicas`, and another node for a further replica. `None` if there are enough replicas, if
    /// no replica can be reached, or if no other node is up.
    fn shortage_of(
        &self,
        replicas: &[Replica],
        up: &[NodeId],
        turn: u64,
    ) -> Option<(Vec<NodeId>, NodeId)> {
        let reachable = replicas.iter().filter(|replica| self.is_reachable(replica));
        let reachable: Vec<_> = reachable.map(|replica| NodeId(replica.node_id)).collect();
        if reachable.is_empty() || reachable.len() >= self.wanted_replicas().min(up.len()) {
            return None;
        }
        let free: Vec<_> = up.iter().filter(|node| !reachable.contains(node)).collect();
        let turn = usize::try_from(turn).unwrap_or_default();
        let target = free.get(turn.checked_rem(free.len())?)?;
        Some((reachable, **target))
    }

    /// Chooses the nodes that store the log of a running batch. Keeps the reachable nodes of `so_far`, and adds other
    /// nodes up to the wanted number. `turn` selects the first node to try, which spreads the logs.
    pub fn log_nodes_for(&self, so_far: &[Replica], turn: u64) -> Vec<u64> {
        let kept = so_far.iter().filter(|replica| self.is_reachable(replica));
        let mut chosen: Vec<u64> = kept.map(|replica| replica.node_id).collect();
        let up: Vec<u64> = self.up_nodes().map(|node| node.node_id).collect();
        let skip = usize::try_from(turn).unwrap_or_default();
        let skip = skip.checked_rem(up.len()).unwrap_or_default();
        for node in up.iter().cycle().skip(skip).take(up.len()) {
            if chosen.len() >= self.wanted_replicas() {
                break;
            }
            if !chosen.contains(node) {
                chosen.push(*node);
            }
        }
        chosen
    }

    /// The present stores of these nodes. Nodes that are not registered are left out.
    pub(crate) fn replicas_on(&self, nodes: &[u64]) -> Vec<Replica> {
        let distinct: BTreeSet<u64> = nodes.iter().copied().collect();
        let known = distinct.iter().filter_map(|id| self.node(NodeId(*id)));
        let replica = |node: &NodeRecord| Replica {
            node_id: node.node_id,
            store_uuid: node.store_uuid.clone(),
        };
        known.map(replica).collect()
    }

    /// Adds a batch with a new id.
    pub(super) fn insert_batch(&mut self, batch: BatchRecord) {
        self.index.mark_batch(&batch, true);
        let id = BatchId(batch.batch);
        self.records.batches.insert(id, Arc::new(batch));
    }

    /// Changes a batch. Its id and its Idempotency-Key must stay the same.
    pub(crate) fn update_batch(&mut self, id: BatchId, change: impl FnOnce(&mut BatchRecord)) {
        let Some(batch) = self.records.batches.get_mut(&id) else {
            return;
        };
        self.index.mark_batch(batch, false);
        change(Arc::make_mut(batch));
        self.index.mark_batch(batch, true);
        if batch.state().has_ended() {
            let uploads = batch.uploads.clone();
            self.remove_unneeded_contents(&uploads);
        }
    }

    /// Removes an ended batch. Its Idempotency-Key is kept longer.
    pub(super) fn remove_batch(&mut self, id: BatchId) {
        if let Some(batch) = self.records.batches.remove(&id) {
            self.index.mark_batch(&batch, false);
            self.keep_key_of_batch(&batch);
        }
    }

    /// Adds an uploaded file, or replaces the one with this name. `nodes` have the content.
    pub(crate) fn put_file(&mut self, record: FileRecord, nodes: &[u64]) {
        let Some(file) = record.file.clone() else {
            return;
        };
        let replicas = self.replicas_on(nodes);
        let contents = &mut self.records.contents;
        let content = contents
            .entry(file.sha256.clone())
            .or_insert_with(|| ContentRecord {
                sha256: file.sha256.clone(),
                length: file.length,
                replicas: Vec::new(),
            });
        for replica in replicas {
            content.replicas.retain(|it| it.node_id != replica.node_id);
            content.replicas.push(replica);
        }
        self.index.batches.mark_file(&record, true);
        let key = (record.user.clone(), file.name);
        if let Some(earlier) = self.records.files.insert(key, record) {
            self.forget_file(&earlier);
        }
    }

    pub(super) fn record_use_of_file(&mut self, user: &str, name: &str, now_ms: u64) {
        let key = (user.to_owned(), name.to_owned());
        if let Some(file) = self.records.files.get_mut(&key) {
            file.used_at_ms = now_ms;
        }
    }

    /// Removes an uploaded file. Returns whether the file existed.
    pub(crate) fn remove_file(&mut self, user: &str, name: &str) -> bool {
        let key = (user.to_owned(), name.to_owned());
        let removed = self.records.files.remove(&key);
        if let Some(record) = &removed {
            self.forget_file(record);
        }
        removed.is_some()
    }

    fn forget_file(&mut self, record: &FileRecord) {
        self.index.batches.mark_file(record, false);
        self.remove_unneeded_contents(record.file.as_slice());
    }

    fn remove_unneeded_contents(&mut self, files: &[StoredFile]) {
        for file in files {
            if !self.index.batches.needed.contains_key(&file.sha256) {
                self.records.contents.remove(&file.sha256);
            }
        }
    }

    /// Sets the nodes that have a content. Returns whether the registry has this content.
    pub(super) fn set_content_replicas(&mut self, sha256: &[u8], nodes: &[u64]) -> bool {
        let replicas = self.replicas_on(nodes);
        let content = self.records.contents.get_mut(sha256);
        let is_known = content.is_some();
        if let Some(content) = content {
            content.replicas = replicas;
        }
        is_known
    }
}
