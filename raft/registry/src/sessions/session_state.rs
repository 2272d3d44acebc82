//! Keeps the state of Spark sessions, and continues sessions in other Spark sessions.
//!
//! Libra's plug-in in Spark reports what statements change in a session. When the Spark server is lost, the owner of
//! the session opens another Spark session, and restores this state there.

use std::collections::BTreeSet;

use libra_proto::events::{SessionWasReset, event};
use libra_proto::registry::{
    NoteSessionState, RejectionCode, ResetSession, SessionState, SessionStateChange,
    SessionStateRecord, StatementRecord, StatementSource,
};
use libra_proto::types::{
    CACHE_OBJECT, ErrorClass, FOURTH_LEVEL, LOST_OBJECT, MAX_SESSION_STATE_BYTES, lost_views,
};
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::lifecycle::{replace_spark_session, reset_of};
use crate::apply::limits::Need;
use crate::apply::{Outcome, Step, done};
use crate::error::reject;
use crate::pools::express_reads::forget_express_slot;
use crate::state::lost_state;
use crate::state::records::{has_intent, waits_for_slot};
use crate::statements::ends::End;

/// Maximum size of the state of all sessions, in bytes. The state is in the memory of each node.
const MAX_TOTAL_BYTES: u64 = 256 << 20;

impl Step<'_> {
    pub(crate) fn record_session_state(&mut self, command: &NoteSessionState) -> Outcome {
        self.session(&command.session_id)?;
        let change = command.change.as_ref();
        let changed = change.is_some_and(|it| self.change_session_state(&command.session_id, it));
        if changed {
            let next_job = self.registry.records.last_job.saturating_add(1);
            self.registry
                .amend_session(&command.session_id, |it| it.last_change_job = next_job);
        }
        Ok(done(changed))
    }

    /// Records a change of the session's state. Does nothing if a later change is known already, or if the session has
    /// moved to another Spark session.
    pub(crate) fn change_session_state(&mut self, id: &str, change: &SessionStateChange) -> bool {
        let is_present = self.session(id).is_ok_and(|session| {
            session.keeps_state && session.spark_session_id == change.spark_session_id
        });
        let states = &self.registry.records.session_states;
        let known = states.get(id).map(AsRef::as_ref);
        if !is_present || known.is_some_and(|known| known.last >= change.last) {
            return false;
        }
        let kept: BTreeSet<u64> = change.kept.iter().copied().collect();
        let earlier = known.into_iter().flat_map(|known| &known.objects);
        let earlier =
            earlier.filter(|object| object.number <= change.since && kept.contains(&object.number));
        let next = SessionStateRecord {
            session_id: id.to_owned(),
            last: change.last,
            objects: earlier.chain(&change.objects).cloned().collect(),
            too_large: change.too_large
                || (change.since > 0 && known.is_some_and(|known| known.too_large)),
        };
        self.put_session_state(next);
        self.session_changed(id);
        true
    }

    /// Stores the state of a session. If the state is too large, keeps only the names of its views, and marks it as
    /// `too_large`.
    pub(crate) fn put_session_state(&mut self, mut state: SessionStateRecord) {
        self.registry.remove_session_state(&state.session_id);
        let bytes = state.encoded_len() as u64;
        let has_room = self.has_room_for_state(&state.session_id, bytes);
        if state.too_large || bytes > MAX_SESSION_STATE_BYTES || !has_room {
            state.too_large = true;
            state.objects = lost_views(&state.objects);
            if self.registry.feature_level() < FOURTH_LEVEL {
                state.objects.clear();
            }
        }
        self.registry.put_session_state(state);
    }

    /// Whether a session's state of this size fits into the limit for all sessions, and into the user's share of that
    /// limit.
    fn has_room_for_state(&self, id: &str, bytes: u64) -> bool {
        let user = self.session(id).map_or("", |session| &session.user);
        let need = Need {
            code: RejectionCode::Unspecified,
            subject: id,
            user,
            limit: MAX_TOTAL_BYTES,
            taken: self.registry.session_state_bytes(),
            amount: bytes,
        };
        let own = || {
            let states = self.registry.records.session_states.values();
            let own =
                states.filter(|it| self.session(&it.session_id).is_ok_and(|it| it.user == user));
            own.map(|state| state.encoded_len() as u64).sum()
        };
        self.registry.check_limit(&need, false, own).is_ok()
    }

    /// Records that a session was opened without a part of its state. Without that part, a statement could use the
    /// wrong table. So waiting statements fail. Users who have no waiting statement get the error with their next
    /// statement.
    pub(super) fn lose_part_of_state(&mut self, id: &str, reason: &str, is_only_of_objects: bool) {
        if let Some(state) = self.registry.records.session_states.get(id) {
            let mut rest = SessionStateRecord::clone(state);
            rest.too_large = false;
            let keeps_names = self.registry.feature_level() >= FOURTH_LEVEL;
            let objects = std::mem::take(&mut rest.objects)
                .into_iter()
                .filter_map(|it| match it.kind.as_str() {
                    LOST_OBJECT => it.as_lost_view().filter(|_| keeps_names),
                    _ => Some(it),
                });
            rest.objects = objects.collect();
            self.put_session_state(rest);
        }
        let now = self.now;
        self.registry.update_session(id, |session| {
            lost_state::record_partial_loss(session, reason, is_only_of_objects, now);
        });
        for job in self.active_jobs(id) {
            let waiting = self.statement(job).ok().filter(|it| waits_for_slot(it));
            if waiting.is_some_and(|it| it.write.is_some()) {
                // The write's commit may still be found. Otherwise the write fails before its second attempt.
                self.registry
                    .update_statement(job, |it| it.state_at_start = None);
                self.statement_changed(job, id);
                continue;
            }
            let Some(user) = waiting.map(|it| it.user.clone()) else {
                continue;
            };
            self.end(job, End::failed(self.refusal_of(id, &user, reason, true)));
            self.record_refusal(id, &user);
        }
    }

    /// Copies the state of a session for its clone.
    pub(super) fn copy_session_state(&mut self, from: &str, to: &str) {
        if let Some(state) = self.registry.records.session_states.get(from) {
            let mut copy = SessionStateRecord::clone(state);
            to.clone_into(&mut copy.session_id);
            self.put_session_state(copy);
        }
    }

    /// Continues the session in another Spark session, which the owner has to open, perhaps on another server.
    pub(super) fn continue_session(&mut self, command: &ResetSession) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session(id)?;
        if command.is_drain && !self.can_leave(command) {
            return Err(reject(RejectionCode::NotIdle, id));
        }
        let (from, epoch) = (session.server.clone(), session.epoch.saturating_add(1));
        let to = if command.server.is_empty() || command.server == from {
            from.clone()
        } else {
            self.check_takes_sessions(&command.server, session.group())?;
            command.server.clone()
        };
        self.emit(event::Kind::SessionReset(SessionWasReset {
            session_id: id.to_owned(),
            reason: command.reason.clone(),
            old_spark_session_id: command.old_spark_session_id.clone(),
            continues_on: to.clone(),
        }));
        self.continue_statements(command, &to);
        self.release_held_changes(id);
        let now = self.now;
        self.set_session_state(id, SessionState::Starting, |session| {
            let (next, reason) = (&command.new_spark_session_id, command.reason.clone());
            replace_spark_session(session, next, reason, &to, now);
            session.epoch = epoch;
        });
        Ok(done(true))
    }

    /// Whether the session can leave a Spark server that works. Each statement that was started there must be left
    /// behind, or must only read: a write may have reached the server although the command does not list it.
    fn can_leave(&self, command: &ResetSession) -> bool {
        let jobs = self.active_jobs(&command.session_id).into_iter();
        jobs.filter_map(|job| self.statement(job).ok())
            .all(|statement| {
                waits_for_slot(statement)
                    || statement.left_behind_in.is_some()
                    || command.left_behind.contains(&statement.job)
                    || (statement.is_query() && !has_intent(statement))
            })
    }

    /// Lets the session's statements continue on the server `to`. If the old server is lost, a statement that may have
    /// changed data ends instead, because its outcome is unknown.
    pub(crate) fn continue_statements(&mut self, command: &ResetSession, to: &str) {
        let session = self.session(&command.session_id);
        let incarnation = session.ok().and_then(|it| it.incarnation.clone());
        for job in self.active_jobs(&command.session_id) {
            let Ok(statement) = self.statement(job) else {
                continue;
            };
            let runs = !waits_for_slot(statement);
            // A follower may have received its result in an earlier iteration of this loop.
            if statement.left_behind_in.is_some() || statement.state().has_ended() {
                continue;
            }
            if runs && command.is_drain && command.left_behind.contains(&job.0) {
                self.registry.update_statement(job, |statement| {
                    statement.left_behind_in = incarnation.clone().map(Box::new);
                });
                self.statement_changed(job, &command.session_id);
                continue;
            }
            let has_reported = statement
                .write
                .as_ref()
                .is_some_and(|it| !it.attempt.is_empty());
            let was_sent =
                has_reported || (!command.is_drain && !command.never_sent.contains(&job.0));
            if runs && was_sent && !may_run_again(statement) && !statement.is_recoverable() {
                let moves = statement.server != to;
                let is_second_loss = statement.is_query() && statement.has_run_again;
                let end = if is_second_loss && self.registry.feature_level() >= FOURTH_LEVEL {
                    lost_twice(&command.reason)
                } else {
                    server_lost(&command.reason)
                };
                self.end(job, end);
                if moves {
                    // The old server does not answer, but may still run the statement.
                    self.keep_slot(job);
                }
                continue;
            }
            self.registry.update_statement(job, |statement| {
                statement.has_run_again |= runs && was_sent;
                statement.waits_again |= runs;
                forget_express_slot(statement, false);
                statement.replicas.clear();
                to.clone_into(&mut statement.server);
                statement.spark_session_id.clear();
            });
            if runs && was_sent {
                self.lose_write(job);
            }
            self.statement_changed(job, &command.session_id);
            self.release_followers(job);
        }
        self.update_turns();
    }

    /// Like [`Self::end_left_behind`], for a server that is lost. Queries and guarded writes continue where the session
    /// is now, unless a later statement may have changed the meaning of their SQL text.
    pub(crate) fn lose_left_behind(
        &mut self,
        id: &str,
        reason: &str,
        is_lost: impl Fn(&StatementRecord) -> bool,
    ) -> bool {
        let session = self.session(id).ok();
        // The new epoch would lose the rows that go straight to a client on another server.
        let may_stream = self.registry.running_statements().any(|statement| {
            statement.session_id == id
                && !statement.waits_again
                && !is_lost(statement)
                && matches!(
                    statement.source(),
                    StatementSource::Flight | StatementSource::Thrift
                )
        });
        let Some(session) =
            session.filter(|it| it.keeps_state && it.state().is_live() && !may_stream)
        else {
            return self.end_left_behind(id, reason, is_lost);
        };
        let (server, fingerprint) = (session.server.clone(), self.state_fingerprint(id));
        let mut queries = self.active_jobs(id);
        queries.retain(|job| {
            self.statement(*job).is_ok_and(|statement| {
                statement.left_behind_in.is_some()
                    && is_lost(statement)
                    && (statement.is_recoverable()
                        || (may_run_again(statement)
                            && statement.state_at_start == Some(fingerprint)))
            })
        });
        for job in &queries {
            self.registry.update_statement(*job, |statement| {
                (
                    statement.has_run_again,
                    statement.waits_again,
                    statement.left_behind_in,
                ) = (true, true, None);
                forget_express_slot(statement, false);
                statement.replicas.clear();
                statement.server.clone_from(&server);
                statement.spark_session_id.clear();
            });
            self.lose_write(*job);
            self.statement_changed(*job, id);
            self.release_followers(*job);
        }
        self.update_turns();
        let has_changed = self.end_left_behind(id, reason, is_lost) || !queries.is_empty();
        if has_changed {
            // The new epoch ends the runners that still wait for the lost server.
            self.registry
                .update_session(id, |it| it.epoch = it.epoch.saturating_add(1));
            self.session_changed(id);
        }
        has_changed
    }

    /// A hash of the session's state. The hash leaves out cached tables, which are not restored and change the meaning
    /// of no statement.
    pub(crate) fn state_fingerprint(&self, id: &str) -> u64 {
        match self.registry.records.session_states.get(id) {
            None => 0,
            Some(state) if state.too_large => state.last,
            Some(state) => {
                let objects = state.objects.iter().filter(|it| it.kind != CACHE_OBJECT);
                objects.fold(0, |hash, object| {
                    xxh3_64_with_seed(&object.number.to_be_bytes(), hash)
                })
            }
        }
    }

    /// Ends the statements that the session has left behind on other Spark servers, if `is_lost` selects them. Returns
    /// whether any statement has ended.
    pub(crate) fn end_left_behind(
        &mut self,
        id: &str,
        reason: &str,
        is_lost: impl Fn(&StatementRecord) -> bool,
    ) -> bool {
        let mut jobs = self.active_jobs(id);
        jobs.retain(|job| {
            self.statement(*job)
                .is_ok_and(|it| it.left_behind_in.is_some() && is_lost(it))
        });
        for job in &jobs {
            self.end(*job, server_lost(reason));
            self.keep_slot(*job);
        }
        !jobs.is_empty()
    }

    /// Continues the client sessions that ran on the server of the session `host`. These sessions move to the host's
    /// next server. A client session fails if its state is not kept.
    pub(crate) fn continue_guests(&mut self, host: &str, reason: &str) {
        for (session_id, epoch) in self.guests(host) {
            let Ok(session) = self.session(&session_id) else {
                continue;
            };
            if !session.keeps_state {
                self.fail_guest(session_id, epoch, reason);
                continue;
            }
            // This cannot fail: the session is live, and stays on its server.
            let _ = self.continue_session(&reset_of(session, reason));
        }
    }
}

fn server_lost(reason: &str) -> End {
    End::failed(ErrorClass::OutcomeUnknown.error(format!(
        "the Spark server was lost while the statement ran, so it may or may not have changed data: {reason}"
    )))
}

/// A driver that is killed, or that Libra has launched, ends without naming the statement that has exhausted its memory.
fn lost_twice(reason: &str) -> End {
    End::failed(ErrorClass::OutcomeUnknown.error(format!(
        "the Spark server was lost in both attempts of this query, so the query may have exhausted the driver's \
         memory: {reason}"
    )))
}

/// Whether a statement that has lost its Spark server can run again. The statement must be read-only, and can be rerun
/// only once.
fn may_run_again(statement: &StatementRecord) -> bool {
    // A Thrift client that has received rows of the first run must not continue with rows of a second run.
    statement.is_query()
        && statement.cursor.is_none()
        && !statement.has_run_again
        && !has_intent(statement)
}
