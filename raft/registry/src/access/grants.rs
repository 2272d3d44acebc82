//! Changes who may do what in Spark.

use libra_proto::events::{GrantsChanged, event};
use libra_proto::registry::{ChangeGrants, Grant, GrantChange, GrantRecord, Privilege};
use libra_proto::types::{RANGER_DECIDES, SECOND_LEVEL};

use super::policies::conflict;
use crate::Registry;
use crate::apply::{Outcome, Step, done, malformed};

/// Maximum number of missing privileges that are kept.
const MAX_MISSING: usize = 10_000;

impl Registry {
    /// Whether all nodes can store a grant of this privilege.
    pub fn knows_privilege(&self, privilege: Privilege) -> bool {
        match privilege {
            Privilege::Unspecified => false,
            Privilege::Python => self.feature_level() >= SECOND_LEVEL,
            _ => true,
        }
    }
}

impl Step<'_> {
    pub(crate) fn change_grants(&mut self, command: &ChangeGrants) -> Outcome {
        let is_complete = |grant: &Grant| {
            self.registry.knows_privilege(grant.privilege()) && !grant.to.is_empty()
        };
        if !command.grants.iter().all(is_complete) {
            return Err(malformed("grants"));
        }
        let change = command.change();
        let is_of_ranger = |it: &Grant| it.privilege().is_left_to_ranger();
        if change == GrantChange::Grant
            && self.registry.ranger().is_some()
            && command.grants.iter().any(is_of_ranger)
        {
            return Err(conflict(format!(
                "{RANGER_DECIDES}. Add a policy in Ranger. Libra itself grants only the privileges PYTHON, CODE and PATH"
            )));
        }
        let mut changed: Vec<String> = Vec::new();
        let missing = self.registry.grants().filter(|it| it.is_missing).count();
        for grant in &command.grants {
            let text = grant.text();
            let grants = &mut self.registry.records.grants;
            let known = grants.get(&text).map(|record| record.is_missing);
            let record = |is_missing| GrantRecord {
                grant: Some(grant.clone()),
                at_ms: self.now,
                by: self.command.user.clone(),
                is_missing,
            };
            let is_new = match change {
                GrantChange::Unspecified => return Err(malformed("change")),
                GrantChange::Grant if known != Some(false) => {
                    grants.insert(text.clone(), record(false));
                    true
                }
                GrantChange::Revoke => grants.remove(&text).is_some() && known == Some(false),
                GrantChange::Report if known.is_none() && missing + changed.len() < MAX_MISSING => {
                    grants.insert(text.clone(), record(true));
                    true
                }
                GrantChange::Grant | GrantChange::Report => false,
            };
            if is_new {
                changed.push(text);
            }
        }
        let has_changed = !changed.is_empty();
        if has_changed && change != GrantChange::Report {
            self.settings_changed();
            self.emit(event::Kind::GrantsChanged(GrantsChanged {
                grants: changed,
                revoked: change == GrantChange::Revoke,
            }));
        }
        Ok(done(has_changed))
    }
}
