//! A gateway that acts for its users, on REST and on Livy's port. `real/thrift/protocol.py` has the Thrift port,
//! and `real/privileges/proxy_users.py` the others.

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, create_token};
use libra_tests::scene::stub;
use libra_tests::stub::master::StubMaster;
use serde_json::json;

use super::{BOOTSTRAP, TOKENS, token, until_audited};
use crate::support::{Client, livy_port, one_node};

const SUBMIT: &str = "POST sessions/default/statements";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_user_has_only_the_privileges_of_the_impersonated_user() -> Result<()> {
    let (stub, master) = (stub().await?, StubMaster::start().await?);
    let node = master
        .configure(Libra::on(stub.connection_string()))
        .set("libra.security.authentication", "token")
        .set(
            "libra.security.proxy-users",
            "{hue: {users: [bob, root], groups: [analysts], hosts: [localhost, 10.0.0.0/8]}}",
        )
        .set("libra.security.pools.high-priority.users", "hue")
        .set("libra.security.pools.low-priority.groups", "analysts")
        .set("libra.audit.file", "audit.log")
        .env("LIBRA_BOOTSTRAP_TOKEN", BOOTSTRAP)
        .start()
        .await?;
    let root = token(&node, "root --role admin").await?;
    let hue = create_token(&node, &root, "hue --group gateways", None).await?;
    let alice = create_token(&node, &root, "alice --group analysts", None).await?;
    let livy = Client::with_token(&livy_port(&node)?, &hue);
    let [root, hue, alice] = &[root, hue, alice].map(|it| Client::with_token(&node.api, &it));
    let select = || json!({"code": "SELECT 1"});

    let me = hue.get("me?doAs=alice").await?;
    ensure!(
        me == json!({"user": "alice", "proxy": "hue", "groups": ["analysts"], "roles": ["user"]}),
        "{me}"
    );
    for (sender, name, request, body) in [
        (
            hue,
            "hue",
            "?doAs=alice",
            json!({"code": "SELECT 'secret', 42", "pool": "low-priority"}),
        ),
        (hue, "hue", " x-libra-user:alice", select()),
        (hue, "hue", "", json!({"code": "SELECT 1", "user": "alice"})),
        (root, "root", "?DOAS=alice", select()),
    ] {
        let statement = sender.json(&format!("{SUBMIT}{request} {body}")).await?;
        ensure!(
            statement["user"] == "alice" && statement["proxy"] == name,
            "{statement}"
        );
    }
    ensure!(alice.get("statements/job-1").await?["proxy"] == "hue");
    hue.get("statements/job-1?doAs=alice").await?;
    let fields = [
        ("/what", "statement"),
        ("/jobId", "job-1"),
        ("/user", "alice"),
        ("/proxy", "hue"),
        ("/sql", "SELECT ?, ?"),
        ("/outcome", "succeeded"),
        ("/pool", "low-priority"),
    ];
    let line = until_audited(&node, &fields).await?;
    ensure!(
        line["client"].to_string().contains("127.0.0.1:") && line["rows"].is_u64(),
        "{line}"
    );

    for (sender, request, status, words) in [
        (hue, "GET statements/job-1?doAs=bob", 404, "job-1"),
        (root, "GET statements/job-1?doAs=bob", 404, "job-1"),
        (root, "GET settings x-libra-user:bob", 403, "not an admin"),
        (hue, "GET me?doAs=carol", 403, "do not include this user"),
        (
            hue,
            "GET me?doAs=root",
            403,
            "never acts for an administrator",
        ),
        (alice, "GET me?doAs=bob", 403, "only an admin"),
        (root, "GET me?doAs=", 400, "doAs"),
        (root, "GET me?doAs=bob x-libra-user:alice", 400, "names too"),
    ] {
        sender.answers(request, status, words).await?;
    }
    for sender in [hue, root] {
        for (field, value, words) in [
            ("pool", "high-priority", "not open to `bob`"),
            ("user", "alice", "two users"),
        ] {
            let body = json!({"code": "SELECT 1", field: value});
            sender
                .answers(&format!("{SUBMIT}?doAs=bob {body}"), 403, words)
                .await?;
        }
    }
    hue.on_another_host()?
        .answers("GET me?doAs=bob", 403, "hosts")
        .await?;

    through_livy(&livy, root).await?;
    root.json("POST users/alice/disable").await?;
    hue.answers("GET me?doAs=alice", 403, "disabled").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_names_an_end_user_never_runs_as_the_gateway() -> Result<()> {
    let proxy_users = (
        "libra.security.proxy-users",
        "{hue: {users: [bob]}, knox: {users: [bob, root]}}",
    );
    let (_spark, node) = one_node(&[TOKENS[0], TOKENS[1], proxy_users]).await?;
    let root = token(&node, "root --role admin").await?;
    let hue = create_token(&node, &root, "hue", None).await?;
    let alice = create_token(&node, &root, "alice", None).await?;
    let livy = livy_port(&node)?;
    for (name, token, status) in [
        ("bob", &hue, 403),
        ("nobody", &root, 403),
        ("HUE", &hue, 200),
        ("token", &hue, 200),
        ("", &root, 200),
        ("bob", &alice, 200),
    ] {
        for (port, request) in [(&node.api, "GET me"), (&livy, "GET /sessions")] {
            Client::with_password(port, name, token)
                .answers(request, status, "")
                .await?;
        }
    }
    for request in [
        "GET me x-forwarded-user:bob",
        "POST /mcp?proxy%55ser=bob",
        "POST /mcp?user.name=bob",
    ] {
        let ping = json!({"jsonrpc": "2.0", "id": 1, "method": "ping"});
        Client::with_token(&node.api, &hue)
            .answers(&format!("{request} {ping}"), 403, "would run as `hue`")
            .await?;
    }

    // The lists of a proxy bind an administrator too.
    let knox = create_token(&node, &root, "knox --role admin", None).await?;
    let knox = Client::with_token(&node.api, &knox);
    ensure!(knox.get("me?doAs=bob").await?["user"] == "bob");
    for (user, words) in [
        ("alice", "do not include"),
        ("root", "for an administrator"),
    ] {
        let request = format!("GET me?doAs={user}");
        knox.answers(&request, 403, words).await?;
    }
    Ok(())
}

async fn through_livy(hue: &Client, root: &Client) -> Result<()> {
    // Clients name their user only when they create something.
    for (uri, body) in [
        ("/sessions", json!({"proxyUser": "bob"})),
        ("/sessions?doAs=bob&user.name=hue", json!({})),
    ] {
        let session = hue.create(uri, &body).await?;
        ensure!(hue.get(&session).await?["proxyUser"] == "bob");
        let run = format!("{session}/statements");
        let statement = hue
            .get(&hue.create(&run, &json!({"code": "SELECT 1"})).await?)
            .await?;
        let statement = root
            .get(&format!("statements/job-{}", statement["id"]))
            .await?;
        ensure!(
            statement["user"] == "bob" && statement["proxy"] == "hue",
            "{statement}"
        );
        hue.answers(&format!("GET {session}?doAs=alice"), 404, "not found")
            .await?;
        let dry_run = json!({"code": "SET kyuubi.operation.plan.only.mode=parse"});
        hue.answers(&format!("POST {run} {dry_run}"), 400, "dry run")
            .await?;
        hue.json(&format!("DELETE {session}")).await?;
    }
    root.json(r#"POST privileges {"privilege": "CODE", "to": "user:bob"}"#)
        .await?;
    let batch = hue
        .create(
            "/batches",
            &json!({"file": "s3a://jobs/job.py", "proxyUser": "bob"}),
        )
        .await?;
    ensure!(hue.get(&batch).await?["proxyUser"] == "bob");

    hue.answers(
        r#"POST /sessions {"proxyUser": "root"}"#,
        403,
        "administrator",
    )
    .await?;
    hue.answers(
        "POST /sessions x-forwarded-user:bob {}",
        403,
        "x-forwarded-user",
    )
    .await?;
    for (request, field) in [
        (r#"/sessions {"proxyUser": "b o b"}"#, "proxyUser"),
        (r#"/sessions {"proxy_user": "bob"}"#, "proxy_user"),
        ("/sessions?proxyUser=bob {}", "proxyUser"),
        (
            r#"/sessions {"conf": {"livy.rsc.proxy-user": "bob"}}"#,
            "livy.rsc.proxy-user",
        ),
        (
            r#"/sessions {"conf": {"spark.kerberos.principal": "bob"}}"#,
            "principal",
        ),
        (
            r#"/batches {"file": "a.py", "conf": {"hive.server2.proxy.user": "bob"}}"#,
            "proxy.user",
        ),
        (r#"/batches {"file": "a.py", "user": "bob"}"#, "`user`"),
    ] {
        hue.answers(&format!("POST {request}"), 400, field).await?;
    }
    Ok(())
}
