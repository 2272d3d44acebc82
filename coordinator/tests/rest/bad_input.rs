//! Sends bad input to every route. Each request must be refused with a problem that names the wrong field, and must
//! change nothing.

use http::Method;
use serde_json::json;

use crate::rest::client::request;
use crate::rest::node::TestNode;

#[derive(Debug)]
struct Case {
    method: Method,
    uri: String,
    headers: Vec<(&'static str, String)>,
    body: String,
    status: u16,
    /// The field that the response must name. Empty = none.
    field: &'static str,
}

impl Case {
    fn new(method: &str, uri: impl Into<String>, status: u16, field: &'static str) -> Self {
        Self {
            method: method.parse().unwrap(),
            uri: uri.into(),
            headers: Vec::new(),
            body: String::new(),
            status,
            field,
        }
    }

    fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    fn json(self, body: impl Into<String>) -> Self {
        let mut case = self.header("content-type", "application/json");
        case.body = body.into();
        case
    }
}

const GETS: [&str; 16] = [
    "/api/v1/sessions",
    "/api/v1/sessions/default",
    "/api/v1/sessions/default/statements",
    "/api/v1/statements",
    "/api/v1/statements/job-1",
    "/api/v1/sessions/default/statements/job-1",
    "/api/v1/sessions/default/statements/job-1/result",
    "/api/v1/statements/job-1/events",
    "/api/v1/pools",
    "/api/v1/cluster",
    "/actuator",
    "/actuator/health",
    "/actuator/health/readiness",
    "/actuator/metrics",
    "/actuator/metrics/libra.sessions.active",
    "/actuator/prometheus",
];

const SUBMIT: &str = "/api/v1/sessions/default/statements";

/// Mistakes that every route must refuse.
fn on_every_route() -> Vec<Case> {
    let mut cases = Vec::new();
    for path in GETS {
        for (name, value) in [
            ("unknown", "1"),
            ("stale", "maybe"),
            ("stale", "true&stale=true"),
        ] {
            cases.push(Case::new(
                "GET",
                format!("{path}?{name}={value}"),
                400,
                name,
            ));
        }
        cases.push(Case::new("PATCH", path, 405, ""));
        cases.push(Case::new("GET", path, 406, "Accept").header("accept", "application/xml"));
        cases.push(Case::new("GET", format!("{path}/"), 404, ""));
    }
    for (method, path) in [
        ("POST", "/api/v1/sessions"),
        ("POST", SUBMIT),
        ("POST", "/api/v1/statements/job-1/cancel"),
        ("PUT", "/api/v1/pools/nightly"),
        ("DELETE", "/api/v1/sessions/default"),
        ("DELETE", "/api/v1/pools/nightly"),
    ] {
        let body = match (method, path) {
            ("POST", SUBMIT) => r#"{"code":"a"}"#,
            ("PUT", _) => r#"{"weight":1,"minShare":1,"schedulingMode":"FAIR"}"#,
            _ => "",
        };
        let uri = format!("{path}?unknown=1");
        cases.push(Case::new(method, uri, 400, "unknown").json(body));
        let stale = format!("{path}?stale=true");
        cases.push(Case::new(method, stale, 400, "stale").json(body));
        let accept = Case::new(method, path, 406, "Accept").json(body);
        cases.push(accept.header("accept", "text/html"));
    }
    cases
}

fn bad_paths() -> Vec<Case> {
    let mut cases = Vec::new();
    let long = "a".repeat(129);
    for id in [
        "..%2Fx", "%2E%2E", ".x", "-x", "a%20b", "a%2Fb", "%C3%A4", "a%0A", "a%00", "%FF", "a%2b",
        "a:b", "a*b", &long,
    ] {
        let field = if id == "%FF" { "path" } else { "sessionId" };
        cases.push(Case::new(
            "GET",
            format!("/api/v1/sessions/{id}"),
            400,
            field,
        ));
        let statements = format!("/api/v1/sessions/{id}/statements");
        cases.push(Case::new("POST", statements, 400, field).json(r#"{"code":"a"}"#));
    }
    for id in [
        "1",
        "job-0",
        "job-01",
        "job--1",
        "job-1x",
        "JOB-1",
        "job-",
        "x",
        "job-18446744073709551616",
        "job-1%20",
    ] {
        cases.push(Case::new(
            "GET",
            format!("/api/v1/statements/{id}"),
            400,
            "jobId",
        ));
        let result = format!("/api/v1/sessions/default/statements/{id}/result");
        cases.push(Case::new("GET", result, 400, "jobId"));
    }
    for path in [
        "/",
        "/api",
        "/api/v1",
        "/api/v2/sessions",
        "/api/v1//sessions",
        "/api/v1/../v1/sessions",
        "/actuator/env",
        "/api/v1/statements/job-1/nothing",
    ] {
        cases.push(Case::new("GET", path, 404, ""));
    }
    cases.push(Case::new(
        "GET",
        "/api/v1/sessions//statements",
        400,
        "sessionId",
    ));
    for name in ["a%2Fb", "%20a", "%C3%A4", "a%00"] {
        cases.push(Case::new(
            "DELETE",
            format!("/api/v1/pools/{name}"),
            400,
            "name",
        ));
    }
    cases
}

fn bad_queries() -> Vec<Case> {
    let job = "/api/v1/statements/job-1";
    let result = "/api/v1/statements/job-1/result";
    let mut cases = Vec::new();
    for (path, name, values) in [
        (job, "wait", &["61", "1,5"][..]),
        (job, "rows", &["1001", "x"]),
        (job, "bigint", &["text", "", "String"]),
        (result, "offset", &["-1", "x"]),
        (result, "limit", &["0", "-1", "10001", "x", ""]),
        ("/api/v1/sessions", "limit", &["0", "1001", "-5", "ten"]),
        ("/api/v1/sessions", "after", &["..%2Fx", "", "%00"]),
        ("/api/v1/statements", "state", &["done", "QUEUED", ""]),
        ("/api/v1/statements", "after", &["7", "job-0", "x"]),
        ("/api/v1/statements", "session", &["a%20b", ""]),
        ("/api/v1/statements", "since", &["soon"]),
        ("/api/v1/usage", "by", &["day"]),
        ("/api/v1/batches", "pool", &["a/b"]),
        ("/api/v1/batches", "user", &["a%20b"]),
        (SUBMIT, "session", &["default"]),
    ] {
        for value in values {
            cases.push(Case::new(
                "GET",
                format!("{path}?{name}={value}"),
                400,
                name,
            ));
        }
    }
    for (name, value) in [("wait", "61"), ("wait", "1&wait=1"), ("rows", "5000")] {
        let uri = format!("{SUBMIT}?{name}={value}");
        cases.push(Case::new("POST", uri, 400, name).json(r#"{"code":"a"}"#));
    }
    cases
}

fn bad_bodies() -> Vec<Case> {
    let mut cases = Vec::new();
    let deep = format!(r#"{{"code":{}{}}}"#, "[".repeat(5_000), "]".repeat(5_000));
    for (body, field) in [
        ("", "body"),
        ("{", "body"),
        (r#"["SELECT 1",null,null,null,null,null]"#, "body"),
        (deep.as_str(), "body"),
        (r#"{"code":"\ud800"}"#, "body"),
        ("{}", "code"),
        (r#"{"code":1}"#, "code"),
        (r#"{"code":""}"#, "code"),
        (r#"{"code":"  \n\t "}"#, "code"),
        (r#"{"code":"a","code":"b"}"#, "code"),
        (r#"{"Code":"a"}"#, "Code"),
        (r#"{"code":"a","sql":"b"}"#, "sql"),
        (r#"{"code":"a","kind":"python"}"#, "kind"),
        (r#"{"code":"a","kind":"SQL"}"#, "kind"),
        (r#"{"code":"a","pool":"nowhere"}"#, "pool"),
        (r#"{"code":"a","pool":""}"#, "pool"),
        (r#"{"code":"a","user":"a b"}"#, "user"),
        (r#"{"code":"a","user":""}"#, "user"),
        (r#"{"code":"a","user":"ä"}"#, "user"),
        (r#"{"code":"a","timeoutSeconds":0}"#, "timeoutSeconds"),
        (r#"{"code":"a","timeoutSeconds":-1}"#, "timeoutSeconds"),
        (r#"{"code":"a","timeoutSeconds":"5"}"#, "timeoutSeconds"),
        (r#"{"code":"a","timeoutSeconds":1e300}"#, "timeoutSeconds"),
        (r#"{"code":"a","timeoutSeconds":1e999}"#, "body"),
    ] {
        cases.push(Case::new("POST", SUBMIT, 400, field).json(body));
    }
    let long = format!(r#"{{"code":"a","description":"{}"}}"#, "d".repeat(5_000));
    cases.push(Case::new("POST", SUBMIT, 400, "description").json(long));
    for tags in [json!([""]), json!(["x".repeat(65)]), json!(vec!["x"; 17])] {
        let body = json!({ "code": "a", "tags": tags });
        cases.push(Case::new("POST", SUBMIT, 400, "tags").json(body.to_string()));
    }
    for (body, field) in [
        ("[", "body"),
        ("[]", "body"),
        (r#"{"sessionId":"../x"}"#, "sessionId"),
        (r#"{"sessionId":""}"#, "sessionId"),
        (r#"{"id":"x"}"#, "id"),
        (r#"{"conf":{"spark.sql.x":1}}"#, "conf.spark.sql.x"),
        (r#"{"conf":{"":"x"}}"#, "conf."),
        (r#"{"conf":{"a b":"x"}}"#, "conf.a b"),
        (
            r#"{"conf":{"spark.driver.memory":"1g"}}"#,
            "conf.spark.driver.memory",
        ),
        (r#"{"user":"a/b"}"#, "user"),
        (r#"{"timeoutMinutes":-1}"#, "timeoutMinutes"),
        (
            r#"{"timeoutMinutes":18446744073709551615}"#,
            "timeoutMinutes",
        ),
    ] {
        cases.push(Case::new("POST", "/api/v1/sessions", 400, field).json(body));
    }
    let put_pool = |field| Case::new("PUT", "/api/v1/pools/nightly", 400, field);
    cases.push(put_pool("weight").json("{}"));
    cases.push(put_pool("minShare").json(r#"{"weight":1,"schedulingMode":"FAIR"}"#));
    for (field, value) in [
        ("weight", json!(0)),
        ("weight", json!(-1)),
        ("weight", json!(4_294_967_297_u64)),
        ("minShare", json!(-1)),
        ("schedulingMode", json!("fair")),
        ("maxRunning", json!(0)),
        ("x", json!(0)),
    ] {
        let mut body = json!({ "weight": 1, "minShare": 1, "schedulingMode": "FAIR" });
        body[field] = value;
        cases.push(put_pool(field).json(body.to_string()));
    }
    for uri in [
        "/api/v1/statements/job-1/cancel",
        "/api/v1/sessions/default/statements/job-1/cancel",
    ] {
        cases.push(Case::new("POST", uri, 400, "force").json(r#"{"force":true}"#));
    }
    cases
}

fn bad_headers() -> Vec<Case> {
    let submit = |name: &'static str, value: &str| {
        Case::new("POST", SUBMIT, 400, name)
            .json(r#"{"code":"a"}"#)
            .header(name, value)
    };
    let mut cases = vec![
        submit("Idempotency-Key", "a b"),
        submit("idempotency-key", "a").header("idempotency-key", "b"),
    ];
    cases.extend(["a b", "", "a/b"].map(|user| submit("X-Libra-User", user)));
    for kind in [
        "text/plain",
        "application/x-www-form-urlencoded",
        "",
        "application/jsonx",
        "json",
    ] {
        for (method, uri) in [("POST", SUBMIT), ("POST", "/api/v1/sessions")] {
            let mut case = Case::new(method, uri, 415, "Content-Type").header("content-type", kind);
            case.body = r#"{"code":"a"}"#.to_owned();
            cases.push(case);
        }
    }
    let mut none = Case::new("POST", SUBMIT, 415, "Content-Type");
    none.body = "code=a".to_owned();
    cases.push(none);
    // Browsers send such a request from any page to any address, without a CORS preflight.
    for (name, value) in [
        ("Origin", "https://elsewhere.example"),
        ("Sec-Fetch-Site", "cross-site"),
    ] {
        let mut from_page = Case::new("POST", SUBMIT, 403, name).header(name, value);
        from_page.body = r#"{"code":"a"}"#.to_owned();
        cases.push(from_page);
    }
    let gzip = Case::new("POST", SUBMIT, 415, "Content-Encoding").json(r#"{"code":"a"}"#);
    cases.push(gzip.header("content-encoding", "gzip"));
    cases
}

#[tokio::test]
async fn invalid_requests_are_rejected_without_side_effects() {
    let node = TestNode::isolated().await;
    // Create the session `default` and the statement `job-1`, so that each case has only one mistake.
    node.client.submit("a").await;
    let before = everything(&node).await;

    let mut cases = on_every_route();
    cases.extend(bad_paths());
    cases.extend(bad_queries());
    cases.extend(bad_bodies());
    cases.extend(bad_headers());
    cases.extend(["TRACE", "BREW"].map(|method| Case::new(method, SUBMIT, 405, "")));
    for case in &cases {
        assert_refused(&node, case).await;
    }
    assert_eq!(everything(&node).await, before);
}

async fn assert_refused(node: &TestNode, case: &Case) {
    let headers: Vec<_> = case.headers.iter().map(|(n, v)| (*n, v.as_str())).collect();
    let sent = request(case.method.clone(), &case.uri, &headers, &case.body);
    let answer = node.client.send(sent).await;
    let is_problem =
        answer.status == case.status && answer.header("content-type") == "application/problem+json";
    let errors = answer.json["errors"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let complete = errors
        .iter()
        .all(|e| e["value"].is_string() && !e["allowed"].is_null());
    let named = case.field.is_empty() || errors.iter().any(|e| e["field"] == case.field);
    assert!(
        is_problem && complete && named,
        "{case:?} -> {}",
        answer.text()
    );
}

async fn everything(node: &TestNode) -> [serde_json::Value; 3] {
    [
        node.client.get("/api/v1/sessions").await.json,
        node.client.get("/api/v1/statements").await.json,
        node.client.get("/api/v1/pools").await.json,
    ]
}
