//! Use cases: what may this user do, and who may read this table?

use std::collections::BTreeSet;

use futures::future::join_all;
use libra_actors::spark::GrantMessage;
use libra_api::{Policy, PrivilegesOfUser, Reason};
use libra_proto::registry::{Grant, GrantRecord, ObjectKind, Privilege};
use libra_proto::types::{EVERYONE, Naming, RANGER_DECIDES};

use super::objects::Resolved;
use crate::auth::tokens::why_locked_out;
use crate::caller::forbidden;
use crate::privileges::grants::{is_left_to_ranger, owners_of};
use crate::privileges::rules::{Sources, gives};
use crate::{Caller, PrivilegeService, ServiceError};

const NO_OWNERS: &str = "This list omits privileges that come from ownership: no Spark server is available to look up the owners";

/// A question about the privileges of one user.
#[derive(Debug, Clone, Copy, Default)]
pub struct PrivilegeQuestion<'a> {
    pub user: &'a str,
    /// `None` = all privileges. Each privilege but `PYTHON` and `CODE` needs an object.
    pub privilege: Option<&'a str>,
    /// A name that begins with its catalog, or a path. `None` = all objects.
    pub object: Option<&'a str>,
    /// Without an object, Spark must read all catalogs to find what the user owns. True leaves that out.
    pub skips_search: bool,
}

/// Who may do what with a table, a schema or a catalog.
#[derive(Debug, Clone)]
pub struct ObjectPrivileges {
    /// Only the kind and the name of this grant are used.
    pub object: Grant,
    /// `None` if no Spark server has answered. Then the owners are missing too.
    pub exists: Option<bool>,
    /// The owners of the object and of its schema, each as a grant of `OWN`.
    pub owners: Vec<Grant>,
    /// The grants on the object, and on its schema and catalog.
    pub grants: Vec<GrantRecord>,
    /// The users who may read it, by name. Users who are locked out, such as disabled ones, are left out.
    pub readers: Vec<(String, Vec<Reason>)>,
    /// False if `grants` and `readers` have only what concerns the caller.
    pub is_complete: bool,
    /// Whether the caller may grant and revoke privileges on it.
    pub may_manage: bool,
    /// Those of its policies that the caller may see.
    pub policies: Vec<Policy>,
    /// If Ranger decides, `grants` and `readers` are empty.
    pub has_ranger: bool,
}

impl PrivilegeService {
    /// Says what a user may do, and why.
    ///
    /// # Errors
    /// When the question is not valid, or there is no leader. When a plain user asks about another one, and does not own
    /// the object.
    pub async fn privileges_of_user(
        &self,
        caller: &Caller,
        question: PrivilegeQuestion<'_>,
    ) -> Result<PrivilegesOfUser, ServiceError> {
        let user = question.user.strip_prefix("user:").unwrap_or(question.user);
        let mut object = object_of(&question)?;
        let privilege = question
            .privilege
            .and(object.as_ref())
            .map(Grant::privilege);
        self.core.catch_up(caller).await?;
        let (mut owners, mut warnings) = match &mut object {
            Some(object) => self.owners_or_warning(caller, object).await,
            None if question.skips_search || !caller.sees(user) => Default::default(),
            None => self.owned_or_warnings(caller, user).await,
        };
        if !caller.sees(user)
            && !object
                .as_ref()
                .is_some_and(|it| self.may_manage(caller, it, &owners))
        {
            return Err(forbidden(format!(
                "`{}` may not see the privileges of `{user}`. Only admins, viewers and the object's owners may",
                caller.user()
            )));
        }
        let access = match user == caller.user().as_str() {
            true => self.statement_access(caller),
            false => self.access_of(user),
        };
        let grants = self.granted(|it| {
            it.applies_to_user(user, &access.groups) && gives(it, privilege, object.as_ref())
        });
        let grants = grants.into_iter().filter_map(|it| it.grant).collect();
        if self.has_ranger() && privilege.is_none_or(Privilege::is_left_to_ranger) {
            owners.clear();
            warnings = vec![format!(
                "{RANGER_DECIDES}, so these privileges are missing here"
            )];
        }
        let reasons =
            Sources::new(self.authorization_is_on(), owners, grants).reasons(user, &access);
        let now_ms = self.core.now_ms();
        let is_locked_out = self
            .core
            .view(|it| why_locked_out(it, user, now_ms).is_some());
        let is_certain = warnings.is_empty() || !reasons.is_empty() || is_locked_out;
        warnings.extend(
            self.doubt_about(user)
                .filter(|_| user != caller.user().as_str()),
        );
        Ok(PrivilegesOfUser {
            user: user.to_owned(),
            allowed: (privilege.is_some() && is_certain)
                .then_some(!reasons.is_empty() && !is_locked_out),
            reasons,
            warnings,
        })
    }

    /// Says who owns an object, and who may read it. `name` is as in SQL after `ON`.
    ///
    /// # Errors
    /// When the name is not valid, or there is no leader.
    pub async fn privileges_on_object(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<ObjectPrivileges, ServiceError> {
        let object = Grant::parse(Privilege::Select.label(), name, EVERYONE, Naming::Sql)
            .map_err(|error| ServiceError::invalid("name", name, error.allowed))?;
        self.core.catch_up(caller).await?;
        let Resolved {
            object, in_catalog, ..
        } = self.resolve(caller, &object).await;
        let owners = owners_of(in_catalog.as_ref());
        let may_manage = self.may_manage(caller, &object, &owners);
        let is_complete = may_manage || caller.sees_only().is_none();
        let own_name = caller.user().as_str();
        let grants = self.granted(|it| {
            gives(it, None, Some(&object))
                && (is_complete || it.applies_to_user(own_name, caller.groups()))
        });
        let to_read = grants.iter().filter_map(|it| it.grant.clone());
        let to_read = to_read.filter(|it| gives(it, Some(Privilege::Select), None));
        let sources = Sources::new(
            self.authorization_is_on(),
            owners.clone(),
            to_read.collect(),
        );
        let mut readers = match is_complete {
            true => self.reasons_of_all_users(&sources),
            false => vec![(
                own_name.to_owned(),
                sources.reasons(own_name, &self.statement_access(caller)),
            )],
        };
        let has_ranger = self.has_ranger();
        readers.retain(|(_, reasons)| !reasons.is_empty() && !has_ranger);
        Ok(ObjectPrivileges {
            policies: self.visible_policies(caller, &self.policies_on(Some(&object)), &owners),
            has_ranger,
            object,
            exists: in_catalog.map(|it| it.exists),
            owners,
            grants,
            readers,
            is_complete,
            may_manage,
        })
    }

    /// Says why a user can use no privilege. `None` for a known user who is not locked out.
    pub(super) fn doubt_about(&self, user: &str) -> Option<String> {
        let now_ms = self.core.now_ms();
        if let Some(reason) = self.core.view(|it| why_locked_out(it, user, now_ms)) {
            return Some(format!("{user} {reason}, and can use no privilege"));
        }
        let to = user.to_owned();
        self.principals().doubt(&Grant {
            to,
            ..Grant::default()
        })
    }

    /// The grants in force that match `is_wanted`, except those about which Ranger decides.
    pub(super) fn granted(&self, is_wanted: impl Fn(&Grant) -> bool) -> Vec<GrantRecord> {
        self.core.view(|registry| {
            let granted = registry.grants().filter(|it| !it.is_missing);
            granted
                .filter(|it| {
                    it.grant
                        .as_ref()
                        .is_some_and(|it| is_wanted(it) && !is_left_to_ranger(registry, it))
                })
                .cloned()
                .collect()
        })
    }

    fn reasons_of_all_users(&self, sources: &Sources) -> Vec<(String, Vec<Reason>)> {
        let now_ms = self.core.now_ms();
        let users: BTreeSet<String> = self.core.view(|registry| {
            let users = registry
                .users()
                .map(|it| &it.user)
                .chain(sources.named_users());
            users
                .filter(|it| why_locked_out(registry, it, now_ms).is_none())
                .cloned()
                .collect()
        });
        let with_reasons = users.into_iter().map(|user| {
            let reasons = sources.reasons(&user, &self.access_of(&user));
            (user, reasons)
        });
        with_reasons.collect()
    }

    /// Returns the object's owners, or a warning if Spark has not reported them. Also gives `object` its canonical
    /// name.
    pub(super) async fn owners_or_warning(
        &self,
        caller: &Caller,
        object: &mut Grant,
    ) -> (Vec<Grant>, Vec<String>) {
        let resolved = self.resolve(caller, object).await;
        *object = resolved.object;
        let in_catalog = resolved.in_catalog;
        let has_owner = matches!(object.kind(), ObjectKind::Table | ObjectKind::Schema);
        let warning = (has_owner && in_catalog.is_none()).then(|| NO_OWNERS.to_owned());
        (
            owners_of(in_catalog.as_ref()),
            warning.into_iter().collect(),
        )
    }

    pub(super) async fn owned_or_warnings(
        &self,
        caller: &Caller,
        user: &str,
    ) -> (Vec<Grant>, Vec<String>) {
        // A search takes no slot, so it shares the limit of other queries of the catalog.
        let Ok(_permit) = self.core.name_queries.try_acquire() else {
            return (Vec::new(), vec![NO_OWNERS.to_owned()]);
        };
        let servers = self.for_caller(caller, &self.server_for_each_catalog().await);
        let answers = join_all(servers.iter().map(|it| it.owned_objects(user))).await;
        let (mut owned, mut warnings) = (Vec::new(), self.unreached_catalogs(&servers));
        for answer in answers {
            let Ok(Some(answer)) = answer else {
                warnings.push("A catalog search on a Spark server timed out".to_owned());
                continue;
            };
            owned.extend(answer.objects.iter().filter_map(GrantMessage::to_grant));
            warnings.extend(answer.problems);
        }
        // The details name servers and tables that a user may not see.
        if !warnings.is_empty() && caller.may_observe().is_err() {
            warnings = vec!["Spark cannot read the owners of some objects".to_owned()];
        }
        owned.sort_by(|a, b| a.name.cmp(&b.name));
        owned.dedup();
        (owned, warnings)
    }
}

/// The privilege and the object of a question. `None` if it is about all objects.
fn object_of(question: &PrivilegeQuestion<'_>) -> Result<Option<Grant>, ServiceError> {
    let object = question.object.unwrap_or_default();
    let parsed = match question.privilege {
        Some(privilege) => Grant::parse(privilege, object, EVERYONE, Naming::Full),
        None if object.is_empty() => return Ok(None),
        None => Grant::parse_object(object, Naming::Full),
    };
    parsed.map(Some).map_err(|error| {
        let value = question.privilege.filter(|_| error.field == "privilege");
        ServiceError::invalid(error.field, value.unwrap_or(object), error.allowed)
    })
}
