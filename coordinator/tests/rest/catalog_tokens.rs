//! Libra as the issuer of tokens for catalogs. The tests play Spark, the catalog and its identity provider.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use axum::routing::{get, post};
use axum::{Form, Json, Router};
use http::{HeaderMap, Method, StatusCode};
use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode, decode_header};
use libra_config::{CatalogLogin, Config, ExchangeGrant, Secret, TokenExchange};
use libra_identity::issuer::{IssuerKeys, create_missing_key_files};
use libra_proto::registry::{AuthorizationMode, Mode, Submit, command};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::Notify;

use crate::rest::batches::{SECRET, admit, launch, report};
use crate::rest::client::{Answer, request};
use crate::rest::issuer::Issuer;
use crate::rest::node::{TestNode, guarded, operator, settings};

/// Nothing listens here.
const URL: &str = "http://127.0.0.1:1";

/// A node on which the catalog `lake` has the user's identity, and `old` has not.
struct Site {
    node: TestNode,
    keys: Arc<IssuerKeys>,
    directory: TempDir,
}

impl Site {
    async fn start(mut config: Config, mut lake: CatalogLogin) -> Self {
        #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let directory = TempDir::new().unwrap();
        let [signing, tickets, audit] =
            ["signing", "tickets", "audit"].map(|it| directory.path().join(it));
        create_missing_key_files(&signing, &tickets).unwrap();
        config.issuer = libra_config::Issuer {
            url: Some(URL.to_owned()),
            signing_keys: Some(signing),
            ticket_keys: Some(tickets),
            token_lifetime: std::time::Duration::from_secs(77),
        };
        config.audit.file = Some(audit);
        (lake.has_user_identity, lake.audience) = (true, "nessie".to_owned());
        config.catalogs = [
            ("lake".to_owned(), lake),
            ("old".to_owned(), CatalogLogin::default()),
        ]
        .into();
        let node = Box::pin(TestNode::with(config)).await;
        let mut enforced = settings(Mode::Shared);
        (enforced.authorization, enforced.user_share) = (AuthorizationMode::On.into(), 500);
        node.put_settings(enforced, 1).await;
        let keys = node.service.options().issuer_keys.clone().unwrap();
        Self {
            node,
            keys,
            directory,
        }
    }

    async fn plain() -> Self {
        Self::start(guarded(), CatalogLogin::default()).await
    }

    async fn with_provider(config: Config, grant: ExchangeGrant, provider: Router) -> Self {
        let exchange = Some(TokenExchange {
            url: serve(provider).await,
            grant,
            client_id: "a".to_owned(),
            client_secret: Some(Secret::new("b")),
            audience: "polaris".to_owned(),
            scope: String::new(),
        });
        Self::start(
            config,
            CatalogLogin {
                exchange,
                ..CatalogLogin::default()
            },
        )
        .await
    }

    fn ticket(&self, user: &str) -> String {
        self.ticket_until(user, u64::MAX)
    }

    fn ticket_until(&self, user: &str, until_ms: u64) -> String {
        let work = json!({"request": {"until_ms": until_ms}});
        self.keys
            .sign_ticket(&json!({"user": user, "external_groups": ["staff"], "work": work}))
    }

    async fn post(&self, form: &str) -> Answer {
        let headers = [("content-type", "application/x-www-form-urlencoded")];
        self.node
            .client
            .send(request(Method::POST, "/oauth/token", &headers, form))
            .await
    }

    async fn trade(&self, ticket: &str, catalog: &str) -> Answer {
        self.post(&format!(
            "grant_type=client_credentials&client_id={catalog}&client_secret={ticket}&scope=catalog"
        ))
        .await
    }

    async fn token(&self, ticket: &str) -> String {
        let answer = self.trade(ticket, "lake").await;
        answer.assert_status(200).json["access_token"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    async fn public_keys(&self) -> JwkSet {
        serde_json::from_value(self.node.client.get("/oauth/jwks").await.json).unwrap()
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).unwrap()
    }

    /// The signing key in use, and a new one.
    fn old_and_new_key(&self) -> [String; 2] {
        let [new, tickets] = ["new", "tickets"].map(|it| self.directory.path().join(it));
        create_missing_key_files(&new, &tickets).unwrap();
        [self.read("signing"), self.read("new")]
    }

    fn install(&self, keys: &[&str]) {
        fs::write(self.directory.path().join("signing"), keys.concat()).unwrap();
        self.keys.reload().unwrap();
    }

    /// Tries the catalog. Returns the outcome, and whether the issuer is healthy.
    async fn trial(&self) -> (Value, bool) {
        self.node.service.try_catalogs().await;
        let health = &self.node.service.cluster.health().components["issuer"];
        (health.details["trials"]["lake"].clone(), health.up)
    }
}

async fn serve(routes: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, routes).await });
    url
}

/// The claims of a token, if a catalog with these keys accepts it. Ignores the time.
fn verify(token: &str, keys: &JwkSet) -> Option<Value> {
    let key = DecodingKey::from_jwk(keys.find(&decode_header(token).ok()?.kid?)?).unwrap();
    let mut validation = Validation::new(Algorithm::ES256);
    validation.set_issuer(&[URL]);
    validation.set_audience(&["nessie"]);
    validation.validate_exp = false;
    Some(decode(token, &key, &validation).ok()?.claims)
}

fn lifetime(claims: &Value) -> u64 {
    claims["exp"].as_u64().unwrap() - claims["iat"].as_u64().unwrap()
}

#[track_caller]
fn assert_refused(answer: Answer, error: &str) {
    let status = if error == "temporarily_unavailable" {
        503
    } else {
        400
    };
    answer
        .assert_status(status)
        .assert_has(json!({"error": error}))
        .assert_lacks("eyJ");
}

#[tokio::test]
async fn a_ticket_gives_a_token_with_the_user_and_the_present_groups() {
    let site = Site::plain().await;
    let discovery = site
        .node
        .client
        .get("/.well-known/openid-configuration")
        .await;
    discovery.assert_has(json!({"issuer": URL, "jwks_uri": format!("{URL}/oauth/jwks")}));
    let ticket = site.ticket("ann");
    let answer = site.trade(&ticket, "lake").await;
    answer.assert_has(json!({"token_type": "Bearer", "expires_in": 77}));
    assert_eq!(answer.header("cache-control"), "no-store");
    site.node.add_to_group("ann", "hr").await;
    let claims = verify(&site.token(&ticket).await, &site.public_keys().await).unwrap();
    assert_eq!([&claims["sub"], &claims["preferred_username"]], ["ann"; 2]);
    assert_eq!(
        (&claims["groups"], lifetime(&claims)),
        (&json!(["hr", "staff"]), 77)
    );
}

#[tokio::test]
async fn tickets_catalog_tokens_and_logins_do_not_pass_for_each_other() {
    let site = Site::plain().await;
    let (ticket, login) = (site.ticket("ann"), site.node.user("ann").await.token);
    let token = site.token(&ticket).await;
    assert_eq!(verify(&ticket, &site.public_keys().await), None);
    for other in [&ticket, &token] {
        site.node
            .client
            .with_token(other.clone())
            .get("/api/v1/me")
            .await
            .assert_status(401);
    }
    let (claims, _) = ticket.rsplit_once('.').unwrap();
    let signed_for_bob = format!(
        "{claims}.{}",
        site.ticket("bob").rsplit_once('.').unwrap().1
    );
    for other in [
        token,
        login,
        signed_for_bob,
        format!("{claims}."),
        String::new(),
    ] {
        assert_refused(site.trade(&other, "lake").await, "invalid_client");
    }
}

#[tokio::test]
async fn refusals_follow_oauth_and_are_audited_without_the_ticket() {
    let site = Site::plain().await;
    let ticket = site.ticket("ann");
    site.node.user("ann").await;
    assert_refused(site.post("client_id=lake").await, "invalid_request");
    assert_refused(
        site.trade(&"a".repeat(20_000), "lake").await,
        "invalid_request",
    );
    assert_refused(
        site.post("grant_type=password&client_id=a&client_secret=b")
            .await,
        "unsupported_grant_type",
    );
    assert_refused(site.trade("lake", &ticket).await, "invalid_client");
    assert_refused(site.trade(&ticket, "old").await, "invalid_client");
    assert_refused(
        site.trade(&site.ticket_until("bob", 1), "lake").await,
        "invalid_grant",
    );
    site.token(&ticket).await;
    site.node
        .service
        .users
        .disable_user(&operator(), "ann", false)
        .await
        .unwrap();
    assert_refused(site.trade(&ticket, "lake").await, "invalid_grant");

    let audit = site.read("audit");
    let lines = audit
        .lines()
        .map(|it| serde_json::from_str::<Value>(it).unwrap());
    let users = lines
        .filter(|it| it["what"] == "refusal")
        .map(|it| it["user"].clone());
    assert_eq!(Value::from_iter(users), json!([null, "ann", "bob", "ann"]));
    assert!(!audit.contains("eyJ"), "{audit}");
    let metrics = site
        .node
        .user_with_role("root", "admin")
        .await
        .get("/actuator/prometheus")
        .await;
    metrics.assert_contains(r#"_count{method="POST",status="400",uri="/oauth/token"} 7"#);
}

#[tokio::test]
async fn a_ticket_outlives_the_rotation_of_the_signing_key() {
    let site = Site::plain().await;
    let (ticket, [old, new]) = (site.ticket("ann"), site.old_and_new_key());
    let first = site.token(&ticket).await;
    for step in [&[&*old, &*new][..], &[&*new, &*old], &[&*new]] {
        // Other nodes and the catalog can be one step behind.
        let (earlier_keys, earlier_token) = (site.public_keys().await, site.token(&ticket).await);
        site.install(step);
        assert!(verify(&site.token(&ticket).await, &earlier_keys).is_some());
        assert!(verify(&earlier_token, &site.public_keys().await).is_some());
    }
    assert_eq!(verify(&first, &site.public_keys().await), None);
}

#[tokio::test]
async fn an_exchange_gives_the_providers_token_unless_that_is_a_login() {
    let answer = Arc::new(Mutex::new((
        StatusCode::OK,
        json!({"access_token": "theirs", "expires_in": 9_000}),
    )));
    let received = Arc::new(Mutex::new(BTreeMap::new()));
    let shared = (answer.clone(), received.clone());
    let provider = post(
        move |headers: HeaderMap, Form(form): Form<BTreeMap<String, String>>| async move {
            assert_eq!(headers["authorization"], "Basic YTpi");
            *shared.1.lock() = form;
            let (status, body) = shared.0.lock().clone();
            (status, Json(body))
        },
    );
    let logins = Issuer::new("1");
    let site = Site::with_provider(
        logins.config(),
        ExchangeGrant::TokenExchange,
        Router::new().route("/", provider),
    )
    .await;
    let ticket = site.ticket("ann");
    site.trade(&ticket, "lake")
        .await
        .assert_has(json!({"access_token": "theirs", "expires_in": 77}));
    let form = received.lock().clone();
    assert_eq!(
        form["grant_type"],
        "urn:ietf:params:oauth:grant-type:token-exchange"
    );
    assert_eq!((&*form["audience"], form.get("scope")), ("polaris", None));
    assert_eq!(
        verify(&form["subject_token"], &site.public_keys().await).unwrap()["sub"],
        "ann"
    );

    let token_for = |audience: Value| json!({"access_token": logins.token(json!({"aud": audience})), "expires_in": 5});
    answer.lock().1 = token_for(json!("polaris"));
    site.trade(&ticket, "lake")
        .await
        .assert_has(json!({"expires_in": 5}));
    for (status, body, error) in [
        (
            200,
            token_for(json!(["polaris", "libra"])),
            "temporarily_unavailable",
        ),
        (200, json!([]), "temporarily_unavailable"),
        (
            400,
            json!({"error": "invalid_client"}),
            "temporarily_unavailable",
        ),
        (
            400,
            json!({"error": form["subject_token"]}),
            "invalid_grant",
        ),
    ] {
        *answer.lock() = (StatusCode::from_u16(status).unwrap(), body);
        assert_refused(site.trade(&ticket, "lake").await, error);
    }
}

/// By default, Keycloak exchanges only the tokens of its own realm.
#[tokio::test]
async fn a_provider_without_token_exchange_takes_the_token_as_an_assertion() {
    let provider = post(|Form(form): Form<BTreeMap<String, String>>| async move {
        assert_eq!(
            form["grant_type"],
            "urn:ietf:params:oauth:grant-type:jwt-bearer"
        );
        Json(json!({"access_token": format!("for {}", form["assertion"])}))
    });
    let provider = Router::new().route("/", provider);
    let site = Site::with_provider(guarded(), ExchangeGrant::JwtBearer, provider).await;
    let token = site.token(&site.ticket("ann")).await;
    let assertion = token.strip_prefix("for ").unwrap();
    assert_eq!(
        verify(assertion, &site.public_keys().await).unwrap()["sub"],
        "ann"
    );
}

#[tokio::test]
async fn one_user_cannot_take_all_concurrent_requests_for_tokens() {
    let arrived = Arc::new(Notify::new());
    let first = Arc::new(Mutex::new(Some(arrived.clone())));
    let provider = post(move || async move {
        let first = first.lock().take();
        if let Some(arrived) = first {
            arrived.notify_one();
            std::future::pending::<()>().await;
        }
        Json(json!({"access_token": "theirs"}))
    });
    let mut config = guarded();
    config.limits.concurrent_requests = 2;
    let site = Site::with_provider(
        config,
        ExchangeGrant::TokenExchange,
        Router::new().route("/", provider),
    )
    .await;
    let ticket = site.ticket("ann");
    let mut waiting = Box::pin(site.trade(&ticket, "lake"));
    tokio::select! {
        answer = &mut waiting => panic!("{}", answer.text()),
        () = arrived.notified() => {}
    }
    assert_refused(site.trade(&ticket, "lake").await, "temporarily_unavailable");
    site.token(&site.ticket("bob")).await;
    drop(waiting);
    site.token(&ticket).await;
}

#[tokio::test]
async fn a_trial_finds_out_why_the_catalog_refuses_tokens() {
    #[derive(Default)]
    struct Catalog {
        keys: Option<JwkSet>,
        seconds_ahead: u64,
        reason: &'static str,
    }
    let catalog = Arc::new(Mutex::new(Catalog::default()));
    let shared = catalog.clone();
    let handler = get(move |headers: HeaderMap| async move {
        let (catalog, token) = (
            shared.lock(),
            &headers["authorization"].to_str().unwrap()["Bearer ".len()..],
        );
        match catalog.keys.as_ref().and_then(|keys| verify(token, keys)) {
            Some(claims) if lifetime(&claims) > catalog.seconds_ahead => {
                (StatusCode::FORBIDDEN, "")
            }
            _ => (StatusCode::UNAUTHORIZED, catalog.reason),
        }
    });
    let uri = serve(Router::new().route("/v1/config", handler)).await;
    let mut config = guarded();
    config
        .spark
        .conf
        .insert("spark.sql.catalog.lake.uri".to_owned(), uri);
    let site = Site::start(config, CatalogLogin::default()).await;
    for (reason, outcome) in [
        ("InvalidIssuer", "wrongIssuer"),
        ("InvalidAudience", "wrongAudience"),
        ("", "refused"),
    ] {
        catalog.lock().reason = reason;
        assert_eq!(site.trial().await, (json!(outcome), false));
    }
    let fetch_keys = async || {
        let keys = site.public_keys().await;
        catalog.lock().keys = Some(keys);
    };
    fetch_keys().await;
    let [old, new] = site.old_and_new_key();
    site.install(&[&old, &new]);
    assert_eq!(
        site.trial().await,
        (json!({"lacksKey": site.keys.signing_key_ids()[1]}), true)
    );
    fetch_keys().await;
    assert_eq!(site.trial().await, (json!("accepted"), true));
    catalog.lock().seconds_ahead = 60;
    assert_eq!(site.trial().await, (json!("wrongClock"), false));
}

#[tokio::test]
async fn an_old_ticket_is_valid_only_with_a_statement_of_its_own_user() {
    const OPERATION: &str = "0b6f6f0e-3c1d-4b7a-9a55-2f4e8d1c7a10";
    let site = Site::plain().await;
    let work = json!({"request": {"operation": OPERATION, "until_ms": 1}});
    let [ann, bob] =
        ["ann", "bob"].map(|user| site.keys.sign_ticket(&json!({"user": user, "work": work})));
    site.trade(&ann, "lake").await.assert_contains("has ended");
    let submit = Submit {
        session_id: "default".to_owned(),
        user: "ann".to_owned(),
        pool: "default".to_owned(),
        code: "SELECT 1".to_owned(),
        kind: "sql".to_owned(),
        operation_id: OPERATION.to_owned(),
        ..Submit::default()
    };
    site.node.propose(command::Kind::Submit(submit)).await;
    site.token(&ann).await;
    site.trade(&bob, "lake").await.assert_contains("has ended");
    site.trade(&site.ticket("anonymous"), "lake")
        .await
        .assert_contains("has no user");
}

#[tokio::test]
async fn a_shared_session_from_before_the_switch_takes_no_statement() {
    let site = Site::plain().await;
    let refused = site.node.user("ann").await.query_in("default").await;
    refused.assert_status(403).assert_contains("per-user");
}

#[tokio::test]
async fn only_the_admitted_driver_gets_a_ticket_which_ends_with_its_batch() {
    let site = Site::plain().await;
    let (node, ann) = (&site.node, site.node.user_with_role("ann", "admin").await);
    let redirected = r#"{"file": "/a.py", "conf": {"spark.sql.catalog.lake.uri": "http://a"}}"#;
    ann.post("/api/v1/batches", redirected)
        .await
        .assert_status(400)
        .assert_contains("identity: user");
    ann.post("/api/v1/batches", r#"{"file": "/a.py"}"#)
        .await
        .assert_status(201);
    launch(node, "batch-1", 1).await;
    let admitted = admit(node, "batch-1", "first").await;
    let variable = |name: &str| admitted["submit"]["environment"][name].as_str().unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(variable("SPARK_LIBRA_CATALOG_IDENTITY")).unwrap(),
        json!({"catalogs": ["lake"], "coordinators": ["http://127.0.0.1:8080"], "certificates": ""})
    );
    let ticket = variable("SPARK_LIBRA_TICKET");
    assert_eq!(admitted.to_string().matches(ticket).count(), 1);
    assert_eq!(
        admit(node, "batch-1", "second").await["submit"],
        Value::Null
    );
    site.token(ticket).await;
    report(
        node,
        "batch-1",
        SECRET,
        json!({"driver": "first", "phase": "ended", "exitCode": 0}),
    )
    .await;
    site.trade(ticket, "lake")
        .await
        .assert_contains("has ended");
}
