//! Changes the locks of tables and the versions of their directories.
//!
//! **Invariant:** silence never frees a lock with a commit grant. The end of a lock always raises the versions of the
//! directories that were changed under the lock.

use libra_proto::registry::{
    DirectoryVersions, FreeLocks, GuardedWrite, Lock, LockOwner, RecordTermination, StatementError,
    StatementRecord, SyncLocks, Termination,
};
use libra_proto::types::{BatchId, ErrorClass, JobId};
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_64;

use super::writer_reads::server_of;
use crate::apply::{Outcome, Step, done, malformed};

/// With more directories, the older half is forgotten. Then Spark lists the files of those tables once more.
const MAX_DIRECTORIES: usize = 4_096;
/// A batch runs a user's code, which could invent processes.
const MAX_PROCESSES_PER_SERVER: usize = 64;
/// Otherwise the code of a batch could leave a lock that nobody can free.
const MAX_LATE_REQUEST_MS: u64 = 3_600_000;
/// A commit can change thousands of partitions outside of its table's directory.
const MAX_NAMES_IN_ERROR: usize = 5;

impl Step<'_> {
    /// Gives the registry its id, unless it has one.
    pub(crate) fn ensure_registry_id(&mut self) {
        let records = &mut self.registry.records;
        if records.directory_versions.is_some() {
            return;
        }
        let mut seed = self.now.to_be_bytes().to_vec();
        seed.extend(&self.command.request_id);
        seed.extend(records.nodes.values().flat_map(|node| node.encode_to_vec()));
        records.directory_versions = Some(DirectoryVersions {
            registry_id: format!("{:016x}", xxh3_64(&seed)),
            ..DirectoryVersions::default()
        });
    }

    pub(crate) fn sync_locks(&mut self, command: &SyncLocks) -> Outcome {
        let reported = command.owner.as_ref().ok_or_else(|| malformed("owner"))?;
        let location = self.location_of(reported);
        let jobs: Vec<u64> = reported
            .locks
            .iter()
            .map(|it| self.job_of(reported, it))
            .collect();
        let launched = self.registry.server(&reported.server_id);
        let submission = launched.and_then(|it| Some(it.launch.as_ref()?.submission.clone()));
        let owners = &self.registry.records.lock_owners;
        let of_server = owners
            .values()
            .filter(|it| it.server == reported.server && it.termination.is_none());
        match owners.get(&reported.process) {
            Some(known) if known.sequence >= reported.sequence => return Ok(done(false)),
            None if of_server.count() >= MAX_PROCESSES_PER_SERVER => {
                return Err(malformed("process"));
            }
            _ => {}
        }
        let mut refused = Vec::new();
        for request in &command.writes {
            self.narrow_writer(reported, request);
            if request.is_stream {
                continue;
            }
            self.pass_gate(reported, request);
            if !self.registry.allows(&reported.process, request) {
                refused.push(&request.attempt);
            }
        }
        self.widen_writers(reported);
        let owners = &mut self.registry.records.lock_owners;
        let earlier = owners.remove(&reported.process).unwrap_or_default();
        let mut before = earlier.locks;
        let mut locks = Vec::new();
        for (lock, job) in reported.locks.iter().zip(jobs) {
            let late_request_ms = lock.late_request_ms.min(MAX_LATE_REQUEST_MS);
            let is_same = |it: &Lock| it.id == lock.id && [0, it.ticket].contains(&lock.ticket);
            let commit = self.registry.commit_of(lock);
            if let Some(outcome) = commit.filter(|it| it.has_ended()) {
                // The lock ends with this report, so a repeated report cannot clear a later mark.
                if let Some(known) = before.iter().find(|it| is_same(it)) {
                    self.end_commit(&reported.server, known, outcome);
                }
            } else if let Some(position) = before.iter().position(is_same) {
                let mut known = before.swap_remove(position);
                known.late_request_ms = late_request_ms;
                known.has_grant |= lock.has_grant && !refused.contains(&&lock.attempt);
                locks.push(known);
            } else if lock.ticket == 0 {
                let versions = self.directory_versions();
                versions.last_ticket += 1;
                let ticket = versions.last_ticket;
                locks.push(Lock {
                    ticket,
                    job,
                    requested_at_ms: self.now,
                    late_request_ms,
                    commit: commit.cloned(),
                    ..lock.clone()
                });
            }
            // Otherwise the lock was freed. Other writers may have changed the table since, so the lock is never
            // restored.
        }
        raise_versions(self.directory_versions(), before);
        // A new report revokes a recorded termination: an operator may have been wrong. The termination must be
        // confirmed again.
        let owner = LockOwner {
            locks,
            heard_at_ms: self.now,
            location: location.unwrap_or(earlier.location),
            submission: submission.unwrap_or(earlier.submission),
            ..reported.clone()
        };
        let owners = &mut self.registry.records.lock_owners;
        owners.insert(owner.process.clone(), owner);
        Ok(done(true))
    }

    fn directory_versions(&mut self) -> &mut DirectoryVersions {
        let records = &mut self.registry.records;
        records.directory_versions.get_or_insert_default()
    }

    /// `None` for a fixed server, and if the record of the server or batch is gone.
    fn location_of(&self, owner: &LockOwner) -> Option<String> {
        match owner.server.parse::<BatchId>() {
            Ok(batch) => Some(self.registry.batch(batch)?.location()),
            Err(_) => Some(self.registry.server(&owner.server_id)?.location()),
        }
    }

    /// The statement that asks for a lock; 0 if there is none, or the lock is held already.
    fn job_of(&self, owner: &LockOwner, lock: &Lock) -> u64 {
        // A batch runs a user's code, which could name the operation of another user.
        if lock.ticket != 0 || lock.operation.is_empty() || owner.server.parse::<BatchId>().is_ok()
        {
            return 0;
        }
        let jobs = self
            .registry
            .jobs_of_operations(std::slice::from_ref(&lock.operation));
        jobs.first().map_or(0, |job| job.0)
    }

    /// Adds the tables that a statement was committing to, and the owner of their locks, to the error of a statement
    /// whose outcome is unknown.
    pub(crate) fn with_open_commit(
        &self,
        statement: &StatementRecord,
        mut error: StatementError,
    ) -> StatementError {
        if error.error_class != ErrorClass::OutcomeUnknown.name() || statement.waits_again {
            return error;
        }
        let owners = self.registry.lock_owners();
        let mut commits = owners.flat_map(|it| self.registry.open_commits(it));
        let commit = commits.find(|it| it.job_id == JobId(statement.job).to_string());
        let (mut names, owner) = match (commit, &statement.write) {
            (Some(it), _) => (Vec::from_iter(it.names), it.owner),
            // Confirmed termination can free the locks before the statement ends.
            (None, Some(it)) if !it.has_receipt() && !it.targets.is_empty() => {
                (it.targets.clone(), statement.server.clone())
            }
            (None, _) => return error,
        };
        names.truncate(MAX_NAMES_IN_ERROR);
        error.message = format!(
            "{}. The statement had begun to commit to {}, so a plain file table may be partly written. \
             {owner} held the write lock at that time: see `libra admin locks list`",
            error.message.trim_end_matches('.'),
            names.join(" and "),
        );
        error
    }

    pub(crate) fn record_termination(&mut self, command: &RecordTermination) -> Outcome {
        let owner = self.registry.records.lock_owners.get_mut(&command.process);
        let Some(owner) = owner.filter(|it| it.termination.is_none()) else {
            return Ok(done(false));
        };
        owner.termination = Some(Termination {
            evidence: command.evidence.clone(),
            at_ms: self.now,
        });
        let id = server_of(owner).to_owned();
        self.record_writers_stopped(&id);
        self.free_locks_of_dead(&command.process, outlasts_termination);
        Ok(done(true))
    }

    /// Keeps the locks that `stays` selects, and those of commits that are still being looked up.
    fn free_locks_of_dead(&mut self, process: &str, stays: fn(&Lock) -> bool) {
        let writes = self
            .registry
            .running_statements()
            .filter_map(|it| it.write.as_ref());
        let open: Vec<_> = writes
            .filter(|it| it.has_receipt())
            .map(|it| it.attempt.clone())
            .collect();
        self.take_locks(process, |lock| {
            !lock.has_grant || !(stays(lock) || open.contains(&lock.attempt))
        });
    }

    /// Frees the locks of an ended attempt. A lock stays if the attempt could still change files under that lock.
    /// `is_decided`: the attempt's commit was found, or can no longer land.
    pub(crate) fn free_locks_of(&mut self, write: &GuardedWrite, is_decided: bool) {
        let owner = self.registry.lock_owner(&write.process);
        let is_dead = owner.is_some_and(|it| it.termination.is_some());
        self.take_locks(&write.process, |lock| {
            // Without a grant, an attempt can still be deleting the leftovers of a dead writer.
            let is_unused = !write.has_grant && (!lock.has_grant || lock.name.is_empty());
            lock.attempt == write.attempt
                && (is_unused || (is_dead && (is_decided || !outlasts_termination(lock))))
        });
    }

    /// Frees locks that their owner has not released, and marks the tables of their commits. Returns whether there
    /// were any.
    fn take_locks(&mut self, process: &str, is_freed: impl Fn(&Lock) -> bool) -> bool {
        let Some(owner) = self.registry.records.lock_owners.get_mut(process) else {
            return false;
        };
        let freed: Vec<Lock> = owner.locks.extract_if(.., |it| is_freed(it)).collect();
        let (server, has_changed) = (owner.server.clone(), !freed.is_empty());
        for lock in &freed {
            self.mark_incomplete(&server, lock);
        }
        raise_versions(self.directory_versions(), freed);
        has_changed
    }

    pub(crate) fn free_locks(&mut self, command: &FreeLocks) -> Outcome {
        let owner = self.registry.lock_owner(&command.process);
        let is_dead = owner.is_some_and(|owner| {
            owner.termination.is_some() && Some(owner.sequence) == command.silent_since
        });
        if is_dead && command.have_requests_ended {
            self.free_locks_of_dead(&command.process, |_| false);
            return Ok(done(true));
        }
        let has_changed = match command.silent_since {
            None => {
                let had_locks = self.take_locks(&command.process, |_| true);
                self.registry.records.lock_owners.remove(&command.process);
                had_locks
            }
            Some(sequence) => {
                owner.is_some_and(|it| it.sequence == sequence)
                    && self.take_locks(&command.process, |it| !it.has_grant)
            }
        };
        // The first command about locks creates this record, even if it changes nothing else.
        self.directory_versions();
        Ok(done(has_changed))
    }
}

fn outlasts_termination(lock: &Lock) -> bool {
    lock.late_request_ms > 0
}

fn raise_versions(versions: &mut DirectoryVersions, ended: Vec<Lock>) {
    for directory in ended.into_iter().flat_map(|lock| lock.changes) {
        versions.latest += 1;
        versions.directories.insert(directory, versions.latest);
    }
    if versions.directories.len() > MAX_DIRECTORIES {
        let mut all: Vec<u64> = versions.directories.values().copied().collect();
        let forgotten = all.len() - MAX_DIRECTORIES / 2;
        versions.floor = *all.select_nth_unstable(forgotten).1;
        versions.directories.retain(|_, it| *it > versions.floor);
    }
}
