//! What the coordinators do with row filters and masks. The stub hands out the plug-in's requests, and applies no policy.

use std::sync::Arc;

use anyhow::{Result, ensure};
use libra_proto::admin::TransferLeadershipRequest;
use libra_tests::harness::{Cluster, until, until_some};
use libra_tests::scene::{TIME_LIMIT, sql, stub};
use libra_tests::stub::process::StubProcess;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::{BOOTSTRAP, guarded_cluster, token};
use crate::support::{Admin, Client, assert_contains};

const APPLIED: &str = "eu on spark_catalog.hr.pay";

pub(crate) async fn stub_with_authorization() -> Result<Arc<StubProcess>> {
    let stub = stub().await?;
    let none = json!({"next": 1, "operations": {}});
    stub.configure(json!({"operations": none, "has_authorization": true}))
        .await?;
    Ok(stub)
}

pub(crate) async fn submit(client: &Client, directive: &str) -> Result<Value> {
    let body = json!({"code": sql(directive).code});
    client
        .json(&format!("POST sessions/default/statements {body}"))
        .await
}

async fn until_statement(
    client: &Client,
    submitted: &Value,
    wanted: impl Fn(&Value) -> bool,
) -> Result<Value> {
    let path = format!(
        "statements/{}",
        submitted["jobId"].as_str().unwrap_or_default()
    );
    until_some(&path, TIME_LIMIT, || async {
        Ok(Some(client.get(&path).await?).filter(&wanted))
    })
    .await
}

/// The privileges that Spark has once it has run another statement of this client.
pub(crate) async fn privileges_of_next_statement(
    stub: &StubProcess,
    client: &Client,
) -> Result<Value> {
    let submitted = submit(client, "rows=1").await?;
    until_statement(client, &submitted, |it| it["state"] == "succeeded").await?;
    Ok(stub.pushed_state().await?["privileges"].take())
}

pub(crate) fn filter() -> Value {
    json!({
        "table": ["spark_catalog", "hr", "pay"], "name": "eu", "kind": "ROW_FILTER", "columns": [],
        "expression": "region = 'eu'", "to": ["everyone"], "except": ["hr", "etll"], "author": "alice",
        "bindings": "opaque",
    })
}

/// Returns Libra's answer. The leader asks only a server that runs statements.
pub(crate) async fn ask(
    stub: &StubProcess,
    id: &str,
    action: &str,
    policy: Value,
) -> Result<Value> {
    let change = json!({"action": action, "policy": policy});
    answer_to(stub, id, "policy", change).await
}

/// Hands out a request that has `change` in this field, and returns Libra's answer.
pub(crate) async fn answer_to(
    stub: &StubProcess,
    id: &str,
    field: &str,
    change: Value,
) -> Result<Value> {
    let request = json!({
        "id": id, "user": "alice", "revoke": false, "grants": [], "users": [], "all": false,
        "object": {"exists": true, "owners": [], "name": []}, field: change,
    });
    stub.configure(json!({"grant_request": request})).await?;
    until_some("the answer", TIME_LIMIT, || async {
        Ok(Some(stub.take_grant_answer().await?).filter(|it| it["id"] == id))
    })
    .await
}

pub(super) async fn change_leader(cluster: &Cluster) -> Result<()> {
    let old = Client::with_token(cluster.any()?, BOOTSTRAP)
        .get("cluster")
        .await?["leader"]
        .as_u64();
    let to_node = old.unwrap_or_default() % 3 + 1;
    let mut request = tonic::Request::new(TransferLeadershipRequest { to_node });
    request
        .metadata_mut()
        .insert("authorization", format!("Bearer {BOOTSTRAP}").parse()?);
    cluster
        .admin(to_node)
        .await?
        .transfer_leadership(request)
        .await?;
    Ok(())
}

/// Makes a backup, and restores it into the cluster that `start` returns.
pub(super) async fn restored(
    old: Cluster,
    start: impl Future<Output = Result<Cluster>>,
) -> Result<Cluster> {
    let file = NamedTempFile::new()?.into_temp_path();
    let backup = format!("$ backup {} --force", file.display());
    Admin::with_token(old.node(1)?, BOOTSTRAP)
        .script(&backup)
        .await?;
    drop(old);
    let new = start.await?;
    let restore = format!("$ restore {} --yes", file.display());
    Admin::with_token(new.node(1)?, BOOTSTRAP)
        .script(&restore)
        .await?;
    Ok(new)
}

pub(super) async fn metrics(client: &Client) -> Result<String> {
    Ok(client
        .send("GET /actuator/prometheus")
        .await?
        .expect(&[200])?
        .text())
}

/// The page of `hr.pay`. On a busy machine, its calls can take longer than a request waits for the leader.
pub(super) async fn table_page(client: &Client) -> Result<String> {
    until_some("the table's page", TIME_LIMIT, || async {
        let reply = client
            .send("GET /table?name=hr.pay accept:text/html")
            .await?;
        Ok((reply.status == 200).then(|| reply.text()))
    })
    .await
}

async fn names(client: &Client, query: &str) -> Result<Vec<Value>> {
    let list = client.get(&format!("policies?{query}")).await?;
    let policies = list["policies"].as_array().into_iter().flatten();
    Ok(policies.map(|it| it["name"].clone()).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_policy_is_replicated_to_every_node() -> Result<()> {
    let (stub, audit) = (stub_with_authorization().await?, NamedTempFile::new()?);
    let cluster = guarded_cluster(&stub).set("libra.authorization", "on");
    let cluster = cluster
        .set("libra.audit.file", audit.path().display())
        .start()
        .await?;
    let (node, apis) = (cluster.node(1)?, cluster.apis());
    let (admin, root) = (
        Admin::with_token(node, BOOTSTRAP),
        Client::with_token(&apis[0], BOOTSTRAP),
    );
    let bob = token(node, "bob").await?;
    let hana = Client::with_token(&apis[1], &token(node, "hana --group hr").await?);
    submit(&root, "hang").await?;

    let created = ask(&stub, "1", "CREATE", filter()).await?;
    assert_eq!(created["error"], "");
    assert_contains(&created["warnings"].to_string(), &["no user `etll`"]);
    let mut stored = filter();
    stored["except"][0] = json!("group hr");
    until("a push without a new statement", TIME_LIMIT, || async {
        Ok(stub.pushed_state().await?["privileges"]["policies"] == json!([stored]))
    })
    .await?;
    for (round, api) in apis.iter().enumerate() {
        stored["expression"] = json!(format!("id > {round}"));
        ask(&stub, &format!("round-{round}"), "REPLACE", stored.clone()).await?;
        let privileges =
            privileges_of_next_statement(&stub, &Client::with_token(api, &bob)).await?;
        assert_eq!(privileges["policies"], json!([stored]));
    }

    change_leader(&cluster).await?;
    assert_eq!(
        ask(&stub, "1", "CREATE", filter()).await?,
        created,
        "its answer was lost"
    );
    let missing = json!({"table": stored["table"], "name": "us"});
    for (id, action, policy, field, part) in [
        ("2", "CREATE", filter(), "error", "exists already"),
        (
            "3",
            "DROP",
            missing.clone(),
            "error",
            "There is no policy us on spark_catalog.hr.pay",
        ),
        (
            "4",
            "DROP_IF_EXISTS",
            missing,
            "warnings",
            "nothing to drop",
        ),
    ] {
        assert_contains(
            &ask(&stub, id, action, policy).await?[field].to_string(),
            &[part],
        );
    }

    let bob = Client::with_token(&apis[2], &bob);
    for (client, query, count) in [
        (&root, "", 1),
        (&root, "user=bob&table=spark_catalog.hr", 1),
        (&root, "user=hana", 0),
        (&root, "table=spark_catalog.hr.other", 0),
        (&bob, "", 1),
        (&hana, "", 0),
    ] {
        assert_eq!(names(client, query).await?.len(), count, "{query}");
    }
    assert_eq!(bob.status("GET policies?user=hana").await?, 403);
    assert_contains(
        &table_page(&bob).await?,
        &["id &gt; 2", "group:hr, user:etll"],
    );
    ensure!(!table_page(&hana).await?.contains("id &gt; 2"));
    admin
        .script(
            "$ privileges grant OWN hr.pay --to hana
             $ privileges grant CODE --to bob
             $ settings set authorization report
               exit 1
               DROP POLICY",
        )
        .await?;
    assert_eq!(
        names(&hana, "").await?,
        ["eu"],
        "she may manage the table now"
    );
    assert_contains(
        &admin.text("doctor").await?,
        &["can bypass policies with their own programs: bob"],
    );
    assert_contains(
        &admin.text("users reassign-owned alice --to hana").await?,
        &[APPLIED],
    );
    until("the audit", TIME_LIMIT, || async {
        let log = std::fs::read_to_string(&audit)?;
        Ok(log
            .lines()
            .any(|it| it.contains("policy-changed") && it.contains("reassigned")))
    })
    .await?;

    let new = restored(cluster, guarded_cluster(&stub).nodes(1).start()).await?;
    let privileges =
        privileges_of_next_statement(&stub, &Client::with_token(new.api(1)?, BOOTSTRAP)).await?;
    stored["author"] = json!("hana");
    assert_eq!(
        (&privileges["mode"], &privileges["policies"]),
        (&json!("ON"), &json!([stored]))
    );
    Ok(())
}

/// It is long, because usage is recorded some 10 s after a statement's end.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_statement_usage_is_hidden_if_a_row_filter_applies() -> Result<()> {
    const COUNT: u64 = 987_654_321;
    let stub = stub_with_authorization().await?;
    let cluster = guarded_cluster(&stub)
        .set("libra.authorization", "on")
        .start()
        .await?;
    let root = Client::with_token(cluster.api(1)?, BOOTSTRAP);
    let bob = Client::with_token(cluster.api(2)?, &token(cluster.node(1)?, "bob").await?);
    let viewer = token(cluster.node(1)?, "vera --role viewer").await?;
    let (bound, free) = (submit(&bob, "hang").await?, submit(&root, "hang").await?);
    ask(&stub, "1", "CREATE", filter()).await?;
    let report = async |policies: &[&str], core_ms: u64| {
        let counts = json!({
            "coreMs": core_ms, "policies": policies, "readBytes": COUNT, "writtenBytes": COUNT, "shuffleBytes": COUNT,
            "spillBytes": COUNT, "tasks": COUNT, "failedTasks": COUNT, "preemptedTasks": COUNT, "writtenFiles": COUNT,
            "coreWait": {"holders": [], "sparedWork": []},
        });
        let id = |it: &Value| it["operationId"].as_str().unwrap_or_default().to_owned();
        let operations = json!({id(&bound): counts, id(&free): {"tasks": 4, "readBytes": 2_000}});
        stub.configure(json!({"operations": {"next": 1, "operations": operations}}))
            .await
    };

    for (policies, seconds) in [(&[APPLIED][..], 2), (&[], 3)] {
        report(policies, seconds * 1_000).await?;
        let running = until_statement(&bob, &bound, |it| {
            it["usage"]["coreSeconds"] == seconds as f64
        })
        .await?;
        assert_eq!(
            (&running["policies"], &running["usage"]["readBytes"]),
            (&json!([APPLIED]), &json!(0))
        );
    }
    let running = until_statement(&root, &free, |it| it["usage"]["readBytes"] == 2_000).await?;
    assert_eq!(running["state"], "running");
    report(&[APPLIED], 3_000).await?;
    change_leader(&cluster).await?;
    root.json(r#"PATCH pools/default {"maxReadBytes": 1000}"#)
        .await?;
    let failed = until_statement(&bob, &bound, |it| it["state"] == "failed").await?;
    assert_contains(&failed["error"].to_string(), &["maxReadBytes"]);
    until_statement(&root, &free, |it| it["usage"]["readBytes"] == 2_000).await?;

    let page = format!(
        "/statements/{}",
        bound["jobId"].as_str().unwrap_or_default()
    );
    for api in cluster.apis() {
        let root = Client::with_token(&api, BOOTSTRAP);
        let sum = until_some("the sum of bob", TIME_LIMIT, || async {
            let sums = root.get("usage?by=user").await?["usage"].take();
            let mut sums = sums.as_array().into_iter().flatten();
            Ok(sums
                .find(|it| it["name"] == "bob" && it["coreSeconds"] == 3.0)
                .cloned())
        })
        .await?;
        let page = root
            .send(&format!("GET {page} accept:text/html"))
            .await?
            .text();
        assert_contains(&page, &[APPLIED, "reveal information about hidden rows"]);
        let list = root.get("statements").await?.to_string();
        assert_contains(&list, &[APPLIED]);
        assert_eq!([&sum["readBytes"], &sum["tasks"]], [COUNT; 2]);
        let own = bob.get("usage?by=pool").await?.to_string();
        let viewed = Client::with_token(&api, &viewer)
            .get("usage?by=user")
            .await?
            .to_string();
        assert_contains(&viewed, &["bob"]);
        for text in [own, viewed, page, list, metrics(&root).await?] {
            ensure!(!text.contains(&COUNT.to_string()), "{text}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ownership_change_reaches_spark_before_it_is_acknowledged() -> Result<()> {
    let (stub, audit) = (stub_with_authorization().await?, NamedTempFile::new()?);
    let cluster = guarded_cluster(&stub)
        .nodes(1)
        .set("libra.audit.file", audit.path().display())
        .start()
        .await?;
    let root = Client::with_token(cluster.api(1)?, BOOTSTRAP);
    submit(&root, "hang").await?;
    let record = |owner: &str| json!({"kind": "TABLE", "name": ["c", "hr", "Pay"], "owner": owner, "objectId": "7"});
    // The last request is a late duplicate.
    for (id, sent, kept) in [
        ("1", "ann", "ann"),
        ("2", "bob", "bob"),
        ("1", "ann", "bob"),
    ] {
        let answer = answer_to(&stub, id, "ownership", record(sent)).await?;
        assert_eq!(answer["error"], "");
        assert_eq!(
            stub.pushed_state().await?["privileges"]["owners"],
            json!([record(kept)])
        );
    }
    assert_eq!(root.get("privileges").await?["grants"], json!([]));
    until("the audit", TIME_LIMIT, || async {
        Ok(std::fs::read_to_string(&audit)?
            .matches("owner-changed")
            .count()
            == 2)
    })
    .await?;

    let fresh = stub_with_authorization().await?;
    let new = restored(cluster, guarded_cluster(&fresh).nodes(1).start()).await?;
    let privileges =
        privileges_of_next_statement(&fresh, &Client::with_token(new.api(1)?, BOOTSTRAP)).await?;
    assert_eq!(privileges["owners"], json!([record("bob")]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grant_uses_the_default_catalog_if_none_is_given() -> Result<()> {
    let stub = stub_with_authorization().await?;
    let cluster = guarded_cluster(&stub)
        .nodes(1)
        .set("spark.config", "spark.sql.defaultCatalog=lake")
        .start()
        .await?;
    let admin = Admin::with_token(cluster.node(1)?, BOOTSTRAP);
    admin
        .script(
            "$ privileges grant SELECT hr.Pay --to everyone
               Libra took it as lake.hr.`Pay`
             $ privileges grant SELECT hr.pay --to everyone
             $ privileges grant SELECT spark_catalog.HR.Pay --to everyone
             $ privileges revoke SELECT hr.pay --from everyone",
        )
        .await?;
    let listed = Client::with_token(cluster.api(1)?, BOOTSTRAP)
        .get("privileges")
        .await?;
    let grants = listed["grants"].as_array().into_iter().flatten();
    let objects: Vec<_> = grants.map(|it| &it["object"]).collect();
    assert_eq!(objects, ["lake.hr.`Pay`", "spark_catalog.hr.pay"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_sessions_do_not_push_the_grants_again() -> Result<()> {
    let stub = stub_with_authorization().await?;
    let cluster = guarded_cluster(&stub)
        .nodes(1)
        .set("libra.session.mode", "ISOLATED")
        .set("libra.authorization", "on")
        .start()
        .await?;
    Admin::with_token(cluster.node(1)?, BOOTSTRAP)
        .script("$ privileges grant CODE --to zoe")
        .await?;
    let root = Client::with_token(cluster.api(1)?, BOOTSTRAP);
    let body = json!({"code": sql("rows=1").code});
    for number in 0..5 {
        let request = format!("POST sessions/s{number}/statements {body}");
        let submitted = root.json(&request).await?;
        until_statement(&root, &submitted, |it| it["state"] == "succeeded").await?;
    }
    // The first statement, the leader's poll and the check of the guarantees can all find the plug-in behind at once.
    let pushes = stub.pushes_with_grants().await?;
    ensure!((1..=3).contains(&pushes), "{pushes} pushes");
    Ok(())
}
