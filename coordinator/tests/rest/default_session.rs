//! The session `default` if each user has their own, and changes of the sharing level.

use libra_proto::registry::Mode;
use libra_rest::HttpOptions;
use serde_json::json;

use crate::rest::client::{Answer, Client, SUBMIT};
use crate::rest::node::{TestNode, guarded};

const DEFAULT: &str = "/api/v1/sessions/default";

async fn submit(user: &Client, code: &str, headers: &[(&str, &str)]) -> Answer {
    let body = json!({ "code": code }).to_string();
    let answer = user.post_with(SUBMIT, &body, headers).await;
    assert!(answer.status.is_success(), "{}", answer.text());
    answer
}

async fn share_per_user(admin: &Client) {
    let body = r#"{"sharing": "per-user"}"#;
    admin
        .put("/api/v1/server-groups/default", body)
        .await
        .assert_status(200);
}

#[tokio::test]
async fn each_user_has_a_separate_default_session_if_sharing_is_per_user() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    let admin = node.user_with_role("root", "admin").await;
    let (ann, bob) = (node.user("ann").await, node.user("bob").await);
    share_per_user(&admin).await;
    let statements = format!("{DEFAULT}/statements");
    assert_eq!(
        ann.get(&statements).await.each("statements", "jobId"),
        json!([])
    );
    ann.delete(DEFAULT).await.assert_status(204);

    let of_bob = submit(&bob, "CREATE TEMP VIEW mydata AS SELECT 'made up'", &[]).await;
    assert_eq!(of_bob.json["sessionId"], "default");
    // Bob's is the only session with this name, but an administrator never gets it by this name.
    let of_admin = submit(&admin, "SELECT * FROM mydata", &[]).await;
    assert_eq!(admin.get(DEFAULT).await.json["user"], "root");
    assert_eq!(
        admin.get(&statements).await.each("statements", "jobId"),
        json!([of_admin.json["jobId"]])
    );
    bob.get(of_bob.header("location")).await.assert_status(200);
    ann.get(of_bob.header("location")).await.assert_status(404);

    let of_ann = ann.get(DEFAULT).await.json;
    assert_eq!(
        (&of_ann["sessionId"], &of_ann["user"]),
        (&json!("default"), &json!("ann"))
    );
    submit(&admin, "SELECT 1", &[("x-libra-user", "ann")]).await;
    assert_eq!(ann.get(DEFAULT).await.json["statements"]["total"], 1);
    assert_eq!(
        ann.get("/api/v1/sessions")
            .await
            .each("sessions", "sessionId"),
        json!(["default"])
    );
    let all = admin
        .get("/api/v1/sessions")
        .await
        .each("sessions", "sessionId");
    assert_eq!(all, json!(["default@ann", "default@bob", "default"]));

    let other = format!("{DEFAULT}@ann");
    admin.get(&other).await.assert_status(200);
    bob.get(&other).await.assert_status(404);
    bob.delete(&other).await.assert_status(404);
    let body = r#"{"code": "USE other"}"#;
    bob.post(&format!("{other}/statements"), body)
        .await
        .assert_problem(404, "session-not-found");
    bob.delete(DEFAULT).await.assert_status(204);
    assert_eq!(ann.get(DEFAULT).await.json["state"], "starting");
}

#[tokio::test]
async fn changing_the_sharing_level_resets_the_default_session() {
    let node = TestNode::with(guarded()).await;
    let admin = node.user_with_role("root", "admin").await;
    let ann = node.user("ann").await;
    let key = [("idempotency-key", "one")];
    let first = submit(&ann, "USE sales", &key).await;
    share_per_user(&admin).await;

    let again = submit(&ann, "USE sales", &key).await;
    assert_eq!(again.json["jobId"], first.json["jobId"]);
    assert_eq!(
        ann.get(first.header("location")).await.json["state"],
        "queued"
    );
    let refused = submit(&ann, "INSERT OVERWRITE t VALUES (1)", &[]).await;
    assert_eq!(refused.json["error"]["errorClass"], "LIBRA_SESSION_RESET");
    refused.assert_contains("the sharing level was changed");
    assert!(!refused.header("libra-session-reset").is_empty());
    assert_eq!(submit(&ann, "USE sales", &[]).await.json["state"], "queued");
    assert_eq!(
        ann.get("/api/v1/sessions").await.each("sessions", "user"),
        json!(["ann"])
    );
}

#[tokio::test]
async fn users_never_share_a_server_in_server_per_user_mode() {
    let mut config = guarded();
    config.spark.launch.master = Some("local[1]".to_owned());
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    let admin = node.user_with_role("root", "admin").await;
    let (ann, eve) = (node.user("ann").await, node.user("eve").await);
    let body = r#"{"source": "launcher", "sharing": "server-per-user"}"#;
    let put = admin.put("/api/v1/server-groups/default", body).await;
    assert_eq!(put.json["kind"], "exclusive", "{}", put.text());

    let program = [(
        "x-libra-client-session",
        "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c11",
    )];
    let mut servers = Vec::new();
    for (user, headers) in [(&ann, &program[..]), (&ann, &[]), (&eve, &program)] {
        let accepted = submit(user, "SELECT 1", headers).await.json;
        let path = format!(
            "/api/v1/sessions/{}",
            accepted["sessionId"].as_str().unwrap()
        );
        let server = user.get(&format!("{path}/server")).await.json;
        assert_eq!(server["state"], "starting", "{server}");
        assert_eq!(server["id"], user.get(&path).await.json["server"]);
        assert!(server["reason"].is_null(), "{server}");
        servers.push(server["id"].clone());
    }
    assert!(
        servers[0] == servers[1] && servers[0] != servers[2],
        "{servers:?}"
    );
    eve.get("/api/v1/sessions/default@ann/server")
        .await
        .assert_status(404);
}
