//! Short days of changing load with faults. In the night after each, all servers must end.
//!
//! The first day takes 100 s. `HOURS=2` adds days of up to 15 minutes, until so much time is simulated.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use libra_launch::DriverState;
use tokio::time::{Instant, sleep, sleep_until};

use super::clients::Client;
use super::groups::{GROUPS, Groups, SECOND, VERSION_KEY};
use super::watch::watched;
use crate::seeds::number;
use crate::world::{NODES, World};

const CLIENTS: usize = 7;

pub(crate) async fn server_groups_scale_within_their_limits_under_random_load_and_faults(
    world: World,
) -> Result<()> {
    let groups = Groups::start(world).await?;
    watched(&groups, Box::pin(script(&groups))).await
}

async fn script(groups: &Groups) -> Result<()> {
    let world = &groups.world;
    let mut clients: Vec<_> = (0..CLIENTS)
        .map(|it| Client::new(groups, it, GROUPS[usize::from(it < 2)]))
        .collect();
    let (mut length, mut writes) = (100 * SECOND, 0);
    loop {
        let day = Day {
            groups,
            length,
            until: Instant::now() + length,
        };
        let load = try_join_all(clients.iter_mut().map(|it| day.work(it)));
        tokio::try_join!(
            load,
            day.crash_nodes(),
            day.kill_servers(),
            day.hinder_starts(),
            day.change_settings()
        )?;
        groups.until_no_server().await?;
        for client in &mut clients {
            writes += client.check_writes(&world.cluster().lock().executions)?;
        }
        world.until_registries_equal(&NODES).await?;
        let launches = world.cluster().lock().drivers.len();
        world.tell(format!(
            "so far: {writes} writes, {launches} launches, {} kills",
            groups.killed.borrow().len()
        ));
        ensure!(writes > 0, "nothing was written");
        if World::now() >= Duration::from_hours(number("HOURS").unwrap_or(0)) {
            return Ok(());
        }
        sleep(world.moment(300 * SECOND)).await;
        ensure!(
            world.cluster().lock().drivers.len() == launches,
            "a server has started at night"
        );
        length = world.one_of(&[60, 100, 300, 900]) * SECOND;
    }
}

struct Day<'a> {
    groups: &'a Groups,
    length: Duration,
    until: Instant,
}

impl Day<'_> {
    /// Waits for a random time below `max`. Returns whether it is still day.
    async fn pause(&self, max: Duration) -> bool {
        sleep_until(
            self.until
                .min(Instant::now() + self.groups.world.moment(max)),
        )
        .await;
        Instant::now() < self.until
    }

    async fn work(&self, client: &mut Client<'_>) -> Result<()> {
        let world = &self.groups.world;
        let longest_pause = world.one_of(&[SECOND, self.length / 4, self.length]);
        while self.pause(world.one_of(&[SECOND, longest_pause])).await {
            client.check_state().await?;
            client.change_state(world.one_of(&[0, 1])).await?;
            let duration = world.moment(self.length / 8);
            client.write(world.one_of(&[1, 1, 2]), duration).await?;
            if world.one_of(&[false, true]) {
                client
                    .run(&format!(
                        "/* stub: delay_ms={} */ SELECT 1",
                        duration.as_millis()
                    ))
                    .await?;
            }
        }
        Ok(())
    }

    async fn crash_nodes(&self) -> Result<()> {
        let world = &self.groups.world;
        while self.pause(self.length / 2).await {
            // The node is back before its lease has ended, or after.
            let (id, down) = (world.one_of(&NODES), world.moment(20 * SECOND));
            self.groups.node_down_until.set(Some(World::now() + down));
            world.crash(id).await;
            sleep(down).await;
            world.bounce(id).await;
            world.leader_among(&NODES).await?;
        }
        Ok(())
    }

    async fn kill_servers(&self) -> Result<()> {
        let world = &self.groups.world;
        while self.pause(self.length * 2 / 3).await {
            let drivers = &mut world.cluster().lock().drivers;
            let running: Vec<_> = (0..drivers.len())
                .filter(|it| drivers[*it].state == DriverState::Running)
                .collect();
            if !running.is_empty() {
                let driver = &mut drivers[world.one_of(&running)];
                self.groups.killed.borrow_mut().push(driver.spec.id.clone());
                driver.kill();
            }
        }
        Ok(())
    }

    async fn hinder_starts(&self) -> Result<()> {
        let world = &self.groups.world;
        let set = |capacity, starts_fail| {
            world.tell(format!(
                "capacity: {capacity:?}, starts fail: {starts_fail}"
            ));
            let mut cluster = world.cluster().lock();
            (cluster.capacity, cluster.starts_fail) = (capacity, starts_fail);
        };
        while self.pause(self.length / 2).await {
            let capacity = world.one_of(&[None, None, Some(0), Some(2)]);
            set(capacity, capacity.is_none());
            self.pause(self.length * 2 / 3).await;
            set(None, false);
        }
        Ok(())
    }

    async fn change_settings(&self) -> Result<()> {
        let world = &self.groups.world;
        while self.pause(self.length / 2).await {
            let changed = self.groups.configure(world.one_of(&GROUPS), |it| {
                if world.one_of(&[false, true]) {
                    it.conf
                        .insert(VERSION_KEY.to_owned(), World::now().as_millis().to_string());
                } else {
                    (it.min, it.spare, it.max) = (
                        world.one_of(&[0, 0, 1]),
                        world.one_of(&[0, 0, 1]),
                        world.one_of(&[1, 2, 3]),
                    );
                }
            });
            changed.await?;
        }
        for group in GROUPS {
            self.groups.configure(group, |it| it.min = 0).await?;
        }
        Ok(())
    }
}
