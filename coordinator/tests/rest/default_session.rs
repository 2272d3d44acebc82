//! The session `default` if each user has their own, and changes of the sharing level.

use http::Method;
use libra_proto::registry::Mode;
use libra_rest::HttpOptions;
use serde_json::{Value, json};

use crate::rest::client::{Answer, request};
use crate::rest::credentials::{guarded, token_with_role};
use crate::rest::node::TestNode;

const DEFAULT: &str = "/api/v1/sessions/default";

struct User<'a> {
    node: &'a TestNode,
    credential: String,
}

impl<'a> User<'a> {
    async fn new(node: &'a TestNode, name: &str, role: &str) -> Self {
        let (_, [(_, credential)]) = token_with_role(node, name, role, None).await;
        Self { node, credential }
    }

    async fn send(&self, method: Method, path: &str, body: &str, more: &[(&str, &str)]) -> Answer {
        let mut headers = vec![("authorization", self.credential.as_str())];
        headers.extend((!body.is_empty()).then_some(("content-type", "application/json")));
        headers.extend(more);
        self.node
            .client
            .send(request(method, path, &headers, body))
            .await
    }

    async fn get(&self, path: &str) -> Answer {
        self.send(Method::GET, path, "", &[]).await
    }

    async fn submit(&self, code: &str, headers: &[(&str, &str)]) -> Answer {
        let (path, body) = (
            format!("{DEFAULT}/statements?wait=0"),
            json!({ "code": code }),
        );
        let answer = self
            .send(Method::POST, &path, &body.to_string(), headers)
            .await;
        assert!(answer.status.is_success(), "{}", answer.text());
        answer
    }

    async fn set_default(&self, value: &str) {
        let body = json!({ "sharing": value }).to_string();
        let answer = self
            .send(Method::PUT, "/api/v1/server-groups/default", &body, &[])
            .await;
        assert_eq!(answer.status, 200, "{}", answer.text());
    }

    /// One field of each item in a list of sessions or statements.
    async fn listed(&self, path: &str, items: &str, field: &str) -> Value {
        let answer = self.get(path).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        let items = answer.json[items].as_array().unwrap().iter();
        items.map(|item| item[field].clone()).collect()
    }
}

#[tokio::test]
async fn each_user_has_a_default_of_their_own_on_every_path() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    let admin = User::new(&node, "root", "admin").await;
    let (ann, bob) = (
        User::new(&node, "ann", "").await,
        User::new(&node, "bob", "").await,
    );
    admin.set_default("per-user").await;
    let statements = format!("{DEFAULT}/statements");
    assert_eq!(
        ann.listed(&statements, "statements", "jobId").await,
        json!([])
    );
    assert_eq!(ann.send(Method::DELETE, DEFAULT, "", &[]).await.status, 204);

    let of_bob = bob
        .submit("CREATE TEMP VIEW mydata AS SELECT 'made up'", &[])
        .await;
    assert_eq!(of_bob.json["sessionId"], "default");
    // Bob's is the only session with this name, but an administrator never gets it by this name.
    let of_admin = admin.submit("SELECT * FROM mydata", &[]).await;
    assert_eq!(admin.get(DEFAULT).await.json["user"], "root");
    assert_eq!(
        admin.listed(&statements, "statements", "jobId").await,
        json!([of_admin.json["jobId"]])
    );
    assert_eq!(bob.get(of_bob.header("location")).await.status, 200);
    assert_eq!(ann.get(of_bob.header("location")).await.status, 404);

    let of_ann = ann.get(DEFAULT).await.json;
    assert_eq!(
        (&of_ann["sessionId"], &of_ann["user"]),
        (&json!("default"), &json!("ann"))
    );
    admin.submit("SELECT 1", &[("x-libra-user", "ann")]).await;
    assert_eq!(ann.get(DEFAULT).await.json["statements"]["total"], 1);
    assert_eq!(
        ann.listed("/api/v1/sessions", "sessions", "sessionId")
            .await,
        json!(["default"])
    );
    let all = admin
        .listed("/api/v1/sessions", "sessions", "sessionId")
        .await;
    assert_eq!(all, json!(["default@ann", "default@bob", "default"]));

    let other = format!("{DEFAULT}@ann");
    assert_eq!(admin.get(&other).await.status, 200);
    assert_eq!(bob.get(&other).await.status, 404);
    assert_eq!(bob.send(Method::DELETE, &other, "", &[]).await.status, 404);
    let body = r#"{"code": "USE other"}"#;
    let refused = bob
        .send(Method::POST, &format!("{other}/statements"), body, &[])
        .await;
    refused.assert_problem(404, "session-not-found");
    assert_eq!(bob.send(Method::DELETE, DEFAULT, "", &[]).await.status, 204);
    assert_eq!(ann.get(DEFAULT).await.json["state"], "starting");
    node.stop().await;
}

#[tokio::test]
async fn after_a_change_a_user_with_state_is_told_and_a_key_finds_its_statement() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    node.make_session("default").await;
    let admin = User::new(&node, "root", "admin").await;
    let ann = User::new(&node, "ann", "").await;
    let key = [("idempotency-key", "one")];
    let first = ann.submit("USE sales", &key).await;
    admin.set_default("per-user").await;

    let again = ann.submit("USE sales", &key).await;
    assert_eq!(again.json["jobId"], first.json["jobId"]);
    assert_eq!(
        ann.get(first.header("location")).await.json["state"],
        "queued"
    );
    let refused = ann.submit("INSERT OVERWRITE t VALUES (1)", &[]).await;
    assert_eq!(refused.json["error"]["errorClass"], "LIBRA_SESSION_RESET");
    assert!(refused.text().contains("the sharing level was changed"));
    assert!(!refused.header("libra-session-reset").is_empty());
    assert_eq!(ann.submit("SELECT 1", &[]).await.json["state"], "queued");
    assert_eq!(
        ann.listed("/api/v1/sessions", "sessions", "user").await,
        json!(["ann"])
    );
    node.stop().await;
}

#[tokio::test]
async fn with_a_server_per_user_all_sessions_of_a_user_run_there_and_no_others() {
    let mut config = guarded();
    config.spark.launch.master = Some("local[1]".to_owned());
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    let admin = User::new(&node, "root", "admin").await;
    let (ann, eve) = (
        User::new(&node, "ann", "").await,
        User::new(&node, "eve", "").await,
    );
    let body = r#"{"source": "launcher", "sharing": "server-per-user"}"#;
    let put = admin
        .send(Method::PUT, "/api/v1/server-groups/default", body, &[])
        .await;
    assert_eq!(put.json["kind"], "exclusive", "{}", put.text());

    let program = [(
        "x-libra-client-session",
        "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c11",
    )];
    let mut servers = Vec::new();
    for (user, headers) in [(&ann, &program[..]), (&ann, &[]), (&eve, &program)] {
        let accepted = user.submit("SELECT 1", headers).await.json;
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
    assert_eq!(
        eve.get("/api/v1/sessions/default@ann/server").await.status,
        404
    );
    node.stop().await;
}
