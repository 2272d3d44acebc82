//! A gateway that acts for its users, on REST and on Livy's port. `real/thrift/protocol.py` has the Thrift port,
//! and `real/rights/proxies.py` the others.

use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Api, Libra, Reply, create_token, until};
use libra_tests::scene::{TIME_LIMIT, stub};
use libra_tests::stub::master::StubMaster;
use reqwest::Method;
use serde_json::{Value, json};

use super::BOOTSTRAP;

const SUBMIT: &str = "POST /api/v1/sessions/default/statements";

/// A port, and the token that is sent to it.
#[derive(Clone, Copy)]
struct Client<'a>(&'a Api, &'a str);

impl Client<'_> {
    /// `request` is a method, a path, and headers as `name:value`.
    async fn send(self, request: &str, body: Value) -> Result<Reply> {
        let mut words = request.split(' ');
        let (method, path) = words.next().zip(words.next()).context("no path")?;
        let mut request = self
            .0
            .request(Method::from_bytes(method.as_bytes())?, path)
            .bearer_auth(self.1);
        for (name, value) in words.filter_map(|it| it.split_once(':')) {
            request = request.header(name, value);
        }
        self.0
            .send(if body.is_null() {
                request
            } else {
                request.json(&body)
            })
            .await
    }

    async fn get(self, path: &str) -> Result<Value> {
        self.send(&format!("GET {path}"), Value::Null)
            .await?
            .json(&[200])
    }

    async fn is_refused(self, request: &str, body: Value, status: u16, words: &str) -> Result<()> {
        let reply = self.send(request, body).await?;
        ensure!(
            reply.status == status && reply.text().contains(words),
            "{request}: {} {}",
            reply.status,
            reply.text()
        );
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_has_the_rights_of_its_user_and_none_of_its_own() -> Result<()> {
    let (stub, master, audit) = (
        stub().await?,
        StubMaster::start().await?,
        tempfile::NamedTempFile::new()?,
    );
    let node = master
        .configure(Libra::on(stub.connection_string()))
        .set("libra.security.authentication", "token")
        .set(
            "libra.security.proxies",
            "{hue: {users: [bob, root], groups: [analysts], hosts: [localhost, 10.0.0.0/8]}}",
        )
        .set("libra.security.pools.high-priority.users", "hue")
        .set("libra.security.pools.low-priority.groups", "analysts")
        .set("libra.audit.file", audit.path().display())
        .env("LIBRA_BOOTSTRAP_TOKEN", BOOTSTRAP)
        .start()
        .await?;
    let root = create_token(&node, BOOTSTRAP, "root --role admin", None).await?;
    let hue = create_token(&node, &root, "hue --group gateways", None).await?;
    let alice = create_token(&node, &root, "alice --group analysts", None).await?;
    let [root, hue, alice] = [&root, &hue, &alice].map(|token| Client(&node.api, token));
    let select = || json!({"code": "SELECT 1"});

    let me = hue.get("/api/v1/me?doAs=alice").await?;
    ensure!(
        me == json!({"user": "alice", "proxy": "hue", "groups": ["analysts"], "roles": ["user"]}),
        "{me}"
    );
    for (sender, name, request, body) in [
        (
            hue,
            "hue",
            "?doAs=alice",
            json!({"code": "SELECT 1", "pool": "low-priority"}),
        ),
        (hue, "hue", " x-libra-user:alice", select()),
        (hue, "hue", "", json!({"code": "SELECT 1", "user": "alice"})),
        (root, "root", "?DOAS=alice", select()),
    ] {
        let statement: Value = sender
            .send(&format!("{SUBMIT}{request}"), body)
            .await?
            .json(&[200, 202])?;
        ensure!(
            statement["user"] == "alice" && statement["proxy"] == name,
            "{statement}"
        );
    }
    ensure!(alice.get("/api/v1/statements/job-1").await?["proxy"] == "hue");
    hue.get("/api/v1/statements/job-1?doAs=alice").await?;
    until("the audit to name the proxy", TIME_LIMIT, || async {
        let lines = std::fs::read_to_string(audit.path())?;
        let mut lines = lines
            .lines()
            .filter_map(|it| serde_json::from_str::<Value>(it).ok());
        Ok(lines.any(|it| it["jobId"] == "job-1" && it["user"] == "alice" && it["proxy"] == "hue"))
    })
    .await?;

    for (sender, request, status, words) in [
        (hue, "GET /api/v1/statements/job-1?doAs=bob", 404, "job-1"),
        (root, "GET /api/v1/statements/job-1?doAs=bob", 404, "job-1"),
        (
            root,
            "GET /api/v1/settings x-libra-user:bob",
            403,
            "not an admin",
        ),
        (
            hue,
            "GET /api/v1/me?doAs=carol",
            403,
            "do not have this user",
        ),
        (
            hue,
            "GET /api/v1/me?doAs=root",
            403,
            "never acts for an administrator",
        ),
        (alice, "GET /api/v1/me?doAs=bob", 403, "only an admin"),
        (root, "GET /api/v1/me?doAs=", 400, "doAs"),
        (
            root,
            "GET /api/v1/me?doAs=bob x-libra-user:alice",
            400,
            "names too",
        ),
    ] {
        sender
            .is_refused(request, Value::Null, status, words)
            .await?;
    }
    for sender in [hue, root] {
        let (request, closed) = (
            format!("{SUBMIT}?doAs=bob"),
            json!({"code": "SELECT 1", "pool": "high-priority"}),
        );
        sender
            .is_refused(&request, closed, 403, "not open to `bob`")
            .await?;
        sender
            .is_refused(
                &request,
                json!({"code": "SELECT 1", "user": "alice"}),
                403,
                "two users",
            )
            .await?;
    }
    let elsewhere = reqwest::Client::builder()
        .no_proxy()
        .local_address(IpAddr::from([127, 0, 0, 2]));
    let elsewhere = node.api.with("http", elsewhere.build()?);
    Client(&elsewhere, hue.1)
        .is_refused("GET /api/v1/me?doAs=bob", Value::Null, 403, "hosts")
        .await?;

    let livy = Api::new(&format!("http://127.0.0.1:{}", node.livy()))?;
    through_livy(Client(&livy, hue.1), root).await?;
    root.send("POST /api/v1/users/alice/disable", json!({}))
        .await?
        .expect(&[200])?;
    hue.is_refused("GET /api/v1/me?doAs=alice", Value::Null, 403, "disabled")
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_names_an_end_user_never_runs_as_the_gateway() -> Result<()> {
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string())
        .set("libra.security.authentication", "token")
        .set(
            "libra.security.proxies",
            "{hue: {users: [bob]}, knox: {users: [bob, root]}}",
        )
        .env("LIBRA_BOOTSTRAP_TOKEN", BOOTSTRAP);
    let node = node.start().await?;
    let root = create_token(&node, BOOTSTRAP, "root --role admin", None).await?;
    let hue = create_token(&node, &root, "hue", None).await?;
    let alice = create_token(&node, &root, "alice", None).await?;
    let livy = Api::new(&format!("http://127.0.0.1:{}", node.livy()))?;
    for (name, token, status) in [
        ("bob", &hue, 403),
        ("nobody", &root, 403),
        ("HUE", &hue, 200),
        ("token", &hue, 200),
        ("", &root, 200),
        ("bob", &alice, 200),
    ] {
        for (port, path) in [(&node.api, "/api/v1/me"), (&livy, "/sessions")] {
            let request = port
                .request(Method::GET, path)
                .basic_auth(name, Some(token));
            port.send(request).await?.expect(&[status]).context(name)?;
        }
    }
    for request in [
        "GET /api/v1/me x-forwarded-user:bob",
        "POST /mcp?proxy%55ser=bob",
        "POST /mcp?user.name=bob",
    ] {
        let ping = json!({"jsonrpc": "2.0", "id": 1, "method": "ping"});
        Client(&node.api, &hue)
            .is_refused(request, ping, 403, "would run as `hue`")
            .await?;
    }

    // The lists of a proxy bind an administrator too.
    let knox = create_token(&node, &root, "knox --role admin", None).await?;
    let knox = Client(&node.api, &knox);
    ensure!(knox.get("/api/v1/me?doAs=bob").await?["user"] == "bob");
    for (user, words) in [("alice", "do not have"), ("root", "for an administrator")] {
        let request = format!("GET /api/v1/me?doAs={user}");
        knox.is_refused(&request, Value::Null, 403, words).await?;
    }
    Ok(())
}

async fn through_livy(hue: Client<'_>, root: Client<'_>) -> Result<()> {
    let create = async |request: &str, body| {
        let reply = hue.send(request, body).await?;
        reply.json::<Value>(&[201])?;
        anyhow::Ok(reply.header("location").context("no location")?.to_owned())
    };
    // Clients name their user only when they create something.
    for (request, body) in [
        ("POST /sessions", json!({"proxyUser": "bob"})),
        ("POST /sessions?doAs=bob&user.name=hue", json!({})),
    ] {
        let session = create(request, body).await?;
        ensure!(hue.get(&session).await?["proxyUser"] == "bob");
        let run = format!("POST {session}/statements");
        let statement = hue
            .get(&create(&run, json!({"code": "SELECT 1"})).await?)
            .await?;
        let statement = root
            .get(&format!("/api/v1/statements/job-{}", statement["id"]))
            .await?;
        ensure!(
            statement["user"] == "bob" && statement["proxy"] == "hue",
            "{statement}"
        );
        hue.is_refused(
            &format!("GET {session}?doAs=alice"),
            Value::Null,
            404,
            "not found",
        )
        .await?;
        let dry_run = json!({"code": "SET kyuubi.operation.plan.only.mode=parse"});
        hue.is_refused(&run, dry_run, 400, "dry run").await?;
        hue.send(&format!("DELETE {session}"), Value::Null)
            .await?
            .expect(&[200])?;
    }
    let code = json!({"right": "CODE", "to": "user:bob"});
    root.send("POST /api/v1/rights", code)
        .await?
        .expect(&[201])?;
    let batch = create(
        "POST /batches",
        json!({"file": "s3a://jobs/job.py", "proxyUser": "bob"}),
    )
    .await?;
    ensure!(hue.get(&batch).await?["proxyUser"] == "bob");

    for (request, body, status, words) in [
        (
            "POST /sessions",
            json!({"proxyUser": "root"}),
            403,
            "administrator",
        ),
        (
            "POST /sessions",
            json!({"proxyUser": "b o b"}),
            400,
            "proxyUser",
        ),
        (
            "POST /sessions",
            json!({"proxy_user": "bob"}),
            400,
            "proxy_user",
        ),
        ("POST /sessions?proxyUser=bob", json!({}), 400, "proxyUser"),
        (
            "POST /sessions x-forwarded-user:bob",
            json!({}),
            403,
            "x-forwarded-user",
        ),
        (
            "POST /sessions",
            json!({"conf": {"livy.rsc.proxy-user": "bob"}}),
            400,
            "livy.rsc.proxy-user",
        ),
        (
            "POST /sessions",
            json!({"conf": {"spark.kerberos.principal": "bob"}}),
            400,
            "principal",
        ),
        (
            "POST /batches",
            json!({"file": "a.py", "conf": {"hive.server2.proxy.user": "bob"}}),
            400,
            "proxy.user",
        ),
        (
            "POST /batches",
            json!({"file": "a.py", "user": "bob"}),
            400,
            "`user`",
        ),
    ] {
        hue.is_refused(request, body, status, words).await?;
    }
    Ok(())
}
