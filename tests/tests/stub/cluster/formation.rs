//! Nodes form exactly one cluster by themselves, in whatever order they start.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, Profile, until};

use super::{TIME_LIMIT, sql, stub, three_nodes};

const LONGEST_PAUSE: Duration = Duration::from_millis(700);

/// Checks that all nodes are in one new cluster: same leader, same members, same registry.
async fn check_one_cluster(cluster: &Cluster) -> Result<()> {
    let leader = cluster.leader().await?;
    until(
        "all nodes to name one leader and all members",
        TIME_LIMIT,
        || async {
            let mut seen = BTreeSet::new();
            for id in cluster.ids() {
                let status = cluster.status(id).await?;
                let voters: Vec<_> = status
                    .members
                    .iter()
                    .filter(|member| member.voter)
                    .map(|member| member.node_id)
                    .collect();
                seen.insert((status.leader, voters));
            }
            Ok(seen == BTreeSet::from([(leader, cluster.ids())]))
        },
    )
    .await?;
    let submitted = cluster.api(1)?.submit("default", &sql("rows=1")).await?;
    ensure!(submitted.job_id == "job-1", "{submitted:?}");
    cluster.any()?.ended(&submitted.job_id, TIME_LIMIT).await?;
    for id in cluster.ids() {
        cluster.api(id)?.statement("job-1").await?;
    }
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_killed_while_it_forms_forms_once_all_the_same() -> Result<()> {
    let stub = stub().await?;
    for seed in 0..3 {
        let mut cluster = three_nodes(&stub).profile(Profile::Fast).prepare().await?;
        cluster.start_in_order(seed, LONGEST_PAUSE / 4).await?;
        for id in cluster.ids() {
            cluster.kill9(id)?;
        }
        cluster.start_in_order(seed + 100, LONGEST_PAUSE).await?;
        cluster.wait_ready().await?;
        check_one_cluster(&cluster).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_three_do_not_form_a_cluster_and_say_what_they_wait_for() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).profile(Profile::Fast).prepare().await?;
    cluster.spawn(1)?;
    cluster.spawn(2)?;
    libra_tests::harness::sleep_for(Duration::from_secs(3)).await;
    for id in [1, 2] {
        ensure!(!cluster.api(id)?.ready().await, "node {id} is ready");
        ensure!(
            cluster.node_mut(id)?.exited()?.is_none(),
            "node {id} gave up"
        );
        // The log names the nodes that it waits for.
        let log = cluster.node(id)?.log()?;
        ensure!(
            log.contains("waiting for"),
            "node {id} does not say what it waits for"
        );
    }
    cluster.spawn(3)?;
    cluster.wait_ready().await?;
    check_one_cluster(&cluster).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_cluster_is_refused_and_told_why() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).profile(Profile::Fast).start().await?;
    let stranger = libra_tests::harness::Libra::on(stub.connection_string())
        .name("the stranger")
        .set("libra.cluster.name", "another")
        .set("libra.node.id", 4);
    let stranger = [1, 2, 3].into_iter().try_fold(stranger, |stranger, id| {
        let address = format!("127.0.0.1:{}", cluster.node(id)?.grpc());
        anyhow::Ok(stranger.set(&format!("libra.cluster.peers.{id}"), address))
    })?;
    let port = libra_tests::harness::free_port()?;
    let stranger = stranger
        .grpc(port)
        .set("libra.cluster.peers.4", format!("127.0.0.1:{port}"));
    let mut stranger = stranger.prepare()?;
    stranger.spawn()?;
    until("the stranger to give up", TIME_LIMIT, || {
        let exited = stranger.exited();
        async move { Ok(exited?.is_some_and(|status| !status.success())) }
    })
    .await?;
    let log = stranger.log()?;
    ensure!(
        log.contains("another") && log.contains("libra"),
        "no reason: {log}"
    );
    check_one_cluster(&cluster).await
}
