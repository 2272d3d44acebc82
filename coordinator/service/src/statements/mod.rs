//! Use cases: read, await and cancel statements.

pub(crate) mod agents;
pub(crate) mod dbt;
pub(crate) mod express_slots;
pub(crate) mod history;
pub(crate) mod log;
pub(crate) mod operations;
pub(crate) mod profile;
pub(crate) mod read_limits;
pub(crate) mod result_cache;
pub(crate) mod submit;
pub(crate) mod tags;
pub(crate) mod usage;
pub(crate) mod usage_recorder;
pub(crate) mod waiting;

use std::sync::Arc;

use libra_proto::admin::{CancelStatementsResponse, CancelledStatement, StatementState};
use libra_proto::registry::{
    Cancel, CancelStatements, Cursor, MoveCursor, StatementRecord, command,
};
use libra_proto::types::{JobId, MAX_CANCEL_REASON_BYTES, SessionId};
use libra_raft::registry::Registry;
use tokio::time::{Instant, timeout_at};

use crate::sessions::names::is_in_session;
use crate::snapshots::MAX_ACTIVE;
use crate::{
    Caller, ErrorCode, ServiceError, StatementFilter, StatementService, StatementSnapshot, Waiter,
};

/// Maximum number of statements that one command cancels.
const MAX_BATCH: usize = 500;

/// A reason becomes part of error messages, whose last line says whether the statement has written.
fn checked_reason(reason: &str) -> Result<String, ServiceError> {
    let reason = reason.trim();
    if reason.len() > MAX_CANCEL_REASON_BYTES || reason.contains(char::is_control) {
        let allowed = format!("one line of at most {MAX_CANCEL_REASON_BYTES} bytes");
        return Err(ServiceError::invalid("reason", reason, allowed));
    }
    Ok(reason.to_owned())
}

impl StatementService {
    /// Reads a statement. If `session` is set, the statement must belong to this session.
    ///
    /// # Errors
    /// When there is no such statement, or no leader.
    pub async fn statement(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
    ) -> Result<StatementSnapshot, ServiceError> {
        self.core.catch_up(caller).await?;
        match self.look_up(caller, job, session) {
            Err(error) if error.code == ErrorCode::StatementNotFound && !error.is_hidden => {
                self.past_statement(caller, job, session).await
            }
            found => found,
        }
    }

    /// Waits until a statement has ended or `until` has passed, and returns it.
    ///
    /// # Errors
    /// When there is no such statement, there is no leader at the beginning or the end of the wait, or too many
    /// requests wait.
    pub async fn await_statement(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
        until: Instant,
    ) -> Result<StatementSnapshot, ServiceError> {
        let found = self.statement(caller, job, session).await?;
        if until <= Instant::now() || found.has_ended() {
            return Ok(found);
        }
        let found = self.until_ended(job, session, until).await?;
        if found.has_ended() {
            // The state is final, so there is no need to ask the leader.
            return caller.shown(found);
        }
        self.statement(&self.core.with_new_deadline(caller), job, session)
            .await
    }

    /// Waits until the statement has ended or `until` has passed, and returns it. Reads only this node's copy of the
    /// registry. The snapshot does not say why a queued statement waits.
    pub async fn until_ended(
        &self,
        job: JobId,
        session: Option<&SessionId>,
        until: Instant,
    ) -> Result<StatementSnapshot, ServiceError> {
        self.until_matches(job, session, until, StatementSnapshot::has_ended)
            .await
    }

    /// Like [`Self::until_ended`], but also returns when the statement's rows wait for a client that reads them.
    pub async fn until_readable(
        &self,
        job: JobId,
        until: Instant,
    ) -> Result<StatementSnapshot, ServiceError> {
        self.until_matches(job, None, until, StatementSnapshot::is_readable)
            .await
    }

    async fn until_matches(
        &self,
        job: JobId,
        session: Option<&SessionId>,
        until: Instant,
        matches: fn(&StatementSnapshot) -> bool,
    ) -> Result<StatementSnapshot, ServiceError> {
        let mut waiter = self.core.waiters.waiter(job, None);
        loop {
            let found = self.local_statement(job, session)?;
            if matches(&found) {
                return Ok(found);
            }
            tokio::select! {
                changed = timeout_at(until, waiter.changed()) => match changed {
                    Err(_) => return Ok(found),
                    Ok(changed) => changed?,
                },
                // This node is shutting down. The client repeats the request on another node.
                () = self.core.drained() => return Ok(found),
            }
        }
    }

    /// Subscribes to changes of a statement, including a session reset that ends the statement. Other changes of the
    /// session are ignored, because in SHARED mode every statement changes the session.
    pub fn waiter(&self, job: JobId) -> Waiter {
        self.core.waiters.waiter(job, None)
    }

    /// The statements of a session that have not ended, in order of acceptance, at most 100.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn active_statements(
        &self,
        caller: &Caller,
        session: &SessionId,
    ) -> Result<Vec<StatementSnapshot>, ServiceError> {
        self.core.catch_up(caller).await?;
        Ok(self.core.view(|registry| {
            let active = registry
                .active_of(session)
                .filter(|it| caller.sees(&it.user));
            let active: Vec<_> = active.take(MAX_ACTIVE).collect();
            self.statement_snapshots(registry, &active)
        }))
    }

    /// Cancels a statement, and returns it. A running statement ends only when Spark has stopped it. Does nothing if
    /// the statement has ended.
    ///
    /// # Errors
    /// When there is no such statement, or no leader.
    pub async fn cancel(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
    ) -> Result<StatementSnapshot, ServiceError> {
        self.cancel_with_reason(caller, job, session, "").await
    }

    /// Like [`Self::cancel`]. The statement's user is told the reason, unless it is empty.
    ///
    /// # Errors
    /// Also when the reason is too long, or not a single line.
    pub async fn cancel_with_reason(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
        reason: &str,
    ) -> Result<StatementSnapshot, ServiceError> {
        let reason = checked_reason(reason)?;
        let found = self.statement(caller, job, session).await?;
        caller.may_run()?;
        if found.has_ended() {
            return Ok(found);
        }
        let cancel = command::Kind::Cancel(Cancel { job: job.0, reason });
        self.core.propose(caller, cancel).await?;
        self.look_up(caller, job, session)
    }

    /// Cancels the statements that match the filter and have not ended: the oldest first, at most `limit`. With
    /// `dry_run`, only lists them. Statements that the filter names by id are listed even if they have ended. Returns
    /// the selected statements, and how many more match.
    ///
    /// # Errors
    /// When a statement or the session that the filter names does not exist, or there is no leader.
    pub async fn cancel_statements(
        &self,
        caller: &Caller,
        filter: &StatementFilter,
        limit: usize,
        dry_run: bool,
        reason: &str,
    ) -> Result<CancelStatementsResponse, ServiceError> {
        caller.may_run()?;
        let reason = checked_reason(reason)?;
        self.core.catch_up(caller).await?;
        let filter = &self.with_session_id(caller, filter)?;
        let now_ms = self.core.now_ms();
        let may_cancel =
            |it: &StatementRecord| caller.owns(&it.user) && caller.may_continue(Some(it));
        let (chosen, remaining) = self.core.view(|registry| {
            for job in &filter.jobs {
                let found = registry.statement(*job);
                if !found.is_some_and(|it| may_cancel(it)) {
                    let error = ServiceError::unknown_statement(job, None);
                    return Err(if found.is_some() {
                        error.hidden()
                    } else {
                        error
                    });
                }
            }
            let all = registry.statements_before(None, filter.session.as_ref());
            let is_match = |record: &&Arc<StatementRecord>| {
                let is_named = !filter.jobs.is_empty();
                let is_open = !record.state().has_ended() && record.cancel_requested_at_ms == 0;
                (is_named || is_open) && may_cancel(record) && filter.matches(record, now_ms)
            };
            let mut matching: Vec<_> = all.filter(is_match).cloned().collect();
            matching.reverse();
            let remaining = matching.len().saturating_sub(limit);
            matching.truncate(limit);
            Ok((matching, remaining))
        })?;
        if !dry_run {
            let active = chosen.iter().filter(|record| !record.state().has_ended());
            let active: Vec<u64> = active.map(|record| record.job).collect();
            for batch in active.chunks(MAX_BATCH) {
                let (jobs, reason) = (batch.to_vec(), reason.clone());
                let cancel = command::Kind::CancelStatements(CancelStatements { jobs, reason });
                // Each command gets the whole time, so that a slow node does not stop halfway.
                let caller = self.core.with_new_deadline(caller);
                self.core.propose(&caller, cancel).await?;
            }
            if !active.is_empty() {
                tracing::info!(statements = active.len(), "statements cancelled on request");
            }
        }
        let statements = self
            .core
            .view(|registry| chosen.iter().map(|it| cancelled(registry, it)).collect());
        Ok(CancelStatementsResponse {
            statements,
            remaining: remaining as u64,
        })
    }

    pub(crate) fn look_up(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
    ) -> Result<StatementSnapshot, ServiceError> {
        caller.shown(self.read_one(job, session, Self::statement_snapshot)?)
    }

    /// Returns a statement from this node's copy of the registry, without the reason why it waits. To find this
    /// reason, the whole queue would have to be read.
    ///
    /// # Errors
    /// When there is no such statement.
    pub fn local_statement(
        &self,
        job: JobId,
        session: Option<&SessionId>,
    ) -> Result<StatementSnapshot, ServiceError> {
        self.read_one(job, session, Self::snapshot_of)
    }

    fn read_one(
        &self,
        job: JobId,
        session: Option<&SessionId>,
        snapshot: impl Fn(&Self, &Registry, &Arc<StatementRecord>) -> StatementSnapshot,
    ) -> Result<StatementSnapshot, ServiceError> {
        let ours = |record: &StatementRecord| session.is_none_or(|id| is_in_session(record, id));
        let found = self.core.view(|registry| {
            let record = registry.statement(job).filter(|record| ours(record))?;
            Some(snapshot(self, registry, record))
        });
        found.ok_or_else(|| ServiceError::unknown_statement(job, session))
    }

    /// Sets the cursor of a statement. Returns false if another call has moved it since `statement` was read.
    ///
    /// # Errors
    /// When the caller may not read the result, or there is no leader.
    pub async fn move_cursor(
        &self,
        caller: &Caller,
        statement: &StatementSnapshot,
        next: Cursor,
    ) -> Result<bool, ServiceError> {
        caller.may_read_result(statement)?;
        let command = MoveCursor {
            job: statement.record.job,
            expected: statement.record.cursor,
            next: Some(next),
        };
        self.core
            .change(caller, command::Kind::MoveCursor(command))
            .await
    }
}

/// Compares a statement's record from before a cancellation with its present state.
fn cancelled(registry: &Registry, before: &Arc<StatementRecord>) -> CancelledStatement {
    let job = JobId(before.job);
    let after = registry.statement(job).unwrap_or(before);
    CancelledStatement {
        job_id: job.to_string(),
        session_id: before.session_id.clone(),
        pool: before.pool.clone(),
        user: before.user.clone(),
        before: StatementState::from(before.state()).into(),
        after: StatementState::from(after.state()).into(),
    }
}
