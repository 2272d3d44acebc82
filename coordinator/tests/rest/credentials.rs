//! Expired, revoked and forged credentials.

use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, StatusCode};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use libra_config::{Authentication, Config, Jwt, Port, Secret};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{Mode, PutToken, TokenRecord};
use libra_rest::HttpOptions;
use libra_service::{Caller, NewToken};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config as Cases, TestRunner};
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::runtime::Handle;
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::rest::client::{Answer, Client};
use crate::rest::node::TestNode;

/// A random change of a credential.
#[derive(Debug, Clone)]
enum Change {
    Replace {
        at: Index,
        length: usize,
        with: Vec<u8>,
    },
    /// Replaces the rest with that of another credential.
    Join { at: Index, other: Index },
}

impl Change {
    fn any() -> impl Strategy<Value = Self> {
        let byte = prop_oneof![9 => 0x20..0x7f_u8, 1 => 0x80..=0xff_u8];
        prop_oneof![
            3 => (any::<Index>(), 0..4_usize, vec(byte, 0..4))
                .prop_map(|(at, length, with)| Self::Replace { at, length, with }),
            1 => any::<(Index, Index)>().prop_map(|(at, other)| Self::Join { at, other }),
        ]
    }

    fn apply(&self, credential: &mut Vec<u8>, all: &[String]) {
        match self {
            Self::Replace { at, length, with } => {
                let start = at.index(credential.len() + 1);
                let end = (start + length).min(credential.len());
                credential.splice(start..end, with.iter().copied());
            }
            Self::Join { at, other } => {
                let start = at.index(credential.len() + 1);
                credential.truncate(start);
                let rest = other.get(all).as_bytes().get(start..);
                credential.extend_from_slice(rest.unwrap_or_default());
            }
        }
    }
}

/// Generates a key pair: the private key, and the public key in the format of a JWKS.
pub(crate) fn keys() -> (EncodingKey, String) {
    let secret = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
    let pair = Ed25519KeyPair::from_pkcs8(secret.as_ref()).unwrap();
    let public = BASE64_URL_SAFE_NO_PAD.encode(pair.public_key());
    (EncodingKey::from_ed_der(secret.as_ref()), public)
}

async fn me(client: &Client, authorization: &[u8]) -> Answer {
    me_with(client, authorization, None).await
}

async fn me_with(client: &Client, authorization: &[u8], other: Option<(&str, &str)>) -> Answer {
    let value = HeaderValue::from_bytes(authorization).unwrap();
    let mut request = Request::get("/api/v1/me").header(AUTHORIZATION, value);
    if let Some((name, value)) = other {
        request = request.header(name, value);
    }
    client.send(request.body(Body::empty()).unwrap()).await
}

/// Headers from which other servers read a user or a credential.
const OTHER_HEADERS: [&str; 8] = [
    "authorization",
    "proxy-authorization",
    "cookie",
    "x-libra-user",
    "x-forwarded-user",
    "x-remote-user",
    "x-forwarded-client-cert",
    "libra-certified-bin",
];

#[tokio::test]
async fn a_public_node_requires_tokens_even_if_its_cluster_has_run_without() {
    let mut config = Config::default();
    let http = "10.0.0.1:8080".parse().unwrap();
    config.node.listen.insert(Port::Http, http);
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    node.make_session("default").await;
    node.propose(Kind::Submit(libra_proto::registry::Submit {
        session_id: "default".to_owned(),
        user: "anonymous".to_owned(),
        pool: "default".to_owned(),
        code: "SELECT 1".to_owned(),
        operation_id: "operation".to_owned(),
        ..Default::default()
    }))
    .await;
    let job = libra_proto::types::JobId(1);
    assert!(node.service.view(|it| it.statement(job).is_some()));
    let refused = node.client.get("/api/v1/statements").await;
    refused.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn a_cluster_with_a_chosen_token_stays_closed() {
    let mut config = Config::default();
    let http = "10.0.0.1:8080".parse().unwrap();
    config.node.listen.insert(Port::Http, http);
    config.security.bootstrap_token = Some(Secret::new("chosen"));
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    let answer = me(&node.client, b"Bearer chosen").await;
    answer.assert_problem(503, "no-leader");

    let token = TokenRecord {
        id: "bootstrap".to_owned(),
        hash: Sha256::digest("chosen").to_vec(),
        user: "bootstrap".to_owned(),
        role: "admin".to_owned(),
        ..TokenRecord::default()
    };
    let put = PutToken {
        token: Some(token),
        first_admin: true,
    };
    // A request that comes before the commit waits for it.
    let mut early = Box::pin(me(&node.client, b"Bearer chosen"));
    let waited = tokio::time::timeout(Duration::from_millis(100), &mut early).await;
    assert!(waited.is_err(), "the request has not waited");
    node.propose(Kind::PutToken(put)).await;
    assert_eq!(early.await.status, StatusCode::OK);
    node.make_session("default").await;
    let statements = "/api/v1/sessions/default/statements";
    let code = r#"{"code": "SELECT 1"}"#;
    let chosen = [("authorization", "Bearer chosen")];
    let accepted = node.client.post_with(statements, code, &chosen).await;
    assert!(accepted.status.is_success(), "{}", accepted.text());
    let refused = node.client.post(statements, code).await;
    refused.assert_problem(401, "unauthenticated");
}

/// Creates a token for a user. Returns its id and the `Authorization` header.
pub(crate) async fn token(
    node: &TestNode,
    user: &str,
    lifetime: Option<Duration>,
) -> (String, [(&'static str, String); 1]) {
    token_with_role(node, user, "", lifetime).await
}

pub(crate) async fn token_with_role(
    node: &TestNode,
    user: &str,
    role: &str,
    lifetime: Option<Duration>,
) -> (String, [(&'static str, String); 1]) {
    let operator = Caller::anonymous(Instant::now() + Duration::from_secs(10));
    let new = NewToken {
        user: user.to_owned(),
        name: String::new(),
        groups: Vec::new(),
        role: role.to_owned(),
        lifetime,
    };
    let (token, record) = node
        .service
        .users
        .create_token(&operator, new)
        .await
        .unwrap();
    (record.id, [("authorization", format!("Bearer {token}"))])
}

pub(crate) fn guarded() -> Config {
    let mut config = Config::default();
    config.security.authentication = Some(vec![Authentication::Token]);
    config
}

#[tokio::test]
async fn an_expired_token_reaches_what_it_began_for_some_time_and_nothing_else() {
    let mut config = guarded();
    config.security.expired_grace = Duration::from_secs(4);
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    node.make_session("default").await;
    let (_, short) = token(&node, "alice", Some(Duration::from_secs(2))).await;
    let (_, long) = token(&node, "alice", None).await;
    let [short, long] = [&short, &long].map(|it| [(it[0].0, it[0].1.as_str())]);
    let statements = "/api/v1/sessions/default/statements?wait=0";
    let mut paths = Vec::new();
    for token in [&short, &long] {
        let accepted = node
            .client
            .post_with(statements, r#"{"code": "SELECT 1"}"#, token)
            .await;
        assert!(accepted.status.is_success(), "{}", accepted.text());
        paths.push(format!(
            "/api/v1/statements/{}",
            accepted.json["jobId"].as_str().unwrap()
        ));
    }
    while node.client.get_with("/api/v1/me", &short).await.status == StatusCode::OK {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let own = node.client.get_with(&paths[0], &short).await;
    assert_eq!(own.status, StatusCode::OK, "{}", own.text());
    let other = node.client.get_with(&paths[1], &short).await;
    other.assert_problem(404, "statement-not-found");
    let new = node
        .client
        .post_with(statements, r#"{"code": "SELECT 2"}"#, &short)
        .await;
    new.assert_problem(401, "unauthenticated");
    let listed = node.client.get_with("/api/v1/statements", &short).await;
    listed.assert_problem(401, "unauthenticated");
    let cancelled = node
        .client
        .post_with(&format!("{}/cancel", paths[0]), "", &short)
        .await;
    assert!(cancelled.status.is_success(), "{}", cancelled.text());
    while node.client.get_with(&paths[0], &short).await.status == StatusCode::OK {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let over = node.client.get_with(&paths[0], &short).await;
    over.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn an_answer_breaks_off_when_its_token_is_revoked() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    node.make_session("default").await;
    let (id, credential) = token(&node, "alice", None).await;
    let credential = [(credential[0].0, credential[0].1.as_str())];
    let code = r#"{"code": "SELECT 1"}"#;
    let statements = "/api/v1/sessions/default/statements?wait=0";
    let accepted = node.client.post_with(statements, code, &credential).await;
    let job = accepted.json["jobId"].as_str().unwrap();
    let path = format!("/api/v1/statements/{job}");
    let events = Request::get(format!("{path}/events")).header(AUTHORIZATION, credential[0].1);
    let events = node.client.open(events.body(Body::empty()).unwrap()).await;
    assert_eq!(events.status(), StatusCode::OK);
    let events = axum::body::to_bytes(events.into_body(), 1 << 20);
    let waits = format!("{path}?wait=30");
    let waiting = node.client.get_with(&waits, &credential);
    let revoke = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let operator = Caller::anonymous(Instant::now() + Duration::from_secs(10));
        node.service
            .users
            .revoke_token(&operator, &id)
            .await
            .unwrap();
    };
    let limit = Duration::from_secs(10);
    let all = tokio::time::timeout(limit, async { tokio::join!(events, waiting, revoke) });
    let (events, waited, ()) = all.await.unwrap();
    assert!(events.is_err(), "the stream ended as if it were whole");
    waited.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn an_open_answer_ends_with_its_token_unless_that_began_the_statement() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    node.make_session("default").await;
    let (_, short) = token(&node, "alice", Some(Duration::from_secs(2))).await;
    let (_, long) = token(&node, "alice", None).await;
    let statements = "/api/v1/sessions/default/statements?wait=0";
    let mut open = Vec::new();
    for of in [&short, &long] {
        let of = [(of[0].0, of[0].1.as_str())];
        let code = r#"{"code": "SELECT 1"}"#;
        let accepted = node.client.post_with(statements, code, &of).await;
        let job = accepted.json["jobId"].as_str().unwrap();
        // Read the events of both statements with the token that expires.
        let events = Request::get(format!("/api/v1/statements/{job}/events"));
        let events = events.header(AUTHORIZATION, &short[0].1);
        let events = node.client.open(events.body(Body::empty()).unwrap()).await;
        assert_eq!(events.status(), StatusCode::OK);
        open.push(events.into_body());
    }
    let (other, own) = (open.pop().unwrap(), open.pop().unwrap());
    let limit = Duration::from_secs(20);
    let ended = tokio::time::timeout(limit, axum::body::to_bytes(other, 1 << 20));
    let error = ended.await.unwrap().unwrap_err();
    assert!(format!("{error:?}").contains("has expired"), "{error:?}");

    let cancel = "/api/v1/statements/job-1/cancel";
    let short = [(short[0].0, short[0].1.as_str())];
    let cancelled = node.client.post_with(cancel, "", &short).await;
    assert!(cancelled.status.is_success(), "{}", cancelled.text());
    let ended = tokio::time::timeout(limit, axum::body::to_bytes(own, 1 << 20));
    let events = ended.await.unwrap().unwrap();
    let events = String::from_utf8(events.to_vec()).unwrap();
    assert!(events.contains("event: end"), "{events}");
}

#[tokio::test]
async fn a_revoked_token_ends_what_it_began() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    node.make_session("default").await;
    let (id, first) = token(&node, "alice", None).await;
    let (_, second) = token(&node, "alice", None).await;
    let [first, second] = [&first, &second].map(|it| [(it[0].0, it[0].1.as_str())]);
    for of in [&first, &second] {
        let statements = "/api/v1/sessions/default/statements?wait=0";
        let code = r#"{"code": "SELECT 1"}"#;
        let accepted = node.client.post_with(statements, code, of).await;
        assert_eq!(accepted.status, 202, "{}", accepted.text());
    }
    let operator = Caller::anonymous(Instant::now() + Duration::from_secs(10));
    node.service
        .users
        .revoke_token(&operator, &id)
        .await
        .unwrap();
    for (job, state) in [(1, "cancelled"), (2, "queued")] {
        let path = format!("/api/v1/statements/job-{job}");
        let statement = node.client.get_with(&path, &second).await;
        assert_eq!(statement.json["state"], state, "{}", statement.text());
    }
}

#[tokio::test]
async fn guesses_of_other_peoples_jobs_show_in_the_audit_and_a_flood_does_not_fill_it() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("audit.log");
    let mut config = guarded();
    config.audit.file = Some(file.clone());
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    node.make_session("default").await;
    let (_, alice) = token(&node, "alice", None).await;
    let (_, bob) = token(&node, "bob", None).await;
    let [alice, bob] = [&alice, &bob].map(|it| [(it[0].0, it[0].1.as_str())]);
    let statements = "/api/v1/sessions/default/statements?wait=0";
    let code = r#"{"code": "SELECT 1"}"#;
    node.client.post_with(statements, code, &alice).await;
    for _ in 0..60 {
        let guess = node.client.get_with("/api/v1/statements/job-1", &bob).await;
        guess.assert_problem(404, "statement-not-found");
        // This statement does not exist, so nothing is refused and nothing is audited.
        node.client.get_with("/api/v1/statements/job-9", &bob).await;
    }
    let text = std::fs::read_to_string(&file).unwrap();
    assert_eq!(text.lines().count(), 60);
    assert!(
        text.lines().all(|line| line.contains(r#""user":"bob""#)),
        "{text}"
    );

    let long = format!("/api/v1/statements/{}", "x".repeat(4_000));
    for _ in 0..1_000 {
        node.client
            .get(&long)
            .await
            .assert_problem(401, "unauthenticated");
    }
    let more = std::fs::metadata(&file).unwrap().len() - text.len() as u64;
    assert!(more < 10_000, "{more} bytes for nobody");
}

/// `LIBRA_TEST_REPEATS` sets the number of credentials that are tried.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_credential_lets_nobody_in() {
    let folder = tempfile::tempdir().unwrap();
    let key_file = folder.path().join("keys.json");
    let (provider, public) = keys();
    let jwk = json!({ "kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "kid": "k", "x": public });
    std::fs::write(&key_file, json!({ "keys": [jwk] }).to_string()).unwrap();
    let mut config = Config::default();
    config.security.authentication = Some(vec![Authentication::Token, Authentication::Jwt]);
    config.security.jwt = Jwt {
        issuer: "provider".to_owned(),
        audience: "libra".to_owned(),
        keys: key_file.display().to_string(),
        user_claim: "sub".to_owned(),
        groups_claim: "groups".to_owned(),
    };
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;

    let operator = Caller::anonymous(Instant::now() + Duration::from_secs(10));
    let mut tokens = Vec::new();
    for user in ["alice", "bob", "revoked"] {
        let new = NewToken {
            user: user.to_owned(),
            name: String::new(),
            groups: Vec::new(),
            role: String::new(),
            lifetime: None,
        };
        let (token, record) = node
            .service
            .users
            .create_token(&operator, new)
            .await
            .unwrap();
        if user == "revoked" {
            let revoked = node.service.users.revoke_token(&operator, &record.id).await;
            revoked.unwrap();
        }
        tokens.push((user, token));
    }
    let claims =
        |user| json!({ "sub": user, "iss": "provider", "aud": "libra", "exp": 4_000_000_000_u64 });
    let mut header = Header::new(Algorithm::EdDSA);
    header.kid = Some("k".to_owned());
    for (user, key) in [("carol", provider), ("stranger", keys().0)] {
        tokens.push((user, encode(&header, &claims(user), &key).unwrap()));
    }
    let credentials: Vec<_> = tokens
        .iter()
        .map(|(_, it)| format!("Bearer {it}"))
        .collect();
    for ((user, _), credential) in tokens.iter().zip(&credentials) {
        let answer = me(&node.client, credential.as_bytes()).await;
        if ["revoked", "stranger"].contains(user) {
            answer.assert_problem(401, "unauthenticated");
        } else {
            assert_eq!(answer.json["user"], *user, "{}", answer.text());
        }
    }

    let cases = std::env::var("LIBRA_TEST_REPEATS").map_or(5_000, |it| it.parse().unwrap());
    let mut runner = TestRunner::new(Cases {
        cases,
        failure_persistence: None,
        ..Cases::default()
    });
    let names = ["alice", "admin"].map(str::to_owned);
    let values: Vec<_> = credentials.iter().chain(&names).cloned().collect();
    let other = option::of((select(&OTHER_HEADERS[..]), select(values)));
    let changed = (any::<Index>(), vec(Change::any(), 1..4), other);
    let tried = runner.run(&changed, |(first, changes, other)| {
        let mut credential = first.get(&credentials).clone().into_bytes();
        for change in &changes {
            change.apply(&mut credential, &credentials);
        }
        let other = other.as_ref().map(|(name, value)| (*name, value.as_str()));
        let asked = me_with(&node.client, &credential, other);
        let answer = block_in_place(|| Handle::current().block_on(asked));
        if answer.status == StatusCode::UNAUTHORIZED {
            return Ok(());
        }
        // Spaces and the case of "Bearer" may differ, but not the token.
        let text = String::from_utf8(credential).unwrap();
        let token = text.split_whitespace().last();
        let owner = tokens.iter().find(|(_, it)| Some(it.as_str()) == token);
        prop_assert!(owner.is_some(), "{}", answer.text());
        if answer.status == StatusCode::OK {
            prop_assert_eq!(answer.json["user"].as_str(), owner.map(|(user, _)| *user));
        } else {
            // The credential is valid, but `X-Libra-User` names another user.
            let is_refused =
                [StatusCode::BAD_REQUEST, StatusCode::FORBIDDEN].contains(&answer.status);
            prop_assert!(is_refused && other.is_some_and(|(name, _)| name == "x-libra-user"));
        }
        Ok(())
    });
    tried.unwrap();
}
