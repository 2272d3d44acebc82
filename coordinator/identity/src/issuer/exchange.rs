//! Exchanges a token of Libra for one of the catalog's own identity provider (RFC 8693, or RFC 7523).

use libra_config::{ExchangeGrant, Secret, TokenExchange};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::discovery::RedeemError::{self, Refused, Unavailable};
use crate::discovery::{REQUEST_TIMEOUT, token_request};

/// A token for a catalog.
#[derive(Debug)]
pub struct AccessToken {
    pub token: Secret,
    /// For how many seconds Spark may use it.
    pub expires_in: u64,
}

/// The client of one provider.
#[derive(Debug)]
pub struct Exchanger {
    settings: TokenExchange,
    client: OnceCell<reqwest::Client>,
}

impl Exchanger {
    pub fn new(settings: TokenExchange) -> Self {
        Self {
            settings,
            client: OnceCell::new(),
        }
    }

    /// Exchanges `own` for the provider's token. Spark may use that token no longer than `own`, so that Libra checks
    /// the user just as often.
    ///
    /// # Errors
    /// `Refused` only if other nodes would be refused too. Users may see the message.
    pub async fn exchange(&self, own: &AccessToken) -> Result<AccessToken, RedeemError> {
        let (status, body) = self.send(own).await.map_err(|error| {
            tracing::warn!(?error, "the token exchange failed");
            Unavailable("the identity provider does not answer".to_owned())
        })?;
        let token = body["access_token"].as_str();
        if let Some(token) = token.filter(|it| status == 200 && !it.is_empty()) {
            let seconds = &body["expires_in"];
            let seconds = seconds.as_u64().or_else(|| seconds.as_str()?.parse().ok());
            return Ok(AccessToken {
                token: Secret::new(token),
                expires_in: own.expires_in.min(seconds.unwrap_or(u64::MAX)),
            });
        }
        // Only the error code is shown, because a description can quote the request.
        let is_code =
            |it: &&str| it.len() < 40 && it.chars().all(|c| c.is_ascii_lowercase() || c == '_');
        let code = body["error"].as_str().filter(is_code).unwrap_or("no token");
        let message =
            format!("the identity provider answers the token exchange with {status} ({code})");
        let is_about_client = matches!(code, "invalid_client" | "unauthorized_client");
        if matches!(status, 400 | 403) && !is_about_client {
            Err(Refused(message))
        } else {
            Err(Unavailable(message))
        }
    }

    async fn send(&self, own: &AccessToken) -> reqwest::Result<(u16, Value)> {
        let settings = &self.settings;
        // A redirect would send the token to another address.
        let create = || async {
            let client = libra_api::http_client(&settings.url).timeout(REQUEST_TIMEOUT);
            client.redirect(reqwest::redirect::Policy::none()).build()
        };
        let request = self
            .client
            .get_or_try_init(create)
            .await?
            .post(&settings.url);
        let mut fields = match settings.grant {
            ExchangeGrant::TokenExchange => vec![
                (
                    "grant_type",
                    "urn:ietf:params:oauth:grant-type:token-exchange",
                ),
                ("subject_token", own.token.reveal()),
                ("subject_token_type", "urn:ietf:params:oauth:token-type:jwt"),
                (
                    "requested_token_type",
                    "urn:ietf:params:oauth:token-type:access_token",
                ),
            ],
            ExchangeGrant::JwtBearer => vec![
                ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
                ("assertion", own.token.reveal()),
            ],
        };
        fields.extend([
            ("audience", &*settings.audience),
            ("scope", &*settings.scope),
        ]);
        let request = token_request(
            request,
            &settings.client_id,
            settings.client_secret.as_ref(),
            &fields,
        );
        let response = request.send().await?;
        let (status, body) = (response.status().as_u16(), response.bytes().await?);
        Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
    }
}
