//! Reads and changes the settings of the cluster.

use serde_json::{Value, json};

use crate::rest::node::TestNode;

const SETTINGS: &str = "/api/v1/settings";

async fn value(node: &TestNode, name: &str) -> Value {
    let listed = node.client.get(SETTINGS).await;
    listed.assert_status(200);
    let settings = listed.json["settings"].as_array().unwrap().clone();
    let setting = settings.into_iter().find(|it| it["name"] == name);
    setting.unwrap()["value"].clone()
}

#[tokio::test]
async fn a_changed_setting_takes_effect_immediately() {
    let node = TestNode::isolated().await;
    let long = json!({ "code": "x".repeat(1_001) });
    node.client
        .try_submit("a", long.clone())
        .await
        .assert_problem(413, "code-too-large");

    let body = r#"{"limits.code-bytes": "2KiB", "session.maxSessions": 1}"#;
    node.client.patch(SETTINGS, body).await.assert_status(200);
    assert_eq!(value(&node, "limits.code-bytes").await, json!("2KiB"));
    assert_eq!(value(&node, "session.max-sessions").await, json!(1));
    node.client.try_submit("a", long).await.assert_status(202);
    node.client
        .post("/api/v1/sessions", "{}")
        .await
        .assert_problem(429, "too-many-sessions");

    let body = r#"{"session.max-sessions": null}"#;
    node.client.patch(SETTINGS, body).await.assert_status(200);
    assert_eq!(value(&node, "session.max-sessions").await, json!(10));
}

#[tokio::test]
async fn an_invalid_patch_leaves_all_settings_unchanged() {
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
    assert_eq!(value(&node, "results.max-rows").await, json!(0));
    for body in ["[]", "1", "", "{"] {
        node.client
            .patch(SETTINGS, body)
            .await
            .assert_problem(400, "invalid-request");
    }
}
