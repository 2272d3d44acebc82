//! Use case: which rights did a refused statement lack?

use libra_proto::registry::{Grant, ObjectKind, StatementRecord};
use libra_proto::sql::quoted;

use crate::auth::rights::{GrantIndex, is_left_to_ranger};
use crate::{Caller, RightsService};

/// A right that a statement has lacked.
#[derive(Debug, Clone)]
pub struct LackedRight {
    pub grant: Grant,
    /// Whether a grant gives it now.
    pub is_granted: bool,
}

impl RightsService {
    /// The rights that a statement's error asks for. A user can put any text into an error, so a right counts only if
    /// the registry has it too: as missing, or as granted since.
    pub async fn lacked_rights(
        &self,
        caller: &Caller,
        statement: &StatementRecord,
    ) -> Vec<LackedRight> {
        let error = statement
            .error
            .as_ref()
            .filter(|it| it.error_class == "LIBRA_PERMISSION_DENIED");
        let Some(error) = error.filter(|_| caller.sees(&statement.user)) else {
            return Vec::new();
        };
        self.fetch_missing_rights().await;
        self.core.view(|registry| {
            let index = GrantIndex::new(registry);
            let grants = registry.grants().filter_map(|it| it.grant.as_ref());
            let grants = grants.filter(|it| !is_left_to_ranger(registry, it));
            let asked = grants.filter(|it| caller.sees(&it.to) && asks_for(&error.message, it));
            let lacked = asked.map(|grant| LackedRight {
                is_granted: index.covers(grant, &registry.groups_of(&grant.to)),
                grant: grant.clone(),
            });
            lacked.collect()
        })
    }
}

/// Whether a refusal has the GRANT statement for this right, as the plug-in's `RequiredRight.java` writes it.
fn asks_for(message: &str, grant: &Grant) -> bool {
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
    let start = format!("GRANT {}{on} TO ", grant.right().label());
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
    fn only_the_exact_grants_of_a_refusal_count() {
        let message = "to run: GRANT SELECT ON a.b.cd TO bob; GRANT PATH ON 's3a://in' TO `Ann`; GRANT CODE TO bob";
        for (right, object, to, expected) in [
            ("SELECT", "a.b.cd", "bob", true),
            ("PATH", "s3a://in", "Ann", true),
            ("CODE", "", "bob", true),
            ("SELECT", "a.b.c", "bob", false),
            ("SELECT", "a.b.cd", "bo", false),
            ("CODE", "", "Ann", false),
        ] {
            let grant = Grant::parse(right, object, to, Naming::Full).unwrap();
            assert_eq!(asks_for(message, &grant), expected, "{}", grant.text());
        }
    }
}
