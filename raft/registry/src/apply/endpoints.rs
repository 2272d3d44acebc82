//! The commands of `libra admin endpoints`: they add and remove fixed servers, and change shared ones.
//!
//! A registry without fixed servers accepts any endpoint that a node names.

use std::collections::BTreeSet;

use libra_proto::events::{EndpointChanged, EndpointRemoved, SessionWasReset, event};
use libra_proto::registry::{
    EndpointField, EndpointRecord, FailSession, PutEndpoint, Rejection, RejectionCode,
    RelocateSession, RemoveEndpoint, SeedEndpoints, ServerRecord, SessionState, applied,
};
use libra_proto::types::{ErrorClass, parked_endpoint};

use super::sessions::{refuse_ended, replace_spark_session};
use super::{Outcome, Step, done, malformed};
use crate::error::{over_limit, reject};

impl Step<'_> {
    pub(super) fn seed_endpoints(&mut self, command: &SeedEndpoints) -> Outcome {
        command.endpoints.iter().try_for_each(check)?;
        if command.endpoints.is_empty() || self.registry.fixed_servers().next().is_some() {
            return Ok(done(false));
        }
        for endpoint in &command.endpoints {
            if self.registry.server(&endpoint.name).is_none() {
                self.set_endpoint(endpoint.clone().into());
            }
        }
        Ok(done(true))
    }

    pub(super) fn put_endpoint(&mut self, command: &PutEndpoint) -> Outcome {
        let endpoint = command.endpoint.as_ref();
        let endpoint = endpoint.ok_or_else(|| malformed("endpoint"))?;
        check(endpoint)?;
        let present = self.registry.shared_server(&endpoint.name);
        let is_part = !command.changed.is_empty();
        let wanted = if is_part {
            let unknown = || reject(RejectionCode::UnknownEndpoint, endpoint.name.as_str());
            let mut wanted = present.cloned().ok_or_else(unknown)?;
            for field in command.changed() {
                match field {
                    EndpointField::Unspecified => {}
                    EndpointField::Slots => wanted.slots = endpoint.slots,
                    EndpointField::Draining => wanted.draining = endpoint.draining,
                }
            }
            wanted
        } else {
            endpoint.clone().into()
        };
        let changed = present != Some(&wanted);
        if changed {
            let drains = wanted.draining;
            let is_news = wanted.is_elastic() && present.is_some_and(|it| it.draining != drains);
            self.set_endpoint(wanted);
            if is_news {
                self.drain_on_request(&endpoint.name, drains);
            }
        }
        Ok(done(changed))
    }

    fn set_endpoint(&mut self, mut server: ServerRecord) {
        server.revision = server.revision.saturating_add(server.is_elastic().into());
        let (name, slots, draining) = (server.id.clone(), server.slots, server.draining);
        let made = self
            .registry
            .records
            .servers
            .insert(name.clone(), server)
            .is_none();
        self.settings_changed();
        self.emit(event::Kind::EndpointChanged(EndpointChanged {
            name,
            slots,
            draining,
            made,
        }));
    }

    pub(super) fn remove_endpoint(&mut self, command: &RemoveEndpoint) -> Outcome {
        let name = command.name.as_str();
        if !self
            .registry
            .server(name)
            .is_some_and(ServerRecord::is_fixed)
        {
            return Err(reject(RejectionCode::UnknownEndpoint, name));
        }
        if self.registry.fixed_servers().count() == 1 {
            return Err(reject(RejectionCode::LastEndpoint, name));
        }
        let live = self.registry.live_sessions_at(name);
        let live: Vec<(String, u64)> = live.map(|s| (s.session_id.clone(), s.epoch)).collect();
        let running = self.registry.running_statements();
        let left_behind = running.filter(|it| it.left_behind_in.is_some() && it.endpoint == name);
        let moved: BTreeSet<String> = left_behind.map(|it| it.session_id.clone()).collect();
        let count = (live.len() + moved.len()) as u64;
        if count > 0 && !command.force {
            return Err(over_limit(RejectionCode::EndpointInUse, name, count));
        }
        self.registry.records.servers.remove(name);
        self.settings_changed();
        self.emit(event::Kind::EndpointRemoved(EndpointRemoved {
            name: name.to_owned(),
        }));
        let error = format!("its endpoint {name} was removed from the cluster");
        for id in moved {
            self.end_left_behind(&id, &error, |it| it.endpoint == name);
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

    /// Moves the session to another endpoint, with a new Spark session. Refused while the session has
    /// statements or state.
    pub(super) fn relocate_session(&mut self, command: &RelocateSession) -> Outcome {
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
        self.check_takes_sessions(&command.endpoint, session.group())?;
        let (now, epoch) = (self.now, session.epoch.saturating_add(1));
        let reason = format!("moved from {} to {}", session.endpoint, command.endpoint);
        let reset = SessionWasReset {
            session_id: id.to_owned(),
            reason: reason.clone(),
            old_spark_session_id: session.spark_session_id.clone(),
            ..SessionWasReset::default()
        };
        self.emit(event::Kind::SessionReset(reset));
        self.set_session_state(id, SessionState::Starting, |session| {
            let (next, endpoint) = (&command.spark_session_id, &command.endpoint);
            replace_spark_session(session, next, reason, endpoint, now);
            session.epoch = epoch;
        });
        self.session(id).cloned().map(applied::Result::Session)
    }

    /// Refuses the command if the endpoint does not accept new sessions of this server group.
    pub(super) fn check_takes_sessions(
        &self,
        endpoint: &str,
        group: &str,
    ) -> Result<(), Rejection> {
        let registry = &self.registry;
        let takes = match registry.server(endpoint) {
            Some(server) => server.takes_sessions() && server.group() == group,
            None if endpoint == parked_endpoint(group) => registry.is_elastic(group),
            None => registry.fixed_servers().next().is_none(),
        };
        if takes {
            Ok(())
        } else {
            Err(reject(RejectionCode::UnknownEndpoint, endpoint))
        }
    }
}

fn check(endpoint: &EndpointRecord) -> Result<(), Rejection> {
    if endpoint.name.is_empty() {
        return Err(malformed("name"));
    }
    Ok(())
}
