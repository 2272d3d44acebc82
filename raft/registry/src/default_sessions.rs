//! The sessions that the name `default` can mean in SHARED mode: the shared session, or a session of each user. The
//! setting `session.default` selects one kind.
//!
//! When the setting changes, the sessions of the other kind are *superseded*. They accept no more statements, finish
//! those that they have, and are closed then. No state is copied: a user who had state there is refused once.

use libra_proto::registry::{DefaultSession, Mode, SessionRecord};
use libra_proto::types::DEFAULT_GROUP;

use super::lost_state;
use super::records::SHARED_SESSION;
use super::state::Registry;

/// The name of the session that `default` means for the pools of a server group: `default`, or `default.<group>`.
pub fn default_session_name(group: &str) -> String {
    match group {
        DEFAULT_GROUP => SHARED_SESSION.to_owned(),
        group => format!("{SHARED_SESSION}.{group}"),
    }
}

/// Whether the id has the form of a [`default_session_name`].
pub fn is_shared_default(id: &str) -> bool {
    let rest = id.strip_prefix(SHARED_SESSION);
    rest.is_some_and(|it| it.is_empty() || it.starts_with('.') && !it.contains('@'))
}

/// Whether the id is a [`default_session_name`], followed by `@<user>`.
pub(super) fn is_user_default(id: &str) -> bool {
    id.split_once('@')
        .is_some_and(|(name, _)| is_shared_default(name))
}

/// Whether the session counts towards `limits.client-sessions`.
pub(super) fn counts_as_client(session: &SessionRecord) -> bool {
    session.client.is_some()
        || session.mode() == Mode::Shared && is_user_default(&session.session_id)
}

/// Thrift clients open many short sessions. So these count towards `limits.client-sessions` in ISOLATED mode too.
pub(super) fn is_of_thrift(session: &SessionRecord) -> bool {
    session
        .client
        .as_ref()
        .is_some_and(|it| it.thrift.is_some())
}

impl Registry {
    /// The value of `session.default`. Unspecified in ISOLATED mode.
    pub fn default_session(&self) -> DefaultSession {
        let shared = self.settings().filter(|it| it.mode() == Mode::Shared);
        shared.map_or(DefaultSession::Unspecified, |it| it.default_session())
    }

    /// Whether the cluster has one session for all users, which is always kept open.
    pub fn has_shared_session(&self) -> bool {
        self.settings().is_some_and(|it| it.mode() == Mode::Shared)
            && self.default_session() != DefaultSession::PerUser
    }

    /// Whether `default` means the session `id`, with one of the values of `session.default`.
    pub(super) fn is_default(&self, id: &str) -> bool {
        id == SHARED_SESSION
            || self.default_session() != DefaultSession::Unspecified
                && (is_user_default(id) || is_shared_default(id))
    }

    /// Whether `default` would mean the session `id` only with the other value of `session.default`.
    pub fn is_superseded(&self, id: &str) -> bool {
        match self.default_session() {
            DefaultSession::Unspecified => false,
            DefaultSession::Shared => is_user_default(id),
            DefaultSession::PerUser => is_shared_default(id),
        }
    }

    /// Whether an ended `default` had state, and one of its users does not know yet that the state is gone. Such a
    /// record must stay, because this user can send a statement to `default` at any later time.
    pub(super) fn owes_reset(&self, id: &str) -> bool {
        let session = self.records.sessions.get(id);
        self.is_default(id)
            && self.default_session() != DefaultSession::Unspecified
            && session.is_some_and(|session| lost_state::concerns_anybody(session))
    }
}
