//! Operators use the gRPC admin service with a generic client.

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::Cluster;
use tokio::process::Command;

use super::{stub, three_nodes};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/checks/admin_reflection.py");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn python_drives_every_call_by_reflection() -> Result<()> {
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
    let at = |port: u16| format!("127.0.0.1:{port}");
    let grpc = |cluster: &Cluster, id: u64| -> Result<String> { Ok(at(cluster.node(id)?.grpc())) };
    let python = std::env::var("LIBRA_TEST_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let output = Command::new(python)
        .arg(SCRIPT)
        .arg(cluster.api(1)?.base())
        .arg(fourth.to_string())
        .args([grpc(&cluster, fourth)?, grpc(&fresh, 1)?])
        .args([grpc(&cluster, 1)?, grpc(&cluster, 2)?, grpc(&cluster, 3)?])
        .stdin(Stdio::null())
        .output()
        .await
        .context("LIBRA_TEST_PYTHON cannot be run; it needs tests/requirements.txt")?;
    let told = String::from_utf8_lossy(&output.stdout);
    println!("{told}");
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{said}\n{told}");
    Ok(())
}
