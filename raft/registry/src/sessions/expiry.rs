//! What remains of a session that has ended, if a statement can open it again (invariant I41 in `ARCHITECTURE.md`).
//!
//! An expired session keeps its state for a day, and reopens with it. Once the state is gone, the record stays, so that
//! the user's statements are refused instead of running in another schema.

use libra_proto::registry::{CreateSession, SessionRecord, SessionStateRecord};
use libra_proto::types::{FOURTH_LEVEL, lost_views};

use crate::apply::Step;
use crate::state::{Registry, lost_state};

/// How long an expired session keeps its state.
const STATE_KEPT_MS: u64 = 86_400_000;
/// Maximum number of sessions that outlast their retention because they had state. The session `default` of a user
/// does not count.
pub(super) const MAX_REMEMBERED_SESSIONS: usize = 10_000;

impl Registry {
    /// Whether the session had state, and its user's next statement would open it again. Clients of Spark Connect, Livy
    /// and Thrift get an error instead.
    pub(super) fn may_be_relied_on(&self, session: &SessionRecord) -> bool {
        let can_return = session.client.as_ref().is_none_or(|client| {
            let connection = client.connection.as_ref();
            client.livy.is_none()
                && client.thrift.is_none()
                && !connection.is_some_and(|it| self.is_cut_off(it))
        });
        self.feature_level() >= FOURTH_LEVEL
            && can_return
            && !session.has_connect_client
            && lost_state::concerns_anybody(session)
    }

    /// Whether the registry has this record only for a user who may return. Lists leave it out.
    pub fn is_only_remembered(&self, session: &SessionRecord) -> bool {
        self.can_be_removed(session)
            && self.may_be_relied_on(session)
            && self.past_retention(0, self.clock_ms())(0, session.closed_at_ms)
    }
}

impl Step<'_> {
    /// Lets a session that is about to be closed for idleness keep its state.
    pub(super) fn keep_state(&mut self, id: &str) {
        let keeps = |it: &SessionRecord| it.keeps_state && self.registry.may_be_relied_on(it);
        if self.session(id).is_ok_and(keeps) {
            let until_ms = self.now.saturating_add(STATE_KEPT_MS);
            self.registry
                .amend_session(id, |it| it.state_kept_until_ms = until_ms);
        }
    }

    /// Whether the command reopens an ended session with its state. `None` if the session has kept no state.
    pub(super) fn resumes(&self, command: &CreateSession) -> Option<bool> {
        let session = self.session(&command.session_id).ok()?;
        let is_owner = session.user == command.user;
        let is_same_kind = session.client.is_some() == command.client.is_some();
        if session.state_kept_until_ms == 0 {
            return session.is_displaced().then_some(is_same_kind && is_owner);
        }
        // Without logins, several users can share a named session.
        let is_user =
            is_owner || session.client.is_none() && lost_state::concerns(session, &command.user);
        Some(is_same_kind && is_user && self.now < session.state_kept_until_ms)
    }

    /// Ends a displaced or expired session permanently, so that it cannot be resumed. If its user asks for that, nobody
    /// is told of the loss.
    pub(crate) fn forget_state(&mut self, id: &str, by_its_user: bool) {
        self.registry.update_session(id, |session| {
            forget_resumption(session);
            if by_its_user {
                lost_state::discard_state(session);
            }
        });
        self.reduce_to_lost_views(id);
        self.session_changed(id);
    }

    /// Removes the state of an ended session. The names of its views stay if the session may be opened again.
    pub(super) fn reduce_to_lost_views(&mut self, id: &str) {
        let is_needed = |it: &SessionRecord| self.registry.may_be_relied_on(it);
        let names = self.lost_views_of(id);
        let names = names.filter(|_| self.session(id).is_ok_and(is_needed));
        match names {
            Some(names) => self.registry.put_session_state(names),
            None => self.registry.remove_session_state(id),
        }
    }

    /// Copies the names of the temporary views of the session `from` to the user's new session `to`, as lost views.
    pub(crate) fn inherit_lost_views(&mut self, from: &str, to: &str, user: &str) {
        let is_new = |it: &SessionRecord| it.user == user && it.incarnation.is_none();
        if self.registry.feature_level() >= FOURTH_LEVEL
            && self.session(to).is_ok_and(is_new)
            && !self.registry.records.session_states.contains_key(to)
            && let Some(names) = self.lost_views_of(from)
        {
            self.registry.put_session_state(SessionStateRecord {
                session_id: to.to_owned(),
                ..names
            });
        }
    }

    /// A state in which all views of the session are lost; `None` if it has no views.
    fn lost_views_of(&self, id: &str) -> Option<SessionStateRecord> {
        let state = self.registry.records.session_states.get(id)?;
        let names = SessionStateRecord {
            session_id: id.to_owned(),
            last: state.last,
            objects: lost_views(&state.objects),
            too_large: false,
        };
        (!names.objects.is_empty()).then_some(names)
    }
}

/// Records that the session has no state with which it could be resumed.
pub(crate) fn forget_resumption(session: &mut SessionRecord) {
    session.state_kept_until_ms = 0;
    if let Some(client) = &mut session.client {
        client.is_displaced = false;
    }
}
