//! Client of the REST API.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use libra_api::{
    Cluster, PoolList, Problem, ResultPage, Session, SessionList, Statement, StatementList,
    SubmitRequest,
};
use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderMap};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::de::DeserializeOwned;

/// Response timeout. Longer than the longest wait that a request can ask for.
const ANSWER_WITHIN: Duration = Duration::from_secs(90);
/// Duration of one long poll, in seconds.
const POLL_SECONDS: u64 = 20;

/// Creates a plain HTTP client that follows no redirects.
///
/// # Errors
/// If the client cannot be built.
pub(in super::super) fn http_client() -> Result<reqwest::Client> {
    Ok(http_client_builder().build()?)
}

/// Builder of [`http_client`], for more options.
pub(in super::super) fn http_client_builder() -> reqwest::ClientBuilder {
    // Another test of this process may have installed it already.
    #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(Duration::from_secs(5))
        .timeout(ANSWER_WITHIN)
}

/// An unchecked HTTP response.
#[derive(Debug, Clone)]
pub struct Reply {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// Time when the response was complete.
    pub at: Instant,
}

impl Reply {
    /// A header as text; `None` if absent.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Parses the body as JSON, if the status is one of `statuses`.
    ///
    /// # Errors
    /// If the status is another, or the body does not match the API contract.
    pub fn json<T: DeserializeOwned>(&self, statuses: &[u16]) -> Result<T> {
        self.expect(statuses)?;
        serde_json::from_slice(&self.body).with_context(|| format!("body {}", self.text()))
    }

    /// Parses the body as a problem, if the status is `status`.
    ///
    /// # Errors
    /// If the status is another, or the body is not a consistent `application/problem+json`.
    pub fn problem(&self, status: u16) -> Result<Problem> {
        let problem: Problem = self.json(&[status])?;
        let content_type = self.header("content-type").unwrap_or_default();
        ensure!(
            content_type == "application/problem+json",
            "content type {content_type:?}"
        );
        ensure!(
            problem.status == status,
            "status {} inside {status}",
            problem.status
        );
        ensure!(
            problem.kind == format!("urn:libra:problem:{}", problem.code),
            "{}",
            problem.kind
        );
        Ok(problem)
    }

    /// Checks the status.
    ///
    /// # Errors
    /// If it is none of `statuses`. The error holds the body.
    pub fn expect(&self, statuses: &[u16]) -> Result<&Self> {
        let known = statuses.contains(&self.status.as_u16());
        ensure!(
            known,
            "status {} instead of {statuses:?}: {}",
            self.status,
            self.text()
        );
        Ok(self)
    }
}

/// The REST API of one coordinator.
#[derive(Debug, Clone)]
pub struct Api {
    base: String,
    http: reqwest::Client,
}

impl Api {
    /// Creates a client for the coordinator at `base`, such as `http://127.0.0.1:8080`.
    ///
    /// # Errors
    /// If no HTTP client can be made.
    pub fn new(base: &str) -> Result<Self> {
        Ok(Self {
            base: base.trim_end_matches('/').to_owned(),
            http: http_client()?,
        })
    }

    /// The same coordinator, with another URL scheme and HTTP client.
    #[must_use]
    pub fn with(&self, scheme: &str, http: reqwest::Client) -> Self {
        let host = self.base.split_once("://").map_or("", |(_, host)| host);
        Self {
            base: format!("{scheme}://{host}"),
            http,
        }
    }

    /// The same coordinator over HTTP, with a token in each request.
    ///
    /// # Errors
    /// If the token is no valid header.
    pub fn with_token(&self, token: &str) -> Result<Self> {
        let headers = [(AUTHORIZATION, format!("Bearer {token}").parse()?)];
        let http = http_client_builder().default_headers(HeaderMap::from_iter(headers));
        Ok(self.with("http", http.build()?))
    }

    /// Base URL, without a slash at the end.
    #[must_use]
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Creates a request builder. `path` is absolute (`/actuator/health`), a full URL, or relative
    /// to `/api/v1`.
    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let url = if path.starts_with("http://") || path.starts_with("https://") {
            path.to_owned()
        } else if path.starts_with('/') {
            format!("{}{path}", self.base)
        } else {
            format!("{}/api/v1/{path}", self.base)
        };
        self.http.request(method, url)
    }

    /// Sends a request and reads the whole response.
    ///
    /// # Errors
    /// If there is no complete response.
    pub async fn send(&self, request: RequestBuilder) -> Result<Reply> {
        let response = request.send().await?;
        let (status, headers) = (response.status(), response.headers().clone());
        let body = response.bytes().await?;
        Ok(Reply {
            status,
            headers,
            body,
            at: Instant::now(),
        })
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// If there is no complete response.
    pub async fn get(&self, path: &str) -> Result<Reply> {
        self.send(self.request(Method::GET, path)).await
    }

    /// Sends a GET request with an `Accept` header.
    ///
    /// # Errors
    /// If there is no complete response.
    pub async fn get_as(&self, path: &str, accept: &str) -> Result<Reply> {
        self.send(self.request(Method::GET, path).header(ACCEPT, accept))
            .await
    }

    /// Whether the readiness probe succeeds. False without a response.
    pub async fn ready(&self) -> bool {
        let response = self.get("/actuator/health/readiness").await;
        response.is_ok_and(|reply| reply.status == StatusCode::OK)
    }

    /// Submits a statement and returns the unchecked response.
    ///
    /// # Errors
    /// If there is no complete response.
    pub async fn try_submit(
        &self,
        session: &str,
        submit: &SubmitRequest,
        wait: u64,
    ) -> Result<Reply> {
        let path = format!("sessions/{session}/statements?wait={wait}");
        self.send(self.request(Method::POST, &path).json(submit))
            .await
    }

    /// Submits a statement without waiting for its end.
    ///
    /// # Errors
    /// If it is not accepted, or the response does not match the API contract.
    pub async fn submit(&self, session: &str, submit: &SubmitRequest) -> Result<Statement> {
        let reply = self.try_submit(session, submit, 0).await?;
        let statement: Statement = reply.json(&[200, 202])?;
        let ended = reply.status == StatusCode::OK;
        ensure!(
            statement.state.has_ended() == ended,
            "{:?} in a {}",
            statement.state,
            reply.status
        );
        let location = reply.header("location").context("no Location")?;
        let end = format!("/statements/{}", statement.job_id);
        ensure!(location.ends_with(&end), "Location {location:?}");
        Ok(statement)
    }

    /// Submits a statement and waits for its end.
    ///
    /// # Errors
    /// If it is not accepted, or has not ended within `limit`.
    pub async fn run(
        &self,
        session: &str,
        submit: &SubmitRequest,
        limit: Duration,
    ) -> Result<Statement> {
        let accepted = self.submit(session, submit).await?;
        self.ended(&accepted.job_id, limit).await
    }

    /// Reads a statement, with its rows if it has any.
    ///
    /// # Errors
    /// If it does not exist.
    pub async fn statement(&self, job: &str) -> Result<Statement> {
        self.get(&format!("statements/{job}")).await?.json(&[200])
    }

    /// Waits for the end of a statement with long polls.
    ///
    /// # Errors
    /// If it has not ended within `limit`.
    pub async fn ended(&self, job: &str, limit: Duration) -> Result<Statement> {
        let deadline = Instant::now() + limit;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let wait = left.as_secs().clamp(1, POLL_SECONDS);
            let path = format!("statements/{job}?wait={wait}");
            let statement: Statement = self.get(&path).await?.json(&[200])?;
            if statement.state.has_ended() {
                return Ok(statement);
            }
            ensure!(
                !left.is_zero(),
                "{job} still {:?} after {limit:?}",
                statement.state
            );
        }
    }

    /// Reads a page of statements. Example of `query`: `session=default&state=running`.
    ///
    /// # Errors
    /// If the response does not match the API contract.
    pub async fn statements(&self, query: &str) -> Result<StatementList> {
        self.get(&format!("statements?{query}")).await?.json(&[200])
    }

    /// Requests the cancel of a statement.
    ///
    /// # Errors
    /// If the response does not match the API contract.
    pub async fn cancel(&self, session: &str, job: &str) -> Result<Statement> {
        let path = format!("sessions/{session}/statements/{job}/cancel");
        let reply = self.send(self.request(Method::POST, &path)).await?;
        reply.json(&[200])
    }

    /// One session.
    ///
    /// # Errors
    /// If it does not exist.
    pub async fn session(&self, id: &str) -> Result<Session> {
        self.get(&format!("sessions/{id}")).await?.json(&[200])
    }

    /// The server on which a session runs.
    ///
    /// # Errors
    /// If the session does not exist, or has no server.
    pub async fn server_of(&self, session: &str) -> Result<serde_json::Value> {
        self.get(&format!("sessions/{session}/server"))
            .await?
            .json(&[200])
    }

    /// Closes the sessions of the first page.
    ///
    /// # Errors
    /// If the coordinator refuses that.
    pub async fn close_sessions(&self) -> Result<()> {
        for session in self.sessions().await?.sessions {
            let request = self.request(Method::DELETE, &format!("sessions/{}", session.session_id));
            self.send(request).await?.expect(&[204])?;
        }
        Ok(())
    }

    /// The first page of sessions.
    ///
    /// # Errors
    /// If the response does not match the API contract.
    pub async fn sessions(&self) -> Result<SessionList> {
        self.get("sessions").await?.json(&[200])
    }

    /// All pools.
    ///
    /// # Errors
    /// If the response does not match the API contract.
    pub async fn pools(&self) -> Result<PoolList> {
        self.get("pools").await?.json(&[200])
    }

    /// The cluster.
    ///
    /// # Errors
    /// If the response does not match the API contract.
    pub async fn cluster(&self) -> Result<Cluster> {
        self.get("cluster").await?.json(&[200])
    }

    /// Reads one page of rows, parsed and as raw bytes.
    ///
    /// # Errors
    /// If the response does not match the API contract.
    pub async fn page(&self, path: &str) -> Result<(ResultPage, Bytes)> {
        let reply = self.get(path).await?;
        Ok((reply.json(&[200])?, reply.body))
    }

    /// Reads all pages of a result.
    ///
    /// # Errors
    /// If a page does not match the API contract.
    pub async fn pages(&self, job: &str, limit: u64) -> Result<Vec<(ResultPage, Bytes)>> {
        let mut pages = Vec::new();
        let mut offset = Some(0);
        while let Some(from) = offset {
            let path = format!("statements/{job}/result?offset={from}&limit={limit}");
            let (page, bytes) = self.page(&path).await?;
            ensure!(
                page.next.is_none_or(|next| next > from),
                "page after {from}: {page:?}"
            );
            offset = page.next;
            pages.push((page, bytes));
        }
        Ok(pages)
    }

    /// The whole result as one Arrow IPC stream.
    ///
    /// # Errors
    /// If there is none.
    pub async fn arrow(&self, job: &str) -> Result<Bytes> {
        let path = format!("statements/{job}/result");
        let reply = self
            .get_as(&path, "application/vnd.apache.arrow.stream")
            .await?;
        Ok(reply.expect(&[200])?.body.clone())
    }

    /// The whole result as CSV.
    ///
    /// # Errors
    /// If there is none.
    pub async fn csv(&self, job: &str) -> Result<String> {
        let reply = self
            .get_as(&format!("statements/{job}/result"), "text/csv")
            .await?;
        Ok(reply.expect(&[200])?.text())
    }
}
