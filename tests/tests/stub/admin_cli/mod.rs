//! `libra admin` against real coordinators: the effects of the commands, and their error messages.
//!
//! **Invariant:** the tests run commands as processes, and check only exit code and output.

mod cluster;
mod doctor;
mod errors;
mod files;
mod server_groups;
mod shown;

use anyhow::{Context, Result};
use libra_tests::harness::{Cluster, CommandOutput, libra};
use serde_json::Value;

/// Runs `libra admin LINE` against one node of a cluster.
async fn run_admin(cluster: &Cluster, node: u64, line: &str) -> Result<CommandOutput> {
    run_admin_at(&grpc_address(cluster, node)?, line).await
}

/// Like [`run_admin`], with `--output json`. Returns the parsed output.
async fn admin_json(cluster: &Cluster, node: u64, line: &str) -> Result<Value> {
    let ended = run_admin(cluster, node, &format!("{line} --output json")).await?;
    ended.json().with_context(|| line.to_owned())
}

async fn run_admin_at(endpoint: &str, line: &str) -> Result<CommandOutput> {
    let words = ["admin", "--endpoint", endpoint].into_iter();
    let words: Vec<&str> = words.chain(line.split(' ')).collect();
    libra(&words).await
}

fn grpc_address(cluster: &Cluster, node: u64) -> Result<String> {
    Ok(format!("127.0.0.1:{}", cluster.node(node)?.grpc()))
}
