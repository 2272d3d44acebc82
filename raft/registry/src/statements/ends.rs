//! Ends statements, and removes old ones.

use libra_proto::events::{self, StatementAccepted, StatementEnded, StatementStarted, event};
use libra_proto::registry::{
    Finish, OrphanStopped, Rejection, RejectionCode, ResultManifest, Retire, StatementError,
    StatementRecord, StatementState, Written,
};
use libra_proto::types::{BatchId, ErrorClass, FOURTH_LEVEL, JobId};

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;
use crate::state::records::{has_outdated_state, leave_order};

/// Takes the place of the epoch if a statement was not ended by its session's owner. Real epochs start at 1.
const NO_EPOCH: u64 = 0;

/// How a statement has ended.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct End {
    pub(crate) state: StatementState,
    pub(crate) result: Option<ResultManifest>,
    pub(crate) error: Option<StatementError>,
    pub(crate) written: Written,
}

impl End {
    /// The end of a statement that Spark has not got, or has stopped in time. If Spark may have run the statement, the
    /// error must be `LIBRA_OUTCOME_UNKNOWN`.
    pub(crate) fn failed(error: StatementError) -> Self {
        let is_unknown = error.error_class == ErrorClass::OutcomeUnknown.name();
        Self {
            written: if is_unknown {
                Written::Unknown
            } else {
                Written::No
            },
            state: StatementState::Failed,
            result: None,
            error: Some(error),
        }
    }

    pub(crate) fn succeeded(result: Option<ResultManifest>) -> Self {
        Self {
            state: StatementState::Succeeded,
            result,
            error: None,
            written: Written::Yes,
        }
    }

    pub(crate) fn cancelled() -> Self {
        Self {
            state: StatementState::Cancelled,
            result: None,
            error: None,
            written: Written::No,
        }
    }
}

impl Step<'_> {
    pub(crate) fn finish(&mut self, command: &Finish) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        self.session_at(&statement.session_id, command.epoch)?;
        let end = end_of(statement, command)?;
        // A lost server can wake up, and answer. Only a report of success counts, and only before the next attempt.
        let is_current =
            ["", &statement.spark_session_id].contains(&command.spark_session_id.as_str());
        let counts =
            is_current || (statement.waits_again && end.state == StatementState::Succeeded);
        if statement.write.is_some() && !counts {
            return Ok(done(false));
        }
        match statement.state() {
            StatementState::Running => {}
            StatementState::Queued | StatementState::Unspecified => {
                return Err(reject(RejectionCode::IllegalTransition, job.to_string()));
            }
            StatementState::Succeeded | StatementState::Failed | StatementState::Cancelled => {
                return if has_end(statement, &end) {
                    Ok(done(false))
                } else {
                    Err(reject(RejectionCode::AlreadyEnded, job.to_string()))
                };
            }
        }
        let is_reported = self.reports_state(statement, command);
        if let Some(change) = &command.session_state {
            let session = statement.session_id.clone();
            self.change_session_state(&session, change);
        }
        if let Some(report) = command
            .cache
            .as_ref()
            .filter(|_| end.state == StatementState::Succeeded)
        {
            self.record_key(job, report);
        }
        if !command.notes.is_empty() && self.registry.feature_level() >= FOURTH_LEVEL {
            self.registry
                .update_statement(job, |it| it.notes.clone_from(&command.notes));
        }
        if let Some(usage) = &command.usage
            && self.registry.feature_level() >= FOURTH_LEVEL
        {
            self.record_usage_at_end(job, usage);
        }
        self.confirm_at_end(job, command);
        self.record_state_report(job, is_reported);
        self.end_in_epoch(command.epoch, job, end);
        if command.leaves_orphan {
            self.keep_slot(job);
        } else if let Ok(ended) = self.statement(job)
            && ended.written() == Written::Unknown
        {
            self.record_answer_of(&ended.server.clone());
        }
        Ok(done(true))
    }

    /// Ends an active statement without a report from the owner of its session.
    pub(crate) fn end(&mut self, job: JobId, end: End) {
        self.record_state_report(job, false);
        self.end_in_epoch(NO_EPOCH, job, end);
    }

    /// Ends an active statement. This counts as activity in the statement's session.
    fn end_in_epoch(&mut self, epoch: u64, job: JobId, end: End) {
        let now = self.now;
        let Ok(statement) = self.statement(job) else {
            return;
        };
        let end = Self::corrected_by_grant(statement, end);
        // A follower may have ended already, together with an earlier statement in the caller's list.
        if statement.state().has_ended() || !may_become(statement, end.state) {
            return;
        }
        self.fail_dependents(job, &end);
        let Ok(statement) = self.statement(job) else {
            return;
        };
        let (id, has_run_again) = (statement.session_id.clone(), statement.has_run_again);
        let owner = self.session(&id).map_or(0, |session| session.owner_node);
        let written = written_of(statement, &end);
        let error = end.error.map(|it| self.with_open_commit(statement, it));
        let (was_sent, is_in_doubt) = (!statement.waits_again, statement.is_in_doubt());
        if let Some(write) = statement.write.clone() {
            if is_in_doubt && written == Written::Unknown {
                self.detach_lost_commit(job, &write);
            }
            self.free_locks_of(&write, false);
        }
        let is_writer = self.registry.index.writers.contains(&job);
        self.registry.update_statement(job, |statement| {
            statement.set_state(end.state);
            statement.set_written(written);
            statement.result = end.result.map(with_own_buffer);
            statement.error = error;
            statement.completed_at_ms = now;
            statement.ended_on_node = owner;
            statement.waits_again = false;
            statement.waits_for_turn = false;
            leave_order(statement);
            statement.access = None;
            statement.write = None;
            if let Some(cache) = statement.cache.as_mut().filter(|it| it.followed_job != 0) {
                (cache.followed_job, cache.key) = Default::default();
            }
        });
        self.registry
            .amend_session(&id, |session| session.last_activity_ms = now);
        self.statement_changed(job, &id);
        self.session_changed(&id);
        // The tables of a streaming query are known already. If the query's server is lost, no usage report follows.
        self.number_statement(job);
        if is_writer {
            self.end_writer(job, was_sent);
        }
        self.emit_end(epoch, job);
        self.release_after(job);
        self.release_followers(job);
        if has_run_again {
            self.update_turns();
        }
    }

    pub(super) fn emit_end(&mut self, epoch: u64, job: JobId) {
        let Ok(statement) = self.statement(job) else {
            return;
        };
        let error = statement.error.as_ref();
        let began = match statement.started_at_ms {
            0 => statement.completed_at_ms,
            started => started,
        };
        let ended = StatementEnded {
            job_id: job.to_string(),
            session_id: statement.session_id.clone(),
            pool: statement.pool.clone(),
            user: statement.user.clone(),
            state: events::StatementState::from(statement.state()).into(),
            error_class: error.map(|e| e.error_class.clone()).unwrap_or_default(),
            queue_time_ms: began.saturating_sub(statement.submitted_at_ms),
            execution_time_ms: statement.completed_at_ms.saturating_sub(began),
            epoch,
        };
        self.emit(event::Kind::StatementEnded(ended));
    }

    /// Adds a "statement accepted" event if `is_new` is true. Adds a "statement started" event if the statement runs.
    pub(super) fn emit_start(&mut self, job: JobId, is_new: bool) {
        let Ok(statement) = self.statement(job) else {
            return;
        };
        let (job_id, session_id) = (job.to_string(), statement.session_id.clone());
        let accepted = StatementAccepted {
            job_id: job_id.clone(),
            session_id: session_id.clone(),
            pool: statement.pool.clone(),
            user: statement.user.clone(),
        };
        let started = StatementStarted {
            job_id,
            session_id,
            pool: statement.pool.clone(),
            queue_time_ms: statement
                .started_at_ms
                .saturating_sub(statement.submitted_at_ms),
        };
        let runs = statement.state() == StatementState::Running;
        if is_new {
            self.emit(event::Kind::StatementAccepted(accepted));
        }
        if runs {
            self.emit(event::Kind::StatementStarted(started));
        }
    }

    pub(crate) fn orphan_stopped(&mut self, command: &OrphanStopped) -> Outcome {
        let job = JobId(command.job);
        let Some(orphan) = self.registry.records.orphaned_operations.get(&job) else {
            return Ok(done(false));
        };
        let (id, server) = (orphan.session_id.clone(), orphan.server.clone());
        self.session_at(&id, command.epoch)?;
        self.free_kept_slot(job, &id);
        self.record_answer_of(&server);
        Ok(done(true))
    }

    /// Removes the ended statements, batches and sessions that the command names. A statement stays while it is in use,
    /// and a session stays while it has statements. An expired session only loses its state.
    pub(crate) fn retire(&mut self, command: &Retire) -> Outcome {
        let mut changed = false;
        for job in command.jobs.iter().copied().map(JobId) {
            let Ok(statement) = self.statement(job) else {
                continue;
            };
            if statement.state().has_ended() && !self.registry.is_in_use(job) {
                let id = statement.session_id.clone();
                self.registry.remove_statement(job);
                self.statement_changed(job, &id);
                changed = true;
            }
        }
        for batch in command.batches.iter().copied().map(BatchId) {
            changed |= self.retire_batch(batch);
        }
        self.registry.forget_old_keys(self.now);
        for id in &command.sessions {
            if self
                .session(id)
                .is_ok_and(|it| has_outdated_state(it, self.now))
            {
                self.forget_state(id, false);
                changed = true;
            } else if self
                .session(id)
                .is_ok_and(|session| self.registry.can_be_removed(session))
            {
                self.registry.remove_session(id);
                self.session_changed(id);
                changed = true;
            }
        }
        Ok(done(changed))
    }
}

/// Copies a result that is stored in the registry itself into a buffer of its own. Otherwise, the result would keep
/// the much larger buffer of the whole received command in memory.
fn with_own_buffer(result: ResultManifest) -> ResultManifest {
    ResultManifest {
        inline: result.inline.to_vec().into(),
        ..result
    }
}

/// How the statement has ended, according to its owner. If the operation was cancelled in Spark, there are three
/// cases: a user has cancelled the statement, the statement has exceeded a limit, or Spark has interrupted it on its own.
fn end_of(statement: &StatementRecord, command: &Finish) -> Result<End, Rejection> {
    match command.state() {
        StatementState::Succeeded => Ok(End::succeeded(command.result.clone())),
        StatementState::Failed => {
            let error = command.error.clone().ok_or_else(|| malformed("error"))?;
            Ok(End {
                result: command.result.clone(),
                written: match command.written() {
                    Written::Unspecified => Written::Unknown,
                    reported => reported,
                },
                ..End::failed(error)
            })
        }
        StatementState::Cancelled if statement.cancel_requested_at_ms != 0 => Ok(End::cancelled()),
        StatementState::Cancelled if statement.timed_out_at_ms != 0 => {
            Ok(End::failed(timeout_error(statement)))
        }
        StatementState::Cancelled => {
            let error = command.error.clone().unwrap_or_default();
            let message = if error.message.is_empty() {
                "Spark cancelled the operation, although Libra did not request it".to_owned()
            } else {
                error.message
            };
            Ok(End::failed(ErrorClass::Interrupted.error(message)))
        }
        StatementState::Unspecified | StatementState::Queued | StatementState::Running => {
            Err(malformed("state"))
        }
    }
}

/// What an active statement has written if it ends in this way.
fn written_of(statement: &StatementRecord, end: &End) -> Written {
    let forwarded = statement.forwarded.as_ref();
    let is_stream = forwarded.is_some_and(|it| it.starts_stream);
    let has_streamed = forwarded.is_some_and(|it| it.streaming_query.is_some())
        || (is_stream && statement.cancel_requested_at_ms != 0);
    statement.written_if_it_can(match end.written {
        _ if statement.state() == StatementState::Queued => Written::No,
        // A streaming query commits again and again until it is stopped.
        Written::No if has_streamed => Written::Unknown,
        written => written,
    })
}

/// Whether the statement has already ended in this way. The nodes that have the result are not compared, because they
/// may have changed since.
fn has_end(statement: &StatementRecord, end: &End) -> bool {
    let same_result = match (&statement.result, &end.result) {
        (Some(kept), Some(reported)) => {
            *kept
                == ResultManifest {
                    replicas: kept.replicas.clone(),
                    ..reported.clone()
                }
        }
        (None, None) => true,
        (Some(_), None) | (None, Some(_)) => false,
    };
    statement.state() == end.state && same_result && statement.error == end.error
}

/// The error of a statement that timed out, or that exceeded a limit of its pool.
pub(crate) fn timeout_error(statement: &StatementRecord) -> StatementError {
    let timeout_ms = statement.timeout_ms;
    statement.limit_error().unwrap_or_else(|| {
        ErrorClass::Timeout.error(format!(
            "did not finish within {timeout_ms} ms after it was accepted"
        ))
    })
}

/// Whether the statement's state may change to `next`. Callers have already checked the transition, so `false` means a
/// bug.
pub(crate) fn may_become(statement: &StatementRecord, next: StatementState) -> bool {
    let legal = statement.state().may_become(next);
    debug_assert!(
        legal,
        "{}: {:?} -> {next:?}",
        JobId(statement.job),
        statement.state()
    );
    legal
}
