//! Parameters of statements.

use serde_json::json;

use crate::rest::node::TestNode;

const STATEMENTS: &str = "/api/v1/sessions/default/statements?wait=0";

#[tokio::test]
async fn parameters_are_kept_with_their_statement() {
    let node = TestNode::shared().await;
    let parameters = json!([1, { "type": "DATE", "value": "2026-01-01" }]);
    let body = json!({ "code": "SELECT ?, ?", "parameters": parameters });
    let accepted = node.client.post(STATEMENTS, &body.to_string()).await;
    assert_eq!(accepted.status, 202, "{}", accepted.text());
    assert_eq!(accepted.json["parameters"], parameters);
    let found = node.client.get("/api/v1/statements/job-1").await;
    assert_eq!(found.json["parameters"], parameters);
}

#[tokio::test]
async fn a_parameter_that_spark_cannot_take_is_named() {
    let node = TestNode::shared().await;
    let body =
        json!({ "code": "SELECT :a", "parameters": { "a": { "type": "DATE", "value": "soon" } } });
    let refused = node.client.post(STATEMENTS, &body.to_string()).await;
    refused.assert_problem(400, "invalid-request");
    let error = &refused.json["errors"][0];
    assert_eq!(error["field"], "parameters.a.value");
    assert_eq!(error["value"], "soon");
}
