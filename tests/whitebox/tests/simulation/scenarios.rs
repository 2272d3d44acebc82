//! Scenarios for three nodes.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_proto::types::{ErrorClass, JobId};
use libra_service::ErrorCode;
use tokio::time::sleep;

use super::safeties::refuses_to_read;
use super::spark;
use super::world::{NODES, World, host};

/// Duration of the statement that must survive the fault.
const LASTS: Duration = Duration::from_secs(5);
/// A time longer than a lease and an election.
const A_WHILE: Duration = Duration::from_secs(4);
const WRITE: &str = "/* stub: writes=1 delay_ms=500 */ INSERT INTO t SELECT 1";

pub(crate) fn others(than: u64) -> Vec<u64> {
    NODES.into_iter().filter(|id| *id != than).collect()
}

/// Directions in which packets between a node and the other nodes are lost. Spark stays reachable.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cut {
    Both,
    ItIsNotHeard,
    ItDoesNotHear,
}

pub(crate) fn cut(world: &World, id: u64, cut: Cut) {
    world.tell(format!("node {id} is cut off: {cut:?}"));
    for other in others(id) {
        let (it, other) = (host(id), host(other));
        match cut {
            Cut::Both => turmoil::partition(it, other),
            Cut::ItIsNotHeard => turmoil::partition_oneway(it, other),
            Cut::ItDoesNotHear => turmoil::partition_oneway(other, it),
        }
    }
}

pub(crate) fn heal(world: &World, id: u64) {
    world.tell(format!("node {id} is back"));
    for other in others(id) {
        turmoil::repair(host(id), host(other));
    }
}

/// Three nodes form a cluster and accept statements. Then the leader is cut off for a while.
pub(crate) async fn a_partitioned_leader_is_replaced_and_rejects_requests(
    world: World,
) -> Result<()> {
    let leader = world.ready().await?;
    for id in NODES {
        world.runs(id, &format!("s-{id}"), "SELECT 1").await?;
    }
    sleep(world.moment(Duration::from_secs(1))).await;
    cut(&world, leader, Cut::Both);
    let rest = others(leader);
    let next = world.leader_among(&rest).await?;
    ensure!(next != leader, "{next} leads although nobody hears it");
    for id in &rest {
        let job = world.runs(*id, &format!("t-{id}"), "SELECT 2").await?;
        refuses_to_read(&world, leader, job).await?;
    }
    let refused = world.submit(leader, "t-0", "SELECT 3").await?;
    ensure!(
        matches!(&refused, Err(error) if error.code == ErrorCode::NoLeader),
        "a node that is cut off accepted: {refused:?}"
    );
    heal(&world, leader);
    world.until_registries_equal(&NODES).await?;
    world.runs(leader, "s-1", "SELECT 4").await?;
    world.until_registries_equal(&NODES).await?;
    ensure!(world.ran_twice().is_empty(), "{:?}", world.ran_twice());
    Ok(())
}

/// The owner of a session dies while a statement runs. Another node must continue it.
pub(crate) async fn a_running_statement_continues_after_its_owner_crashes(
    world: World,
) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    let code = World::slow_statement("outlives", LASTS);
    let job = world.accepted(leader, &session, &code).await?;
    world.until_running("outlives").await?;
    sleep(world.moment(A_WHILE)).await;
    world.crash(owner).await;
    let record = world.succeeds(leader, job).await?;
    ensure!(record.ended_on_node != owner, "{record:?}");
    world.ran_once("outlives")?;
    world.bounce(owner).await;
    world.until_registries_equal(&NODES).await?;
    world.replicas_give_the_same(job).await?;
    world.runs(owner, &session, "SELECT 5").await?;
    Ok(())
}

/// Crashes the owner of a statement and the other node that stores its result, once the statement is `running`.
async fn crash_replicas(world: &World, at: u64, job: JobId) -> Result<()> {
    let replicas = || async {
        Ok(world
            .read(at, job)
            .await??
            .replicas
            .first_chunk::<2>()
            .copied())
    };
    for node in world.until_some("it has two replicas", replicas).await? {
        world.crash(node).await;
    }
    Ok(())
}

/// The owner dies before Spark has got a write. It comes back, but the other replica stays down.
pub(crate) async fn an_unsent_write_is_executed_even_if_a_replica_is_down(
    world: World,
) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    turmoil::partition(host(owner), spark::HOST);
    let job = world.accepted(leader, &session, WRITE).await?;
    crash_replicas(&world, leader, job).await?;
    ensure!(world.ran(WRITE).is_empty(), "Spark has got it");
    turmoil::repair(host(owner), spark::HOST);
    world.bounce(owner).await;
    world.succeeds(owner, job).await?;
    world.ran_once(WRITE)
}

/// The owner finds no response here either. Only Spark's memory of ids says that the write has run.
pub(crate) async fn a_write_dropped_by_spark_is_not_rerun_even_if_a_replica_is_down(
    world: World,
) -> Result<()> {
    let leader = world.ready().await?;
    for spark in world.sparks() {
        spark.configure(|it| {
            (it.sender_max_stream_ms, it.detached_timeout_ms) = (1_000, 1_000);
            (it.maintenance_interval_ms, it.tombstones) = (500, 0);
        });
    }
    let owner = others(leader)[0];
    let session = world.session_owned_by(owner).await?;
    let job = world.accepted(leader, &session, WRITE).await?;
    world.until_running(WRITE).await?;
    crash_replicas(&world, leader, job).await?;
    // Spark ends the stream, and then drops the operation without a client.
    sleep(A_WHILE).await;
    world.bounce(owner).await;
    let error = world
        .ends(owner, job)
        .await?
        .error
        .clone()
        .unwrap_or_default();
    ensure!(
        error.error_class == ErrorClass::ResultLost.name(),
        "{error:?}"
    );
    world.ran_once(WRITE)
}

/// The owner of a session is cut off from the other nodes but not from Spark. It must stop by
/// itself.
async fn the_owner_is_cut_off(world: World, how: Cut) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    let before = world.owner(leader, &session).await?;
    let code = World::slow_statement("moves", LASTS);
    let job = world.accepted(leader, &session, &code).await?;
    world.until_running("moves").await?;
    sleep(world.moment(Duration::from_secs(1))).await;
    cut(&world, owner, how);
    let moved = || async {
        let at = world.leader_among(&others(owner)).await?;
        let (now, epoch) = world.owner(at, &session).await?;
        Ok(now != owner && epoch > before.1)
    };
    world.until("the session has moved", moved).await?;
    let at = world.leader_among(&others(owner)).await?;
    let meanwhile = World::slow_statement("meanwhile", Duration::from_millis(500));
    let second = world.accepted(at, &session, &meanwhile).await?;
    let record = world.succeeds(at, second).await?;
    ensure!(record.ended_on_node != owner, "{record:?}");
    let record = world.succeeds(at, job).await?;
    ensure!(record.ended_on_node != owner, "{record:?}");
    if matches!(how, Cut::ItIsNotHeard) {
        let now = world.leader_among(&others(owner)).await?;
        ensure!(now == leader, "a mute follower has caused an election");
    }
    heal(&world, owner);
    world.until_registries_equal(&NODES).await?;
    world.ran_once("moves")?;
    world.ran_once("meanwhile")?;
    world.runs(owner, &session, "SELECT 6").await?;
    world.until_registries_equal(&NODES).await
}

pub(crate) async fn a_session_moves_when_its_owner_is_partitioned_both_ways(
    world: World,
) -> Result<()> {
    the_owner_is_cut_off(world, Cut::Both).await
}

pub(crate) async fn a_session_moves_when_its_owner_cannot_send_to_peers(
    world: World,
) -> Result<()> {
    the_owner_is_cut_off(world, Cut::ItIsNotHeard).await
}

pub(crate) async fn a_session_moves_when_its_owner_cannot_receive_from_peers(
    world: World,
) -> Result<()> {
    the_owner_is_cut_off(world, Cut::ItDoesNotHear).await
}

/// The owner of a session loses its connection to Spark for a while. Nothing may run twice.
pub(crate) async fn a_statement_runs_once_despite_a_partition_from_spark(
    world: World,
) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    let code = World::slow_statement("goes on", LASTS);
    let job = world.accepted(leader, &session, &code).await?;
    world.until_running("goes on").await?;
    world.tell("the owner loses Spark");
    turmoil::partition(host(owner), spark::HOST);
    sleep(world.moment(A_WHILE)).await;
    turmoil::repair(host(owner), spark::HOST);
    world.tell("the owner has Spark again");
    world.succeeds(leader, job).await?;
    world.ran_once("goes on")?;
    world.until_registries_equal(&NODES).await
}

/// A power cut of all nodes at once. Acknowledged statements must survive.
pub(crate) async fn acknowledged_statements_survive_a_power_failure_of_all_nodes(
    world: World,
) -> Result<()> {
    let leader = world.ready().await?;
    world.runs(leader, "before", "SELECT 1").await?;
    let code = World::slow_statement("through the night", LASTS);
    let job = world.accepted(leader, "before", &code).await?;
    world.until_running("through the night").await?;
    let mut accepted = vec![job];
    for turn in 0..5 {
        let session = format!("night-{turn}");
        accepted.push(world.accepted(leader, &session, "SELECT 7").await?);
    }
    for id in NODES {
        world.crash(id).await;
    }
    sleep(world.moment(Duration::from_secs(1))).await;
    for id in NODES {
        world.bounce(id).await;
    }
    let leader = world.leader_among(&NODES).await?;
    for job in accepted {
        world.succeeds(leader, job).await?;
    }
    world.ran_once("through the night")?;
    ensure!(world.ran_twice().is_empty(), "{:?}", world.ran_twice());
    world.until_registries_equal(&NODES).await
}
