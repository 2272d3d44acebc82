//! Operates a cluster of three nodes with `libra admin` commands only.

use anyhow::{Context, Result, ensure};
use chrono::{DateTime, Utc};
use libra_tests::harness::{Api, Cluster, Submit, until};
use libra_tests::scene::{
    TIME_LIMIT, session_owned_by, sql, stub, succeeded, three_nodes, until_running,
};
use libra_tests::stub::process::StubProcess;
use serde_json::Value;

use crate::support::{Admin, Client, run_ok};

use crate::DOCTOR;

async fn voters(admin: &Admin) -> Result<Vec<u64>> {
    let status = admin.json("status").await?;
    let nodes = status["nodes"].as_array().context("no nodes")?;
    let voters = nodes.iter().filter(|node| node["voter"] == true);
    Ok(voters.filter_map(|node| node["nodeId"].as_u64()).collect())
}

/// Returns the cluster, and an operator at each of its nodes.
async fn start_cluster(stub: &StubProcess) -> Result<(Cluster, [Admin; 3])> {
    let cluster = three_nodes(stub).isolated(20).start().await?;
    let admins = [cluster.node(1)?, cluster.node(2)?, cluster.node(3)?].map(Admin::of);
    Ok((cluster, admins))
}

fn state_of(status: &Value, node: u64) -> Option<&str> {
    let mut nodes = status["nodes"].as_array()?.iter();
    nodes.find(|it| it["nodeId"] == node)?["state"].as_str()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_admin_can_change_the_cluster_membership() -> Result<()> {
    let stub = stub().await?;
    let (mut cluster, [one, two, three]) = start_cluster(&stub).await?;
    let status = two.json("status --hash").await?;
    assert_eq!(status["clusterName"], "libra");
    assert_eq!(status["stateHash"].as_str().map(str::len), Some(16));
    assert_eq!(two.json("status --local").await?["nodeId"], 2);
    until("node 3 to say that it is ready", TIME_LIMIT, || async {
        let shown = one.json("nodes show 3").await?;
        Ok(shown["nodeId"] == 3 && shown["ready"] == true)
    })
    .await?;

    // Add and promote a fourth node. Both commands can be repeated.
    // The node does not run yet when it is added, so the first promotion fails.
    cluster.prepare_new_node().await?;
    let address = Admin::of(cluster.node(4)?).endpoint;
    three.script(&format!("$ nodes add 4 {address}")).await?;
    // The leader has only 100 ms to send its reason.
    three
        .until_script(
            "$ nodes promote 4 --timeout 2s
               exit 4
               has not caught up",
        )
        .await?;
    cluster.spawn(4)?;
    two.script(&format!(
        "$ nodes add 4 {address}
         $ nodes add 4 {address} --promote
         $ nodes promote 4"
    ))
    .await?;
    assert_eq!(voters(&one).await?, [1, 2, 3, 4]);
    cluster.node_mut(4)?.until_ready(TIME_LIMIT).await?;
    one.script(
        "$ nodes transfer 4 -o json
           node 4 leads
         $ snapshot 2
           node 2",
    )
    .await?;
    assert_eq!(cluster.leader().await?, 4);

    let session = session_owned_by(&cluster, 1).await?;
    two.script(
        "$ nodes drain 1 --yes
           node 1 is draining",
    )
    .await?;
    assert_ne!(cluster.owner_of(&session).await?, 1);
    assert_eq!(
        state_of(&three.json("nodes list").await?, 1),
        Some("draining")
    );
    three
        .script(
            "$ nodes undrain 1
             $ nodes drain 1 --yes
             $ nodes remove 1 --yes",
        )
        .await?;
    assert_eq!(voters(&two).await?, [2, 3, 4]);
    cluster.kill9(1)?;
    three
        .script(
            "$ events --kind members-changed,leader-elected
               voters 2, 3, 4",
        )
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_admin_can_manage_sessions_and_statements() -> Result<()> {
    let stub = stub().await?;
    let (cluster, [one, two, three]) = start_cluster(&stub).await?;
    let session = session_owned_by(&cluster, 1).await?;
    two.script(&format!(
        r#"$ sessions show {session} -o json
             "ownerNode": 1
           $ sessions move {session} --to 2 --yes -o json
             "changed": true
             "ownerNode": 2
           $ sessions list --node 2 -o json
             "sessionId": "{session}"
           $ sessions rebalance --yes"#
    ))
    .await?;

    // Three statements that run until they are cancelled: the first by its id, the others by their session.
    let mut jobs = Vec::new();
    for _ in 0..3 {
        let job = cluster.api(1)?.submit(&session, &sql("hang")).await?;
        until_running(&stub, &job).await?;
        jobs.push(job.job_id);
    }
    let until_listed = async |options: &str, count| {
        let list = format!("statements list --session {session} {options}");
        until(&list, TIME_LIMIT, || async {
            Ok(one.json(&list).await?["statements"]
                .as_array()
                .map(Vec::len)
                == Some(count))
        })
        .await
    };
    // No registry command is committed meanwhile, so the node must compute the age from the current time.
    until_listed("--state running --running-longer-than 1s", 3).await?;
    let (first, last) = (&jobs[0], &jobs[2]);
    three
        .script(&format!(
            r#"$ statements cancel {first}
               $ statements cancel --session {session} --dry-run -o json
                 "{last}"
               $ statements cancel --all
                 exit 2
                 without confirmation
               $ statements show {last} -o json
                 "state": "running"
               $ statements cancel --session {session} --yes"#
        ))
        .await?;
    until_listed("--state running", 0).await?;

    one.script(&format!(
        r#"$ pools pause low-priority -o json
             "paused": true
           $ pools resume low-priority -o json
             "paused": false
           $ sessions close {session} --yes -o json
             clos
           $ events --session {session} -o json
             "kind":"session-created"
             "kind":"session-moved"
             "kind":"statement-ended""#
    ))
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_reports_the_problems_of_an_unhealthy_cluster() -> Result<()> {
    let stub = stub().await?;
    let (mut cluster, admins) = start_cluster(&stub).await?;
    let one = &admins[0];
    run_ok(cluster.api(1)?, "one", &sql("rows=1")).await?;
    one.until_script(&format!(
        "$ {DOCTOR}
           3 of 3 nodes answered
           no problems found"
    ))
    .await?;
    check_settings_change(cluster.api(2)?, &admins).await?;
    let follower = cluster.others(cluster.leader().await?)[0];
    let now = Utc::now();
    until(
        "a follower to have seen all nodes since",
        TIME_LIMIT,
        || async {
            let seen = Client::new(cluster.api(follower)?).get("cluster").await?;
            let last_seen = |at: usize| {
                seen["nodes"][at]["lastSeen"]
                    .as_str()?
                    .parse::<DateTime<Utc>>()
                    .ok()
            };
            Ok((0..3).all(|at| last_seen(at) > Some(now)))
        },
    )
    .await?;

    cluster.kill9(3)?;
    let ill = one
        .run(&format!("{DOCTOR} --output json"))
        .await?
        .expect(1)?;
    let report: Value = serde_json::from_str(&ill.out)?;
    assert_eq!(report["healthy"], false);
    let findings = report["findings"].as_array().context("no findings")?;
    let of = |check: &str| findings.iter().filter(|it| it["check"] == check).count();
    ensure!(of("nodes") > 0 && of("quorum") == 1, "{report}");
    assert_eq!(ill.err, "", "what is found is no error");

    cluster.kill9(2)?;
    one.script(&format!(
        "$ {DOCTOR}
           exit 1
           only 1 of 3 voters work"
    ))
    .await?;
    until("the dead nodes to be shown as down", TIME_LIMIT, || async {
        let status = one.json("status").await?;
        Ok([2, 3].map(|id| state_of(&status, id)) == [Some("down"); 2])
    })
    .await?;

    // A suspended node does not respond, so the outcome of the change is unknown.
    cluster.suspend(1)?;
    one.script(
        "$ pools pause default --timeout 1s
           exit 4
           the change may still take effect",
    )
    .await?;
    cluster.resume(1)?;
    cluster.kill9(1)?;
    one.script(
        "$ doctor
           exit 2
           no coordinator can be reached",
    )
    .await
}

/// A setting changes on every node without a restart. `doctor` reports that it differs from the configuration
/// file, and shows the command that removes the difference.
async fn check_settings_change(api: &Api, admins: &[Admin; 3]) -> Result<()> {
    admins[0]
        .script("$ settings set session.max-sessions 2")
        .await?;
    for admin in admins {
        until("the setting to be in force", TIME_LIMIT, || async {
            let listed = admin.json("settings list").await?;
            let mut settings = listed["settings"].as_array().into_iter().flatten();
            Ok(settings.any(|it| {
                it["name"] == "session.max-sessions" && it["value"] == 2 && it["file"] == 20
            }))
        })
        .await?;
    }
    let select = Submit::sql("SELECT 1");
    run_ok(api, "two", &select).await?;
    api.try_submit("three", &select, 0).await?.problem(429)?;
    admins[2]
        .until_script(&format!(
            "$ status
               2 of 2 (session.max-sessions)
             $ {DOCTOR},limits
               libra admin settings set session.max-sessions 20"
        ))
        .await?;
    admins[2]
        .script(
            "$ settings set session.max-sessions 20
             $ settings set node.http 127.0.0.1:1 scheduler.slots none
               exit 2
               in application.yml of each node
               a whole number from 1",
        )
        .await?;
    admins[2].until_script(&format!("$ {DOCTOR}")).await?;
    succeeded(&api.run("three", &select, TIME_LIMIT).await?)
}
