//! Authentication: which tokens are accepted, and for which user.

use std::path::PathBuf;
use std::time::Duration;

use http::StatusCode;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use libra_config::{Authentication, Config, Jwt};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{Mode, PutToken, TokenRecord};
use libra_rest::HttpOptions;
use libra_service::{Caller, ErrorCode, NewToken};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::rest::client::Answer;
use crate::rest::credentials::{guarded, keys, token};
use crate::rest::node::TestNode;

/// An issuer of JSON Web Tokens whose keys are in a file.
struct Issuer {
    key: EncodingKey,
    file: PathBuf,
    _folder: TempDir,
}

impl Issuer {
    /// An issuer whose file lists the key `other` before its own key.
    fn new(other: &Value) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("keys.json");
        let (key, public) = keys();
        let own = json!({ "kty": "OKP", "crv": "Ed25519", "kid": "own", "x": public });
        std::fs::write(&file, json!({ "keys": [other, own] }).to_string()).unwrap();
        Self {
            key,
            file,
            _folder: folder,
        }
    }

    async fn node(&self, methods: &[Authentication], groups_claim: &str) -> TestNode {
        let mut config = Config::default();
        config.security.authentication = Some(methods.to_vec());
        config.security.jwt = Jwt {
            issuer: "issuer".to_owned(),
            audience: "libra".to_owned(),
            keys: self.file.display().to_string(),
            user_claim: "sub".to_owned(),
            groups_claim: groups_claim.to_owned(),
        };
        TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await
    }

    fn token(&self, user: &str, more: &Value) -> String {
        let mut claims =
            json!({ "sub": user, "iss": "issuer", "aud": "libra", "exp": 4_000_000_000_u64 });
        let all = claims.as_object_mut().unwrap();
        all.extend(more.as_object().unwrap().clone());
        encode(&Header::new(Algorithm::EdDSA), &claims, &self.key).unwrap()
    }
}

async fn me(node: &TestNode, token: &str) -> Answer {
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    node.client.get_with("/api/v1/me", &headers).await
}

#[tokio::test]
async fn a_token_for_a_user_of_libra_itself_opens_nothing() {
    let issuer = Issuer::new(&json!({ "kty": "AKP", "alg": "ML-DSA-65", "pub": "AA" }));
    let ways = [Authentication::Token, Authentication::Jwt];
    let node = issuer.node(&ways, "groups").await;
    for name in ["admin", "bootstrap", "anonymous", "libra"] {
        let answer = me(&node, &issuer.token(name, &json!({}))).await;
        answer.assert_problem(401, "unauthenticated");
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
        let answer = me(&node, &format!("libra_of-{name}_secret")).await;
        answer.assert_problem(401, "unauthenticated");
    }
    let alice = me(&node, &issuer.token("alice", &json!({}))).await;
    assert_eq!(alice.json["user"], "alice", "{}", alice.text());
    node.stop().await;
}

#[tokio::test]
async fn an_issuer_with_a_key_of_a_new_kind_locks_nobody_out() {
    for unknown in [
        json!({ "kty": "AKP", "alg": "ML-DSA-65", "pub": "AA" }),
        json!({ "kty": "OKP", "crv": "Ed448", "x": "AA" }),
        json!({ "kty": "EC", "crv": "P-521", "alg": "ES512", "x": "AA", "y": "AA" }),
    ] {
        let issuer = Issuer::new(&unknown);
        let node = issuer.node(&[Authentication::Jwt], "groups").await;
        let answer = me(&node, &issuer.token("alice", &json!({}))).await;
        assert_eq!(answer.json["user"], "alice", "{unknown}: {}", answer.text());
        node.stop().await;
    }
}

#[tokio::test]
async fn roles_of_a_nested_claim_are_groups() {
    let issuer = Issuer::new(&json!({}));
    let node = issuer
        .node(&[Authentication::Jwt], "realm_access.roles")
        .await;
    let roles = json!({ "realm_access": { "roles": ["analysts"] } });
    let answer = me(&node, &issuer.token("alice", &roles)).await;
    assert_eq!(
        answer.json["groups"],
        json!(["analysts"]),
        "{}",
        answer.text()
    );
    node.stop().await;
}

/// Browsers silently drop cookies of more than 4 KiB.
#[tokio::test]
async fn people_log_in_with_a_token_that_is_too_long_for_a_cookie() {
    let issuer = Issuer::new(&json!({}));
    let groups: Vec<_> = (0..1_000).map(|n| format!("group-{n:04}")).collect();
    let long = issuer.token("alice", &json!({ "groups": groups }));
    assert!(long.len() > 15_000);
    let headers = [
        ("host", "libra.example"),
        ("origin", "http://libra.example"),
        ("content-type", "application/x-www-form-urlencoded"),
    ];
    let log_in = async |node: &TestNode| {
        let form = format!("token={long}");
        let all = &headers;
        let request = crate::rest::client::request(http::Method::POST, "/login", all, &form);
        node.client.send(request).await
    };
    let ways = [Authentication::Token, Authentication::Jwt];
    let node = issuer.node(&ways, "groups").await;
    let answer = log_in(&node).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text());
    let cookie = answer.header("set-cookie");
    assert!(cookie.len() < 4_096, "{cookie}");
    let cookie = cookie.split(';').next().unwrap();
    let me = node
        .client
        .get_with("/api/v1/me", &[("cookie", cookie)])
        .await;
    let found = (&me.json["user"], me.json["groups"].as_array().map(Vec::len));
    assert_eq!(found, (&json!("alice"), Some(1_000)));
    node.stop().await;

    let node = issuer.node(&[Authentication::Jwt], "groups").await;
    let answer = log_in(&node).await;
    assert_eq!(
        (answer.status.as_u16(), answer.header("set-cookie")),
        (400, "")
    );
    assert!(
        answer.text().contains("browsers keep at most"),
        "{}",
        answer.text()
    );
    node.stop().await;
}

#[tokio::test]
async fn two_administrators_who_revoke_each_others_token_leave_one() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    let caller = Caller::anonymous(Instant::now() + Duration::from_secs(10));
    let mut ids = Vec::new();
    for user in ["ann", "ben"] {
        let new = NewToken {
            user: user.to_owned(),
            name: String::new(),
            groups: Vec::new(),
            role: "admin".to_owned(),
            lifetime: None,
        };
        ids.push(
            node.service
                .users
                .create_token(&caller, new)
                .await
                .unwrap()
                .1
                .id,
        );
    }
    let (carol, _) = token(&node, "carol", None).await;
    let revoke = async |id: &str| node.service.users.revoke_token(&caller, id).await;
    let both = tokio::join!(revoke(&ids[0]), revoke(&ids[1]));
    let (left, refused) = match both {
        (Ok(_), Err(error)) => (&ids[1], error),
        (Err(error), Ok(_)) => (&ids[0], error),
        other => panic!("{other:?}"),
    };
    assert_eq!(refused.code, ErrorCode::LastAdmin, "{refused}");
    let refused = revoke(left).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::LastAdmin, "{refused}");
    assert!(
        revoke(&carol).await.unwrap().changed,
        "she is no administrator"
    );
    node.stop().await;
}

#[tokio::test]
async fn an_old_page_does_not_act_as_whoever_has_logged_in_since() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    node.make_session("default").await;
    let (_, [(_, bob)]) = token(&node, "bob", None).await;
    let cookie = bob.replace("Bearer ", "libra-token=");
    let submit = async |page_user: &str| {
        let headers = [
            ("host", "libra.example"),
            ("origin", "http://libra.example"),
            ("cookie", cookie.as_str()),
            ("libra-page-user", page_user),
        ];
        let path = "/api/v1/sessions/default/statements?wait=0";
        node.client
            .post_with(path, r#"{"code": "SELECT 1"}"#, &headers)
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
    assert_eq!(submit("bob").await.status, StatusCode::ACCEPTED);
    node.stop().await;
}

#[tokio::test]
async fn a_user_of_the_provider_gets_groups_of_libra_and_can_be_disabled() {
    let issuer = Issuer::new(&json!({ "kty": "AKP", "alg": "ML-DSA-65", "pub": "AA" }));
    let node = issuer
        .node(&[Authentication::Token, Authentication::Jwt], "groups")
        .await;
    let admin = Caller::anonymous(Instant::now() + Duration::from_secs(60));
    let (jwt, ann) = (
        issuer.token("ann", &json!({ "groups": ["staff"] })),
        ["ann".to_owned()],
    );
    node.service
        .users
        .add_members(&admin, "hr", &ann)
        .await
        .unwrap();
    assert_eq!(me(&node, &jwt).await.json["groups"], json!(["hr", "staff"]));

    let headers = [
        ("host", "libra"),
        ("origin", "http://libra"),
        ("content-type", "application/x-www-form-urlencoded"),
    ];
    let form = format!("token={jwt}");
    let log_in = || {
        node.client.send(crate::rest::client::request(
            http::Method::POST,
            "/login",
            &headers,
            &form,
        ))
    };
    assert_eq!(log_in().await.status, StatusCode::SEE_OTHER);
    let refusal = node
        .service
        .users
        .remove_members(&admin, "staff", &ann)
        .await
        .unwrap_err();
    assert!(
        refusal.message.contains("identity provider issuer"),
        "{refusal}"
    );

    node.service
        .users
        .disable_user(&admin, "ann", false)
        .await
        .unwrap();
    me(&node, &jwt).await.assert_problem(401, "unauthenticated");
    assert!(log_in().await.text().contains("is disabled"));
    node.stop().await;
}
