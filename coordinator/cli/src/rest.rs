//! The HTTP client of the commands that speak REST.

use std::io;

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Certificate, Identity};
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::credential::Credential;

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

impl ShowError {
    /// Converts the error of a request to the coordinator at `url`.
    pub(super) fn no_response(url: &str) -> impl Fn(reqwest::Error) -> Self + Copy {
        move |source| Self::NoResponse {
            url: url.to_owned(),
            source: source.without_url(),
        }
    }
}

/// Sends a GET request, and parses the JSON of the response.
pub(super) async fn get<T: DeserializeOwned>(
    http: &reqwest::Client,
    url: String,
) -> Result<T, reqwest::Error> {
    let response = http.get(url).send().await?;
    response.error_for_status()?.json().await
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
