//! Names of sessions. With authentication, two users may have sessions with the same name.
//!
//! In the registry, ann's session `etl` has the id `etl@ann`. Ann herself sees and uses the name `etl`. An
//! administrator uses `etl@ann`, or acts for ann with `X-Libra-User`.

use libra_proto::registry::{Mode, SessionRecord, StatementRecord};
use libra_proto::types::{SessionId, UserName};
use libra_raft::registry::{Registry, SHARED_SESSION, group_of_default, is_shared_default};
use uuid::Uuid;

use crate::{Caller, SessionService};

/// The registry's id of the user's session `name`; `None` if the id would be too long even with the short form of the
/// user's name.
pub(crate) fn session_id_of(user: &UserName, name: &str) -> Option<SessionId> {
    let id = format!("{name}@{user}").parse();
    id.or_else(|_| format!("{name}@{}", short_user(user)).parse())
        .ok()
}

/// Whether the name is `default` or `default.<group>`, and the cluster runs in SHARED mode.
pub(crate) fn names_default(registry: &Registry, name: &SessionId) -> bool {
    let mode = registry.settings().map(|settings| settings.mode());
    is_shared_default(name.as_str()) && mode != Some(Mode::Isolated)
}

/// Returns a UUID for a user name. The UUID replaces the name in a session id that would otherwise be too long.
fn short_user(user: &UserName) -> Uuid {
    Uuid::new_v5(&Uuid::NAMESPACE_OID, user.as_str().as_bytes())
}

/// Returns the name under which the user sees the session `id`. In the user's own sessions, `@user` is left out.
pub(crate) fn name_for<'a>(user: &UserName, id: &'a str) -> &'a str {
    let without = |owner: &str| id.strip_suffix(owner)?.strip_suffix('@');
    let name = without(user.as_str()).or_else(|| without(&short_user(user).to_string()));
    name.filter(|name| !name.is_empty()).unwrap_or(id)
}

/// Whether `session` is the id of the statement's session, or the name under which the statement's user sees this
/// session.
pub(crate) fn is_in_session(record: &StatementRecord, session: &SessionId) -> bool {
    let is_own = || {
        let user: Option<UserName> = record.user.parse().ok();
        user.is_some_and(|user| {
            let name = name_for(&user, &record.session_id);
            // A statement that is sent to `default` runs in the `default` of its pool's server group.
            name == session.as_str()
                || session.as_str() == SHARED_SESSION && is_shared_default(name)
        })
    };
    record.session_id == session.as_str() || is_own()
}

impl Caller {
    /// Returns the name under which the caller sees the session `id`.
    pub fn name_of_session<'a>(&self, id: &'a str) -> &'a str {
        match self.identity() {
            Some(_) => name_for(self.user(), id),
            None => id,
        }
    }
}

impl SessionService {
    /// Returns the registry's id of the session that the caller means with `name`.
    pub(crate) fn resolve_session(&self, caller: &Caller, name: &SessionId) -> SessionId {
        self.resolve(caller, name, |session| caller.sees_session(session))
    }

    /// Returns the registry's id of a session that the caller creates, or has created, with this name.
    pub(crate) fn resolve_own_session(&self, caller: &Caller, name: &SessionId) -> SessionId {
        self.resolve(caller, name, |session| {
            session.user == caller.user().as_str()
        })
    }

    /// Returns the registry's id of the session that the caller means by `name`. Considers only sessions that
    /// `is_candidate` accepts. `name` can also be a whole id, such as that of a session that was created without
    /// authentication.
    fn resolve(
        &self,
        caller: &Caller,
        name: &SessionId,
        is_candidate: impl Fn(&SessionRecord) -> bool,
    ) -> SessionId {
        if self.core.view(|registry| names_default(registry, name)) {
            let own = session_id_of(caller.user(), name.as_str())
                .filter(|_| self.has_default_per_user(group_of_default(name.as_str())));
            return own.unwrap_or_else(|| name.clone());
        }
        let own = caller
            .identity()
            .and_then(|_| session_id_of(caller.user(), name.as_str()));
        let Some(own) = own else {
            return name.clone();
        };
        self.core.view(|registry: &Registry| {
            if registry.session(&own).is_none() && registry.session(name).is_some_and(&is_candidate)
            {
                return name.clone();
            }
            // Callers who see all sessions may leave out the user, as long as only one session has this name.
            let mut named = registry.sessions_after(None).filter(|session| {
                let user = session.user.parse::<UserName>();
                is_candidate(session)
                    && user.is_ok_and(|user| name_for(&user, &session.session_id) == name.as_str())
            });
            let only = match (registry.session(&own), caller.sees_only()) {
                (None, None) => named.next().filter(|_| named.next().is_none()),
                _ => None,
            };
            let only = only.and_then(|session| session.session_id.parse().ok());
            only.unwrap_or(own)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_name_is_recoverable_from_its_id() {
        let long = "a".repeat(120);
        for user in ["ann", "ann@corp.example", &long] {
            let user: UserName = user.parse().unwrap();
            for name in ["etl", "etl@bob", "a"] {
                let id = session_id_of(&user, name).unwrap();
                assert_ne!(id.as_str(), name);
                assert_eq!(name_for(&user, id.as_str()), name);
            }
        }
        let bob = "bob".parse().unwrap();
        assert_eq!(name_for(&bob, "etl@ann"), "etl@ann");
        assert_eq!(name_for(&bob, "default"), "default");
        assert_eq!(session_id_of(&bob, &"a".repeat(128)), None);
    }
}
