//! Asks an identity provider for its URLs (OpenID Connect Discovery), and for the ID token of a login.

use std::time::Duration;

use libra_config::{Login, Secret};
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// After this time, the identity provider is asked for its URLs again.
const MAX_AGE: Duration = Duration::from_secs(300);
/// If the identity provider did not return its URLs, it is asked again after this time.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(1);
/// Timeout of a request to the identity provider.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The URLs of the identity provider, one for each kind of request.
#[derive(Debug, Clone, Deserialize)]
pub struct Endpoints {
    issuer: String,
    pub authorization_endpoint: String,
    pub token_endpoint: String,
    pub jwks_uri: String,
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: String,
}

/// Why the provider has given no token.
#[derive(Debug)]
pub enum RedeemError {
    /// The provider does not accept the grant or the client.
    Refused(String),
    /// The provider does not answer, or not with a token.
    Unavailable(String),
}

/// Asks the identity provider `issuer` for its URLs, and caches them.
#[derive(Debug)]
pub struct Discovery {
    issuer: String,
    cached: Mutex<Option<(Instant, Result<Endpoints, String>)>>,
}

impl Discovery {
    pub(crate) fn new(issuer: &str) -> Self {
        Self {
            issuer: issuer.to_owned(),
            cached: Mutex::default(),
        }
    }

    /// Returns the URLs of the identity provider. Concurrent callers share one request.
    pub async fn endpoints(&self) -> Result<Endpoints, String> {
        let mut cached = self.cached.lock().await;
        if let Some((at, response)) = cached.as_ref() {
            let max_age = if response.is_ok() {
                MAX_AGE
            } else {
                MAX_FAILURE_AGE
            };
            if at.elapsed() < max_age {
                return response.clone();
            }
        }
        let response = self.fetch().await;
        *cached = Some((Instant::now(), response.clone()));
        response
    }

    /// Exchanges the authorization code of a login for its ID token, which the caller must check.
    ///
    /// # Errors
    /// When the provider refuses, or is unavailable.
    pub async fn redeem(
        &self,
        login: &Login,
        redirect_uri: &str,
        code: &str,
        verifier: &str,
    ) -> Result<String, RedeemError> {
        use RedeemError::{Refused, Unavailable};
        let url = self.endpoints().await.map_err(Unavailable)?.token_endpoint;
        let request = client(&url).map_err(Unavailable)?.post(&url);
        let fields = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", verifier),
        ];
        let request = token_request(
            request,
            &login.client_id,
            login.client_secret.as_ref(),
            &fields,
        );
        let failed = |error: reqwest::Error| Unavailable(error.to_string());
        let response = request.send().await.map_err(failed)?;
        let (status, text) = (response.status(), response.text().await.map_err(failed)?);
        if status.is_client_error() {
            return Err(Refused(format!("{url} answers {status}: {text:?}")));
        }
        let response: Result<TokenResponse, _> = serde_json::from_str(&text);
        let response = response.map_err(|error| Unavailable(format!("{url}: {error}")))?;
        Ok(response.id_token)
    }

    async fn fetch(&self) -> Result<Endpoints, String> {
        let issuer = &self.issuer;
        let base = issuer.trim_end_matches('/');
        let url = format!("{base}/.well-known/openid-configuration");
        let text = text_of(client(&url)?.get(&url)).await?;
        let endpoints: Endpoints =
            serde_json::from_str(&text).map_err(|error| format!("{url}: {error}"))?;
        if endpoints.issuer != *issuer {
            return Err(format!("{url} is of the issuer `{}`", endpoints.issuer));
        }
        Ok(endpoints)
    }
}

/// Adds the form and the client's credentials to a request for a token. Empty fields are left out.
pub(crate) fn token_request(
    mut request: reqwest::RequestBuilder,
    client_id: &str,
    client_secret: Option<&Secret>,
    fields: &[(&str, &str)],
) -> reqwest::RequestBuilder {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.extend_pairs(fields.iter().filter(|(_, value)| !value.is_empty()));
    if let Some(secret) = client_secret {
        // RFC 6749, 2.3.1: both values are form-encoded before they go into the header `Authorization`.
        let [id, secret] = [client_id, secret.reveal()]
            .map(|text| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>());
        request = request.basic_auth(id, Some(secret));
    } else if !client_id.is_empty() {
        form.append_pair("client_id", client_id);
    }
    request
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(form.finish())
}

/// Returns an HTTP client for a request to `url`, which belongs to the identity provider.
pub(crate) fn client(url: &str) -> Result<reqwest::Client, String> {
    let client = libra_api::http_client(url).timeout(REQUEST_TIMEOUT).build();
    client.map_err(|error| error.to_string())
}

/// Sends the request, and returns the body of the response. An HTTP status of 400 or more is an error.
pub(crate) async fn text_of(request: reqwest::RequestBuilder) -> Result<String, String> {
    let response = async { request.send().await?.error_for_status()?.text().await };
    response.await.map_err(|error| error.to_string())
}
