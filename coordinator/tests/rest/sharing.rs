//! Several users, programs or events at the same time.

use std::collections::BTreeSet;
use std::time::Duration;

use libra_proto::registry::Mode;
use libra_rest::HttpOptions;
use libra_service::{Caller, NewToken};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::rest::client::{Answer, request};
use crate::rest::credentials::{guarded, token};
use crate::rest::node::TestNode;

const STATEMENTS: &str = "/api/v1/sessions/default/statements?wait=0";

async fn run_as(node: &TestNode, user: &str, code: &str) -> Answer {
    let body = json!({ "code": code }).to_string();
    let user = [("x-libra-user", user)];
    node.client.post_with(STATEMENTS, &body, &user).await
}

fn error_class(answer: &Answer) -> &Value {
    &answer.json["error"]["errorClass"]
}

#[tokio::test]
async fn after_a_restart_of_spark_no_insert_lands_in_another_schema() {
    let node = TestNode::shared().await;
    run_as(&node, "ana", "USE sa").await;
    run_as(&node, "ben", "INSERT INTO t SELECT 1").await;
    for job in [1, 2] {
        node.succeed_without_rows(job).await;
    }
    node.reset_session("default").await;
    for user in ["ana", "ben"] {
        let refused = run_as(&node, user, "INSERT INTO t SELECT 2").await;
        assert_eq!(
            (refused.status.as_u16(), &refused.json["state"]),
            (200, &json!("failed"))
        );
        assert_eq!(error_class(&refused), "LIBRA_SESSION_RESET");
        assert!(refused.header("libra-session-reset").ends_with('Z'));
        let repeated = run_as(&node, user, "INSERT INTO t SELECT 2").await;
        assert_eq!(repeated.json["state"], "queued");
    }
    node.stop().await;
}

#[tokio::test]
async fn two_users_have_sessions_of_one_name() {
    let node = TestNode::start_as(Mode::Isolated, HttpOptions::default(), guarded()).await;
    let path = "/api/v1/sessions/user-alice";
    let mut seen = BTreeSet::new();
    for user in ["alice", "bob"] {
        let (_, credential) = token(&node, user, None).await;
        let credential = [(credential[0].0, credential[0].1.as_str())];
        let uri = format!("{path}/statements?wait=0");
        let accepted = node
            .client
            .post_with(&uri, r#"{"code":"SELECT 1"}"#, &credential)
            .await;
        assert_eq!(accepted.status, 202, "{}", accepted.text());
        assert_eq!(accepted.json["sessionId"], "user-alice");
        let statement = node
            .client
            .get_with(accepted.header("location"), &credential)
            .await;
        assert_eq!(statement.json["jobId"], accepted.json["jobId"]);
        let session = node.client.get_with(path, &credential).await.json;
        assert_eq!(
            (&session["sessionId"], &session["user"]),
            (&json!("user-alice"), &json!(user))
        );
        let own = node
            .client
            .get_with(&format!("{path}/statements"), &credential)
            .await
            .json;
        assert_eq!(own["statements"].as_array().unwrap().len(), 1);
        seen.insert(session["sparkSessionId"].to_string());
    }
    assert_eq!(seen.len(), 2);

    let operator = Caller::anonymous(Instant::now() + Duration::from_secs(10));
    let admin = NewToken {
        user: "root".to_owned(),
        name: String::new(),
        groups: Vec::new(),
        role: "admin".to_owned(),
        lifetime: None,
    };
    let (admin, _) = node
        .service
        .users
        .create_token(&operator, admin)
        .await
        .unwrap();
    let admin = format!("Bearer {admin}");
    let admin = [("authorization", admin.as_str())];
    let all = node.client.get_with("/api/v1/sessions", &admin).await.json;
    let ids: Vec<_> = all["sessions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["sessionId"])
        .collect();
    assert_eq!(ids, ["user-alice@alice", "user-alice@bob"]);
    let close = request(
        http::Method::DELETE,
        "/api/v1/sessions/user-alice@bob",
        &admin,
        "",
    );
    assert_eq!(node.client.send(close).await.status, 204);
    let closed = node
        .client
        .get_with("/api/v1/sessions/user-alice@bob", &admin)
        .await
        .json;
    assert_eq!(
        (&closed["state"], &closed["user"]),
        (&json!("closed"), &json!("bob"))
    );
    node.stop().await;
}

#[tokio::test]
async fn a_closed_session_is_created_anew_with_the_new_settings() {
    let node = TestNode::isolated().await;
    let create = |partitions: &str| {
        json!({ "sessionId": "etl", "conf": { "spark.sql.shuffle.partitions": partitions } })
            .to_string()
    };
    let client = &node.client;
    let conf = |session: &Answer| session.json["conf"]["spark.sql.shuffle.partitions"].clone();
    assert_eq!(
        client.post("/api/v1/sessions", &create("4")).await.status,
        201
    );
    assert_eq!(client.delete("/api/v1/sessions/etl").await.status, 204);
    let again = client.post("/api/v1/sessions", &create("8")).await;
    assert_eq!((again.status.as_u16(), conf(&again)), (201, json!("8")));
    let taken = client.post("/api/v1/sessions", &create("8")).await;
    taken.assert_problem(409, "session-taken");

    node.open_session("etl").await;
    assert_eq!(client.delete("/api/v1/sessions/etl").await.status, 204);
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

    assert_eq!(client.delete("/api/v1/sessions/etl").await.status, 204);
    let statement = client
        .post(
            "/api/v1/sessions/etl/statements?wait=0",
            r#"{"code":"SELECT 1"}"#,
        )
        .await;
    assert_eq!(statement.status, 202, "{}", statement.text());
    let session = client.get("/api/v1/sessions/etl").await;
    assert_eq!(
        conf(&session),
        "16",
        "a statement opens it with the settings that it had"
    );
    node.stop().await;
}

#[tokio::test]
async fn a_program_has_a_spark_session_of_its_own_in_shared_mode() {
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
            let accepted = client.post_with(STATEMENTS, &body, &own).await;
            assert_eq!(accepted.status, 202, "{}", accepted.text());
            sessions.insert(accepted.json["sessionId"].as_str().unwrap().to_owned());
        }
    }
    assert_eq!(sessions.len(), 2);
    for session in &sessions {
        let path = format!("/api/v1/sessions/{session}");
        assert_eq!(client.delete(&path).await.status, 204);
        assert_eq!(client.get(&path).await.json["state"], "closed");
    }
    let wrong = [("x-libra-client-session", "mine")];
    let refused = client
        .post_with(STATEMENTS, r#"{"code":"SELECT 1"}"#, &wrong)
        .await;
    refused.assert_problem(400, "invalid-request");
    node.stop().await;
}

#[tokio::test]
async fn three_administrators_change_one_pool_at_once() {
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
    let no_limit = client.patch(path, r#"{"maxRunning":null}"#).await.json;
    assert!(no_limit.get("maxRunning").is_none(), "{no_limit}");
    let unknown = client
        .patch("/api/v1/pools/nowhere", r#"{"weight":7}"#)
        .await;
    unknown.assert_problem(404, "pool-not-found");
    let refused = client.patch(path, r#"{"weight":0}"#).await;
    refused.assert_problem(400, "invalid-request");
    node.stop().await;
}

#[tokio::test]
async fn a_repeated_insert_is_not_run_again_once_the_history_has_it() {
    let node = TestNode::shared().await;
    let key = [("idempotency-key", "load-1")];
    let insert = r#"{"code":"INSERT INTO t SELECT 1"}"#;
    let first = node.client.post_with(STATEMENTS, insert, &key).await;
    node.succeed_without_rows(1).await;
    node.retire_all().await;
    let again = node.client.post_with(STATEMENTS, insert, &key).await;
    assert_eq!(again.status, 200, "{}", again.text());
    assert_eq!(again.json["jobId"], first.json["jobId"]);
    assert_eq!(again.json["state"], "succeeded");
    assert_eq!(again.header("idempotent-replayed"), "true");
    node.stop().await;
}
