//! Keeps the state of Spark sessions, and continues sessions in other Spark sessions.
//!
//! Libra's plug-in in Spark reports what statements change in a session. When the Spark server is lost, the owner of the
//! session opens another Spark session, and restores this state in it.

use std::collections::BTreeSet;

use libra_proto::events::{SessionWasReset, event};
use libra_proto::registry::{
    NoteSessionState, RejectionCode, ResetSession, SessionState, SessionStateChange,
    SessionStateRecord, StatementRecord, StatementState,
};
use libra_proto::types::{ErrorClass, LOST_OBJECT, MAX_SESSION_STATE_BYTES};
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_128;

use super::ends::End;
use super::sessions::replace_spark_session;
use super::{Outcome, Step, done};
use crate::registry::error::reject;
use crate::registry::lost_state;
use crate::registry::records::{SHARING_LEVEL, has_intent};

/// Maximum size of the state of all sessions, in bytes. The state is in the memory of each node.
const MAX_TOTAL_BYTES: u64 = 256 << 20;

impl Step<'_> {
    pub(super) fn note_session_state(&mut self, command: &NoteSessionState) -> Outcome {
        self.check_level(SHARING_LEVEL)?;
        self.session(&command.session_id)?;
        let change = command.change.as_ref();
        let changed = change.is_some_and(|it| self.change_session_state(&command.session_id, it));
        Ok(done(changed))
    }

    /// Records a change of the session's state. Does nothing if a later change is known already, or if the session has
    /// moved to another Spark session.
    pub(super) fn change_session_state(&mut self, id: &str, change: &SessionStateChange) -> bool {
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

    /// Stores the state of a session. If the state is too large, drops its objects and marks it as `too_large`.
    fn put_session_state(&mut self, mut state: SessionStateRecord) {
        self.registry.remove_session_state(&state.session_id);
        let bytes = state.encoded_len() as u64;
        let total = self.registry.session_state_bytes().saturating_add(bytes);
        if state.too_large || bytes > MAX_SESSION_STATE_BYTES || total > MAX_TOTAL_BYTES {
            state.too_large = true;
            state.objects.clear();
        }
        self.registry.put_session_state(state);
    }

    /// Records that a session was opened without a part of its state. Without that part, a statement could use the
    /// wrong table. So waiting statements fail. Users who have no waiting statement get the error with their next
    /// statement.
    pub(super) fn lose_part_of_state(&mut self, id: &str, reason: &str) {
        if let Some(state) = self.registry.records.session_states.get(id) {
            let mut rest = SessionStateRecord::clone(state);
            rest.too_large = false;
            rest.objects.retain(|object| object.kind != LOST_OBJECT);
            self.put_session_state(rest);
        }
        let now = self.now;
        self.registry.update_session(id, |session| {
            lost_state::record_partial_loss(session, reason, now);
        });
        for job in self.active_jobs(id) {
            let Ok(user) = self.statement(job).map(|it| it.user.clone()) else {
                continue;
            };
            self.end(job, End::failed(lost_state::refusal(reason, true)));
            self.registry.amend_session(id, |session| {
                lost_state::record_refusal(session, &user);
            });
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

    /// Continues the session in another Spark session, which the owner has to open, perhaps on another endpoint.
    pub(super) fn continue_session(&mut self, command: &ResetSession) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session(id)?;
        if command.only_if_idle && self.registry.is_busy(id) {
            return Err(reject(RejectionCode::NotIdle, id));
        }
        let (from, epoch) = (session.endpoint.clone(), session.epoch.saturating_add(1));
        let to = if command.endpoint.is_empty() || command.endpoint == from {
            from.clone()
        } else {
            self.check_takes_sessions(&command.endpoint)?;
            command.endpoint.clone()
        };
        self.emit(event::Kind::SessionReset(SessionWasReset {
            session_id: id.to_owned(),
            reason: command.reason.clone(),
            old_spark_session_id: command.old_spark_session_id.clone(),
            continues_on: to.clone(),
        }));
        self.continue_statements(command, &to);
        let now = self.now;
        self.set_session_state(id, SessionState::Starting, |session| {
            let (next, reason) = (&command.new_spark_session_id, command.reason.clone());
            replace_spark_session(session, next, reason, &to, now);
            session.epoch = epoch;
        });
        Ok(done(true))
    }

    /// Lets the session's statements continue on the endpoint `to`. A statement that may have changed data ends
    /// instead, because its outcome is unknown.
    pub(super) fn continue_statements(&mut self, command: &ResetSession, to: &str) {
        for job in self.active_jobs(&command.session_id) {
            let Ok(statement) = self.statement(job) else {
                continue;
            };
            let was_sent = !command.never_sent.contains(&job.0);
            let runs = statement.state() == StatementState::Running && !statement.waits_again;
            if runs && was_sent && !may_run_again(statement) {
                let moves = statement.endpoint != to;
                self.end(job, End::failed(ErrorClass::OutcomeUnknown.error(format!(
                    "the Spark server was lost while the statement ran, so it may or may not have changed data: {}",
                    command.reason
                ))));
                if moves {
                    // The old server does not answer, but may still run the statement.
                    self.keep_slot(job);
                }
                continue;
            }
            self.registry.update_statement(job, |statement| {
                statement.has_run_again |= runs && was_sent;
                statement.waits_again |= runs;
                statement.replicas.clear();
                to.clone_into(&mut statement.endpoint);
                statement.spark_session_id.clear();
            });
            self.statement_changed(job, &command.session_id);
        }
    }

    /// Continues the client sessions that ran in the application of the session `host`. The host's next application
    /// takes them over. A client session fails if its state is not kept.
    pub(super) fn continue_guests(&mut self, host: &str, reason: &str) {
        for (session_id, epoch) in self.guests(host) {
            let Ok(session) = self.session(&session_id) else {
                continue;
            };
            if !session.keeps_state {
                self.fail_guest(session_id, epoch, reason);
                continue;
            }
            let old_spark_session_id = session.spark_session_id.clone();
            // `apply` has no random numbers.
            let next = uuid::Uuid::from_u128(xxh3_128(old_spark_session_id.as_bytes()));
            // This cannot fail: the session is live, and stays on its endpoint.
            let _ = self.continue_session(&ResetSession {
                session_id,
                epoch,
                old_spark_session_id,
                new_spark_session_id: next.to_string(),
                reason: reason.to_owned(),
                ..ResetSession::default()
            });
        }
    }
}

/// Whether a statement that has lost its Spark server can run again. It must be read-only, and can be rerun only once.
fn may_run_again(statement: &StatementRecord) -> bool {
    let forwarded = statement.forwarded.as_ref();
    let only_reads = statement.only_reads || forwarded.is_some_and(|it| it.only_reads);
    only_reads && !statement.has_run_again && !has_intent(statement)
}
