//! Names and passwords from a real OpenLDAP.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use arrow_flight::flight_service_client::FlightServiceClient;
use futures::future::try_join_all;
use libra_tests::harness::{
    Api, Cluster, Directory, IdentityProvider, Libra, LibraBuilder, Signal, free_port, sleep_for,
    until,
};
use libra_tests::scene::{TIME_LIMIT, stub};
use libra_tests::stub::process::StubProcess;
use reqwest::Method;
use serde_json::{Value, json};
use tonic::transport::Endpoint;

use super::{BOOTSTRAP, guarded_cluster, token};
use crate::support::{Admin, Client, livy_port, until_logged};

/// `alice:alice-password`
const ALICE: &str = "Basic YWxpY2U6YWxpY2UtcGFzc3dvcmQ=";

/// A node with the settings for the directory, except for those whose key has one of these endings.
fn node_without(stub: &StubProcess, directory: &Directory, endings: &[&str]) -> LibraBuilder {
    let node = Libra::on(stub.connection_string()).env("LIBRA_BOOTSTRAP_TOKEN", BOOTSTRAP);
    directory
        .settings()
        .into_iter()
        .filter(|(key, _)| !endings.iter().any(|it| key.ends_with(it)))
        .fold(node, |node, (key, value)| node.set(key, value))
}

/// Three nodes, on which Bob is a proxy for the group `readers`.
async fn start_cluster(stub: &StubProcess, directory: &Directory) -> Result<Cluster> {
    let settings = directory.settings().into_iter();
    settings
        .fold(guarded_cluster(stub), |it, (key, value)| it.set(key, value))
        .set("libra.security.proxy-users.bob.groups", "readers")
        .start()
        .await
}

/// A user of the directory, with the right password.
fn user(api: &Api, name: &str) -> Client {
    Client::with_password(api, name, &format!("{name}-password"))
}

/// Checks the status of a request with this name and password.
async fn try_login(api: &Api, name: &str, password: &str, status: u16) -> Result<()> {
    Client::with_password(api, name, password)
        .answers("GET me", status, "")
        .await
}

/// Returns the credential that Flight hands back.
async fn handshake(node: &Libra, authorization: &str) -> Result<String> {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", node.flight()))?;
    let mut request = tonic::Request::new(futures::stream::empty());
    request
        .metadata_mut()
        .insert("authorization", authorization.parse()?);
    let mut client = FlightServiceClient::new(endpoint.connect().await?);
    let response = client.handshake(request).await?;
    let credential = response.metadata().get("authorization");
    Ok(credential.context("no credential")?.to_str()?.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_password_is_accepted_on_all_ports_and_nodes() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let cluster = start_cluster(&stub, &directory).await?;
    let (api, other) = (cluster.api(1)?, cluster.api(2)?);

    let users = [
        ("alice", "alice", &["analysts"][..]),
        (" ALICE ", "alice", &["analysts"]),
        ("Bob", "bob", &["sales", "staff"]),
    ];
    try_join_all(
        users
            .repeat(8)
            .into_iter()
            .map(|(name, user, groups)| async move {
                let me = Client::with_password(api, name, &format!("{user}-password"))
                    .get("me")
                    .await?;
                ensure!(me["user"] == user && me["groups"] == json!(groups), "{me}");
                Ok(())
            }),
    )
    .await?;
    ensure!((directory.lookups("alice")?, directory.lookups("bob")?) == (1, 1));

    let bearer = handshake(cluster.node(1)?, ALICE).await?;
    ensure!(bearer.starts_with("Bearer "));
    ensure!(handshake(cluster.node(2)?, &bearer).await? == bearer);

    let livy = livy_port(cluster.node(3)?)?;
    for (port, path, body) in [
        (
            api,
            "sessions/default/statements",
            json!({"code": "SELECT 1"}),
        ),
        (&livy, "/sessions", json!({"kind": "sql"})),
    ] {
        let alice = user(port, "alice");
        alice.json(&format!("POST {path} {body}")).await?;
        let from_page = format!("POST {path} origin:https://other.example {body}");
        assert_eq!(alice.status(&from_page).await?, 401);
    }

    ensure!(
        api.get("/login")
            .await?
            .text()
            .contains("name=\"password\"")
    );
    let log_in = |form: &'static str| {
        let request = api
            .request(Method::POST, "/login")
            .header("origin", api.base());
        api.send(
            request
                .header("content-type", "application/x-www-form-urlencoded")
                .body(form),
        )
    };
    let token = token(cluster.node(1)?, "bob --group hr").await?;
    log_in("name=bob&password=wrong").await?.expect(&[401])?;
    let reply = log_in("name=bob&password=bob-password").await?;
    let cookie = reply
        .header("set-cookie")
        .and_then(|it| it.split(';').next());
    let cookie = cookie.with_context(|| reply.text())?;
    ensure!(cookie.starts_with("libra-token=libra_"), "{cookie}");
    // The password of a proxy does not replace the login.
    let (alice, with_cookie) = (user(other, "alice"), format!("GET me cookie:{cookie}"));
    until("the login to count on another node", TIME_LIMIT, || async {
        let me: Value = alice.send(&with_cookie).await?.json(&[200, 401])?;
        Ok(me["user"] == "bob" && me["groups"] == json!(["hr", "sales", "staff"]))
    })
    .await?;
    check_groups_of_both_sources(cluster.node(1)?, other, &token, &with_cookie).await
}

/// Bob has groups of the directory, and Libra's group `hr`. He has a token, and has logged in with a browser.
async fn check_groups_of_both_sources(
    node: &Libra,
    other: &Api,
    token: &str,
    with_cookie: &str,
) -> Result<()> {
    let admin = Admin::with_token(node, BOOTSTRAP);
    let logins = [
        (user(other, "bob"), "GET me"),
        (Client::new(other), with_cookie),
    ];
    assert_eq!(
        logins[0].0.get("me").await?["groups"],
        json!(["hr", "sales", "staff"])
    );
    admin.until_prints("groups list", "bob (LDAP)").await?;
    assert_eq!(
        Client::with_token(other, token).get("me").await?["groups"],
        json!(["hr"])
    );
    admin
        .script(
            "$ groups remove sales bob
               exit 1
               remove the user at ldaps://
             $ groups remove hr bob
             $ users list
               staff (LDAP",
        )
        .await?;
    for (bob, request) in &logins {
        assert_eq!(
            bob.json(request).await?["groups"],
            json!(["sales", "staff"])
        );
    }
    admin
        .script(
            "$ users disable bob
             $ users show bob
               disabled by bootstrap",
        )
        .await?;
    for (bob, request) in &logins {
        bob.answers(request, 401, "the user `bob` is disabled")
            .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_logins_are_rate_limited_without_locking_out_the_user() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let node = node_without(&stub, &directory, &[".ca", ".url"])
        .set("libra.security.ldap.url", &directory.plain_url);
    let node = node.start().await?;
    let api = &node.api;

    // This also ends the bootstrap token.
    let token = token(&node, "carol --role admin").await?;
    try_login(api, "alice", &token, 403).await?;
    ensure!(
        Client::with_password(api, "token", &token)
            .get("me")
            .await?["user"]
            == "carol"
    );
    for (name, password) in [
        ("alice", ""),
        ("alice", BOOTSTRAP),
        ("alice", &format!("{token}0")),
        ("al*", "alice-password"),
        ("nobody", "alice-password"),
        ("Admin", "admin-password"),
        ("twin", "twin-password"),
    ] {
        try_login(api, name, password, 401).await?;
    }
    ensure!(directory.lookups("alice")? == 0);

    for _ in 0..8 {
        try_login(api, "alice", "her-old-password", 401).await?;
    }
    ensure!(directory.lookups("alice")? == 1);
    try_login(api, "alice", "alice-password", 200).await?;
    for name in ["alice", "bob"] {
        for (guess, status) in [401, 401, 401, 401, 401, 429].into_iter().enumerate() {
            try_login(api, name, &guess.to_string(), status).await?;
        }
    }
    try_login(api, "alice", "alice-password", 200).await?;
    try_login(api, "BOB", "bob-password", 429).await?;
    ensure!(directory.lookups("bob")? == 5);
    user(api, "bob").on_another_host()?.get("me").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_outage_returns_503_instead_of_401() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let ensure_outage = async |node: &Libra, reason: &str| {
        Client::with_token(&node.api, BOOTSTRAP).get("me").await?;
        user(&node.api, "bob")
            .answers("GET me", 503, "LDAP directory is not available")
            .await?;
        until_logged(node, reason).await?;
        let log = node.log()?;
        ensure!(!log.contains("bob-password") && !log.contains("bind-secret"));
        anyhow::Ok(())
    };
    let untrusting = node_without(&stub, &directory, &[".ca"]);
    ensure_outage(&untrusting.start().await?, "UnknownIssuer").await?;
    let wrong = node_without(&stub, &directory, &[".bind-password"])
        .set("libra.security.ldap.bind-password", "wrong");
    ensure_outage(
        &wrong.start().await?,
        "login as libra.security.ldap.bind-dn",
    )
    .await?;

    let node = node_without(&stub, &directory, &[]).start().await?;
    let (alice, bob) = (user(&node.api, "alice"), user(&node.api, "bob"));
    alice.get("me").await?;
    directory.process.signal(Signal::STOP)?;
    ensure_outage(&node, "no answer within").await?;
    alice.get("me").await?;
    directory.process.signal(Signal::CONT)?;
    until("logins to work again", TIME_LIMIT, || async {
        Ok(bob.status("GET me").await? == 200)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_names_and_groups_follow_the_matching_rules_of_ldap() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let node = node_without(&stub, &directory, &[])
        .set("libra.security.roles.admin.groups", "libra-admins")
        .start()
        .await?;
    let api = &node.api;
    let (admin, carol) = (
        Client::with_password(api, "", BOOTSTRAP),
        user(api, "Carol.Smith"),
    );

    // The administrator writes her name as the directory does, before she has ever logged in.
    let grant =
        json!({"privilege": "SELECT", "object": "spark_catalog.a.b", "to": "user:Carol.Smith"});
    admin
        .answers(&format!("POST privileges {grant}"), 201, "carol.smith")
        .await?;
    admin.json("PUT groups/own/members/Carol.Smith").await?;
    // Neither a second `cn` nor a group in another directory makes her an administrator.
    let shown = carol.get("me").await?;
    ensure!(
        shown["groups"] == json!(["chess", "own"]) && shown["roles"] == json!(["user"]),
        "{shown}"
    );
    admin.json("POST users/Carol.Smith/disable").await?;
    assert_eq!(carol.status("GET me").await?, 401);
    for request in ["GET me?doAs=Carol.Smith", "GET me?doAs=CAROL.SMITH"] {
        admin.answers(request, 403, "is disabled").await?;
    }
    user(api, "o'neil")
        .answers("GET me", 401, "user name is not valid")
        .await?;
    directory.set_password("Dora", "libra_my_secret").await?;
    try_login(api, "dora", "libra_my_secret", 200).await?;
    directory.set_password("Alice", "ü").await?;
    // `alice:ü` in Latin-1
    let latin = api
        .request(Method::GET, "/api/v1/me")
        .header("authorization", "Basic YWxpY2U6/A==");
    api.send(latin).await?.expect(&[200])?;

    let limited = node_without(&stub, &directory, &[".bind-dn", ".bind-password"])
        .set(
            "libra.security.ldap.bind-dn",
            "cn=Searcher,ou=people,dc=example",
        )
        .set("libra.security.ldap.bind-password", "searcher-password")
        .start()
        .await?;
    user(&limited.api, "bob")
        .answers("GET me", 403, "size limit")
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_user_cannot_impersonate_an_sso_administrator() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let provider = IdentityProvider::start(free_port()?).await?;
    let node = node_without(&stub, &directory, &[".authentication"])
        .set("libra.security.authentication", "token,ldap,jwt")
        .set("libra.security.jwt.issuer", &provider.url)
        .set("libra.security.jwt.audience", "libra")
        .set("libra.security.jwt.keys", format!("{}/jwks", provider.url))
        .set("libra.security.roles.admin.groups", "operators")
        .set("libra.security.proxy-users.bob.users", "*");
    let node = node.start().await?;
    let (api, accounts) = (&node.api, Client::new(&Api::new(&provider.url)?));
    let (admin, proxy) = (Client::with_token(api, BOOTSTRAP), user(api, "bob"));
    let log_in = async |secret: &str, recorded_group: &str| {
        try_login(api, "dora", secret, 200).await?;
        until("the login to be recorded", TIME_LIMIT, || async {
            Ok(admin
                .send("GET users/dora")
                .await?
                .text()
                .contains(recorded_group))
        })
        .await
    };
    let sign_on = async |group: &str| {
        let change = format!("PUT /users/dora {}", json!({"groups": [group]}));
        assert_eq!(accounts.status(&change).await?, 204);
        log_in(&login(&provider.url, "dora").await?, group).await
    };

    sign_on("operators").await?;
    assert_eq!(proxy.status("GET me?doAs=dora").await?, 403);
    log_in("dora-password", "readers").await?;
    proxy
        .answers("GET me?doAs=dora", 403, "for an administrator")
        .await?;

    sign_on("finance").await?;
    let dora = proxy.get("me?doAs=dora").await?;
    ensure!(dora["groups"] == json!(["finance", "readers"]), "{dora}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_impersonated_livy_request_survives_a_short_ldap_outage() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let cluster = start_cluster(&stub, &directory).await?;
    let token = token(cluster.node(1)?, "bob").await?;
    let first = Client::with_token(&livy_port(cluster.node(1)?)?, &token);
    let session = first
        .create("/sessions", &json!({"proxyUser": "dora"}))
        .await?;

    // These nodes have no answer of the directory yet. One needs Dora's groups, the other Bob's password too.
    directory.process.signal(Signal::STOP)?;
    let poll = async |id, secret: &str| {
        Client::with_password(&livy_port(cluster.node(id)?)?, "bob", secret)
            .get(&session)
            .await
    };
    let end_outage = async {
        for id in [2, 3] {
            until_logged(cluster.node(id)?, "no answer within").await?;
        }
        directory.process.signal(Signal::CONT)
    };
    tokio::try_join!(poll(2, &token), poll(3, "bob-password"), end_outage)?;
    Ok(())
}

/// Libra asks the directory again after a minute, so this test takes that long.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_changed_password_takes_effect_without_a_lockout() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let node = node_without(&stub, &directory, &[])
        .set("libra.security.proxy-users.bob.groups", "readers");
    let node = node.start().await?;
    let api = &node.api;
    let (old, proxy) = (&user(api, "alice"), user(api, "bob"));
    let new = &Client::with_password(api, "alice", "new");
    let submit = async |login: &Client| {
        let statement = login
            .json(r#"POST sessions/default/statements {"code": "SELECT 1"}"#)
            .await?;
        anyhow::Ok(format!(
            "statements/{}",
            statement["jobId"].as_str().context("no id")?
        ))
    };
    let earlier = submit(old).await?;
    let dora: Value = proxy.get("me?doAs=dora").await?;
    ensure!(dora["groups"] == json!(["readers"]), "{dora}");
    directory.set_password("Alice", "new").await?;
    directory.delete_user("Dora").await?;
    new.get("me").await?;

    until(
        "both changes to count",
        TIME_LIMIT + Duration::from_secs(60),
        || async {
            old.get(&earlier).await?;
            Ok(
                old.status("GET me").await? == 401
                    && proxy.status("GET me?doAs=dora").await? == 403,
            )
        },
    )
    .await?;
    assert_eq!(
        Client::with_token(api, BOOTSTRAP)
            .status("GET me?doAs=dora")
            .await?,
        403
    );
    // A client that polls for some seconds.
    for _ in 0..6 {
        old.get(&earlier).await?;
        sleep_for(Duration::from_millis(600)).await;
    }
    ensure!(directory.refused_passwords()? == 1);
    let later = submit(new).await?;
    assert_eq!(old.status(&format!("GET {later}")).await?, 404);
    ensure!(submit(old).await.is_err());
    Ok(())
}

/// The ID token of a login (authorization code flow).
async fn login(provider: &str, user: &str) -> Result<String> {
    let api = Api::new(provider)?;
    let back = "http://127.0.0.1/back";
    let path = format!(
        "/oauth2/authorize?client_id=libra&redirect_uri={back}&response_type=code&scope=openid"
    );
    let form = "application/x-www-form-urlencoded";
    let login = api
        .request(Method::POST, &path)
        .header("content-type", form);
    let reply = api.send(login.body(format!("sub={user}"))).await?;
    let code = reply
        .header("location")
        .and_then(|it| it.split("code=").nth(1));
    let code = code
        .with_context(|| reply.text())?
        .split('&')
        .next()
        .unwrap_or_default();
    let body = format!("grant_type=authorization_code&code={code}&redirect_uri={back}");
    let exchange = api
        .request(Method::POST, "/oauth2/token")
        .basic_auth("libra", Some("x"));
    let reply = api
        .send(exchange.header("content-type", form).body(body))
        .await?;
    let answer: Value = reply.json(&[200])?;
    let token = answer["id_token"].as_str();
    Ok(token.context("no token")?.to_owned())
}
