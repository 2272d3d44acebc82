//! Statements that are no longer in the registry, but in the history.

use serde_json::{Value, json};

use crate::rest::client::SUBMIT;
use crate::rest::node::TestNode;

/// A node with two ended statements in the history, and a running one in the registry.
async fn node() -> TestNode {
    let node = TestNode::shared().await;
    for (user, code) in [
        ("ann", "SELECT * FROM orders"),
        ("bob", "SELECT * FROM nowhere"),
        ("ann", "SELECT count(*) FROM orders"),
    ] {
        let body = json!({ "code": code, "user": user, "tags": [format!("of-{user}"), "all"] })
            .to_string();
        node.client.post(SUBMIT, &body).await.assert_status(202);
    }
    node.succeed_with(1, &[(&[1], &[Some("a")])]).await;
    node.fail(2).await;
    node.retire_all().await;
    node
}

#[tokio::test]
async fn a_statement_stays_in_the_history_after_its_result_expires() {
    let node = node().await;
    let found = node
        .client
        .get("/api/v1/statements/job-1?wait=1&rows=5")
        .await;
    found
        .assert_status(200)
        .assert_has(json!({ "code": "SELECT * FROM orders", "tags": ["of-ann", "all"] }));
    assert_eq!(found.json["result"]["rowCount"], 1);
    assert_eq!(found.json["result"]["rows"], json!([]));
    node.client
        .get("/api/v1/statements/job-1/result")
        .await
        .assert_problem(410, "result-expired");
    node.client
        .get("/api/v1/statements/job-2/result")
        .await
        .assert_problem(409, "statement-failed");
    let cancelled = node.client.cancel(1).await;
    assert_eq!(cancelled.json["state"], "succeeded", "unchanged");
    node.client
        .statement(9)
        .await
        .assert_problem(404, "statement-not-found");
}

#[tokio::test]
async fn listing_statements_merges_the_registry_with_the_history() {
    let node = node().await;
    for (query, expected) in [
        ("", &["job-3", "job-2", "job-1"][..]),
        ("?user=ann", &["job-3", "job-1"]),
        ("?state=failed", &["job-2"]),
        ("?tag=of-ann", &["job-3", "job-1"]),
        ("?tag=of", &[]),
        ("?text=from%20ORDERS", &["job-3", "job-1"]),
        ("?until=2020-01-01T00:00:00Z", &[]),
        (
            "?since=2020-01-01T00:00:00%2B02:00&limit=2",
            &["job-3", "job-2"],
        ),
        ("?limit=2&after=job-3", &["job-2", "job-1"]),
        ("?longer-than-ms=3600000", &[]),
    ] {
        let list = node.client.get(&format!("/api/v1/statements{query}")).await;
        assert_eq!(list.each("statements", "jobId"), json!(expected), "{query}");
    }
    let first = node.client.get("/api/v1/statements?limit=1").await.json;
    assert_eq!(first["next"], "job-3");
}

#[tokio::test]
async fn a_list_is_a_consistent_snapshot_while_statements_finish() {
    let node = node().await;
    let later = u64::MAX >> 2;
    // As if both statements had ended after the registry was read for the list, and job-4 was also submitted after
    // that.
    node.write_history(3, 0, later).await;
    node.write_history(4, 0, later).await;
    let list = node.client.get("/api/v1/statements").await;
    assert_eq!(
        list.each("statements", "jobId"),
        json!(["job-3", "job-2", "job-1"])
    );
    assert_eq!(list.json["statements"][0]["state"], "queued");
}

#[tokio::test]
async fn an_export_has_a_line_for_each_statement() {
    let node = node().await;
    let lines = "application/x-ndjson";
    let export = node
        .client
        .get_with("/api/v1/statements?user=ann", &[("accept", lines)])
        .await;
    assert_eq!(export.header("content-type"), lines, "{}", export.text());
    let text = export.text();
    let jobs = text.lines().map(|line| {
        let statement: Value = serde_json::from_str(line).unwrap();
        statement["jobId"].as_str().unwrap().to_owned()
    });
    assert_eq!(jobs.collect::<Vec<_>>(), ["job-3", "job-1"]);
}
