//! The times that Libra guarantees. They are checked on simulated time, because a busy machine cannot stretch it.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_coordinator::crash_report;
use libra_proto::peer::leases_client::LeasesClient;
use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::{JobId, NodeId};
use tokio::time::Instant;
use tonic::transport::Endpoint;

use super::net;
use super::node::address;
use super::scenarios::others;
use super::world::World;

/// From a cancel until the statement has ended.
const CANCEL: Duration = Duration::from_millis(500);
/// From the death of the leader until there is another one.
const ELECTION: Duration = Duration::from_millis(1_500);
/// From the death of the leader until its sessions have new owners. An election begins after at most 1.2 s. The new
/// leader then waits for the old owner's lease and its margin, which take 1.4 s.
const FAILOVER: Duration = Duration::from_millis(2_700);
/// From the report of a crash to the result of a short query.
const TAKEOVER: Duration = Duration::from_millis(200);
/// From the death of Spark's driver until its statement has failed.
const SPARK_LOSS: Duration = Duration::from_secs(5);
/// A request waits 2 s for a leader.
const REFUSAL: Duration = Duration::from_millis(2_700);
/// Time limit of the statement that moves. It ends after the failover.
const TIMEOUT: Duration = Duration::from_secs(3);
const FOR_EVER: Duration = Duration::from_secs(3_600);

fn within(what: &str, since: Instant, limit: Duration) -> Result<()> {
    let took = since.elapsed();
    ensure!(took <= limit, "{what} took {took:?}, not at most {limit:?}");
    Ok(())
}

fn error_class(record: &StatementRecord) -> &str {
    record.error.as_ref().map_or("", |it| &it.error_class)
}

/// A statement is cancelled. Then the leader dies, which owns the session, then Spark, and at last a second node.
pub(crate) async fn cancels_and_failovers_meet_their_guaranteed_deadlines(
    world: World,
) -> Result<()> {
    let leader = world.ready().await?;
    let session = world.session_owned_by(leader).await?;
    let rest = others(leader);
    let start = async |word: &str, limit| {
        let code = World::slow_statement(word, FOR_EVER);
        let job = world.accepted_for(rest[0], &session, &code, limit).await?;
        world.until_running(word).await?;
        anyhow::Ok((job, Instant::now()))
    };

    let (job, since) = start("is cancelled", None).await?;
    world.cancel(rest[0], job).await?;
    let record = world.ends(rest[0], job).await?;
    ensure!(record.state() == StatementState::Cancelled, "{record:?}");
    within("the cancel", since, CANCEL)?;

    let (job, since) = start("times out", Some(TIMEOUT)).await?;
    world.crash(leader).await;
    let next = world.leader_among(&rest).await?;
    within("the election", since, ELECTION)?;
    let moved = || async { Ok(rest.contains(&world.owner(next, &session).await?.0)) };
    world.until("the session has moved", moved).await?;
    within("the failover", since, FAILOVER)?;
    // The new owner does not count the time from the beginning.
    let record = world.ends(next, job).await?;
    ensure!(error_class(&record) == "LIBRA_TIMEOUT", "{record:?}");
    within("the timeout", since, TIMEOUT + CANCEL)?;
    ensure!(
        since.elapsed() + CANCEL >= TIMEOUT,
        "the timeout came early"
    );

    let (job, since) = start("loses Spark", None).await?;
    world.sparks()[0].restart_driver();
    let record = world.ends(next, job).await?;
    ensure!(record.state() == StatementState::Failed, "{record:?}");
    within("the news of Spark's death", since, SPARK_LOSS)?;

    world.crash(next).await;
    let since = Instant::now();
    let last = rest[usize::from(rest[0] == next)];
    let read = world.read(last, job).await?;
    ensure!(read.is_err(), "a read without a quorum: {read:?}");
    within("the refusal", since, REFUSAL)
}

/// The query starts under the dead owner, so the next one cannot know that it was never sent.
pub(crate) async fn a_query_accepted_after_a_crash_does_not_wait_at_the_new_owner(
    world: World,
) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    let report = world.at(owner, move |inside| async move {
        crash_report(&inside.service, NodeId(leader))
    });
    let report = report.await?;
    world.crash(owner).await;
    let record = world.submit(leader, &session, "SELECT 5").await??;
    ensure!(record.state() == StatementState::Running, "{record:?}");
    let endpoint = Endpoint::from_shared(format!("http://{}", address(leader)))?;
    LeasesClient::new(net::channel(&endpoint))
        .report_crash(report)
        .await?;
    let since = Instant::now();
    world.succeeds(leader, JobId(record.job)).await?;
    within("the query", since, TAKEOVER)?;
    world.ran_once("SELECT 5")
}
