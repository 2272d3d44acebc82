//! Use case: which privileges did a refused statement lack?

use libra_proto::registry::{Grant, StatementRecord};

use crate::privileges::grants::{grants_in_force, is_left_to_ranger};
use crate::privileges::rules::{GrantIndex, asks_for};
use crate::{Caller, PrivilegeService};

/// A privilege that a statement has lacked.
#[derive(Debug, Clone)]
pub struct MissingPrivilege {
    pub grant: Grant,
    /// Whether a grant gives it now.
    pub is_granted: bool,
}

impl PrivilegeService {
    /// The privileges that a statement's error asks for. A user can put any text into an error, so a privilege counts only
    /// if the registry has it too: as missing, or as granted since. A grant would not help a disabled user.
    pub async fn lacked_privileges(
        &self,
        caller: &Caller,
        statement: &StatementRecord,
    ) -> Vec<MissingPrivilege> {
        let error = statement
            .error
            .as_ref()
            .filter(|it| it.error_class == "LIBRA_PERMISSION_DENIED");
        let Some(error) = error.filter(|_| caller.sees(&statement.user)) else {
            return Vec::new();
        };
        self.fetch_missing_privileges().await;
        self.core.view(|registry| {
            let index = GrantIndex::new(grants_in_force(registry));
            let grants = registry.grants().filter_map(|it| it.grant.as_ref());
            let grants = grants
                .filter(|it| !is_left_to_ranger(registry, it) && !registry.is_disabled(&it.to));
            let asked = grants.filter(|it| caller.sees(&it.to) && asks_for(&error.message, it));
            let lacked = asked.map(|grant| MissingPrivilege {
                is_granted: index.covers(grant, &registry.groups_of(&grant.to)),
                grant: grant.clone(),
            });
            lacked.collect()
        })
    }
}
