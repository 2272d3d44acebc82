//! Says why a user has privileges. The plug-in's `ShowGrants.java` gives the same reasons in the same words.
//!
//! PURE: the functions get owners, grants and groups.

use std::collections::BTreeMap;

use libra_api::{Reason, ReasonKind};
use libra_proto::registry::{Grant, Privilege, StatementAccess};
use libra_proto::types::EVERYONE;

use super::review::contains;

/// What can give privileges.
pub(crate) struct Sources {
    is_enforced: bool,
    /// Each owner as a grant of `OWN`.
    owners: Vec<Grant>,
    by_grantee: BTreeMap<String, Vec<Grant>>,
}

/// Whether a grant gives `privilege` on the object of `object`. `None` matches all.
pub(crate) fn gives(grant: &Grant, privilege: Option<Privilege>, object: Option<&Grant>) -> bool {
    privilege.is_none_or(|privilege| grant.privilege().includes(privilege))
        && object.is_none_or(|object| contains(grant, object))
}

impl Sources {
    pub(crate) fn new(is_enforced: bool, owners: Vec<Grant>, grants: Vec<Grant>) -> Self {
        let mut by_grantee: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for grant in grants {
            by_grantee.entry(grant.to.clone()).or_default().push(grant);
        }
        Self {
            is_enforced,
            owners,
            by_grantee,
        }
    }

    /// The users who own something or have a grant of their own. Libra need not know them.
    pub(crate) fn named_users(&self) -> impl Iterator<Item = &String> {
        let grants = self.by_grantee.values().flatten().chain(&self.owners);
        grants
            .filter(|it| it.group().is_none() && it.to != EVERYONE)
            .map(|it| &it.to)
    }

    pub(crate) fn reasons(&self, user: &str, access: &StatementAccess) -> Vec<Reason> {
        let mut reasons = Vec::new();
        if !self.is_enforced {
            let text = "the setting `authorization` is not `on`, so everybody may use all tables";
            reasons.push(reason(ReasonKind::NotEnforced, None, text.to_owned()));
        }
        if access.is_admin {
            reasons.push(reason(
                ReasonKind::Administrator,
                None,
                format!("{user} is an administrator"),
            ));
        }
        for owned in self.owners.iter().filter(|it| it.to == user) {
            reasons.push(reason(
                ReasonKind::Owner,
                Some(owned),
                format!("{user} owns {}", owned.object()),
            ));
        }
        let groups = access.groups.iter().map(|group| format!("group {group}"));
        let grantees = [user.to_owned()]
            .into_iter()
            .chain(groups)
            .chain([EVERYONE.to_owned()]);
        let grants = grantees.filter_map(|it| self.by_grantee.get(&it)).flatten();
        reasons.extend(grants.map(|grant| granted(grant, user)));
        reasons
    }
}

fn granted(grant: &Grant, user: &str) -> Reason {
    let what = match grant.privilege() {
        privilege @ (Privilege::Python | Privilege::Code) => privilege.label().to_owned(),
        privilege => format!("{} ON {}", privilege.label(), grant.object()),
    };
    let (kind, who) = match grant.group() {
        Some(group) => (
            ReasonKind::Group,
            format!("{user} is in the group {group}, which"),
        ),
        None => (ReasonKind::Grant, grant.to.clone()),
    };
    reason(kind, Some(grant), format!("{who} was granted {what}"))
}

fn reason(kind: ReasonKind, grant: Option<&Grant>, text: String) -> Reason {
    Reason {
        kind,
        privilege: grant.map_or("ALL", |it| it.privilege().label()).to_owned(),
        object: grant.map(Grant::full_name).unwrap_or_default(),
        text,
    }
}
