//! Creates, lists and revokes the tokens that Libra issues.

use std::time::Duration;

use libra_config::Authentication;
use libra_proto::registry::{Members, PutToken, RevokeToken, TokenRecord, applied, command};
use libra_proto::types::UserName;
use libra_raft::registry::Registry;
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::{Allowed, Caller, ErrorCode, FieldError, Role, Service, ServiceError};

/// The role of a token that only allows to read tables.
pub const READER: &str = "reader";
/// Every token begins with this, so that people and secret scanners recognize it.
const PREFIX: &str = "libra_";
/// Id and user of the bootstrap token. Operators set this token in the configuration.
pub(crate) const BOOTSTRAP: &str = "bootstrap";
/// User of the first administrator's token, if there is no bootstrap token.
pub const FIRST_ADMIN: &str = "admin";
/// User of Libra's own actions, in the registry and in Spark.
const LIBRA: &str = "libra";
const MAX_GROUP_BYTES: usize = 256;
/// Maximum lifetime of a token: ten years.
const MAX_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

/// Parameters of a new token.
#[derive(Debug, Clone)]
pub struct NewToken {
    pub user: String,
    pub groups: Vec<String>,
    /// `admin`, `viewer`, `reader` (only reads tables) or empty (an ordinary user).
    pub role: String,
    /// `None` = the token never expires.
    pub lifetime: Option<Duration>,
}

impl Service {
    /// Creates a token. Returns the token, which cannot be shown again, and its record.
    ///
    /// # Errors
    /// When a value is not allowed, the caller is no admin, or there is no leader.
    pub async fn create_token(
        &self,
        caller: &Caller,
        new: NewToken,
    ) -> Result<(String, TokenRecord), ServiceError> {
        caller.may_administer()?;
        self.make_token(caller, new, false).await
    }

    /// Creates a token. Returns the token and its record. `is_login` is true if the token belongs to a login with a
    /// browser.
    pub(crate) async fn make_token(
        &self,
        caller: &Caller,
        new: NewToken,
        is_login: bool,
    ) -> Result<(String, TokenRecord), ServiceError> {
        validate(&new)?;
        let lifetime = new.lifetime.unwrap_or_default();
        let record = TokenRecord {
            user: new.user,
            groups: new.groups,
            role: new.role,
            expires_at_ms: match u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX) {
                0 => 0,
                millis => self.now_ms().saturating_add(millis),
            },
            created_by: caller.user.to_string(),
            is_login,
            ..TokenRecord::default()
        };
        let (token, record) = new_token(record);
        let put = PutToken {
            token: Some(record.clone()),
            first_admin: false,
        };
        self.propose(caller, command::Kind::PutToken(put)).await?;
        let record = self.view(|registry| registry.token(&record.id).cloned());
        Ok((token, record.unwrap_or_default()))
    }

    /// Returns the records of all tokens, sorted by id. They do not contain the secrets.
    ///
    /// # Errors
    /// When the caller is no admin, or there is no leader.
    pub async fn tokens(&self, caller: &Caller) -> Result<Vec<TokenRecord>, ServiceError> {
        caller.may_administer()?;
        self.catch_up(caller).await?;
        Ok(self.view(|registry| registry.tokens().cloned().collect()))
    }

    /// Revokes a token, and cancels the statements that were submitted with it. Returns whether the token was active
    /// before, and a log index. Each node that has applied the log up to this index refuses the token.
    ///
    /// # Errors
    /// When there is no such token, it is the last one for administrators, the caller is no admin, or there is no
    /// leader.
    pub async fn revoke_token(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<(bool, u64), ServiceError> {
        caller.may_administer()?;
        self.catch_up(caller).await?;
        let revoke = RevokeToken {
            id: id.to_owned(),
            while_valid: self.other_admins(id)?,
            cancels_statements: true,
        };
        let applied = self
            .propose(caller, command::Kind::RevokeToken(revoke))
            .await?;
        let changed = matches!(applied, applied::Result::Done(done) if done.changed);
        Ok((changed, self.applied_index()))
    }

    /// Returns the ids of all valid tokens of administrators except `id`. The command that revokes `id` contains this
    /// list: the registry refuses the command if no token in the list is valid any more. Empty if the token `id` can
    /// be revoked in any case.
    ///
    /// # Errors
    /// When no administrator could log in without the token `id`.
    fn other_admins(&self, id: &str) -> Result<Vec<String>, ServiceError> {
        let security = &self.inner.options.config.security;
        let is_external =
            |method: &_| matches!(method, Authentication::Jwt | Authentication::Certificate);
        let has_other_way = security.admins != Members::default()
            && (self.has_sign_on() || self.authentication_methods().iter().any(is_external));
        if has_other_way || !self.requires_authentication() {
            return Ok(Vec::new());
        }
        let now_ms = self.now_ms();
        let all: Vec<_> = self.view(|registry| {
            let is_first = admins(registry).count() == 1;
            let valid = registry.tokens().filter(|token| {
                let is_over = token.expires_at_ms != 0 && token.expires_at_ms <= now_ms;
                // The bootstrap token is no longer valid once another administrator's token has been created.
                let has_ended = token.id == BOOTSTRAP && !is_first;
                token.revoked_at_ms == 0 && !is_over && !has_ended
            });
            let admins = valid.filter(|token| {
                let by_user = !is_built_in_user(&token.user)
                    && self.role("", &token.user, &token.groups) == Role::Admin;
                by_user || token.role == Role::Admin.label()
            });
            admins.map(|token| token.id.clone()).collect()
        });
        if !all.iter().any(|it| it == id) {
            return Ok(Vec::new());
        }
        let others: Vec<_> = all.into_iter().filter(|it| it != id).collect();
        if others.is_empty() {
            let message = format!("without the token `{id}` nobody could administer the cluster");
            return Err(ServiceError::new(ErrorCode::LastAdmin, message));
        }
        Ok(others)
    }
}

/// Creates a token with a new id and secret. The other fields of its record come from `record`. Returns the token and
/// its record.
pub fn new_token(record: TokenRecord) -> (String, TokenRecord) {
    let mut id = Uuid::new_v4().simple().to_string();
    id.truncate(12);
    let secret = random_secret();
    let token = format!("{PREFIX}{id}_{secret}");
    let hash = hash(&secret);
    (token, TokenRecord { id, hash, ..record })
}

/// Returns a secret with 244 random bits from the operating system.
pub fn random_secret() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

/// Returns the registry's record for the bootstrap token.
pub fn bootstrap_record(token: &str) -> TokenRecord {
    TokenRecord {
        id: BOOTSTRAP.to_owned(),
        hash: hash(token),
        user: BOOTSTRAP.to_owned(),
        ..TokenRecord::default()
    }
}

/// The tokens with the role of an administrator, including those that are no longer valid.
pub(crate) fn admins(registry: &Registry) -> impl Iterator<Item = &TokenRecord> {
    let tokens = registry.tokens();
    tokens.filter(|token| token.role == Role::Admin.label())
}

/// Splits a token of Libra into its id and its secret; `None` if the token has another form.
pub(crate) fn parts(token: &str) -> Option<(&str, &str)> {
    token.strip_prefix(PREFIX)?.split_once('_')
}

pub(crate) fn hash(secret: &str) -> Vec<u8> {
    Sha256::digest(secret.as_bytes()).to_vec()
}

/// Whether this is the name of one of Libra's built-in users. Users may not have such a name, because their statements
/// would then belong to the built-in user.
pub(crate) fn is_built_in_user(name: &str) -> bool {
    [BOOTSTRAP, FIRST_ADMIN, LIBRA].contains(&name) || name == UserName::anonymous().as_str()
}

fn validate(new: &NewToken) -> Result<(), ServiceError> {
    let mut errors = Vec::new();
    if is_built_in_user(&new.user) {
        let allowed = "a name that Libra does not use itself, as it does `admin`, `anonymous`, `bootstrap` and `libra`";
        errors.push(FieldError::new("user", &*new.user, allowed));
    }
    if let Err(error) = new.user.parse::<UserName>() {
        errors.push(FieldError::new("user", &*new.user, error.allowed));
    }
    let fits = |name: &&String| {
        !name.is_empty() && name.len() <= MAX_GROUP_BYTES && !name.contains(char::is_control)
    };
    if let Some(group) = new.groups.iter().find(|group| !fits(group)) {
        let allowed = format!("names of 1 to {MAX_GROUP_BYTES} bytes");
        errors.push(FieldError::new("groups", &**group, allowed));
    }
    let roles = ["", Role::Admin.label(), Role::Viewer.label(), READER];
    if !roles.contains(&new.role.as_str()) {
        errors.push(FieldError::new(
            "role",
            &*new.role,
            Allowed::one_of(&roles[1..]),
        ));
    }
    if let Some(lifetime) = new.lifetime.filter(|lifetime| *lifetime > MAX_LIFETIME) {
        let days = lifetime.as_secs() / 86_400;
        errors.push(FieldError::new(
            "lifetime",
            format!("{days} days"),
            "at most 3650 days",
        ));
    }
    if errors.is_empty() {
        Ok(())
    } else {
        Err(ServiceError::invalid_fields(errors))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_kept_as_a_hash_only() {
        let (token, record) = new_token(TokenRecord::default());
        let (id, secret) = parts(&token).unwrap();
        assert_eq!(
            (id, hash(secret)),
            (record.id.as_str(), record.hash.clone())
        );
        assert!(!format!("{record:?}").contains(secret));
        assert_ne!(new_token(TokenRecord::default()).0, token);
    }

    #[test]
    fn nobody_gets_a_token_for_a_user_of_libra_itself() {
        for user in ["admin", "anonymous", "bootstrap", "libra"] {
            for role in ["", "admin"] {
                let new = NewToken {
                    user: user.to_owned(),
                    groups: Vec::new(),
                    role: role.to_owned(),
                    lifetime: None,
                };
                assert_eq!(
                    validate(&new).unwrap_err().fields[0].field,
                    "user",
                    "{user}"
                );
            }
        }
    }

    #[test]
    fn everything_wrong_is_named_at_once() {
        let new = NewToken {
            user: "a b".to_owned(),
            groups: vec![String::new()],
            role: "root".to_owned(),
            lifetime: Some(MAX_LIFETIME * 2),
        };
        let error = validate(&new).unwrap_err();
        let fields: Vec<_> = error.fields.iter().map(|it| it.field.as_str()).collect();
        assert_eq!(fields, ["user", "groups", "role", "lifetime"]);
    }
}
