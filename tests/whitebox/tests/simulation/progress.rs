//! Progress: when faults have ended and a usable Spark server exists, each accepted statement ends.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_proto::admin::WaitReason;
use libra_proto::types::{ErrorClass, JobId, SessionId};
use libra_raft::registry::Registry;

use super::world::{FIXED_SERVERS, NODES, Setup, World};

pub(crate) const SETUP: Setup = Setup {
    tick: Duration::from_millis(10),
    max_latency: Duration::from_millis(10),
    ..FIXED_SERVERS
};

impl World {
    /// Checks progress in the registry of node `at`. So it also sees statements whose clients got no answer.
    pub(crate) async fn all_statements_end(&self, at: u64) -> Result<()> {
        let unended = |registry: &Registry| -> Vec<String> {
            let active = registry.newer_than((u64::MAX, JobId(0))).into_iter();
            active
                .map(|it| {
                    format!(
                        "{} is {} in the session {}",
                        JobId(it.job),
                        it.state().label(),
                        it.session_id
                    )
                })
                .collect()
        };
        self.until("all statements have ended", || async {
            let unended = self.look(at, unended).await?;
            ensure!(unended.is_empty(), "no progress: {unended:?}");
            Ok(true)
        })
        .await
    }
}

/// The only server dies for good, and later an operator adds another. Each session is named after its state at that time.
pub(crate) async fn statements_end_in_sessions_of_each_state_if_their_server_stays_dead(
    world: World,
) -> Result<()> {
    let at = world.ready().await?;
    world.runs(at, "without-plugin", "SET a = 1").await?;
    let sparks = world.sparks();
    for spark in &sparks {
        spark.configure(|it| (it.keeps_state, it.restart_ms) = (true, 3_600_000));
    }
    world.runs(at, "open", "SET a = 1").await?;
    let start = async |session| {
        let code = World::slow_statement(session, Duration::from_secs(3));
        let job = world.accepted(at, session, &code).await?;
        world.until_running(session).await?;
        anyhow::Ok(job)
    };
    let (repeated, _) = tokio::try_join!(start("restoring"), start("closing"))?;

    world.tell("the Spark server dies");
    sparks[0].restart_driver();
    let write = "/* stub: writes=1 */ INSERT INTO t SELECT 'first'";
    let first = world.accepted(at, "unopened", write).await?;
    let has_reason = || async {
        let found = world.call(at, move |service, caller| async move {
            service.statements.statement(&caller, repeated, None).await
        });
        let reason = found.await??.waiting_for.map(|it| it.reason());
        Ok(reason == Some(WaitReason::SparkUnreachable))
    };
    world
        .until("the lost query says why it waits", has_reason)
        .await?;
    let next = world.accepted(at, "open", "SELECT 2").await?;
    world.accepted(at, "without-plugin", "SELECT 3").await?;
    let id: SessionId = "closing".parse()?;
    let closed = world.call(at, |service, caller| async move {
        service.sessions.close_session(&caller, &id).await
    });
    let (closed, ()) = tokio::try_join!(closed, world.add_second_server(at))?;
    closed?;

    world.all_statements_end(at).await?;
    for job in [first, repeated, next] {
        world.succeeds(at, job).await?;
    }
    world.ran_once(write)?;
    for _ in 0..2 {
        let told = world.submit(at, "without-plugin", "SELECT 4").await??;
        let class = told.error.as_ref().map(|it| it.error_class.as_str());
        ensure!(class == Some(ErrorClass::SessionReset.name()), "{told:?}");
    }
    world.runs(at, "without-plugin", "USE default").await?;
    world.runs(at, "without-plugin", "SELECT 4").await?;
    world.until_registries_equal(&NODES).await
}
