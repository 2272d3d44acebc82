//! Spark servers that Libra launches. A server's controller and its driver update the server's record. An exclusive
//! server is created for a session or as a spare, and ends with its session.

use libra_proto::events::{SessionWasReset, event};
use libra_proto::registry::{
    EndServer, FailSession, NewServer, NextServer, PutServer, Rejection, RejectionCode,
    RemoveServer, ResetSession, ServerAction, ServerRecord, ServerState, SessionState,
};
use libra_proto::types::{Change, ErrorClass};

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;
use crate::sessions::lifecycle::replace_spark_session;

impl Step<'_> {
    /// Gives a session an exclusive server: a spare one that has the wanted settings, or a new one.
    pub(crate) fn assign_server(&mut self, session_id: &str, wanted: &NewServer) {
        let Ok(session) = self.session(session_id) else {
            return;
        };
        let spare = self.registry.spare_server(session.group(), &wanted.conf);
        let id = spare.map_or(&wanted.id, |spare| &spare.id).clone();
        if self.registry.server(&id).is_none() {
            let server = ServerRecord {
                id: id.clone(),
                state: ServerState::Starting.into(),
                since_ms: self.now,
                conf: wanted.conf.clone(),
                server_group: session.server_group.clone(),
                session_id: session_id.to_owned(),
                ..ServerRecord::default()
            };
            self.registry.records.servers.insert(id.clone(), server);
            self.log_server(
                &id,
                ServerAction::Started,
                &format!("session {session_id} needs it"),
            );
        }
        self.update_server(&id, |it| session_id.clone_into(&mut it.session_id));
        self.registry
            .amend_session(session_id, |session| session.exclusive_server_id = id);
    }

    /// Changes a launched server, and raises its revision.
    pub(super) fn update_server(&mut self, id: &str, change: impl FnOnce(&mut ServerRecord)) {
        if let Some(server) = self.registry.records.servers.get_mut(id) {
            server.revision = server.revision.saturating_add(1);
            change(server);
            self.changes.push(Change::Servers);
        }
    }

    /// Ends the exclusive server of the session, if it has one.
    pub(crate) fn release_server(&mut self, session_id: &str, reason: &str) {
        let Ok(session) = self.session(session_id) else {
            return;
        };
        let id = session.exclusive_server_id.clone();
        if id.is_empty() {
            return;
        }
        // The server's driver ends too. So no operation can still run on the server, and no operation is orphaned.
        let server = session.server.clone();
        self.fail_guests(session_id, reason);
        self.drop_orphans_at(&server);
        self.registry
            .amend_session(session_id, |session| session.exclusive_server_id.clear());
        self.mark_ending(&id, reason, ServerAction::Ended);
    }

    /// The record stays until the driver has certainly ended, unless none was launched.
    pub(super) fn mark_ending(&mut self, id: &str, reason: &str, action: ServerAction) {
        let now = self.now;
        self.update_server(id, |server| {
            server.set_state(ServerState::Ending);
            server.since_ms = now;
            server.session_id.clear();
            server.lost = action == ServerAction::Lost;
            reason.clone_into(&mut server.end_reason);
        });
        self.log_server(id, action, reason);
        if self
            .registry
            .server(id)
            .is_some_and(|it| it.launch.is_none())
        {
            self.registry.records.servers.remove(id);
        }
    }

    pub(crate) fn put_server(&mut self, command: &PutServer) -> Outcome {
        let next = command.server.as_deref();
        let next = next.ok_or_else(|| malformed("server"))?;
        let is_alive = matches!(next.state(), ServerState::Starting | ServerState::Ready);
        if next.id.is_empty() || !is_alive || next.is_fixed() {
            return Err(malformed("server"));
        }
        let known = self.registry.records.servers.get(&next.id);
        let is_next = match known {
            Some(known) => {
                known.revision.checked_add(1) == Some(next.revision)
                    && known.session_id == next.session_id
                    && known.state() != ServerState::Ending
            }
            None => next.revision == 1 && next.is_spare(),
        };
        if !is_next {
            return Err(stale(&next.id));
        }
        let is_new = known.is_none();
        if is_new {
            self.check_max_servers(next.group(), 0)?;
        }
        // The server of a session gets no warm-up.
        let works = next.warm
            || next.state() == ServerState::Ready
                && !next.session_id.is_empty()
                && known.is_some_and(|it| it.state != next.state);
        let has_started =
            works && known.is_some_and(|it| !it.warm && it.outdated_reason.is_empty());
        let has_state = known.is_some_and(|known| known.state == next.state);
        let since_ms = known.map_or(0, |known| known.since_ms);
        let next = ServerRecord {
            since_ms: if has_state { since_ms } else { self.now },
            ..next.clone()
        };
        if !next.session_id.is_empty() {
            self.session_changed(&next.session_id);
            // Sessions of Spark Connect clients can run on the same server. These sessions also wait for the server.
            for (guest, _) in self.guests(&next.session_id) {
                self.session_changed(&guest);
            }
        }
        if has_started
            && let Some(group) = self.registry.records.server_groups.get_mut(next.group())
        {
            group.failed_starts = None;
        }
        let id = next.id.clone();
        self.registry.records.servers.insert(id.clone(), next);
        if is_new {
            self.log_server(&id, ServerAction::Started, "the group lacks a spare server");
        }
        self.changes.push(Change::Servers);
        Ok(done(true))
    }

    pub(crate) fn end_server(&mut self, command: &EndServer) -> Outcome {
        let id = command.id.as_str();
        let Some(known) = self.registry.server(id).filter(|it| !it.is_fixed()) else {
            return Ok(done(false));
        };
        if known.state() == ServerState::Ending {
            return Ok(done(false));
        }
        if command.revision != 0 && command.revision != known.revision {
            return Err(stale(id));
        }
        let session_id = known.session_id.clone();
        if session_id.is_empty() {
            self.end_and_suspend(id, &command.reason, action_of(command));
        } else if let Some(next) = &command.next {
            self.replace_server(command, &session_id, next)?;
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

    /// Continues the session on another exclusive server. For the session, this is like the loss of its Spark session. The
    /// session also starts its next epoch, because its owner must connect to another server.
    fn replace_server(
        &mut self,
        command: &EndServer,
        session_id: &str,
        next: &NextServer,
    ) -> Result<(), Rejection> {
        if next.server_id.is_empty() || next.spark_session_id.is_empty() {
            return Err(malformed("next"));
        }
        let session = self.session(session_id)?;
        let (epoch, state) = (session.epoch.saturating_add(1), session.state());
        let server = session.server.clone();
        let reset = ResetSession {
            session_id: session_id.to_owned(),
            epoch: session.epoch,
            old_spark_session_id: session.spark_session_id.clone(),
            new_spark_session_id: next.spark_session_id.clone(),
            reason: command.reason.clone(),
            ..ResetSession::default()
        };
        let conf = self.registry.server(&command.id);
        let conf = conf.map(|known| known.conf.clone()).unwrap_or_default();
        let keeps_state = self.session(session_id)?.keeps_state;
        if keeps_state && state != SessionState::Closing {
            self.continue_statements(&reset, &server);
            self.continue_guests(session_id, &command.reason);
        } else {
            self.end_with_spark_session(&reset);
            self.fail_guests(session_id, &command.reason);
        }
        self.drop_orphans_at(&server);
        self.mark_ending(&command.id, &command.reason, action_of(command));
        if state == SessionState::Closing {
            self.registry
                .amend_session(session_id, |session| session.exclusive_server_id.clear());
            self.close_now(session_id);
            return Ok(());
        }
        self.emit(event::Kind::SessionReset(SessionWasReset {
            session_id: session_id.to_owned(),
            reason: reset.reason.clone(),
            old_spark_session_id: reset.old_spark_session_id,
            continues_on: if keeps_state {
                server.clone()
            } else {
                String::new()
            },
        }));
        let now = self.now;
        self.set_session_state(session_id, SessionState::Starting, |session| {
            let next = &reset.new_spark_session_id;
            replace_spark_session(session, next, reset.reason, &server, now);
            session.epoch = epoch;
        });
        let id = next.server_id.clone();
        self.assign_server(session_id, &NewServer { id, conf });
        Ok(())
    }

    pub(crate) fn remove_server(&mut self, command: &RemoveServer) -> Outcome {
        let id = command.id.as_str();
        match self.registry.server(id) {
            None => Ok(done(false)),
            Some(known) if known.is_fixed() => {
                if self.registry.fixed_in(known.group()).count() == 1 {
                    return Err(reject(RejectionCode::LastServer, id));
                }
                self.remove_fixed_server(id, command.force)
            }
            Some(known) if known.state() == ServerState::Ending => {
                self.registry.records.servers.remove(id);
                self.record_removal_of(id);
                self.changes.push(Change::Servers);
                Ok(done(true))
            }
            Some(_) => Err(stale(id)),
        }
    }
}

fn action_of(command: &EndServer) -> ServerAction {
    match (command.lost, &command.error) {
        (true, _) => ServerAction::Lost,
        (false, Some(_)) => ServerAction::Failed,
        (false, None) => ServerAction::Ended,
    }
}

pub(crate) fn stale(id: &str) -> Rejection {
    reject(RejectionCode::StaleServer, id)
}
