//! Authentication: which tokens are accepted, and for which user.

use libra_config::Authentication;
use libra_proto::registry::command::Kind;
use libra_proto::registry::{PutToken, TokenRecord};
use libra_service::ErrorCode;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::rest::client::{Answer, SUBMIT};
use crate::rest::console::send;
use crate::rest::issuer::{ISSUER, Issuer};
use crate::rest::node::{TestNode, guarded, operator};

async fn me(node: &TestNode, token: &str) -> Answer {
    node.client
        .with_token(token.to_owned())
        .get("/api/v1/me")
        .await
}

#[tokio::test]
async fn a_token_for_a_reserved_user_name_is_rejected_with_401() {
    let issuer = Issuer::new("k");
    let node = TestNode::with(issuer.config()).await;
    for name in ["admin", "bootstrap", "anonymous", "libra"] {
        me(&node, &issuer.token(json!({ "sub": name })))
            .await
            .assert_problem(401, "unauthenticated");
        // The service issues no such token, so the test puts it into the registry.
        let record = TokenRecord {
            id: format!("of-{name}"),
            hash: Sha256::digest("secret").to_vec(),
            user: name.to_owned(),
            created_by: "ann".to_owned(),
            ..TokenRecord::default()
        };
        let put = PutToken {
            token: Some(record),
            first_admin: false,
        };
        node.propose(Kind::PutToken(put)).await;
        me(&node, &format!("libra_of-{name}_secret"))
            .await
            .assert_problem(401, "unauthenticated");
    }
    let alice = me(&node, &issuer.token(json!({ "sub": "alice" }))).await;
    assert_eq!(alice.json["user"], "alice", "{}", alice.text());
}

#[tokio::test]
async fn only_new_tokens_are_accepted_after_key_rotation() {
    let (old, new) = (Issuer::new("old"), Issuer::new("new"));
    let mut config = old.config();
    config.security.authentication = Some(vec![Authentication::Jwt]);
    config.security.jwt.groups_claim = "realm_access.roles".to_owned();
    let node = TestNode::with(config).await;
    let claims = json!({ "sub": "alice", "realm_access": { "roles": ["analysts"] } });
    let first = old.token(claims.clone());
    assert_eq!(me(&node, &first).await.json["groups"], json!(["analysts"]));
    let unsigned = first.trim_end_matches(|it| it != '.');
    me(&node, unsigned).await.assert_status(401);

    std::fs::copy(&new.file, &old.file).unwrap();
    let second = node.client.with_token(new.token(claims));
    second
        .get_until("/api/v1/me", |it| it.status != 401)
        .await
        .assert_status(200);
    me(&node, &first).await.assert_status(401);
}

/// Browsers silently drop cookies of more than 4 KiB.
#[tokio::test]
async fn login_exchanges_an_oversized_jwt_for_a_short_cookie() {
    let issuer = Issuer::new("k");
    let groups: Vec<_> = (0..1_000).map(|n| format!("group-{n:04}")).collect();
    let long = issuer.token(json!({ "sub": "alice", "groups": groups }));
    assert!(long.len() > 15_000);
    let form = format!("token={long}");
    let node = TestNode::with(issuer.config()).await;
    let answer = send(&node.client, "/login", &form, &[]).await;
    answer.assert_status(303);
    let cookie = answer.header("set-cookie");
    assert!(cookie.len() < 4_096, "{cookie}");
    let cookie = cookie.split(';').next().unwrap();
    let me = node
        .client
        .get_with("/api/v1/me", &[("cookie", cookie)])
        .await;
    let found = (&me.json["user"], me.json["groups"].as_array().map(Vec::len));
    assert_eq!(found, (&json!("alice"), Some(1_000)));

    let mut config = issuer.config();
    config.security.authentication = Some(vec![Authentication::Jwt]);
    let node = TestNode::with(config).await;
    let answer = send(&node.client, "/login", &form, &[]).await;
    assert_eq!(
        (answer.status.as_u16(), answer.header("set-cookie")),
        (400, "")
    );
    answer.assert_contains("browsers keep at most");
}

#[tokio::test]
async fn concurrent_revocations_keep_the_last_administrator_token() {
    let node = TestNode::with(guarded()).await;
    let ann = node.user_with_role("ann", "admin").await;
    let ben = node.user_with_role("ben", "admin").await;
    let left = match tokio::join!(node.revoke(&ann), node.revoke(&ben)) {
        (Ok(_), Err(ErrorCode::LastAdmin)) => &ben,
        (Err(ErrorCode::LastAdmin), Ok(_)) => &ann,
        other => panic!("{other:?}"),
    };
    assert_eq!(node.revoke(left).await, Err(ErrorCode::LastAdmin));
    assert_eq!(node.revoke(&node.user("carol").await).await, Ok(true));
}

#[tokio::test]
async fn a_request_returns_409_if_the_user_changed_since_the_page_loaded() {
    let node = TestNode::with(guarded()).await;
    let cookie = node.user("bob").await.cookie();
    let submit = async |page_user: &str| {
        let headers = [
            ("host", "libra.example"),
            ("origin", "http://libra.example"),
            ("cookie", cookie.as_str()),
            ("libra-page-user", page_user),
        ];
        node.client
            .post_with(SUBMIT, r#"{"code": "SELECT 1"}"#, &headers)
            .await
    };
    let refused = submit("alice").await;
    refused.assert_problem(409, "user-changed");
    assert_eq!(refused.header("libra-page-user"), "changed");
    let headers = [
        ("accept", "text/html"),
        ("cookie", cookie.as_str()),
        ("libra-page-user", "alice"),
    ];
    let page = node.client.get_with("/statements", &headers).await;
    assert_eq!(
        (page.status.as_u16(), page.header("libra-page-user")),
        (409, "changed")
    );
    submit("bob").await.assert_status(202);
}

#[tokio::test]
async fn local_user_management_also_applies_to_jwt_users() {
    let issuer = Issuer::new("k");
    let node = TestNode::with(issuer.config()).await;
    let jwt = issuer.token(json!({ "sub": "ann", "groups": ["staff"] }));
    node.add_to_group("ann", "hr").await;
    assert_eq!(me(&node, &jwt).await.json["groups"], json!(["hr", "staff"]));

    let form = format!("token={jwt}");
    let log_in = || send(&node.client, "/login", &form, &[]);
    log_in().await.assert_status(303);
    let refusal = node
        .service
        .users
        .remove_members(&operator(), "staff", &["ann".to_owned()])
        .await
        .unwrap_err();
    assert!(refusal.message.contains(ISSUER), "{refusal}");

    node.service
        .users
        .disable_user(&operator(), "ann", false)
        .await
        .unwrap();
    me(&node, &jwt).await.assert_problem(401, "unauthenticated");
    log_in().await.assert_contains("is disabled");
}
