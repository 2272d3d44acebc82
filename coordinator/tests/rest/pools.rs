//! Limits of each statement in a pool, who may use a pool, and whose default pool it is.

use libra_proto::registry::Members;
use libra_proto::types::JobId;
use serde_json::{Value, json};

use crate::rest::client::Client;
use crate::rest::node::{TestNode, guarded, operator};

const POOL: &str = "/api/v1/pools/interactive";

#[tokio::test]
async fn updating_a_pool_keeps_its_members_if_they_are_omitted() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let body = json!({ "maxRunSeconds": 60, "maxReadBytes": 1_000, "users": ["ann"], "defaultForGroups": ["etl"] });
    client.patch(POOL, &body.to_string()).await.assert_has(body);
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
}

/// Whether the user may use the pool `interactive`, and the pool of a statement that names none.
async fn pools_of(user: &Client) -> (bool, Value) {
    let body = json!({ "code": "SELECT 1", "pool": "interactive" });
    let named = user.try_submit("default", body).await;
    // Each statement is cancelled, because the queue of the test node is short.
    if named.status != 403 {
        let location = named.assert_status(202).header("location");
        user.post(&format!("{location}/cancel"), "").await;
    }
    let mut unnamed = user.cancel(user.submit("SELECT 1").await).await.json;
    (named.status == 202, unnamed["pool"].take())
}

#[tokio::test]
async fn pool_members_set_by_api_override_the_config_file() {
    let mut config = guarded();
    let ann = Members {
        users: vec!["ann".to_owned()],
        ..Members::default()
    };
    config.security.pools.insert("interactive".to_owned(), ann);
    let pools = &mut config.scheduler.default_pools;
    pools.insert("ann".to_owned(), "interactive".to_owned());
    let node = TestNode::with(config).await;
    let admin = node.user_with_role("root", "admin").await;
    let (ann, ben) = (node.user("ann").await, node.user("ben").await);
    node.add_to_group("ben", "analysts").await;
    assert_eq!(pools_of(&ann).await, (true, json!("interactive")));
    assert_eq!(pools_of(&ben).await, (false, json!("default")));

    // A change of the groups keeps the users of the file.
    let groups = r#"{"groups":["etl"],"defaultForGroups":["etl"]}"#;
    let changed = admin.patch(POOL, groups).await.json;
    assert_eq!(
        [&changed["users"], &changed["defaultForUsers"]],
        [&json!(["ann"]); 2]
    );

    let members = r#"{"users":[],"groups":["analysts"],"defaultForUsers":[],"defaultForGroups":["analysts"]}"#;
    admin.patch(POOL, members).await.assert_status(200);
    assert_eq!(pools_of(&ann).await, (false, json!("default")));
    assert_eq!(pools_of(&ben).await, (true, json!("interactive")));

    // The console's editor selects the user's default pool, and offers no closed one.
    ben.browse("/sql")
        .await
        .assert_contains("<option>default</option><option selected>interactive</option>");
    ann.browse("/sql")
        .await
        .assert_contains("<option selected>default</option></select>");

    // Users see the pools, but not who else may use them.
    for (user, groups) in [(&admin, Some(json!(["analysts"]))), (&ben, None)] {
        let pools = user.get("/api/v1/pools").await.json;
        assert_eq!(pools["pools"][1].get("groups").cloned(), groups, "{pools}");
    }

    let everybody = r#"{"groups":[]}"#;
    admin.patch(POOL, everybody).await;
    assert!(pools_of(&ann).await.0);
}

#[tokio::test]
async fn a_retried_statement_loses_access_that_its_user_has_lost() {
    let node = TestNode::with_users().await;
    let (admin, ann) = (
        node.user_with_role("root", "admin").await,
        node.user("ann").await,
    );
    let members = r#"{"groups":["etl"],"defaultForUsers":["ann"]}"#;
    node.add_to_group("ann", "etl").await;
    admin.patch(POOL, members).await.assert_status(200);
    let job = JobId(ann.submit("INSERT INTO t VALUES (1)").await);
    let statement = node.service.view(|it| it.statement(job).cloned()).unwrap();
    let access = || node.service.access_for_second_attempt(&statement);

    node.add_to_group("ann", "later").await;
    assert_eq!(access().unwrap().groups, ["etl"]);
    node.service
        .users
        .remove_members(&operator(), "etl", &["ann".to_owned()])
        .await
        .unwrap();
    assert!(access().unwrap_err().contains("interactive"));
}

#[tokio::test]
async fn a_pool_refuses_spark_settings_that_no_session_can_have() {
    let node = TestNode::shared().await;
    for key in [
        "spark.executor.memory",
        "spark.sql.extensions",
        "spark.scheduler.pool",
        "libra.pool",
        "a b",
    ] {
        let body = json!({ "config": { key: "1" } }).to_string();
        node.client
            .patch(POOL, &body)
            .await
            .assert_invalid(&format!("config.{key}"));
    }
    for pattern in ["*", "spark.*.enabled", "a=b", "kyuubi.*"] {
        let body = json!({ "locked": [pattern] }).to_string();
        node.client
            .patch(POOL, &body)
            .await
            .assert_invalid("locked");
    }
}

#[tokio::test]
async fn a_secret_of_a_pool_is_never_shown_and_its_mask_keeps_it() {
    let node = TestNode::with_users().await;
    let admin = node.user_with_role("root", "admin").await;
    let body = r#"{"config":{"fs.s3a.secret.key":"hunter2","team.day":"monday"}}"#;
    let shown = admin.patch(POOL, body).await;
    shown.assert_status(200).assert_lacks("hunter2");
    assert!(shown.header("libra-warning").contains("could check"));
    let masked = json!({ "config": shown.json["config"] }).to_string();
    admin.patch(POOL, &masked).await.assert_status(200);
    let stored = node
        .service
        .view(|it| it.pool("interactive").unwrap().conf.clone());
    assert_eq!(stored["fs.s3a.secret.key"], "hunter2");
    let copied = admin.patch("/api/v1/pools/default", &masked).await;
    copied.assert_invalid("config.fs.s3a.secret.key");

    let form = admin.browse("/pools?change=interactive").await;
    form.assert_contains("team.day=monday")
        .assert_lacks("hunter2");
    let of_user = node.user("eve").await.get("/api/v1/pools").await;
    of_user.assert_status(200).assert_lacks("monday");
}

#[tokio::test]
async fn a_new_session_cannot_bring_another_value_for_a_locked_key() {
    let node = TestNode::isolated().await;
    let body = r#"{"config":{"team.day":"monday"},"locked":["team.*"]}"#;
    node.client
        .patch("/api/v1/pools/default", body)
        .await
        .assert_status(200);
    let open = async |conf: Value| {
        node.client
            .post("/api/v1/sessions", &json!({ "conf": conf }).to_string())
            .await
    };
    for key in ["team.day", "TEAM.other"] {
        open(json!({ key: "sunday" }))
            .await
            .assert_invalid(&format!("conf.{key}"));
    }
    open(json!({ "team.day": "monday", "teams": "2" }))
        .await
        .assert_status(201);
}

#[tokio::test]
async fn a_new_lock_refuses_new_requests_but_not_repeated_ones() {
    let node = TestNode::isolated().await;
    for (path, body) in [
        (
            "/api/v1/batches",
            r#"{"file":"/a.py","conf":{"spark.a":"1"}}"#,
        ),
        ("/api/v1/sessions", r#"{"conf":{"spark.a":"1"}}"#),
    ] {
        let send = async |key: &str| {
            node.client
                .post_with(path, body, &[("idempotency-key", key)])
                .await
        };
        let change = async |body: &str| node.client.patch("/api/v1/pools/default", body).await;
        change(r#"{"locked":[]}"#).await.assert_status(200);
        let first = send("old").await;
        change(r#"{"locked":["spark.a"]}"#).await.assert_status(200);
        let again = send("old").await;
        again.assert_status(201);
        assert_eq!(again.header("location"), first.header("location"));
        send("new").await.assert_invalid("conf.spark.a");
    }
}
