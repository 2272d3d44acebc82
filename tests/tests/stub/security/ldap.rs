//! Names and passwords from a real OpenLDAP.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use arrow_flight::flight_service_client::FlightServiceClient;
use futures::future::try_join_all;
use libra_tests::harness::{
    Api, Directory, IdentityProvider, Libra, LibraBuilder, Reply, Signal, create_token, free_port,
    sleep_for, until,
};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use reqwest::Method;
use serde_json::{Value, json};
use tonic::transport::Endpoint;

use super::{BOOTSTRAP, is_accepted, login};

/// `alice:alice-password`
const ALICE: &str = "Basic YWxpY2U6YWxpY2UtcGFzc3dvcmQ=";

fn node(spark: &str, settings: impl IntoIterator<Item = (&'static str, String)>) -> LibraBuilder {
    let node = Libra::on(spark).env("LIBRA_BOOTSTRAP_TOKEN", BOOTSTRAP);
    settings
        .into_iter()
        .fold(node, |node, (key, value)| node.set(key, value))
}

async fn me(api: &Api, name: &str, password: &str) -> Result<Reply> {
    let request = api.request(Method::GET, "/api/v1/me");
    api.send(request.basic_auth(name, Some(password))).await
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
async fn a_password_counts_on_all_ports_and_nodes() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let settings = directory.settings().into_iter();
    let cluster = settings.fold(three_nodes(&stub), |it, (key, value)| it.set(key, value));
    let cluster = cluster.start().await?;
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
                let me: Value = me(api, name, &format!("{user}-password"))
                    .await?
                    .json(&[200])?;
                ensure!(me["user"] == user && me["groups"] == json!(groups), "{me}");
                Ok(())
            }),
    )
    .await?;
    ensure!((directory.lookups("alice")?, directory.lookups("bob")?) == (1, 1));

    let bearer = handshake(cluster.node(1)?, ALICE).await?;
    ensure!(bearer.starts_with("Bearer "));
    ensure!(handshake(cluster.node(2)?, &bearer).await? == bearer);

    let livy = Api::new(&format!("http://127.0.0.1:{}", cluster.node(3)?.livy()))?;
    for (port, path, body) in [
        (
            api,
            "/api/v1/sessions/default/statements",
            json!({"code": "SELECT 1"}),
        ),
        (&livy, "/sessions", json!({"kind": "sql"})),
    ] {
        let post = || {
            port.request(Method::POST, path)
                .header("authorization", ALICE)
                .json(&body)
        };
        port.send(post()).await?.expect(&[200, 201, 202])?;
        let from_page = post().header("origin", "https://other.example");
        port.send(from_page).await?.expect(&[401])?;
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
    log_in("name=bob&password=wrong").await?.expect(&[401])?;
    let reply = log_in("name=bob&password=bob-password").await?;
    let cookie = reply
        .header("set-cookie")
        .and_then(|it| it.split(';').next());
    let cookie = cookie.with_context(|| reply.text())?;
    ensure!(cookie.starts_with("libra-token=libra_"), "{cookie}");
    until("the login to count on another node", TIME_LIMIT, || async {
        // The password of a proxy does not replace the login.
        let request = other
            .request(Method::GET, "/api/v1/me")
            .header("authorization", ALICE);
        let me: Value = other
            .send(request.header("cookie", cookie))
            .await?
            .json(&[200, 401])?;
        Ok(me["user"] == "bob" && me["groups"] == json!(["sales", "staff"]))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_logins_are_refused_and_lock_nobody_out() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let settings = directory.settings().into_iter();
    let settings = settings.filter(|(key, _)| !key.ends_with(".ca") && !key.ends_with(".url"));
    let node = node(stub.connection_string(), settings)
        .set("libra.security.ldap.url", &directory.plain_url);
    let node = node.start().await?;
    let api = &node.api;

    // This also ends the bootstrap token.
    let token = create_token(&node, BOOTSTRAP, "carol --role admin", None).await?;
    me(api, "alice", &token).await?.expect(&[403])?;
    ensure!(me(api, "token", &token).await?.json::<Value>(&[200])?["user"] == "carol");
    for (name, password) in [
        ("alice", ""),
        ("alice", BOOTSTRAP),
        ("alice", &format!("{token}0")),
        ("al*", "alice-password"),
        ("nobody", "alice-password"),
        ("Admin", "admin-password"),
        ("twin", "twin-password"),
    ] {
        me(api, name, password).await?.expect(&[401])?;
    }
    ensure!(directory.lookups("alice")? == 0);

    for _ in 0..8 {
        me(api, "alice", "her-old-password").await?.expect(&[401])?;
    }
    ensure!(directory.lookups("alice")? == 1);
    me(api, "alice", "alice-password").await?.expect(&[200])?;
    for name in ["alice", "bob"] {
        for (guess, status) in [401, 401, 401, 401, 401, 429].into_iter().enumerate() {
            me(api, name, &guess.to_string()).await?.expect(&[status])?;
        }
    }
    me(api, "alice", "alice-password").await?.expect(&[200])?;
    me(api, "BOB", "bob-password").await?.expect(&[429])?;
    ensure!(directory.lookups("bob")? == 5);
    let elsewhere = reqwest::Client::builder()
        .no_proxy()
        .local_address(IpAddr::from([127, 0, 0, 2]));
    let elsewhere = api.with("http", elsewhere.build()?);
    me(&elsewhere, "bob", "bob-password")
        .await?
        .expect(&[200])?;
    Ok(())
}

async fn ensure_outage(node: &Libra, reason: &str) -> Result<()> {
    ensure!(is_accepted(&node.api, BOOTSTRAP).await?);
    let text = me(&node.api, "bob", "bob-password")
        .await?
        .expect(&[503])?
        .text();
    ensure!(text.contains("LDAP directory is not available"), "{text}");
    until(reason, TIME_LIMIT, || async {
        Ok(node.log()?.contains(reason))
    })
    .await?;
    let log = node.log()?;
    ensure!(!log.contains("bob-password") && !log.contains("bind-secret"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_is_no_wrong_password() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let without = |name: &str| {
        let settings = directory.settings().into_iter();
        node(
            stub.connection_string(),
            settings.filter(|(key, _)| !key.ends_with(name)),
        )
    };
    ensure_outage(&without(".ca").start().await?, "UnknownIssuer").await?;
    let wrong = without(".bind-password").set("libra.security.ldap.bind-password", "wrong");
    ensure_outage(
        &wrong.start().await?,
        "login as libra.security.ldap.bind-dn",
    )
    .await?;

    let node = node(stub.connection_string(), directory.settings())
        .start()
        .await?;
    me(&node.api, "alice", "alice-password")
        .await?
        .expect(&[200])?;
    directory.process.signal(Signal::STOP)?;
    ensure_outage(&node, "no answer within").await?;
    me(&node.api, "alice", "alice-password")
        .await?
        .expect(&[200])?;
    directory.process.signal(Signal::CONT)?;
    until("logins to work again", TIME_LIMIT, || async {
        Ok(me(&node.api, "bob", "bob-password").await?.status == 200)
    })
    .await
}

async fn post(api: &Api, (name, password): (&str, &str), path: &str, body: Value) -> Result<Reply> {
    let request = api.request(Method::POST, &format!("/api/v1/{path}"));
    api.send(request.basic_auth(name, Some(password)).json(&body))
        .await
}

async fn get(api: &Api, (name, password): (&str, &str), path: &str) -> Result<Reply> {
    let request = api.request(Method::GET, &format!("/api/v1/{path}"));
    api.send(request.basic_auth(name, Some(password))).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_and_groups_mean_what_the_directory_means() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let with_directory = || node(stub.connection_string(), directory.settings());
    let node = with_directory()
        .set("libra.security.roles.admin.groups", "libra-admins")
        .start()
        .await?;
    let (api, admin, carol) = (
        &node.api,
        ("", BOOTSTRAP),
        ("Carol.Smith", "Carol.Smith-password"),
    );

    // The administrator writes her name as the directory does, before she has ever logged in.
    let grant = json!({"right": "SELECT", "object": "spark_catalog.a.b", "to": "user:Carol.Smith"});
    let granted = post(api, admin, "rights", grant)
        .await?
        .expect(&[201])?
        .text();
    ensure!(granted.contains("carol.smith"), "{granted}");
    let member = api.request(Method::PUT, "/api/v1/groups/own/members/Carol.Smith");
    api.send(member.bearer_auth(BOOTSTRAP))
        .await?
        .expect(&[200, 201])?;
    // Neither a second `cn` nor a group in another folder makes her an administrator.
    let shown: Value = get(api, carol, "me").await?.json(&[200])?;
    ensure!(
        shown["groups"] == json!(["chess", "own"]) && shown["roles"] == json!(["user"]),
        "{shown}"
    );
    post(api, admin, "users/Carol.Smith/disable", json!({}))
        .await?
        .expect(&[200])?;
    get(api, carol, "me").await?.expect(&[401])?;
    for name in ["Carol.Smith", "CAROL.SMITH"] {
        let refusal = get(api, admin, &format!("me?doAs={name}"))
            .await?
            .expect(&[403])?
            .text();
        ensure!(refusal.contains("is disabled"), "{refusal}");
    }

    let refusal = me(api, "o'neil", "any").await?.expect(&[401])?.text();
    ensure!(refusal.contains("such a name"), "{refusal}");
    directory.set_password("Dora", "libra_my_secret").await?;
    me(api, "dora", "libra_my_secret").await?.expect(&[200])?;
    directory.set_password("Alice", "ü").await?;
    // `alice:ü` in Latin-1
    let latin = api
        .request(Method::GET, "/api/v1/me")
        .header("authorization", "Basic YWxpY2U6/A==");
    api.send(latin).await?.expect(&[200])?;

    let settings = directory
        .settings()
        .into_iter()
        .filter(|(key, _)| !key.contains(".bind-"));
    let limited = self::node(stub.connection_string(), settings)
        .set(
            "libra.security.ldap.bind-dn",
            "cn=Searcher,ou=people,dc=example",
        )
        .set("libra.security.ldap.bind-password", "searcher-password")
        .start()
        .await?;
    let refusal = me(&limited.api, "bob", "bob-password")
        .await?
        .expect(&[403])?
        .text();
    ensure!(refusal.contains("size limit"), "{refusal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_gets_the_groups_of_single_sign_on_but_never_its_administrators() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let provider = IdentityProvider::start(free_port()?).await?;
    let settings = directory.settings().into_iter();
    let node = node(
        stub.connection_string(),
        settings.filter(|(key, _)| key.contains(".ldap.")),
    )
    .set("libra.security.authentication", "token,ldap,jwt")
    .set("libra.security.jwt.issuer", &provider.url)
    .set("libra.security.jwt.audience", "libra")
    .set("libra.security.jwt.keys", format!("{}/jwks", provider.url))
    .set("libra.security.roles.admin.groups", "operators")
    .set("libra.security.proxies.bob.users", "*");
    let node = node.start().await?;
    let (api, accounts) = (&node.api, Api::new(&provider.url)?);
    let log_in = async |secret: &str, recorded_group: &str| {
        me(api, "dora", secret).await?.expect(&[200])?;
        until("the login to be recorded", TIME_LIMIT, || async {
            Ok(get(api, ("", BOOTSTRAP), "users/dora")
                .await?
                .text()
                .contains(recorded_group))
        })
        .await
    };
    let sign_on = async |group: &str| {
        let change = accounts.request(Method::PUT, "/users/dora");
        accounts
            .send(change.json(&json!({"groups": [group]})))
            .await?
            .expect(&[204])?;
        log_in(&login(&provider.url, "dora").await?, group).await
    };
    let by_proxy = || get(api, ("bob", "bob-password"), "me?doAs=dora");

    sign_on("operators").await?;
    by_proxy().await?.expect(&[403])?;
    log_in("dora-password", "readers").await?;
    let refusal = by_proxy().await?.expect(&[403])?.text();
    ensure!(refusal.contains("for an administrator"), "{refusal}");

    sign_on("finance").await?;
    let dora: Value = by_proxy().await?.json(&[200])?;
    ensure!(dora["groups"] == json!(["finance", "readers"]), "{dora}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxied_poll_of_livy_outlasts_a_short_outage() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let settings = directory.settings().into_iter();
    let cluster = settings
        .fold(three_nodes(&stub), |it, (key, value)| it.set(key, value))
        .set("libra.bootstrap-token", BOOTSTRAP)
        .set("libra.security.proxies.bob.groups", "readers");
    let cluster = cluster.start().await?;
    let token = create_token(cluster.node(1)?, BOOTSTRAP, "bob", None).await?;
    let livy = |id| Api::new(&format!("http://127.0.0.1:{}", cluster.node(id)?.livy()));
    let first = livy(1)?;
    let create = first.request(Method::POST, "/sessions").bearer_auth(&token);
    let created = first
        .send(create.json(&json!({"proxyUser": "dora"})))
        .await?;
    created.expect(&[201])?;
    let session = created.header("location").context("no location")?;

    // These nodes have no answer of the directory yet. One needs Dora's groups, the other Bob's password too.
    directory.process.signal(Signal::STOP)?;
    let poll = async |id, secret: &str| {
        let livy = livy(id)?;
        let request = livy.request(Method::GET, session);
        livy.send(request.basic_auth("bob", Some(secret)))
            .await?
            .json::<Value>(&[200])
    };
    let end_outage = async {
        for id in [2, 3] {
            until("a lookup to fail", TIME_LIMIT, || async {
                Ok(cluster.node(id)?.log()?.contains("no answer within"))
            })
            .await?;
        }
        directory.process.signal(Signal::CONT)
    };
    tokio::try_join!(poll(2, &token), poll(3, "bob-password"), end_outage)?;
    Ok(())
}

/// Libra asks the directory again after a minute, so this test takes that long.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_changes_in_the_directory_count_and_lock_nobody_out() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let node = node(stub.connection_string(), directory.settings())
        .set("libra.security.proxies.bob.groups", "readers");
    let node = node.start().await?;
    let (api, old, new, proxy) = (
        &node.api,
        ("alice", "alice-password"),
        ("alice", "new"),
        ("bob", "bob-password"),
    );
    let submit = |login| async move {
        let reply = post(
            api,
            login,
            "sessions/default/statements",
            json!({"code": "SELECT 1"}),
        )
        .await?;
        let statement: Value = reply.json(&[200, 202])?;
        anyhow::Ok(format!(
            "statements/{}",
            statement["jobId"].as_str().context("no id")?
        ))
    };
    let earlier = submit(old).await?;
    let dora: Value = get(api, proxy, "me?doAs=dora").await?.json(&[200])?;
    ensure!(dora["groups"] == json!(["readers"]), "{dora}");
    directory.set_password("Alice", new.1).await?;
    directory.delete_user("Dora").await?;
    get(api, new, "me").await?.expect(&[200])?;

    until(
        "both changes to count",
        TIME_LIMIT + Duration::from_secs(60),
        || async {
            get(api, old, &earlier).await?.expect(&[200])?;
            Ok(get(api, old, "me").await?.status == 401
                && get(api, proxy, "me?doAs=dora").await?.status == 403)
        },
    )
    .await?;
    get(api, ("", BOOTSTRAP), "me?doAs=dora")
        .await?
        .expect(&[403])?;
    // A client that polls for some seconds.
    for _ in 0..6 {
        get(api, old, &earlier).await?.expect(&[200])?;
        sleep_for(Duration::from_millis(600)).await;
    }
    ensure!(directory.refused_passwords()? == 1);
    let later = submit(new).await?;
    get(api, old, &later).await?.expect(&[404])?;
    ensure!(submit(old).await.is_err());
    Ok(())
}
