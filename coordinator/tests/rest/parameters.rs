//! Parameters of statements.

use serde_json::json;

use crate::rest::client::SUBMIT;
use crate::rest::node::TestNode;

#[tokio::test]
async fn parameters_are_stored_with_their_statement() {
    let node = TestNode::shared().await;
    let parameters = json!([1, { "type": "DATE", "value": "2026-01-01" }]);
    let body = json!({ "code": "SELECT ?, ?", "parameters": parameters });
    let accepted = node.client.post(SUBMIT, &body.to_string()).await;
    accepted.assert_status(202);
    assert_eq!(accepted.json["parameters"], parameters);
    let found = node.client.statement(1).await;
    assert_eq!(found.json["parameters"], parameters);
}

#[tokio::test]
async fn a_double_parameter_keeps_full_precision() {
    let node = TestNode::shared().await;
    // As text, because this test parses JSON with the same library as the server.
    let parameters = r#""parameters":[1000000.0000000001]"#;
    let body = format!(r#"{{"code":"SELECT ?",{parameters}}}"#);
    node.client
        .post(SUBMIT, &body)
        .await
        .assert_contains(parameters);
}

#[tokio::test]
async fn passwords_are_redacted_in_every_parameter_form() {
    let node = TestNode::shared().await;
    let url = "https://ann:hunter2@host/a";
    for value in [json!(url), json!({ "type": "STRING", "value": url })] {
        for (code, parameters) in [
            ("SELECT ?", json!([value])),
            ("SELECT :u", json!({ "u": value })),
        ] {
            let body = json!({ "code": code, "parameters": parameters });
            let accepted = node.client.post(SUBMIT, &body.to_string()).await;
            let shown = accepted.json["parameters"].to_string();
            assert!(
                shown.contains("@host/a") && !shown.contains("hunter2"),
                "{shown}"
            );
        }
    }
}

#[tokio::test]
async fn an_invalid_parameter_is_rejected_with_its_name() {
    let node = TestNode::shared().await;
    let body =
        json!({ "code": "SELECT :a", "parameters": { "a": { "type": "DATE", "value": "soon" } } });
    let refused = node.client.post(SUBMIT, &body.to_string()).await;
    assert_eq!(
        refused.assert_invalid("parameters.a.value")["value"],
        "soon"
    );
}
