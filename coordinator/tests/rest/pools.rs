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
