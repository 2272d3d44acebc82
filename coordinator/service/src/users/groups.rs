//! Shows groups, and changes their members.

use std::collections::BTreeMap;

use libra_proto::admin::{ChangeGroupResponse, ExternalMember, Group};
use libra_proto::registry::{ChangeGroup, GroupSource, command};
use libra_proto::types::sorted_names;
use libra_raft::registry::Registry;

use crate::auth::tokens::{name_error, user_name_error};
use crate::privileges::grants::grants_in_force;
use crate::{Caller, ErrorCode, FieldError, Role, ServiceError, UserService};

const MAX_USERS_PER_CALL: usize = 1_000;

/// Groups by their names.
#[derive(Default)]
struct Groups(BTreeMap<String, Group>);

impl Groups {
    fn entry(&mut self, name: &str) -> &mut Group {
        self.0.entry(name.to_owned()).or_insert_with(|| Group {
            name: name.to_owned(),
            ..Group::default()
        })
    }
}

impl UserService {
    /// Returns the groups that have members, or that a grant, a pool or a role names. Sorted by name.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer, or there is no leader.
    pub async fn groups(&self, caller: &Caller) -> Result<Vec<Group>, ServiceError> {
        caller.may_observe()?;
        self.core.catch_up(caller).await?;
        Ok(self
            .core
            .view(|it| self.all_groups(it))
            .0
            .into_values()
            .collect())
    }

    /// Returns one of [`Self::groups`].
    ///
    /// # Errors
    /// As there, and when there is no such group.
    pub async fn group(&self, caller: &Caller, name: &str) -> Result<Group, ServiceError> {
        let group = self
            .groups(caller)
            .await?
            .into_iter()
            .find(|it| it.name == name);
        group.ok_or_else(|| {
            ServiceError::new(
                ErrorCode::GroupNotFound,
                format!("Libra knows no group `{name}`"),
            )
        })
    }

    fn all_groups(&self, registry: &Registry) -> Groups {
        let mut groups = members(registry);
        for name in grants_in_force(registry).filter_map(|it| it.group()) {
            groups.entry(name).grants += 1;
        }
        for pool in registry.pools().map(|it| self.pools.with_members(it)) {
            for name in sorted_names(
                pool.open_to
                    .iter()
                    .chain(&pool.default_for)
                    .flat_map(|it| &it.groups),
            ) {
                groups.entry(&name).pools.push(pool.name.clone());
            }
        }
        let security = &self.core.options.config.security;
        for (role, members) in [
            (Role::Viewer, &security.viewers),
            (Role::Admin, &security.admins),
        ] {
            for name in &members.groups {
                role.label().clone_into(&mut groups.entry(name).role);
            }
        }
        groups
    }

    /// Adds users to a group. Neither has to exist. The change applies to the users' next requests, on all nodes.
    ///
    /// # Errors
    /// When a name is not allowed, the caller is no admin, or there is no leader.
    pub async fn add_members(
        &self,
        caller: &Caller,
        group: &str,
        users: &[String],
    ) -> Result<ChangeGroupResponse, ServiceError> {
        let users: &[_] = &Vec::from_iter(users.iter().map(|it| self.auth.user_named(it)));
        let change = self.checked_change(caller, group, users).await?;
        let warnings = [
            self.warning_about(users, "New to Libra, so check the spelling", |it, user| {
                it.user(user).is_none()
            }),
            self.warning_about(users, "Disabled", Registry::is_disabled),
            (!self.auth.requires_authentication())
                .then(|| "Authentication is off, so groups have no effect.".to_owned()),
        ];
        self.commit_members(caller, change, warnings.into_iter().flatten().collect())
            .await
    }

    /// Removes users from a group. The change applies to the users' next requests, on all nodes.
    ///
    /// # Errors
    /// As [`Self::add_members`], and when the caller would be no admin afterwards. [`ErrorCode::ExternalGroup`] if a user
    /// was last seen with this group from elsewhere. The memberships that Libra keeps have ended even then.
    pub async fn remove_members(
        &self,
        caller: &Caller,
        group: &str,
        users: &[String],
    ) -> Result<ChangeGroupResponse, ServiceError> {
        let users: &[_] = &Vec::from_iter(users.iter().map(|it| self.auth.user_named(it)));
        let change = self.checked_change(caller, group, users).await?;
        let own = caller
            .identity()
            .filter(|it| users.contains(&it.user.to_string()));
        if own.is_some_and(|own| {
            self.core.view(|it| self.auth.present_role(it, own, group)) != Role::Admin
        }) {
            let message =
                format!("you cannot leave `{group}`: you would lose the administrator role");
            return Err(ServiceError::new(ErrorCode::OwnAccount, message));
        }
        let external = self.core.view(|it| external_members(it, &change));
        let (staying, forgotten): (Vec<_>, Vec<_>) = external
            .into_iter()
            .partition(|(_, source)| self.auth.is_in_use(*source));
        let warning = self.warning_about(users, "Not a member", |it, user| {
            !it.groups_of(user).contains(&change.group)
        });
        let forget_external = forgotten.into_iter().map(|(user, _)| user).collect();
        let change = ChangeGroup {
            remove: true,
            forget_external,
            ..change
        };
        let admins = self.privileges.admins_among(users);
        let mut outcome = self
            .commit_members(caller, change, Vec::from_iter(warning))
            .await?;
        if staying.is_empty() {
            outcome
                .warnings
                .extend(self.privileges.warnings_about_former_admins(&admins));
            return Ok(outcome);
        }
        let sentences = staying.iter().map(|(user, source)| {
            format!(
                "`{user}` stays in `{group}`, {}. ",
                self.where_to_remove(*source)
            )
        });
        let rest = if outcome.changed {
            "The memberships that Libra manages were removed"
        } else {
            "Nothing was changed"
        };
        Err(ServiceError::new(
            ErrorCode::ExternalGroup,
            sentences.collect::<Vec<_>>().concat() + rest,
        ))
    }

    /// Checks the caller and the names, and returns the command that adds the users.
    async fn checked_change(
        &self,
        caller: &Caller,
        group: &str,
        users: &[String],
    ) -> Result<ChangeGroup, ServiceError> {
        caller.may_administer()?;
        let mut errors = Vec::from_iter(name_error("group", group));
        errors.extend(users.iter().find_map(|it| user_name_error("users", it)));
        if !(1..=MAX_USERS_PER_CALL).contains(&users.len()) {
            errors.push(FieldError::new(
                "users",
                format!("{} names", users.len()),
                format!("1 to {MAX_USERS_PER_CALL} names"),
            ));
        }
        ServiceError::check_fields(errors)?;
        self.core.catch_up(caller).await?;
        Ok(ChangeGroup {
            group: group.to_owned(),
            users: sorted_names(users),
            ..ChangeGroup::default()
        })
    }

    async fn commit_members(
        &self,
        caller: &Caller,
        change: ChangeGroup,
        warnings: Vec<String>,
    ) -> Result<ChangeGroupResponse, ServiceError> {
        let name = change.group.clone();
        let changed = self
            .core
            .change_on_all_nodes(caller, command::Kind::ChangeGroup(change))
            .await?;
        let group = Some(
            self.core
                .view(|it| self.all_groups(it))
                .entry(&name)
                .clone(),
        );
        Ok(ChangeGroupResponse {
            changed,
            group,
            warnings,
        })
    }

    /// A warning with the names of the users to whom it applies; `None` if there are none.
    fn warning_about(
        &self,
        users: &[String],
        text: &str,
        applies: impl Fn(&Registry, &str) -> bool,
    ) -> Option<String> {
        let names = self
            .core
            .view(|registry| sorted_names(users.iter().filter(|it| applies(registry, it))));
        (!names.is_empty()).then(|| format!("{text}: {}.", names.join(", ")))
    }

    fn where_to_remove(&self, source: GroupSource) -> String {
        let security = &self.core.options.config.security;
        match source {
            GroupSource::IdentityProvider => format!(
                "a group of the identity provider {}: remove the user there",
                security.jwt.issuer
            ),
            GroupSource::Ldap => format!(
                "a group in LDAP: remove the user at {} (base DN {})",
                security.ldap.url, security.ldap.group_base
            ),
            GroupSource::Certificate => {
                "an organization (O) in the user's certificate: issue a certificate without \
                this organization. The old certificate is valid until it expires"
                    .to_owned()
            }
            GroupSource::Unspecified => "an external group".to_owned(),
        }
    }
}

/// The groups that have members. Only their lists of members are filled in.
fn members(registry: &Registry) -> Groups {
    let mut groups = Groups::default();
    for user in registry.users() {
        for name in &user.own_groups {
            groups.entry(name).members.push(user.user.clone());
        }
        let Some(external) = &user.external else {
            continue;
        };
        for name in &external.names {
            groups.entry(name).external_members.push(ExternalMember {
                user: user.user.clone(),
                source: external.source().label().to_owned(),
                seen_at_ms: user.external_seen_at_ms,
            });
        }
    }
    groups
}

/// The users in `change` whom an external source, such as LDAP, last reported as members of its group.
fn external_members(registry: &Registry, change: &ChangeGroup) -> Vec<(String, GroupSource)> {
    let members = change.users.iter().filter_map(|user| {
        let external = registry.user(user)?.external.as_ref()?;
        external
            .names
            .contains(&change.group)
            .then(|| (user.clone(), external.source()))
    });
    members.collect()
}
