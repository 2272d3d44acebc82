//! Failover with a stub instead of Spark. Nodes die, pause and restart: their sessions move, and statements continue.
//!
//! **Invariant:** the stub's ledger counts what ran. No statement runs twice, whatever happens.
#![expect(
    clippy::print_stdout,
    reason = "shown by the test runner when a test fails, or when it is asked for"
)]

mod all;
mod batches;
mod bytes;
mod clients;
mod crashes;
mod follow;
mod full;
mod intents;
mod kills;
mod lost_clients;
mod many;
mod paused;
mod rolling;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, Statement};
use libra_tests::scene::{
    TIME_LIMIT, nothing_ran_twice, repeats, session_owned_by, sql, stub, succeeded, three_nodes,
    until_running,
};

/// Goal for the time from a kill until all statements and requests continue, at the 99th percentile.
const FAILOVER_GOAL: Duration = Duration::from_millis(2_500);
/// Extra time for a machine that is busy with other tests.
const BUSY_MACHINE_ALLOWANCE: Duration = Duration::from_secs(3);

/// Role of the node that the test kills or pauses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Owner of the session, but not the leader.
    Owner,
    /// Leader, but not the owner of the session.
    Leader,
    /// Leader and owner of the session.
    Both,
}

/// Creates a session. Returns it with the node that has this role.
async fn session_and_victim(cluster: &Cluster, role: Role) -> Result<(String, u64)> {
    let leader = cluster.leader().await?;
    let follower = cluster.others(leader)[0];
    let owner = match role {
        Role::Both => leader,
        Role::Owner | Role::Leader => follower,
    };
    let session = session_owned_by(cluster, owner).await?;
    ensure!(cluster.leader().await? == leader, "another leads by now");
    let victim = match role {
        Role::Owner => follower,
        Role::Leader | Role::Both => leader,
    };
    Ok((session, victim))
}

/// Waits at each of these nodes until the statement has ended. Checks that it succeeded, and that all nodes
/// show the same.
async fn until_succeeded(cluster: &Cluster, at: &[u64], job: &str) -> Result<Statement> {
    let mut last = None;
    for id in at {
        let ended = cluster.api(*id)?.ended(job, TIME_LIMIT).await?;
        succeeded(&ended)?;
        if let Some(last) = &last {
            ensure!(*last == ended, "node {id} shows {ended:?}, not {last:?}");
        }
        last = Some(ended);
    }
    last.ok_or_else(|| anyhow::anyhow!("nobody was asked"))
}

/// Lists statements at each node in turn until `until`. Returns the longest response time, which includes one
/// retry at the next node.
async fn longest_response_time(cluster: &Cluster, until: Instant) -> Result<Duration> {
    let ids = cluster.running();
    let mut longest = Duration::ZERO;
    let mut turn = 0;
    while Instant::now() < until {
        let began = Instant::now();
        let first = cluster.api(ids[turn % ids.len()])?;
        let second = cluster.api(ids[(turn + 1) % ids.len()])?;
        let path = "statements?limit=20";
        let served = first
            .get(path)
            .await
            .is_ok_and(|reply| reply.status.is_success());
        if !served {
            second.get(path).await?.expect(&[200])?;
        }
        longest = longest.max(began.elapsed());
        turn += 1;
    }
    Ok(longest)
}
