//! Why a statement is slow, in the API and on its page.

use serde_json::json;

use crate::rest::node::TestNode;

const SENTENCE: &str = "Most of the time (8.0 s of 8.0 s) went into joining `a<b>` on `k`.";

#[tokio::test]
async fn a_stored_profile_is_served_without_spark() {
    let node = TestNode::shared().await;
    let step = json!({
        "depth": 1, "timeMs": 8_000, "stageIds": [3], "remarks": ["It ran as a single task."],
        "operators": [{"what": "joining", "name": "SortMergeJoin", "rows": 20_000}, {"what": "reading `t`"}],
    });
    let stage = json!({"stageId": 3, "waitMs": 0, "timeMs": 8_000, "tasks": 1, "spillBytes": 2_048, "skew": 1.0});
    let profile = json!({
        "jobId": "job-7", "timeMs": 8_000, "slowestStep": SENTENCE, "plan": [step], "stages": [stage],
        "insights": [{"kind": "small-files", "message": "In `<i>`.", "advice": "Compact `<u>`."}],
    });
    node.write_profile(7, profile.clone()).await;

    let answer = node.client.get("/api/v1/statements/job-7/profile").await;
    answer.assert_status(200);
    assert_eq!(answer.json, profile);
    for path in ["/statements/job-7", "/statements/job-7/profile"] {
        let page = node.client.browse(path).await;
        for part in [
            "joining <code>a&lt;b&gt;</code>",
            "In <code>&lt;i&gt;</code>",
            "Compact <code>&lt;u&gt;</code>",
            "20,000",
            "2.0 KiB",
            "single task",
        ] {
            page.assert_contains(part);
        }
    }
}

#[tokio::test]
async fn a_missing_profile_returns_404_with_the_reason() {
    let node = TestNode::shared().await;
    let all = "/api/v1/statements";
    node.client
        .get(&format!("{all}/job-9/profile"))
        .await
        .assert_problem(404, "statement-not-found");
    // The node has two slots.
    for _ in 0..3 {
        node.client.submit("SELECT 1").await;
    }
    let queued = node.client.get(&format!("{all}/job-3/profile")).await;
    queued.assert_problem(404, "profile-not-found");
    queued.assert_contains("it did not run");
    let page = "/statements/job-3/profile";
    let page = node.client.browse(page).await;
    assert!(page.status == 200 && page.text().contains("it did not run"));
}
