//! A group goes from no server to its `max`, to none, and back after three failed starts.

use anyhow::{Result, ensure};
use libra_proto::admin::WaitReason;
use libra_proto::types::JobId;
use libra_service::{ErrorCode, NameQuery};
use tokio::time::sleep;

use super::clients::{Client, Outcome};
use super::groups::{GROUPS, Groups, SECOND};
use super::watch::watched;
use crate::world::{NODES, World};

const ENDLESS: &str = "/* stub: delay_ms=3600000 */ SELECT 1";

pub(crate) async fn a_group_scales_up_from_zero_only_for_a_statement(world: World) -> Result<()> {
    let groups = Groups::start(world).await?;
    // Otherwise the first statement of each user would not wait for another server.
    let change = groups.world.call(NODES[0], |service, caller| async move {
        let off = [("scheduler.express-slots".to_owned(), Some("0".to_owned()))];
        service.cluster.change_settings(&caller, &off).await
    });
    change.await??;
    watched(&groups, Box::pin(script(&groups))).await
}

async fn script(groups: &Groups) -> Result<()> {
    let world = &groups.world;
    let [mut ann, bob, late] = [0, 1, 2].map(|it| Client::new(groups, it, GROUPS[0]));
    world.cluster().lock().capacity = Some(1);
    let first = ann.submit("SELECT 1").await?;
    until_waiting_for(world, first, WaitReason::ServerStarting).await?;
    ann.change_state(0).await?;
    ann.change_state(1).await?;

    let mut jobs = Vec::new();
    for client in [&ann, &ann, &bob, &bob, &late] {
        jobs.push(client.submit(ENDLESS).await?);
    }
    until_waiting_for(world, jobs[2], WaitReason::NoCapacity).await?;
    world.cluster().lock().capacity = None;
    until_waiting_for(world, jobs[4], WaitReason::GroupAtMax).await?;
    let has_moved = || async { Ok(world.read(NODES[0], jobs[3]).await??.started_at_ms > 0) };
    world
        .until("bob runs on the second server", has_moved)
        .await?;
    for job in jobs.into_iter().rev() {
        world.cancel(NODES[0], job).await?;
    }

    // The nodes' probes and keep-alives go on all the time.
    groups.until_no_server().await?;
    for session in [&ann.session, "not-created-yet"] {
        let refusal = complete_names(world, session).await?;
        ensure!(
            refusal == Some(ErrorCode::SessionStarting),
            "completion gives {refusal:?}"
        );
    }
    sleep(10 * SECOND).await;
    let launches = world.cluster().lock().drivers.len();
    ensure!(launches == 2, "{launches} servers were launched");

    world.cluster().lock().starts_fail = true;
    let outcome = ann.run("SELECT 1").await?;
    let failed = world.cluster().lock().drivers.len() - launches;
    ensure!(
        outcome == Outcome::NotRun && failed == 3,
        "{outcome:?} after {failed} failed starts"
    );
    world.cluster().lock().starts_fail = false;
    ensure!(ann.check_state().await? == 2, "ann's state cannot be read");
    world.until_registries_equal(&NODES).await
}

async fn until_waiting_for(world: &World, job: JobId, reason: WaitReason) -> Result<()> {
    let waits = || async {
        sleep(SECOND).await;
        let found = world.call(world.one_of(&NODES), move |service, caller| async move {
            service.statements.statement(&caller, job, None).await
        });
        let found = found.await??.waiting_for.unwrap_or_default();
        ensure!(found.reason() == reason, "it waits for {found:?}");
        Ok(true)
    };
    world
        .until(&format!("{job} waits for {reason:?}"), waits)
        .await
}

/// Returns the error, if any.
async fn complete_names(world: &World, session: &str) -> Result<Option<ErrorCode>> {
    let session = session.parse()?;
    let names = world.call(world.one_of(&NODES), |service, caller| async move {
        Box::pin(
            service
                .sessions
                .names(&caller, &session, &NameQuery::Tables),
        )
        .await
    });
    Ok(names.await?.err().map(|it| it.code))
}
