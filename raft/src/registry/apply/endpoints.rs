//! Spark Connect endpoints: the servers for sessions, and how many statements may run at once on each server.
//!
//! A registry without endpoints accepts any endpoint that a node names.

use std::collections::BTreeSet;

use libra_proto::events::{EndpointChanged, EndpointRemoved, SessionWasReset, event};
use libra_proto::registry::{
    EndpointField, EndpointRecord, FailSession, PutEndpoint, Rejection, RejectionCode,
    RelocateSession, RemoveEndpoint, SeedEndpoints, SessionState, applied,
};
use libra_proto::types::ErrorClass;

use super::sessions::{refuse_ended, replace_spark_session};
use super::{Outcome, Step, done, malformed};
use crate::registry::error::{over_limit, reject};

impl Step<'_> {
    pub(super) fn seed_endpoints(&mut self, command: &SeedEndpoints) -> Outcome {
        command.endpoints.iter().try_for_each(check)?;
        if command.endpoints.is_empty() || !self.registry.records.endpoints.is_empty() {
            return Ok(done(false));
        }
        let in_use = self.registry.live_sessions();
        let in_use = in_use.map(|session| EndpointRecord {
            name: session.endpoint.clone(),
            from_file: true,
            ..EndpointRecord::default()
        });
        let in_use: Vec<_> = in_use.collect();
        for endpoint in command.endpoints.iter().cloned().chain(in_use) {
            if !self.registry.records.endpoints.contains_key(&endpoint.name) {
                self.set_endpoint(endpoint);
            }
        }
        Ok(done(true))
    }

    pub(super) fn put_endpoint(&mut self, command: &PutEndpoint) -> Outcome {
        let endpoint = command.endpoint.as_ref();
        let endpoint = endpoint.ok_or_else(|| malformed("endpoint"))?;
        check(endpoint)?;
        let present = self.registry.endpoint(&endpoint.name);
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
            endpoint.clone()
        };
        let changed = present != Some(&wanted);
        if changed {
            self.set_endpoint(wanted);
        }
        Ok(done(changed))
    }

    fn set_endpoint(&mut self, endpoint: EndpointRecord) {
        let endpoints = &mut self.registry.records.endpoints;
        let (name, slots, draining) = (endpoint.name.clone(), endpoint.slots, endpoint.draining);
        let made = endpoints.insert(name.clone(), endpoint).is_none();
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
        if self.registry.endpoint(name).is_none() {
            return Err(reject(RejectionCode::UnknownEndpoint, name));
        }
        if self.registry.records.endpoints.len() == 1 {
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
        self.registry.records.endpoints.remove(name);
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
        self.check_takes_sessions(&command.endpoint)?;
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

    /// Refuses the command if the endpoint does not accept new sessions.
    pub(super) fn check_takes_sessions(&self, endpoint: &str) -> Result<(), Rejection> {
        let endpoints = &self.registry.records.endpoints;
        let found = endpoints.get(endpoint);
        if endpoints.is_empty() || found.is_some_and(|found| !found.draining) {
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
