//! Changes the locks of tables and the versions of their folders.
//!
//! **Invariant:** silence never frees a lock under which its owner publishes. Every end of a lock raises the versions
//! of the folders that it has changed.

use libra_proto::registry::{FolderVersions, FreeLocks, Lock, LockOwner, SyncLocks};
use libra_proto::types::TABLE_LOCKS_LEVEL;
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_64;

use super::{Outcome, Step, done, malformed};

/// With more folders, the older half is forgotten. Then Spark lists the files of those tables once more.
const MAX_FOLDERS: usize = 4_096;
/// A batch runs a user's code, which could invent processes.
const MAX_PROCESSES_PER_SERVER: usize = 64;

impl Step<'_> {
    /// Gives the registry its id, once it has reached the feature level of locks.
    pub(super) fn begin_locks(&mut self) {
        let records = &mut self.registry.records;
        if records.feature_level < TABLE_LOCKS_LEVEL || records.folder_versions.is_some() {
            return;
        }
        let mut seed = self.now.to_be_bytes().to_vec();
        seed.extend(&self.command.request_id);
        seed.extend(records.nodes.values().flat_map(|node| node.encode_to_vec()));
        records.folder_versions = Some(FolderVersions {
            registry_id: format!("{:016x}", xxh3_64(&seed)),
            ..FolderVersions::default()
        });
        self.settings_changed();
    }

    pub(super) fn sync_locks(&mut self, command: &SyncLocks) -> Outcome {
        self.check_level(TABLE_LOCKS_LEVEL)?;
        let reported = command.owner.as_ref().ok_or_else(|| malformed("owner"))?;
        let records = &mut self.registry.records;
        let owners = &mut records.lock_owners;
        let of_server = owners.values().filter(|it| it.server == reported.server);
        match owners.get(&reported.process) {
            Some(known) if known.sequence >= reported.sequence => return Ok(done(false)),
            None if of_server.count() >= MAX_PROCESSES_PER_SERVER => {
                return Err(malformed("process"));
            }
            _ => {}
        }
        let versions = records.folder_versions.get_or_insert_default();
        let mut before = owners.remove(&reported.process).unwrap_or_default().locks;
        let mut locks = Vec::new();
        for lock in &reported.locks {
            let is_same = |it: &Lock| it.id == lock.id && [0, it.ticket].contains(&lock.ticket);
            if let Some(position) = before.iter().position(is_same) {
                let mut known = before.swap_remove(position);
                known.is_publishing |= lock.is_publishing;
                locks.push(known);
            } else if lock.ticket == 0 {
                versions.last_ticket += 1;
                let ticket = versions.last_ticket;
                locks.push(Lock {
                    ticket,
                    ..lock.clone()
                });
            }
            // Otherwise the lock was freed. Others may have changed the table since, so it never comes back.
        }
        raise_versions(versions, before);
        let owner = LockOwner {
            locks,
            heard_at_ms: self.now,
            ..reported.clone()
        };
        owners.insert(owner.process.clone(), owner);
        Ok(done(true))
    }

    pub(super) fn free_locks(&mut self, command: &FreeLocks) -> Outcome {
        self.check_level(TABLE_LOCKS_LEVEL)?;
        let records = &mut self.registry.records;
        let owners = &mut records.lock_owners;
        let freed: Vec<Lock> = match (command.silent_since, owners.get_mut(&command.process)) {
            (None, _) => owners.remove(&command.process).unwrap_or_default().locks,
            (Some(sequence), Some(owner)) if owner.sequence == sequence => {
                owner.locks.extract_if(.., |it| !it.is_publishing).collect()
            }
            (Some(_), _) => Vec::new(),
        };
        let has_changed = !freed.is_empty();
        raise_versions(records.folder_versions.get_or_insert_default(), freed);
        Ok(done(has_changed))
    }
}

fn raise_versions(versions: &mut FolderVersions, ended: Vec<Lock>) {
    for folder in ended.into_iter().flat_map(|lock| lock.changes) {
        versions.latest += 1;
        versions.folders.insert(folder, versions.latest);
    }
    if versions.folders.len() > MAX_FOLDERS {
        let mut all: Vec<u64> = versions.folders.values().copied().collect();
        let forgotten = all.len() - MAX_FOLDERS / 2;
        versions.floor = *all.select_nth_unstable(forgotten).1;
        versions.folders.retain(|_, it| *it > versions.floor);
    }
}
