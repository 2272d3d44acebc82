//! A node without a quorum refuses requests, except for reads that allow stale data. It recovers by itself.
//! The simulation checks how soon it refuses.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{Api, Reply, until_some};
use libra_tests::stub::conformance::probe::{Probe, new_id};
use tonic::Code;

use super::{TIME_LIMIT, assert_succeeded, sql, stub, three_nodes};
use crate::support::{run_ok, until_ready};

/// Checks that the node refuses reads and writes, instead of responding with stale data.
async fn check_all_refused(api: &Api, job: &str) -> Result<()> {
    let paths = [
        "sessions",
        "statements",
        "pools",
        &format!("statements/{job}"),
    ];
    try_join_all(paths.map(async |path| check_refused(&api.get(path).await?, path))).await?;
    let reply = api.try_submit("default", &sql("rows=1"), 0).await?;
    check_refused(&reply, "a submit")?;
    ensure!(
        reply.problem(503)?.outcome.is_none(),
        "nothing was sent: {}",
        reply.text()
    );
    Ok(())
}

fn check_refused(reply: &Reply, what: &str) -> Result<()> {
    reply.problem(503)?;
    let retry_after = reply.header("retry-after").map(str::parse::<u64>);
    ensure!(
        matches!(retry_after, Some(Ok(1..))),
        "{what}: {:?}",
        reply.headers
    );
    Ok(())
}

/// Checks that `?stale=true` returns stale data, and marks it. Returns the index of the last applied
/// log entry.
async fn check_stale_reads(api: &Api, job: &str) -> Result<u64> {
    let path = format!("statements/{job}?stale=true");
    let reply = api.get(&path).await?;
    reply.expect(&[200])?;
    ensure!(
        reply.header("libra-stale") == Some("true"),
        "{:?}",
        reply.headers
    );
    let index = reply.header("libra-applied-index").unwrap_or_default();
    for path in ["sessions?stale=true", "statements?stale=true", "cluster"] {
        api.get(path).await?.expect(&[200])?;
    }
    Ok(index.parse()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_rejects_requests_until_the_quorum_is_restored() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).start().await?;
    let ended = run_ok(cluster.any()?, "default", &sql("rows=5")).await?;
    let job = ended.job_id;
    let leader = cluster.leader().await?;
    let followers = cluster.others(leader);
    let (left, killed) = (followers[0], followers[1]);
    let before = check_stale_reads(cluster.api(left)?, &job).await?;

    cluster.kill9(leader)?;
    cluster.kill9(killed)?;
    let api = cluster.api(left)?.clone();
    check_all_refused(&api, &job).await?;
    ensure!(!api.ready().await, "it says that it is ready");
    let after = check_stale_reads(&api, &job).await?;
    ensure!(after >= before, "applied index {after} after {before}");

    cluster.restart(killed).await?;
    until_ready(&api).await?;
    assert_succeeded(&api.statement(&job).await?);
    run_ok(&api, "default", &sql("rows=5")).await?;
    cluster.restart(leader).await?;
    cluster.until_registries_equal().await
}

/// Without a report of the crash, this election takes at least 3 s. With default timings, a request waits for 2 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_waits_for_a_slow_election() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).set("libra.cluster.election-ms", "[1000, 3000]");
    let mut cluster = cluster.start().await?;
    let leader = cluster.leader().await?;
    cluster.kill9(leader)?;
    let survivor = cluster.api(cluster.others(leader)[0])?;
    survivor.get("pools").await?.expect(&[200]).map(drop)
}

/// A query of Spark Connect goes to Spark before its commit. The client's retry has the same id, and needs that run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_keeps_running_if_its_raft_commit_has_no_quorum() -> Result<()> {
    let stub = stub().await?;
    // A query goes ahead only if there is a spare slot for each node.
    let cluster = three_nodes(&stub).set("libra.scheduler.slots", 10);
    let mut cluster = cluster.start().await?;
    let leader = cluster.leader().await?;
    let survivor = cluster.others(leader)[0];
    let port = cluster.node(survivor)?.connect();
    let client = Probe::at(&format!("http://127.0.0.1:{port}")).await?;
    let opened = client.run("SELECT 1").await?;
    ensure!(opened.is_complete(), "{opened:?}");
    for node in cluster.others(survivor) {
        cluster.kill9(node)?;
    }

    let (operation, query) = (new_id(), sql("delay_ms=600000").code);
    let refused = client.execute(&operation, &query).await.rest().await;
    let code = refused.failure.as_ref().map(|it| it.code);
    ensure!(code == Some(Code::Unavailable), "{refused:?}");
    let runs = stub.executions_of(&operation).await?;
    ensure!(runs.len() == 1, "the query did not go ahead: {refused:?}");

    cluster.restart(leader).await?;
    let _attached = until_some("the retry to get a response", TIME_LIMIT, || async {
        let mut retry = client.execute(&operation, &query).await;
        Ok(retry.next().await.is_some().then_some(retry))
    })
    .await?;
    let runs = stub.executions_of(&operation).await?;
    ensure!(runs.len() == 1 && runs[0].outcome.is_none(), "{runs:?}");
    Ok(())
}
