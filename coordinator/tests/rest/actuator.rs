//! The actuator must respond in the format of Spring Boot.

use http::Method;
use serde_json::json;

use crate::rest::client::request;
use crate::rest::node::TestNode;

#[tokio::test]
async fn the_actuator_serves_its_monitoring_endpoints() {
    let node = TestNode::shared().await;
    let client = &node.client;
    client.submit("SELECT 1").await;
    client.submit("SELECT 2").await;
    let health = client.get("/actuator/health").await;
    health
        .assert_status(200)
        .assert_has(json!({ "status": "UP" }));
    assert_eq!(health.json["components"]["raft"]["status"], "UP");
    assert_eq!(
        client.get("/actuator/health/readiness").await.json,
        json!({ "status": "UP" })
    );
    assert_eq!(
        client.get("/actuator/health/liveness").await.json,
        json!({ "status": "UP" })
    );

    let names = client.get("/actuator/metrics").await.json;
    for (name, value) in [
        ("libra.sessions.active", 1.0),
        // One shared session, and 1000 sessions of Spark Connect clients.
        ("libra.sessions.max", 1001.0),
        ("libra.jobs.concurrent", 2.0),
        ("libra.jobs.queued", 0.0),
    ] {
        assert!(
            names["names"].as_array().unwrap().contains(&json!(name)),
            "{name}"
        );
        let metric = client.get(&format!("/actuator/metrics/{name}")).await;
        assert_eq!(metric.json["name"], name);
        assert_eq!(
            metric.json["measurements"],
            json!([{ "statistic": "VALUE", "value": value }])
        );
        assert_eq!(metric.json["availableTags"], json!([]));
        assert_eq!(metric.header("libra-stale"), "true");
    }
    let requests = client
        .get("/actuator/metrics/http.server.requests")
        .await
        .json;
    let uris = requests["availableTags"].as_array().unwrap();
    let uris = uris.iter().find(|tag| tag["tag"] == "uri").unwrap();
    let values = uris["values"].as_array().unwrap();
    let template = json!("/api/v1/sessions/{sessionId}/statements");
    assert!(
        values.contains(&template),
        "the route, not the path: {values:?}"
    );
    client
        .get("/actuator/metrics/no.such")
        .await
        .assert_problem(404, "metric-not-found");

    let text = client.get("/actuator/prometheus").await;
    assert!(text.header("content-type").starts_with("text/plain"));
    text.assert_contains("\nlibra_sessions_active 1\n")
        .assert_contains("http_server_requests_seconds_count");
}

#[tokio::test]
async fn openapi_describes_the_routes_of_the_contract() {
    let node = TestNode::shared().await;
    let document = node.client.get("/api-docs").await;
    document.assert_status(200);
    let paths = document.json["paths"].as_object().unwrap();
    let statement = ["", "/result", "/events", "/cancel"];
    for (parent, children) in [
        (
            "/api/v1",
            &[
                "/sessions",
                "/statements",
                "/pools",
                "/pools/{name}",
                "/cluster",
            ][..],
        ),
        ("/api/v1/sessions/{sessionId}", &["", "/statements"]),
        (
            "/api/v1/sessions/{sessionId}/statements/{jobId}",
            &statement,
        ),
        ("/api/v1/statements/{jobId}", &statement),
        ("/actuator", &["/health", "/metrics/{name}", "/prometheus"]),
    ] {
        for child in children {
            let path = format!("{parent}{child}");
            let options = request(Method::OPTIONS, &path.replace(['{', '}'], ""), &[], "");
            for method in node.client.send(options).await.header("allow").split(", ") {
                let is_documented = paths[&path].get(method.to_lowercase()).is_some();
                assert!(
                    is_documented || ["HEAD", "OPTIONS"].contains(&method),
                    "{method} {path}"
                );
            }
        }
    }
}

#[tokio::test]
async fn swagger_ui_loads_no_external_resources() {
    let node = TestNode::shared().await;
    for path in ["/swagger-ui", "/swagger-ui/", "/swagger-ui/index.html"] {
        let page = node.client.get(path).await;
        assert_eq!(page.status, 200, "{path}");
        assert!(page.header("content-type").starts_with("text/html"));
        page.assert_lacks("https://");
    }
    node.client
        .get("/swagger-ui/swagger-initializer.js")
        .await
        .assert_contains("/api-docs");
    let bundle = node.client.get("/swagger-ui/swagger-ui-bundle.js").await;
    assert!(bundle.bytes.len() > 100_000);
    node.client
        .get("/swagger-ui/nothing.js")
        .await
        .assert_problem(404, "not-found");
}
