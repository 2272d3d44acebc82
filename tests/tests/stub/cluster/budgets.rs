//! A pool's daily budget holds on every node, also after the death of the leader.

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Api, State, Statement, until};
use libra_tests::scene::within_one_day;
use serde_json::json;

use super::{TIME_LIMIT, sql, stub, three_nodes, until_running};
use crate::support::{Client, scrape, until_ready};

fn request(key: &str) -> String {
    let body = json!(sql("rows=1"));
    format!("POST sessions/default/statements?wait=0 Idempotency-Key:{key} {body}")
}

async fn until_charged(api: &Api, seconds: u64) -> Result<()> {
    let line = format!("libra_pool_budget_used_core_seconds{{pool=\"default\"}} {seconds}\n");
    until(&line, TIME_LIMIT, || async {
        Ok(scrape(api).await?.contains(&line))
    })
    .await?;
    Ok(())
}

/// Checks that the node refuses a new statement, and finds the one that `repeated` has created.
async fn check_refusal(api: &Api, repeated: &str, accepted: &Statement) -> Result<()> {
    let client = Client::new(api);
    let reply = client.send(&request("new")).await?;
    ensure!(reply.problem(429)?.code == "budget-exceeded");
    ensure!(reply.text().contains("resets at 00:00 UTC"));
    let seconds: u64 = reply.header("retry-after").context("no delay")?.parse()?;
    ensure!((1..=86_400).contains(&seconds));
    ensure!(client.json(repeated).await?["jobId"] == *accepted.job_id);
    Ok(())
}

async fn use_up_budget_and_kill_leader() -> Result<()> {
    let stub = stub().await?;
    stub.configure(json!({"operations": {"next": 1, "operations": {}}}))
        .await?;
    let mut cluster = three_nodes(&stub).start().await?;
    let client = Client::new(cluster.any()?);
    client
        .json(r#"PATCH pools/default {"maxCoreSecondsPerDay": 10, "maxRunning": 1}"#)
        .await?;
    let running = cluster.any()?.submit("default", &sql("hang")).await?;
    until_running(&stub, &running).await?;
    let repeated = request("accepted");
    let queued: Statement = client.send(&repeated).await?.json(&[202])?;
    let report = |core_ms: u64| {
        let operation = json!({
            "runningTasks": 0, "coreMs": core_ms, "readBytes": 0, "writtenBytes": 0, "shuffleBytes": 0,
            "spillBytes": 0, "tasks": 3, "failedTasks": 0,
        });
        stub.configure(
            json!({"operations": {"next": 1, "operations": {&running.operation_id: operation}}}),
        )
    };
    report(10_000).await?;
    for node in cluster.running() {
        until_charged(cluster.api(node)?, 10).await?;
        check_refusal(cluster.api(node)?, &repeated, &queued).await?;
    }

    let leader = cluster.leader().await?;
    cluster.kill9(leader)?;
    report(13_000).await?;
    until_charged(cluster.any()?, 13).await?;
    cluster.restart(leader).await?;
    for node in cluster.running() {
        until_ready(cluster.api(node)?).await?;
        until_charged(cluster.api(node)?, 13).await?;
        check_refusal(cluster.api(node)?, &repeated, &queued).await?;
    }

    let api = cluster.any()?;
    ensure!(api.statement(&running.job_id).await?.state == State::Running);
    api.cancel("default", &running.job_id).await?;
    ensure!(api.ended(&queued.job_id, TIME_LIMIT).await?.state == State::Succeeded);
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_budget_holds_on_all_nodes_although_the_leader_dies() -> Result<()> {
    within_one_day(use_up_budget_and_kill_leader).await
}
