//! Gets a token with the user's Kerberos ticket.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use libra_api::LoginToken;
use libra_gssapi::Service;
use reqwest::Url;
use reqwest::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use serde_json::Value;
use thiserror::Error;

use super::EXIT_FAILED;
use super::credential::{Certificates, Credential};
use super::report::Failure;
use super::rest::client;

/// Why a ticket gives no token.
#[derive(Debug, Error)]
pub(super) enum TicketError {
    #[error(transparent)]
    Kerberos(#[from] libra_gssapi::Error),
    #[error("the coordinator does not answer")]
    NoResponse(#[from] reqwest::Error),
    #[error("the coordinator refuses the ticket: {0}")]
    Refused(String),
    #[error("Kerberos mutual authentication failed: the server did not prove that it is {0}")]
    NoProof(String),
}

impl From<TicketError> for Failure {
    fn from(error: TicketError) -> Self {
        Self::new(EXIT_FAILED, &error)
    }
}

/// Asks the coordinator at `url` for a token. It blocks while it asks the KDC: the command has nothing else to do.
pub(super) async fn token(
    url: &str,
    certificates: &Certificates,
    timeout: Duration,
) -> Result<String, TicketError> {
    let host = Url::parse(url).ok();
    let service = format!(
        "HTTP@{}",
        host.as_ref().and_then(Url::host_str).unwrap_or_default()
    );
    let ticket = libra_gssapi::Credential::of_user()?;
    let login = ticket.request(Service::AtHost(&service))?;
    let credential = Credential {
        token: None,
        certificates: certificates.clone(),
    };
    let http = client(url, &credential)?.timeout(timeout).build()?;
    let authorization = format!("Negotiate {}", BASE64_STANDARD.encode(&login.token));
    let request = http.post(format!("{url}/api/v1/me/token"));
    let response = request.header(AUTHORIZATION, authorization).send().await?;
    let status = response.status();
    let mut challenges = response.headers().get_all(WWW_AUTHENTICATE).iter();
    let reply = challenges.find_map(|it| it.as_bytes().strip_prefix(b"Negotiate"));
    let reply = reply.and_then(|it| BASE64_STANDARD.decode(it.trim_ascii()).ok());
    if !status.is_success() {
        let problem: Value = response.json().await.unwrap_or_default();
        let why = match problem["detail"].as_str() {
            _ if reply.is_none() && matches!(status.as_u16(), 401 | 403) => {
                "libra.security.authentication does not have `kerberos`"
            }
            Some(detail) => detail,
            None => status.as_str(),
        };
        return Err(TicketError::Refused(why.to_owned()));
    }
    login
        .verify(&reply.unwrap_or_default())
        .map_err(|_| TicketError::NoProof(service))?;
    Ok(response.json::<LoginToken>().await?.token)
}
