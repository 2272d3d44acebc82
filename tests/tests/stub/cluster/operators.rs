//! Operators use the gRPC admin service with a generic client.

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::python_with_kit;
use tokio::process::Command;

use super::{stub, three_nodes};
use crate::support::Admin;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/checks/admin_reflection.py");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_python_client_calls_every_admin_rpc_through_reflection() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(8).start().await?;
    let fourth = cluster.prepare_new_node().await?;
    cluster.spawn(fourth)?;
    let fresh = three_nodes(&stub)
        .nodes(1)
        .set("libra.cluster.name", "fresh")
        .isolated(8)
        .start()
        .await?;
    let python = std::env::var("LIBRA_TEST_PYTHON").context("LIBRA_TEST_PYTHON is not set")?;
    let nodes = [
        cluster.node(fourth)?,
        fresh.node(1)?,
        cluster.node(1)?,
        cluster.node(2)?,
        cluster.node(3)?,
    ];
    let status = Command::from(python_with_kit(python.as_ref()))
        .args([SCRIPT, cluster.api(1)?.base(), &fourth.to_string()])
        .args(nodes.map(|node| Admin::of(node).endpoint))
        .status()
        .await?;
    ensure!(status.success(), "{status}");
    Ok(())
}
