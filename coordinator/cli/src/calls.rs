//! Calls of the REST API that are repeated while the connection is broken, or the cluster has no leader.
//!
//! **Invariant:** a call that changes something has an Idempotency-Key, or has the same effect when it is repeated.

use std::time::{Duration, Instant};

use libra_api::Problem;
use reqwest::{Method, RequestBuilder, Response, StatusCode, header};
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::credential::Credential;
use super::report::innermost;
use super::rest;

/// How long a request is retried after its first error. A broken connection or a missing leader causes retries.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay before a retry if the response has no `Retry-After` header.
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// Maximum delay that a `Retry-After` header can set.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum pause while a response is received.
const READ_TIMEOUT: Duration = Duration::from_secs(100);

/// What to do if the connection is refused.
#[derive(Clone, Copy)]
pub(crate) enum OnRefused {
    /// Fail: the URL is probably wrong.
    Fail,
    /// Retry: a coordinator has answered before, so it is probably being restarted.
    Retry,
}

/// Why a call has failed.
#[derive(Debug, Error)]
pub(crate) enum CallError {
    /// The connection was refused.
    #[error("cannot reach {url} ({cause}): {}", advice(cause))]
    Unreachable { url: String, cause: String },
    /// The connection still failed after all retries.
    #[error("{action}")]
    Connection {
        action: &'static str,
        source: reqwest::Error,
    },
    #[error("{status}{}", problem.as_deref().map(problem_text).unwrap_or_default())]
    Refused {
        status: u16,
        /// `None` if the response has no problem document, because it comes from a proxy, for example.
        problem: Option<Box<Problem>>,
    },
    /// The response does not match the API.
    #[error("{action}: the answer is not valid JSON from Libra")]
    InvalidResponse {
        action: &'static str,
        source: serde_json::Error,
    },
}

/// A client of one coordinator.
pub(crate) struct Calls {
    http: reqwest::Client,
    base: String,
    /// The user for whom an administrator acts.
    user: Option<String>,
}

impl Calls {
    /// Creates a client for the coordinator at `url`. `agent` is the name of the command.
    pub(crate) fn new(
        url: &str,
        credential: &Credential,
        agent: &str,
        user: Option<String>,
    ) -> Result<Self, CallError> {
        Self::with_timeout(url, credential, agent, user, Some(READ_TIMEOUT))
    }

    /// Like [`Self::new`], for requests whose bodies take long to send. These requests have no read timeout, because
    /// reqwest counts the sending time too. If the coordinator's machine vanishes, TCP notices within about a minute.
    pub(crate) fn for_uploads(
        url: &str,
        credential: &Credential,
        agent: &str,
        user: Option<String>,
    ) -> Result<Self, CallError> {
        Self::with_timeout(url, credential, agent, user, None)
    }

    fn with_timeout(
        url: &str,
        credential: &Credential,
        agent: &str,
        user: Option<String>,
        read_timeout: Option<Duration>,
    ) -> Result<Self, CallError> {
        let http = rest::client(url, credential).and_then(|http| {
            let http = http
                .user_agent(format!("{agent}/{}", env!("CARGO_PKG_VERSION")))
                .connect_timeout(CONNECT_TIMEOUT);
            match read_timeout {
                Some(timeout) => http.read_timeout(timeout).build(),
                None => http.build(),
            }
        });
        let http = http.map_err(|source| CallError::Connection {
            action: "making an HTTP client",
            source,
        })?;
        Ok(Self {
            http,
            base: url.trim_end_matches('/').to_owned(),
            user,
        })
    }

    /// The address of the coordinator.
    pub(crate) fn base(&self) -> &str {
        &self.base
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.base));
        match &self.user {
            Some(user) => request.header("X-Libra-User", user),
            None => request,
        }
    }

    /// Sends a request, and parses the JSON in the response. `action` describes the request in errors.
    pub(crate) async fn json<T: DeserializeOwned>(
        &self,
        action: &'static str,
        on_refused: OnRefused,
        request: impl Fn() -> RequestBuilder,
    ) -> Result<T, CallError> {
        let response = self.send(action, on_refused, &request).await?;
        let mut text = response.text().await;
        if text.is_err() {
            // The coordinator has handled the request, but the connection broke during the response.
            let response = self.send(action, OnRefused::Retry, &request).await?;
            text = response.text().await;
        }
        let text = text.map_err(|source| CallError::Connection { action, source })?;
        serde_json::from_str(&text).map_err(|source| CallError::InvalidResponse { action, source })
    }

    /// Sends a request, and retries it after transient errors.
    pub(crate) async fn send(
        &self,
        action: &'static str,
        on_refused: OnRefused,
        request: impl Fn() -> RequestBuilder,
    ) -> Result<Response, CallError> {
        let mut on_refused = on_refused;
        let mut first_error: Option<Instant> = None;
        loop {
            let sent = request().send().await;
            // The time counts from the first error, because an upload can take long before it fails.
            let failing_since = first_error.get_or_insert_with(Instant::now);
            let may_retry = failing_since.elapsed() < RETRY_TIMEOUT;
            let pause = match sent {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) if is_transient(response.status()) && may_retry => {
                    on_refused = OnRefused::Retry;
                    retry_after(&response)
                }
                Ok(response) => return Err(refused(response).await),
                Err(source) if source.is_connect() && matches!(on_refused, OnRefused::Fail) => {
                    return Err(CallError::Unreachable {
                        url: self.base.clone(),
                        cause: innermost(&source),
                    });
                }
                Err(_) if may_retry => {
                    // The coordinator may have handled the request before the connection broke. Only a retry can tell.
                    on_refused = OnRefused::Retry;
                    RETRY_DELAY
                }
                Err(source) => return Err(CallError::Connection { action, source }),
            };
            tokio::time::sleep(pause).await;
        }
    }
}

/// Whether a retry may succeed. That is the case if `status` means that there is no leader, or that a proxy cannot
/// reach a restarting coordinator.
fn is_transient(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT
    )
}

fn retry_after(response: &Response) -> Duration {
    let seconds = response.headers().get(header::RETRY_AFTER);
    let seconds = seconds.and_then(|value| value.to_str().ok()?.parse().ok());
    seconds
        .map_or(RETRY_DELAY, Duration::from_secs)
        .min(MAX_RETRY_DELAY)
}

async fn refused(response: Response) -> CallError {
    let status = response.status().as_u16();
    // If the body is not a valid problem document, the error shows only the status.
    let text = response.text().await.unwrap_or_default();
    CallError::Refused {
        status,
        problem: serde_json::from_str(&text).ok(),
    }
}

fn advice(cause: &str) -> &'static str {
    if cause.contains("certificate") {
        "name the CA of its certificate with --ca or LIBRA_CA"
    } else if cause.contains("InvalidContentType") {
        "it has no TLS: begin the address with http://"
    } else {
        "is `libra serve` running there? The address is set by --url or LIBRA_URL"
    }
}

fn problem_text(problem: &Problem) -> String {
    let mut line = format!(" {}: {}", problem.code, problem.detail);
    // If there is only one invalid field, the detail already describes it.
    if problem.errors.len() > 1 {
        for error in &problem.errors {
            line.push_str(&format!("\n  {error}"));
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;

    /// The coordinator ends after it has got the request, and starts again a moment later.
    #[tokio::test]
    async fn a_request_survives_a_restart_of_the_coordinator() {
        // In production, the program installs the crypto provider when it starts.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (connection, _) = listener.accept().await.unwrap();
            connection.readable().await.unwrap();
            drop((connection, listener));
            // Meanwhile, a retry is refused.
            tokio::time::sleep(RETRY_DELAY * 2).await;
            let listener = TcpListener::bind(address).await.unwrap();
            let router = Router::new().route("/", get(|| async { "7" }));
            axum::serve(listener, router).await
        });
        let url = format!("http://{address}");
        let calls = Calls::new(&url, &Credential::default(), "test", None).unwrap();
        let request = || calls.request(Method::GET, "/");
        let answer: u32 = calls
            .json("testing", OnRefused::Fail, request)
            .await
            .unwrap();
        assert_eq!(answer, 7);
    }

    #[test]
    fn refusals_name_fields() {
        let problem = r#"{"type": "t", "code": "invalid", "title": "t", "status": 400, "detail": "no",
            "instance": "/", "errors": [
                {"field": "pool", "value": "x", "allowed": ["default", "a"]},
                {"field": "kind", "value": "1", "allowed": "sql"}]}"#;
        let expected = " invalid: no\n  `pool` is `x`, allowed: one of default, a\n  `kind` is `1`, allowed: sql";
        assert_eq!(
            problem_text(&serde_json::from_str(problem).unwrap()),
            expected
        );
    }
}
