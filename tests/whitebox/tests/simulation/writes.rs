//! Writing statements, stopped in every phase by a cancel or by their time limit, while their owner
//! has a fault.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::JobId;
use libra_tests::Write;
use libra_tests::harness::State;
use tokio::time::sleep;

use super::spark;
use super::world::{World, host};

/// Number of statements, and rows that each writes.
const WRITES: usize = 24;
const ROWS: u64 = 25;
/// Maximum time until a statement is submitted, and from there until it is stopped.
const SUBMITTED_WITHIN: Duration = Duration::from_secs(3);
const STOPPED_WITHIN: Duration = Duration::from_millis(1_200);
/// Time in which Spark may still run statements that Libra has given up.
const SPARK_SETTLES_WITHIN: Duration = Duration::from_secs(10);

/// The fault of the session's owner.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Meanwhile {
    SparkIsCutOff,
    TheOwnerCrashes,
}

pub(crate) async fn a_cancelled_write_commits_nothing_even_if_spark_is_unreachable(
    world: World,
) -> Result<()> {
    writes(world, Meanwhile::SparkIsCutOff).await
}

pub(crate) async fn a_cancelled_write_commits_nothing_even_if_its_owner_crashes(
    world: World,
) -> Result<()> {
    writes(world, Meanwhile::TheOwnerCrashes).await
}

async fn writes(world: World, meanwhile: Meanwhile) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    let stopped = (0..WRITES).map(|number| stopped(&world, leader, &session, number));
    let inject = inject(&world, owner, meanwhile);
    let (jobs, ()) = tokio::try_join!(try_join_all(stopped), inject)?;
    let mut ended = Vec::new();
    for job in jobs {
        ended.push(world.ends(leader, job).await?);
    }
    sleep(SPARK_SETTLES_WITHIN).await;
    for record in &ended {
        check_written_rows(&world, record)?;
    }
    ensure!(world.ran_twice().is_empty(), "{:?}", world.ran_twice());
    Ok(())
}

/// Submits a writing statement, and cancels it after a random time or gives it a time limit.
async fn stopped(world: &World, at: u64, session: &str, number: usize) -> Result<JobId> {
    let ms = |below| world.moment(Duration::from_millis(below)).as_millis();
    let code = format!(
        "/* stub: writes={ROWS} plan_ms={} delay_ms={} answer_ms={} batch_delay_ms={} */ \
         INSERT INTO t SELECT 'write {number}.'",
        ms(200),
        ms(900),
        ms(80),
        ms(80)
    );
    sleep(world.moment(SUBMITTED_WITHIN)).await;
    let timed = number.is_multiple_of(4);
    let limit = timed.then(|| world.moment(STOPPED_WITHIN).max(Duration::from_millis(1)));
    let job = world.accepted_for(at, session, &code, limit).await?;
    if !timed {
        sleep(world.moment(STOPPED_WITHIN)).await;
        world.cancel(at, job).await?;
    }
    Ok(job)
}

async fn inject(world: &World, owner: u64, meanwhile: Meanwhile) -> Result<()> {
    sleep(world.moment(SUBMITTED_WITHIN)).await;
    match meanwhile {
        Meanwhile::SparkIsCutOff => {
            world.tell("the owner loses Spark");
            turmoil::partition(host(owner), spark::HOST);
            sleep(world.moment(SUBMITTED_WITHIN)).await;
            turmoil::repair(host(owner), spark::HOST);
            world.tell("the owner has Spark again");
        }
        Meanwhile::TheOwnerCrashes => {
            world.crash(owner).await;
            sleep(world.moment(SUBMITTED_WITHIN)).await;
            world.bounce(owner).await;
        }
    }
    Ok(())
}

fn check_written_rows(world: &World, record: &StatementRecord) -> Result<()> {
    let runs = world.ran(&record.code);
    let written = runs.iter().filter_map(|run| run.written);
    let class = record
        .error
        .as_ref()
        .map(|error| error.error_class.as_str());
    let write = Write {
        rows: ROWS,
        written: written.map(|written| written.rows).sum(),
        state: match record.state() {
            StatementState::Succeeded => State::Succeeded,
            StatementState::Failed => State::Failed,
            StatementState::Cancelled => State::Cancelled,
            StatementState::Running => State::Running,
            StatementState::Queued | StatementState::Unspecified => State::Queued,
        },
        error_class: class,
    };
    let (job, state) = (JobId(record.job), write.state);
    world.tell(format!("{job} {state} {class:?}, {} rows", write.written));
    let wrong = write.wrong();
    ensure!(wrong.is_none(), "{job}: {wrong:?}: {runs:?}");
    Ok(())
}

impl World {
    /// Requests a cancel repeatedly until it is acknowledged.
    pub(crate) async fn cancel(&self, at: u64, job: JobId) -> Result<()> {
        let acknowledged = || async {
            let cancelled = self.call(at, move |service, caller| async move {
                service.statements.cancel(&caller, job, None).await
            });
            Ok(cancelled.await?.is_ok())
        };
        self.until(&format!("{job} is to be cancelled"), acknowledged)
            .await
    }
}
