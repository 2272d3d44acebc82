//! Faults while the cluster gets its first leader, or another one.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use libra_proto::types::{JobId, NodeId};
use tokio::time::{sleep, timeout};

use super::scenarios::{Cut, cut, others};
use super::world::{NODES, World};

pub(crate) async fn one_cluster_forms_despite_power_cuts(world: World) -> Result<()> {
    for longest_life_ms in [30, 100, 300] {
        sleep(world.moment(Duration::from_millis(longest_life_ms))).await;
        for id in NODES {
            world.crash(id).await;
        }
        for id in NODES {
            world.bounce(id).await;
        }
    }
    let leader = world.ready().await?;
    world.runs(leader, "first", "SELECT 1").await?;
    world.until_registries_equal(&NODES).await
}

/// Each statement goes to all nodes at once with one Idempotency-Key, and again after the leader has died.
pub(crate) async fn the_queue_and_idempotency_keys_survive_a_leader_crash(
    world: World,
) -> Result<()> {
    let leader = world.ready().await?;
    let rest = others(leader);
    let session = world.session_owned_by(rest[0]).await?;
    let owner = world.owner(leader, &session).await?;
    let submit = async |at: u64, key: &str| {
        let code = World::slow_statement(key, Duration::from_secs(1));
        let record = world.submit_for(at, &session, &code, None, key).await??;
        anyhow::Ok(JobId(record.job))
    };
    let mut accepted = Vec::new();
    // There are ten slots, so the last statements are queued.
    for key in (0..12).map(|number| format!("key-{number}.")) {
        let jobs = try_join_all(NODES.map(|at| submit(at, &key))).await?;
        ensure!(jobs == [jobs[0]; 3], "{key} stands for {jobs:?}");
        accepted.push((key, jobs[0]));
    }
    world.crash(leader).await;
    let next = world.leader_among(&rest).await?;
    for (key, job) in accepted {
        ensure!(submit(next, &key).await? == job, "{key} is forgotten");
        world.succeeds(next, job).await?;
        world.ran_once(&key)?;
    }
    ensure!(
        world.owner(next, &session).await? == owner,
        "the session of a live node has moved"
    );
    Ok(())
}

/// A leader that tried without a pause would stop simulated time, and the test would never end.
pub(crate) async fn a_leadership_transfer_fails_if_its_target_is_unreachable(
    world: World,
) -> Result<()> {
    let leader = world.ready().await?;
    let target = others(leader)[0];
    cut(&world, target, Cut::Both);
    let transfer = world.at(leader, move |inside| async move {
        let transfer = inside.raft.transfer_leader(NodeId(target));
        timeout(Duration::from_secs(1), transfer).await
    });
    ensure!(
        !matches!(transfer.await?, Ok(Ok(()))),
        "node {target} leads"
    );
    world.until_registries_equal(&others(target)).await
}
