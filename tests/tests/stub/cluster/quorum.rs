//! A node without a quorum refuses requests, except for reads that allow stale data. It recovers by itself.
//! The simulation checks how soon it refuses.

use anyhow::{Result, ensure};
use libra_tests::harness::{Api, Reply, until};

use super::{TIME_LIMIT, assert_succeeded, sql, stub, three_nodes};

/// Checks that the node refuses reads and writes, instead of responding with stale data.
async fn check_all_refused(api: &Api, job: &str) -> Result<()> {
    for path in [
        "sessions",
        "statements",
        "pools",
        &format!("statements/{job}"),
    ] {
        check_refused(&api.get(path).await?, path)?;
    }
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
async fn without_quorum_a_node_refuses_and_with_quorum_it_serves_again() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).start().await?;
    let ended = cluster
        .any()?
        .run("default", &sql("rows=5"), TIME_LIMIT)
        .await?;
    assert_succeeded(&ended);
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
    until("the node to serve again", TIME_LIMIT, || async {
        Ok(api.ready().await)
    })
    .await?;
    assert_succeeded(&api.statement(&job).await?);
    assert_succeeded(&api.run("default", &sql("rows=5"), TIME_LIMIT).await?);
    cluster.restart(leader).await?;
    cluster.until_registries_equal().await
}
