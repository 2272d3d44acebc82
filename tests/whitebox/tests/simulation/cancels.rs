//! Cancels survive the death of the session's owner.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_proto::registry::StatementState;
use libra_tests::stub::faults::{Fault, Lose, Method};
use tokio::time::sleep;

use super::scenarios::others;
use super::world::World;

/// One cancel is acknowledged before the leader, which owns the session, dies. The other comes after its death.
pub(crate) async fn a_pending_cancellation_completes_after_a_failover(world: World) -> Result<()> {
    let owner = world.ready().await?;
    let session = world.session_owned_by(owner).await?;
    let at = others(owner)[0];
    let mut jobs = Vec::new();
    for code in ["/* stub: hang */ SELECT 1", "/* stub: hang */ SELECT 2"] {
        jobs.push(world.accepted(at, &session, code).await?);
        world.until_running(code).await?;
    }
    world.cancel(at, jobs[0]).await?;
    world.crash(owner).await;
    world.cancel(at, jobs[1]).await?;
    for job in jobs {
        let record = world.ends(at, job).await?;
        ensure!(record.state() == StatementState::Cancelled, "{record:?}");
    }
    Ok(())
}

/// A cancelled statement never reached Spark. Its owner poisons the operation id: a query of Libra takes the
/// id, so that the statement cannot run later. Spark's response is lost, and the owner dies.
pub(crate) async fn the_next_owner_does_not_mistake_a_fencing_query_for_the_statement(
    world: World,
) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    let spark = &world.sparks()[0];
    // Without a status from Spark, Libra does not send the statement again.
    for (method, lose, times) in [
        (Method::ExecutePlan, Lose::Request, 1),
        (Method::ExecutePlan, Lose::Answer, u32::MAX),
        (Method::GetStatus, Lose::Request, u32::MAX),
    ] {
        spark.faults().add(Fault::losing(method, lose, times));
    }
    let code = "SELECT 'never arrives'";
    let job = world.accepted(leader, &session, code).await?;
    // The lost request leaves no trace to wait for.
    sleep(Duration::from_millis(50)).await;
    world.cancel(leader, job).await?;
    world.until_running("libra-poison-").await?;
    world.crash(owner).await;
    spark.faults().clear();
    let record = world.ends(leader, job).await?;
    ensure!(record.state() == StatementState::Cancelled, "{record:?}");
    ensure!(world.ran(code).is_empty(), "the statement has run");
    world.ran_once("libra-poison-")
}
