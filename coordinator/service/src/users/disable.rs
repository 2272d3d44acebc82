//! Disables users, and enables them again.

use libra_proto::admin::{ChangeUserResponse, UserWork};
use libra_proto::registry::{DisableUser, command};

use super::lists::work_of;
use crate::auth::tokens::user_name_error;
use crate::{Caller, ErrorCode, ServiceError, UserService};

impl UserService {
    /// Locks a user out of all nodes, and ends their sessions, statements and batches. Tokens, groups, grants and tables
    /// stay. With `force`, Libra need not know the user.
    ///
    /// # Errors
    /// When the user is unknown, built in or the caller, the caller is no admin, or there is no leader.
    pub async fn disable_user(
        &self,
        caller: &Caller,
        name: &str,
        force: bool,
    ) -> Result<ChangeUserResponse, ServiceError> {
        caller.may_administer()?;
        let name = &*self.auth.user_named(name);
        ServiceError::check_fields(user_name_error("user", name))?;
        if caller.user().as_str() == name {
            return Err(ServiceError::new(
                ErrorCode::OwnAccount,
                format!("`{name}` is your own user"),
            ));
        }
        self.core.catch_up(caller).await?;
        let (is_known, work) = self
            .core
            .view(|it| (it.user(name).is_some(), work_of(it, name)));
        // An unknown name is refused, so that a typo does not make the administrator believe that the user is locked
        // out.
        if !is_known && !force && work == UserWork::default() {
            let message = format!(
                "Libra knows no user `{name}`. Use the option `force` to disable a user who has never connected"
            );
            return Err(ServiceError::new(ErrorCode::UserNotFound, message));
        }
        let mut outcome = self.set_disabled(caller, name, true).await?;
        outcome.stopped = outcome.changed.then_some(work);
        if !self.privileges.admins_among(&[name.to_owned()]).is_empty() {
            outcome.warnings.push(format!(
                "Views owned by {name} still run with an administrator's privileges. Transfer them before you remove the \
                 user's administrator token or group: libra admin users reassign-owned {name} --to USER"
            ));
        }
        if !self.auth.requires_authentication() {
            outcome.warnings.push(
                "Authentication is off, so this user can still connect under another name."
                    .to_owned(),
            );
        }
        Ok(outcome)
    }

    /// Lets a disabled user in again, with the tokens that they had.
    ///
    /// # Errors
    /// When there is no such user, the caller is no admin, or there is no leader.
    pub async fn enable_user(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<ChangeUserResponse, ServiceError> {
        caller.may_administer()?;
        let name = &*self.auth.user_named(name);
        self.user(caller, name).await?;
        self.set_disabled(caller, name, false).await
    }

    async fn set_disabled(
        &self,
        caller: &Caller,
        name: &str,
        disabled: bool,
    ) -> Result<ChangeUserResponse, ServiceError> {
        let change = command::Kind::DisableUser(DisableUser {
            user: name.to_owned(),
            disabled,
        });
        let changed = self.core.change_on_all_nodes(caller, change).await?;
        let user = self
            .user(&caller.clone().with_stale_reads(true), name)
            .await?
            .user;
        Ok(ChangeUserResponse {
            changed,
            user,
            ..ChangeUserResponse::default()
        })
    }
}
