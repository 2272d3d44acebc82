//! The index of batches and uploaded files.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::registry::{BatchRecord, BatchState, FileRecord};
use libra_proto::types::BatchId;
use prost::Message;

use super::index_maps::{count, edit, put};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BatchIndex {
    /// Batches that have not ended.
    pub(crate) live: BTreeSet<BatchId>,
    /// Number of batches that are starting or running.
    pub(crate) launched: u64,
    /// The same number by user.
    pub(crate) launched_by: BTreeMap<String, u64>,
    /// Number of queued batches, by pool and then by user.
    pub(crate) queued: BTreeMap<String, BTreeMap<String, u64>>,
    /// Number of batches that have not ended, by pool.
    pub(crate) pools: BTreeMap<String, u64>,
    /// Batches by the time of their timeout. Batches that are cancelled or timed out already are left out.
    pub(crate) deadlines: BTreeSet<(u64, BatchId)>,
    /// Ended batches by the time of their end.
    pub(crate) ended: BTreeSet<(u64, BatchId)>,
    /// Total size of the programs, in bytes: `live_bytes` for unfinished batches, `ended_bytes` for ended batches.
    pub(crate) live_bytes: u64,
    pub(crate) ended_bytes: u64,
    /// Number of files and unfinished batches that need a content, by its SHA-256.
    pub(crate) needed: BTreeMap<Vec<u8>, u64>,
}

/// Size of the batch's program with its arguments and settings, in bytes.
pub(crate) fn program_bytes(batch: &BatchRecord) -> u64 {
    batch.program.as_ref().map_or(0, Message::encoded_len) as u64
}

/// When the batch times out, in milliseconds since the Unix epoch; `None` = never.
pub(crate) fn deadline_ms(batch: &BatchRecord) -> Option<u64> {
    let timeout_ms = batch.timeout_ms;
    (timeout_ms != 0).then(|| batch.submitted_at_ms.saturating_add(timeout_ms))
}

impl BatchIndex {
    /// If `present` is true, adds a batch to the index, else removes it.
    pub(super) fn mark(&mut self, batch: &BatchRecord, present: bool) {
        let id = BatchId(batch.batch);
        let bytes = program_bytes(batch);
        if batch.state().has_ended() {
            put(&mut self.ended, (batch.completed_at_ms, id), present);
            count(&mut self.ended_bytes, bytes, present);
            return;
        }
        put(&mut self.live, id, present);
        count(&mut self.live_bytes, bytes, present);
        edit(&mut self.pools, &batch.pool, |n| count(n, 1, present));
        if batch.restart_at_ms().is_some() {
            // The batch cannot take a driver yet, so no driver is kept free for it.
        } else if batch.state() == BatchState::Queued {
            edit(&mut self.queued, &batch.pool, |users| {
                edit(users, &batch.user, |n| count(n, 1, present));
            });
        } else {
            count(&mut self.launched, 1, present);
            edit(&mut self.launched_by, &batch.user, |n| {
                count(n, 1, present);
            });
        }
        if let Some(deadline) = deadline_ms(batch).filter(|_| !batch.must_stop()) {
            put(&mut self.deadlines, (deadline, id), present);
        }
        for upload in &batch.uploads {
            self.mark_need(&upload.sha256, present);
        }
    }

    /// If `present` is true, adds an uploaded file to the index, else removes it.
    pub(crate) fn mark_file(&mut self, record: &FileRecord, present: bool) {
        if let Some(file) = &record.file {
            self.mark_need(&file.sha256, present);
        }
    }

    fn mark_need(&mut self, sha256: &[u8], present: bool) {
        let needed = self.needed.entry(sha256.to_vec()).or_default();
        count(needed, 1, present);
        if *needed == 0 {
            self.needed.remove(sha256);
        }
    }

    /// Whether the pool has batches that have not ended.
    pub(crate) fn has_pool(&self, pool: &str) -> bool {
        self.pools.contains_key(pool)
    }

    pub(crate) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }
}
