//! Tells from a session's id or record whether it is a `default` session, and which limit it counts towards.

use libra_proto::registry::{Mode, SessionRecord};
use libra_proto::types::DEFAULT_GROUP;

use super::records::SHARED_SESSION;

/// The name of the session that `default` means for the pools of a server group: `default`, or `default.<group>`.
pub fn default_session_name(group: &str) -> String {
    match group {
        DEFAULT_GROUP => SHARED_SESSION.to_owned(),
        group => format!("{SHARED_SESSION}.{group}"),
    }
}

/// The server group in a [`default_session_name`], with or without `@<user>`.
pub fn group_of_default(id: &str) -> &str {
    let name = id.split_once('@').map_or(id, |(name, _)| name);
    name.split_once('.')
        .map_or(DEFAULT_GROUP, |(_, group)| group)
}

/// Whether the id has the form of a [`default_session_name`].
pub fn is_shared_default(id: &str) -> bool {
    let rest = id.strip_prefix(SHARED_SESSION);
    rest.is_some_and(|it| it.is_empty() || it.starts_with('.') && !it.contains('@'))
}

/// Whether the id is a [`default_session_name`], followed by `@<user>`.
pub(crate) fn is_user_default(id: &str) -> bool {
    id.split_once('@')
        .is_some_and(|(name, _)| is_shared_default(name))
}

/// Whether the session counts towards `limits.client-sessions`.
pub(crate) fn counts_as_client(session: &SessionRecord) -> bool {
    session.client.is_some()
        || session.mode() == Mode::Shared && is_user_default(&session.session_id)
}

/// Thrift clients open many short sessions. So their sessions count towards `limits.client-sessions` in ISOLATED mode
/// too.
pub(crate) fn is_of_thrift(session: &SessionRecord) -> bool {
    session
        .client
        .as_ref()
        .is_some_and(|it| it.thrift.is_some())
}
