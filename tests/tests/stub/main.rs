//! Tests of coordinators as processes, with the stub in place of Spark.

mod admin_cli;
mod agents;
mod black_box;
mod chaos;
mod cluster;
mod dev;
mod failover;
mod flood;
mod haproxy;
mod lineage;
mod livy;
mod nginx;
mod pools;
mod probes;
mod readers;
mod recovery;
mod releases;
mod security;
mod server;
mod servers;
mod spark_conformance;
mod sql;
mod support;
mod telemetry;
mod tls;
mod whole_results;

use anyhow::Result;
use libra_tests::harness::{State, Statement};
use libra_tests::load::RetryingClients;

/// `doctor` without the checks of the machine or the build: a test must pass on a slow or nearly full disk.
const DOCTOR: &str = "doctor --ignore versions,disk,fsync";

#[track_caller]
fn assert_succeeded(statement: &Statement) {
    assert_eq!(statement.state, State::Succeeded, "{:?}", statement.error);
}

/// Stops the clients. Checks that no request has failed twice, and that each statement has ended as expected.
async fn finish_load(load: RetryingClients) -> Result<()> {
    let tally = load.finish().await?;
    assert_eq!((tally.failed, tally.wrong), (Vec::new(), Vec::new()));
    Ok(())
}
