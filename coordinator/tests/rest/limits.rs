//! Limits, timeouts, and the responses of a node that drains or has no leader.

use std::time::{Duration, Instant};

use axum::body::Body;
use http::{Method, Request};
use libra_config::Config;
use libra_proto::registry::Mode;
use libra_rest::HttpOptions;

use crate::rest::client::request;
use crate::rest::node::TestNode;

const STATEMENTS: &str = "/api/v1/sessions/default/statements?wait=0";

#[tokio::test]
async fn queue_and_texts_are_bounded() {
    let node = TestNode::shared().await;
    for _ in 0..5 {
        node.client.submit("SELECT 1").await;
    }
    let full = node.client.post(STATEMENTS, r#"{"code":"a"}"#).await;
    full.assert_problem(429, "queue-full");
    assert_eq!(
        full.json["errors"][0]["field"],
        "libra.scheduler.max-queued"
    );
    let long = format!(r#"{{"code":"{}","pool":"interactive"}}"#, "x".repeat(1_000));
    let bytes = node.client.post(STATEMENTS, &long).await;
    bytes.assert_problem(429, "queued-bytes");
    let too_long = format!(r#"{{"code":"{}"}}"#, "x".repeat(1_001));
    let code = node.client.post(STATEMENTS, &too_long).await;
    code.assert_problem(413, "code-too-large");
    assert_eq!(code.json["errors"][0]["field"], "code");
    node.stop().await;
}

#[tokio::test]
async fn a_statement_as_long_as_allowed_is_accepted_however_its_body_is_escaped() {
    let mut config = Config::default();
    config.limits.code_bytes = 1_000;
    config.limits.body_bytes = 1_100;
    let node = TestNode::start_as(Mode::Isolated, HttpOptions::default(), config).await;
    let uri = "/api/v1/sessions/a/statements?wait=0";
    for (text, escaped) in [
        ("x", "x"),
        ("\"", "\\\""),
        ("\n", "\\n"),
        ("\u{1}", "\\u0001"),
        ("\u{e9}", "\\u00e9"),
        ("\u{1f600}", "\\ud83d\\ude00"),
    ] {
        let escaped = escaped.repeat(999 / text.len());
        let accepted = node
            .client
            .post(uri, &format!(r#"{{"code":"x{escaped}"}}"#))
            .await;
        assert_eq!(accepted.status, 202, "{text:?}: {}", accepted.text());
        let job = accepted.json["jobId"].as_str().unwrap();
        let cancel = format!("/api/v1/statements/{job}/cancel");
        assert_eq!(node.client.post(&cancel, "").await.status, 200);
    }
    let spaces = format!(r#"{{"code":"x"{}}}"#, " ".repeat(1_100));
    let refused = node.client.post(uri, &spaces).await;
    refused.assert_problem(413, "body-too-large");
    node.stop().await;
}

#[tokio::test]
async fn a_body_without_a_content_type_is_taken_if_it_is_json() {
    let node = TestNode::shared().await;
    for headers in [&[][..], &[("user-agent", "curl/8")]] {
        let body = r#"{"code":"SELECT 1"}"#;
        let untyped = request(Method::POST, STATEMENTS, headers, body);
        let answer = node.client.send(untyped).await;
        assert_eq!(answer.status, 202, "{}", answer.text());
    }
    let wrong = request(Method::POST, STATEMENTS, &[], r#"{"cod":"SELECT 1"}"#);
    let wrong = node.client.send(wrong).await;
    wrong.assert_problem(400, "invalid-request");
    node.stop().await;
}

#[tokio::test]
async fn bodies_headers_uris_and_streams_are_bounded() {
    let options = HttpOptions {
        header_bytes: 1_000,
        ..HttpOptions::default()
    };
    let mut config = Config::default();
    config.limits.body_bytes = 2_000;
    config.limits.open_streams = 0;
    config.limits.concurrent_requests = 1;
    let node = TestNode::start_as(Mode::Isolated, options, config).await;
    let client = &node.client;
    let huge = format!(r#"{{"user":"{}"}}"#, "x".repeat(3_000));
    client
        .post("/api/v1/sessions", &huge)
        .await
        .assert_problem(413, "body-too-large");
    let unannounced = Request::post("/api/v1/sessions")
        .header("content-type", "application/json")
        .body(Body::from_stream(futures::stream::iter([Ok::<
            _,
            std::io::Error,
        >(huge)])))
        .unwrap();
    client
        .send(unannounced)
        .await
        .assert_problem(413, "body-too-large");
    let header = "x".repeat(1_000);
    let headers = client
        .get_with("/api/v1/sessions", &[("x-long", &header)])
        .await;
    headers.assert_problem(431, "headers-too-large");
    let uri = format!("/api/v1/sessions?after={}", "x".repeat(9_000));
    client.get(&uri).await.assert_problem(414, "uri-too-long");
    let submitted = client
        .post("/api/v1/sessions/a/statements?wait=0", r#"{"code":"a"}"#)
        .await;
    assert_eq!(submitted.status, 202, "{}", submitted.text());
    client
        .get("/api/v1/statements/job-1/events")
        .await
        .assert_problem(429, "too-many-streams");

    let long_poll = client.get("/api/v1/statements/job-1?wait=60");
    let beside = async {
        let deadline = Instant::now() + Duration::from_secs(5);
        loop {
            let answer = client.get("/api/v1/sessions").await;
            if answer.status == 429 {
                return answer;
            }
            assert!(Instant::now() < deadline);
        }
    };
    tokio::select! {
        biased;
        answer = long_poll => panic!("{}", answer.text()),
        answer = beside => answer.assert_problem(429, "too-many-requests"),
    }
    assert_eq!(
        client.get("/actuator/health/liveness").await.status,
        200,
        "not counted"
    );
    node.stop().await;
}

#[tokio::test]
async fn a_request_has_a_deadline() {
    let options = HttpOptions {
        request_deadline: Duration::from_millis(200),
        ..HttpOptions::default()
    };
    let node = TestNode::start(Mode::Isolated, options).await;
    node.client
        .post("/api/v1/sessions/a/statements?wait=0", r#"{"code":"a"}"#)
        .await;
    let answer = node.client.get("/api/v1/statements/job-1?wait=30").await;
    answer.assert_problem(504, "deadline-exceeded");
    node.stop().await;
}

#[tokio::test]
async fn a_draining_node_takes_nothing_new_and_wakes_who_waits() {
    let node = TestNode::shared().await;
    node.client.submit("SELECT 1").await;
    let client = node.client.clone();
    let waiting = tokio::spawn(async move {
        let begin = Instant::now();
        let answer = client.get("/api/v1/statements/job-1?wait=30").await;
        (answer.status, begin.elapsed())
    });
    assert_eq!(
        node.client.get("/actuator/health/readiness").await.status,
        200
    );
    node.service.drain();
    let (status, elapsed) = waiting.await.unwrap();
    assert!(status == 200 && elapsed < Duration::from_secs(20));
    node.client
        .post(STATEMENTS, r#"{"code":"a"}"#)
        .await
        .assert_problem(503, "draining");
    assert_eq!(
        node.client.get("/api/v1/statements/job-1").await.status,
        200
    );
    let ready = node.client.get("/actuator/health/readiness").await;
    assert_eq!(ready.status, 503);
    assert_eq!(ready.json["status"], "OUT_OF_SERVICE");
    assert_eq!(
        node.client.get("/actuator/health/liveness").await.status,
        200
    );
    node.stop().await;
}

#[tokio::test]
async fn without_a_leader_503_but_stale_reads_work() {
    let node = TestNode::shared().await;
    let client = node.client.clone();
    client.submit("SELECT 1").await;
    node.stop().await;
    let read = client.get("/api/v1/statements/job-1").await;
    read.assert_problem(503, "no-leader");
    assert!(read.json.get("outcome").is_none());
    let submit = client.post(STATEMENTS, r#"{"code":"a"}"#).await;
    submit.assert_problem(503, "no-leader");
    let stale = client.send(request(
        Method::GET,
        "/api/v1/statements/job-1?stale=true",
        &[],
        "",
    ));
    let stale = stale.await;
    assert_eq!(
        (stale.status.as_u16(), stale.header("libra-stale")),
        (200, "true")
    );
    assert_eq!(client.get("/api/v1/cluster").await.status, 200);
    let ready = client.get("/actuator/health/readiness").await;
    assert_eq!(ready.status, 503);
}
