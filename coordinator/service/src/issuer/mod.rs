//! Use cases: trades Spark's tickets for tokens that name the user to a catalog, and publishes the keys of these tokens.
//!
//! **Invariant:** tokens are neither stored nor logged, and none of them is a login for Libra.

mod trials;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use libra_config::{Authentication, Secret};
use libra_identity::discovery::RedeemError;
use libra_identity::issuer::{AccessToken, Exchanger, IssuerKeys, SigningKey, TokenClaims};
use parking_lot::Mutex;
use serde_json::{Value, json};
use uuid::Uuid;

use self::trials::LastChecks;
use crate::auth::shares::Shares;
use crate::caller::forbidden;
use crate::clock::now_ms;
use crate::spark::tickets::Ticket;
use crate::{AuthService, Caller, ErrorCode, Limit, ServiceError, ServiceOptions};

/// This node as an issuer.
pub(crate) struct Issuer {
    url: String,
    keys: Arc<IssuerKeys>,
    /// The catalogs with `identity: user`, by name.
    catalogs: BTreeMap<String, UserCatalog>,
    were_keys_fetched: AtomicBool,
    checks: Mutex<LastChecks>,
    /// Counted apart from the requests of clients, whose polls must not starve the statements that they wait for.
    requests: Shares,
}

struct UserCatalog {
    audience: String,
    exchanger: Option<Exchanger>,
}

impl Issuer {
    /// `None` if this node is no issuer.
    pub(crate) fn new(options: &ServiceOptions) -> Option<Self> {
        let config = &options.config;
        let catalog = |name: &str| {
            let login = config.catalogs[name].clone();
            let (audience, exchanger) = (login.audience, login.exchange.map(Exchanger::new));
            (
                name.to_owned(),
                UserCatalog {
                    audience,
                    exchanger,
                },
            )
        };
        Some(Self {
            url: config.issuer.url.clone()?,
            keys: options.issuer_keys.clone()?,
            catalogs: config.user_catalogs().map(catalog).collect(),
            were_keys_fetched: AtomicBool::new(false),
            checks: Mutex::default(),
            requests: Shares::default(),
        })
    }
}

impl AuthService {
    /// The URL of this node as an issuer.
    ///
    /// # Errors
    /// When this node is no issuer.
    pub fn issuer_url(&self) -> Result<&str, ServiceError> {
        Ok(&self.issuer()?.url)
    }

    /// The public keys, as a JSON Web Key Set. Needs no leader. `is_trial` is true if a coordinator asks, not a
    /// catalog.
    ///
    /// # Errors
    /// When this node is no issuer.
    pub fn public_keys(&self, is_trial: bool) -> Result<Value, ServiceError> {
        let issuer = self.issuer()?;
        issuer
            .were_keys_fetched
            .fetch_or(!is_trial, Ordering::Relaxed);
        let keys = issuer.keys.signing_keys();
        Ok(json!({"keys": Vec::from_iter(keys.iter().map(|it| &it.public))}))
    }

    /// Returns a token of the ticket's user for one catalog. Refusals go to the audit log.
    ///
    /// # Errors
    /// `Unauthenticated` if this node does not know the ticket's key or the catalog; another node may. `Forbidden` or
    /// `UserDisabled` if the ticket no longer counts, or the identity provider refuses the user.
    pub async fn catalog_token(
        &self,
        caller: &Caller,
        ticket: &str,
        catalog: &str,
    ) -> Result<AccessToken, ServiceError> {
        let issuer = self.issuer()?;
        let (ticket, known) = (
            issuer.keys.verify_ticket::<Ticket>(ticket),
            issuer.catalogs.get(catalog),
        );
        let unknown = |message: &str| Err(ServiceError::new(ErrorCode::Unauthenticated, message));
        let outcome = match (&ticket, known) {
            (None, _) => {
                unknown("no key in this node's libra.issuer.ticket-keys has signed the ticket")
            }
            (_, None) => {
                unknown("the catalog does not have `identity: user` in this node's libra.catalogs")
            }
            (Some(ticket), Some(catalog)) => self.trade_ticket(caller, ticket, catalog).await,
        };
        if let Err(error) = &outcome {
            // An unknown catalog name is not logged, because it may be a secret in the wrong field.
            let request = format!(
                "token for the catalog {}",
                known.map_or("(unknown)", |_| catalog)
            );
            let user = ticket.as_ref().map(|it| it.user.as_str());
            self.core
                .audit_refusal_of(user, "", caller.client.parse().ok(), &request, error);
        }
        outcome
    }

    async fn trade_ticket(
        &self,
        caller: &Caller,
        ticket: &Ticket,
        catalog: &UserCatalog,
    ) -> Result<AccessToken, ServiceError> {
        let (issuer, config) = (self.issuer()?, self.core.config());
        let lifetime = config.issuer.token_lifetime.as_secs();
        let _held = issuer
            .requests
            .holder(config, ticket.user.parse().ok())
            .hold(Limit::Requests, 1)?;
        let user = self.core.user_of_ticket(caller, ticket).await?;
        let groups = self.core.view(|registry| ticket.groups(registry));
        let (keys, now) = (issuer.keys.signing_keys(), now_ms() / 1_000);
        self.issue_token(&keys[0], catalog, &user, &groups, now..now + lifetime)
            .await
    }

    /// Signs a token, and exchanges it if the catalog needs that. `validity` is in seconds since the Unix epoch.
    async fn issue_token(
        &self,
        key: &SigningKey,
        catalog: &UserCatalog,
        user: &str,
        groups: &[String],
        validity: Range<u64>,
    ) -> Result<AccessToken, ServiceError> {
        let claims = TokenClaims {
            iss: self.issuer_url()?,
            aud: &catalog.audience,
            sub: user,
            preferred_username: user,
            groups,
            iat: validity.start,
            exp: validity.end,
            jti: Uuid::new_v4().to_string(),
        };
        let own = AccessToken {
            token: Secret::new(key.sign(&claims).map_err(ServiceError::internal)?),
            expires_in: validity.end - validity.start,
        };
        let Some(exchanger) = &catalog.exchanger else {
            return Ok(own);
        };
        let exchanged = exchanger
            .exchange(&own)
            .await
            .map_err(|error| match error {
                RedeemError::Refused(message) => forbidden(message),
                RedeemError::Unavailable(message) => {
                    ServiceError::new(ErrorCode::NoIdentityProvider, message)
                }
            })?;
        if self
            .core
            .options
            .config
            .security
            .accepts(Authentication::Jwt)
            && self
                .provider
                .is_addressed_to_libra(exchanged.token.reveal())
        {
            let message = "the identity provider's token would also log in to Libra: request an audience other than \
                 libra.security.jwt.audience";
            return Err(ServiceError::new(ErrorCode::NoIdentityProvider, message));
        }
        Ok(exchanged)
    }

    fn issuer(&self) -> Result<&Issuer, ServiceError> {
        let message = "this node issues no tokens for catalogs: libra.issuer.url is not set";
        self.issuer
            .as_ref()
            .ok_or_else(|| ServiceError::new(ErrorCode::NotFound, message))
    }
}
