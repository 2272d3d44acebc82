//! `libra health`: sends one request to a coordinator's health endpoints. Containers without curl use this command for
//! their health checks.
//!
//! **Invariant:** the command ends within its timeout. The exit code is 0 only if the coordinator has reported that it
//! is healthy.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::time::Duration;

use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;

use super::EXIT_FAILED;
use super::arguments::{HealthArguments, Probe};
use super::credential::Credential;
use super::report::Failure;
use super::rest;

/// Response of the health endpoints, in the format of Spring Boot's actuator.
#[derive(Debug, Deserialize)]
struct Answer {
    status: String,
    #[serde(default)]
    components: BTreeMap<String, Component>,
}

#[derive(Debug, Deserialize)]
struct Component {
    status: String,
    #[serde(default)]
    details: BTreeMap<String, Value>,
}

/// Why a coordinator counts as unhealthy.
#[derive(Debug, Error)]
enum Unhealthy {
    /// No response, a timeout, or a response that no coordinator sends.
    #[error("{url} did not answer like a Libra coordinator")]
    NoResponse { url: String, source: reqwest::Error },
    /// The coordinator reports that it is unhealthy.
    #[error("{status}{reasons}")]
    Reported {
        /// `DOWN` or `OUT_OF_SERVICE`.
        status: String,
        /// The failed components with their reasons.
        reasons: String,
    },
}

/// Asks a coordinator for its health, and prints the status that it reports.
pub(super) async fn health(arguments: HealthArguments) -> Result<(), Failure> {
    let credential = Credential {
        token: None,
        certificates: arguments.tls.read()?,
    };
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let timeout =
        arguments.timeout_seconds / u32::try_from(coordinators.count()).unwrap_or(u32::MAX);
    let is_outage = |it: &Unhealthy| matches!(it, Unhealthy::NoResponse { .. });
    let status = coordinators
        .first_answer(is_outage, |url| {
            check(url, &credential, arguments.probe, timeout)
        })
        .await
        .map_err(|e| Failure::new(EXIT_FAILED, &e))?;
    // A write error is ignored: standard output may be closed, and only the exit code matters.
    let _ = writeln!(io::stdout(), "{status}");
    Ok(())
}

async fn check(
    url: &str,
    credential: &Credential,
    probe: Probe,
    timeout: Duration,
) -> Result<String, Unhealthy> {
    let path = match probe {
        Probe::Liveness => "/liveness",
        Probe::Readiness => "/readiness",
        Probe::Whole => "",
    };
    let url = format!("{}/actuator/health{path}", url.trim_end_matches('/'));
    let request = async {
        // Uses no proxy, because the coordinator usually runs on this machine, which a proxy cannot reach.
        let http = rest::client(&url, credential)?
            .no_proxy()
            .timeout(timeout)
            .build()?;
        let response = http.get(&url).send().await?;
        // A response with any other status comes from another server, not from a coordinator's health endpoint.
        let response = match response.status() {
            StatusCode::OK | StatusCode::SERVICE_UNAVAILABLE => response,
            _ => response.error_for_status()?,
        };
        let is_ok = response.status() == StatusCode::OK;
        Ok((is_ok, response.json::<Answer>().await?))
    };
    let (is_ok, response) = match request.await {
        Ok(response) => response,
        Err(source) => {
            return Err(Unhealthy::NoResponse {
                url,
                source: reqwest::Error::without_url(source),
            });
        }
    };
    if is_ok && response.status == "UP" {
        return Ok(response.status);
    }
    Err(Unhealthy::Reported {
        reasons: reasons(&response.components),
        status: response.status,
    })
}

/// Formats the failed components: `, spark DOWN, readinessState OUT_OF_SERVICE: no leader answers`.
fn reasons(components: &BTreeMap<String, Component>) -> String {
    let unhealthy = components.iter().filter(|(_, it)| it.status != "UP");
    let texts = unhealthy.map(|(name, it)| {
        let reason = it.details.get("reason").and_then(Value::as_str);
        let reason = reason.map(|reason| format!(": {reason}"));
        format!(", {name} {}{}", it.status, reason.unwrap_or_default())
    });
    texts.collect()
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    /// In production, the program installs the crypto provider when it starts.
    fn install_crypto_provider() {
        #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
        let _ = rustls::crypto::ring::default_provider().install_default();
    }

    /// Starts a server that responds to every health check with `code` and `body`. Returns the server's URL.
    async fn start_coordinator(code: u16, body: &'static str) -> String {
        install_crypto_provider();
        let code = StatusCode::from_u16(code).unwrap();
        let routes = ["", "/readiness", "/liveness"].map(|path| format!("/actuator/health{path}"));
        let router = routes.iter().fold(Router::new(), |router, path| {
            let response = move |uri: http::Uri| async move {
                let body = body.replace("PATH", uri.path());
                (code, [("content-type", "application/json")], body)
            };
            router.route(path, get(response))
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        url
    }

    async fn response(code: u16, body: &'static str) -> Result<String, String> {
        let url = start_coordinator(code, body).await;
        let result = check(&url, &Credential::default(), Probe::Readiness, TIMEOUT).await;
        result.map_err(|e| e.to_string().replace(&url, "URL/"))
    }

    #[tokio::test]
    async fn only_http_200_with_status_up_is_healthy() {
        let cases = [
            (200, r#"{"status":"UP"}"#, Ok("UP")),
            (
                503,
                r#"{"status":"OUT_OF_SERVICE","components":{"readinessState":
                    {"status":"OUT_OF_SERVICE","details":{"reason":"no leader answers"}}}}"#,
                Err("OUT_OF_SERVICE, readinessState OUT_OF_SERVICE: no leader answers"),
            ),
            (
                503,
                r#"{"status":"DOWN","components":{"disk":{"status":"UP"},"spark":{"status":"DOWN","details":{"reason":7}}}}"#,
                Err("DOWN, spark DOWN"),
            ),
            // Both the status code and the body must report success.
            (503, r#"{"status":"UP"}"#, Err("UP")),
            (200, r#"{"status":"DOWN"}"#, Err("DOWN")),
        ];
        for (code, body, expected) in cases {
            let expected = expected.map(str::to_owned).map_err(str::to_owned);
            assert_eq!(response(code, body).await, expected, "{body}");
        }
        let no_response =
            Err("URL/actuator/health/readiness did not answer like a Libra coordinator".to_owned());
        for (code, body) in [
            (200, "<html>"),
            (404, r#"{"status":"UP"}"#),
            (500, ""),
            (200, "{}"),
        ] {
            assert_eq!(response(code, body).await, no_response, "{code} {body}");
        }
    }

    #[tokio::test]
    async fn each_probe_requests_its_own_path() {
        let url = start_coordinator(503, r#"{"status":"PATH"}"#).await;
        for (probe, path) in [
            (Probe::Liveness, "/actuator/health/liveness"),
            (Probe::Readiness, "/actuator/health/readiness"),
            (Probe::Whole, "/actuator/health"),
        ] {
            let result = check(&url, &Credential::default(), probe, TIMEOUT).await;
            assert_eq!(result.unwrap_err().to_string(), path);
        }
    }

    #[tokio::test]
    async fn a_silent_or_closed_port_is_reported_as_no_response() {
        install_crypto_provider();
        // The kernel accepts connections, but nothing responds.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let result = check(
            &url,
            &Credential::default(),
            Probe::Liveness,
            Duration::from_millis(50),
        )
        .await;
        assert!(matches!(result, Err(Unhealthy::NoResponse { source, .. }) if source.is_timeout()));
        drop(listener);
        let result = check(&url, &Credential::default(), Probe::Liveness, TIMEOUT).await;
        assert!(matches!(result, Err(Unhealthy::NoResponse { source, .. }) if source.is_connect()));
    }
}
