//! Sends requests directly to the router, without a network.

use axum::Router;
use axum::body::Body;
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio::time::{Duration, Instant, sleep};
use tower::ServiceExt;

pub(crate) const BROWSER: (&str, &str) = ("accept", "text/html,application/xhtml+xml,*/*;q=0.8");
/// Where to submit a statement to the session `default`, without waiting for its end.
pub(crate) const SUBMIT: &str = "/api/v1/sessions/default/statements?wait=0";

/// A client of a router.
#[derive(Clone)]
pub(crate) struct Client {
    router: Router,
    /// Sent with each request, unless it is empty.
    pub(crate) token: String,
}

/// A response with its whole body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) bytes: Vec<u8>,
    /// `Null` if the body is not JSON.
    pub(crate) json: Value,
}

impl Answer {
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.bytes).unwrap()
    }

    /// One field of each item in the list `items` of the body.
    pub(crate) fn each(&self, items: &str, field: &str) -> Value {
        let items = self.assert_status(200).json[items].as_array().unwrap();
        items.iter().map(|item| item[field].clone()).collect()
    }

    #[track_caller]
    pub(crate) fn assert_status(&self, status: u16) -> &Self {
        assert_eq!(self.status, status, "{}", self.text());
        self
    }

    #[track_caller]
    pub(crate) fn assert_contains(&self, part: &str) -> &Self {
        assert!(self.text().contains(part), "no `{part}` in {}", self.text());
        self
    }

    #[track_caller]
    pub(crate) fn assert_lacks(&self, part: &str) -> &Self {
        assert!(!self.text().contains(part), "`{part}` in {}", self.text());
        self
    }

    /// Panics unless the body has these fields with these values. It may have others.
    #[track_caller]
    pub(crate) fn assert_has(&self, fields: Value) -> &Self {
        for (name, value) in fields.as_object().unwrap() {
            assert_eq!(&self.json[name], value, "{name} in {}", self.text());
        }
        self
    }

    #[track_caller]
    pub(crate) fn assert_redirect(&self, location: &str) {
        assert_eq!(self.assert_status(303).header("location"), location);
    }

    /// Panics unless the request was refused because of this field. Returns the error of the field.
    #[track_caller]
    pub(crate) fn assert_invalid(&self, field: &str) -> &Value {
        self.assert_problem(400, "invalid-request");
        let error = &self.json["errors"][0];
        assert_eq!(error["field"], field);
        error
    }

    /// Panics unless the response is the problem with this status and code.
    #[track_caller]
    pub(crate) fn assert_problem(&self, status: u16, code: &str) {
        self.assert_status(status);
        assert_eq!(self.header("content-type"), "application/problem+json");
        assert_eq!(self.json["code"], code, "{}", self.text());
        assert_eq!(self.json["type"], format!("urn:libra:problem:{code}"));
        assert_eq!(self.json["status"], status);
        for field in ["title", "detail", "instance"] {
            assert!(
                !self.json[field].as_str().unwrap().is_empty(),
                "{field}: {}",
                self.text()
            );
        }
        if status == 429 || status == 503 {
            assert!(self.header("retry-after").parse::<u64>().unwrap() >= 1);
        }
        assert!(!self.header("x-request-id").is_empty());
    }
}

impl Client {
    pub(crate) fn new(router: Router) -> Self {
        Self {
            router,
            token: String::new(),
        }
    }

    /// A client of the same router that sends this token.
    pub(crate) fn with_token(&self, token: String) -> Self {
        Self {
            token,
            ..self.clone()
        }
    }

    /// The token as the console's cookie.
    pub(crate) fn cookie(&self) -> String {
        format!("libra-token={}", self.token)
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> Answer {
        let (parts, body) = self.open(request).await.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes().to_vec();
        let json = serde_json::from_slice(&bytes).unwrap_or_default();
        Answer {
            status: parts.status,
            headers: parts.headers,
            bytes,
            json,
        }
    }

    /// Sends a request and returns the response as a stream.
    pub(crate) async fn open(&self, mut request: Request<Body>) -> http::Response<Body> {
        if !self.token.is_empty() {
            let bearer = format!("Bearer {}", self.token).parse().unwrap();
            request.headers_mut().insert(header::AUTHORIZATION, bearer);
        }
        self.router.clone().oneshot(request).await.unwrap()
    }

    pub(crate) async fn get(&self, uri: &str) -> Answer {
        self.send(request(Method::GET, uri, &[], "")).await
    }

    pub(crate) async fn get_with(&self, uri: &str, headers: &[(&str, &str)]) -> Answer {
        self.send(request(Method::GET, uri, headers, "")).await
    }

    /// Repeats a request until its response meets a condition.
    pub(crate) async fn get_until(&self, uri: &str, is_met: impl Fn(&Answer) -> bool) -> Answer {
        let deadline = Instant::now() + Duration::from_secs(40);
        loop {
            let answer = self.get(uri).await;
            if is_met(&answer) {
                return answer;
            }
            assert!(Instant::now() < deadline, "{uri}: {}", answer.text());
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) async fn delete(&self, uri: &str) -> Answer {
        self.send(request(Method::DELETE, uri, &[], "")).await
    }

    pub(crate) async fn post(&self, uri: &str, body: &str) -> Answer {
        self.post_with(uri, body, &[]).await
    }

    pub(crate) async fn post_with(
        &self,
        uri: &str,
        body: &str,
        headers: &[(&str, &str)],
    ) -> Answer {
        let mut all = vec![("content-type", "application/json")];
        all.extend_from_slice(headers);
        self.send(request(Method::POST, uri, &all, body)).await
    }

    pub(crate) async fn patch(&self, uri: &str, body: &str) -> Answer {
        let json = [("content-type", "application/json")];
        self.send(request(Method::PATCH, uri, &json, body)).await
    }

    pub(crate) async fn put(&self, uri: &str, body: &str) -> Answer {
        let json = [("content-type", "application/json")];
        self.send(request(Method::PUT, uri, &json, body)).await
    }

    /// Requests a page as a browser does.
    pub(crate) async fn browse(&self, uri: &str) -> Answer {
        self.get_with(uri, &[BROWSER]).await
    }

    /// Submits a statement without waiting for its end.
    pub(crate) async fn try_submit(&self, session: &str, body: Value) -> Answer {
        let uri = format!("/api/v1/sessions/{session}/statements?wait=0");
        self.post(&uri, &body.to_string()).await
    }

    /// Submits `SELECT 1` without waiting for its end.
    pub(crate) async fn query_in(&self, session: &str) -> Answer {
        self.try_submit(session, json!({ "code": "SELECT 1" }))
            .await
    }

    pub(crate) async fn statement(&self, job: u64) -> Answer {
        self.get(&format!("/api/v1/statements/job-{job}")).await
    }

    pub(crate) async fn cancel(&self, job: u64) -> Answer {
        self.post(&format!("/api/v1/statements/job-{job}/cancel"), "")
            .await
    }

    pub(crate) async fn session(&self, id: &str) -> Answer {
        self.get(&format!("/api/v1/sessions/{id}")).await
    }

    pub(crate) async fn close_session(&self, id: &str) -> Answer {
        self.delete(&format!("/api/v1/sessions/{id}")).await
    }

    /// Submits a statement to the session `default`, without waiting for its end. Returns its job number.
    pub(crate) async fn submit(&self, code: &str) -> u64 {
        let answer = self.try_submit("default", json!({ "code": code })).await;
        answer.assert_status(202);
        let id = answer.json["jobId"].as_str().unwrap();
        id.strip_prefix("job-").unwrap().parse().unwrap()
    }
}

pub(crate) fn request(
    method: Method,
    uri: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Request<Body> {
    let mut builder = Request::builder().method(method).uri(uri);
    for (name, value) in headers {
        builder = builder.header(*name, *value);
    }
    if !body.is_empty() {
        builder = builder.header(header::CONTENT_LENGTH, body.len());
    }
    builder.body(Body::from(body.to_owned())).unwrap()
}
