//! Reads the locks of tables: who holds them, who waits, and whose owner has ended.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::registry::{Lock, LockOwner};
use libra_proto::types::{AbandonedCommit, BatchId, JobId, LockAnswer, LockReport, QueuedLock};

use super::state::Registry;

/// Libra gives a server up after a minute of silence, although its driver may still run. If the server is
/// removed sooner than this, somebody has seen its end.
const PROVEN_END_WITHIN_MS: u64 = 50_000;

impl Registry {
    /// Tells this registry from those of other clusters. `None` until the first node has registered.
    pub fn registry_id(&self) -> Option<&str> {
        Some(&self.records.folder_versions.as_ref()?.registry_id)
    }

    /// The Spark processes that have asked for locks, and are not known to have ended.
    pub fn lock_owners(&self) -> impl Iterator<Item = &LockOwner> {
        self.records.lock_owners.values()
    }

    pub fn lock_owner(&self, process: &str) -> Option<&LockOwner> {
        self.records.lock_owners.get(process)
    }

    /// All locks, whether they are held or wait.
    pub fn locks(&self) -> impl Iterator<Item = (&LockOwner, &Lock)> {
        let owners = self.lock_owners();
        owners.flat_map(|owner| owner.locks.iter().map(move |lock| (owner, lock)))
    }

    /// The locks that must end before this one is held. Locks are given in the order of their requests.
    pub fn locks_before(&self, lock: &Lock) -> impl Iterator<Item = (&LockOwner, &Lock)> {
        let all = self.locks();
        all.filter(move |(_, other)| other.ticket < lock.ticket && conflicts(lock, other))
    }

    /// The answer to a report. `process` is the id under which the registry has the reporting process.
    pub fn lock_answer(&self, process: &str, report: &LockReport) -> Option<LockAnswer> {
        let versions = self.records.folder_versions.as_ref()?;
        let name = |(owner, lock): (&LockOwner, &Lock)| match lock.operation.as_str() {
            "" => owner.server.clone(),
            operation => operation.to_owned(),
        };
        let own = self
            .lock_owner(process)
            .into_iter()
            .flat_map(|it| &it.locks);
        let own = own.map(|lock| QueuedLock {
            id: lock.id,
            ticket: lock.ticket,
            waits_for: self.locks_before(lock).map(name).collect(),
        });
        let has_news = versions.latest > report.known_version;
        let changed = has_news.then_some(&versions.folders).into_iter().flatten();
        let changed = changed.filter(|(_, version)| **version > report.known_version);
        Some(LockAnswer {
            registry_id: versions.registry_id.clone(),
            process: report.process.clone(),
            sequence: report.sequence,
            locks: own.collect(),
            versions: changed.map(|(folder, it)| (folder.clone(), *it)).collect(),
            version_floor: versions.floor,
            changing: self
                .locks()
                .flat_map(|(_, it)| it.changes.clone())
                .collect(),
            abandoned: Vec::new(),
            coordinators: Vec::new(),
        })
    }

    /// The commits that a process has begun, which are abandoned if it is dead.
    ///
    /// Some statements announce their changes long before they commit. So an operation counts only if it also publishes
    /// under a lock with a name.
    pub fn open_commits(&self, owner: &LockOwner) -> Vec<AbandonedCommit> {
        let mut by_operation: BTreeMap<&str, Vec<&Lock>> = BTreeMap::new();
        for lock in owner
            .locks
            .iter()
            .filter(|it| it.is_publishing && !it.is_of_checkpoint())
        {
            by_operation.entry(&lock.operation).or_default().push(lock);
        }
        let commit = |locks: Vec<&Lock>| {
            let named = locks.iter().find(|it| !it.name.is_empty())?;
            let names = locks
                .iter()
                .flat_map(|it| it.changes.iter().chain([&it.name]));
            Some(AbandonedCommit {
                owner: owner.server.clone(),
                job_id: job_of_lock(named)
                    .map(|it| it.to_string())
                    .unwrap_or_default(),
                names: names.filter(|it| !it.is_empty()).cloned().collect(),
            })
        };
        by_operation.into_values().filter_map(commit).collect()
    }

    /// The number of statements that wait for a lock.
    pub fn statements_waiting_for_lock(&self) -> usize {
        let waiting = self
            .locks()
            .filter(|(_, it)| self.locks_before(it).next().is_some());
        let jobs: BTreeSet<JobId> = waiting.filter_map(|(_, it)| job_of_lock(it)).collect();
        let is_active = |job: &&JobId| {
            self.statement(**job)
                .is_some_and(|it| !it.state().has_ended())
        };
        jobs.iter().filter(is_active).count()
    }

    /// Whether the record of a process can go: the process has certainly ended, or has left and holds nothing.
    pub fn is_gone(&self, owner: &LockOwner) -> bool {
        if !owner.server_id.is_empty() {
            let is_removed = self.server(&owner.server_id).is_none();
            let silence_ms = self.clock_ms().saturating_sub(owner.heard_at_ms);
            return is_removed && (owner.locks.is_empty() || silence_ms < PROVEN_END_WITHIN_MS);
        }
        let Ok(batch) = owner.server.parse::<BatchId>() else {
            return owner.locks.is_empty() && self.server(&owner.server).is_none();
        };
        match self.batch(batch) {
            Some(batch) if !batch.state().has_ended() => false,
            // Without an exit code only the driver is lost. The program may still run.
            batch => owner.locks.is_empty() || batch.is_some_and(|it| it.exit_code.is_some()),
        }
    }
}

fn job_of_lock(lock: &Lock) -> Option<JobId> {
    (lock.job != 0).then_some(JobId(lock.job))
}

fn conflicts(one: &Lock, other: &Lock) -> bool {
    let (a, b) = (one.name.as_str(), other.name.as_str());
    let are_folders = a.ends_with('/') && b.ends_with('/');
    let overlap = a == b || (are_folders && (a.starts_with(b) || b.starts_with(a)));
    overlap && !a.is_empty() && (one.is_exclusive || other.is_exclusive)
}
