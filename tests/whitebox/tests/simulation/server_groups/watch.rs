//! Watches the drivers and the decisions while a script runs.
//!
//! **Invariants:** at most `max` drivers of a group run Spark, or one more if one of them must be replaced. A group does
//! not shrink for lack of load within its idle time after it has grown.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_proto::registry::{ServerAction, ServerGroupChange};
use tokio::time::sleep;

use super::groups::{GROUPS, Groups, SECOND, VERSION_KEY};
use crate::spark_cluster::Driver;
use crate::world::{NODES, World};

/// A decision gets its time in the registry a little after the leader has made it.
const COMMIT_MS: u64 = 1_000;

/// Runs the script, and fails as soon as an invariant is broken.
pub(super) async fn watched(
    groups: &Groups,
    script: impl Future<Output = Result<()>>,
) -> Result<()> {
    tokio::select! {
        biased;
        ended = script => ended,
        failed = watch_drivers(groups) => failed,
        failed = watch_changes(groups, GROUPS[0]) => failed,
        failed = watch_changes(groups, GROUPS[1]) => failed,
    }
}

async fn watch_drivers(groups: &Groups) -> Result<()> {
    loop {
        sleep(SECOND / 2).await;
        let cluster = groups.world.cluster().lock();
        for group in GROUPS {
            let settings = groups.settings_of(group);
            // Servers that have started under a higher `max` may finish their work.
            let max = groups.settings.borrow()[group]
                .iter()
                .fold(0, |max, it| it.max.max(max));
            let is_outdated = |it: &Driver| {
                let age = World::now() - it.admitted_at.unwrap_or_default();
                it.spec.conf.get(VERSION_KEY) != settings.conf.get(VERSION_KEY)
                    || age >= Duration::from_millis(settings.max_age_ms)
            };
            let running = cluster.drivers.iter().filter(|it| {
                !it.has_ended() && it.admitted_at.is_some() && it.spec.id.starts_with(group)
            });
            let allowed = max as usize + usize::from(running.clone().any(is_outdated));
            let ids: Vec<_> = running.map(|it| &it.spec.id).collect();
            ensure!(
                ids.len() <= allowed,
                "max is {max}, but these drivers run: {ids:?}"
            );
        }
    }
}

async fn watch_changes(groups: &Groups, group: &'static str) -> Result<()> {
    let world = &groups.world;
    let (mut last, mut grown_at_ms) = (None::<ServerGroupChange>, 0);
    loop {
        sleep(2 * SECOND).await;
        let known = last.clone();
        let changes = world.look(world.one_of(&NODES), move |registry| {
            let changes = &registry.server_group(group)?.changes;
            let first = known.map_or(Some(0), |known| {
                Some(changes.iter().rposition(|it| *it == known)? + 1)
            })?;
            Some(changes[first..].to_vec())
        });
        // The node can be down, or behind.
        for change in changes.await.ok().flatten().unwrap_or_default() {
            let (action, reason) = (change.action(), &change.reason);
            world.tell(format!("{} {}: {reason}", action.label(), change.server));
            match action {
                ServerAction::Configured => grown_at_ms = 0,
                ServerAction::Started | ServerAction::Undrained if !reason.contains("replace") => {
                    grown_at_ms = change.at_ms
                }
                ServerAction::Drained
                    if !reason.contains("replace") && !reason.contains("needs the capacity") =>
                {
                    let rested_ms = change.at_ms - grown_at_ms;
                    ensure!(
                        rested_ms + COMMIT_MS >= groups.settings_of(group).idle_ms,
                        "{group} flaps after {rested_ms} ms"
                    );
                }
                ServerAction::Lost => ensure!(
                    groups.killed.borrow().contains(&change.server),
                    "{} was taken for dead",
                    change.server
                ),
                _ => {}
            }
            last = Some(change);
        }
    }
}
