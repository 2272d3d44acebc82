//! Limits of each statement in a pool, who may use a pool, and whose default pool it is.

use std::time::Duration;

use http::Method;
use libra_proto::registry::{Members, Mode};
use libra_rest::HttpOptions;
use libra_service::{Caller, NewToken};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::rest::client::{Answer, request};
use crate::rest::credentials::guarded;
use crate::rest::node::TestNode;

const POOL: &str = "/api/v1/pools/interactive";
const STATEMENTS: &str = "/api/v1/sessions/default/statements?wait=0";

#[tokio::test]
async fn limits_and_members_of_a_pool_are_changed() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let body = json!({ "maxRunSeconds": 60, "maxReadBytes": 1_000, "users": ["ann"], "defaultForGroups": ["etl"] });
    let changed = client.patch(POOL, &body.to_string()).await.json;
    for (field, value) in body.as_object().unwrap() {
        assert_eq!(&changed[field], value, "{changed}");
    }
    let body = r#"{"maxRunSeconds":null,"groups":["analysts"]}"#;
    let changed = client.patch(POOL, body).await.json;
    assert_eq!(changed.get("maxRunSeconds"), None);
    assert_eq!(changed["maxReadBytes"], 1_000);
    assert_eq!(changed["users"], json!(["ann"]));
    assert_eq!(changed["groups"], json!(["analysts"]));

    // Clients that do not know of members must not open a pool to everybody.
    let body = r#"{"weight":1,"minShare":0,"schedulingMode":"FAIR"}"#;
    let replaced = client.put(POOL, body).await.json;
    assert_eq!(replaced.get("maxReadBytes"), None);
    assert_eq!(replaced["users"], json!(["ann"]));

    for body in [r#"{"maxRunSeconds":0}"#, r#"{"users":[""]}"#] {
        let refused = client.patch(POOL, body).await;
        refused.assert_problem(400, "invalid-request");
    }
    node.stop().await;
}

/// A user with a token. Each call cancels its statement, because the queue of the test node is short.
struct User<'a> {
    node: &'a TestNode,
    authorization: String,
}

impl<'a> User<'a> {
    async fn new(node: &'a TestNode, user: &str, group: &str, role: &str) -> Self {
        let operator = Caller::anonymous(Instant::now() + Duration::from_secs(10));
        let new = NewToken {
            user: user.to_owned(),
            name: String::new(),
            groups: vec![group.to_owned()],
            role: role.to_owned(),
            lifetime: None,
        };
        let (token, _) = node
            .service
            .users
            .create_token(&operator, new)
            .await
            .unwrap();
        let authorization = format!("Bearer {token}");
        Self {
            node,
            authorization,
        }
    }

    async fn send(&self, method: Method, uri: &str, body: &str) -> Answer {
        let headers = [
            ("content-type", "application/json"),
            ("authorization", &*self.authorization),
        ];
        let request = request(method, uri, &headers, body);
        self.node.client.send(request).await
    }

    async fn editor(&self) -> Answer {
        let headers = [
            ("accept", "text/html"),
            ("authorization", &*self.authorization),
        ];
        self.node.client.get_with("/sql", &headers).await
    }

    /// The pool of a statement that names none.
    async fn default_pool(&self) -> Value {
        let statement = r#"{"code":"SELECT 1"}"#;
        let answer = self.send(Method::POST, STATEMENTS, statement).await;
        assert_eq!(answer.status, 202, "{}", answer.text());
        self.cancel(&answer).await;
        answer.json["pool"].clone()
    }

    /// Whether the user may run statements in the pool `interactive`.
    async fn may_use_pool(&self) -> bool {
        let statement = r#"{"code":"SELECT 1","pool":"interactive"}"#;
        let answer = self.send(Method::POST, STATEMENTS, statement).await;
        if answer.status != 403 {
            assert_eq!(answer.status, 202, "{}", answer.text());
            self.cancel(&answer).await;
        }
        answer.status == 202
    }

    async fn cancel(&self, statement: &Answer) {
        let job = statement.json["jobId"].as_str().unwrap();
        let uri = format!("/api/v1/sessions/default/statements/{job}/cancel");
        let answer = self.send(Method::POST, &uri, "").await;
        assert!(answer.status.is_success(), "{}", answer.text());
    }
}

#[tokio::test]
async fn members_that_are_set_for_a_pool_count_before_those_of_the_file() {
    let mut config = guarded();
    let ann = Members {
        users: vec!["ann".to_owned()],
        ..Members::default()
    };
    config.security.pools.insert("interactive".to_owned(), ann);
    let pools = &mut config.scheduler.default_pools;
    pools.insert("ann".to_owned(), "interactive".to_owned());
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    node.make_session("default").await;
    let admin = User::new(&node, "root", "platform", "admin").await;
    let ann = User::new(&node, "ann", "marketing", "").await;
    let ben = User::new(&node, "ben", "analysts", "").await;
    assert_eq!(
        (ann.may_use_pool().await, ben.may_use_pool().await),
        (true, false)
    );
    let defaults = (ann.default_pool().await, ben.default_pool().await);
    assert_eq!(defaults, (json!("interactive"), json!("default")));

    // A change of the groups keeps the users of the file.
    let groups = r#"{"groups":["etl"],"defaultForGroups":["etl"]}"#;
    let changed = admin.send(Method::PATCH, POOL, groups).await.json;
    assert_eq!(
        [&changed["users"], &changed["defaultForUsers"]],
        [&json!(["ann"]); 2]
    );

    let members = r#"{"users":[],"groups":["analysts"],"defaultForUsers":[],"defaultForGroups":["analysts"]}"#;
    let changed = admin.send(Method::PATCH, POOL, members).await;
    assert_eq!(changed.status, 200, "{}", changed.text());
    assert_eq!(
        (ann.may_use_pool().await, ben.may_use_pool().await),
        (false, true)
    );
    let defaults = (ann.default_pool().await, ben.default_pool().await);
    assert_eq!(defaults, (json!("default"), json!("interactive")));

    // The console's editor selects the user's default pool, and offers no closed one.
    let editor = ben.editor().await;
    assert!(
        editor
            .text()
            .contains("<option>default</option><option selected>interactive</option>")
    );
    let editor = ann.editor().await;
    assert!(
        editor
            .text()
            .contains("<option selected>default</option></select>")
    );

    // Users see the pools, but not who else may use them.
    for (user, groups) in [(&admin, Some(json!(["analysts"]))), (&ben, None)] {
        let pools = user.send(Method::GET, "/api/v1/pools", "").await.json;
        assert_eq!(pools["pools"][1].get("groups").cloned(), groups, "{pools}");
    }

    let everybody = r#"{"groups":[]}"#;
    admin.send(Method::PATCH, POOL, everybody).await;
    assert!(ann.may_use_pool().await);
    node.stop().await;
}
