//! The protocol and the logins of `/mcp`. `tests/tests/real/mcp` has what the tools do in Spark.

use libra_config::{Authentication, Config, McpMode};
use serde_json::{Value, json};

use crate::rest::client::{Answer, Client, request};
use crate::rest::issuer::{ISSUER, Issuer};
use crate::rest::node::TestNode;

const STATELESS: (&str, &str) = ("mcp-protocol-version", "2026-07-28");

async fn send(client: &Client, method: &str, params: Value, headers: &[(&str, &str)]) -> Answer {
    let message = json!({"jsonrpc": "2.0", "id": 5, "method": method, "params": params});
    client
        .post_with("/mcp", &message.to_string(), headers)
        .await
}

/// The text of a call that must fail.
async fn error_of(client: &Client, tool: &str, arguments: Value) -> String {
    let answer = send(
        client,
        "tools/call",
        json!({"name": tool, "arguments": arguments}),
        &[],
    )
    .await;
    assert!(
        answer.status == 200 && answer.json["result"]["isError"] == true,
        "{}",
        answer.text()
    );
    answer.json["result"]["content"][0]["text"]
        .as_str()
        .unwrap()
        .to_owned()
}

#[tokio::test]
async fn stateful_and_stateless_protocol_versions_are_supported() {
    let node = TestNode::shared().await;
    let client = &node.client;
    for (wanted, agreed) in [
        ("2025-06-18", "2025-06-18"),
        ("2025-11-25", "2025-11-25"),
        ("2024-11-05", "2025-11-25"),
    ] {
        let answer = send(
            client,
            "initialize",
            json!({"protocolVersion": wanted}),
            &[],
        )
        .await;
        assert_eq!(answer.json["result"]["protocolVersion"], agreed);
    }
    assert_eq!(
        send(client, "ping", json!({}), &[]).await.json,
        json!({"jsonrpc": "2.0", "id": 5, "result": {}})
    );
    for method in ["server/discover", "tools/list"] {
        let result = &send(client, method, json!({}), &[STATELESS]).await.json["result"];
        assert_eq!(
            [&result["resultType"], &result["cacheScope"]],
            ["complete", "private"]
        );
    }
    let notification = r#"{"jsonrpc": "2.0", "method": "notifications/initialized"}"#;
    client.post("/mcp", notification).await.assert_status(202);
    client.get("/mcp").await.assert_status(405);
    assert_eq!(
        client.post("/mcp", "{").await.json["error"]["code"],
        -32_700
    );
    for (method, header, status, code) in [
        ("prompts/list", STATELESS, 404, -32_601),
        ("prompts/list", (STATELESS.0, "2025-11-25"), 200, -32_601),
        ("ping", (STATELESS.0, "2030-01-01"), 400, -32_022),
        ("ping", ("mcp-method", "tools/list"), 400, -32_020),
    ] {
        let answer = send(client, method, json!({}), &[header]).await;
        assert!(
            answer.status == status && answer.json["error"]["code"] == code,
            "{}",
            answer.text()
        );
    }
    send(
        client,
        "ping",
        json!({}),
        &[("origin", "https://other.example")],
    )
    .await
    .assert_status(403);
}

#[tokio::test]
async fn an_invalid_tool_call_returns_an_explanatory_tool_error() {
    let node = TestNode::shared().await;
    let client = node.client.clone();
    client.submit("SELECT 'not of an agent'").await;
    for (tool, arguments, words) in [
        ("run", json!({}), "describe"),
        ("query", Value::Null, "required"),
        ("query", json!({"sql": 1}), "a string"),
        (
            "query",
            json!({"sql": "SELECT 1", "pool": "interactive"}),
            "pool",
        ),
        (
            "query",
            json!({"sql": "SELECT 1", "rows": 1_001}),
            "1 to 1000",
        ),
        (
            "query",
            json!({"sql": "USE sales"}),
            "Use fully qualified names and WITH",
        ),
        ("execute", json!({"sql": "DROP TABLE t"}), "libra.mcp"),
        (
            "execute",
            json!({"sql": "DROP TABLE t", "again": true}),
            "job-17",
        ),
        (
            "result",
            json!({"jobId": "job-1", "waitSeconds": 46}),
            "0 to 45",
        ),
        ("result", json!({"jobId": "job-1"}), "statement-not-found"),
        ("cancel", json!({"jobId": "job-1"}), "statement-not-found"),
    ] {
        let text = error_of(&client, tool, arguments).await;
        assert!(text.contains(words), "{tool}: {text}");
    }
    node.stop().await;
    let text = error_of(&client, "query", json!({"sql": "SELECT 1"})).await;
    assert!(
        text.contains("no leader") && text.contains("try again in"),
        "{text}"
    );
}

#[tokio::test]
async fn the_mcp_mode_determines_the_listed_tools() {
    for (mcp, count) in [
        (McpMode::Off, None),
        (McpMode::Read, Some(5)),
        (McpMode::Write, Some(6)),
    ] {
        let config = Config {
            mcp,
            ..Config::default()
        };
        let node = TestNode::with(config).await;
        let listed = send(&node.client, "tools/list", json!({}), &[]).await;
        assert_eq!(
            listed.json["result"]["tools"].as_array().map(Vec::len),
            count
        );
    }
}

#[tokio::test]
async fn only_the_caller_can_resume_a_tool_call_after_a_disconnect() {
    let node = TestNode::shared().await;
    let call = json!({"jsonrpc": "2.0", "id": 5, "method": "tools/call", "params": {"name": "query", "arguments": {"sql": "SELECT 1"}}});
    let headers = [
        ("content-type", "application/json"),
        ("accept", "application/json, text/event-stream"),
        ("x-libra-user", "ann"),
    ];
    drop(
        node.client
            .open(request(
                http::Method::POST,
                "/mcp",
                &headers,
                &call.to_string(),
            ))
            .await,
    );
    for (user, words) in [
        ("ben", "statement-not-found"),
        ("ann", "job-1 is queued as the next in line; call result"),
    ] {
        let resumed = node
            .client
            .get_with(
                "/mcp",
                &[("last-event-id", "job-1/5"), ("x-libra-user", user)],
            )
            .await;
        let text = resumed.text();
        assert!(
            text.starts_with("id: job-1/5\nretry: 500\n") && text.contains(words),
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_token_with_the_mcp_audience_is_valid_only_for_mcp() {
    let issuer = Issuer::new("k");
    let mut config = issuer.config();
    config.http.hosts = vec!["libra.example".to_owned()];
    config.security.authentication = Some(vec![Authentication::Jwt]);
    config.security.jwt.scopes = vec!["api://libra/mcp".to_owned(), "openid".to_owned()];

    let node = TestNode::with(config).await;
    let (path, proxy) = (
        "/.well-known/oauth-protected-resource/mcp",
        [("host", "libra.example"), ("x-forwarded-proto", "https")],
    );
    let refused = send(&node.client, "ping", json!({}), &proxy).await;
    refused.assert_problem(401, "unauthenticated");
    assert!(refused.header("www-authenticate").ends_with(&format!(
        "scope=\"api://libra/mcp openid\", resource_metadata=\"https://libra.example{path}\""
    )));
    let document = node.client.get_with(path, &proxy).await.json;
    assert_eq!(
        [&document["resource"], &document["authorization_servers"][0]],
        ["https://libra.example/mcp", ISSUER]
    );
    assert_eq!(
        document["scopes_supported"],
        json!(["api://libra/mcp", "openid"])
    );
    for (audience, host, statuses) in [
        ("libra", "other.example", [200, 200]),
        ("https://libra.example/mcp", "libra.example", [200, 401]),
        ("https://libra.example:9/mcp", "libra.example:9", [401, 401]),
        ("https://other.example/mcp", "other.example", [401, 401]),
    ] {
        let token = issuer.token(json!({"sub": "ann", "aud": audience}));
        let token = format!("Bearer {token}");
        let headers = [("host", host), proxy[1], ("authorization", &token)];
        let answers = [
            send(&node.client, "ping", json!({}), &headers).await,
            node.client.get_with("/api/v1/me", &headers).await,
        ];
        assert_eq!(answers.map(|it| it.status.as_u16()), statuses, "{audience}");
    }
}
