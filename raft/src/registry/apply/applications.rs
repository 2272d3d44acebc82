//! Spark applications. An application is created for a session or in advance, updated by its launcher and its driver,
//! and ended with its session.

use libra_proto::events::{SessionWasReset, event};
use libra_proto::registry::{
    ApplicationRecord, ApplicationState, EndApplication, FailSession, NewApplication,
    NextApplication, PutApplication, Rejection, RejectionCode, RemoveApplication, ResetSession,
    SessionState,
};
use libra_proto::types::{Change, ErrorClass};

use super::sessions::replace_spark_session;
use super::{Outcome, Step, done, malformed};
use crate::registry::error::reject;

impl Step<'_> {
    /// Assigns an application to a session: an application on standby that has the wanted settings, or a new one that
    /// still has to be launched.
    pub(super) fn assign_application(&mut self, session_id: &str, wanted: &NewApplication) {
        let standby = self.registry.standby(&wanted.conf);
        let id = standby.map_or_else(|| wanted.id.clone(), |standby| standby.id.clone());
        let now = self.now;
        let applications = &mut self.registry.records.applications;
        let application = applications
            .entry(id.clone())
            .or_insert_with(|| ApplicationRecord {
                id: id.clone(),
                state: ApplicationState::Starting.into(),
                since_ms: now,
                conf: wanted.conf.clone(),
                ..ApplicationRecord::default()
            });
        application.revision = application.revision.saturating_add(1);
        session_id.clone_into(&mut application.session_id);
        self.registry
            .amend_session(session_id, |session| session.application_id = id);
        self.changes.push(Change::Applications);
    }

    /// Ends the application of the session, if the session has its own.
    pub(super) fn release_application(&mut self, session_id: &str, reason: &str) {
        let Ok(session) = self.session(session_id) else {
            return;
        };
        let id = session.application_id.clone();
        if id.is_empty() {
            return;
        }
        // The application's driver ends too. So none of its operations can still run, and none needs a cleanup.
        let endpoint = session.endpoint.clone();
        self.fail_guests(session_id, reason);
        self.drop_cleanups_at(&endpoint);
        self.registry
            .amend_session(session_id, |session| session.application_id.clear());
        self.mark_ending(&id, reason, false);
    }

    fn mark_ending(&mut self, id: &str, reason: &str, lost: bool) {
        let applications = &mut self.registry.records.applications;
        let Some(application) = applications.get_mut(id) else {
            return;
        };
        if application.launch.is_none() {
            applications.remove(id);
        } else {
            application.revision = application.revision.saturating_add(1);
            application.set_state(ApplicationState::Ending);
            application.since_ms = self.now;
            application.session_id.clear();
            application.lost = lost;
            reason.clone_into(&mut application.end_reason);
        }
        self.changes.push(Change::Applications);
    }

    pub(super) fn put_application(&mut self, command: &PutApplication) -> Outcome {
        let next = command.application.as_ref();
        let next = next.ok_or_else(|| malformed("application"))?;
        let is_alive = matches!(
            next.state(),
            ApplicationState::Starting | ApplicationState::Ready
        );
        if next.id.is_empty() || !is_alive {
            return Err(malformed("application"));
        }
        let known = self.registry.records.applications.get(&next.id);
        let is_next = match known {
            Some(known) => {
                known.revision.checked_add(1) == Some(next.revision)
                    && known.session_id == next.session_id
                    && known.state() != ApplicationState::Ending
            }
            None => next.revision == 1 && next.session_id.is_empty(),
        };
        if !is_next {
            return Err(stale(&next.id));
        }
        let has_state = known.is_some_and(|known| known.state == next.state);
        let since_ms = known.map_or(0, |known| known.since_ms);
        let next = ApplicationRecord {
            since_ms: if has_state { since_ms } else { self.now },
            ..next.clone()
        };
        if !next.session_id.is_empty() {
            self.session_changed(&next.session_id);
            // Sessions of Spark Connect clients can run in the same application. They wait for its server, too.
            for (guest, _) in self.guests(&next.session_id) {
                self.session_changed(&guest);
            }
        }
        let applications = &mut self.registry.records.applications;
        applications.insert(next.id.clone(), next);
        self.changes.push(Change::Applications);
        Ok(done(true))
    }

    pub(super) fn end_application(&mut self, command: &EndApplication) -> Outcome {
        let id = command.id.as_str();
        let Some(known) = self.registry.records.applications.get(id) else {
            return Ok(done(false));
        };
        if known.state() == ApplicationState::Ending {
            return Ok(done(false));
        }
        if command.revision != 0 && command.revision != known.revision {
            return Err(stale(id));
        }
        let session_id = known.session_id.clone();
        if session_id.is_empty() {
            self.mark_ending(id, &command.reason, command.lost);
        } else if let Some(next) = &command.next {
            self.replace_application(command, &session_id, next)?;
        } else {
            let error = command.error.clone();
            let error = error.unwrap_or_else(|| ErrorClass::SessionClosed.error(&command.reason));
            let epoch = self.session(&session_id)?.epoch;
            self.fail_session(&FailSession {
                session_id,
                epoch,
                error: Some(error),
                ..FailSession::default()
            })?;
        }
        Ok(done(true))
    }

    /// Continues the session in another application. For the session, this is like the loss of its Spark session. The
    /// session also starts its next epoch, because its owner must connect to another server.
    fn replace_application(
        &mut self,
        command: &EndApplication,
        session_id: &str,
        next: &NextApplication,
    ) -> Result<(), Rejection> {
        if next.application_id.is_empty() || next.spark_session_id.is_empty() {
            return Err(malformed("next"));
        }
        let session = self.session(session_id)?;
        let (epoch, state) = (session.epoch.saturating_add(1), session.state());
        let endpoint = session.endpoint.clone();
        let reset = ResetSession {
            session_id: session_id.to_owned(),
            epoch: session.epoch,
            old_spark_session_id: session.spark_session_id.clone(),
            new_spark_session_id: next.spark_session_id.clone(),
            reason: command.reason.clone(),
            ..ResetSession::default()
        };
        let conf = self.registry.application(&command.id);
        let conf = conf.map(|known| known.conf.clone()).unwrap_or_default();
        let keeps_state = self.session(session_id)?.keeps_state;
        if keeps_state && state != SessionState::Closing {
            self.continue_statements(&reset, &endpoint);
            self.continue_guests(session_id, &command.reason);
        } else {
            self.end_with_spark_session(&reset);
            self.fail_guests(session_id, &command.reason);
        }
        self.drop_cleanups_at(&endpoint);
        self.mark_ending(&command.id, &command.reason, command.lost);
        if state == SessionState::Closing {
            self.registry
                .amend_session(session_id, |session| session.application_id.clear());
            self.close_now(session_id);
            return Ok(());
        }
        self.emit(event::Kind::SessionReset(SessionWasReset {
            session_id: session_id.to_owned(),
            reason: reset.reason.clone(),
            old_spark_session_id: reset.old_spark_session_id,
            continues_on: if keeps_state {
                endpoint.clone()
            } else {
                String::new()
            },
        }));
        let now = self.now;
        self.set_session_state(session_id, SessionState::Starting, |session| {
            let next = &reset.new_spark_session_id;
            replace_spark_session(session, next, reset.reason, &endpoint, now);
            session.epoch = epoch;
        });
        let id = next.application_id.clone();
        self.assign_application(session_id, &NewApplication { id, conf });
        Ok(())
    }

    pub(super) fn remove_application(&mut self, command: &RemoveApplication) -> Outcome {
        let id = command.id.as_str();
        let applications = &mut self.registry.records.applications;
        match applications.get(id) {
            None => Ok(done(false)),
            Some(known) if known.state() == ApplicationState::Ending => {
                applications.remove(id);
                self.changes.push(Change::Applications);
                Ok(done(true))
            }
            Some(_) => Err(stale(id)),
        }
    }
}

fn stale(id: &str) -> Rejection {
    reject(RejectionCode::StaleApplication, id)
}
