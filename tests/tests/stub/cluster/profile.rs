//! Every node says why a statement was slow, also when Spark no longer knows it.

use anyhow::{Result, ensure};
use libra_api::Profile;
use libra_tests::harness::{Api, until};
use libra_tests::stub::conformance::probe::Probe;
use serde_json::{Value, json};

use super::{TIME_LIMIT, assert_succeeded, sql, stub, three_nodes};

/// A plan that reads a table in one stage.
fn plans() -> Value {
    let name = "Scan parquet spark_catalog.default.orders";
    let scan =
        json!({"id": 0, "name": name, "description": name, "rows": 9, "stages": [4], "inputs": []});
    let stage = json!({"stageId": 4, "waitMs": 0, "timeMs": 1_200, "tasks": 8, "spillBytes": 0});
    json!({"plans": [[scan]], "stages": [stage], "coreWaitMs": 0})
}

async fn slowest_step(api: &Api, job: &str) -> Result<String> {
    let profile = api.get(&format!("statements/{job}/profile")).await?;
    Ok(profile.json::<Profile>(&[200])?.slowest_step)
}

/// Whether the page of a statement has its plan. Spark is not asked for it.
async fn is_kept(api: &Api, job: &str) -> Result<bool> {
    let page = format!("/statements/{job}");
    let page = api.get_as(&page, "text/html").await?;
    Ok(page.text().contains("reading <code>orders</code>"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_profile_of_a_slow_statement_survives_a_spark_restart() -> Result<()> {
    let stub = stub().await?;
    let none = json!({"next": 1, "operations": {}});
    stub.configure(json!({"operations": none, "plans": plans()}))
        .await?;
    let cluster = three_nodes(&stub).start().await?;
    let (short, long) = (sql("rows=1"), sql("delay_ms=1500"));
    let short = cluster.any()?.run("default", &short, TIME_LIMIT).await?;
    let long = cluster.any()?.submit("default", &long).await?;
    let operation = json!({
        "runningTasks": 0, "coreMs": 1_200, "readBytes": 0, "writtenBytes": 0, "shuffleBytes": 0, "spillBytes": 0,
        "tasks": 8, "failedTasks": 0,
    });
    let operations = json!({"next": 1, "operations": {&long.operation_id: operation}});
    stub.configure(json!({"operations": operations})).await?;
    let long = cluster.any()?.ended(&long.job_id, TIME_LIMIT).await?;
    for statement in [&short, &long] {
        assert_succeeded(statement);
        let text = slowest_step(cluster.any()?, &statement.job_id).await?;
        ensure!(text.contains("reading `orders`"), "{text}");
    }
    for api in cluster.apis() {
        until("the node to keep the plan", TIME_LIMIT, || {
            is_kept(&api, &long.job_id)
        })
        .await?;
    }
    // Another user cannot get at the plan by choosing the same operation id.
    let port = cluster.node(cluster.leader().await?)?.connect();
    let hostile = Probe::at(&format!("http://127.0.0.1:{port}")).await?;
    let read = hostile.read_all(&long.operation_id, "SELECT 1").await?;
    let refusal = read.failure.map(|it| it.message).unwrap_or_default();
    ensure!(refusal.contains("no other user"), "{refusal}");
    stub.restart_driver().await?;
    for api in cluster.apis() {
        let text = slowest_step(&api, &long.job_id).await?;
        ensure!(text.contains("reading `orders`"), "{text}");
        let forgotten = format!("statements/{}/profile", short.job_id);
        api.get(&forgotten).await?.expect(&[404])?;
    }
    Ok(())
}
