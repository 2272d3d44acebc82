//! Creates, lists and revokes the tokens that Libra issues.

use std::time::Duration;

use libra_proto::admin::Token;
use libra_proto::registry::{GroupSource, PutToken, TokenRecord, command};
use libra_proto::types::UserName;
use libra_raft::registry::Registry;
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::clock::millis;
use crate::{Allowed, AuthService, Caller, FieldError, Role, ServiceError};

/// The role of a token that only allows to read tables.
pub const READER: &str = "reader";
/// Every token begins with this, so that people and secret scanners recognize it.
const PREFIX: &str = "libra_";
/// Id and user of the bootstrap token. Operators set this token in the configuration.
pub(crate) const BOOTSTRAP: &str = "bootstrap";
/// User of the first administrator's token, if there is no bootstrap token.
pub(crate) const FIRST_ADMIN: &str = "admin";
/// User of Libra's own actions, in the registry and in Spark.
const LIBRA: &str = "libra";
/// Maximum length of the name of a group or a token.
const MAX_NAME_BYTES: usize = 256;
/// Name of the tokens that browsers get.
pub const LOGIN_NAME: &str = "console login";
/// Maximum lifetime of a token: ten years.
const MAX_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

/// Parameters of a new token.
#[derive(Debug, Clone, Default)]
pub struct NewToken {
    pub user: String,
    /// What the token is for. May be empty.
    pub name: String,
    /// The user joins these groups.
    pub groups: Vec<String>,
    /// `admin`, `viewer`, `reader` (only reads tables) or empty (an ordinary user).
    pub role: String,
    /// `None` = the token never expires.
    pub lifetime: Option<Duration>,
}

impl AuthService {
    /// Creates a token. Returns the token and its record. `login` is set if the token belongs to a login with a
    /// browser. Then the groups stay with the token.
    pub(crate) async fn make_token(
        &self,
        caller: &Caller,
        new: NewToken,
        login: Option<GroupSource>,
    ) -> Result<(String, TokenRecord), ServiceError> {
        validate(&new)?;
        let lifetime = new.lifetime.unwrap_or_default();
        let record = TokenRecord {
            user: new.user,
            groups: new.groups,
            role: new.role,
            expires_at_ms: match millis(lifetime) {
                0 => 0,
                lifetime_ms => self.core.now_ms().saturating_add(lifetime_ms),
            },
            created_by: caller.user.to_string(),
            name: new.name,
            is_login: login.is_some(),
            group_source: login.unwrap_or_default().into(),
            ..TokenRecord::default()
        };
        let (token, record) = new_token(record);
        let put = PutToken {
            token: Some(record.clone()),
            first_admin: false,
        };
        self.core
            .propose(caller, command::Kind::PutToken(put))
            .await?;
        let record = self
            .core
            .view(|registry| registry.token(&record.id).cloned());
        Ok((token, record.unwrap_or_default()))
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
pub(crate) fn bootstrap_record(token: &str) -> TokenRecord {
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

/// Whether a token is neither revoked nor replaced. The bootstrap token counts as replaced as soon as any administrator
/// gets a token.
pub(crate) fn is_active(registry: &Registry, token: &TokenRecord) -> bool {
    let is_replaced = || token.id == BOOTSTRAP && admins(registry).count() != 1;
    token.revoked_at_ms == 0 && !is_replaced()
}

/// Returns why this user cannot log in. The initial administrators log in only with tokens. Without a valid token they
/// keep their role, so that their views still work.
pub(crate) fn why_locked_out(registry: &Registry, user: &str, now_ms: u64) -> Option<&'static str> {
    if registry.is_disabled(user) {
        return Some("is disabled");
    }
    let mut tokens = registry.tokens().filter(|it| it.user == user).peekable();
    let has_lost_tokens = [BOOTSTRAP, FIRST_ADMIN].contains(&user)
        && tokens.peek().is_some()
        && tokens.all(|it| !is_active(registry, it) || it.has_ended(now_ms));
    has_lost_tokens.then_some("has no valid token")
}

/// A token as operators see it.
pub(crate) fn describe_token(registry: &Registry, token: &TokenRecord, now_ms: u64) -> Token {
    let state = if !is_active(registry, token) {
        "revoked"
    } else if token.has_ended(now_ms) {
        "expired"
    } else if registry.is_disabled(&token.user) {
        "disabled"
    } else {
        "valid"
    };
    Token {
        id: token.id.clone(),
        name: token.name.clone(),
        user: token.user.clone(),
        state: state.to_owned(),
        groups: registry.groups_of_token(token),
        role: token.role.clone(),
        created_at_ms: token.created_at_ms,
        created_by: token.created_by.clone(),
        last_used_at_ms: token.last_used_at_ms,
        expires_at_ms: token.expires_at_ms,
        revoked_at_ms: token.revoked_at_ms,
    }
}

/// Splits a token of Libra into its id and its secret; `None` if the token has another form.
pub(crate) fn parts(token: &str) -> Option<(&str, &str)> {
    token.strip_prefix(PREFIX)?.split_once('_')
}

/// Whether a text has the form of Libra's tokens, even if its end is damaged. A password can begin with `libra_` too.
pub(crate) fn looks_like_token(text: &str) -> bool {
    parts(text)
        .is_some_and(|(_, secret)| secret.bytes().take_while(u8::is_ascii_hexdigit).count() >= 32)
}

pub(crate) fn hash(secret: &str) -> Vec<u8> {
    Sha256::digest(secret.as_bytes()).to_vec()
}

/// Whether this is the name of one of Libra's built-in users. Users may not have such a name, because their statements
/// would then belong to the built-in user.
pub(crate) fn is_built_in_user(name: &str) -> bool {
    [BOOTSTRAP, FIRST_ADMIN, LIBRA].contains(&name) || name == UserName::anonymous().as_str()
}

/// Why a user cannot have this name; `None` if the name is allowed.
pub(crate) fn user_name_error(field: &str, name: &str) -> Option<FieldError> {
    if is_built_in_user(name) {
        let allowed =
            "any name except the reserved names `admin`, `anonymous`, `bootstrap` and `libra`";
        return Some(FieldError::new(field, name, allowed));
    }
    let error = name.parse::<UserName>().err()?;
    Some(FieldError::new(field, name, error.allowed))
}

/// Why a group or a token cannot have this name; `None` if the name is allowed.
pub(crate) fn name_error(field: &str, name: &str) -> Option<FieldError> {
    let fits = (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control);
    let allowed = || format!("names of 1 to {MAX_NAME_BYTES} bytes, without control characters");
    (!fits).then(|| FieldError::new(field, name, allowed()))
}

fn validate(new: &NewToken) -> Result<(), ServiceError> {
    let mut errors = Vec::from_iter(user_name_error("user", &new.user));
    errors.extend(name_error("name", &new.name).filter(|_| !new.name.is_empty()));
    errors.extend(new.groups.iter().find_map(|it| name_error("groups", it)));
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
    ServiceError::check_fields(errors)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_stored_only_as_a_hash() {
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
    fn no_token_is_issued_for_a_reserved_user_name() {
        for user in ["admin", "anonymous", "bootstrap", "libra"] {
            for role in ["", "admin"] {
                let new = NewToken {
                    user: user.to_owned(),
                    role: role.to_owned(),
                    ..NewToken::default()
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
    fn all_invalid_token_fields_are_reported_together() {
        let new = NewToken {
            user: "a b".to_owned(),
            name: String::new(),
            groups: vec![String::new()],
            role: "root".to_owned(),
            lifetime: Some(MAX_LIFETIME * 2),
        };
        let error = validate(&new).unwrap_err();
        let fields: Vec<_> = error.fields.iter().map(|it| it.field.as_str()).collect();
        assert_eq!(fields, ["user", "groups", "role", "lifetime"]);
    }
}
