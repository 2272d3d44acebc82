//! Use case: warnings about views whose owner leaves. A view reads with the privileges of its owner.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use libra_proto::admin::{Guarantee, GuaranteeState};
use libra_proto::registry::UserRecord;
use libra_raft::registry::Registry;

use crate::{Caller, PrivilegeService, ServiceError};

const GUARANTEE: &str = "Views work for their readers";
/// How long Spark may search its catalogs. `doctor` must end within its timeout.
const SEARCH_LIMIT: Duration = Duration::from_secs(5);
/// A finding names at most this many views.
const MAX_NAMED: usize = 10;

/// An owner whose views need attention.
#[derive(Debug, Clone, Copy)]
struct Leaver {
    is_disabled: bool,
    /// The user has had a token with the role `admin`, and is no administrator now.
    was_admin: bool,
    has_valid_token: bool,
}

impl PrivilegeService {
    /// Reports the views of disabled users and of former administrators. Empty while authorization is not on.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer, or there is no leader.
    pub async fn views_at_risk(&self, caller: &Caller) -> Result<Vec<Guarantee>, ServiceError> {
        caller.may_observe()?;
        self.core.catch_up(caller).await?;
        let leavers = self.leavers();
        if leavers.is_empty() || !self.authorization_is_on() {
            return Ok(Vec::new());
        }
        let servers = self.server_for_each_catalog().await;
        let answers = join_all(servers.iter().map(|it| it.views_by_owner(SEARCH_LIMIT))).await;
        let mut reports = Vec::new();
        for (server, answer) in servers.iter().zip(answers) {
            let report = |(state, reason, remedy): (GuaranteeState, String, String)| Guarantee {
                server: server.address().name().to_owned(),
                guarantee: GUARANTEE.to_owned(),
                state: state.into(),
                reason,
                cure: remedy,
            };
            let Ok(Some(views)) = answer else {
                let reason = "the search of Spark's catalogs timed out".to_owned();
                let remedy =
                    "open a user's page in the console to see the objects they own".to_owned();
                reports.push(report((GuaranteeState::Unspecified, reason, remedy)));
                continue;
            };
            let owners = leavers
                .iter()
                .filter_map(|(user, it)| Some(it.describe(user, views.get(user)?)));
            reports.extend(owners.map(report));
        }
        Ok(reports)
    }

    fn leavers(&self) -> BTreeMap<String, Leaver> {
        let (admins, now_ms) = (
            &self.core.options().config.security.admins,
            self.core.now_ms(),
        );
        self.core.view(|registry| {
            let mut tokens: BTreeMap<&str, (bool, bool)> = BTreeMap::new();
            for token in registry.tokens() {
                let (has_admin, has_valid) = tokens.entry(&token.user).or_default();
                *has_admin |= token.is_admin();
                *has_valid |= !token.has_ended(now_ms);
            }
            let leaver = |user: &UserRecord| {
                let (has_admin, has_valid_token) =
                    tokens.get(user.user.as_str()).copied().unwrap_or_default();
                let leaver = Leaver {
                    is_disabled: user.is_disabled(),
                    was_admin: has_admin && !user.access(admins).is_admin,
                    has_valid_token,
                };
                (leaver.is_disabled || leaver.was_admin).then(|| (user.user.clone(), leaver))
            };
            registry.users().filter_map(leaver).collect()
        })
    }

    /// Those of `users` whose views have an administrator's privileges. Empty while authorization is not on.
    pub(crate) fn admins_among(&self, users: &[String]) -> Vec<String> {
        let (admins, is_on) = (
            &self.core.options().config.security.admins,
            self.authorization_is_on(),
        );
        let is_admin = |registry: &Registry, name: &str| {
            registry
                .user(name)
                .is_some_and(|it| it.access(admins).is_admin)
        };
        self.core.view(|registry| {
            users
                .iter()
                .filter(|it| is_on && is_admin(registry, it))
                .cloned()
                .collect()
        })
    }

    /// A warning for each user who has lost the role since [`Self::admins_among`] returned `admins_before`.
    pub(crate) fn warnings_about_former_admins(&self, admins_before: &[String]) -> Vec<String> {
        let admins_now = self.admins_among(admins_before);
        let former = admins_before.iter().filter(|it| !admins_now.contains(it));
        let warning = |user: &String| {
            format!(
                "{user} is no longer an administrator. Queries on views owned by {user} now fail, unless {user} has \
                 grants on the underlying tables. Read each view's query, and run ALTER VIEW … OWNER TO. The console \
                 lists these views on the page of {user}."
            )
        };
        former.map(warning).collect()
    }
}

impl Leaver {
    /// State, reason and remedy for the views of this user.
    fn describe(self, user: &str, views: &[String]) -> (GuaranteeState, String, String) {
        let mut named = views[..views.len().min(MAX_NAMED)].join(", ");
        if views.len() > MAX_NAMED {
            named.push_str(&format!(" and {} more", views.len() - MAX_NAMED));
        }
        let reassign_owned = format!("libra admin users reassign-owned {user} --to USER");
        if !self.was_admin {
            let reason = format!(
                "{user} is disabled, and still owns {named}. These views run with the privileges of {user}, and fail if \
                 {user} loses a grant, group or admin token that they need"
            );
            return (GuaranteeState::Limited, reason, reassign_owned);
        }
        // Somebody who still works here may have all the grants that their views need.
        let has_left = self.is_disabled || !self.has_valid_token;
        let state = if has_left {
            GuaranteeState::Off
        } else {
            GuaranteeState::Limited
        };
        let reason = format!(
            "{user} is no longer an administrator, and still owns {named}. These views fail unless {user} has grants \
             on the underlying tables"
        );
        let remedy = format!(
            "{reassign_owned}. This command does not transfer views that already fail. For those, review the query, and \
             run ALTER VIEW … OWNER TO"
        );
        (state, reason, remedy)
    }
}
