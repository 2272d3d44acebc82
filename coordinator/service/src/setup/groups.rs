//! The section `groups`. External memberships are no part of it.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use libra_proto::admin::SetupGroup;
use libra_proto::registry::ChangeGroup;
use libra_proto::registry::command::Kind;
use libra_raft::registry::Registry;

use super::planner::{GROUPS, Planner};
use crate::auth::tokens::{name_error, user_name_error};

pub(super) fn export(registry: &Registry) -> Vec<SetupGroup> {
    let groups = members(registry).into_iter();
    groups
        .map(|(name, members)| SetupGroup {
            name,
            members: Vec::from_iter(members),
        })
        .collect()
}

fn members(registry: &Registry) -> BTreeMap<String, BTreeSet<String>> {
    let mut groups = BTreeMap::<_, BTreeSet<_>>::new();
    for user in registry.users() {
        for group in &user.own_groups {
            groups
                .entry(group.clone())
                .or_default()
                .insert(user.user.clone());
        }
    }
    groups
}

impl Planner<'_> {
    pub(super) fn groups(&mut self, items: &[SetupGroup]) {
        self.distinct(GROUPS, items.iter().map(|it| &it.name));
        let mut unlisted = members(self.registry);
        for (position, SetupGroup { name, members }) in items.iter().enumerate() {
            let path = format!("{GROUPS}[{position}]");
            self.mistakes_in(&path, name_error("name", name));
            self.principals.add_groups(slice::from_ref(name));
            let (present, mut wanted) =
                (unlisted.entry(name.clone()).or_default(), BTreeSet::new());
            for (position, written) in members.iter().enumerate() {
                let mut user = written.clone();
                if !present.contains(written) {
                    user = self.service.auth.user_named(written);
                    self.mistakes_in(
                        &path,
                        user_name_error(&format!("members[{position}]"), &user),
                    );
                    self.principals.add_user(&user, &[], false);
                }
                wanted.insert(user);
            }
            self.change_members(name, &wanted - present, false);
            present.retain(|it| !wanted.contains(it));
        }
        if self.prunes(GROUPS) {
            for (name, users) in unlisted {
                self.change_members(&name, users, true);
            }
        }
    }

    fn change_members(&mut self, group: &str, users: BTreeSet<String>, remove: bool) {
        for user in &users {
            if remove {
                self.difference(GROUPS, group, "members", Some(user), None);
                self.plan.leavers.push(user.clone());
                let external = self.registry.user(user).map(|it| it.external_groups());
                if external.unwrap_or_default().iter().any(|it| it == group) {
                    self.warnings.insert(format!(
                        "`{user}` stays in `{group}` through an external login."
                    ));
                }
            } else {
                self.difference(GROUPS, group, "members", None, Some(user));
            }
        }
        if !users.is_empty() {
            let change = ChangeGroup {
                group: group.to_owned(),
                users: Vec::from_iter(users),
                remove,
                forget_external: Vec::new(),
            };
            self.step(GROUPS, group, Kind::ChangeGroup(change));
        }
    }
}
