//! Use cases: users and their groups.

mod disable;
mod groups;
mod last_use;
mod lists;

use libra_proto::registry::GroupSource;
use libra_raft::registry::Registry;

pub(crate) use last_use::RecentUses;

use crate::Service;

impl Service {
    /// The user whom somebody means by `name`. LDAP ignores case, and Libra knows its users in lower case. A name keeps
    /// its capitals only without LDAP, or if a token, a certificate or an identity provider has it in that spelling.
    pub(crate) fn user_named(&self, name: &str) -> String {
        let lower = name.to_ascii_lowercase();
        let has_own_login = |registry: &Registry| {
            let external = registry.user(name).and_then(|it| it.external.as_ref());
            external.is_some_and(|it| it.source() != GroupSource::Ldap)
                || registry.tokens().any(|it| it.user == name)
        };
        if lower == name || !self.accepts_passwords() || self.view(has_own_login) {
            return name.to_owned();
        }
        lower
    }
}
