//! SHARED mode: statements, lists, cancel, idempotency, pools, the cluster.

use std::time::{Duration, Instant};

use libra_proto::registry::{Finish, StatementState};
use serde_json::json;

use crate::rest::client::SUBMIT;
use crate::rest::node::TestNode;

#[tokio::test]
async fn a_statement_shows_its_state_from_submit_to_result() {
    let node = TestNode::shared().await;
    let body = json!({
        "code": "SELECT 1",
        "kind": "sql",
        "pool": "interactive",
        "description": "d",
        "user": "alice",
        "timeoutSeconds": 60
    });
    let client = &node.client;
    let submitted = client.post(SUBMIT, &body.to_string()).await;
    submitted.assert_status(202);
    let location = "/api/v1/sessions/default/statements/job-1";
    assert_eq!(submitted.header("location"), location);
    // It runs at once, because there is room and the session is open.
    submitted.assert_has(json!({
        "state": "running", "pool": "interactive", "user": "alice", "description": "d", "ownerNodeId": 1
    }));
    assert!(
        submitted.json["submittedAt"]
            .as_str()
            .unwrap()
            .ends_with('Z')
    );

    let session = client.session("default").await.json;
    assert_eq!(session["state"], "busy");
    assert_eq!(
        session["statements"],
        json!({ "queued": 0, "running": 1, "total": 1 })
    );
    let active = json!([{ "jobId": "job-1", "pool": "interactive", "state": "running" }]);
    assert_eq!(session["activeStatements"], active);

    client
        .get(&format!("{location}/result"))
        .await
        .assert_problem(409, "statement-not-finished");
    node.succeed_with(1, &[(&[1, 2], &[Some("a"), None]), (&[3], &[Some("c")])])
        .await;
    let ended = client.get(location).await;
    ended.assert_status(200);

    let schema = json!([
        { "name": "id", "type": "bigint", "nullable": true },
        { "name": "name", "type": "string", "nullable": true }
    ]);
    let rows = json!([[1, "a"], [2, null], [3, "c"]]);
    let result = json!({ "schema": schema, "rows": rows, "rowCount": 3, "truncated": false });
    ended.assert_has(json!({ "state": "succeeded", "result": result }));
    assert!(ended.json["executionTimeMs"].is_u64() && ended.json["queueTimeMs"].is_u64());
    let short = client.get("/api/v1/statements/job-1?rows=1").await.json;
    assert_eq!(short["result"]["rows"], json!([[1, "a"]]));
    assert_eq!(short["result"]["next"], 1);
    assert_eq!(client.session("default").await.json["state"], "idle");
}

#[tokio::test]
async fn a_submit_blocks_until_completion_or_the_wait_timeout() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let body = r#"{"code":"SELECT 1"}"#;
    let begin = Instant::now();
    let uri = "/api/v1/sessions/default/statements?wait=0.3";
    client.post(uri, body).await.assert_status(202);
    assert!(begin.elapsed() >= Duration::from_millis(300));

    let (ended, ()) = tokio::join!(
        client.post("/api/v1/sessions/default/statements", body),
        async {
            client
                .get_until("/api/v1/statements/job-2", |it| {
                    it.json["state"] == "running"
                })
                .await;
            node.succeed_without_rows(2).await;
        }
    );
    let empty = json!({ "schema": [], "rowCount": 0, "truncated": false, "rows": [] });
    assert_eq!(ended.assert_status(200).json["result"], empty);

    let (poll, ()) = tokio::join!(client.get("/api/v1/statements/job-1?wait=20"), node.fail(1));
    let failed = poll.json;
    assert_eq!(failed["state"], "failed");
    assert_eq!(failed["error"]["errorClass"], "TABLE_OR_VIEW_NOT_FOUND");
    assert_eq!(failed["error"]["sqlState"], "42P01");
    node.client
        .get("/api/v1/statements/job-1/result")
        .await
        .assert_problem(409, "statement-failed");
}

#[tokio::test]
async fn cancelling_a_statement_twice_has_no_further_effect() {
    let node = TestNode::shared().await;
    let client = &node.client;
    for _ in 0..3 {
        client.submit("SELECT 1").await;
    }
    let path = |job: u64| format!("/api/v1/sessions/default/statements/job-{job}/cancel");
    let running = client.post(&path(1), "").await;
    running
        .assert_status(200)
        .assert_has(json!({ "state": "running" }));
    assert!(running.json["cancelRequestedAt"].is_string());
    let again = client.post(&path(1), "{}").await.json;
    assert_eq!(
        again["cancelRequestedAt"],
        running.json["cancelRequestedAt"]
    );
    let queued = client.cancel(3).await.json;
    assert_eq!(queued["state"], "cancelled");
    let unchanged = client.cancel(3).await;
    assert_eq!((unchanged.status.as_u16(), unchanged.json), (200, queued));
    node.end(1, StatementState::Cancelled, Finish::default())
        .await;
    let ended = client.statement(1).await.json;
    assert_eq!(ended["state"], "cancelled");
    client
        .cancel(9)
        .await
        .assert_problem(404, "statement-not-found");
    client
        .get("/api/v1/sessions/other/statements/job-1")
        .await
        .assert_problem(404, "statement-not-found");
}

#[tokio::test]
async fn statements_are_listed_newest_first_across_pages() {
    let node = TestNode::shared().await;
    let client = &node.client;
    for _ in 0..4 {
        client.submit("SELECT 1").await;
    }
    node.succeed_with(1, &[(&[1], &[None])]).await;
    for (path, jobs, next) in [
        (
            "statements?limit=3",
            &["job-4", "job-3", "job-2"][..],
            Some("job-2"),
        ),
        ("statements?limit=3&after=job-2", &["job-1"], None),
        (
            "statements?limit=4",
            &["job-4", "job-3", "job-2", "job-1"],
            None,
        ),
        (
            "statements?session=default&limit=1",
            &["job-4"],
            Some("job-4"),
        ),
        (
            "sessions/default/statements?state=succeeded",
            &["job-1"],
            None,
        ),
        (
            "sessions/default/statements?state=running",
            &["job-2"],
            None,
        ),
        ("sessions/default/statements?pool=interactive", &[], None),
    ] {
        let list = client.get(&format!("/api/v1/{path}")).await;
        assert_eq!(list.each("statements", "jobId"), json!(jobs), "{path}");
        assert_eq!(
            list.json.get("next").cloned(),
            next.map(Into::into),
            "{path}"
        );
    }
    let all = client.get("/api/v1/statements").await;
    assert_eq!(
        all.assert_lacks(r#""rows""#).json["statements"][3]["result"]["rowCount"],
        1
    );
    client
        .get("/api/v1/sessions/nobody/statements")
        .await
        .assert_problem(404, "session-not-found");
}

#[tokio::test]
async fn the_same_idempotency_key_returns_the_same_statement() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let uri = "/api/v1/sessions/default/statements";
    let key = [("idempotency-key", "k-1")];
    let insert = r#"{"code":"INSERT INTO t SELECT 1","pool":"default"}"#;
    let soon = format!("{uri}?wait=0.1");
    let first = client.post_with(SUBMIT, insert, &key);
    let copy = client.post_with(
        &soon,
        r#"{ "pool":"default", "code":"INSERT INTO t SELECT 1" }"#,
        &key,
    );
    let (first, copy) = tokio::join!(first, copy);
    assert_eq!(first.json["jobId"], "job-1");
    assert_eq!(copy.json["jobId"], "job-1", "copies in flight are one");
    client
        .post_with(SUBMIT, r#"{"code":"b"}"#, &key)
        .await
        .assert_problem(422, "idempotency-mismatch");
    let refused = [("idempotency-key", "k-2")];
    client
        .post_with(uri, r#"{"code":"a","pool":"no"}"#, &refused)
        .await
        .assert_problem(400, "invalid-request");
    let then = client.post_with(SUBMIT, r#"{"code":"c"}"#, &refused).await;
    assert_eq!(then.status, 202, "a refused request consumes no key");
    assert_eq!(then.json["jobId"], "job-2");
    node.succeed_without_rows(1).await;
    // The second repetition finds the statement in the history.
    for _ in 0..2 {
        let late = client.post_with(uri, insert, &key).await;
        late.assert_status(200)
            .assert_has(json!({ "jobId": "job-1" }));
        assert_eq!(late.header("idempotent-replayed"), "true");
        assert_eq!(late.json["state"], "succeeded");
        node.retire_all().await;
    }
}

#[tokio::test]
async fn shared_mode_has_only_the_default_session() {
    let node = TestNode::shared().await;
    let client = &node.client;
    client
        .post("/api/v1/sessions", "{}")
        .await
        .assert_problem(409, "mode-shared");
    client
        .close_session("default")
        .await
        .assert_problem(409, "mode-shared");
    for refused in [
        client.close_session("other").await,
        client.session("other").await,
        client.query_in("other").await,
    ] {
        refused.assert_problem(404, "session-not-found");
    }
    let list = client.get("/api/v1/sessions").await.json;
    assert_eq!(list["total"], 1);
    assert_eq!(list["sessions"][0]["sessionId"], "default");
    assert_eq!(list["sessions"][0]["mode"], "SHARED");
    assert_eq!(
        list["sessions"][0]["owner"],
        json!({ "nodeId": 1, "http": "127.0.0.1:8080" })
    );
}

#[tokio::test]
async fn a_session_reset_is_reported_once_in_a_header() {
    let node = TestNode::shared().await;
    node.reset_session("default").await;

    let first = node.client.query_in("default").await;
    assert!(
        first.header("libra-session-reset").ends_with('Z'),
        "{:?}",
        first.headers
    );
    let second = node.client.query_in("default").await;
    assert_eq!(second.header("libra-session-reset"), "");
    let session = node.client.session("default").await.json;
    assert_eq!(session["resets"][0]["oldSparkSessionId"], "spark-default");
    assert_eq!(session["resets"][0]["reason"], "the server restarted");
}

#[tokio::test]
async fn the_rest_api_supports_the_pool_lifecycle() {
    let node = TestNode::shared().await;
    let client = &node.client;
    client.submit("a").await;
    let mut pools = client.get("/api/v1/pools").await.json;
    let since = pools["pools"][0]["runningSince"].take();
    assert!(since.is_string(), "{since}");
    let default = json!({
        "name": "default", "weight": 1, "minShare": 2, "schedulingMode": "FAIR",
        "reservedSlots": 0, "reservedCores": 0, "serverGroup": "default",
        "state": "active", "queued": 0, "running": 1, "runningSince": null,
        "userCores": [{"user": "anonymous", "statements": 1, "cores": 0}]
    });
    assert_eq!(pools["pools"][0], default);
    let body = r#"{"weight":3,"minShare":4,"schedulingMode":"FIFO","maxRunning":5}"#;
    let made = client.put("/api/v1/pools/nightly", body).await;
    made.assert_status(201);
    assert_eq!(made.header("location"), "/api/v1/pools/nightly");
    assert_eq!(made.json["maxRunning"], 5);
    client
        .delete("/api/v1/pools/nightly")
        .await
        .assert_status(204);
    client
        .delete("/api/v1/pools/nightly")
        .await
        .assert_problem(404, "pool-not-found");
    client
        .delete("/api/v1/pools/default")
        .await
        .assert_problem(409, "pool-protected");
    let held = r#"{"code":"a","pool":"interactive"}"#;
    client.post(SUBMIT, held).await;
    client
        .delete("/api/v1/pools/interactive")
        .await
        .assert_problem(409, "pool-in-use");
}

#[tokio::test]
async fn a_pool_is_created_only_once_by_concurrent_requests() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let body = r#"{"weight":3,"minShare":4,"schedulingMode":"FIFO"}"#;
    for n in 0..20 {
        let path = format!("/api/v1/pools/p-{n}");
        let put = || client.put(&path, body);
        let (a, b, c) = tokio::join!(put(), put(), put());
        let mut statuses = [a, b, c].map(|answer| answer.status.as_u16());
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 200, 201]);
    }
}

#[tokio::test]
async fn cluster_status_is_read_from_the_local_replica() {
    let node = TestNode::shared().await;
    let answer = node.client.get("/api/v1/cluster").await;
    assert_eq!(answer.header("libra-stale"), "true");
    assert!(answer.header("libra-applied-index").parse::<u64>().unwrap() > 0);
    answer.assert_has(json!({ "clusterName": "libra", "leader": 1 }));
    let shown = &answer.json["nodes"][0];
    assert_eq!(
        (&shown["role"], &shown["state"]),
        (&json!("leader"), &json!("up"))
    );
    assert_eq!(shown["sessions"], 1);
    assert!(shown["lastSeen"].as_str().unwrap().ends_with('Z'));
    for path in ["sessions/default", "pools", "statements", "me"] {
        let stale = node.client.get(&format!("/api/v1/{path}?stale=true")).await;
        assert_eq!(stale.header("libra-stale"), "true", "{path}");
    }
    let fresh = node.client.session("default").await;
    assert_eq!(fresh.header("libra-stale"), "");
}
