//! Users and groups on three nodes. `real/rights/leaving.py` has the other ports, and Spark.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result, ensure};
use libra_proto::admin::ClusterStatusRequest;
use libra_proto::admin::admin_client::AdminClient;
use libra_tests::harness::{
    Api, Certificates, Cluster, ClusterBuilder, Directory, Libra, create_token, until,
};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{BOOTSTRAP, Credentials, status};

fn with_tokens(cluster: ClusterBuilder) -> ClusterBuilder {
    cluster
        .set("libra.security.authentication", "token")
        .set("libra.bootstrap-token", BOOTSTRAP)
}

/// Runs `libra admin` on node 1. Returns the exit code and the output, on one line.
#[expect(clippy::print_stdout, reason = "a failed test shows its commands")]
async fn admin(cluster: &Cluster, line: &str) -> Result<String> {
    let credentials = Credentials::new()?;
    credentials.keep("admin", BOOTSTRAP)?;
    let ended = credentials
        .admin("admin", cluster.node(1)?.grpc(), line)
        .await?;
    println!("$ libra admin {line}\n{}{}", ended.out, ended.err);
    let output = format!("exit={} {} {}", ended.code, ended.out, ended.err);
    Ok(output.split_whitespace().collect::<Vec<_>>().join(" "))
}

async fn prints(cluster: &Cluster, line: &str, expected: &str) -> Result<()> {
    let output = admin(cluster, line).await?;
    ensure!(output.contains(expected), "no `{expected}` in: {output}");
    Ok(())
}

async fn until_prints(cluster: &Cluster, line: &str, expected: &str) -> Result<()> {
    until(expected, TIME_LIMIT, || async {
        Ok(admin(cluster, line).await?.contains(expected))
    })
    .await
}

async fn token(cluster: &Cluster, user: &str) -> Result<String> {
    create_token(cluster.node(1)?, BOOTSTRAP, user, None).await
}

fn get(api: &Api, path: &str, token: &str) -> RequestBuilder {
    api.request(Method::GET, path).bearer_auth(token)
}

async fn json(request: RequestBuilder) -> Result<Value> {
    Ok(request.send().await?.json().await?)
}

async fn state_of(node: &Libra) -> Result<(u64, u64)> {
    let endpoint =
        tonic::transport::Endpoint::from_shared(format!("http://127.0.0.1:{}", node.grpc()))?;
    let mut request = tonic::Request::new(ClusterStatusRequest {
        local: true,
        with_state_hash: true,
    });
    request
        .metadata_mut()
        .insert("authorization", format!("Bearer {BOOTSTRAP}").parse()?);
    let status = AdminClient::new(endpoint.connect().await?)
        .cluster_status(request)
        .await?
        .into_inner();
    Ok((status.applied_index, status.state_hash))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_group_counts_for_the_next_request_on_every_node() -> Result<()> {
    let (stub, audit) = (stub().await?, tempfile::NamedTempFile::new()?);
    let cluster =
        with_tokens(three_nodes(&stub)).set("libra.security.roles.admin.groups", "platform");
    let cluster = &cluster
        .set("libra.audit.file", audit.path().display())
        .start()
        .await?;
    let ann = &token(cluster, "ann --name laptop").await?;
    let api = cluster.api(2)?;
    prints(
        cluster,
        "users show ann -o json",
        r#""name": "laptop", "lastUsedAt": null"#,
    )
    .await?;
    let before = state_of(cluster.node(1)?).await?.0;
    for _ in 0..200 {
        ensure!(status(api, Some(ann), "GET /api/v1/me").await? == 200);
    }
    until_prints(
        cluster,
        "users show ann -o json",
        r#""name": "laptop", "lastUsedAt": "2"#,
    )
    .await?;
    let entries = state_of(cluster.node(1)?).await?.0 - before;
    ensure!(entries < 10, "200 requests have written {entries} entries");

    prints(cluster, "pools set high-priority --groups a/b", "exit=0").await?;
    let submit =
        r#"POST /api/v1/sessions/default/statements {"code": "SELECT 1", "pool": "high-priority"}"#;
    for round in 0..30 {
        let (method, expected) = if round % 2 == 0 {
            ("PUT", 200)
        } else {
            ("DELETE", 403)
        };
        let change = format!("{method} /api/v1/groups/a%2Fb/members/ann");
        ensure!(status(cluster.api(round % 3 + 1)?, Some(BOOTSTRAP), &change).await? == 200);
        assert_eq!(
            status(cluster.api((round + 1) % 3 + 1)?, Some(ann), submit).await?,
            expected
        );
    }

    prints(
        cluster,
        "groups add platform ann bbo",
        "check the spelling: bbo.",
    )
    .await?;
    prints(cluster, "groups add platform ann", "nothing was changed").await?;
    for own in [
        "POST /api/v1/users/ann/disable",
        "DELETE /api/v1/groups/platform/members/ann",
    ] {
        assert_eq!(status(api, Some(ann), own).await?, 409);
    }
    let stream = get(api, "/console/live", ann)
        .header("accept", "text/event-stream")
        .send()
        .await?;
    prints(cluster, "groups remove platform ann bbo", "no longer").await?;
    ensure!(
        timeout(TIME_LIMIT, stream.text()).await?.is_err(),
        "an administrator's stream ends with the role"
    );
    token(cluster, "eve --group platform --role reader").await?;
    prints(
        cluster,
        "tokens revoke bootstrap --yes",
        "nobody could administer",
    )
    .await?;
    prints(cluster, "users disable bbo", "exit=1").await?;
    prints(cluster, "users disable ann", "that ends 1 session").await?;
    prints(cluster, "tokens list", "ann laptop disabled").await?;
    assert_eq!(status(api, Some(ann), "GET /api/v1/me").await?, 401);
    prints(cluster, "users enable ann", "1 valid token").await?;
    let wanted = [
        ["group-changed", "platform"],
        ["user-disabled", "bootstrap"],
        ["user-enabled", "ann"],
        ["unauthenticated", "ann"],
    ];
    until("the audit and a new session", TIME_LIMIT, || async {
        let log = std::fs::read_to_string(&audit)?;
        Ok(wanted.iter().all(|words| {
            log.lines()
                .any(|line| words.iter().all(|it| line.contains(it)))
        }) && status(api, Some(ann), &submit.replace("high", "low")).await? == 200)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_of_ldap_count_beside_those_of_libra() -> Result<()> {
    let (stub, directory) = (stub().await?, Directory::start().await?);
    let settings = directory.settings().into_iter();
    let cluster = &settings
        .fold(with_tokens(three_nodes(&stub)), |it, (key, value)| {
            it.set(key, value)
        })
        .start()
        .await?;
    let (token, api) = (token(cluster, "alice --group hr").await?, cluster.api(2)?);
    let me = || api.request(Method::GET, "/api/v1/me");
    let by_password = || json(me().basic_auth("alice", Some("alice-password")));
    assert_eq!(by_password().await?["groups"], json!(["analysts", "hr"]));
    until_prints(cluster, "groups list", "alice (LDAP)").await?;
    assert_eq!(
        json(me().bearer_auth(&token)).await?["groups"],
        json!(["hr"])
    );
    let login = api
        .request(Method::POST, "/login")
        .header("origin", api.base());
    let login = login.header("content-type", "application/x-www-form-urlencoded");
    let login = api
        .send(login.body("name=alice&password=alice-password"))
        .await?;
    let cookie = login
        .header("set-cookie")
        .and_then(|it| it.split(';').next())
        .context("no cookie")?;
    let by_cookie = || json(me().header("cookie", cookie));

    prints(cluster, "groups remove analysts alice", "exit=1").await?;
    prints(
        cluster,
        "groups remove analysts alice",
        "remove the user at ldaps://",
    )
    .await?;
    prints(cluster, "groups remove hr alice", "exit=0").await?;
    prints(cluster, "users list", "analysts (LDAP").await?;
    for me in [by_password().await?, by_cookie().await?] {
        assert_eq!(me["groups"], json!(["analysts"]));
    }
    prints(cluster, "users disable alice", "exit=0").await?;
    prints(cluster, "users show alice", "disabled by bootstrap").await?;
    for me in [by_password().await?, by_cookie().await?] {
        assert_eq!(me["detail"], "the user `alice` is disabled");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_certificate_of_a_disabled_user_opens_nothing() -> Result<()> {
    let (stub, certificates) = (stub().await?, Certificates::new(&["ann", "root"]).await?);
    let node = Libra::on(stub.connection_string())
        .set("libra.security.authentication", "certificate")
        .set("libra.security.roles.admin.users", "root")
        .set("libra.tls.optional", true)
        .set(
            "libra.tls.client-ca",
            certificates.file("user-ca").display(),
        );
    let node = certificates
        .of_node(1)
        .iter()
        .fold(node, |it, (key, value)| it.env(key, value))
        .start()
        .await?;
    let ann = node
        .api
        .with("https", certificates.client(Some("user-ann"))?);
    let root = node
        .api
        .with("https", certificates.client(Some("user-root"))?);
    let stream = ann
        .request(Method::GET, "/console/live")
        .header("accept", "text/event-stream")
        .send()
        .await?;
    until("Libra to know Ann", TIME_LIMIT, || async {
        Ok(root
            .get("/api/v1/users/ann")
            .await?
            .text()
            .contains("certificate"))
    })
    .await?;
    assert_eq!(
        status(&root, None, "POST /api/v1/users/ann/disable").await?,
        200
    );
    assert_eq!(status(&ann, None, "GET /api/v1/me").await?, 401);
    ensure!(timeout(TIME_LIMIT, stream.text()).await?.is_err());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_limits_of_the_production_guide_cannot_be_avoided() -> Result<()> {
    let stub = stub().await?;
    let cluster = &with_tokens(three_nodes(&stub)).nodes(1).start().await?;
    let dan = token(cluster, "dan").await?;
    prints(cluster, "pools set default --max-run-seconds 60", "exit=0").await?;
    prints(
        cluster,
        "doctor",
        "warning everybody can avoid maxRunSeconds of the pool default",
    )
    .await?;
    let guide = include_str!("../../../../deploy/docs/production.md").lines();
    let commands = guide.filter_map(|it| it.strip_prefix("libra admin "));
    for line in commands.filter(|it| it.starts_with("pools") || it.starts_with("groups")) {
        prints(cluster, line, "exit=0").await?;
    }
    ensure!(!admin(cluster, "doctor").await?.contains("avoid"));
    for (pool, expected) in [
        ("high-priority", 403),
        ("interactive", 403),
        ("low-priority", 200),
    ] {
        let submit = format!(
            r#"POST /api/v1/sessions/default/statements {{"code": "SELECT 1", "pool": "{pool}"}}"#
        );
        assert_eq!(
            status(cluster.api(1)?, Some(&dan), &submit).await?,
            expected
        );
    }
    Ok(())
}

/// Sends statements to a pool of the group `hr` through all nodes. Ends only if a token gains or loses that group.
async fn work(apis: &[Api], tokens: &[(String, bool)], answers: &AtomicU64) -> Result<()> {
    let submit = r#"POST /api/v1/sessions/default/statements?wait=1 {"code": "SELECT 1", "pool": "high-priority"}"#;
    for api in apis.iter().cycle() {
        for (token, is_member) in tokens {
            match (status(api, Some(token), submit).await, is_member) {
                (Ok(200 | 202), true) | (Ok(403), false) => {
                    answers.fetch_add(1, Ordering::Relaxed);
                }
                // The node restarts.
                (Err(_) | Ok(503), _) => {}
                (Ok(status), _) => anyhow::bail!("{status} for {token}"),
            }
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_keep_their_groups_in_a_rolling_restart() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = with_tokens(three_nodes(&stub))
        .set("libra.security.pools.high-priority.groups", "hr")
        .start()
        .await?;
    let mut tokens = Vec::new();
    for (user, is_member) in [
        ("ann --group hr --group staff", true),
        ("ann --group staff", true),
        ("ben --group hr", true),
        ("cy", false),
    ] {
        let token = token(&cluster, user).await?;
        for api in cluster.apis() {
            until("the token to count", TIME_LIMIT, || {
                super::is_accepted(&api, &token)
            })
            .await?;
        }
        tokens.push((token, is_member));
    }
    let (apis, answers) = (cluster.apis(), AtomicU64::new(0));
    let load = futures::future::try_join_all((0..3).map(|_| work(&apis, &tokens, &answers)));
    tokio::select! {
        failed = load => drop(failed?),
        restarted = Box::pin(restart_all(&mut cluster, &answers)) => restarted?,
    }
    println!("{answers:?} right answers");
    prints(
        &cluster,
        "groups list",
        "hr ann, ben, late-1, late-2, late-3",
    )
    .await?;
    prints(&cluster, "groups remove staff ann", "exit=0").await?;
    for (token, _) in &tokens[..2] {
        assert_eq!(
            json(get(&apis[2], "/api/v1/me", token)).await?["groups"],
            json!(["hr"])
        );
    }
    until("equal registries", TIME_LIMIT, || async {
        let first = state_of(cluster.node(1)?).await?;
        Ok(first.1 != 0
            && first == state_of(cluster.node(2)?).await?
            && first == state_of(cluster.node(3)?).await?)
    })
    .await
}

async fn restart_all(cluster: &mut Cluster, answers: &AtomicU64) -> Result<()> {
    let progress = async || {
        let goal = answers.load(Ordering::Relaxed) + 100;
        until("answers", TIME_LIMIT, || async {
            Ok(answers.load(Ordering::Relaxed) > goal)
        })
        .await
    };
    for id in cluster.ids() {
        token(cluster, &format!("late-{id} --group hr")).await?;
        progress().await?;
        ensure!(cluster.terminate(id).await?.success());
        cluster.restart(id).await?;
    }
    until_prints(cluster, "users list", "exit=0").await?;
    progress().await
}
