//! Changes row filters, column masks and hidden columns.
//!
//! **Invariant:** while there are policies, the setting `authorization` is `on`.

use libra_proto::events::{PolicyChanged, event};
use libra_proto::registry::{
    AuthorizationMode, ChangePolicy, Policy, PolicyAction, PolicyKind, PolicyRecord,
    ReassignPolicies, Rejection, RejectionCode,
};
use libra_proto::types::RANGER_DECIDES;
use prost::Message as _;

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;

// Every node and every Spark server keeps all policies in memory.
const MAX_POLICY_BYTES: usize = 16 << 10;
const MAX_BINDINGS_BYTES: usize = 64 << 10;
const MAX_TOTAL_BYTES: usize = 8 << 20;
/// This quota keeps one user from exhausting the total limit.
const MAX_AUTHOR_BYTES: usize = 2 << 20;
const MAX_PER_TABLE: usize = 100;

pub(super) fn conflict(message: impl Into<String>) -> Rejection {
    reject(RejectionCode::PolicyConflict, message)
}

impl Step<'_> {
    pub(crate) fn change_policy(&mut self, command: &ChangePolicy) -> Outcome {
        let policy = command.policy.as_ref().ok_or_else(|| malformed("policy"))?;
        let key = (policy.table.clone(), policy.name.clone());
        let known = self.registry.records.policies.get(&key);
        let known = known.and_then(|it| it.policy.clone());
        match (command.action(), known) {
            (PolicyAction::Unspecified, _) => Err(malformed("action")),
            (PolicyAction::DropIfExists, None) => Ok(done(false)),
            (PolicyAction::Drop, None) => Err(conflict(format!(
                "There is no policy {}. SHOW POLICIES lists them",
                policy.label()
            ))),
            (PolicyAction::Drop | PolicyAction::DropIfExists, Some(known)) => {
                self.registry.records.policies.remove(&key);
                self.policy_changed("dropped", &known);
                Ok(done(true))
            }
            (action @ (PolicyAction::Create | PolicyAction::Replace), known) => {
                self.check_policies_allowed()?;
                if action == PolicyAction::Create && known.is_some() {
                    return Err(conflict(format!(
                        "The policy {} exists already. CREATE OR REPLACE POLICY changes it",
                        policy.label()
                    )));
                }
                if known.as_ref() == Some(policy) {
                    return Ok(done(false));
                }
                self.check_policy(policy)?;
                let record = PolicyRecord {
                    policy: Some(policy.clone()),
                    at_ms: self.now,
                };
                self.registry.records.policies.insert(key, record);
                self.policy_changed(known.map_or("created", |_| "replaced"), policy);
                Ok(done(true))
            }
        }
    }

    fn check_policies_allowed(&self) -> Result<(), Rejection> {
        if self.registry.ranger().is_some() {
            return Err(conflict(format!(
                "{RANGER_DECIDES}. Create row filters and masks in Ranger"
            )));
        }
        if self.registry.authorization_mode() != AuthorizationMode::On {
            return Err(conflict(
                "A policy needs the setting `authorization` to be `on`. An administrator can run: libra admin settings set authorization on",
            ));
        }
        Ok(())
    }

    /// Checks a new policy against the limits, and against all other policies except the replaced one.
    fn check_policy(&self, policy: &Policy) -> Result<(), Rejection> {
        let is_complete = match policy.kind() {
            PolicyKind::Unspecified => false,
            PolicyKind::RowFilter => !policy.expression.is_empty(),
            PolicyKind::ColumnMask => !policy.expression.is_empty() && !policy.columns.is_empty(),
            PolicyKind::HideColumns => !policy.columns.is_empty(),
        };
        let has_names =
            !(policy.table.is_empty() || policy.name.is_empty() || policy.to.is_empty());
        if !is_complete || !has_names || policy.author.is_empty() {
            return Err(malformed("policy"));
        }
        let others = || {
            let all = self.registry.policies();
            all.filter(|it| (&it.table, &it.name) != (&policy.table, &policy.name))
        };
        let of_table = || others().filter(|it| it.table == policy.table);
        let is_mask = |it: &&Policy| it.kind() == PolicyKind::ColumnMask;
        for mask in of_table().filter(is_mask).filter(|_| is_mask(&policy)) {
            if let Some(column) = mask.columns.iter().find(|it| policy.columns.contains(it)) {
                return Err(conflict(format!(
                    "The column {column} already has a mask: {}. A column can have only one, so replace or drop that \
                     mask",
                    mask.label()
                )));
            }
        }
        let bytes = policy.encoded_len();
        let of_author = others().filter(|it| it.author == policy.author);
        let of_author = bytes + of_author.map(Policy::encoded_len).sum::<usize>();
        let total = bytes + others().map(Policy::encoded_len).sum::<usize>();
        let limits = [
            (
                bytes - policy.bindings.len(),
                MAX_POLICY_BYTES,
                "bytes in one policy",
            ),
            (
                policy.bindings.len(),
                MAX_BINDINGS_BYTES,
                "bytes in the resolved names of one policy",
            ),
            (
                of_table().count() + 1,
                MAX_PER_TABLE,
                "policies on one table",
            ),
            (
                of_author,
                MAX_AUTHOR_BYTES,
                "bytes in the policies of one author",
            ),
            (total, MAX_TOTAL_BYTES, "bytes in all policies"),
        ];
        match limits.into_iter().find(|(used, limit, _)| used > limit) {
            Some((used, limit, what)) => Err(conflict(format!(
                "This change would result in {used} {what}; allowed: {limit}. Replace long value lists or many \
                 policies with a row filter that reads a mapping table"
            ))),
            None => Ok(()),
        }
    }

    /// Refuses a setting with which Spark would ignore the policies.
    pub(crate) fn check_authorization_mode(
        &self,
        wanted: AuthorizationMode,
    ) -> Result<(), Rejection> {
        match self.registry.policies().next() {
            Some(first) if wanted != AuthorizationMode::On => Err(conflict(format!(
                "The setting `authorization` must stay `on` while there are policies, such as {}. SHOW POLICIES lists them. Remove each with DROP POLICY first",
                first.label()
            ))),
            _ => Ok(()),
        }
    }

    pub(crate) fn reassign_policies(&mut self, command: &ReassignPolicies) -> Outcome {
        if command.to.is_empty() || command.to == command.from {
            return Err(malformed("to"));
        }
        let records = self.registry.records.policies.values_mut();
        let policies = records.filter_map(|it| it.policy.as_mut());
        let mut moved = Vec::new();
        for policy in policies.filter(|it| it.author == command.from) {
            policy.author.clone_from(&command.to);
            moved.push(policy.clone());
        }
        for policy in &moved {
            self.policy_changed("reassigned", policy);
        }
        Ok(done(!moved.is_empty()))
    }

    fn policy_changed(&mut self, action: &str, policy: &Policy) {
        self.settings_changed();
        self.emit(event::Kind::PolicyChanged(PolicyChanged {
            action: action.to_owned(),
            policy: policy.text(),
            author: policy.author.clone(),
        }));
    }
}
