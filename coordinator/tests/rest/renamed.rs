//! A request with an old name is refused, and the answer has the new one.

use serde_json::json;

use crate::rest::node::TestNode;

const STATEMENTS: &str = "/api/v1/sessions/a/statements";
const NEW_SWITCH: &str = "replaced by spark.libra.resultCache.enabled";

#[tokio::test]
async fn an_obsolete_name_is_rejected_with_its_replacement() {
    let node = TestNode::isolated().await;
    let client = &node.client;
    let (query, header) = (r#"{"code": "TABLE t"}"#, [("x-libra-reuse", "false")]);
    let session = r#"{"conf": {"spark.libra.reuseResults": "false"}}"#;
    for (answer, new) in [
        (
            client.post_with(STATEMENTS, query, &header).await,
            "replaced by x-libra-cache",
        ),
        (
            client
                .post(STATEMENTS, r#"{"code": "TABLE t", "reuse": false}"#)
                .await,
            "cache",
        ),
        (client.post("/api/v1/sessions", session).await, NEW_SWITCH),
        (
            client
                .patch("/api/v1/settings", r#"{"rights": "on"}"#)
                .await,
            "replaced by authorization",
        ),
    ] {
        answer.assert_status(400).assert_contains(new);
    }
}

#[tokio::test]
async fn setting_an_obsolete_key_in_sql_fails_with_its_replacement() {
    let node = TestNode::isolated().await;
    let set = json!({"code": "SET spark.libra.reuseResults = false"});
    let statement = node.client.try_submit("a", set).await;
    statement
        .assert_contains("CANNOT_MODIFY_STATIC_CONFIG")
        .assert_contains(NEW_SWITCH);
}
