//! Ends sessions: closed on request, closed by their owner, or failed.

use libra_proto::events::{SessionEnded, event};
use libra_proto::registry::{
    CloseSession, FailSession, Mode, OrphanedOperationRecord, RejectionCode, SessionClosed,
    SessionState, StatementError, StatementState,
};
use libra_proto::types::{ErrorClass, JobId};

use crate::apply::{Outcome, Step, done, refuse_ended};
use crate::error::reject;
use crate::state::lost_state;
use crate::state::records::has_ended;
use crate::state::session_kinds::counts_as_client;
use crate::statements::ends::End;

impl Step<'_> {
    pub(crate) fn close_session(&mut self, command: &CloseSession) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session(id)?;
        if session.mode() == Mode::Shared
            && self.registry.shares_default(session.group())
            && !counts_as_client(session)
        {
            return Err(reject(RejectionCode::ModeShared, id));
        }
        let has_remains = session.is_displaced()
            || session.state_kept_until_ms != 0
            || command.by_its_user
                && !session.state().is_live()
                && self.registry.may_be_relied_on(session);
        if has_remains && command.if_idle_since_ms == 0 {
            self.forget_state(id, command.by_its_user);
            return Ok(done(true));
        }
        if !session.state().is_live() {
            return Ok(done(false));
        }
        let idle_since = command.if_idle_since_ms;
        if idle_since != 0 && (session.last_activity_ms != idle_since || self.registry.is_busy(id))
        {
            return Err(reject(RejectionCode::NotIdle, id));
        }
        if command.by_its_user {
            self.registry.update_session(id, lost_state::discard_state);
        }
        // The reaper closes a superseded session like an idle one. The session's users must get the real reason.
        let reason = if self.registry.is_superseded(id)
            || self.registry.lacks_own_server(self.session(id)?)
        {
            "the sharing level was changed"
        } else {
            if idle_since != 0 {
                self.keep_state(id);
            }
            &command.reason
        };
        self.begin_closing(id, reason);
        Ok(done(true))
    }

    /// Cancels all statements of the session and closes the session. A session that has no Spark session is closed at
    /// once. Any other session is closed when its owner has released the Spark session.
    pub(crate) fn begin_closing(&mut self, id: &str, reason: &str) {
        let is_opened = self
            .session(id)
            .is_ok_and(|session| session.incarnation.is_some());
        let requester = self.requester();
        self.set_session_state(id, SessionState::Closing, |session| {
            reason.clone_into(&mut session.close_reason);
            session.closed_by = requester;
        });
        let reason = if reason.is_empty() || reason.starts_with("closed") {
            "its session was closed".to_owned()
        } else {
            format!("its session was closed ({reason})")
        };
        for job in self.active_jobs(id) {
            self.cancel_one(job, &reason);
            // The look-up of a commit needs the session.
            if self.statement(job).is_ok_and(|it| it.is_in_doubt()) {
                self.end(job, End::cancelled());
            }
        }
        if !is_opened {
            self.end_left_behind(id, "its session was closed", |_| true);
            self.close_now(id);
        }
    }

    pub(crate) fn session_closed(&mut self, command: &SessionClosed) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session_at(id, command.epoch)?;
        match session.state() {
            SessionState::Closed => return Ok(done(false)),
            SessionState::Failed => return Err(refuse_ended(session)),
            SessionState::Unspecified | SessionState::Starting | SessionState::Open => {
                return Err(reject(RejectionCode::IllegalTransition, id));
            }
            SessionState::Closing => {}
        }
        if self.registry.is_busy(id) {
            return Err(reject(RejectionCode::IllegalTransition, id));
        }
        // The owner only reports that the session has ended. The events must name the user who closed the session.
        self.asked_by = session.closed_by.as_deref().cloned();
        self.close_now(id);
        Ok(done(true))
    }

    /// Closes a session that has no running statements.
    pub(crate) fn close_now(&mut self, id: &str) {
        let now = self.now;
        self.set_session_state(id, SessionState::Closed, |session| {
            session.closed_at_ms = now;
        });
        let session = self.session(id);
        let (user, reason) = session
            .map(|session| (session.user.clone(), session.close_reason.clone()))
            .unwrap_or_default();
        self.emit(event::Kind::SessionEnded(SessionEnded {
            session_id: id.to_owned(),
            reason,
            failed: false,
            user,
        }));
    }

    pub(crate) fn fail_session(&mut self, command: &FailSession) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session_at(id, command.epoch)?;
        if has_ended(session) {
            let same = session.state() == SessionState::Failed && session.error == command.error;
            return if same {
                Ok(done(false))
            } else {
                Err(refuse_ended(session))
            };
        }
        for job in self.active_jobs(id) {
            let never_sent = command.never_sent.contains(&job.0);
            self.fail_with_session(job, command.error.as_ref(), never_sent);
        }
        let now = self.now;
        self.set_session_state(id, SessionState::Failed, |session| {
            session.error.clone_from(&command.error);
            session.closed_at_ms = now;
        });
        let error = command.error.as_ref();
        let reason = error.map(|error| format!("{}: {}", error.error_class, error.message));
        let user = self.session(id).map(|session| session.user.clone());
        self.emit(event::Kind::SessionEnded(SessionEnded {
            session_id: id.to_owned(),
            reason: reason.unwrap_or_default(),
            failed: true,
            user: user.unwrap_or_default(),
        }));
        Ok(done(true))
    }

    fn fail_with_session(&mut self, job: JobId, error: Option<&StatementError>, never_sent: bool) {
        let Ok(statement) = self.statement(job) else {
            return;
        };
        if statement.state() == StatementState::Running && !never_sent {
            let message = "its session failed while the statement ran";
            self.end(job, End::failed(ErrorClass::OutcomeUnknown.error(message)));
            self.keep_slot(job);
            return;
        }
        let own = error.filter(|error| !error.error_class.is_empty()).cloned();
        let error = own.unwrap_or_else(|| {
            ErrorClass::SessionClosed.error("its session failed before the statement started")
        });
        self.end(job, End::failed(error));
    }

    /// Keeps the slot of an ended statement whose operation may still run in Spark. Does nothing if the session's
    /// Spark session was never opened, because then Spark has not received the operation.
    pub(crate) fn keep_slot(&mut self, job: JobId) {
        let Ok(statement) = self.statement(job) else {
            return;
        };
        let session = self.session(&statement.session_id).ok();
        let Some(incarnation) = session.and_then(|it| statement.incarnation_in(it)) else {
            return;
        };
        let orphan = OrphanedOperationRecord {
            job: job.0,
            session_id: statement.session_id.clone(),
            server: statement.server.clone(),
            pool: statement.pool.clone(),
            operation_id: statement.operation_id.clone(),
            incarnation: Some(incarnation.clone()),
            is_express: statement.is_express(),
        };
        let id = orphan.session_id.clone();
        self.registry.insert_orphan(orphan);
        self.session_changed(&id);
    }

    /// Removes all orphaned operations of a Spark server that is gone. The server's tasks have ended with the server.
    pub(crate) fn drop_orphans_at(&mut self, server: &str) {
        let kept = self.registry.kept_slots(server);
        let kept = kept.map(|orphan| (JobId(orphan.job), orphan.session_id.clone()));
        let kept: Vec<(JobId, String)> = kept.collect();
        for (job, id) in kept {
            self.free_kept_slot(job, &id);
        }
    }

    /// Removes an orphaned operation of the session, which frees its slot.
    pub(crate) fn free_kept_slot(&mut self, job: JobId, id: &str) {
        self.registry.remove_orphan(job);
        self.statement_changed(job, id);
        self.session_changed(id);
    }
}
