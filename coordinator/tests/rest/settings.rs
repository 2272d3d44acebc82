//! Reads and changes the settings of the cluster.

use serde_json::{Value, json};

use crate::rest::node::TestNode;

const SETTINGS: &str = "/api/v1/settings";

async fn value(node: &TestNode, name: &str) -> Value {
    let listed = node.client.get(SETTINGS).await;
    assert_eq!(listed.status, 200, "{}", listed.text());
    let settings = listed.json["settings"].as_array().unwrap().clone();
    let setting = settings.into_iter().find(|it| it["name"] == name);
    setting.unwrap()["value"].clone()
}

#[tokio::test]
async fn a_changed_setting_counts_at_once() {
    let node = TestNode::isolated().await;
    let submit = |text: &str| json!({ "code": text }).to_string();
    let statements = "/api/v1/sessions/a/statements?wait=0";
    let long = submit(&"x".repeat(1_001));
    let refused = node.client.post(statements, &long).await;
    refused.assert_problem(413, "code-too-large");

    let body = r#"{"limits.code-bytes": "2KiB", "session.maxSessions": 1}"#;
    let changed = node.client.patch(SETTINGS, body).await;
    assert_eq!(changed.status, 200, "{}", changed.text());
    assert_eq!(value(&node, "limits.code-bytes").await, json!("2KiB"));
    assert_eq!(value(&node, "session.max-sessions").await, json!(1));
    let taken = node.client.post(statements, &long).await;
    assert_eq!(taken.status, 202, "{}", taken.text());
    let second = node.client.post("/api/v1/sessions", "{}").await;
    second.assert_problem(429, "too-many-sessions");

    let body = r#"{"session.max-sessions": null}"#;
    assert_eq!(node.client.patch(SETTINGS, body).await.status, 200);
    assert_eq!(value(&node, "session.max-sessions").await, json!(10));
    node.stop().await;
}

#[tokio::test]
async fn all_wrong_settings_are_named_and_none_is_changed() {
    let node = TestNode::isolated().await;
    let body = r#"{"scheduler.slots": 0, "results.max-rows": 5, "node.http": "h:1",
        "nothing": 1, "scheduler.max-queued": [1], "results.replicas": true}"#;
    let refused = node.client.patch(SETTINGS, body).await;
    refused.assert_problem(400, "invalid-request");
    let errors = refused.json["errors"].as_array().unwrap();
    let fields: Vec<_> = errors
        .iter()
        .map(|it| it["field"].as_str().unwrap())
        .collect();
    assert_eq!(
        fields,
        [
            "scheduler.slots",
            "node.http",
            "nothing",
            "scheduler.max-queued",
            "results.replicas"
        ]
    );
    assert_eq!(errors[0]["value"], "0");
    assert_eq!(errors[0]["allowed"], "a whole number from 1 to 100000");
    assert_eq!(value(&node, "results.max-rows").await, json!(1_000_000));
    for body in ["[]", "1", "", "{"] {
        let refused = node.client.patch(SETTINGS, body).await;
        refused.assert_problem(400, "invalid-request");
    }
    node.stop().await;
}
