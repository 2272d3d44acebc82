//! `/privileges`, as the contract has it.

use http::Method;
use libra_proto::registry::command::Kind;
use libra_proto::registry::{ChangeGrants, Grant, GrantChange, PutToken, TokenRecord};
use libra_proto::types::Naming;
use libra_service::GrantFilter;
use serde_json::{Value, json};

use crate::rest::client::{Client, request};
use crate::rest::node::{TestNode, guarded, operator};

const PRIVILEGES: &str = "/api/v1/privileges";

/// The grants of a list, each as `privilege object to`.
async fn listed(client: &Client, query: &str) -> Vec<String> {
    let list = client.get(&format!("{PRIVILEGES}?{query}")).await;
    list.assert_status(200);
    let text = |grant: &Value| {
        ["privilege", "object", "to"]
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
async fn the_rest_api_supports_the_lifecycle_of_a_grant() {
    let node = TestNode::shared().await;
    let orders = json!({"privilege": "SELECT", "object": "ice.sales.orders", "to": "user:bob"});
    for grant in [
        orders.clone(),
        orders.clone(),
        json!({"privilege": "CREATE", "object": "ice.sales", "to": "group:analysts"}),
        json!({"privilege": "PATH", "object": "s3a://data/in", "to": "everyone"}),
        json!({"privilege": "CODE", "to": "user:ann"}),
        json!({"privilege": "PYTHON", "to": "group:analysts"}),
    ] {
        let granted = node.client.post(PRIVILEGES, &grant.to_string()).await;
        let mut expected = grant.clone();
        if grant["privilege"] != "CODE" {
            expected["warnings"] = json!([
                "The grant is stored, but the setting `authorization` is `off`, so all users have access without it."
            ]);
        }
        assert_eq!((granted.status.as_u16(), &granted.json), (201, &expected));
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
        assert_eq!(listed(&node.client, query).await, expected, "{query}");
    }

    let in_body = request(
        Method::DELETE,
        PRIVILEGES,
        &[("content-type", "application/json")],
        &orders.to_string(),
    );
    node.client.send(in_body).await.assert_status(204);
    let in_query = format!("{PRIVILEGES}?privilege=PATH&object=s3a://data/in&to=everyone");
    node.client.delete(&in_query).await.assert_status(204);
    assert_eq!(listed(&node.client, "user=bob").await, [""; 0]);

    for (field, value) in [("privilege", "READ"), ("object", "a..b"), ("to", "")] {
        let mut wrong = orders.clone();
        wrong[field] = value.into();
        node.client
            .post(PRIVILEGES, &wrong.to_string())
            .await
            .assert_invalid(field);
    }
}

#[tokio::test]
async fn a_user_can_grant_privileges_only_on_owned_objects() {
    let node = TestNode::with(guarded()).await;
    let admin = node.user_with_role("root", "admin").await;
    let reader = node.user_with_role("ann", "reader").await;
    let (ann, bob) = (node.user("ann").await, node.user("bob").await);
    for (caller, privilege, object, to, status) in [
        (&admin, "OWN", "ice.sales", "user:ann", 201),
        (&admin, "SELECT", "ice.staff.salaries", "user:carol", 201),
        (&ann, "SELECT", "ice.sales.orders", "user:bob", 201),
        (&ann, "SELECT", "ice", "user:ann", 403),
        (&ann, "CODE", "", "user:ann", 403),
        (&ann, "PYTHON", "", "user:ann", 403),
        (&reader, "SELECT", "ice.sales.orders", "everyone", 403),
        (&bob, "SELECT", "ice.sales.orders", "everyone", 403),
    ] {
        let body = json!({"privilege": privilege, "object": object, "to": to}).to_string();
        let answer = caller.post(PRIVILEGES, &body).await;
        assert_eq!(answer.status, status, "{body}");
    }
    let of_bob = "SELECT ice.sales.orders user:bob";
    assert_eq!(listed(&bob, "").await, [of_bob]);
    assert_eq!(listed(&ann, "").await, ["OWN ice.sales user:ann", of_bob]);
    assert_eq!(listed(&admin, "").await.len(), 3);
}

#[tokio::test]
async fn bootstrap_is_no_reader_once_its_token_is_replaced() {
    let node = TestNode::with(guarded()).await;
    let token = TokenRecord {
        id: "bootstrap".to_owned(),
        hash: vec![1; 32],
        user: "bootstrap".to_owned(),
        role: "admin".to_owned(),
        ..TokenRecord::default()
    };
    let put = PutToken {
        token: Some(token),
        first_admin: true,
    };
    node.propose(Kind::PutToken(put)).await;
    let (privileges, operator) = (&node.service.privileges, operator());
    let readers = async || {
        let table = privileges
            .privileges_on_object(&operator, "sales.orders")
            .await;
        Vec::from_iter(table.unwrap().readers.into_iter().map(|(name, _)| name))
    };
    assert_eq!(readers().await, ["bootstrap"]);
    node.user_with_role("root", "admin").await;
    assert_eq!(readers().await, ["root"]);
}

#[tokio::test]
async fn no_grant_is_proposed_for_a_disabled_user() {
    let node = TestNode::with_users().await;
    for user in ["ann", "bob"] {
        node.user(user).await;
        let report = ChangeGrants {
            grants: vec![Grant::parse("SELECT", "sales.orders", user, Naming::Sql).unwrap()],
            change: GrantChange::Report.into(),
        };
        node.propose(Kind::ChangeGrants(report)).await;
    }
    let (service, operator) = (&node.service, operator());
    service
        .users
        .disable_user(&operator, "ann", false)
        .await
        .unwrap();
    let filter = GrantFilter {
        missing: true,
        ..GrantFilter::default()
    };
    let missing = service.privileges.grants(&operator, filter).await.unwrap();
    let users = missing.into_iter().map(|it| it.view(Naming::Sql).to);
    assert_eq!(Vec::from_iter(users), ["bob"]);
}
