//! Asks an identity provider for its URLs (OpenID Connect Discovery).

use std::time::Duration;

use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// After this time, the identity provider is asked for its URLs again.
const MAX_AGE: Duration = Duration::from_secs(300);
/// If the identity provider did not return its URLs, it is asked again after this time.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(1);
/// Timeout of a request to the identity provider.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The URLs of the identity provider, one for each kind of request.
#[derive(Debug, Clone, Deserialize)]
pub struct Endpoints {
    issuer: String,
    pub authorization_endpoint: String,
    pub token_endpoint: String,
    pub jwks_uri: String,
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

/// Returns an HTTP client for a request to `url`, which belongs to the identity provider.
pub fn client(url: &str) -> Result<reqwest::Client, String> {
    let client = libra_api::http_client(url).timeout(REQUEST_TIMEOUT).build();
    client.map_err(|error| error.to_string())
}

/// Sends the request, and returns the body of the response. An HTTP status of 400 or more is an error.
pub(crate) async fn text_of(request: reqwest::RequestBuilder) -> Result<String, String> {
    let response = async { request.send().await?.error_for_status()?.text().await };
    response.await.map_err(|error| error.to_string())
}
