//! Launches the servers of exclusive groups before sessions need them.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_config::Config;
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{EndServer, ServerRecord, ServerState};
use libra_proto::types::stored_group;
use libra_raft::registry::Registry;
use libra_service::{GroupLoad, launch_conf, put_server};
use tokio::time::Instant;
use uuid::Uuid;

use super::Controller;
use crate::servers::decide;

/// Delay before Libra replaces a spare server that a session has taken. The delay gives priority to the session's first
/// statement.
const REPLACEMENT_DELAY: Duration = Duration::from_secs(5);

/// What must change for all exclusive groups to have their spare servers.
#[derive(Default)]
struct Plan {
    ends: Vec<Change>,
    /// By group.
    launches: BTreeMap<String, Vec<Change>>,
}

impl Controller {
    /// Launches and ends spare servers until each exclusive group has as many as it wants.
    pub(super) async fn keep_spares(&mut self, config: &Config) {
        let now_ms = self.launches.service.now_ms();
        let Plan {
            ends: mut changes,
            launches,
        } = self
            .launches
            .registry
            .view(|registry| plan(registry, config, now_ms));
        self.missing_since
            .retain(|group, _| launches.contains_key(group));
        for (group, launches) in launches {
            if self
                .missing_since
                .entry(group)
                .or_insert_with(Instant::now)
                .elapsed()
                >= REPLACEMENT_DELAY
            {
                changes.extend(launches);
            }
        }
        for change in changes {
            self.launches.propose(change).await;
        }
    }
}

fn plan(registry: &Registry, config: &Config, now_ms: u64) -> Plan {
    let is_cluster_full = registry.servers().any(|it| match it.session_id.as_str() {
        "" => it.is_elastic() && GroupLoad::lacks_capacity(it, now_ms),
        _ => !it.waits_for().is_empty(),
    });
    let mut plan = Plan::default();
    let mut kept = Vec::new();
    for name in registry.server_group_names().filter(|_| !is_cluster_full) {
        let Some(settings) = registry.group_settings(name).filter(|it| it.is_exclusive()) else {
            continue;
        };
        let conf = launch_conf(&config.for_group(name), settings, &BTreeMap::new());
        let servers: Vec<_> = registry.launched_in(name).collect();
        let is_current = |it: &ServerRecord| {
            it.outdated_reason.is_empty()
                && registry
                    .why_outdated(it, &conf, settings.max_age_ms, now_ms)
                    .is_none()
        };
        let (spares, missing) = decide::spares(&servers, settings, is_current);
        kept.extend(spares);
        if missing > 0
            && GroupLoad::failed_starts(registry, name, now_ms)
                .is_none_or(|it| it.pause_left_ms() == 0)
        {
            let launch = |_| {
                put_server(ServerRecord {
                    id: Uuid::new_v4().to_string(),
                    state: ServerState::Starting.into(),
                    server_group: stored_group(name),
                    conf: conf.clone(),
                    ..ServerRecord::default()
                })
            };
            plan.launches
                .insert(name.to_owned(), (0..missing).map(launch).collect());
        }
    }
    let reason = if is_cluster_full {
        "another server needs the capacity"
    } else {
        "no session needs it"
    };
    let excess = registry
        .servers()
        .filter(|it| it.is_spare() && !kept.contains(&it.id.as_str()));
    plan.ends.extend(excess.map(|it| {
        Change::EndServer(EndServer {
            id: it.id.clone(),
            revision: it.revision,
            reason: reason.to_owned(),
            ..EndServer::default()
        })
    }));
    plan
}
