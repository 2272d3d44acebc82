//! REST client of `libra sql`. Each submit request has an Idempotency-Key, so a retry after a broken connection or a
//! 503 never runs a statement twice.

use std::sync::OnceLock;
use std::time::Duration;

use libra_api::{PoolList, ResultPage, Statement, SubmitRequest, running_summary};
use reqwest::{Method, RequestBuilder, Response, header};
use uuid::Uuid;

use crate::arguments::Format;
use crate::calls::{CallError, Calls, ChangeError, OnRefused};
use crate::coordinators::Coordinators;
use crate::credential::Credential;
use crate::now_ms;

/// Duration of a long poll, in seconds. Short, so that progress is shown.
pub(super) const POLL_SECONDS: u32 = 1;
/// Timeout of optional requests: the command also works without their responses.
const OPTIONAL_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of the request that closes the session. If the request fails, the session expires by itself.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The session that runs the statements.
#[derive(Debug)]
pub(super) enum Session {
    /// An existing or new session, which other clients may use too.
    Named(String),
    /// A private session, which is closed at the end of this command.
    Own {
        client: Uuid,
        /// Id of the session, from the first response.
        id: OnceLock<String>,
    },
}

impl Session {
    /// The session `name`, or a private session if there is no name.
    pub(super) fn new(name: Option<String>) -> Self {
        let own = || Self::Own {
            client: Uuid::new_v4(),
            id: OnceLock::new(),
        };
        name.map_or_else(own, Self::Named)
    }
}

pub(super) struct Client {
    calls: Calls,
    session: Session,
}

impl Client {
    pub(super) fn new(
        coordinators: &Coordinators,
        credential: &Credential,
        user: Option<String>,
        session: Session,
    ) -> Result<Self, CallError> {
        let calls = Calls::new(coordinators, credential, "libra-sql", user)?;
        Ok(Self { calls, session })
    }

    /// The address of the coordinator that is in use.
    pub(super) fn base(&self) -> &str {
        self.calls.base()
    }

    /// Submits a statement, and waits up to `wait` seconds for its end.
    pub(super) async fn submit(
        &self,
        body: &SubmitRequest,
        wait: u32,
    ) -> Result<Statement, ChangeError> {
        let (name, client) = match &self.session {
            Session::Named(name) => (name.as_str(), None),
            Session::Own { client, .. } => ("default", Some(client.to_string())),
        };
        let key = Uuid::new_v4().to_string();
        let path = format!("{}/statements?wait={wait}", session_path(name));
        let request = || {
            let request = self.calls.request(Method::POST, &path);
            let request = match &client {
                Some(client) => request.header("X-Libra-Client-Session", client),
                None => request,
            };
            request.header("Idempotency-Key", &key).json(body)
        };
        let statement: Statement = self
            .calls
            .change("submitting", OnRefused::Fail, request)
            .await?;
        if let Session::Own { id, .. } = &self.session {
            id.get_or_init(|| statement.session_id.clone());
        }
        Ok(statement)
    }

    /// Closes the private session, if a statement has created it.
    pub(super) async fn close(&self) {
        if let Session::Own { id, .. } = &self.session
            && let Some(id) = id.get()
        {
            let close = self.calls.request(Method::DELETE, &session_path(id));
            // An error does not matter: the session expires by itself.
            let _ = close.timeout(CLOSE_TIMEOUT).send().await;
        }
    }

    /// Waits up to [`POLL_SECONDS`] for the end of a statement, and returns its state.
    pub(super) async fn poll(&self, job: &str) -> Result<Statement, CallError> {
        let path = format!("/api/v1/statements/{job}?wait={POLL_SECONDS}&rows=0");
        self.calls
            .json("waiting for the statement", OnRefused::Retry, || {
                self.calls.request(Method::GET, &path)
            })
            .await
    }

    /// Returns a summary of all running statements; `None` if there are none, or if the request fails.
    pub(super) async fn running_summary(&self) -> Option<String> {
        let request = self.calls.request(Method::GET, "/api/v1/pools?stale=true");
        let request = request.timeout(OPTIONAL_REQUEST_TIMEOUT);
        let response = request.send().await.ok()?;
        let list: PoolList = serde_json::from_str(&response.text().await.ok()?).ok()?;
        running_summary(&list.pools, now_ms())
    }

    /// Requests the cancellation of a statement.
    pub(super) async fn cancel(&self, job: &str) -> Result<Statement, CallError> {
        let path = format!("/api/v1/statements/{job}/cancel");
        self.calls
            .json("cancelling", OnRefused::Retry, || {
                self.calls.request(Method::POST, &path)
            })
            .await
    }

    /// Reads up to `limit` rows of a result, from row `offset` on.
    pub(super) async fn page(
        &self,
        job: &str,
        offset: u64,
        limit: u64,
        format: Format,
    ) -> Result<ResultPage, CallError> {
        let path = format!("/api/v1/statements/{job}/result?offset={offset}&limit={limit}");
        self.calls
            .json("reading the result", OnRefused::Retry, || {
                self.result_request(&path, format)
            })
            .await
    }

    /// Streams the whole result for an output format, also while the statement still writes it.
    pub(super) async fn download(&self, job: &str, format: Format) -> Result<Response, CallError> {
        let accept = match format {
            Format::Table | Format::Json | Format::Jsonl => "application/x-ndjson",
            Format::Xlsx => "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
            Format::Csv => "text/csv",
            Format::Arrow => "application/vnd.apache.arrow.stream",
        };
        let path = format!("/api/v1/statements/{job}/result?follow=true");
        let request = || {
            self.result_request(&path, format)
                .header(header::ACCEPT, accept)
        };
        self.calls
            .send("reading the result", OnRefused::Retry, request)
            .await
    }

    /// A table is for people, so it has the session's time zone.
    fn result_request(&self, path: &str, format: Format) -> RequestBuilder {
        let request = self.calls.request(Method::GET, path);
        match format {
            Format::Table => request.header("Prefer", "timezone=session"),
            Format::Json | Format::Jsonl | Format::Csv | Format::Arrow | Format::Xlsx => request,
        }
    }
}

fn session_path(session: &str) -> String {
    let session =
        percent_encoding::utf8_percent_encode(session, percent_encoding::NON_ALPHANUMERIC);
    format!("/api/v1/sessions/{session}")
}
