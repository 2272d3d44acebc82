//! `waitingFor`: all nodes report the same reason why a statement waits.

use anyhow::{Context as _, Result};
use libra_proto::admin::WaitReason;
use libra_tests::harness::{Cluster, State, Submit, until};
use libra_tests::stub::net::Mode;
use serde_json::{Value, json};

use super::{TIME_LIMIT, assert_succeeded, sql, stub, three_nodes, until_running};
use crate::support::Admin;

/// Waits until all nodes report this reason, and this number of statements ahead.
async fn until_all_report(
    cluster: &Cluster,
    job: &str,
    reason: WaitReason,
    ahead: u64,
) -> Result<()> {
    let what = format!("all nodes to say that {job} waits for {reason:?}, {ahead} ahead");
    until(&what, TIME_LIMIT, || async {
        for id in cluster.ids() {
            let statement = cluster.api(id)?.statement(job).await?;
            let waiting = statement.waiting_for;
            if waiting.map(|it| (it.reason, it.ahead)) != Some((reason, ahead)) {
                return Ok(false);
            }
        }
        Ok(true)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_reports_why_a_statement_waits() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub)
        .set("libra.scheduler.slots", 1)
        .start()
        .await?;
    let running = cluster.any()?.submit("default", &sql("hang")).await?;
    until_running(&stub, &running).await?;
    let first = cluster.any()?.submit("default", &sql("rows=1")).await?;
    let second = cluster.api(2)?.submit("default", &sql("rows=1")).await?;
    until(
        "a running statement to wait for nothing",
        TIME_LIMIT,
        || async {
            let running = cluster.any()?.statement(&running.job_id).await?;
            Ok(running.waiting_for.is_none())
        },
    )
    .await?;
    assert!(
        second.waiting_for.is_some(),
        "the answer to a submit says it"
    );
    until_all_report(&cluster, &first.job_id, WaitReason::Slot, 0).await?;
    until_all_report(&cluster, &second.job_id, WaitReason::Slot, 1).await?;

    let admin = Admin::of(cluster.node(3)?);
    admin.script("$ pools pause default").await?;
    until_all_report(&cluster, &second.job_id, WaitReason::PoolPaused, 1).await?;
    let pools = cluster.api(1)?.pools().await?.pools;
    let default = pools.iter().find(|pool| pool.name == "default");
    assert_eq!(default.context("default")?.state, "paused");
    admin.script("$ pools resume default").await?;

    stub.set_net(Mode::Refuse).await?;
    until_all_report(&cluster, &second.job_id, WaitReason::SparkUnreachable, 1).await?;
    stub.set_net(Mode::Open).await?;
    until_all_report(&cluster, &second.job_id, WaitReason::Slot, 1).await?;

    cluster.any()?.cancel("default", &running.job_id).await?;
    let ended = cluster.any()?.ended(&second.job_id, TIME_LIMIT).await?;
    assert_eq!(ended.waiting_for, None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_statement_is_reported_as_a_blocker_until_it_frees_its_slot() -> Result<()> {
    let of = |user: &str, directive: &str| Submit {
        user: Some(user.to_owned()),
        ..sql(directive)
    };
    let stub = stub().await?;
    stub.configure(json!({"ignores_interrupts": true})).await?;
    let cluster = three_nodes(&stub)
        .set("libra.scheduler.slots", 1)
        // Otherwise Bob's first statement would not wait.
        .set("libra.scheduler.express-slots", 0)
        .start()
        .await?;
    let runaway = cluster.any()?.submit("default", &of("ann", "hang")).await?;
    until_running(&stub, &runaway).await?;
    cluster.any()?.cancel("default", &runaway.job_id).await?;
    let ended = cluster.api(2)?.ended(&runaway.job_id, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Cancelled);
    assert_eq!(ended.spark_busy, Some(true));

    let bobs = of("bob", "rows=1");
    let waits = cluster.api(3)?.submit("default", &bobs).await?;
    until_all_report(&cluster, &waits.job_id, WaitReason::SparkBusy, 0).await?;
    let waiting = cluster.api(2)?.statement(&waits.job_id).await?.waiting_for;
    assert_eq!(
        waiting.context("it runs")?.job_ids,
        [runaway.job_id.as_str()]
    );

    stub.configure(json!({"ignores_interrupts": false})).await?;
    assert_succeeded(&cluster.any()?.ended(&waits.job_id, TIME_LIMIT).await?);
    let freed = cluster.any()?.statement(&runaway.job_id).await?;
    assert_eq!(freed.spark_busy, None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_reports_the_write_that_blocks_a_running_statement() -> Result<()> {
    let stub = stub().await?;
    let report = async |operations: Value| {
        let answer = json!({"next": 1, "operations": operations});
        stub.configure(json!({"operations": answer})).await
    };
    report(json!({})).await?;
    let cluster = three_nodes(&stub).start().await?;
    let writer = cluster.any()?.submit("default", &sql("hang")).await?;
    let second = cluster.any()?.submit("default", &sql("hang")).await?;
    until_running(&stub, &writer).await?;
    until_running(&stub, &second).await?;
    let table = "spark_catalog.default.t";
    let waits_for = json!({"table": table, "operations": [&writer.operation_id]});
    report(json!({&second.operation_id: {"waitsFor": waits_for}})).await?;
    until_all_report(&cluster, &second.job_id, WaitReason::Table, 1).await?;
    let waiting = cluster.any()?.statement(&second.job_id).await?.waiting_for;
    let waiting = waiting.context("it waits")?;
    assert_eq!(waiting.table.as_deref(), Some(table));
    assert_eq!(waiting.job_ids, [writer.job_id]);

    report(json!({&second.operation_id: {"runningTasks": 1}})).await?;
    until("the statement to go on", TIME_LIMIT, || async {
        let statement = cluster.any()?.statement(&second.job_id).await?;
        Ok(statement.waiting_for.is_none())
    })
    .await
}
