//! `/rights`, as the contract has it.

use http::Method;
use libra_proto::registry::Mode;
use libra_rest::HttpOptions;
use serde_json::{Value, json};

use crate::rest::client::request;
use crate::rest::credentials::{guarded, token, token_with_role};
use crate::rest::node::TestNode;

const RIGHTS: &str = "/api/v1/rights";

/// The grants of a list, each as `right object to`.
async fn listed(node: &TestNode, query: &str, caller: &[(&str, &str)]) -> Vec<String> {
    let list = node
        .client
        .get_with(&format!("{RIGHTS}?{query}"), caller)
        .await;
    assert_eq!(list.status, 200, "{}", list.text());
    let text = |grant: &Value| {
        ["right", "object", "to"]
            .map(|it| grant[it].as_str().unwrap_or("-"))
            .join(" ")
    };
    list.json["grants"]
        .as_array()
        .unwrap()
        .iter()
        .map(text)
        .collect()
}

#[tokio::test]
async fn rights_are_granted_listed_and_revoked() {
    let node = TestNode::shared().await;
    let orders = json!({"right": "SELECT", "object": "ice.sales.orders", "to": "user:bob"});
    for grant in [
        orders.clone(),
        orders.clone(),
        json!({"right": "CREATE", "object": "ice.sales", "to": "group:analysts"}),
        json!({"right": "PATH", "object": "s3a://data/in", "to": "everyone"}),
        json!({"right": "CODE", "to": "user:ann"}),
    ] {
        let granted = node.client.post(RIGHTS, &grant.to_string()).await;
        assert_eq!((granted.status.as_u16(), &granted.json), (201, &grant));
    }
    let (select, path) = (
        "SELECT ice.sales.orders user:bob",
        "PATH s3a://data/in everyone",
    );
    for (query, expected) in [
        ("user=bob", vec![path, select]),
        (
            "object=ice.sales.orders",
            vec!["CREATE ice.sales group:analysts", select],
        ),
        ("user=ann&object=s3a://data/in/today", vec![path]),
    ] {
        assert_eq!(listed(&node, query, &[]).await, expected, "{query}");
    }

    let in_body = request(
        Method::DELETE,
        RIGHTS,
        &[("content-type", "application/json")],
        &orders.to_string(),
    );
    assert_eq!(node.client.send(in_body).await.status, 204);
    let in_query = format!("{RIGHTS}?right=PATH&object=s3a://data/in&to=everyone");
    assert_eq!(node.client.delete(&in_query).await.status, 204);
    assert_eq!(listed(&node, "user=bob", &[]).await, [""; 0]);

    for (field, value) in [("right", "READ"), ("object", "a..b"), ("to", "")] {
        let mut wrong = orders.clone();
        wrong[field] = value.into();
        let refused = node.client.post(RIGHTS, &wrong.to_string()).await;
        refused.assert_problem(400, "invalid-request");
        assert_eq!(refused.json["errors"][0]["field"], field);
    }
    node.stop().await;
}

#[tokio::test]
async fn users_grant_and_see_what_they_own() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    let (_, admin) = token_with_role(&node, "root", "admin", None).await;
    let (_, ann) = token(&node, "ann", None).await;
    let (_, reader) = token_with_role(&node, "ann", "reader", None).await;
    let (_, bob) = token(&node, "bob", None).await;
    let [admin, ann, reader, bob] =
        [&admin, &ann, &reader, &bob].map(|[(name, value)]| [(*name, value.as_str())]);
    for (caller, right, object, to, status) in [
        (&admin, "OWN", "ice.sales", "user:ann", 201),
        (&admin, "SELECT", "ice.staff.salaries", "user:carol", 201),
        (&ann, "SELECT", "ice.sales.orders", "user:bob", 201),
        (&ann, "SELECT", "ice", "user:ann", 403),
        (&ann, "CODE", "", "user:ann", 403),
        (&reader, "SELECT", "ice.sales.orders", "everyone", 403),
        (&bob, "SELECT", "ice.sales.orders", "everyone", 403),
    ] {
        let body = json!({"right": right, "object": object, "to": to}).to_string();
        let answer = node.client.post_with(RIGHTS, &body, caller).await;
        assert_eq!(answer.status, status, "{body}");
    }
    let of_bob = "SELECT ice.sales.orders user:bob";
    assert_eq!(listed(&node, "", &bob).await, [of_bob]);
    assert_eq!(
        listed(&node, "", &ann).await,
        ["OWN ice.sales user:ann", of_bob]
    );
    assert_eq!(listed(&node, "", &admin).await.len(), 3);
    node.stop().await;
}
