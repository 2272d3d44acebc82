//! Login with a browser: which requests the cookie allows, where the login redirects to, and single sign-on with an
//! identity provider.

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Form, Json, Router};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http::Method;
use libra_config::Config;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;

use crate::rest::client::{Answer, request};
use crate::rest::issuer::Issuer;
use crate::rest::node::{TestNode, guarded};

const HOST: &str = "libra.example:8080";
const OWN: (&str, &str) = ("origin", "http://libra.example:8080");

async fn visit(node: &TestNode, uri: &str, headers: &[(&str, &str)]) -> Answer {
    node.client
        .get_with(uri, &[&[("host", HOST)], headers].concat())
        .await
}

async fn send_form(node: &TestNode, uri: &str, headers: &[(&str, &str)], form: &str) -> Answer {
    let mut all = vec![
        ("host", HOST),
        ("content-type", "application/x-www-form-urlencoded"),
    ];
    all.extend_from_slice(headers);
    node.client
        .send(request(Method::POST, uri, &all, form))
        .await
}

#[tokio::test]
async fn a_cookie_authenticates_writes_only_from_the_same_origin() {
    let node = TestNode::with(guarded()).await;
    let cookie = node.user("alice").await.cookie();
    let bob = format!("Bearer {}", node.user("bob").await.token);
    let cookie = ("cookie", cookie.as_str());
    let me = visit(&node, "/api/v1/me", &[cookie]).await;
    assert_eq!(me.json["user"], "alice", "{}", me.text());
    let header = ("authorization", bob.as_str());
    let me = visit(&node, "/api/v1/me", &[cookie, header]).await;
    assert_eq!(me.json["user"], "bob", "the header counts first");

    let refused = [
        ("Origin", vec![]),
        ("Origin", vec![("origin", "null")]),
        ("Origin", vec![("origin", "http://libra.example")]),
        ("Origin", vec![("origin", "http://libra.example:8081")]),
        (
            "Origin",
            vec![("origin", "http://libra.example:8080.evil.example")],
        ),
        ("Sec-Fetch-Site", vec![("sec-fetch-site", "same-site"), OWN]),
        ("Sec-Fetch-Site", vec![("sec-fetch-site", "cross-site")]),
        ("Sec-Fetch-Site", vec![("sec-fetch-site", "none")]),
    ];
    let change = "/api/v1/statements/job-1/cancel";
    for (named, headers) in refused {
        let headers = [&[cookie], &headers[..]].concat();
        let answer = send_form(&node, change, &headers, "").await;
        answer.assert_problem(403, "forbidden");
        assert_eq!(answer.json["errors"][0]["field"], named, "{headers:?}");
    }
    let own = [
        vec![cookie, OWN],
        // `Origin` differs from `Host` if a proxy has changed `Host`.
        vec![
            cookie,
            ("sec-fetch-site", "same-origin"),
            ("origin", "https://a.example"),
        ],
        vec![header, ("origin", "http://evil.example")],
        vec![header, cookie],
    ];
    for headers in own {
        send_form(&node, change, &headers, "")
            .await
            .assert_problem(404, "statement-not-found");
    }
}

#[tokio::test]
async fn login_redirects_only_to_local_paths() {
    let node = TestNode::with(guarded()).await;
    let cookie = node.user("alice").await.cookie();
    let cookie = ("cookie", cookie.as_str());
    let log_in = async |next: &str| {
        let encoded: String = form_urlencoded::byte_serialize(next.as_bytes()).collect();
        visit(&node, &format!("/login?next={encoded}"), &[cookie]).await
    };
    for next in ["/", "/a?b=c&d=%2520", "/a//b"] {
        log_in(next).await.assert_redirect(next);
    }
    let long = format!("/{}", "a".repeat(2_048));
    for next in [
        "",
        "a",
        "//evil.example",
        "/\\evil.example",
        "/\t/evil.example",
        "https://evil.example",
        "javascript:alert(1)",
        "/\u{e9}",
        &long,
    ] {
        log_in(next).await.assert_invalid("next");
    }
}

#[tokio::test]
async fn only_page_loads_by_a_browser_are_redirected_to_the_login() {
    let node = TestNode::with(guarded()).await;
    let html = [("accept", "text/html,*/*;q=0.8")];
    let page = visit(&node, "/actuator/metrics?stale=true", &html).await;
    page.assert_status(303);
    let login = "/login?next=%2Factuator%2Fmetrics%3Fstale%3Dtrue";
    assert_eq!(page.header("location"), login);
    let page = visit(&node, login, &html).await;
    page.assert_status(200).assert_contains("Token");
    for (uri, headers) in [("/api/v1/me", &html[..]), ("/actuator/metrics", &[])] {
        visit(&node, uri, headers)
            .await
            .assert_problem(401, "unauthenticated");
    }
}

#[tokio::test]
async fn a_failed_login_does_not_reveal_the_reason() {
    let node = TestNode::with(guarded()).await;
    let alice = node.user("alice").await;
    node.revoke(&alice).await.unwrap();
    let revoked = format!("token={}", alice.token);
    let mut pages = Vec::new();
    for form in ["token=wrong", "token=", &revoked] {
        let page = send_form(&node, "/login", &[OWN], form).await;
        assert_eq!((page.status.as_u16(), page.header("set-cookie")), (401, ""));
        pages.push(page.text().to_owned());
    }
    assert!(pages.iter().all(|page| *page == pages[0]), "{pages:?}");
    let foreign = [("origin", "http://evil.example")];
    send_form(&node, "/login", &foreign, "token=wrong")
        .await
        .assert_problem(403, "forbidden");
}

/// An identity provider. The test creates its authorization codes from the code challenge and the ID token.
struct Provider {
    url: String,
    issuer: Issuer,
}

impl Provider {
    async fn start() -> Self {
        // The node's HTTP client needs it.
        #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let issuer = Issuer::new("k");
        let endpoints = json!({
            "issuer": url,
            "authorization_endpoint": format!("{url}/authorize"),
            "token_endpoint": format!("{url}/token"),
            "jwks_uri": format!("{url}/jwks"),
        });
        let router = Router::new()
            .route("/.well-known/openid-configuration", get(fixed))
            .with_state(endpoints)
            .route("/jwks", get(fixed))
            .with_state(issuer.keys.clone())
            .route("/token", post(Self::redeem));
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { url, issuer }
    }

    async fn redeem(Form(form): Form<Value>) -> Json<Value> {
        let text = |name: &str| form[name].as_str().unwrap().to_owned();
        let (code, verifier) = (text("code"), text("code_verifier"));
        let (challenge, id_token) = code.split_once(' ').unwrap();
        let hash = BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(verifier));
        let is_right = hash == challenge && text("client_id") == "libra";
        Json(json!({ "id_token": if is_right { id_token } else { "" } }))
    }

    fn config(&self) -> Config {
        let mut config = guarded();
        config.security.jwt.issuer.clone_from(&self.url);
        config.security.jwt.user_claim = "name".to_owned();
        config.security.login.client_id = "libra".to_owned();
        config
    }
}

async fn fixed(State(answer): State<Value>) -> Json<Value> {
    Json(answer)
}

/// A login for which the browser has been redirected to the provider.
struct PendingLogin {
    cookie: String,
    query: Vec<(String, String)>,
}

impl PendingLogin {
    async fn start(node: &TestNode) -> Self {
        let uri = "/login/provider?next=%2Fpools%3Fa%3Db";
        let answer = send_form(node, uri, &[OWN], "").await;
        answer.assert_status(303);
        let cookie = answer.header("set-cookie").split(';').next().unwrap();
        let query = answer.header("location").split_once('?').unwrap().1;
        let query = form_urlencoded::parse(query.as_bytes()).into_owned();
        Self {
            cookie: cookie.to_owned(),
            query: query.collect(),
        }
    }

    fn get(&self, name: &str) -> &str {
        &self.query.iter().find(|(it, _)| it == name).unwrap().1
    }

    /// The redirect back from the provider. `changes` replaces some of the correct claims.
    fn answer(&self, provider: &Provider, changes: &Value) -> String {
        let mut claims = json!({
            "iss": provider.url, "nonce": self.get("nonce"), "sub": "17", "name": "alice", "groups": ["analysts"],
        });
        let all = claims.as_object_mut().unwrap();
        all.extend(changes.as_object().unwrap().clone());
        let token = provider.issuer.token(claims);
        let code = format!("{} {token}", self.get("code_challenge"));
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("code", &code)
            .append_pair("state", self.get("state"))
            .finish();
        format!("/login/back?{query}")
    }
}

#[tokio::test]
async fn logout_revokes_the_token_from_single_sign_on() {
    let provider = Provider::start().await;
    let directory = tempfile::tempdir().unwrap();
    let audit = directory.path().join("audit.log");
    let mut config = provider.config();
    config.audit.file = Some(audit.clone());
    let node = TestNode::with(config).await;
    send_form(&node, "/login", &[OWN], "token=wrong").await;
    let begun = PendingLogin::start(&node).await;
    assert_eq!(
        begun.get("redirect_uri"),
        "http://libra.example:8080/login/back"
    );
    let back = begun.answer(&provider, &json!({}));
    let cookie = [("cookie", begun.cookie.as_str())];
    let answer = visit(&node, &back, &cookie).await;
    answer.assert_redirect("/pools?a=b");
    let cookies = answer.headers.get_all("set-cookie").into_iter();
    let cookies: Vec<_> = cookies.map(|it| it.to_str().unwrap()).collect();
    assert_eq!(cookies.len(), 2, "{cookies:?}");
    let token = cookies
        .iter()
        .find(|it| it.starts_with("libra-token=libra_"));
    let token = token.unwrap().split(';').next().unwrap();
    let me = visit(&node, "/api/v1/me", &[("cookie", token)]).await;
    me.assert_has(json!({ "user": "alice", "groups": ["analysts"], "roles": ["user"] }));
    send_form(&node, "/logout", &[("cookie", token), OWN], "")
        .await
        .assert_redirect("/login");
    visit(&node, "/api/v1/me", &[("cookie", token)])
        .await
        .assert_problem(401, "unauthenticated");
    let audit = std::fs::read_to_string(audit).unwrap();
    let lines = audit
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    let lines = lines.map(|line: Value| [line["what"].clone(), line["user"].clone()]);
    let expected = [
        json!(["refusal", null]),
        json!(["login", "alice"]),
        json!(["logout", "alice"]),
        json!(["refusal", null]),
    ];
    assert_eq!(lines.map(Value::from_iter).collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn single_sign_on_fails_if_the_callback_does_not_match_the_login() {
    let provider = Provider::start().await;
    let node = TestNode::with(provider.config()).await;
    let (begun, other) = (
        PendingLogin::start(&node).await,
        PendingLogin::start(&node).await,
    );
    let refused = async |what: &str, uri: &str, cookie: &str| {
        let answer = visit(&node, uri, &[("cookie", cookie)]).await;
        let found = (answer.status.as_u16(), answer.header("set-cookie"));
        assert_eq!(found, (401, ""), "{what}: {}", answer.text());
        answer.assert_contains("The login has failed.");
    };
    let right = begun.answer(&provider, &json!({}));
    refused("no cookie", &right, "").await;
    refused("another attempt", &right, &other.cookie).await;
    let elsewhere = begun.cookie.replace("pools", "evils");
    refused("a changed attempt", &right, &elsewhere).await;
    let error = format!(
        "/login/back?error=access_denied&state={}",
        begun.get("state")
    );
    refused("the provider's no", &error, &begun.cookie).await;
    let issuer = format!("{right}&iss=https%3A%2F%2Fevil.example");
    refused("another issuer's answer", &issuer, &begun.cookie).await;
    // A code that an attacker has stolen from another login.
    let code = other.answer(&provider, &json!({}));
    let stolen = code.replace(other.get("state"), begun.get("state"));
    refused("another login's code", &stolen, &begun.cookie).await;
    for changes in [
        json!({ "nonce": other.get("nonce") }),
        json!({ "nonce": null }),
        json!({ "aud": "other" }),
        json!({ "aud": ["libra", "other"], "azp": "other" }),
        json!({ "iss": "https://evil.example" }),
        json!({ "exp": 1_000_000_000 }),
        json!({ "name": null }),
        json!({ "name": "a b" }),
        json!({ "name": "admin" }),
    ] {
        let uri = begun.answer(&provider, &changes);
        refused(&changes.to_string(), &uri, &begun.cookie).await;
    }
    visit(&node, &right, &[("cookie", &begun.cookie)])
        .await
        .assert_status(303);
}

#[tokio::test]
async fn single_sign_on_reports_an_unavailable_provider() {
    let provider = Provider::start().await;
    let mut config = provider.config();
    config.security.jwt.issuer = format!("{}/away", provider.url);
    let node = TestNode::with(config).await;
    let answer = send_form(&node, "/login/provider", &[OWN], "").await;
    answer.assert_status(503).assert_contains("does not answer");
}
