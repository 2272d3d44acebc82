//! Failover of three nodes with a real Spark. Spark itself counts what it ran.
//!
//! Needs what `tests/run real` provides. Tests named `long_*` run only by `tests/run long`.
//!
//! **Invariant:** all tests share one real Spark. Markers in the plans distinguish their executions.
#![expect(
    clippy::print_stdout,
    reason = "shown by the test runner when a test fails, or when it is asked for"
)]

mod all;
mod bytes;
mod kills;
mod many;
mod paused;
mod rolling;

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use libra_tests::harness::{Cluster, ClusterBuilder, SharedSpark, State, Statement, Submit};

/// Time limit for a statement of 20 s, even on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(90);

/// Options of a cluster of three nodes in ISOLATED mode.
fn three_nodes(spark: &SharedSpark) -> ClusterBuilder {
    Cluster::on(&spark.endpoint).isolated(40)
}

fn succeeded(statement: &Statement) -> Result<()> {
    let (job, state, error) = (&statement.job_id, statement.state, &statement.error);
    ensure!(state == State::Succeeded, "{job} {state}: {error:?}");
    Ok(())
}

/// Creates a working session that node `wanted` owns, by trying session ids.
async fn session_owned_by(cluster: &Cluster, wanted: u64) -> Result<String> {
    for n in 0..12 {
        let session = format!("of-{wanted}-{n}");
        let first = Submit::sql("SELECT 1");
        succeeded(&cluster.any()?.run(&session, &first, TIME_LIMIT).await?)?;
        if cluster.owner_of(&session).await? == wanted {
            return Ok(session);
        }
    }
    bail!("no session came to node {wanted}")
}
