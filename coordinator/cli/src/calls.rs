//! Calls of the REST API that are repeated while the connection is broken, or the cluster has no leader.
//!
//! **Invariant:** a call that changes something has an Idempotency-Key, or has the same effect when it is repeated.

use std::time::{Duration, Instant};

use libra_api::Problem;
use reqwest::{Method, RequestBuilder, Response, StatusCode, header};
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::coordinators::Coordinators;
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

/// What to do if all coordinators refuse the connection.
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
    #[error("{action}: the response is not the JSON expected from Libra")]
    InvalidResponse {
        action: &'static str,
        source: serde_json::Error,
    },
}

impl CallError {
    /// Whether the same call may succeed later.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Connection { .. } => true,
            Self::Refused { status, .. } => StatusCode::from_u16(*status).is_ok_and(is_transient),
            Self::Unreachable { .. } | Self::InvalidResponse { .. } => false,
        }
    }

    /// Whether the attempt that has failed in this way certainly had no effect.
    fn is_without_effect(&self) -> bool {
        match self {
            Self::Unreachable { .. } => true,
            Self::Connection { source, .. } => source.is_connect(),
            Self::Refused {
                status: 503,
                problem,
            } => problem.as_ref().is_some_and(|it| it.outcome.is_none()),
            Self::Refused { status, .. } => *status < 500,
            Self::InvalidResponse { .. } => false,
        }
    }
}

/// The error of a call that changes something.
#[derive(Debug)]
pub(crate) struct ChangeError {
    pub(crate) error: CallError,
    /// Whether one of the attempts may have taken effect.
    pub(crate) is_outcome_unknown: bool,
}

/// A client of the coordinators.
pub(crate) struct Calls {
    http: reqwest::Client,
    coordinators: Coordinators,
    /// The user for whom an administrator acts.
    user: Option<String>,
}

impl Calls {
    /// Creates a client. `agent` is the name of the command.
    pub(crate) fn new(
        coordinators: &Coordinators,
        credential: &Credential,
        agent: &str,
        user: Option<String>,
    ) -> Result<Self, CallError> {
        Self::with_timeout(coordinators, credential, agent, user, Some(READ_TIMEOUT))
    }

    /// Like [`Self::new`], for requests whose bodies take long to send. These requests have no read timeout, because
    /// reqwest counts the sending time too. If the coordinator's machine vanishes, TCP notices within about a minute.
    pub(crate) fn for_uploads(
        coordinators: &Coordinators,
        credential: &Credential,
        agent: &str,
        user: Option<String>,
    ) -> Result<Self, CallError> {
        Self::with_timeout(coordinators, credential, agent, user, None)
    }

    fn with_timeout(
        coordinators: &Coordinators,
        credential: &Credential,
        agent: &str,
        user: Option<String>,
        read_timeout: Option<Duration>,
    ) -> Result<Self, CallError> {
        let http = rest::client(coordinators.current(), credential).and_then(|http| {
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
            coordinators: coordinators.clone(),
            user,
        })
    }

    /// The address of the coordinator that is in use.
    pub(crate) fn base(&self) -> &str {
        self.coordinators.current()
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.base()));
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
        let answer = self.change(action, on_refused, request).await;
        answer.map_err(|it| it.error)
    }

    /// Like [`Self::json`], and the error says whether the request may have taken effect.
    pub(crate) async fn change<T: DeserializeOwned>(
        &self,
        action: &'static str,
        on_refused: OnRefused,
        request: impl Fn() -> RequestBuilder,
    ) -> Result<T, ChangeError> {
        let response = self.attempts(action, on_refused, &request).await?;
        let body = async {
            let mut text = response.text().await;
            if text.is_err() {
                // The coordinator has handled the request, but the connection broke during the response.
                let response = self.send(action, OnRefused::Retry, &request).await?;
                text = response.text().await;
            }
            let text = text.map_err(|source| CallError::Connection { action, source })?;
            serde_json::from_str(&text)
                .map_err(|source| CallError::InvalidResponse { action, source })
        };
        body.await.map_err(|error| ChangeError {
            error,
            is_outcome_unknown: true,
        })
    }

    /// Sends a request, and retries it after transient errors.
    pub(crate) async fn send(
        &self,
        action: &'static str,
        on_refused: OnRefused,
        request: impl Fn() -> RequestBuilder,
    ) -> Result<Response, CallError> {
        let response = self.attempts(action, on_refused, request).await;
        response.map_err(|it| it.error)
    }

    async fn attempts(
        &self,
        action: &'static str,
        mut on_refused: OnRefused,
        request: impl Fn() -> RequestBuilder,
    ) -> Result<Response, ChangeError> {
        let mut first_error: Option<Instant> = None;
        let mut is_outcome_unknown = false;
        let mut untried = self.coordinators.count();
        loop {
            let url = self.base();
            let (pause, error) = match request().send().await {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) => (retry_after(&response), refused(response).await),
                Err(source) if source.is_connect() && matches!(on_refused, OnRefused::Fail) => {
                    let (url, cause) = (self.coordinators.to_string(), innermost(&source));
                    (RETRY_DELAY, CallError::Unreachable { url, cause })
                }
                // The coordinator may have handled the request before the connection broke. Only a retry can tell.
                Err(source) => (RETRY_DELAY, CallError::Connection { action, source }),
            };
            is_outcome_unknown |= !error.is_without_effect();
            // The time counts from the first error, because an upload can take long before it fails.
            let failing_since = first_error.get_or_insert_with(Instant::now);
            let is_unreachable = matches!(error, CallError::Unreachable { .. });
            untried = untried.saturating_sub(1);
            let goes_on = if untried > 0 {
                is_unreachable || error.is_transient()
            } else {
                error.is_transient() && failing_since.elapsed() < RETRY_TIMEOUT
            };
            if !goes_on {
                return Err(ChangeError {
                    error,
                    is_outcome_unknown,
                });
            }
            self.coordinators.leave(url);
            if !is_unreachable {
                on_refused = OnRefused::Retry;
            }
            if untried == 0 {
                tokio::time::sleep(pause).await;
            }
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
        "specify the CA of the server's certificate with --ca or LIBRA_CA"
    } else if cause.contains("InvalidContentType") {
        "the server does not use TLS: begin the address with http://"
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
        #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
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
        let url = Coordinators::new(format!("http://{address}"), []);
        let calls = Calls::new(&url, &Credential::default(), "test", None).unwrap();
        let request = || calls.request(Method::GET, "/");
        let answer: u32 = calls
            .json("testing", OnRefused::Fail, request)
            .await
            .unwrap();
        assert_eq!(answer, 7);
    }

    #[tokio::test]
    async fn an_error_after_a_lost_response_leaves_the_outcome_unknown() {
        #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        for loses_answer in [false, true] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = Coordinators::new(format!("http://{}", listener.local_addr().unwrap()), []);
            tokio::spawn(async move {
                if loses_answer {
                    listener.accept().await.unwrap().0.readable().await.unwrap();
                }
                axum::serve(listener, Router::new()).await
            });
            let calls = Calls::new(&url, &Credential::default(), "test", None).unwrap();
            let request = || calls.request(Method::POST, "/");
            let answer = calls.change::<u32>("testing", OnRefused::Fail, request);
            assert_eq!(answer.await.unwrap_err().is_outcome_unknown, loses_answer);
        }
    }

    #[test]
    fn an_error_lists_invalid_fields_with_their_allowed_values() {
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
