//! Several users, programs or events at the same time.

use std::collections::BTreeSet;

use libra_proto::registry::Mode;
use libra_rest::HttpOptions;
use serde_json::json;

use crate::rest::client::{Answer, SUBMIT};
use crate::rest::node::{TestNode, guarded};

async fn run_as(node: &TestNode, user: &str, code: &str) -> Answer {
    let body = json!({ "code": code }).to_string();
    let user = [("x-libra-user", user)];
    node.client.post_with(SUBMIT, &body, &user).await
}

#[tokio::test]
async fn after_a_session_reset_the_inserts_of_each_user_fail_until_a_use() {
    let node = TestNode::shared().await;
    run_as(&node, "ana", "USE sa").await;
    run_as(&node, "ben", "INSERT INTO t SELECT 1").await;
    for job in [1, 2] {
        node.succeed_without_rows(job).await;
    }
    node.reset_session("default").await;
    for user in ["ana", "ben"] {
        let refused = run_as(&node, user, "INSERT INTO t SELECT 2").await;
        refused
            .assert_status(200)
            .assert_has(json!({ "state": "failed" }));
        assert_eq!(refused.json["error"]["errorClass"], "LIBRA_SESSION_RESET");
        assert!(refused.header("libra-session-reset").ends_with('Z'));
        let repeated = run_as(&node, user, "INSERT INTO t SELECT 2").await;
        repeated.assert_contains("refused until you send USE");
    }
    run_as(&node, "ana", "USE sa").await;
    let behind_use = run_as(&node, "ana", "INSERT INTO t SELECT 2").await;
    assert_eq!(behind_use.json["waitingFor"]["reason"], "earlier-statement");
    let of_other_user = run_as(&node, "ben", "INSERT INTO t SELECT 2").await;
    of_other_user.assert_contains("refused until you send USE");
}

#[tokio::test]
async fn two_users_get_separate_sessions_under_the_same_name() {
    let node = TestNode::start_as(Mode::Isolated, HttpOptions::default(), guarded()).await;
    let mut seen = BTreeSet::new();
    for name in ["alice", "bob"] {
        let user = node.user(name).await;
        let accepted = user.query_in("etl").await;
        assert_eq!(accepted.assert_status(202).json["sessionId"], "etl");
        let job = &accepted.json["jobId"];
        assert_eq!(
            &user.get(accepted.header("location")).await.json["jobId"],
            job
        );
        let own = user.get("/api/v1/sessions/etl/statements").await;
        assert_eq!(own.each("statements", "jobId"), json!([job]));
        let session = user.session("etl").await;
        session.assert_has(json!({ "sessionId": "etl", "user": name }));
        seen.insert(session.json["sparkSessionId"].to_string());
    }
    assert_eq!(seen.len(), 2);

    let admin = node.user_with_role("root", "admin").await;
    let all = admin.get("/api/v1/sessions").await;
    assert_eq!(
        all.each("sessions", "sessionId"),
        json!(["etl@alice", "etl@bob"])
    );
    admin.close_session("etl@bob").await.assert_status(204);
    admin
        .session("etl@bob")
        .await
        .assert_has(json!({ "state": "closed", "user": "bob" }));
}

#[tokio::test]
async fn a_closed_session_is_recreated_with_the_new_settings() {
    let node = TestNode::isolated().await;
    let create = |partitions: &str| {
        json!({ "sessionId": "etl", "conf": { "spark.sql.shuffle.partitions": partitions } })
            .to_string()
    };
    let client = &node.client;
    let conf = |session: &Answer| session.json["conf"]["spark.sql.shuffle.partitions"].clone();
    client
        .post("/api/v1/sessions", &create("4"))
        .await
        .assert_status(201);
    client.close_session("etl").await.assert_status(204);
    let again = client.post("/api/v1/sessions", &create("8")).await;
    assert_eq!((again.status.as_u16(), conf(&again)), (201, json!("8")));
    client
        .post("/api/v1/sessions", &create("8"))
        .await
        .assert_problem(409, "session-taken");

    node.open_session("etl").await;
    client.close_session("etl").await.assert_status(204);
    let body = create("16");
    let (closing, ()) = tokio::join!(
        client.post("/api/v1/sessions", &body),
        node.finish_closing("etl")
    );
    assert_eq!(
        (closing.status.as_u16(), conf(&closing)),
        (201, json!("16")),
        "{}",
        closing.text()
    );

    client.close_session("etl").await.assert_status(204);
    client.query_in("etl").await.assert_status(202);
    let session = client.session("etl").await;
    assert_eq!(
        conf(&session),
        "16",
        "a statement opens it with the settings that it had"
    );
}

#[tokio::test]
async fn each_client_session_header_gets_its_own_session_in_shared_mode() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let mut sessions = BTreeSet::new();
    for program in [
        "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c11",
        "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c12",
    ] {
        let own = [("x-libra-client-session", program)];
        for code in ["USE sa", "SELECT 1"].into_iter().take(2 - sessions.len()) {
            let body = json!({ "code": code }).to_string();
            let accepted = client.post_with(SUBMIT, &body, &own).await;
            accepted.assert_status(202);
            sessions.insert(accepted.json["sessionId"].as_str().unwrap().to_owned());
        }
    }
    assert_eq!(sessions.len(), 2);
    for session in &sessions {
        client.close_session(session).await.assert_status(204);
        assert_eq!(client.session(session).await.json["state"], "closed");
    }
    let wrong = [("x-libra-client-session", "mine")];
    client
        .post_with(SUBMIT, r#"{"code":"SELECT 1"}"#, &wrong)
        .await
        .assert_problem(400, "invalid-request");
}

#[tokio::test]
async fn no_change_is_lost_when_a_pool_is_patched_concurrently() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let path = "/api/v1/pools/interactive";
    let (weight, least, max) = tokio::join!(
        client.patch(path, r#"{"weight":7}"#),
        client.patch(path, r#"{"minShare":8}"#),
        client.patch(path, r#"{"maxRunning":9}"#),
    );
    assert_eq!([weight, least, max].map(|it| it.status.as_u16()), [200; 3]);
    let pools = client.get("/api/v1/pools").await.json;
    let pool = &pools["pools"][1];
    assert_eq!(
        (
            &pool["weight"],
            &pool["minShare"],
            &pool["maxRunning"],
            &pool["schedulingMode"]
        ),
        (&json!(7), &json!(8), &json!(9), &json!("FAIR"))
    );
    client
        .patch("/api/v1/pools/nowhere", r#"{"weight":7}"#)
        .await
        .assert_problem(404, "pool-not-found");
    client
        .patch(path, r#"{"weight":0}"#)
        .await
        .assert_problem(400, "invalid-request");
}
