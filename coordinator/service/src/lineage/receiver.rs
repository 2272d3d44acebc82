//! Posts events to the receiver, and tells from its answer whether another attempt can help.

use std::error::Error;
use std::time::Duration;

use libra_config::{Config, Secret};
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, StatusCode};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Receiver {
    http: Client,
    url: String,
    api_key: Option<Secret>,
}

/// Why an event was not accepted. The texts have nothing from the body of the response, which could repeat the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failure {
    /// The receiver will never take this event.
    Rejected(String),
    /// The cause may be the event, or the receiver.
    Unclear(String),
    /// The receiver takes no events now, or Libra's settings are wrong.
    Unavailable(String),
}

impl Receiver {
    /// The error says why this node cannot send events.
    pub(super) fn new(config: &Config) -> Result<Self, String> {
        let node = config.node.id;
        let url = config.lineage.url.clone();
        let url = url.ok_or(format!("the leader, node {node}, has no libra.lineage.url"))?;
        // A redirect can turn a POST into a GET, whose success would pass for a delivery.
        let http = libra_api::http_client(&url)
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
            .build()
            .map_err(|it| format!("node {node} has no client for {url}: {}", root_cause(&it)))?;
        let api_key = config.lineage.api_key.clone();
        Ok(Self { http, url, api_key })
    }

    pub(super) async fn post(&self, event: String) -> Result<(), Failure> {
        let url = &self.url;
        let mut request = self.http.post(url).header(CONTENT_TYPE, "application/json");
        if let Some(key) = &self.api_key {
            request = request.bearer_auth(key.reveal());
        }
        let mut response = request.body(event).send().await.map_err(|error| {
            Failure::Unavailable(format!("{url} does not answer: {}", root_cause(&error)))
        })?;
        // A connection is used again only after the end of the body.
        while let Ok(Some(_)) = response.chunk().await {}
        let status = response.status();
        let text = || format!("{url} answers {status}");
        match status {
            _ if status.is_success() => Ok(()),
            StatusCode::BAD_REQUEST
            | StatusCode::CONFLICT
            | StatusCode::PAYLOAD_TOO_LARGE
            | StatusCode::UNPROCESSABLE_ENTITY => Err(Failure::Rejected(text())),
            // A firewall may forbid one text, and a database may fail on one value.
            StatusCode::FORBIDDEN | StatusCode::INTERNAL_SERVER_ERROR => {
                Err(Failure::Unclear(text()))
            }
            _ => Err(Failure::Unavailable(text())),
        }
    }
}

fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    error.source().map_or(error, root_cause)
}
