//! What the records of users and tokens mean.

use std::collections::BTreeSet;

use crate::registry::{
    ExternalGroups, GroupSource, Members, StatementAccess, TokenRecord, UserRecord,
};

/// Sorts names, and keeps each of them once.
pub fn sorted_names<'a>(names: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    BTreeSet::from_iter(names).into_iter().cloned().collect()
}

impl UserRecord {
    pub fn is_disabled(&self) -> bool {
        self.disabled_at_ms != 0
    }

    /// The groups of an identity provider, of LDAP or of a certificate, as last seen.
    pub fn external_groups(&self) -> &[String] {
        self.external.as_ref().map_or(&[], |it| &it.names)
    }

    /// Libra's own groups of the user and the external groups, sorted.
    pub fn all_groups(&self) -> Vec<String> {
        sorted_names(self.own_groups.iter().chain(self.external_groups()))
    }

    /// The user's groups and role as last seen, with which their views run. `admins` are the configured administrators.
    pub fn access(&self, admins: &Members) -> StatementAccess {
        let groups = self.all_groups();
        StatementAccess {
            is_admin: self.is_admin || admins.include(&self.user, &groups),
            groups,
            ..StatementAccess::default()
        }
    }
}

impl TokenRecord {
    pub fn is_admin(&self) -> bool {
        self.role == "admin"
    }

    /// Whether the token is revoked, or has expired at this time.
    pub fn has_ended(&self, now_ms: u64) -> bool {
        self.revoked_at_ms != 0 || (1..=now_ms).contains(&self.expires_at_ms)
    }

    /// For a token from a login, the groups of that login; `None` for all other tokens.
    pub fn external_groups(&self) -> Option<ExternalGroups> {
        self.is_login
            .then(|| ExternalGroups::new(self.group_source(), &self.groups))
    }
}

impl ExternalGroups {
    pub fn new(source: GroupSource, names: &[String]) -> Self {
        Self {
            source: source.into(),
            names: sorted_names(names),
        }
    }
}

impl GroupSource {
    /// The name in the APIs.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unspecified => "unknown",
            Self::IdentityProvider => "identity provider",
            Self::Ldap => "LDAP",
            Self::Certificate => "certificate",
        }
    }
}
