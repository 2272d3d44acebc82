//! What statements have consumed: in their own field, and summed up by user, pool and tag.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{RecordUsage, StatementUsage, Usage};
use serde_json::json;

use crate::rest::client::SUBMIT;
use crate::rest::node::TestNode;

/// Ends the first `jobs` statements. Job 1 has used 1.5 s of core time, job 2 twice that, and so on.
async fn end(node: &TestNode, jobs: u64) {
    for job in 1..=jobs {
        node.succeed_without_rows(job).await;
    }
    let statements = (1..=jobs).map(|job| StatementUsage {
        job,
        usage: Some(Usage {
            core_ms: job * 1_500,
            read_bytes: 10,
            written_files: 3,
            tasks: 2,
            core_wait_ms: 250,
            preempted_tasks: 1,
            preempted_core_ms: 500,
            ..Usage::default()
        }),
        ..StatementUsage::default()
    });
    let statements = statements.collect();
    node.propose(Kind::RecordUsage(RecordUsage {
        statements,
        ..RecordUsage::default()
    }))
    .await;
}

#[tokio::test]
async fn usage_is_aggregated_as_json_and_csv() {
    let node = TestNode::shared().await;
    for (user, tag) in [("ann", "nightly"), ("bob", "a,b")] {
        let body = json!({ "code": "SELECT 1", "user": user, "tags": [tag, "all"] }).to_string();
        node.client.post(SUBMIT, &body).await.assert_status(202);
    }
    end(&node, 2).await;
    let statement = node.client.statement(1).await.json;
    let expected = json!({
        "coreSeconds": 1.5, "readBytes": 10, "writtenBytes": 0, "writtenFiles": 3, "shuffleBytes": 0, "spillBytes": 0,
        "tasks": 2, "failedTasks": 0, "coreWaitSeconds": 0.25, "preemptedTasks": 1, "preemptedCoreSeconds": 0.5,
    });
    assert_eq!(statement["usage"], expected);
    node.retire_all().await;
    let past = node.client.statement(1).await.json;
    assert_eq!(past["usage"], expected);

    for (query, expected) in [
        ("", vec![("bob", 1, 3.0), ("ann", 1, 1.5)]),
        ("?by=pool&since=1h", vec![("default", 2, 4.5)]),
        (
            "?by=pool,user",
            vec![("default/bob", 1, 3.0), ("default/ann", 1, 1.5)],
        ),
        (
            "?by=tag",
            vec![("all", 2, 4.5), ("a,b", 1, 3.0), ("nightly", 1, 1.5)],
        ),
        ("?until=2020-01-01", vec![]),
    ] {
        let usage = node.client.get(&format!("/api/v1/usage{query}")).await;
        usage.assert_status(200);
        let sums = usage.json["usage"].as_array().unwrap().iter();
        let sums = sums.map(|sum| json!([sum["name"], sum["statements"], sum["coreSeconds"]]));
        assert_eq!(
            sums.collect::<serde_json::Value>(),
            json!(expected),
            "{query}"
        );
    }
    let csv = [("accept", "text/csv")];
    let bill = node
        .client
        .get_with("/api/v1/usage?by=pool,user", &csv)
        .await;
    let bill = bill.text();
    assert!(
        bill.starts_with("pool,user,statements,") && bill.contains("\ndefault,bob,1,3.0,"),
        "{bill}"
    );
    let csv = node.client.get_with("/api/v1/usage?by=tag", &csv).await;
    let lines = [
        "name,statements,coreSeconds,readBytes,writtenBytes,writtenFiles,shuffleBytes,spillBytes,tasks,failedTasks,coreWaitSeconds,preemptedTasks,preemptedCoreSeconds,cacheHits,savedCoreSeconds",
        "all,2,4.5,20,0,6,0,0,4,0,0.5,2,1.0,0,0.0",
        "\"a,b\",1,3.0,10,0,3,0,0,2,0,0.25,1,0.5,0,0.0",
        "nightly,1,1.5,10,0,3,0,0,2,0,0.25,1,0.5,0,0.0",
        "",
    ];
    assert_eq!(csv.text(), lines.join("\r\n"));
}

#[tokio::test]
async fn users_see_only_their_own_usage() {
    let node = TestNode::with_users().await;
    for user in ["alice", "bob"] {
        node.user(user).await.submit("SELECT 1").await;
    }
    end(&node, 2).await;
    node.retire_all().await;
    for user in ["alice", "bob"] {
        let usage = node.user(user).await.get("/api/v1/usage").await;
        assert_eq!(usage.each("usage", "name"), json!([user]));
        let bill = node
            .user(user)
            .await
            .get("/api/v1/usage?by=pool,user")
            .await;
        assert_eq!(bill.each("usage", "user"), json!([user]));
    }
}
