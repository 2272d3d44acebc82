//! What operators see of a node that cannot form or join a cluster. `raft/tests` and the simulation test the rules.

use anyhow::{Result, ensure};
use libra_tests::harness::Libra;

use super::{stub, three_nodes};
use crate::support::{assert_contains, until_dead, until_logged};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_logs_why_it_cannot_join_the_cluster() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).prepare().await?;
    cluster.spawn(1)?;
    cluster.spawn(2)?;
    for id in [1, 2] {
        until_logged(cluster.node(id)?, "waiting for").await?;
        ensure!(!cluster.api(id)?.ready().await, "node {id} is ready");
    }
    cluster.spawn(3)?;
    cluster.wait_ready().await?;

    let stranger = Libra::on(stub.connection_string())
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
    until_dead(&mut stranger).await?;
    assert_contains(&stranger.log()?, &["another", "libra"]);
    cluster.until_registries_equal().await
}
