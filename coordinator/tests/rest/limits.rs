//! Limits, timeouts, and the responses of a node that drains or has no leader.

use std::time::{Duration, Instant};

use axum::body::Body;
use http::{Method, Request};
use libra_config::Config;
use libra_coordinator::port_services;
use libra_proto::registry::Mode;
use libra_rest::HttpOptions;
use serde_json::json;

use crate::rest::client::{Client, SUBMIT, request};
use crate::rest::node::TestNode;

#[tokio::test]
async fn a_statement_is_rejected_if_too_large_or_if_the_queue_is_full() {
    let node = TestNode::shared().await;
    for _ in 0..5 {
        node.client.submit("SELECT 1").await;
    }
    let full = node.client.post(SUBMIT, r#"{"code":"a"}"#).await;
    full.assert_problem(429, "queue-full");
    assert_eq!(
        full.json["errors"][0]["field"],
        "libra.scheduler.max-queued"
    );
    let told = json!([full.json["detail"], full.json["errors"][0]["allowed"]]);
    assert!(told.to_string().contains('3'), "the limit is named: {told}");
    let long = format!(r#"{{"code":"{}","pool":"interactive"}}"#, "x".repeat(1_000));
    node.client
        .post(SUBMIT, &long)
        .await
        .assert_problem(429, "queued-bytes");
    let too_long = format!(r#"{{"code":"{}"}}"#, "x".repeat(1_001));
    let code = node.client.post(SUBMIT, &too_long).await;
    code.assert_problem(413, "code-too-large");
    assert_eq!(code.json["errors"][0]["field"], "code");
}

#[tokio::test]
async fn json_escapes_do_not_count_against_the_statement_size_limit() {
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
        node.client.post(&cancel, "").await.assert_status(200);
    }
    let spaces = format!(r#"{{"code":"x"{}}}"#, " ".repeat(1_100));
    node.client
        .post(uri, &spaces)
        .await
        .assert_problem(413, "body-too-large");
}

#[tokio::test]
async fn a_json_body_without_a_content_type_is_accepted() {
    let node = TestNode::shared().await;
    let untyped = request(Method::POST, SUBMIT, &[], r#"{"code":"SELECT 1"}"#);
    node.client.send(untyped).await.assert_status(202);
    let wrong = request(Method::POST, SUBMIT, &[], r#"{"cod":"SELECT 1"}"#);
    node.client
        .send(wrong)
        .await
        .assert_problem(400, "invalid-request");
}

#[tokio::test]
async fn requests_over_the_size_or_concurrency_limits_are_rejected() {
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
    client
        .get_with("/api/v1/sessions", &[("x-long", &header)])
        .await
        .assert_problem(431, "headers-too-large");
    let uri = format!("/api/v1/sessions?after={}", "x".repeat(9_000));
    client.get(&uri).await.assert_problem(414, "uri-too-long");
    client.query_in("a").await.assert_status(202);
    client
        .get("/api/v1/statements/job-1/events")
        .await
        .assert_problem(429, "too-many-streams");

    let long_poll = client.get("/api/v1/statements/job-1?wait=60");
    let beside = client.get_until("/api/v1/sessions", |it| it.status == 429);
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
}

#[tokio::test]
async fn a_request_past_its_deadline_returns_504() {
    let options = HttpOptions {
        request_deadline: Duration::from_millis(200),
        ..HttpOptions::default()
    };
    // The submit must not have the short deadline.
    let node = TestNode::isolated().await;
    node.client.query_in("a").await.assert_status(202);
    let router = libra_rest::router(port_services::rest(&node.service), options);
    Client::new(router)
        .get("/api/v1/statements/job-1?wait=30")
        .await
        .assert_problem(504, "deadline-exceeded");
}

#[tokio::test]
async fn a_draining_node_rejects_new_statements_with_503() {
    let node = TestNode::shared().await;
    node.client.submit("SELECT 1").await;
    let begin = Instant::now();
    let (woken, ()) = tokio::join!(node.client.get("/api/v1/statements/job-1?wait=30"), async {
        node.client
            .get("/actuator/health/readiness")
            .await
            .assert_status(200);
        node.service.drain();
    });
    assert!(woken.status == 200 && begin.elapsed() < Duration::from_secs(20));
    node.client
        .post(SUBMIT, r#"{"code":"a"}"#)
        .await
        .assert_problem(503, "draining");
    node.client.statement(1).await.assert_status(200);
    let ready = node.client.get("/actuator/health/readiness").await;
    ready.assert_status(503);
    assert_eq!(ready.json["status"], "OUT_OF_SERVICE");
    node.client
        .get("/actuator/health/liveness")
        .await
        .assert_status(200);
}

#[tokio::test]
async fn only_stale_reads_succeed_when_there_is_no_leader() {
    let node = TestNode::shared().await;
    let client = node.client.clone();
    client.submit("SELECT 1").await;
    node.stop().await;
    let read = client.statement(1).await;
    read.assert_problem(503, "no-leader");
    assert!(read.json.get("outcome").is_none());
    client
        .post(SUBMIT, r#"{"code":"a"}"#)
        .await
        .assert_problem(503, "no-leader");
    let stale = client.get("/api/v1/statements/job-1?stale=true").await;
    assert_eq!(
        (stale.status.as_u16(), stale.header("libra-stale")),
        (200, "true")
    );
    client.get("/api/v1/cluster").await.assert_status(200);
    client
        .get("/actuator/health/readiness")
        .await
        .assert_status(503);
}
