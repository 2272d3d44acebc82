//! What statements have consumed: in their own field, and summed up by user, pool and tag.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{
    Finish, Incarnation, Mode, OpenSession, RecordUsage, StatementState, StatementUsage, Usage,
};
use libra_rest::HttpOptions;
use serde_json::json;

use crate::rest::credentials::{guarded, token};
use crate::rest::node::TestNode;

const STATEMENTS: &str = "/api/v1/sessions/default/statements?wait=0";

/// Ends the first `jobs` statements. Job 1 has used 1.5 s of core time, job 2 twice that, and so on.
async fn end(node: &TestNode, jobs: u64) {
    for job in 1..=jobs {
        let finish = Finish {
            job,
            epoch: 1,
            state: StatementState::Succeeded.into(),
            ..Finish::default()
        };
        node.propose(Kind::Finish(finish)).await;
    }
    let statements = (1..=jobs).map(|job| StatementUsage {
        job,
        usage: Some(Usage {
            core_ms: job * 1_500,
            read_bytes: 10,
            tasks: 2,
            core_wait_ms: 250,
            preempted_tasks: 1,
            preempted_core_ms: 500,
            ..Usage::default()
        }),
        ..StatementUsage::default()
    });
    let statements = statements.collect();
    node.propose(Kind::RecordUsage(RecordUsage { statements }))
        .await;
}

#[tokio::test]
async fn usage_is_summed_up_as_json_and_csv() {
    let node = TestNode::shared().await;
    for (user, tag) in [("ann", "nightly"), ("bob", "a,b")] {
        let body = json!({ "code": "SELECT 1", "user": user, "tags": [tag, "all"] }).to_string();
        assert_eq!(node.client.post(STATEMENTS, &body).await.status, 202);
    }
    end(&node, 2).await;
    let statement = node.client.get("/api/v1/statements/job-1").await.json;
    let expected = json!({
        "coreSeconds": 1.5, "readBytes": 10, "writtenBytes": 0, "shuffleBytes": 0, "spillBytes": 0,
        "tasks": 2, "failedTasks": 0, "coreWaitSeconds": 0.25, "preemptedTasks": 1, "preemptedCoreSeconds": 0.5,
    });
    assert_eq!(statement["usage"], expected);
    node.retire_all().await;
    let past = node.client.get("/api/v1/statements/job-1").await.json;
    assert_eq!(past["usage"], expected);

    for (query, expected) in [
        ("", vec![("bob", 1, 3.0), ("ann", 1, 1.5)]),
        ("?by=pool&since=1h", vec![("default", 2, 4.5)]),
        (
            "?by=tag",
            vec![("all", 2, 4.5), ("a,b", 1, 3.0), ("nightly", 1, 1.5)],
        ),
        ("?until=2020-01-01", vec![]),
    ] {
        let usage = node.client.get(&format!("/api/v1/usage{query}")).await;
        assert_eq!(usage.status, 200, "{}", usage.text());
        let sums = usage.json["usage"].as_array().unwrap().iter();
        let sums = sums.map(|sum| json!([sum["name"], sum["statements"], sum["coreSeconds"]]));
        let expected = expected.iter().map(|sum| json!(sum));
        assert_eq!(
            sums.collect::<Vec<_>>(),
            expected.collect::<Vec<_>>(),
            "{query}"
        );
    }
    let csv = [("accept", "text/csv")];
    let csv = node.client.get_with("/api/v1/usage?by=tag", &csv).await;
    let lines = [
        "name,statements,coreSeconds,readBytes,writtenBytes,shuffleBytes,spillBytes,tasks,failedTasks,coreWaitSeconds,preemptedTasks,preemptedCoreSeconds,reusedResults,savedCoreSeconds",
        "all,2,4.5,20,0,0,0,4,0,0.5,2,1.0,0,0.0",
        "\"a,b\",1,3.0,10,0,0,0,2,0,0.25,1,0.5,0,0.0",
        "nightly,1,1.5,10,0,0,0,2,0,0.25,1,0.5,0,0.0",
        "",
    ];
    assert_eq!(csv.text(), lines.join("\r\n"));
    let refused = node.client.get("/api/v1/usage?by=day").await;
    refused.assert_problem(400, "invalid-request");
    node.stop().await;
}

#[tokio::test]
async fn users_see_only_their_own_usage() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    node.make_session("default").await;
    let incarnation = Incarnation {
        spark_session_id: "spark-default".to_owned(),
        ..Incarnation::default()
    };
    let open = OpenSession {
        session_id: "default".to_owned(),
        epoch: 1,
        incarnation: Some(incarnation),
        ..OpenSession::default()
    };
    node.propose(Kind::OpenSession(open)).await;
    let mut credentials = Vec::new();
    for user in ["alice", "bob"] {
        let (_, credential) = token(&node, user, None).await;
        let [(name, value)] = &credential;
        let headers = [(*name, value.as_str())];
        let body = r#"{"code": "SELECT 1"}"#;
        let sent = node.client.post_with(STATEMENTS, body, &headers).await;
        assert_eq!(sent.status, 202, "{}", sent.text());
        credentials.push((user, credential));
    }
    end(&node, 2).await;
    node.retire_all().await;
    for (user, [(name, value)]) in credentials {
        let headers = [(name, value.as_str())];
        let usage = node.client.get_with("/api/v1/usage", &headers).await.json;
        assert_eq!(usage["usage"].as_array().unwrap().len(), 1, "{usage}");
        assert_eq!(usage["usage"][0]["name"], user);
    }
    node.stop().await;
}
