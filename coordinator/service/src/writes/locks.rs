//! Use cases: Spark takes the locks of tables. Operators list and free them, and accept incomplete tables.

use std::collections::BTreeSet;

use libra_proto::admin::{LockState, TableLock, WaitReason, WaitingFor};
use libra_proto::registry::{
    AcceptIncompleteTable, FreeLocks, IncompleteTable, Lock, LockOwner, NoteWriter,
    RecordTermination, StatementRecord, SyncLocks, command,
};
use libra_proto::types::{JobId, LOCK_TIMEOUT, LockAnswer, LockReport};
use libra_raft::registry::Registry;
use serde_json::json;
use tokio::time::Instant;

use super::connections::check_connections;
use crate::{BackgroundService, Caller, ServerService, ServiceError};

/// The registry keeps the names of changed directories for a long time.
const MAX_DIRECTORY_BYTES: usize = 512;
/// Minimum time between two commits that only renew the locks of checkpoints, in ms.
const MIN_RENEWAL_MS: u64 = 2_000;

impl ServerService {
    /// Commits the locks of a report. The answer has all changes that were committed before the report was made.
    /// `owner` says which process has sent it.
    pub(crate) async fn sync_locks(
        &self,
        caller: &Caller,
        owner: LockOwner,
        report: &LockReport,
    ) -> Result<LockAnswer, ServiceError> {
        self.core.read_index(caller).await?;
        let now_ms = self.core.now_ms();
        // Readers only ask for versions, and waiters repeat their reports. Neither needs a commit.
        let has_news = self
            .core
            .view(|registry| match registry.lock_owner(&owner.process) {
                Some(known) if known.sequence >= report.sequence => false,
                _ if !report.writes.is_empty() => true,
                Some(known) if only_repeats_checkpoints(known, report, now_ms) => false,
                known => !report.locks.is_empty() || known.is_some_and(|it| !it.locks.is_empty()),
            });
        let process = owner.process.clone();
        if has_news {
            check_connections(&self.core, caller, &owner, &report.writes).await?;
            let owner = Some(LockOwner {
                sequence: report.sequence,
                locks: report.locks.iter().map(with_short_directories).collect(),
                ..owner
            });
            self.core
                .propose(
                    &self.core.with_new_deadline(caller),
                    command::Kind::SyncLocks(SyncLocks {
                        owner,
                        writes: report.writes.clone(),
                    }),
                )
                .await?;
        }
        let (now_ms, refusing) = (self.core.now_ms(), self.core.options().servers.refusing());
        // One view has both the marks and the open commits, so that no commit is missed while it becomes a mark.
        let answer = self.core.view(|registry| {
            let mut answer = registry.lock_answer(&process, report)?;
            // A closed port neither confirms termination nor frees a lock, but it is reason enough to keep queries from
            // reading a half-written table.
            let others = registry.lock_owners().filter(|it| it.process != process);
            let lost = others.filter(|it| it.is_silent(now_ms) || refusing.contains(&it.server));
            answer
                .abandoned
                .extend(lost.flat_map(|it| registry.open_commits(it)));
            Some(answer)
        });
        answer.ok_or_else(|| ServiceError::internal("the registry has no locks yet"))
    }

    /// Says which locks of a server stay although it is removed. `None` if none has a commit grant.
    pub(crate) fn warning_about_locks(&self, server: &str) -> Option<String> {
        let names: BTreeSet<String> = self.core.view(|registry| {
            let held = registry
                .locks()
                .filter(|(owner, lock)| owner.server == server && lock.has_grant);
            held.map(|(_, lock)| lock.name.clone())
                .filter(|it| !it.is_empty())
                .collect()
        });
        (!names.is_empty()).then(|| {
            format!(
                "{server} still locks {} for a commit or a streaming query. If its process has ended, release the \
                 locks: libra admin locks release {server}",
                Vec::from_iter(names).join(", ")
            )
        })
    }

    /// All marks of incomplete tables and all locks with a name in this node's copy of the registry, the oldest first.
    fn locks_here(&self) -> Vec<TableLock> {
        // Without a leader no owner can renew its locks, so silence says nothing about it.
        let now_ms = self.core.leader().map(|_| self.core.now_ms());
        self.core.view(|registry| {
            let mut locks: Vec<_> = registry.locks().collect();
            locks.retain(|(_, lock)| !lock.name.is_empty());
            locks.sort_by_key(|(_, lock)| lock.ticket);
            let shown = |(owner, lock)| shown(registry, owner, lock, now_ms);
            let marks = registry.incomplete_tables().map(shown_mark);
            let mut all: Vec<_> = marks.chain(locks.into_iter().map(shown)).collect();
            all.sort_by_key(|it| it.requested_at_ms);
            all
        })
    }

    /// Returns all locks of tables, the oldest first.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer, or there is no leader.
    pub async fn locks(&self, caller: &Caller) -> Result<Vec<TableLock>, ServiceError> {
        caller.may_observe()?;
        self.core.catch_up(caller).await?;
        Ok(self.locks_here())
    }

    /// Records the caller's confirmation that a server or a batch has died. Returns whether it had locks, grants or
    /// lost writers.
    ///
    /// # Errors
    /// When the process still renews its locks, the caller is no admin, or there is no leader.
    pub async fn release_locks(&self, caller: &Caller, server: &str) -> Result<bool, ServiceError> {
        caller.may_administer()?;
        self.core.read_index(caller).await?;
        let now_ms = self.core.now_ms();
        let (silent, alive): (Vec<_>, Vec<_>) = self.core.view(|registry| {
            let is_awaited = |owner: &LockOwner| {
                let mut lost = registry.lost_writes().filter_map(|it| it.lost_write());
                !owner.locks.is_empty() || lost.any(|it| it.process == owner.process)
            };
            let owners = registry
                .lock_owners()
                .filter(|it| it.server == server && it.termination.is_none() && is_awaited(it));
            owners.cloned().partition(|it| it.is_silent(now_ms))
        });
        if silent.is_empty() && !alive.is_empty() {
            let allowed = format!(
                "a server that has not renewed its locks for {LOCK_TIMEOUT:?}. This server renewed its locks recently \
                 and may still write"
            );
            return Err(ServiceError::invalid("owner", server, allowed));
        }
        for owner in &silent {
            self.core
                .propose(
                    caller,
                    termination_command(owner, "an operator has confirmed it"),
                )
                .await?;
            let names = owner
                .locks
                .iter()
                .map(|it| &it.name)
                .filter(|it| !it.is_empty());
            let fields = [
                ("owner", json!(server)),
                ("locks", json!(Vec::from_iter(names))),
            ];
            self.core.audit_action(caller, "locks-released", fields);
        }
        let has_writer = self.core.view(|it| it.has_detached_writer(server));
        if has_writer {
            let end = NoteWriter {
                owner: server.to_owned(),
                for_ms: 0,
            };
            self.core
                .propose(caller, command::Kind::NoteWriter(end))
                .await?;
            self.core
                .audit_action(caller, "writer-released", [("owner", json!(server))]);
        }
        Ok(has_writer || !silent.is_empty())
    }

    /// Makes an incomplete table readable as it is. Returns whether the directory had a mark.
    ///
    /// # Errors
    /// When the caller is no admin, or there is no leader.
    pub async fn accept_incomplete_table(
        &self,
        caller: &Caller,
        directory: &str,
    ) -> Result<bool, ServiceError> {
        caller.may_administer()?;
        self.core.read_index(caller).await?;
        let table = format!("{}/", directory.strip_suffix('/').unwrap_or(directory));
        // Without a mark, the cluster's feature level may not know the command.
        let is_marked = self
            .core
            .view(|registry| registry.incomplete_tables().any(|it| it.table == table));
        if is_marked {
            let fields = [("directory", json!(table))];
            let accept = command::Kind::AcceptIncompleteTable(AcceptIncompleteTable { table });
            self.core.propose(caller, accept).await?;
            self.core
                .audit_action(caller, "incomplete-table-accepted", fields);
        }
        Ok(is_marked)
    }
}

impl BackgroundService {
    /// All locks of tables, from this node's copy of the registry.
    pub fn locks_here(&self) -> Vec<TableLock> {
        self.servers.locks_here()
    }

    /// Commits the locks that a Spark server has reported, and returns the answer for it.
    ///
    /// # Errors
    /// When there is no leader.
    pub(crate) async fn sync_locks(
        &self,
        owner: LockOwner,
        report: &LockReport,
    ) -> Result<LockAnswer, ServiceError> {
        let caller = self.caller(Instant::now());
        self.servers.sync_locks(&caller, owner, report).await
    }

    /// Records the confirmed termination of a process. That frees its locks.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn record_termination(
        &self,
        owner: &LockOwner,
        evidence: &str,
    ) -> Result<(), ServiceError> {
        let caller = self.caller(Instant::now());
        self.propose(&caller, termination_command(owner, evidence))
            .await?;
        tracing::info!(owner = owner.server, evidence, "a Spark process is dead");
        self.warn_of_lost_locks(owner, true);
        Ok(())
    }

    /// Frees the locks of a process that has ended. With `silent_since`, locks with a commit grant stay unless `owner`
    /// is dead.
    ///
    /// # Errors
    /// When there is no leader.
    pub(crate) async fn free_locks(
        &self,
        owner: &LockOwner,
        silent_since: Option<u64>,
    ) -> Result<(), ServiceError> {
        let caller = self.caller(Instant::now());
        self.propose(&caller, free_command(owner, silent_since))
            .await?;
        self.warn_of_lost_locks(owner, silent_since.is_none());
        Ok(())
    }

    fn warn_of_lost_locks(&self, owner: &LockOwner, has_ended: bool) {
        if !owner.locks.is_empty() {
            let commits = owner.locks.iter().filter_map(|it| it.commit.as_ref());
            let names = commits.filter(|_| has_ended).map(|it| it.table.as_str());
            let incomplete_tables = Vec::from_iter(names).join(", ");
            tracing::warn!(
                owner = owner.server,
                has_ended,
                incomplete_tables,
                "Spark has lost locks of tables"
            );
        }
    }
}

/// Whether the report only repeats checkpoint locks that were just renewed. Such locks last for months, so renewing
/// them with each report would cost a commit for each query on their server.
fn only_repeats_checkpoints(known: &LockOwner, report: &LockReport, now_ms: u64) -> bool {
    let tickets = known.locks.iter().map(|it| it.ticket);
    now_ms.saturating_sub(known.heard_at_ms) < MIN_RENEWAL_MS
        && known
            .locks
            .iter()
            .all(|it| it.is_of_checkpoint() && it.has_grant)
        && tickets.eq(report.locks.iter().map(|it| it.ticket))
}

/// Replaces each changed directory whose path is too long with an ancestor, whose new version also covers the
/// directory.
fn with_short_directories(lock: &Lock) -> Lock {
    let mut lock = lock.clone();
    for directory in &mut lock.changes {
        let slash = directory
            .bytes()
            .take(MAX_DIRECTORY_BYTES)
            .rposition(|it| it == b'/');
        directory.truncate(slash.map_or(0, |it| it + 1));
    }
    lock
}

fn free_command(owner: &LockOwner, silent_since: Option<u64>) -> command::Kind {
    let process = owner.process.clone();
    command::Kind::FreeLocks(FreeLocks {
        process,
        silent_since,
        have_requests_ended: owner.termination.is_some(),
    })
}

fn termination_command(owner: &LockOwner, evidence: &str) -> command::Kind {
    command::Kind::RecordTermination(RecordTermination {
        process: owner.process.clone(),
        evidence: evidence.to_owned(),
    })
}

fn shown(registry: &Registry, owner: &LockOwner, lock: &Lock, now_ms: Option<u64>) -> TableLock {
    let state = match registry.locks_before(lock).next() {
        Some(_) => LockState::Waiting,
        None if lock.has_grant && lock.is_of_checkpoint() => LockState::Streaming,
        None if lock.has_grant => LockState::Granted,
        None => LockState::Held,
    };
    let job = (lock.job != 0).then_some(JobId(lock.job));
    TableLock {
        name: lock.name.clone(),
        exclusive: lock.is_exclusive,
        state: state.into(),
        owner: owner.server.clone(),
        job_id: job.as_ref().map(JobId::to_string).unwrap_or_default(),
        owner_is_silent: owner.termination.is_none()
            && now_ms.is_some_and(|now_ms| owner.is_silent(now_ms)),
        requested_at_ms: lock.requested_at_ms,
        owner_location: owner.location.clone(),
        incomplete_directories: Vec::new(),
    }
}

fn shown_mark(mark: &IncompleteTable) -> TableLock {
    let job = (mark.job != 0).then_some(JobId(mark.job));
    TableLock {
        name: mark.table.clone(),
        state: LockState::Incomplete.into(),
        owner: mark.owner.clone(),
        job_id: job.as_ref().map(JobId::to_string).unwrap_or_default(),
        requested_at_ms: mark.marked_at_ms,
        incomplete_directories: mark.directories.clone(),
        ..TableLock::default()
    }
}

/// What a statement waits for whose server was lost during its commit. `None` for all other statements.
pub(crate) fn waiting_for_recovery(
    registry: &Registry,
    statement: &StatementRecord,
) -> Option<WaitingFor> {
    let write = statement.lost_write().filter(|it| it.has_grant)?;
    let LockOwner {
        server,
        termination,
        ..
    } = registry.lock_owner(&write.process)?;
    let message = match termination {
        Some(termination) => format!(
            "{server} is dead ({}). Libra is checking in the table's log whether the write was committed",
            termination.evidence
        ),
        None => format!(
            "{server} may still commit this write. If its process has ended, an operator can release its locks: libra \
             admin locks release {server}"
        ),
    };
    Some(WaitingFor {
        reason: WaitReason::Recovery.into(),
        message,
        ..WaitingFor::default()
    })
}

/// Says which server or batch has the lock that an operation waits for. Empty if it waits for none in the registry.
pub(crate) fn describe_wait(registry: &Registry, operation: &str) -> String {
    let own = registry.locks().filter(|(_, it)| it.operation == operation);
    let before = own.flat_map(|(_, lock)| registry.locks_before(lock));
    match before.min_by_key(|(_, lock)| lock.ticket) {
        None => String::new(),
        Some((owner, _)) if owner.termination.is_some() => {
            format!(
                "{} died during a commit. Its lock is released when the outcome is known",
                owner.server
            )
        }
        // The registry's clock is current enough here, because the waiter's own renewals advance it.
        Some((owner, _)) if owner.is_silent(registry.clock_ms()) => format!(
            "{} has the lock and does not answer. Ask an operator to run: libra admin doctor",
            owner.server
        ),
        Some((owner, _)) => format!("{} has the lock", owner.server),
    }
}
