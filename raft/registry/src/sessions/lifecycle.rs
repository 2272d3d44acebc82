//! Creates, reopens and opens sessions, and resets them when Spark has lost them.

use libra_proto::events::{SessionCreated, SessionOpened, SessionWasReset, event};
use libra_proto::registry::{
    CreateSession, Incarnation, Mode, OpenSession, Rejection, RejectionCode, ResetSession,
    SessionRecord, SessionReset, SessionState, Settings, StatementRecord, StatementState, applied,
};
use libra_proto::types::{ErrorClass, FOURTH_LEVEL, JobId, SessionId, group_name};
use xxhash_rust::xxh3::xxh3_128;

use super::expiry::forget_resumption;
use crate::apply::limits::Need;
use crate::apply::{Outcome, Step, done, malformed, refuse_ended, stale};
use crate::error::reject;
use crate::state::indexes::Target;
use crate::state::lost_state;
use crate::state::records::{MAX_RESETS, SHARED_SESSION, has_ended, split_session_key};
use crate::state::session_kinds::{default_session_name, is_user_default};
use crate::statements::ends::End;

impl Step<'_> {
    pub(crate) fn create_session(&mut self, command: &CreateSession) -> Outcome {
        if let Some(made) = self.existing_session(command)? {
            let made = made.clone();
            self.record_waiting_call(command);
            return Ok(applied::Result::Session(made));
        }
        let owner = self.check_create(command)?;
        let has_fourth_level = self.registry.feature_level() >= FOURTH_LEVEL;
        let is_new = !(self.is_for_client(command)
            || command.session_id == SHARED_SESSION
            || command.is_implicit && has_fourth_level);
        if is_new && has_fourth_level && self.session(&command.session_id).is_ok() {
            self.forget_state(&command.session_id, true);
        }
        self.make_session(command, owner);
        self.record_waiting_call(command);
        if is_new {
            // The user wants a new session, even if an earlier session had the same name. So the user is not told
            // about the lost state of the earlier session.
            self.registry
                .amend_session(&command.session_id, lost_state::discard_state);
        }
        self.session(&command.session_id)
            .cloned()
            .map(applied::Result::Session)
    }

    /// Returns the session if it was already created by this request, or by an earlier request with the same
    /// idempotency key.
    fn existing_session(
        &self,
        command: &CreateSession,
    ) -> Result<Option<&SessionRecord>, Rejection> {
        if command.client.is_some() {
            // The client may send this request through several nodes at once, so the session may exist already. An
            // ended session is not returned, because the command reopens it.
            let known = self.registry.records.sessions.get(&command.session_id);
            return Ok(known.map(AsRef::as_ref).filter(|it| !has_ended(it)));
        }
        let (key, hash) = split_session_key(&command.idempotency_key);
        if let Some(target) = self.registry.index.idempotency.get(key) {
            let mismatch = || reject(RejectionCode::IdempotencyMismatch, key);
            let Target::Session(id) = target else {
                return Err(mismatch());
            };
            let session = self.session(id)?;
            let (_, known) = split_session_key(&session.idempotency_key);
            return if known == hash {
                Ok(Some(session))
            } else {
                Err(mismatch())
            };
        }
        let known = self.registry.records.sessions.get(&command.session_id);
        Ok(known
            .map(AsRef::as_ref)
            .filter(|session| had_spark_session(session, command)))
    }

    /// Checks whether the session may be created or reopened. Returns the id of the node that will own the session.
    /// Changes nothing.
    pub(crate) fn check_create(&self, command: &CreateSession) -> Result<u64, Rejection> {
        let id = command.session_id.as_str();
        if id.parse::<SessionId>().is_err() {
            return Err(malformed("session_id"));
        }
        if command.spark_session_id.is_empty() {
            return Err(malformed("spark_session_id"));
        }
        let settings = self.settings()?;
        let shared = settings.mode() == Mode::Shared;
        let group = group_name(&command.server_group);
        self.check_group(group)?;
        if self.is_for_client(command) {
            self.check_client_sessions(command)?;
        } else if shared && (id != default_session_name(group) || self.registry.is_superseded(id)) {
            return Err(reject(RejectionCode::ModeShared, id));
        }
        if let Some(session) = self.registry.records.sessions.get(id)
            && !(command.reopen && has_ended(session))
        {
            return Err(reject(RejectionCode::SessionTaken, id));
        }
        self.check_sessions(command)?;
        match &command.new_server {
            Some(new_server) => {
                if self.registry.server(&new_server.id).is_some() {
                    return Err(malformed("new_server"));
                }
                if self
                    .registry
                    .spare_server(group, &new_server.conf)
                    .is_none()
                {
                    self.check_max_servers(group, 0)?;
                }
            }
            None if self.is_guest(command) => {}
            None => self.check_takes_sessions(&command.server, group)?,
        }
        self.owner_of_new(command)
    }

    /// Whether the new session counts towards `limits.client-sessions`.
    fn is_for_client(&self, command: &CreateSession) -> bool {
        command.client.is_some()
            || self
                .registry
                .has_default_per_user(group_name(&command.server_group))
                && is_user_default(&command.session_id)
    }

    /// Refuses the command if the limit of sessions in ISOLATED mode is reached, and no idle session can make room.
    fn check_sessions(&self, command: &CreateSession) -> Result<Vec<String>, Rejection> {
        let settings = self.settings()?;
        if settings.mode() == Mode::Shared || is_for_thrift(command) {
            return Ok(Vec::new());
        }
        self.sessions_to_displace(command, settings.max_sessions)
    }

    /// Refuses the command if the limit of client sessions in SHARED mode is reached, and no abandoned session can make
    /// room. In ISOLATED mode, the limit of all sessions applies instead, except for Thrift clients.
    fn check_client_sessions(&self, command: &CreateSession) -> Result<(), Rejection> {
        match self.need_client_session(command) {
            Err(refusal) if self.replaceable_client(command, &refusal).is_none() => Err(refusal),
            _ => Ok(()),
        }
    }

    fn need_client_session(&self, command: &CreateSession) -> Result<(), Rejection> {
        let settings = self.settings()?;
        if settings.mode() != Mode::Shared && !is_for_thrift(command) {
            return Ok(());
        }
        let user = command.user.as_str();
        let need = Need {
            code: RejectionCode::TooManyClientSessions,
            subject: &command.session_id,
            user,
            limit: settings.client_sessions.into(),
            taken: self.registry.index.live_counts.of_clients,
            amount: 1,
        };
        self.check_limit(&need, || self.registry.client_sessions_of(user))
    }

    /// The abandoned client session that can be closed to make room for a new session. If the user's share is reached,
    /// only this user's sessions are considered.
    fn replaceable_client(&self, command: &CreateSession, refusal: &Rejection) -> Option<String> {
        let user = (refusal.share != 0).then_some(command.user.as_str());
        self.registry.abandoned_client(user, self.now)
    }

    /// If the limit of client sessions is reached, closes the client session that was idle for the longest time. This
    /// is necessary because many clients end without closing their session.
    fn make_room_for_client(&mut self, command: &CreateSession) {
        if let Err(refusal) = self.need_client_session(command)
            && let Some(id) = self.replaceable_client(command, &refusal)
        {
            self.keep_state(&id);
            self.begin_closing(&id, "idle, and closed to make room for a new session");
        }
    }

    /// Whether a new client session will run on the server of another session.
    fn is_guest(&self, command: &CreateSession) -> bool {
        command.client.is_some() && self.registry.session_count_at(&command.server) > 0
    }

    /// Returns the id of the node that will own a new session. If no nodes are registered, any owner in the command is
    /// accepted.
    fn owner_of_new(&self, command: &CreateSession) -> Result<u64, Rejection> {
        match command.owner_node {
            0 => {
                let placed = self.registry.placement(&command.server, &[]);
                let nobody = || reject(RejectionCode::NoNode, command.session_id.as_str());
                placed.map(|node| node.0).ok_or_else(nobody)
            }
            owner if self.registry.records.nodes.is_empty() => Ok(owner),
            owner => self.up_node(owner),
        }
    }

    fn settings(&self) -> Result<Settings, Rejection> {
        let settings = self.registry.records.settings;
        settings.ok_or_else(|| reject(RejectionCode::SettingsVersion, "settings"))
    }

    /// Creates the session, or reopens it with its next epoch. [`Step::check_create`] must have passed.
    pub(crate) fn make_session(&mut self, command: &CreateSession, owner: u64) {
        let mode = self
            .registry
            .records
            .settings
            .map_or(Mode::Unspecified, |s| s.mode());
        let id = &command.session_id;
        let now = self.now;
        if self.is_for_client(command) {
            self.make_room_for_client(command);
        }
        for other in self.check_sessions(command).unwrap_or_default() {
            self.displace(&other);
        }
        let resumes = self.resumes(command);
        if resumes == Some(false) {
            self.forget_state(id, false);
        }
        let lost = self.lost_with_connection(command);
        let client = self.client_of(command);
        if let Some(session) = self.registry.records.sessions.get(id) {
            let epoch = session.epoch.saturating_add(1);
            self.set_session_state(id, SessionState::Starting, |session| {
                if resumes == Some(true) {
                    resume(session, command, now);
                } else {
                    begin(session, command, mode, now);
                    session.client = client;
                }
                session.owner_node = owner;
                session.epoch = epoch;
            });
        } else {
            let mut session = SessionRecord {
                session_id: id.clone(),
                state: SessionState::Starting.into(),
                owner_node: owner,
                epoch: self.registry.records.epoch_floor.saturating_add(1),
                created_at_ms: now,
                client,
                ..SessionRecord::default()
            };
            begin(&mut session, command, mode, now);
            self.registry.insert_session(session);
            self.session_changed(id);
        }
        if let Some((lost, earlier)) = lost {
            self.registry
                .amend_session(id, |session| session.lost_state = Some(lost));
            self.inherit_lost_views(&earlier, id, &command.user);
        }
        if let Some(new_server) = &command.new_server {
            self.assign_server(id, new_server);
        }
        let client = command.client.as_ref();
        if let Some(parent) = client.and_then(|client| client.clone_of.as_ref()) {
            self.copy_session_state(&parent.session_id, id);
        }
        self.emit_session_created(id);
    }

    fn emit_session_created(&mut self, id: &str) {
        let Ok(session) = self.session(id) else {
            return;
        };
        let created = SessionCreated {
            session_id: id.to_owned(),
            user: session.user.clone(),
            owner_node: session.owner_node,
            epoch: session.epoch,
            server: session.server.clone(),
        };
        self.emit(event::Kind::SessionCreated(created));
    }

    pub(crate) fn open_session(&mut self, command: &OpenSession) -> Outcome {
        let session = self.session_at(&command.session_id, command.epoch)?;
        let incarnation = command.incarnation.clone();
        let incarnation = incarnation.ok_or_else(|| malformed("incarnation"))?;
        if incarnation.spark_session_id.is_empty()
            || incarnation.spark_session_id != session.spark_session_id
        {
            return Err(stale(session));
        }
        match session.state() {
            SessionState::Starting => {}
            SessionState::Open => {
                let known = session.incarnation.as_ref();
                return if known.is_some_and(|known| is_same(known, &incarnation)) {
                    Ok(done(false))
                } else if known.is_some_and(|known| has_found_ui(known, &incarnation)) {
                    self.registry
                        .update_session(&command.session_id, |session| {
                            session.incarnation = Some(incarnation);
                        });
                    self.session_changed(&command.session_id);
                    Ok(done(true))
                } else {
                    Err(reject(
                        RejectionCode::IllegalTransition,
                        command.session_id.as_str(),
                    ))
                };
            }
            SessionState::Closing
            | SessionState::Closed
            | SessionState::Failed
            | SessionState::Unspecified => return Err(refuse_ended(session)),
        }
        let incarnation = Incarnation {
            opened_at_ms: self.now,
            ..incarnation
        };
        let server = session.server.clone();
        let is_unrestored = session.keeps_state && session.has_state && !command.keeps_state;
        self.record_answer_of(&server);
        self.bind_queued(&command.session_id, &incarnation.spark_session_id);
        self.record_spark_of_group(&command.session_id, &incarnation);
        self.emit(event::Kind::SessionOpened(SessionOpened {
            session_id: command.session_id.clone(),
            epoch: command.epoch,
            spark_session_id: incarnation.spark_session_id.clone(),
            spark_version: incarnation.spark_version.clone(),
        }));
        self.registry
            .update_session(&command.session_id, |session| {
                session.set_state(SessionState::Open);
                session.keeps_state = command.keeps_state;
                session.called_at_ms = 0;
                session.unreported_change_job = 0;
                if let Some(client) = &mut session.client
                    && session.keeps_state
                    && client.server_side_session_id.is_empty()
                {
                    let id = &incarnation.server_side_session_id;
                    id.clone_into(&mut client.server_side_session_id);
                }
                session.incarnation = Some(incarnation);
            });
        let (id, has_fourth_level) = (
            &command.session_id,
            self.registry.feature_level() >= FOURTH_LEVEL,
        );
        if is_unrestored && has_fourth_level {
            self.lose_part_of_state(
                id,
                "the new Spark server could not restore the session",
                false,
            );
        } else if !command.not_restored.is_empty() {
            let is_only_of_objects = command.lacks_only_objects && has_fourth_level;
            self.lose_part_of_state(id, &command.not_restored, is_only_of_objects);
        }
        self.session_changed(&command.session_id);
        Ok(done(true))
    }

    /// Assigns the session's new Spark session to all queued statements that were accepted while the session had none.
    fn bind_queued(&mut self, id: &str, spark_session_id: &str) {
        for job in self.active_jobs(id) {
            let homeless = self
                .statement(job)
                .is_ok_and(|statement| statement.spark_session_id.is_empty());
            if homeless {
                self.registry.update_statement(job, |statement| {
                    spark_session_id.clone_into(&mut statement.spark_session_id);
                });
                self.statement_changed(job, id);
            }
        }
    }

    pub(crate) fn reset_session(&mut self, command: &ResetSession) -> Outcome {
        let session = self.session_at(&command.session_id, command.epoch)?;
        let old = command.old_spark_session_id.as_str();
        if session.spark_session_id != old {
            let unchanged = if was_reset(session, command) {
                Ok(done(false))
            } else {
                Err(stale(session))
            };
            let ran_there = |it: &StatementRecord| it.spark_session_id == old;
            let has_ended_some =
                self.lose_left_behind(&command.session_id, &command.reason, ran_there);
            return if has_ended_some {
                Ok(done(true))
            } else {
                unchanged
            };
        }
        if command.new_spark_session_id.is_empty() || command.new_spark_session_id == old {
            return Err(malformed("new_spark_session_id"));
        }
        if has_ended(session) {
            return Err(refuse_ended(session));
        }
        let closing = session.state() == SessionState::Closing;
        if session.keeps_state && !closing {
            return self.continue_session(command);
        }
        self.emit(event::Kind::SessionReset(SessionWasReset {
            session_id: command.session_id.clone(),
            reason: command.reason.clone(),
            old_spark_session_id: old.to_owned(),
            ..SessionWasReset::default()
        }));
        self.end_with_spark_session(command);
        if closing {
            // The Spark session is lost, so there is nothing to release.
            self.close_now(&command.session_id);
        } else {
            let (now, reason) = (self.now, command.reason.clone());
            self.set_session_state(&command.session_id, SessionState::Starting, |session| {
                let server = session.server.clone();
                replace_spark_session(session, &command.new_spark_session_id, reason, &server, now);
            });
        }
        Ok(done(true))
    }

    /// Ends the statements that ran in the lost Spark session or were accepted for it. The session's orphaned operations
    /// stay, because tasks can outlive their Spark session.
    pub(crate) fn end_with_spark_session(&mut self, command: &ResetSession) {
        let id = &command.session_id;
        self.end_left_behind(id, &command.reason, |_| true);
        for job in self.active_jobs(id) {
            let Ok(statement) = self.statement(job) else {
                continue;
            };
            let running = statement.state() == StatementState::Running;
            if running && command.never_sent.contains(&job.0) {
                self.end(
                    job,
                    End::failed(ErrorClass::SessionReset.error(format!(
                        "the statement's Spark session was lost before the statement was sent to Spark: {}",
                        command.reason
                    ))),
                );
            } else if running {
                self.end(
                    job,
                    End::failed(ErrorClass::OutcomeUnknown.error(format!(
                        "the Spark session was lost while the statement ran: {}",
                        command.reason
                    ))),
                );
            } else if statement.spark_session_id == command.old_spark_session_id {
                self.end(
                    job,
                    End::failed(ErrorClass::SessionReset.error(format!(
                        "the statement's Spark session was lost before the statement started: {}",
                        command.reason
                    ))),
                );
            }
        }
    }

    /// The session's queued and running statements, in order of acceptance.
    pub(super) fn active_jobs(&self, id: &str) -> Vec<JobId> {
        let jobs = self.registry.index.sessions.get(id);
        jobs.map(|jobs| jobs.active.iter().copied().collect())
            .unwrap_or_default()
    }

    /// Changes the session's state. Callers have already checked that the table of transitions allows the change. A
    /// forbidden transition changes nothing.
    pub(crate) fn set_session_state(
        &mut self,
        id: &str,
        next: SessionState,
        change: impl FnOnce(&mut SessionRecord),
    ) {
        let Ok(session) = self.session(id) else {
            return;
        };
        let legal = session.state().may_become(next);
        debug_assert!(legal, "{id}: {:?} -> {next:?}", session.state());
        if legal {
            self.registry.update_session(id, |session| {
                session.set_state(next);
                change(session);
            });
            self.session_changed(id);
            if matches!(next, SessionState::Closed | SessionState::Failed) {
                self.release_uploads(id);
                let can_resume =
                    |it: &SessionRecord| it.is_displaced() || it.state_kept_until_ms != 0;
                if !self.session(id).is_ok_and(can_resume) {
                    self.reduce_to_lost_views(id);
                }
                self.release_server(id, "its session has ended");
            }
        }
    }
}

fn begin(session: &mut SessionRecord, command: &CreateSession, mode: Mode, now: u64) {
    let error = session.error.as_ref();
    let end = error.map_or(&session.close_reason, |error| &error.message);
    let reason = format!("session `{}` had ended: {end}", session.session_id);
    lost_state::record_new_beginning(session, &reason, now);
    session.keeps_state = false;
    session.untold_move_ms = 0;
    session.server_group.clone_from(&command.server_group);
    if mode != Mode::Shared {
        session.used_pools.clear();
    }
    session.set_mode(mode);
    session.user.clone_from(&command.user);
    session.server.clone_from(&command.server);
    session
        .spark_session_id
        .clone_from(&command.spark_session_id);
    session.incarnation = None;
    session.conf.clone_from(&command.conf);
    session.idle_timeout_ms = command.idle_timeout_ms;
    session.last_activity_ms = now;
    session.closed_at_ms = 0;
    session.close_reason.clear();
    session.closed_by = None;
    session.error = None;
    session.untold_reset_ms = 0;
    if !command.idempotency_key.is_empty() {
        session.idempotency_key.clone_from(&command.idempotency_key);
    }
}

/// Reopens a displaced or expired session. The session keeps its state, and the ids that its client knows.
fn resume(session: &mut SessionRecord, command: &CreateSession, now: u64) {
    // A client of Spark Connect names its first Spark session, and Spark refuses an id that it has closed.
    session.spark_session_id = match command.client {
        Some(_) => reset_of(session, "").new_spark_session_id,
        None => command.spark_session_id.clone(),
    };
    session.server_group.clone_from(&command.server_group);
    session.server.clone_from(&command.server);
    session.incarnation = None;
    session.last_activity_ms = now;
    session.closed_at_ms = 0;
    session.close_reason.clear();
    session.closed_by = None;
    session.error = None;
    forget_resumption(session);
}

fn had_spark_session(session: &SessionRecord, command: &CreateSession) -> bool {
    let id = &command.spark_session_id;
    !id.is_empty()
        && (session.spark_session_id == *id
            || session
                .resets
                .iter()
                .any(|reset| reset.old_spark_session_id == *id))
}

fn was_reset(session: &SessionRecord, command: &ResetSession) -> bool {
    let old = &command.old_spark_session_id;
    session.spark_session_id == command.new_spark_session_id
        && session
            .resets
            .iter()
            .any(|reset| reset.old_spark_session_id == *old)
}

fn is_same(known: &Incarnation, reported: &Incarnation) -> bool {
    *known
        == Incarnation {
            opened_at_ms: known.opened_at_ms,
            ..reported.clone()
        }
}

/// Whether `reported` differs from `known` only in the URL of Spark's web UI. Such a difference arises if the UI did
/// not answer at first.
fn has_found_ui(known: &Incarnation, reported: &Incarnation) -> bool {
    let before = Incarnation {
        silent_ui: known.silent_ui.clone(),
        spark_ui_url: String::new(),
        ..reported.clone()
    };
    !known.silent_ui.is_empty() && *known == before
}

/// The command that gives a session its next Spark session on the same server.
pub(super) fn reset_of(session: &SessionRecord, reason: &str) -> ResetSession {
    // `apply` has no random numbers.
    let next = uuid::Uuid::from_u128(xxh3_128(session.spark_session_id.as_bytes()));
    ResetSession {
        session_id: session.session_id.clone(),
        epoch: session.epoch,
        old_spark_session_id: session.spark_session_id.clone(),
        new_spark_session_id: next.to_string(),
        reason: reason.to_owned(),
        ..ResetSession::default()
    }
}

/// Gives the session a new Spark session on this server. The owner still has to open the new Spark session.
pub(crate) fn replace_spark_session(
    session: &mut SessionRecord,
    spark_session_id: &str,
    reason: String,
    server: &str,
    now: u64,
) {
    let next = spark_session_id.to_owned();
    let old_spark_session_id = std::mem::replace(&mut session.spark_session_id, next);
    let from = std::mem::replace(&mut session.server, server.to_owned());
    let kept_state = session.keeps_state;
    if kept_state {
        session.untold_move_ms = now;
    } else {
        lost_state::record_loss(session, &reason, now);
        session.untold_reset_ms = now;
    }
    session.incarnation = None;
    session.resets.push(SessionReset {
        at_ms: now,
        reason,
        old_spark_session_id,
        kept_state,
        from: if kept_state { from } else { String::new() },
        to: if kept_state {
            server.to_owned()
        } else {
            String::new()
        },
    });
    let excess = session.resets.len().saturating_sub(MAX_RESETS);
    session.resets.drain(..excess);
}

fn is_for_thrift(command: &CreateSession) -> bool {
    command
        .client
        .as_ref()
        .is_some_and(|it| it.thrift.is_some())
}
