//! The HTTP client of the commands that speak REST.

use std::io;
use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Certificate, Identity};
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::EXIT_FAILED;
use super::coordinators::Coordinators;
use super::credential::Credential;
use super::report::Failure;

/// Why the answer of a coordinator cannot be shown.
#[derive(Debug, Error)]
pub(super) enum ShowError {
    #[error("{url} does not answer")]
    NoResponse {
        url: String,
        #[source]
        source: reqwest::Error,
    },
    #[error("cannot write to the terminal")]
    Output(#[from] io::Error),
}

impl From<ShowError> for Failure {
    fn from(error: ShowError) -> Self {
        Self::new(EXIT_FAILED, &error)
    }
}

/// Reads from the first coordinator that answers, without retries.
pub(super) struct Reader {
    http: reqwest::Client,
    coordinators: Coordinators,
}

impl Reader {
    /// `timeout` limits each request.
    pub(super) fn new(
        coordinators: &Coordinators,
        credential: &Credential,
        timeout: Duration,
    ) -> Result<Self, ShowError> {
        let url = coordinators.current();
        let http = client(url, credential).and_then(|http| http.timeout(timeout).build());
        Ok(Self {
            http: http.map_err(|error| no_response(url, error))?,
            coordinators: coordinators.clone(),
        })
    }

    /// Gets the JSON at `path` below `/api/v1/`.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ShowError> {
        let get = |url: &str| {
            let request = self.http.get(format!("{url}/api/v1/{path}"));
            async { request.send().await?.error_for_status()?.json().await }
        };
        let is_outage =
            |error: &reqwest::Error| error.status().is_none_or(|it| it.is_server_error());
        let body = self.coordinators.first_answer(is_outage, get).await;
        body.map_err(|error| no_response(&self.coordinators.to_string(), error))
    }
}

fn no_response(url: &str, error: reqwest::Error) -> ShowError {
    ShowError::NoResponse {
        url: url.to_owned(),
        source: error.without_url(),
    }
}

/// An HTTP client that sends `credential` to the coordinator at `url`.
///
/// # Errors
/// When a certificate is not in PEM format.
pub(super) fn client(
    url: &str,
    credential: &Credential,
) -> Result<reqwest::ClientBuilder, reqwest::Error> {
    let mut headers = HeaderMap::new();
    let bearer = credential.token.as_ref();
    let bearer = bearer.and_then(|it| HeaderValue::from_str(&format!("Bearer {it}")).ok());
    if let Some(mut bearer) = bearer {
        bearer.set_sensitive(true);
        headers.insert(AUTHORIZATION, bearer);
    }
    let mut client = libra_api::http_client(url).default_headers(headers);
    if let Some(ca) = &credential.certificates.ca {
        client = client.tls_certs_only(Certificate::from_pem_bundle(ca)?);
    }
    if let Some((certificate, key)) = &credential.certificates.own {
        client = client.identity(Identity::from_pem(&[&certificate[..], key].concat())?);
    }
    Ok(client)
}
