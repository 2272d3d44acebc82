//! Two groups in a cluster that has capacity for two servers.

use anyhow::{Result, ensure};
use tokio::time::sleep;

use super::clients::{Client, Outcome};
use super::groups::{GROUPS, Groups, SECOND};
use super::watch::watched;
use crate::world::{NODES, World};

pub(crate) async fn a_spare_server_frees_capacity_for_another_group(world: World) -> Result<()> {
    let groups = Groups::start(world).await?;
    watched(&groups, Box::pin(script(&groups))).await
}

async fn script(groups: &Groups) -> Result<()> {
    let (world, [waiting, idle]) = (&groups.world, GROUPS);
    world.cluster().lock().capacity = Some(2);
    groups
        .configure(idle, |it| (it.min, it.spare, it.max) = (1, 2, 2))
        .await?;
    let warm = || {
        world.look(NODES[0], |it| {
            it.launched_in(idle).filter(|it| it.warm).count()
        })
    };
    while warm().await? < 2 {
        ensure!(
            World::now() < 180 * SECOND,
            "the spare servers do not start"
        );
        sleep(SECOND).await;
    }
    let outcome = Client::new(groups, 0, waiting).run("SELECT 1").await?;
    ensure!(matches!(outcome, Outcome::Succeeded(_)), "{outcome:?}");
    ensure!(warm().await? >= 1, "the server for `min` has gone too");
    Ok(())
}
