//! Telemetry of a cluster: the trace of a statement over three nodes, log lines for changes of state, and the
//! metrics in `deploy/METRICS.md`.
//!
//! **Invariant:** the tests read only what operators can see: a collector, the logs and `/actuator/prometheus`.

mod logs;
mod metrics;
mod otlp;
mod traces;

use anyhow::{Result, ensure};
use libra_tests::harness::Cluster;
use libra_tests::scene::{TIME_LIMIT, session_owned_by, sql, stub, three_nodes, until_running};

use crate::assert_succeeded;

/// Three nodes with different roles: the leader, the owner of `session`, and the receiver of requests.
struct Roles {
    leader: u64,
    owner: u64,
    receiver: u64,
    session: String,
}

impl Roles {
    async fn of(cluster: &Cluster) -> Result<Self> {
        let leader = cluster.leader().await?;
        let others = cluster.others(leader);
        ensure!(others.len() == 2, "{others:?}");
        let (owner, receiver) = (others[0], others[1]);
        let session = session_owned_by(cluster, owner).await?;
        Ok(Self {
            leader,
            owner,
            receiver,
            session,
        })
    }
}
