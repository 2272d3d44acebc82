//! The sessions that the name `default` can mean in SHARED mode: the shared session, or a session of each user. The
//! sharing level of each server group selects one kind.
//!
//! When the level changes, the sessions of the other kind are *superseded*. A superseded session accepts no more
//! statements, finishes the accepted ones, and is then closed. No state is copied: a user who had state there is
//! refused until a `USE`.

use libra_proto::registry::{Mode, SessionRecord, Sharing};
use libra_proto::types::{DEFAULT_GROUP, session_of_server};

use crate::state::records::SHARED_SESSION;
use crate::state::session_kinds::{group_of_default, is_shared_default, is_user_default};
use crate::state::{Registry, lost_state};

impl Registry {
    fn is_mode_shared(&self) -> bool {
        self.settings().is_some_and(|it| it.mode() == Mode::Shared)
    }

    /// Whether all users share the group's session `default`.
    pub(super) fn shares_default(&self, group: &str) -> bool {
        self.is_mode_shared() && matches!(self.sharing(group), Sharing::Auto | Sharing::Shared)
    }

    /// Whether each user has a session `default` of their own in the group.
    pub fn has_default_per_user(&self, group: &str) -> bool {
        self.is_mode_shared() && !self.shares_default(group)
    }

    /// Whether the cluster has one session for all users, which is always kept open.
    pub fn has_shared_session(&self) -> bool {
        self.shares_default(DEFAULT_GROUP)
    }

    /// Whether `default` means the session `id`, at one of the sharing levels.
    pub(crate) fn is_default(&self, id: &str) -> bool {
        id == SHARED_SESSION
            || self.is_mode_shared() && (is_user_default(id) || is_shared_default(id))
    }

    /// Whether `default` would mean the session `id` only at another sharing level.
    pub fn is_superseded(&self, id: &str) -> bool {
        is_user_default(id) && self.shares_default(group_of_default(id))
            || is_shared_default(id) && self.has_default_per_user(group_of_default(id))
    }

    /// Whether a user's `default` is on a shared server, although the level is now `server-per-user`. Such a session
    /// must be closed, because all new clients of its user would use the shared server too.
    pub(super) fn lacks_own_server(&self, session: &SessionRecord) -> bool {
        is_user_default(&session.session_id)
            && session_of_server(&session.server).is_none()
            && self.sharing(session.group()) == Sharing::ServerPerUser
    }

    /// Whether an ended `default` had state, and one of its users does not know yet that the state is gone. Such a
    /// record must stay, because this user can send a statement to `default` at any later time.
    pub(super) fn owes_reset(&self, id: &str) -> bool {
        let session = self.records.sessions.get(id);
        self.is_default(id)
            && self.is_mode_shared()
            && session.is_some_and(|session| lost_state::concerns_anybody(session))
    }
}
