//! Shows users.

use std::collections::BTreeMap;

use libra_proto::admin::{GetUserResponse, User, UserWork};
use libra_proto::registry::{TokenRecord, UserRecord};
use libra_raft::registry::Registry;

use crate::auth::tokens::{describe_token, is_active};
use crate::{Caller, ErrorCode, Role, ServiceError, UserService};

impl UserService {
    /// Returns all users, sorted by name.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer, or there is no leader.
    pub async fn users(&self, caller: &Caller) -> Result<Vec<User>, ServiceError> {
        caller.may_observe()?;
        self.core.catch_up(caller).await?;
        let now_ms = self.core.now_ms();
        Ok(self.core.view(|registry| {
            let mut tokens: BTreeMap<&str, Vec<&TokenRecord>> = BTreeMap::new();
            for token in live_tokens(registry, now_ms) {
                tokens.entry(&token.user).or_default().push(token);
            }
            let describe = |it: &UserRecord| {
                self.describe_user(it, tokens.get(it.user.as_str()).map_or(&[], Vec::as_slice))
            };
            registry.users().map(describe).collect()
        }))
    }

    /// Returns a user with their work. Administrators and the user also get the tokens, newest first.
    ///
    /// # Errors
    /// When there is no such user, a plain user asks for somebody else, or there is no leader.
    pub async fn user(&self, caller: &Caller, name: &str) -> Result<GetUserResponse, ServiceError> {
        let name = &*self.auth.user_named(name);
        let is_own = caller.user().as_str() == name;
        if !is_own {
            caller.may_observe()?;
        }
        self.core.catch_up(caller).await?;
        let (now_ms, sees_tokens) = (
            self.core.now_ms(),
            is_own || caller.may_administer().is_ok(),
        );
        // The registry learns of a user only a moment after the first request.
        let newcomer = is_own.then(|| UserRecord {
            user: name.to_owned(),
            external: caller.identity().and_then(|it| it.external.clone()),
            ..UserRecord::default()
        });
        self.core.view(|registry| {
            let unknown = || {
                ServiceError::new(
                    ErrorCode::UserNotFound,
                    format!("Libra knows no user `{name}`"),
                )
            };
            let record = registry
                .user(name)
                .or(newcomer.as_ref())
                .ok_or_else(unknown)?;
            let live: Vec<_> = live_tokens(registry, now_ms)
                .filter(|it| it.user == name)
                .collect();
            let tokens = registry
                .tokens()
                .filter(|it| sees_tokens && it.user == name);
            let mut tokens: Vec<_> = tokens
                .map(|it| describe_token(registry, it, now_ms))
                .collect();
            tokens.sort_by_key(|it| std::cmp::Reverse(it.created_at_ms));
            Ok(GetUserResponse {
                user: Some(self.describe_user(record, &live)),
                work: Some(work_of(registry, name)),
                tokens,
            })
        })
    }

    fn describe_user(&self, user: &UserRecord, live_tokens: &[&TokenRecord]) -> User {
        let mut roles = [Role::Admin, Role::Viewer].map(Role::label).into_iter();
        let of_tokens = roles.find(|role| live_tokens.iter().any(|it| it.role == *role));
        User {
            name: user.user.clone(),
            role: self
                .auth
                .role(
                    of_tokens.unwrap_or_default(),
                    &user.user,
                    &user.all_groups(),
                )
                .label()
                .to_owned(),
            groups: user.own_groups.clone(),
            external_groups: user.external_groups().to_vec(),
            external_source: user
                .external
                .as_ref()
                .map_or("", |it| it.source().label())
                .to_owned(),
            external_seen_at_ms: user.external_seen_at_ms,
            last_used_at_ms: user.last_used_at_ms,
            disabled: user.is_disabled(),
            disabled_at_ms: user.disabled_at_ms,
            disabled_by: user.disabled_by.clone(),
            token_count: live_tokens.len() as u64,
        }
    }
}

/// The tokens that have neither expired nor been revoked.
fn live_tokens(registry: &Registry, now_ms: u64) -> impl Iterator<Item = &TokenRecord> {
    registry
        .tokens()
        .filter(move |it| is_active(registry, it) && !it.has_ended(now_ms))
}

pub(super) fn work_of(registry: &Registry, user: &str) -> UserWork {
    UserWork {
        sessions: registry.sessions_of_user(user).count() as u64,
        statements: registry.statements_of_user(user).count() as u64,
        batches: registry.batches_of_user(user).count() as u64,
    }
}
