//! Asks the rule in `libra_scaling` about each server group with shared servers, and proposes its decisions, while this
//! node is the leader. The controllers of the servers and the owners of the sessions carry them out.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use libra_actors::LeaderRounds;
use libra_actors::ports::{Proposed, RegistryPort};
use libra_proto::registry::{PlaceSession, ScaleServerGroup, ServerAction, ServerRecord, command};
use libra_proto::types::JobId;
use libra_raft::registry::Registry;
use libra_scaling::{Decision, Scaler};
use tokio::time::Instant;

use crate::{BackgroundService, GroupLoad, RaftRegistry};

const INTERVAL: Duration = Duration::from_millis(250);
/// Minimum time between two commits that only record a group's desired servers.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// A drained server stays this long after its last statement. Libra still reads the usage and the profile of the statement
/// from it, and a client may ask for the details of an error.
const AFTER_LAST_STATEMENT_MS: u64 = 7_000;

/// What a leader remembers during its term.
struct Leader {
    term: u64,
    /// The scaling rule measures time from this instant, because the registry's clock can jump.
    elected_at: Instant,
    sampled_at: Instant,
    scalers: BTreeMap<String, Scaler>,
}

/// Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService) {
    let mut leader: Option<Leader> = None;
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    loop {
        let term = rounds.next().await;
        let now = Instant::now();
        leader.take_if(|it| it.term != term);
        let leader = leader.get_or_insert_with(|| Leader {
            term,
            elected_at: now,
            sampled_at: now,
            scalers: BTreeMap::new(),
        });
        let now_ms = service.now_ms();
        let commands = registry.view(|registry| leader.decide(registry, &service, now_ms));
        for answer in join_all(
            commands
                .into_iter()
                .map(|it| registry.propose_as_leader(term, it)),
        )
        .await
        {
            if !matches!(answer, Proposed::Applied(_)) {
                tracing::debug!(
                    ?answer,
                    "cannot apply a scaling decision for a server group"
                );
            }
        }
    }
}

impl Leader {
    fn decide(
        &mut self,
        registry: &Registry,
        service: &BackgroundService,
        now_ms: u64,
    ) -> Vec<command::Kind> {
        let options = service.options();
        let has_choice =
            |name: &&str| registry.is_elastic(name) || registry.fixed_in(name).count() > 1;
        let names = registry.server_group_names().filter(has_choice);
        let read = |name| {
            (
                name,
                GroupLoad::read(registry, &options.config, &options.servers, name, now_ms),
            )
        };
        let groups: BTreeMap<&str, GroupLoad> = names.map(read).collect();
        self.scalers
            .retain(|name, _| groups.contains_key(name.as_str()));
        let is_cluster_full = groups.values().any(|it| it.group.needs_capacity())
            || registry
                .servers()
                .any(|it| !it.session_id.is_empty() && GroupLoad::lacks_capacity(it, now_ms));
        let takes_sample = self.sampled_at.elapsed() >= SAMPLE_INTERVAL;
        if takes_sample {
            self.sampled_at = Instant::now();
        }
        let mut commands = Vec::new();
        for (name, mut load) in groups {
            load.group.is_cluster_full = is_cluster_full;
            for server in load.group.servers.iter_mut().filter(|it| it.is_draining) {
                server.is_in_use = server.is_in_use || has_recent_end(registry, &server.id, now_ms);
            }
            let proposer = Proposer {
                registry,
                name,
                desired_servers: load.group.demand().servers,
            };
            let scaler = self.scalers.entry(name.to_owned()).or_default();
            let decisions =
                scaler.decide(&load.group, self.elected_at.elapsed().as_millis() as u64);
            commands.extend(
                decisions
                    .into_iter()
                    .map(|it| proposer.command_for(&load, it)),
            );
            commands.extend(proposer.outdated_servers(now_ms));
            let recorded = registry.server_group(name).and_then(|it| it.samples.last());
            if takes_sample
                && registry.is_elastic(name)
                && recorded.is_none_or(|it| it.desired_servers != proposer.desired_servers)
            {
                commands.push(proposer.command(ServerAction::Unspecified, "", String::new()));
            }
        }
        let unowned = registry
            .servers()
            .filter(|it| it.is_elastic() && !registry.is_elastic(it.group()));
        for server in unowned.filter(|it| !it.is_ending() && !registry.is_server_in_use(&it.id)) {
            let proposer = Proposer {
                registry,
                name: server.group(),
                desired_servers: 0,
            };
            commands.push(proposer.command(
                ServerAction::Ended,
                &server.id,
                "its group was removed".to_owned(),
            ));
        }
        commands
    }
}

fn has_recent_end(registry: &Registry, server: &str, now_ms: u64) -> bool {
    let from = (now_ms.saturating_sub(AFTER_LAST_STATEMENT_MS), JobId(0));
    registry
        .ended_from(from, usize::MAX)
        .iter()
        .any(|it| it.server == server && !it.is_coordinator_hit())
}

/// Makes the commands for one group.
struct Proposer<'a> {
    registry: &'a Registry,
    name: &'a str,
    desired_servers: u32,
}

impl Proposer<'_> {
    fn command(&self, action: ServerAction, server: &str, reason: String) -> command::Kind {
        command::Kind::ScaleServerGroup(ScaleServerGroup {
            server_group: self.name.to_owned(),
            revision: self
                .registry
                .server_group(self.name)
                .map_or(0, |it| it.revision),
            action: action.into(),
            server: server.to_owned(),
            reason,
            desired_servers: self.desired_servers,
        })
    }

    fn command_for(&self, load: &GroupLoad, decision: Decision) -> command::Kind {
        let id = |server: usize| load.group.servers[server].id.as_str();
        match decision {
            Decision::Launch(old, reason) => {
                self.command(ServerAction::Started, old.map_or("", id), reason)
            }
            Decision::Drain(server, reason) => {
                self.command(ServerAction::Drained, id(server), reason)
            }
            Decision::Undrain(server, reason) => {
                self.command(ServerAction::Undrained, id(server), reason)
            }
            Decision::End(server, reason) => self.command(ServerAction::Ended, id(server), reason),
            Decision::GiveUp(server) => {
                let (action, reason) = match self
                    .registry
                    .server(id(server))
                    .map_or("", ServerRecord::waits_for)
                {
                    "" => (
                        ServerAction::Failed,
                        "its warm-up did not finish within 5 minutes".to_owned(),
                    ),
                    what => (
                        ServerAction::Abandoned,
                        format!("it has waited 5 minutes for {what}"),
                    ),
                };
                self.command(action, id(server), reason)
            }
            Decision::Move { session, to } => {
                let (session_id, epoch) = load.sessions[session].clone();
                command::Kind::PlaceSession(PlaceSession {
                    session_id,
                    epoch,
                    server: id(to).to_owned(),
                })
            }
        }
    }

    fn outdated_servers(&self, now_ms: u64) -> impl Iterator<Item = command::Kind> {
        let servers = self.registry.launched_in(self.name);
        let current = servers
            .filter(|it| it.is_elastic() && !it.is_ending() && it.outdated_reason.is_empty());
        current.filter_map(move |it| {
            let settings = self.registry.group_settings(self.name)?;
            let reason =
                self.registry
                    .why_outdated(it, &settings.conf, settings.max_age_ms, now_ms)?;
            Some(self.command(ServerAction::Outdated, &it.id, reason.to_owned()))
        })
    }
}
