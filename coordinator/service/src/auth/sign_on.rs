//! Single sign-on: users log in at the identity provider with a browser, and Libra creates a token for them (OpenID
//! Connect, authorization code with PKCE).
//!
//! **Invariant:** no node stores anything about a login in progress, because the browser may return to another node.
//! Instead the browser keeps the *attempt*: a text that begins with a random secret. `state`, `nonce` and the code
//! verifier are hashes of the attempt. So only the browser that started a login can finish it, and nobody can change
//! the attempt.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use libra_config::{Authentication, Login};
use libra_identity::discovery::RedeemError;
use libra_identity::jwt::LEEWAY_SECONDS;
use libra_proto::registry::{GroupSource, RevokeToken, UseKerberosToken, command};
use libra_proto::types::UserName;
use serde::Deserialize;

use crate::auth::tokens::{LOGIN_NAME, hash, is_built_in_user};
use crate::caller::forbidden;
use crate::error::rejection;
use crate::{AuthService, Caller, ErrorCode, Identity, NewToken, ServiceError};

/// Maximum number of logins per user and day. Every login creates a token, which takes some memory on all nodes.
const MAX_LOGINS_PER_DAY: usize = 100;
/// Maximum size of a token in a cookie. Browsers limit a cookie to 4 KiB, including its name and attributes.
const MAX_COOKIE_BYTES: usize = 3_900;

/// Query parameters with which the identity provider sends the browser back to Libra.
#[derive(Debug, Deserialize)]
pub struct AuthorizationResponse {
    code: String,
    state: String,
    /// Issuer of this response (RFC 9207).
    iss: Option<String>,
}

/// Computes a value for a login, such as its `state`, from the attempt. Nobody can compute the value without the
/// attempt.
fn derived(attempt: &str, purpose: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(hash(&format!("{purpose} {attempt}")))
}

impl AuthService {
    /// Whether users can log in with a token.
    pub fn accepts_tokens(&self) -> bool {
        let is_token = |method: &_| matches!(method, Authentication::Token | Authentication::Jwt);
        self.authentication_methods().iter().any(is_token)
    }

    /// Whether users can log in with their password in the LDAP directory.
    pub fn accepts_passwords(&self) -> bool {
        self.authentication_methods()
            .contains(&Authentication::Ldap)
    }

    /// Whether users can log in at the identity provider.
    pub fn has_sign_on(&self) -> bool {
        !self.login().client_id.is_empty()
    }

    fn login(&self) -> &Login {
        &self.core.options.config.security.login
    }

    /// Returns the URL at the identity provider where a login starts. After the login, the provider sends the browser
    /// to `redirect_uri`.
    ///
    /// # Errors
    /// When the provider does not answer.
    pub async fn begin_login(
        &self,
        attempt: &str,
        redirect_uri: &str,
    ) -> Result<String, ServiceError> {
        let endpoints = self.provider.discovery.endpoints().await;
        let endpoint = endpoints.map_err(no_provider)?.authorization_endpoint;
        let verifier = derived(attempt, "verifier");
        let scopes = self.login().scopes.join(" ");
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.login().client_id)
            .append_pair("redirect_uri", redirect_uri)
            .append_pair("scope", format!("openid {scopes}").trim())
            .append_pair("state", &derived(attempt, "state"))
            .append_pair("nonce", &derived(attempt, "nonce"))
            .append_pair(
                "code_challenge",
                &BASE64_URL_SAFE_NO_PAD.encode(hash(&verifier)),
            )
            .append_pair("code_challenge_method", "S256")
            .finish();
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        Ok(format!("{endpoint}{separator}{query}"))
    }

    /// Creates a token for the user who has logged in at the provider. Returns the token and the user's name.
    ///
    /// # Errors
    /// When the response does not belong to the attempt, the provider does not confirm the login, the user may not log
    /// in this way, or there is no leader.
    pub async fn finish_login(
        &self,
        caller: &Caller,
        attempt: &str,
        redirect_uri: &str,
        response: &AuthorizationResponse,
    ) -> Result<(String, String), ServiceError> {
        let issuer = &self.core.options.config.security.jwt.issuer;
        let is_of_issuer = response.iss.as_ref().is_none_or(|iss| iss == issuer);
        if response.state != derived(attempt, "state") || !is_of_issuer {
            return Err(refused(
                "the identity provider's response belongs to another login",
            ));
        }
        let (discovery, verifier) = (&self.provider.discovery, derived(attempt, "verifier"));
        let token = discovery.redeem(self.login(), redirect_uri, &response.code, &verifier);
        let token = token.await.map_err(|error| match error {
            RedeemError::Refused(why) => refused(&why),
            RedeemError::Unavailable(why) => no_provider(why),
        })?;
        let (client_id, nonce) = (&self.login().client_id, derived(attempt, "nonce"));
        let provider = &self.provider;
        let claims = provider.accept_login(&token, client_id, &nonce).await;
        let claims = claims.ok_or_else(|| refused("the ID token is not valid"))?;
        if claims.expires_at_ms.saturating_add(LEEWAY_SECONDS * 1_000) <= self.core.now_ms() {
            return Err(refused("the ID token has expired"));
        }
        let user = self.check_user(&claims.user)?;
        let caller = caller.clone().with_unchecked_name(Some(user));
        let new = NewToken {
            user: claims.user.clone(),
            name: LOGIN_NAME.to_owned(),
            groups: claims.groups,
            role: String::new(),
            lifetime: Some(self.login().lifetime),
        };
        let (token, _) = self
            .make_token(&caller, new, Some(GroupSource::IdentityProvider))
            .await?;
        Ok((token, claims.user))
    }

    /// Returns the token that a browser stores after its user has logged in with `token`. That is `token` itself if
    /// Libra issued it. Other tokens may be too long for a cookie or hold a password, and cannot be revoked. So Libra
    /// creates a token of its own in their place. The new token expires no later than `token`.
    ///
    /// # Errors
    /// When the user has logged in too often, no such token can be created, or there is no leader.
    pub async fn browser_token(
        &self,
        caller: &Caller,
        token: &str,
        identity: &Identity,
    ) -> Result<String, ServiceError> {
        if !identity.token_id.is_empty() {
            return Ok(token.to_owned());
        }
        if !self
            .authentication_methods()
            .contains(&Authentication::Token)
        {
            return if token.len() <= MAX_COOKIE_BYTES {
                Ok(token.to_owned())
            } else {
                let message = format!(
                    "The token has {} bytes, but browsers keep at most {MAX_COOKIE_BYTES}. To use longer tokens, add \
                     `token` to libra.security.authentication.",
                    token.len()
                );
                Err(ServiceError::new(ErrorCode::InvalidRequest, message))
            };
        }
        Ok(self.login_token(caller, LOGIN_NAME).await?.0)
    }

    /// Creates a token with this name in place of the caller's credential, and returns it with its end in milliseconds
    /// since the Unix epoch. It ends no later than that credential.
    ///
    /// # Errors
    /// When the caller acts for another user or has logged in too often, or there is no leader.
    pub async fn login_token(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<(String, u64), ServiceError> {
        let identity = caller
            .identity()
            .filter(|it| it.proxy.is_none() && it.token_id.is_empty());
        let identity = identity
            .ok_or_else(|| forbidden("only a user's own login can get a token".to_owned()))?;
        self.check_logins(identity.user.as_str())?;
        let left_ms = match identity.expires_at_ms {
            0 => u64::MAX,
            end => end.saturating_sub(self.core.now_ms()).max(1),
        };
        let external = identity.external.clone().unwrap_or_default();
        let source = external.source();
        let new = NewToken {
            user: identity.user.to_string(),
            name: name.to_owned(),
            groups: external.names,
            role: String::new(),
            lifetime: Some(self.login().lifetime.min(Duration::from_millis(left_ms))),
        };
        let (token, record) = self.make_token(caller, new, Some(source)).await?;
        self.core.registry.handle.wait_applied_by_all().await;
        Ok((token, record.expires_at_ms))
    }

    /// Records a Kerberos token, so that no node accepts it again.
    ///
    /// # Errors
    /// When the token was used before, the principal has logged in too often, the disk is full, or there is no leader.
    pub async fn use_kerberos_token(
        &self,
        caller: &Caller,
        token: UseKerberosToken,
    ) -> Result<(), ServiceError> {
        let checked = self.core.view(|it| it.check_kerberos_token(&token));
        checked.map_err(|it| rejection::refused(&it))?;
        let command = command::Kind::UseKerberosToken(token);
        let recorded = self.core.propose(caller, command).await;
        recorded.map(drop).map_err(|error| match error.code {
            // The request that came with the token has had no effect.
            ErrorCode::NoLeader => ServiceError::no_leader(false),
            ErrorCode::DiskFull => ServiceError::new(
                error.code,
                "the coordinator's disk is full, so it refuses Kerberos logins",
            ),
            _ => error,
        })
    }

    /// Checks that a user may log in. At some providers users choose their own names, so the names of Libra's
    /// built-in users are refused.
    fn check_user(&self, name: &str) -> Result<UserName, ServiceError> {
        let Ok(user) = name.parse::<UserName>() else {
            return Err(refused(&format!("{name:?} is not allowed as a user name")));
        };
        if is_built_in_user(name) {
            return Err(refused(&format!("`{user}` is a user of Libra itself")));
        }
        self.check_logins(name)?;
        Ok(user)
    }

    fn check_logins(&self, user: &str) -> Result<(), ServiceError> {
        let logins = self.core.view(|registry| {
            let tokens = registry.tokens();
            tokens.filter(|it| it.is_login && it.user == user).count()
        });
        if logins < MAX_LOGINS_PER_DAY {
            return Ok(());
        }
        let message = format!("`{user}` has logged in {MAX_LOGINS_PER_DAY} times within a day");
        Err(ServiceError::new(ErrorCode::TooManyRequests, message))
    }

    /// Revokes the caller's token, if a login created it.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn log_out(&self, caller: &Caller) -> Result<(), ServiceError> {
        let id = caller.identity().map(|it| it.token_id.clone());
        let is_login = |id: &String| {
            self.core
                .view(|it| it.token(id).is_some_and(|it| it.is_login))
        };
        if let Some(id) = id.filter(is_login) {
            let revoke = command::Kind::RevokeToken(RevokeToken {
                id,
                while_valid: Vec::new(),
                // Statements continue after the logout.
                cancels_statements: false,
            });
            self.core.propose(caller, revoke).await?;
        }
        Ok(())
    }
}

fn refused(why: &str) -> ServiceError {
    tracing::warn!("refused a login through the identity provider: {why}");
    ServiceError::new(ErrorCode::Unauthenticated, why)
}

fn no_provider(error: String) -> ServiceError {
    tracing::warn!(error, "the identity provider request failed");
    let message = "the identity provider does not answer: try again later";
    ServiceError::new(ErrorCode::NoIdentityProvider, message)
}
