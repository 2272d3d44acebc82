//! Sessions in ISOLATED mode: create, list, close, reopen, limits.

use libra_service::ErrorCode;
use serde_json::json;

use crate::rest::node::{TestNode, operator};

const SESSIONS: &str = "/api/v1/sessions";

#[tokio::test]
async fn the_rest_api_supports_the_session_lifecycle() {
    let node = TestNode::isolated().await;
    let client = &node.client;
    let body = json!({
        "sessionId": "user-alice",
        "conf": { "spark.sql.shuffle.partitions": "4" },
        "user": "alice",
        "timeoutMinutes": 5
    });
    let made = client.post(SESSIONS, &body.to_string()).await;
    made.assert_status(201);
    assert_eq!(made.header("location"), "/api/v1/sessions/user-alice");
    made.assert_has(
        json!({ "state": "starting", "mode": "ISOLATED", "conf": body["conf"], "user": "alice" }),
    );
    client
        .post(SESSIONS, &body.to_string())
        .await
        .assert_problem(409, "session-taken");
    let minted = client.post(SESSIONS, "").await;
    minted.assert_status(201);
    assert!(minted.json["sessionId"].as_str().unwrap().starts_with("s-"));
    assert_eq!(minted.json["user"], "anonymous");

    let third = client.post(SESSIONS, "{}").await;
    third.assert_problem(429, "too-many-sessions");
    assert_eq!(
        third.json["errors"][0]["field"],
        "libra.session.max-sessions"
    );
    let holder = minted.json["sessionId"].as_str().unwrap();
    let detail = third.json["detail"].as_str().unwrap();
    for part in ["all 2 sessions", holder, "user-alice will be closed in"] {
        assert!(detail.contains(part), "{part}: {detail}");
    }
    // user-alice has an idle timeout of 5 minutes, the other session one of 30 minutes.
    let retry_after: u64 = third.header("retry-after").parse().unwrap();
    assert!((200..=301).contains(&retry_after), "{retry_after}");
    client
        .post("/api/v1/sessions/user-bob/statements", r#"{"code":"a"}"#)
        .await
        .assert_problem(429, "too-many-sessions");

    let page = client.get("/api/v1/sessions?limit=1").await.json;
    assert_eq!(page["total"], 2);
    let next = page["next"].as_str().unwrap();
    let rest = client
        .get(&format!("/api/v1/sessions?after={next}"))
        .await
        .json;
    assert_eq!(rest["sessions"].as_array().unwrap().len(), 1);
    assert!(rest.get("next").is_none());

    node.open_session("user-alice").await;
    client.close_session("user-alice").await.assert_status(204);
    client
        .post("/api/v1/sessions/user-alice/statements", r#"{"code":"a"}"#)
        .await
        .assert_problem(409, "session-closed");
    node.finish_closing("user-alice").await;
    client.close_session("user-alice").await.assert_status(204);
    assert_eq!(client.session("user-alice").await.json["state"], "closed");
    client
        .close_session("nobody")
        .await
        .assert_problem(404, "session-not-found");
}

#[tokio::test]
async fn a_deleted_session_is_reopened_by_an_immediate_submission() {
    let node = TestNode::isolated().await;

    node.client.query_in("a").await.assert_status(202);
    node.open_session("a").await;
    node.client.close_session("a").await.assert_status(204);
    let (second, ()) = tokio::join!(node.client.query_in("a"), node.finish_closing("a"));
    second.assert_status(202);
    let session = node.client.session("a").await.json;
    assert_eq!(session["state"], "starting");
    assert_eq!(session["epoch"], 2);
}

#[tokio::test]
async fn a_closing_session_does_not_count_against_the_limit() {
    let node = TestNode::isolated().await;
    let client = &node.client;

    for id in ["a", "b"] {
        client.query_in(id).await.assert_status(202);
        node.open_session(id).await;
    }
    let full = client.query_in("c").await;
    full.assert_problem(429, "too-many-sessions");
    let detail = full.json["detail"].as_str().unwrap();
    assert!(detail.contains("in use: a, b; none of them"), "{detail}");

    client.close_session("a").await.assert_status(204);
    // Spark has not ended the session's statement yet.
    let closing = client.session("a").await.json;
    assert_eq!(closing["state"], "closing");
    client.query_in("c").await.assert_status(202);
    client
        .query_in("d")
        .await
        .assert_problem(429, "too-many-sessions");
}

#[tokio::test]
async fn a_submit_creates_or_reopens_its_session() {
    let node = TestNode::isolated().await;
    let client = &node.client;
    let uri = "/api/v1/sessions/user-alice/statements?wait=0";
    let user = [("x-libra-user", "alice")];
    let two = tokio::join!(
        client.post_with(uri, r#"{"code":"a"}"#, &user),
        client.post_with(uri, r#"{"code":"b"}"#, &user),
    );
    assert_eq!(
        (two.0.status.as_u16(), two.1.status.as_u16()),
        (202, 202),
        "{}",
        two.0.text()
    );
    assert_eq!(two.0.json["user"], "alice");
    assert_eq!(
        client.get(SESSIONS).await.json["total"],
        1,
        "two at once make one"
    );
    client.close_session("user-alice").await.assert_status(204);
    let closed = client.session("user-alice").await.json;
    assert_eq!(closed["state"], "closed", "nothing of it was in Spark");
    let old = client
        .get("/api/v1/sessions/user-alice/statements/job-1")
        .await
        .json;
    assert_eq!(old["state"], "cancelled");
    client.post(uri, r#"{"code":"c"}"#).await.assert_status(202);
    let reopened = client.session("user-alice").await.json;
    assert_eq!(
        reopened["epoch"].as_u64().unwrap(),
        closed["epoch"].as_u64().unwrap() + 1
    );
}

#[tokio::test]
async fn the_same_idempotency_key_returns_the_same_session() {
    let node = TestNode::isolated().await;
    let key = [("idempotency-key", "k")];
    let first = node
        .client
        .post_with(SESSIONS, r#"{"user":"alice"}"#, &key)
        .await;
    let again = node
        .client
        .post_with(SESSIONS, r#"{"user":"alice"}"#, &key)
        .await;
    assert_eq!((first.status.as_u16(), again.status.as_u16()), (201, 201));
    assert_eq!(first.json["sessionId"], again.json["sessionId"]);
    node.client
        .post_with(SESSIONS, r#"{"user":"bob"}"#, &key)
        .await
        .assert_problem(422, "idempotency-mismatch");
}

#[tokio::test]
async fn adding_the_first_server_keeps_the_configured_servers() {
    let node = TestNode::isolated().await;
    let caller = operator();
    let request = |connection: &str| libra_proto::admin::AddServerRequest {
        connection: connection.to_owned(),
        ..Default::default()
    };
    let added = node
        .service
        .servers
        .add_server(&caller, request("sc://other"))
        .await;
    assert!(added.unwrap().changed);
    let servers = node.service.servers.servers(&caller).await.unwrap();
    let ids: Vec<_> = servers.iter().map(|it| it.id.as_str()).collect();
    assert_eq!(ids, ["sc://other:15002", "sc://127.0.0.1:15002"]);
    let long = format!("sc://h:1/;user_id={}", "x".repeat(10 << 20));
    let refused = node
        .service
        .servers
        .add_server(&caller, request(&long))
        .await;
    assert_eq!(refused.unwrap_err().code, ErrorCode::InvalidRequest);
}
