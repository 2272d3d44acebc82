//! Compares missing privileges with grants, and with the texts of refusals.

use std::collections::HashMap;

use libra_proto::registry::{Grant, ObjectKind};
use libra_proto::sql::quoted;

/// The grants by object, so that thousands of missing privileges can be compared with thousands of grants.
pub(crate) struct GrantIndex<'a>(HashMap<&'a [String], Vec<&'a Grant>>);

impl<'a> GrantIndex<'a> {
    pub(crate) fn new(granted: impl Iterator<Item = &'a Grant>) -> Self {
        let mut by_name: HashMap<_, Vec<_>> = HashMap::new();

        for grant in granted {
            // Paths cannot be looked up by name parts, so they all share the empty key.
            let name = if grant.kind() == ObjectKind::Path {
                &[]
            } else {
                grant.name.as_slice()
            };
            by_name.entry(name).or_default().push(grant);
        }
        Self(by_name)
    }

    /// Whether a user with these groups has a privilege.
    pub(crate) fn covers(&self, needed: &Grant, groups: &[String]) -> bool {
        let above = (0..=needed.name.len()).filter_map(|parts| self.0.get(&needed.name[..parts]));
        above.flatten().any(|grant| grant.covers(needed, groups))
    }
}

/// Whether an error message suggests this grant. The plug-in's `RequiredPrivilege.java` writes that suggestion.
pub(crate) fn asks_for(message: &str, grant: &Grant) -> bool {
    if !message.contains(&grant.to) {
        return false;
    }
    let path = grant.name.concat();
    let on = match grant.kind() {
        ObjectKind::Code => String::new(),
        ObjectKind::Path if path.contains('\'') => format!(" ON PATH {}", quoted(&path)),
        ObjectKind::Path => format!(" ON '{path}'"),
        _ => format!(" ON {}", grant.object()),
    };
    let start = format!("GRANT {}{on} TO ", grant.privilege().label());
    let mut users = message
        .split(&start)
        .skip(1)
        .filter_map(|rest| rest.split([';', ' ', '\n']).next());
    users.any(|user| user.trim_matches('`') == grant.to)
}

#[cfg(test)]
mod tests {
    use libra_proto::types::Naming;

    use super::*;

    #[test]
    fn a_grant_matches_a_denial_only_if_the_message_lists_it_exactly() {
        let message = "to run: GRANT SELECT ON a.b.cd TO bob; GRANT PATH ON 's3a://in' TO `Ann`; GRANT CODE TO bob";
        for (privilege, object, to, expected) in [
            ("SELECT", "a.b.cd", "bob", true),
            ("PATH", "s3a://in", "Ann", true),
            ("CODE", "", "bob", true),
            ("SELECT", "a.b.c", "bob", false),
            ("SELECT", "a.b.cd", "bo", false),
            ("CODE", "", "Ann", false),
        ] {
            let grant = Grant::parse(privilege, object, to, Naming::Full).unwrap();
            assert_eq!(asks_for(message, &grant), expected, "{}", grant.text());
        }
    }
}
