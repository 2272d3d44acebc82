//! Applies many changes of the setup as one command.
//!
//! **Invariant:** nobody sees the state between two steps.

use std::collections::BTreeSet;

use libra_proto::registry::command::Kind;
use libra_proto::registry::{ChangeSetup, Command, Rejection, RejectionCode};
use libra_proto::types::SECOND_LEVEL;
use prost::Message as _;
use xxhash_rust::xxh3::Xxh3;

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;
use crate::state::Registry;

impl Registry {
    /// Changes with the settings, server groups, pools, groups, grants and policies, and not with the work of users.
    pub fn setup_hash(&self) -> u64 {
        let (records, mut hash) = (&self.records, Xxh3::new());
        let mut add = |kind: u8, name: &str, value: &[u8]| {
            hash.update(&[kind]);
            for part in [name.as_bytes(), value] {
                hash.update(&(part.len() as u64).to_be_bytes());
                hash.update(part);
            }
        };
        add(
            0,
            "",
            &records.settings.map_or(0, |it| it.version).to_be_bytes(),
        );
        for (name, group) in &records.server_groups {
            add(1, name, &group.revision.to_be_bytes());
        }
        for (name, pool) in &records.pools {
            add(2, name, &pool.encode_to_vec());
        }
        for (name, user) in &records.users {
            for group in &user.own_groups {
                add(3, name, group.as_bytes());
            }
        }
        for (text, _) in records.grants.iter().filter(|(_, it)| !it.is_missing) {
            add(4, text, &[]);
        }
        for policy in self.policies() {
            add(5, "", &policy.encode_to_vec());
        }
        hash.digest()
    }

    /// Applies the steps of a [`ChangeSetup`] to this copy of the registry, and returns the copy.
    ///
    /// # Errors
    /// The position of the step that would be refused, and the reason.
    pub fn after_steps(mut self, steps: &[Command]) -> Result<Self, (usize, Rejection)> {
        let mut step = Step {
            now: self.records.clock_ms,
            registry: &mut self,
            changes: &mut Vec::new(),
            events: Vec::new(),
            touched: BTreeSet::new(),
            command: &Command::default(),
            asked_by: None,
        };
        step.run_all(steps)?;
        Ok(self)
    }
}

impl Step<'_> {
    pub(crate) fn change_setup(&mut self, command: &ChangeSetup) -> Outcome {
        if self.registry.feature_level() < SECOND_LEVEL {
            return Err(malformed("command"));
        }
        if command.expected_hash != self.registry.setup_hash() {
            return Err(reject(RejectionCode::SettingsVersion, "setup"));
        }
        // The removal of a server group also changes sessions and servers, so only a whole copy can undo the steps.
        let (before, earlier_changes) = (self.registry.clone(), self.changes.len());
        if let Err((_, rejection)) = self.run_all(&command.steps) {
            *self.registry = before;
            self.changes.truncate(earlier_changes);
            self.events.clear();
            self.touched.clear();
            return Err(rejection);
        }
        Ok(done(!self.events.is_empty()))
    }

    fn run_all(&mut self, steps: &[Command]) -> Result<(), (usize, Rejection)> {
        for (position, step) in steps.iter().enumerate() {
            let outcome = match step.kind {
                Some(
                    Kind::PutSettings(_)
                    | Kind::PutServerGroup(_)
                    | Kind::RemoveServerGroup(_)
                    | Kind::PutPool(_)
                    | Kind::DeletePool(_)
                    | Kind::ChangeGroup(_)
                    | Kind::ChangeGrants(_)
                    | Kind::ChangePolicy(_),
                ) => self.run(step),
                _ => Err(malformed("steps")),
            };
            outcome.map_err(|rejection| (position, rejection))?;
        }
        Ok(())
    }
}
