//! Operates a cluster of three nodes with `libra admin` commands only.

use anyhow::{Context, Result, ensure};
use chrono::{DateTime, Utc};
use libra_tests::harness::{Cluster, Profile, Submit, until};
use libra_tests::scene::{TIME_LIMIT, session_owned_by, sql, stub, three_nodes, until_running};
use libra_tests::stub::process::StubProcess;
use serde_json::Value;

use super::{admin_json, grpc_address, run_admin, run_admin_at};
use crate::DOCTOR;

async fn voters(cluster: &Cluster, via: u64) -> Result<Vec<u64>> {
    let status = admin_json(cluster, via, "status").await?;
    let nodes = status["nodes"].as_array().context("no nodes")?;
    let voters = nodes.iter().filter(|node| node["voter"] == true);
    Ok(voters.filter_map(|node| node["nodeId"].as_u64()).collect())
}

fn node_status(status: &Value, id: u64) -> Value {
    let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
    let found = nodes.into_iter().find(|node| node["nodeId"] == id);
    found.unwrap_or_default()
}

async fn start_cluster(stub: &StubProcess) -> Result<Cluster> {
    let cluster = three_nodes(stub).isolated(20).profile(Profile::Patient);
    cluster.start().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_come_and_go_by_commands() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = start_cluster(&stub).await?;
    let status = admin_json(&cluster, 2, "status --hash").await?;
    assert_eq!(status["clusterName"], "libra");
    ensure!(
        status["stateHash"]
            .as_str()
            .is_some_and(|hash| hash.len() == 16),
        "{status}"
    );
    let local = admin_json(&cluster, 2, "status --local").await?;
    assert_eq!(local["nodeId"], 2);
    until("node 3 to say that it is ready", TIME_LIMIT, || async {
        let shown = admin_json(&cluster, 1, "nodes show 3").await?;
        Ok(shown["nodeId"] == 3 && shown["ready"] == true)
    })
    .await?;

    // Add and promote a fourth node. Both commands can be repeated.
    // The node does not run yet when it is added, so the first promotion fails.
    let fourth = cluster.prepare_new_node().await?;
    let address = grpc_address(&cluster, fourth)?;
    let add = format!("nodes add {fourth} {address}");
    run_admin(&cluster, 3, &add).await?.expect(0)?;
    let promote = format!("nodes promote {fourth} --timeout 2s");
    let early = run_admin(&cluster, 1, &promote).await?.expect(4)?;
    ensure!(early.err.contains("has not caught up"), "{}", early.err);
    cluster.spawn(fourth)?;
    run_admin(&cluster, 3, &add).await?.expect(0)?;
    run_admin(&cluster, 1, &format!("{add} --promote"))
        .await?
        .expect(0)?;
    run_admin(&cluster, 2, &format!("nodes promote {fourth}"))
        .await?
        .expect(0)?;
    assert_eq!(voters(&cluster, 1).await?, [1, 2, 3, 4]);
    cluster.node_mut(fourth)?.until_ready(TIME_LIMIT).await?;

    let moved = admin_json(&cluster, 1, &format!("nodes transfer {fourth}")).await?;
    ensure!(
        moved["done"]
            .as_str()
            .is_some_and(|done| done.contains("node 4 leads")),
        "{moved}"
    );
    assert_eq!(cluster.leader().await?, fourth);
    let written = run_admin(&cluster, 1, "snapshot 2").await?.expect(0)?;
    ensure!(written.out.contains("node 2"), "{}", written.out);

    let session = session_owned_by(&cluster, 1).await?;
    let drained = run_admin(&cluster, 2, "nodes drain 1 --yes")
        .await?
        .expect(0)?;
    ensure!(
        drained.out.contains("node 1 is draining"),
        "{}",
        drained.out
    );
    assert_ne!(cluster.owner_of(&session).await?, 1);
    let status = admin_json(&cluster, 3, "nodes list").await?;
    assert_eq!(node_status(&status, 1)["state"], "draining");
    run_admin(&cluster, 3, "nodes undrain 1").await?.expect(0)?;
    run_admin(&cluster, 3, "nodes drain 1 --yes")
        .await?
        .expect(0)?;

    run_admin(&cluster, 2, "nodes remove 1 --yes")
        .await?
        .expect(0)?;
    assert_eq!(voters(&cluster, 2).await?, [2, 3, 4]);
    cluster.kill9(1)?;
    let told = run_admin(&cluster, 3, "events --kind members-changed,leader-elected")
        .await?
        .expect(0)?;
    ensure!(told.out.contains("voters 2, 3, 4"), "{}", told.out);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_and_statements_are_looked_after_by_commands() -> Result<()> {
    let stub = stub().await?;
    let cluster = start_cluster(&stub).await?;
    let session = session_owned_by(&cluster, 1).await?;

    let shown = admin_json(&cluster, 3, &format!("sessions show {session}")).await?;
    assert_eq!(shown["session"]["ownerNode"], 1);
    let moved = admin_json(
        &cluster,
        2,
        &format!("sessions move {session} --to 2 --yes"),
    )
    .await?;
    assert_eq!(
        (&moved["changed"], &moved["session"]["ownerNode"]),
        (&true.into(), &2.into())
    );
    let listed = admin_json(&cluster, 1, "sessions list --node 2").await?;
    let ids = listed["sessions"].as_array().context("no sessions")?;
    ensure!(ids.iter().any(|it| it["sessionId"] == *session), "{listed}");
    run_admin(&cluster, 1, "sessions rebalance --yes")
        .await?
        .expect(0)?;

    // Three statements that run until they are cancelled: the first by its id, the others by their session.
    let api = cluster.api(1)?;
    let mut jobs = Vec::new();
    for _ in 0..3 {
        let job = api.submit(&session, &sql("hang")).await?;
        until_running(&stub, &job).await?;
        jobs.push(job.job_id);
    }
    let list = format!("statements list --session {session} --state running");
    let running = admin_json(&cluster, 3, &list).await?;
    assert_eq!(
        running["statements"].as_array().map(Vec::len),
        Some(3),
        "{running}"
    );
    // No registry command is committed meanwhile, so the node must compute the age from the current time.
    until(
        "the statements to have run for a second",
        TIME_LIMIT,
        || async {
            let old = admin_json(&cluster, 3, &format!("{list} --running-longer-than 1s")).await?;
            Ok(old["statements"].as_array().map(Vec::len) == Some(3))
        },
    )
    .await?;
    let one = admin_json(&cluster, 2, &format!("statements show {}", jobs[0])).await?;
    assert_eq!(one["state"], "running");
    run_admin(&cluster, 3, &format!("statements cancel {}", jobs[0]))
        .await?
        .expect(0)?;
    let dry = admin_json(
        &cluster,
        3,
        &format!("statements cancel --session {session} --dry-run"),
    )
    .await?;
    ensure!(
        dry["statements"].as_array().is_some_and(|it| it.len() >= 2),
        "{dry}"
    );
    let unasked = run_admin(&cluster, 3, "statements cancel --all")
        .await?
        .expect(2)?;
    ensure!(
        unasked.err.contains("without confirmation"),
        "{}",
        unasked.err
    );
    run_admin(
        &cluster,
        3,
        &format!("statements cancel --session {session} --yes"),
    )
    .await?
    .expect(0)?;
    until("all to be over", TIME_LIMIT, || async {
        let left = admin_json(&cluster, 1, &list).await?;
        Ok(left["statements"].as_array().is_some_and(Vec::is_empty))
    })
    .await?;

    let paused = admin_json(&cluster, 1, "pools pause low-priority").await?;
    assert_eq!(paused["pool"]["paused"], true);
    let resumed = admin_json(&cluster, 2, "pools resume low-priority").await?;
    assert_eq!(resumed["pool"]["paused"], false);

    let closed = admin_json(&cluster, 2, &format!("sessions close {session} --yes")).await?;
    ensure!(
        closed["done"]
            .as_str()
            .is_some_and(|done| done.contains("clos")),
        "{closed}"
    );
    let events = run_admin(&cluster, 1, &format!("events --session {session} -o json"))
        .await?
        .expect(0)?;
    let kinds: Vec<String> = events
        .out
        .lines()
        .map(|line| Ok(serde_json::from_str::<Value>(line)?["kind"].to_string()))
        .collect::<Result<_>>()?;
    for kind in ["session-created", "session-moved", "statement-ended"] {
        ensure!(kinds.contains(&format!("\"{kind}\"")), "{kind}: {kinds:?}");
    }
    Ok(())
}

/// A setting changes on every node without a restart. `doctor` reports that it differs from the configuration
/// file, and shows the command that removes the difference.
async fn check_settings_change(cluster: &Cluster) -> Result<()> {
    run_admin(cluster, 1, "settings set session.max-sessions 2")
        .await?
        .expect(0)?;
    for id in [1, 2, 3] {
        until("the setting to be in force", TIME_LIMIT, || async {
            let listed = admin_json(cluster, id, "settings list").await?;
            let settings = listed["settings"].as_array().context("no settings")?;
            let found = settings
                .iter()
                .find(|it| it["name"] == "session.max-sessions");
            Ok(found.is_some_and(|it| it["value"] == 2 && it["file"] == 20))
        })
        .await?;
    }
    let (second, third) = (Submit::sql("SELECT 2"), Submit::sql("SELECT 3"));
    let api = cluster.api(2)?;
    libra_tests::scene::succeeded(&api.run("two", &second, TIME_LIMIT).await?)?;
    api.try_submit("three", &third, 0).await?.problem(429)?;

    let status = run_admin(cluster, 1, "status").await?.expect(0)?;
    ensure!(
        status.out.contains("2 of 2 (session.max-sessions)"),
        "{}",
        status.out
    );

    let differs = run_admin(cluster, 3, &format!("{DOCTOR},limits"))
        .await?
        .expect(0)?;
    let command = "settings set session.max-sessions 20";
    let advice = format!("libra admin {command}");
    // The output has line breaks.
    let said = differs.out.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(said.contains(&advice), "{}", differs.out);
    run_admin(cluster, 3, command).await?.expect(0)?;
    run_admin(cluster, 3, DOCTOR).await?.expect(0)?;
    libra_tests::scene::succeeded(&api.run("three", &third, TIME_LIMIT).await?)?;
    let refused = run_admin(
        cluster,
        1,
        "settings set node.http 127.0.0.1:1 scheduler.slots none",
    )
    .await?
    .expect(2)?;
    for part in ["in application.yml of each node", "a whole number from 1"] {
        ensure!(refused.err.contains(part), "{}", refused.err);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_doctor_says_what_is_wrong() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = start_cluster(&stub).await?;
    let ran = cluster
        .api(1)?
        .run("one", &Submit::sql("SELECT 1"), TIME_LIMIT)
        .await?;
    libra_tests::scene::succeeded(&ran)?;
    let well = run_admin(&cluster, 1, DOCTOR).await?.expect(0)?;
    ensure!(well.out.contains("3 of 3 nodes answered"), "{}", well.out);
    ensure!(well.out.contains("no problems found"), "{}", well.out);

    check_settings_change(&cluster).await?;
    let follower = cluster.others(cluster.leader().await?)[0];
    let seen = cluster.api(follower)?.get("cluster").await?;
    let seen: Value = serde_json::from_str(&seen.text())?;
    for node in seen["nodes"].as_array().context("no nodes")? {
        let last_seen: DateTime<Utc> = node["lastSeen"].to_string().trim_matches('"').parse()?;
        let ago = Utc::now() - last_seen;
        ensure!(ago.num_seconds() < 5, "{node} was seen {ago} ago");
    }

    cluster.kill9(3)?;
    let ill = run_admin(&cluster, 1, &format!("{DOCTOR} --output json"))
        .await?
        .expect(1)?;
    let report: Value = serde_json::from_str(&ill.out)?;
    assert_eq!(report["healthy"], false);
    let findings = report["findings"].as_array().context("no findings")?;
    let of = |check: &str| findings.iter().filter(|it| it["check"] == check).count();
    ensure!(of("nodes") > 0 && of("quorum") == 1, "{report}");
    assert_eq!(ill.err, "", "what is found is no error");

    cluster.kill9(2)?;
    let worse = run_admin(&cluster, 1, DOCTOR).await?.expect(1)?;
    ensure!(
        worse.out.contains("only 1 of 3 voters work"),
        "{}",
        worse.out
    );
    until("the dead nodes to be shown as down", TIME_LIMIT, || async {
        let status = admin_json(&cluster, 1, "status").await?;
        Ok([2, 3]
            .iter()
            .all(|id| node_status(&status, *id)["state"] == "down"))
    })
    .await?;
    let last = grpc_address(&cluster, 1)?;
    // A suspended node does not respond, so the outcome of the change is unknown.
    cluster.suspend(1)?;
    let hung = run_admin_at(&last, "pools pause default --timeout 1s")
        .await?
        .expect(4)?;
    ensure!(
        hung.err.contains("the change may still take effect"),
        "{}",
        hung.err
    );
    cluster.resume(1)?;
    cluster.kill9(1)?;
    let nobody = run_admin_at(&last, "doctor").await?.expect(2)?;
    ensure!(
        nobody.err.contains("no coordinator can be reached"),
        "{}",
        nobody.err
    );
    Ok(())
}
