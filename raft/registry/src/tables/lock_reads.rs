//! Reads the locks of tables: who holds them, who waits, and whose owner has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libra_proto::registry::{Lock, LockOwner, StatementRecord, WriteRequest};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{AbandonedCommit, BatchId, JobId, LockAnswer, LockReport, QueuedLock};

use super::writer_reads::server_of;
use crate::state::Registry;

/// How long the record of a dead process stays, so that all nodes see its termination.
const KEEP_DEAD_MS: u64 = 600_000;

impl Registry {
    /// Distinguishes this registry from the registries of other clusters. `None` until the first node has registered.
    pub fn registry_id(&self) -> Option<&str> {
        Some(&self.records.directory_versions.as_ref()?.registry_id)
    }

    /// The Spark processes that have asked for locks or commit grants.
    pub fn lock_owners(&self) -> impl Iterator<Item = &LockOwner> {
        self.records.lock_owners.values()
    }

    pub fn lock_owner(&self, process: &str) -> Option<&LockOwner> {
        self.records.lock_owners.get(process)
    }

    /// All locks, both held and requested.
    pub fn locks(&self) -> impl Iterator<Item = (&LockOwner, &Lock)> {
        let owners = self.lock_owners();
        owners.flat_map(|owner| owner.locks.iter().map(move |lock| (owner, lock)))
    }

    /// The locks that must end before `lock` is granted. Locks are given in the order of their requests.
    pub fn locks_before(&self, lock: &Lock) -> impl Iterator<Item = (&LockOwner, &Lock)> {
        let all = self.locks();
        all.filter(move |(_, other)| other.ticket < lock.ticket && conflicts(lock, other))
    }

    /// The answer to a report. `process` is the id under which the registry has the reporting process.
    pub fn lock_answer(&self, process: &str, report: &LockReport) -> Option<LockAnswer> {
        let versions = self.records.directory_versions.as_ref()?;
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
        let changed = has_news
            .then_some(&versions.directories)
            .into_iter()
            .flatten();
        let changed = changed.filter(|(_, version)| **version > report.known_version);
        let refused = report.writes.iter().filter(|it| !self.allows(process, it));
        Some(LockAnswer {
            registry_id: versions.registry_id.clone(),
            process: report.process.clone(),
            sequence: report.sequence,
            locks: own.collect(),
            refused_writes: refused.map(|it| it.id).collect(),
            versions: changed
                .map(|(directory, it)| (directory.clone(), *it))
                .collect(),
            version_floor: versions.floor,
            listing_epoch: self.listing_epoch(),
            changing: self
                .locks()
                .flat_map(|(_, it)| it.changes.clone())
                .collect(),
            abandoned: self.marked_commits(),
            coordinators: Vec::new(),
        })
    }

    /// Whether a request of a guarded write is recorded, and its statement has not ended or started another attempt.
    pub(super) fn allows(&self, process: &str, request: &WriteRequest) -> bool {
        let mut writes = self.running_statements().filter_map(|it| it.write.as_ref());
        safety::is_off(Safety::WriteGate)
            || writes.any(|write| {
                let is_granted =
                    write.has_grant && ["", &request.receipt].contains(&write.receipt.as_str());
                write.attempt == request.attempt
                    && write.process == process
                    && (is_granted || !request.asks_for_grant)
            })
    }

    /// The running statement that has this attempt as its current attempt.
    pub(crate) fn with_current_attempt(
        &self,
        owner: &LockOwner,
        attempt: &str,
    ) -> Option<&StatementRecord> {
        let (session, rest) = attempt.split_once('/')?;
        let (operation, user) = rest.split_once('/')?;
        // Clients choose their operation ids, so the ids of two users can be equal.
        let is_of_user = |statement: &StatementRecord| {
            let session = self.records.sessions.get(&statement.session_id);
            let incarnation = session.and_then(|session| statement.incarnation_in(session));
            incarnation.is_some_and(|it| it.spark_user_id == user)
        };
        let mut running = self.running_statements().map(AsRef::as_ref);
        running.find(|statement: &&StatementRecord| {
            statement.operation_id == operation
                && statement.spark_session_id == session
                && !statement.waits_again
                && is_of_user(statement)
                // A fixed server can have several addresses. All other processes speak only for themselves.
                && (statement.server == owner.server || owner.server.starts_with("sc://"))
        })
    }

    /// The guarded writes whose server is lost, and that wait for the leader's decision.
    pub fn lost_writes(&self) -> impl Iterator<Item = &Arc<StatementRecord>> {
        self.running_statements()
            .filter(|it| it.lost_write().is_some())
    }

    /// Whether a process has a lock, the commit grant of a statement that has not ended, or a lost writer.
    pub fn is_needed(&self, owner: &LockOwner) -> bool {
        !owner.locks.is_empty()
            || self.has_open_grant(owner)
            || self
                .writers_awaiting_termination()
                .any(|it| it == server_of(owner))
    }

    /// Whether a table or a statement must wait for confirmed termination if this process is lost.
    pub fn needs_confirmed_termination(&self, owner: &LockOwner) -> bool {
        let blocks_table = owner
            .locks
            .iter()
            .any(|it| it.has_grant && !it.name.is_empty());
        owner.termination.is_none() && (blocks_table || self.has_open_grant(owner))
    }

    fn has_open_grant(&self, owner: &LockOwner) -> bool {
        let mut writes = self.running_statements().filter_map(|it| it.write.as_ref());
        writes.any(|it| it.has_grant && it.process == owner.process)
    }

    /// The commits that a process has begun, which are abandoned if the process is dead.
    ///
    /// Some statements announce their changes long before they commit. So an operation counts only if it also holds a
    /// named lock that has a commit grant.
    pub fn open_commits(&self, owner: &LockOwner) -> Vec<AbandonedCommit> {
        let mut by_operation: BTreeMap<&str, Vec<&Lock>> = BTreeMap::new();
        for lock in owner
            .locks
            .iter()
            .filter(|it| it.has_grant && !it.is_of_checkpoint())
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
                has_ended: false,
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
        if let Some(termination) = &owner.termination {
            return self.clock_ms().saturating_sub(termination.at_ms) > KEEP_DEAD_MS
                && !self.is_needed(owner);
        }
        if !owner.server_id.is_empty() {
            return self.server(&owner.server_id).is_none() && !self.is_needed(owner);
        }
        let Ok(batch) = owner.server.parse::<BatchId>() else {
            return self.server(&owner.server).is_none() && !self.is_needed(owner);
        };
        self.is_program_gone(batch, owner)
    }
}

fn job_of_lock(lock: &Lock) -> Option<JobId> {
    (lock.job != 0).then_some(JobId(lock.job))
}

fn conflicts(one: &Lock, other: &Lock) -> bool {
    let (a, b) = (one.name.as_str(), other.name.as_str());
    let are_directories = a.ends_with('/') && b.ends_with('/');
    let overlap = a == b || (are_directories && (a.starts_with(b) || b.starts_with(a)));
    overlap && !a.is_empty() && (one.is_exclusive || other.is_exclusive)
}
