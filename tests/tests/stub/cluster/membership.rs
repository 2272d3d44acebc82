//! Nodes that join and leave while clients work.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use libra_proto::admin::{DrainNodeRequest, UndrainNodeRequest};
use libra_tests::harness::{Cluster, until};
use libra_tests::load::RetryingClients;

use super::{TIME_LIMIT, nothing_ran_twice, sql, stub, three_nodes};
use crate::support::{run_ok, until_dead, until_logged, until_ready};

const CLIENTS: usize = 5;

async fn voters(cluster: &Cluster, via: u64) -> Result<BTreeSet<u64>> {
    let members = cluster.status(via).await?.members;
    let voters = members.iter().filter(|member| member.voter);
    Ok(voters.map(|member| member.node_id).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_need_at_most_one_retry_while_a_node_is_replaced() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(CLIENTS + 4).start().await?;
    let kept = run_ok(cluster.api(1)?, "kept", &sql("rows=3000 row_bytes=50")).await?;
    let bytes = cluster.api(1)?.arrow(&kept.job_id).await?;
    let load = RetryingClients::begin(&cluster.apis(), CLIENTS, true);
    load.until_each_client_progressed(TIME_LIMIT).await?;

    check_drain(&cluster, cluster.leader().await?).await?;
    let fourth = cluster.prepare_new_node().await?;
    cluster.spawn(fourth)?;
    cluster.add(2, fourth).await?;
    cluster.promote(3, fourth).await?;
    cluster.until_voter(fourth).await?;
    cluster.node_mut(fourth)?.until_ready(TIME_LIMIT).await?;
    assert_eq!(
        voters(&cluster, fourth).await?,
        BTreeSet::from([1, 2, 3, 4])
    );

    cluster.remove(2, 1).await?;
    let wanted = BTreeSet::from([2, 3, 4]);
    until("the first node to be gone", TIME_LIMIT, || async {
        let sessions = cluster.api(2)?.sessions().await?.sessions;
        let have_moved = sessions.iter().all(|it| it.owner.node_id != 1);
        Ok(voters(&cluster, 3).await? == wanted && have_moved)
    })
    .await?;
    cluster.kill9(1)?;
    let before = load.so_far().succeeded;
    until("some more load", TIME_LIMIT, || async {
        Ok(load.so_far().succeeded > before + CLIENTS)
    })
    .await?;
    crate::finish_load(load).await?;

    for id in cluster.running() {
        ensure!(
            cluster.api(id)?.arrow(&kept.job_id).await? == bytes,
            "node {id}"
        );
    }
    nothing_ran_twice(&stub).await?;

    // Node 1 was removed from its cluster. When it starts again, it says so in its log and ends.
    cluster.spawn(1)?;
    until_dead(cluster.node_mut(1)?).await?;
    until_logged(cluster.node(1)?, "removed from its cluster").await?;
    for (id, view) in cluster.views().await {
        let ids: Vec<u64> = view.nodes.iter().map(|node| node.node_id).collect();
        assert_eq!(ids, [2, 3, 4], "node {id}");
    }
    cluster.until_registries_equal().await?;
    // The new node is a full member: with one old node it is a quorum.
    let old = cluster.others(fourth)[0];
    cluster.kill9(old)?;
    until_ready(cluster.api(fourth)?).await?;
    run_ok(cluster.api(fourth)?, "kept", &sql("rows=1")).await?;
    Ok(())
}

/// Checks that a drained node is not ready until it takes sessions again.
async fn check_drain(cluster: &Cluster, node_id: u64) -> Result<()> {
    let mut admin = cluster.admin(cluster.others(node_id)[0]).await?;
    for changes in [true, false] {
        let drained = admin.drain_node(DrainNodeRequest { node_id }).await?;
        assert_eq!(drained.into_inner().changed, changes);
    }
    let api = cluster.api(node_id)?;
    until("it not to be ready", TIME_LIMIT, || async {
        Ok(!api.ready().await)
    })
    .await?;
    admin.undrain_node(UndrainNodeRequest { node_id }).await?;
    until_ready(api).await
}
