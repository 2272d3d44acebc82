//! The commands of `libra admin servers`: they add and remove fixed servers, and change shared ones.
//!
//! A registry without fixed servers accepts any server that a node names.

use std::collections::BTreeSet;

use libra_proto::events::{ServerChanged, ServerRemoved, SessionWasReset, event};
use libra_proto::registry::{
    AddServers, ChangeServer, FailSession, Rejection, RejectionCode, RelocateSession, ServerRecord,
    SessionState, applied,
};
use libra_proto::types::{ErrorClass, suspended_server_name};

use crate::apply::{Outcome, Step, done, malformed, refuse_ended};
use crate::error::{over_limit, reject};
use crate::sessions::lifecycle::replace_spark_session;

impl Step<'_> {
    pub(crate) fn add_servers(&mut self, command: &AddServers) -> Outcome {
        for server in &command.servers {
            if server.id.is_empty() || !server.is_fixed() {
                return Err(malformed("server"));
            }
            self.check_group(server.group())?;
        }
        let mut added = command.servers.clone();
        added.retain(|server| {
            let is_seeded =
                command.is_seed && self.registry.fixed_in(server.group()).next().is_some();
            !is_seeded && self.registry.server(&server.id).is_none()
        });
        let changed = !added.is_empty();
        for server in added {
            self.store_shared_server(server);
        }
        Ok(done(changed))
    }

    pub(crate) fn change_shared_server(&mut self, command: &ChangeServer) -> Outcome {
        let id = command.id.as_str();
        let present = self.registry.shared_server(id);
        let present = present.ok_or_else(|| reject(RejectionCode::UnknownServer, id))?;
        let draining = command.draining.unwrap_or(present.draining);
        let wanted = ServerRecord {
            slots: command.slots.unwrap_or(present.slots),
            draining,
            ..present.clone()
        };
        if wanted == *present {
            return Ok(done(false));
        }
        let concerns_scaling = present.is_elastic() && present.draining != draining;
        self.store_shared_server(wanted);
        if concerns_scaling {
            self.drain_on_request(id, draining);
        }
        Ok(done(true))
    }

    fn store_shared_server(&mut self, mut server: ServerRecord) {
        server.revision = server.revision.saturating_add(server.is_elastic().into());
        let (name, slots, draining) = (server.id.clone(), server.slots, server.draining);
        let made = self
            .registry
            .records
            .servers
            .insert(name.clone(), server)
            .is_none();
        self.settings_changed();
        self.emit(event::Kind::ServerChanged(ServerChanged {
            name,
            slots,
            draining,
            made,
        }));
    }

    pub(super) fn remove_fixed_server(&mut self, name: &str, force: bool) -> Outcome {
        let live = self.registry.live_sessions_at(name);
        let live: Vec<(String, u64)> = live.map(|s| (s.session_id.clone(), s.epoch)).collect();
        let running = self.registry.running_statements();
        let left_behind = running.filter(|it| it.left_behind_in.is_some() && it.server == name);
        let moved: BTreeSet<String> = left_behind.map(|it| it.session_id.clone()).collect();
        let count = (live.len() + moved.len()) as u64;
        if count > 0 && !force {
            return Err(over_limit(RejectionCode::ServerInUse, name, count));
        }
        self.registry.records.servers.remove(name);
        self.settings_changed();
        self.emit(event::Kind::ServerRemoved(ServerRemoved {
            name: name.to_owned(),
        }));
        let error = format!("its server {name} was removed from the cluster");
        for id in moved {
            self.end_left_behind(&id, &error, |it| it.server == name);
        }
        for (session_id, epoch) in live {
            self.fail_session(&FailSession {
                session_id,
                epoch,
                error: Some(ErrorClass::SessionClosed.error(&error)),
                ..FailSession::default()
            })?;
        }
        Ok(done(true))
    }

    /// Moves the session to another server, with a new Spark session. Refused while the session has
    /// statements or state.
    pub(crate) fn relocate_session(&mut self, command: &RelocateSession) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session_at(id, command.epoch)?;
        match session.state() {
            SessionState::Starting | SessionState::Open => {}
            SessionState::Unspecified
            | SessionState::Closing
            | SessionState::Closed
            | SessionState::Failed => return Err(refuse_ended(session)),
        }
        if self.registry.is_busy(id) || session.has_state {
            return Err(reject(RejectionCode::NotIdle, id));
        }
        if command.spark_session_id.is_empty() {
            return Err(malformed("spark_session_id"));
        }
        self.check_takes_sessions(&command.server, session.group())?;
        let (now, epoch) = (self.now, session.epoch.saturating_add(1));
        let reason = format!("moved from {} to {}", session.server, command.server);
        let reset = SessionWasReset {
            session_id: id.to_owned(),
            reason: reason.clone(),
            old_spark_session_id: session.spark_session_id.clone(),
            ..SessionWasReset::default()
        };
        self.emit(event::Kind::SessionReset(reset));
        self.set_session_state(id, SessionState::Starting, |session| {
            let (next, server) = (&command.spark_session_id, &command.server);
            replace_spark_session(session, next, reason, server, now);
            session.epoch = epoch;
        });
        self.session(id).cloned().map(applied::Result::Session)
    }

    /// Refuses the command if the server does not accept new sessions of this server group.
    pub(crate) fn check_takes_sessions(&self, server: &str, group: &str) -> Result<(), Rejection> {
        let registry = &self.registry;
        let takes = match registry.server(server) {
            Some(record) => record.takes_sessions() && record.group() == group,
            None if server == suspended_server_name(group) => registry.is_elastic(group),
            None => registry.fixed_servers().next().is_none(),
        };
        if takes {
            Ok(())
        } else {
            Err(reject(RejectionCode::UnknownServer, server))
        }
    }
}
