//! Failover that needs real processes: the watchdog, signals, disks, and the ports for clients. A stub replaces Spark.
//! All other cases are in the simulation.
//!
//! **Invariant:** the stub's ledger counts what ran. No statement runs twice, whatever happens.

mod batches;
mod broken_calls;
mod broken_writes;
mod bytes;
mod clients;
mod crashes;
mod filled_disk;
mod follow;
mod full;
mod lost_clients;
mod rolling;

use anyhow::{Result, ensure};
use libra_tests::harness::{Api, Cluster, Statement, until_some};
use libra_tests::scene::{
    TIME_LIMIT, nothing_ran_twice, repeats, session_owned_by, sql, stub, succeeded, three_nodes,
    until_running,
};

/// Role of the node that the test kills.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Owner of the session, but not the leader.
    Owner,
    /// Leader and owner of the session.
    Both,
}

/// Creates a session. Returns it with the node that has this role.
async fn session_and_victim(cluster: &Cluster, role: Role) -> Result<(String, u64)> {
    let leader = cluster.leader().await?;
    let owner = match role {
        Role::Both => leader,
        Role::Owner => cluster.others(leader)[0],
    };
    let session = session_owned_by(cluster, owner).await?;
    ensure!(cluster.leader().await? == leader, "another leads by now");
    Ok((session, owner))
}

/// Waits until the statement has ended. Asks again after a 503, because an election can take long on a busy machine.
async fn until_ended(api: &Api, job: &str) -> Result<Statement> {
    until_some("the statement to end", TIME_LIMIT, || async {
        let reply = api.get(&format!("statements/{job}?wait=5")).await?;
        let seen = (reply.status != 503).then(|| reply.json::<Statement>(&[200]));
        Ok(seen.transpose()?.filter(|it| it.state.has_ended()))
    })
    .await
}

/// Waits at each of these nodes until the statement has ended. Checks that it succeeded, and that all nodes
/// show the same.
async fn until_succeeded(cluster: &Cluster, at: &[u64], job: &str) -> Result<Statement> {
    let mut last = None;
    for id in at {
        let ended = until_ended(cluster.api(*id)?, job).await?;
        succeeded(&ended)?;
        if let Some(last) = &last {
            ensure!(*last == ended, "node {id} shows {ended:?}, not {last:?}");
        }
        last = Some(ended);
    }
    last.ok_or_else(|| anyhow::anyhow!("nobody was asked"))
}
