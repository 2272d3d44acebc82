//! A node without a quorum refuses requests in time, except for reads that allow stale data. It recovers by itself.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::harness::{Api, Flow, Reply, sleep_for, until};

use super::{TIME_LIMIT, assert_succeeded, sql, stub, three_nodes};

/// A request may wait 2 s for a leader. The rest is tolerance.
const REFUSED_WITHIN: Duration = Duration::from_millis(2_000 + 700);

/// Checks that the node refuses reads and writes, instead of responding with stale data.
async fn check_all_refused(api: &Api, job: &str) -> Result<()> {
    for path in [
        "sessions",
        "statements",
        "pools",
        &format!("statements/{job}"),
    ] {
        let (reply, took) = timed(api.get(path)).await?;
        check_refused(&reply, took, path)?;
    }
    let (reply, took) = timed(api.try_submit("default", &sql("rows=1"), 0)).await?;
    check_refused(&reply, took, "a submit")?;
    ensure!(
        reply.problem(503)?.outcome.is_none(),
        "nothing was sent: {}",
        reply.text()
    );
    Ok(())
}

async fn timed(answer: impl Future<Output = Result<Reply>>) -> Result<(Reply, Duration)> {
    let began = Instant::now();
    Ok((answer.await?, began.elapsed()))
}

fn check_refused(reply: &Reply, took: Duration, what: &str) -> Result<()> {
    let problem = reply.problem(503)?;
    ensure!(took <= REFUSED_WITHIN, "{what}: {took:?} for {problem:?}");
    let retry_after = reply.header("retry-after").map(str::parse::<u64>);
    ensure!(
        matches!(retry_after, Some(Ok(1..))),
        "{what}: {:?}",
        reply.headers
    );
    println!("{what}: {} after {took:.2?}", problem.code);
    Ok(())
}

/// Checks that `?stale=true` returns stale data at once, and marks it. Returns the index of the last applied
/// log entry.
async fn check_stale_reads(api: &Api, job: &str) -> Result<u64> {
    let path = format!("statements/{job}?stale=true");
    let (reply, took) = timed(api.get(&path)).await?;
    reply.expect(&[200])?;
    ensure!(
        took < Duration::from_millis(500),
        "at once, not after {took:?}"
    );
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
async fn long_without_quorum_a_node_refuses_in_time_and_with_quorum_it_serves_again() -> Result<()>
{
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
    // The node notices the loss of the leader after an election timeout. Until then it may wait for the old leader.
    check_all_refused(&api, &job).await?;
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_leader_that_is_cut_off_answers_nothing_as_new() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).proxied().start().await?;
    let first = cluster
        .any()?
        .run("default", &sql("rows=5"), TIME_LIMIT)
        .await?;
    let old = cluster.leader().await?;
    for flow in [Flow::Cut, Flow::Held] {
        let cut_off = cluster.leader().await?;
        cluster.links().around(cut_off, flow);
        let others = cluster.others(cut_off);
        let served = until("the others to serve", TIME_LIMIT, || async {
            let reply = cluster
                .api(others[0])?
                .try_submit("default", &sql("rows=1"), 0)
                .await?;
            Ok(reply.status.is_success())
        });
        served.await?;
        // Since the others have a new leader, this node is no longer the leader.
        let api = cluster.api(cut_off)?;
        check_all_refused(api, &first.job_id).await?;
        check_stale_reads(api, &first.job_id).await?;
        cluster.links().heal();
        until("the node to serve again", TIME_LIMIT, || async {
            Ok(api.ready().await)
        })
        .await?;
    }
    println!("first led by {old}");
    let newest = cluster.api(1)?.statements("limit=1").await?;
    cluster
        .api(1)?
        .ended(&newest.statements[0].job_id, TIME_LIMIT)
        .await?;
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_hears_but_is_not_heard_does_not_stop_the_cluster() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).proxied().start().await?;
    let leader = cluster.leader().await?;
    let followers = cluster.others(leader);
    let (mute, other) = (followers[0], followers[1]);
    for id in [leader, other] {
        cluster.links().one_way(mute, id, Flow::Held);
    }
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(4) {
        let reply = cluster
            .api(other)?
            .try_submit("default", &sql("rows=1"), 5)
            .await?;
        reply.expect(&[200, 202])?;
        sleep_for(Duration::from_millis(50)).await;
    }
    assert_eq!(
        cluster.leader().await?,
        leader,
        "it lost its leader for nothing"
    );
    cluster.links().heal();
    let api = cluster.api(mute)?;
    until("the node to serve again", TIME_LIMIT, || async {
        Ok(api.ready().await)
    })
    .await?;
    assert_succeeded(&api.run("default", &sql("rows=1"), TIME_LIMIT).await?);
    Ok(())
}
