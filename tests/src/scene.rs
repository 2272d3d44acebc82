//! Common setup of test suites: a stub with its ledger, a cluster in front of it, and statements
//! with unique markers.
//!
//! **Invariant:** the stub counts what ran, never Libra.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use chrono::Utc;

use crate::harness::{
    Cluster, ClusterBuilder, Marker, State, Statement, Submit, built_binary, until,
};
use crate::stub::engine::Settings;
use crate::stub::process::StubProcess;

/// Time limit for everything that should be quick, even on a busy machine.
pub const TIME_LIMIT: Duration = Duration::from_secs(40);

/// An address without a Spark server, for coordinators that launch their own servers.
pub const NOWHERE: &str = "sc://127.0.0.1:1";

/// Runs a test that midnight (UTC) would spoil. If midnight comes, the test starts again.
///
/// # Errors
/// If the test fails within one day.
pub async fn within_one_day(test: impl AsyncFn() -> Result<()>) -> Result<()> {
    let today = Utc::now().date_naive();
    let is_today = || Utc::now().date_naive() == today;
    let midnight = async {
        while is_today() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        result = Box::pin(test()) => if is_today() {
            return result;
        },
        () = midnight => {}
    }
    Box::pin(test()).await
}

/// Starts a stub as a process.
///
/// # Errors
/// If its binary is missing or does not start.
pub async fn stub() -> Result<Arc<StubProcess>> {
    let binary = built_binary("stub-spark")?;
    Ok(Arc::new(
        StubProcess::start(&binary, &Settings::default()).await?,
    ))
}

/// Options of a cluster of three nodes in front of a stub.
#[must_use]
pub fn three_nodes(stub: &StubProcess) -> ClusterBuilder {
    Cluster::on(stub.connection_string())
}

/// A statement with a directive for the stub and a unique marker.
#[must_use]
pub fn sql(directive: &str) -> Submit {
    Submit::sql(format!("/* stub: {directive} */ SELECT {}", Marker::new()))
}

/// Creates a working session that node `owner` owns, by trying session ids.
///
/// # Errors
/// If no session gets this owner.
pub async fn session_owned_by(cluster: &Cluster, owner: u64) -> Result<String> {
    for n in 0..cluster.ids().len() * 4 {
        let session = format!("of-{owner}-{n}");
        let first = Submit::sql("SELECT 1");
        let first = cluster.any()?.run(&session, &first, TIME_LIMIT).await?;
        ensure!(first.state == State::Succeeded, "{:?}", first.error);
        if cluster.owner_of(&session).await? == owner {
            return Ok(session);
        }
    }
    bail!("no session came to node {owner}")
}

/// Waits until the stub has begun a statement.
///
/// # Errors
/// If that takes too long.
pub async fn until_running(stub: &StubProcess, statement: &Statement) -> Result<()> {
    until("Spark to run the statement", TIME_LIMIT, || async {
        let runs = stub.executions_of(&statement.operation_id).await?;
        Ok(!runs.is_empty())
    })
    .await
}

/// Checks that every operation ran at most once.
///
/// # Errors
/// If an operation ran twice.
pub async fn nothing_ran_twice(stub: &StubProcess) -> Result<()> {
    let mut operations = BTreeSet::new();
    for execution in stub.executions().await? {
        let (id, code) = (execution.operation_id, execution.code);
        ensure!(operations.insert(id.clone()), "{id} ran twice: {code}");
    }
    Ok(())
}

/// Number of repetitions of a measurement: `LIBRA_TEST_REPEATS`, or `few` by default.
///
/// # Errors
/// If the variable is not a number.
pub fn repeats(few: usize) -> Result<usize> {
    match std::env::var("LIBRA_TEST_REPEATS") {
        Ok(text) => Ok(text.parse()?),
        Err(_) => Ok(few),
    }
}

/// Checks that a statement succeeded.
///
/// # Errors
/// If the statement failed.
pub fn succeeded(statement: &Statement) -> Result<()> {
    let (job, state, error) = (&statement.job_id, statement.state, &statement.error);
    ensure!(state == State::Succeeded, "{job} {state}: {error:?}");
    Ok(())
}
