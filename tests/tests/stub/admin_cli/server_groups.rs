//! `libra admin server-groups`, and what doctor, events, log, audit and metrics say about a group.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, Submit, until};
use libra_tests::scene::{TIME_LIMIT, stub};
use serde_json::{Value, json};

use crate::support::{Admin, Client, scrape, until_logged};

/// Starts a node whose pool `reports` has the group `bi`, and whose `spark-submit` fails.
async fn start_node(spark: &str, directory: &Path) -> Result<Libra> {
    let [submit, pools, jar] =
        ["bin/spark-submit", "pools.xml", "a.jar"].map(|it| directory.join(it));
    fs::create_dir(directory.join("bin"))?;
    fs::write(
        &submit,
        "#!/bin/sh\necho 'Error: no login with password=hunter2' >&2\nexit 1",
    )?;
    fs::set_permissions(&submit, Permissions::from_mode(0o755))?;
    fs::write(
        &pools,
        "<allocations><pool name='reports'><serverGroup>bi</serverGroup></pool></allocations>",
    )?;
    fs::write(&jar, "")?;
    Libra::on(spark)
        .set("spark.launch.master", "local[1]")
        .set("spark.launch.spark-home", directory.display())
        .set("spark.launch.jar", jar.display())
        .set("spark.catalog.metastore", "thrift://127.0.0.1:1")
        .set("spark.catalog.warehouse", directory.display())
        .set("spark.server-groups.bi.max", 1)
        .set(
            "spark.config.spark.scheduler.allocation.file",
            pools.display(),
        )
        .set("libra.mcp", "write")
        .set("libra.audit.file", directory.join("audit").display())
        .start()
        .await
}

/// Runs a command, and checks its exit code and a part of its output.
async fn says(node: &Libra, line: &str, code: i32, part: &str) -> Result<()> {
    let ended = Admin::of(node).run(line).await?.expect(code)?;
    let text = ended.out + &ended.err;
    ensure!(
        text.contains(part) && !text.contains("hunter2"),
        "{line}: {text}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn updating_a_server_group_changes_only_the_given_settings() -> Result<()> {
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let node = start_node(stub.connection_string(), directory.path()).await?;
    for (line, code, part) in [
        ("set etl --max 2 --config spark.a=x=y", 0, "was created"),
        ("set etl --config spark.password=hunter2", 0, "(redacted)"),
        ("set etl --max 2", 0, "nothing has changed"),
        ("set etl --remove-config spark.password", 0, "is set"),
        ("set etl --idle-minutes 1.5", 0, "is set"),
        ("set etl --min 3", 2, "at most max, which is 2"),
        ("list", 0, "elastic"),
        ("show default", 0, "sc://127.0.0.1"),
        ("replace etl", 0, "nothing has changed"),
        ("replace etl --force", 2, "--yes"),
        ("remove default --yes", 0, "nothing has changed"),
        ("remove bi --yes", 1, "reports"),
    ] {
        says(&node, &format!("server-groups {line}"), code, part).await?;
    }
    let shown = Admin::of(&node).json("server-groups show etl").await?;
    let expected = json!({
        "min": 0, "max": 2, "spare": 0, "idleMinutes": 1.5, "maxAgeHours": 24.0, "slots": 0,
        "source": "launcher", "sharing": "auto", "config": { "spark.a": "x=y" }
    });
    assert_eq!(shown["settings"], expected);
    says(&node, "pools set reports --server-group x", 2, "etl").await?;
    says(&node, "pools set reports --server-group etl", 0, "etl").await?;

    ensure!(scrape(&node.api).await?.contains(r#"server_group="bi""#));
    says(&node, "server-groups remove bi --yes", 0, "was removed").await?;
    ensure!(!scrape(&node.api).await?.contains(r#"server_group="bi""#));
    says(&node, "events --kind pool-changed", 0, "server group etl").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_server_start_is_reported_without_secrets() -> Result<()> {
    const WHY: &str = "no login";
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let node = start_node(stub.connection_string(), directory.path()).await?;
    let said = Admin::of(&node).text("doctor").await?;
    ensure!(said.contains("servers ok"), "{said}");

    node.api
        .submit("default", &Submit::sql("SELECT 1").pool("reports"))
        .await?;
    until_logged(&node, "server failed").await?;
    says(&node, "doctor", 1, WHY).await?;
    says(&node, "server-groups show bi", 0, WHY).await?;
    says(&node, "events --kind server-group-changed", 0, WHY).await?;
    says(&node, "sessions list", 0, "suspended").await?;
    let metrics = scrape(&node.api).await?;
    for name in ["desired_servers", "suspended_sessions", "failed_starts"] {
        let series = format!(r#"libra_server_group_{name}{{server_group="bi"}} "#);
        let value = metrics.lines().find_map(|it| it.strip_prefix(&series));
        ensure!(value.is_some_and(|it| it != "0"), "{name}: {value:?}");
    }

    says(&node, "server-groups set bi --max 3", 0, "is set").await?;
    let audit = || fs::read_to_string(directory.path().join("audit"));
    until("the audit to have the command", TIME_LIMIT, || async {
        Ok(audit()?.contains("max 3"))
    })
    .await?;
    let audit = audit()?;
    let lines: Vec<_> = audit
        .lines()
        .filter(|it| it.contains("server-group-changed"))
        .collect();
    ensure!(lines.len() == 1, "only what people did: {audit}");
    assert_eq!(
        serde_json::from_str::<Value>(lines[0])?["change"]["action"],
        "configured"
    );
    let log = node.log()?;
    ensure!(log.contains(WHY) && !log.contains("hunter2"), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_mcp_write_is_deduplicated_only_within_its_server_group() -> Result<()> {
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let node = start_node(stub.connection_string(), directory.path()).await?;
    let params = json!({"name": "execute", "arguments": {"sql": "/* stub: writes=1 */ INSERT INTO t VALUES (1)"}});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
    for (pool, job) in [
        ("default", "job-1"),
        ("default", "job-1"),
        ("reports", "job-2"),
    ] {
        // The first event names the statement, and does not wait for its end.
        let request = node.api.request(reqwest::Method::POST, "/mcp").json(&call);
        let request = request
            .header("accept", "text/event-stream")
            .header("x-libra-pool", pool);
        let event = request.send().await?.chunk().await?.unwrap_or_default();
        ensure!(
            String::from_utf8_lossy(&event).contains(job),
            "{pool}: {event:?}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_is_rejected_if_its_session_mode_conflicts_with_a_server_group() -> Result<()> {
    let (spark, directory) = (stub().await?, tempfile::tempdir()?);
    let file = directory
        .path()
        .join("isolated.backup")
        .display()
        .to_string();
    let old = Libra::on(spark.connection_string())
        .set("libra.session.mode", "ISOLATED")
        .start()
        .await?;
    says(&old, &format!("backup {file}"), 0, "isolated.backup").await?;
    let new = start_node(spark.connection_string(), directory.path()).await?;
    let exclusive = "server-groups set default --source launcher --sharing server-per-user";
    says(&new, exclusive, 0, "default").await?;
    says(
        &new,
        &format!("restore {file} --yes"),
        2,
        "with the session mode ISOLATED",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_has_its_own_master_and_spark_only_from_the_configuration() -> Result<()> {
    let (stub, home) = (stub().await?, tempfile::tempdir()?);
    let submit = home.path().join("bin/spark-submit");
    fs::create_dir(home.path().join("bin"))?;
    fs::write(&submit, "#!/bin/sh\necho \"Error: ran on $2\" >&2\nexit 1")?;
    fs::set_permissions(&submit, Permissions::from_mode(0o755))?;
    let node = Libra::on(stub.connection_string())
        .set("spark.catalog.metastore", "thrift://127.0.0.1:1")
        .set("spark.catalog.warehouse", home.path().display())
        .set("spark.server-groups.next.master", "local[7]")
        .set("spark.server-groups.next.spark-home", home.path().display())
        .set("spark.server-groups.next.jar", "/a.jar")
        .set("spark.server-groups.next.min", 1)
        .start()
        .await?;
    Admin::of(&node)
        .until_prints("server-groups show next", "ran on local[7]")
        .await?;
    says(
        &node,
        "server-groups set other --max 1",
        2,
        "spark.launch.master",
    )
    .await?;
    for (body, field) in [
        (r#"{"master": "local"}"#, "master"),
        (r#"{"sparkHome": "/tmp"}"#, "sparkHome"),
        (r#"{"config": {"spark.master": "local"}}"#, "spark.master"),
    ] {
        let request = format!("PUT server-groups/next {body}");
        Client::new(&node.api).answers(&request, 400, field).await?;
    }
    Ok(())
}
