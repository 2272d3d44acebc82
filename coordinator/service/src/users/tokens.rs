//! Use cases: create, list and revoke tokens.

use libra_config::Authentication;
use libra_proto::admin::{RevokeTokenResponse, Token};
use libra_proto::registry::{Members, RevokeToken, command};

use crate::auth::tokens::{NewToken, READER, describe_token, is_active, is_built_in_user};
use crate::{Caller, ErrorCode, Role, ServiceError, UserService};

impl UserService {
    /// Creates a token. Returns the token, which cannot be shown again, and its record.
    ///
    /// # Errors
    /// When a value is not allowed, the user is disabled, the caller is no admin, or there is no leader.
    pub async fn create_token(
        &self,
        caller: &Caller,
        new: NewToken,
    ) -> Result<(String, Token), ServiceError> {
        caller.may_administer()?;
        let new = NewToken {
            user: self.auth.user_named(&new.user),
            ..new
        };
        let (secret, record) = self.auth.make_token(caller, new, None).await?;
        self.core.registry.handle.wait_applied_by_all().await;
        let now_ms = self.core.now_ms();
        Ok((
            secret,
            self.core.view(|it| describe_token(it, &record, now_ms)),
        ))
    }

    /// Returns all tokens without their secrets, sorted by user and age.
    ///
    /// # Errors
    /// When the caller is no admin, or there is no leader.
    pub async fn tokens(&self, caller: &Caller) -> Result<Vec<Token>, ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        let now_ms = self.core.now_ms();
        let mut tokens: Vec<_> = self.core.view(|it| {
            it.tokens()
                .map(|token| describe_token(it, token, now_ms))
                .collect()
        });
        tokens.sort_by(|a, b| (&a.user, a.created_at_ms).cmp(&(&b.user, b.created_at_ms)));
        Ok(tokens)
    }

    /// Revokes a token, and cancels the statements that were submitted with it. The response says whether the token was
    /// active before. Afterwards no node accepts it.
    ///
    /// # Errors
    /// When there is no such token, it is the last one for administrators, the caller is no admin, or there is no
    /// leader.
    pub async fn revoke_token(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<RevokeTokenResponse, ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        let revoke = RevokeToken {
            id: id.to_owned(),
            while_valid: self.other_admins(id)?,
            cancels_statements: true,
        };
        let user = self
            .core
            .view(|registry| registry.token(id).map(|it| it.user.clone()));
        let admins = self.privileges.admins_among(user.as_slice());
        let changed = self
            .core
            .change_on_all_nodes(caller, command::Kind::RevokeToken(revoke))
            .await?;
        let warnings = self.privileges.warnings_about_former_admins(&admins);
        Ok(RevokeTokenResponse { changed, warnings })
    }

    /// Returns the ids of all valid tokens of administrators except `id`. The command that revokes `id` contains this
    /// list: the registry refuses the command if no token in the list is valid any more. Empty if the token `id` can
    /// be revoked in any case.
    ///
    /// # Errors
    /// When no administrator could log in without the token `id`.
    fn other_admins(&self, id: &str) -> Result<Vec<String>, ServiceError> {
        let security = &self.core.options.config.security;
        let is_external =
            |method: &_| matches!(method, Authentication::Jwt | Authentication::Certificate);
        let has_other_way = security.admins != Members::default()
            && (self.auth.has_sign_on()
                || self.auth.authentication_methods().iter().any(is_external));
        if has_other_way || !self.auth.requires_authentication() {
            return Ok(Vec::new());
        }
        let now_ms = self.core.now_ms();
        let all: Vec<_> = self.core.view(|registry| {
            let valid = registry.tokens().filter(|it| {
                is_active(registry, it) && !it.has_ended(now_ms) && !registry.is_disabled(&it.user)
            });
            let admins = valid.filter(|token| {
                let by_user = token.role != READER
                    && !is_built_in_user(&token.user)
                    && self
                        .auth
                        .role("", &token.user, &registry.groups_of_token(token))
                        == Role::Admin;
                by_user || token.role == Role::Admin.label()
            });
            admins.map(|token| token.id.clone()).collect()
        });
        if !all.iter().any(|it| it == id) {
            return Ok(Vec::new());
        }
        let others: Vec<_> = all.into_iter().filter(|it| it != id).collect();
        if others.is_empty() {
            let message =
                format!("cannot revoke `{id}`: without it nobody could administer the cluster");
            return Err(ServiceError::new(ErrorCode::LastAdmin, message));
        }
        Ok(others)
    }
}
