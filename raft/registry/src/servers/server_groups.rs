//! Server groups, and the leader's decisions about their servers.
//!
//! **Invariant:** a group never launches more than `max` servers, or `max + 1` during the replacement of a server. A
//! server that is not lost ends only when nothing uses it.

use std::collections::BTreeSet;

use libra_proto::events::{ServerGroupChanged, event};
use libra_proto::registry::{
    FailedStarts, NoteLaunchHash, PutServerGroup, Rejection, RejectionCode, RemoveServerGroup,
    ReplaceServers, ScaleServerGroup, ServerAction, ServerGroupChange, ServerGroupRecord,
    ServerGroupSample, ServerKind, ServerRecord, ServerState,
};
use libra_proto::types::{
    Change, DEFAULT_GROUP, ErrorClass, FOURTH_LEVEL, JobId, MAX_FAILED_STARTS, ServerGroupName,
    stored_group, suspended_server_name,
};

use super::launched_servers::stale;
use crate::apply::{Outcome, Step, done, malformed};
use crate::error::{over_limit, reject};
use crate::state::records::is_streaming;
use crate::statements::ends::End;

const MAX_CHANGES: usize = 100;
const SAMPLES_KEPT_FOR_MS: u64 = 86_400_000;
const MINUTE_MS: u64 = 60_000;
const BY_OPERATOR: &str = "an administrator has asked for it";

impl Step<'_> {
    pub(crate) fn put_server_group(&mut self, command: &PutServerGroup) -> Outcome {
        let name = command.name.as_str();
        let present = self.registry.group_settings(name);
        if present.is_some() && present == command.settings.as_ref() {
            return Ok(done(false));
        }
        self.check_revision(name, command.revision)?;
        let wanted = command.settings.as_ref().filter(|settings| {
            let keeps_kind = present.is_none_or(|present| present.kind() == settings.kind());
            settings.min <= settings.max && (keeps_kind || name == DEFAULT_GROUP)
        });
        let wanted = wanted.filter(|_| name.parse::<ServerGroupName>().is_ok());
        let wanted = wanted.ok_or_else(|| malformed("server group"))?;
        let has_same_conf = present.is_some_and(|it| it.conf == wanted.conf);
        let has_same_kind = present.is_some_and(|it| it.kind() == wanted.kind());
        let has_same_sharing = present.is_some_and(|it| it.sharing == wanted.sharing);
        let records_origin = self.registry.feature_level() >= FOURTH_LEVEL;
        let was_elastic = self.registry.is_elastic(name);
        if was_elastic && !wanted.is_elastic() {
            self.vacate_group(
                name,
                "its server group was changed to use different servers",
            )?;
        }
        let group = self.group_record(name);
        group.revision = group.revision.saturating_add(1);
        group.settings = Some(wanted.clone());
        group.is_sharing_from_command = records_origin.then_some(if has_same_sharing {
            group.has_sharing_from_command()
        } else {
            !command.from_file
        });
        group.from_file = command.from_file;
        group
            .failed_starts
            .take_if(|_| !has_same_conf || !has_same_kind);
        self.settings_changed();
        if wanted.is_elastic() && !was_elastic {
            // The group's sessions may be waiting for a fixed server that does not run. Open sessions move as if their
            // server were drained.
            let sessions = self.registry.demand_of_group(name).map(|it| it.0);
            let unopened = sessions
                .filter(|it| it.incarnation.is_none())
                .map(|it| it.session_id.clone());
            for id in unopened.collect::<Vec<_>>() {
                self.suspend(
                    &id,
                    "its server group was changed from fixed to launched servers",
                );
            }
        }
        if name == DEFAULT_GROUP && command.revision == 0 && command.from_file {
            // Each cluster begins with this group, so nothing has changed for its operators.
            return Ok(done(true));
        }
        let sharing = wanted.sharing().label();
        let mut reason = if wanted.has_addresses {
            format!("fixed addresses, sharing {sharing}")
        } else {
            format!(
                "min {}, max {}, spare {}, sharing {sharing}",
                wanted.min, wanted.max, wanted.spare
            )
        };
        if !has_same_conf && command.revision != 0 {
            reason.push_str(", other Spark settings");
        }
        self.log_change(name, "", ServerAction::Configured, &reason);
        Ok(done(true))
    }

    pub(crate) fn remove_server_group(&mut self, command: &RemoveServerGroup) -> Outcome {
        let name = command.name.as_str();
        self.check_group(name)?;
        if name == DEFAULT_GROUP {
            return Err(malformed("name"));
        }
        self.vacate_group(name, "its server group was removed")?;
        let fixed = self.registry.fixed_in(name).map(|it| it.id.clone());
        for id in fixed.collect::<Vec<_>>() {
            self.remove_fixed_server(&id, true)?;
        }
        self.log_change(name, "", ServerAction::Removed, BY_OPERATOR);
        self.registry.records.server_groups.remove(name);
        self.settings_changed();
        Ok(done(true))
    }

    /// Closes the sessions of a group. The leader then ends the group's launched servers. Refused while the group is in
    /// use.
    fn vacate_group(&mut self, name: &str, reason: &str) -> Result<(), Rejection> {
        let pools = self.registry.pools().filter(|it| it.server_group == name);
        let pools: Vec<String> = pools.map(|it| it.name.clone()).collect();
        // The group `default` keeps its fixed servers.
        let stays = |server: &str| {
            name == DEFAULT_GROUP
                && self
                    .registry
                    .server(server)
                    .is_some_and(ServerRecord::is_fixed)
        };
        let sessions = self
            .registry
            .live_sessions()
            .filter(|it| it.group() == name && !stays(&it.server));
        let sessions: Vec<String> = sessions.map(|it| it.session_id.clone()).collect();
        if !pools.is_empty() || sessions.iter().any(|id| self.registry.is_busy(id)) {
            return Err(Rejection {
                allowed: pools,
                ..reject(RejectionCode::ServerGroupInUse, name)
            });
        }
        for id in sessions {
            if self.session(&id).is_ok_and(|it| it.state().is_live()) {
                self.begin_closing(&id, reason);
            }
        }
        for id in self.replaceable_servers(name) {
            self.drain_on_request(&id, true);
        }
        Ok(())
    }

    pub(crate) fn replace_servers(&mut self, command: &ReplaceServers) -> Outcome {
        self.check_group(&command.server_group)?;
        let mut ids = self.replaceable_servers(&command.server_group);
        ids.retain(|id| {
            let server = self.registry.server(id);
            server.is_some_and(|it| it.outdated_reason.is_empty() || command.force && !it.is_forced)
        });
        for id in &ids {
            self.update_server(id, |it| it.is_forced |= command.force);
            self.change_server(id, ServerAction::Outdated, BY_OPERATOR);
        }
        Ok(done(!ids.is_empty()))
    }

    fn replaceable_servers(&self, group: &str) -> Vec<String> {
        let servers = self.registry.launched_in(group);
        let servers = servers.filter(|it| it.session_id.is_empty() && !it.is_ending());
        servers.map(|it| it.id.clone()).collect()
    }

    /// A server that an operator drains is outdated, so its replacement can start while it still runs.
    pub(super) fn drain_on_request(&mut self, id: &str, drains: bool) {
        let (action, outdated) = if drains {
            (ServerAction::Drained, BY_OPERATOR)
        } else {
            (ServerAction::Undrained, "")
        };
        self.update_server(id, |server| {
            (server.is_retired, server.outdated_reason) = (drains, outdated.to_owned())
        });
        self.change_server(id, action, BY_OPERATOR);
    }

    pub(crate) fn scale_server_group(&mut self, command: &ScaleServerGroup) -> Outcome {
        let (name, id, action) = (&command.server_group, &command.server, command.action());
        self.check_revision(name, command.revision)?;
        let server = self
            .registry
            .launched_in(name)
            .find(|it| it.id == *id && it.is_elastic() && !it.is_ending());
        match action {
            ServerAction::Unspecified | ServerAction::Started
                if !self.registry.is_elastic(name) =>
            {
                return Err(stale(name));
            }
            ServerAction::Unspecified => {}
            ServerAction::Started => {
                let is_replacing = self
                    .registry
                    .launched_in(name)
                    .any(|it| !it.outdated_reason.is_empty());
                self.check_max_servers(name, is_replacing.into())?;
            }
            ServerAction::Lost | ServerAction::Configured | ServerAction::Removed => {
                return Err(malformed("action"));
            }
            _ if server.is_none() => return Err(stale(id)),
            ServerAction::Drained | ServerAction::Undrained
                if server.is_some_and(|it| it.is_retired) =>
            {
                return Err(stale(id));
            }
            ServerAction::Ended | ServerAction::Failed | ServerAction::Abandoned
                if self.registry.is_server_in_use(id) =>
            {
                return Err(reject(RejectionCode::NotIdle, id.as_str()));
            }
            _ => {}
        }
        self.add_sample(name, Some(command.desired_servers));
        match action {
            ServerAction::Unspecified => {}
            ServerAction::Started => self.add_elastic_server(command),
            ServerAction::Ended | ServerAction::Failed | ServerAction::Abandoned => {
                self.end_and_suspend(id, &command.reason, action)
            }
            _ => self.change_server(id, action, &command.reason),
        }
        Ok(done(true))
    }

    fn add_elastic_server(&mut self, command: &ScaleServerGroup) {
        let (registry, name) = (&*self.registry, &command.server_group);
        let number = registry.records.last_server.saturating_add(1);
        let id = format!("{name}-{number}");
        // In client mode drivers run on the machines of their controllers.
        let controlled = |node: &u64| {
            registry
                .servers()
                .filter(|it| it.controller_node == *node)
                .count()
        };
        let server = ServerRecord {
            id: id.clone(),
            kind: ServerKind::Elastic.into(),
            server_group: stored_group(name),
            state: ServerState::Starting.into(),
            since_ms: self.now,
            conf: registry
                .group_settings(name)
                .map(|it| it.conf.clone())
                .unwrap_or_default(),
            controller_node: registry
                .up_nodes()
                .map(|it| it.node_id)
                .min_by_key(controlled)
                .unwrap_or_default(),
            replaces: command.server.clone(),
            ..ServerRecord::default()
        };
        self.registry.records.last_server = number;
        self.registry.records.servers.insert(id.clone(), server);
        self.change_server(&id, ServerAction::Started, &command.reason);
    }

    fn change_server(&mut self, id: &str, action: ServerAction, reason: &str) {
        let now = self.now;
        self.update_server(id, |server| {
            if action == ServerAction::Outdated {
                return reason.clone_into(&mut server.outdated_reason);
            }
            server.draining = action == ServerAction::Drained;
            server.is_forced &= server.draining;
            (server.reason, server.changed_at_ms) = (reason.to_owned(), now);
        });
        if action == ServerAction::Undrained {
            // Otherwise the leader would drain the server again at once.
            let successors = self.registry.servers().filter(|it| it.replaces == id);
            for successor in successors.map(|it| it.id.clone()).collect::<Vec<_>>() {
                self.update_server(&successor, |it| it.replaces.clear());
            }
        }
        self.log_server(id, action, reason);
        if self
            .registry
            .server(id)
            .is_some_and(|it| it.draining && it.is_forced)
        {
            let streams = self
                .registry
                .running_statements()
                .filter(|it| it.server == id && is_streaming(it));
            for job in streams.map(|it| JobId(it.job)).collect::<Vec<_>>() {
                self.cancel_one(job, "its Spark server was drained by force");
            }
        }
    }

    /// Ends an elastic or a spare server. The server's sessions are suspended, and the leader places the sessions that
    /// have work.
    pub(super) fn end_and_suspend(&mut self, id: &str, reason: &str, action: ServerAction) {
        let Some(server) = self.registry.server(id) else {
            return;
        };
        let group = server.group().to_owned();
        let launched_at_ms = server
            .launch
            .as_ref()
            .map_or(server.since_ms, |it| it.at_ms);
        let has_failed =
            action != ServerAction::Ended && !server.warm && server.outdated_reason.is_empty();
        let sessions = self
            .registry
            .unended_sessions()
            .filter(|it| it.server == id);
        let sessions: Vec<String> = sessions.map(|it| it.session_id.clone()).collect();
        self.mark_ending(id, reason, action);
        let loss = format!("the Spark server {id} has ended: {reason}");
        for session in sessions {
            self.suspend(&session, &loss);
        }
        let left_behind = self
            .registry
            .running_statements()
            .filter(|it| it.server == id);
        for session in left_behind
            .map(|it| it.session_id.clone())
            .collect::<BTreeSet<_>>()
        {
            self.lose_left_behind(&session, &loss, |it| it.server == id);
        }
        self.drop_orphans_at(id);
        if has_failed {
            self.record_failed_start(
                &group,
                launched_at_ms,
                reason,
                action == ServerAction::Abandoned,
            );
        }
    }

    fn record_failed_start(
        &mut self,
        name: &str,
        launched_at_ms: u64,
        reason: &str,
        no_capacity: bool,
    ) {
        let Some(group) = self.registry.records.server_groups.get_mut(name) else {
            return;
        };
        // Servers that were launched together count as one attempt.
        let count = group.failed_starts.as_ref().map_or(1, |earlier| {
            earlier
                .count
                .saturating_add((launched_at_ms >= earlier.at_ms).into())
        });
        group.failed_starts = Some(FailedStarts {
            count,
            at_ms: self.now,
            reason: reason.to_owned(),
            no_capacity,
        });
        if count < MAX_FAILED_STARTS
            || self
                .registry
                .launched_in(name)
                .any(|it| !it.is_ending() && !it.draining)
        {
            return;
        }
        let message = format!(
            "{count} servers of the server group {name} have failed to start. The last one: {reason}"
        );
        let suspended = suspended_server_name(name);
        let waiting = self.registry.active_statements().filter(|statement| {
            statement.server == suspended
                && self
                    .registry
                    .pool(&statement.pool)
                    .is_none_or(|it| !it.paused)
        });
        for job in waiting.map(|it| JobId(it.job)).collect::<Vec<_>>() {
            self.end(
                job,
                End::failed(ErrorClass::SparkUnreachable.error(&message)),
            );
        }
    }

    pub(crate) fn record_launch_hash(&mut self, command: &NoteLaunchHash) -> Outcome {
        let node = self
            .registry
            .records
            .nodes
            .get_mut(&self.command.proposer_node);
        let before = node.map(|it| std::mem::replace(&mut it.launch_hash, command.hash.clone()));
        Ok(done(before.is_some_and(|it| it != command.hash)))
    }

    /// Refuses the command if there is no such server group.
    pub(crate) fn check_group(&self, name: &str) -> Result<(), Rejection> {
        if name == DEFAULT_GROUP || self.registry.server_group(name).is_some() {
            return Ok(());
        }
        Err(Rejection {
            allowed: self
                .registry
                .server_group_names()
                .map(str::to_owned)
                .collect(),
            ..reject(RejectionCode::ServerGroupNotFound, name)
        })
    }

    fn check_revision(&self, name: &str, revision: u64) -> Result<(), Rejection> {
        let present = self.registry.server_group(name).map_or(0, |it| it.revision);
        if present == revision {
            Ok(())
        } else {
            Err(stale(name))
        }
    }

    /// Refuses another server if the group already has `max + extra` servers.
    pub(crate) fn check_max_servers(&self, name: &str, extra: usize) -> Result<(), Rejection> {
        match self.registry.group_settings(name) {
            Some(it) if self.registry.launched_in(name).count() >= it.max as usize + extra => Err(
                over_limit(RejectionCode::ServerGroupFull, name, it.max.into()),
            ),
            _ => Ok(()),
        }
    }

    fn group_record(&mut self, name: &str) -> &mut ServerGroupRecord {
        let group = self.registry.records.server_groups.entry(name.to_owned());
        group.or_insert_with(|| ServerGroupRecord {
            name: name.to_owned(),
            ..ServerGroupRecord::default()
        })
    }

    /// Adds a change of a server to the events, and to the history of its group.
    pub(super) fn log_server(&mut self, id: &str, action: ServerAction, reason: &str) {
        if let Some(server) = self.registry.server(id) {
            let group = server.group().to_owned();
            self.log_change(&group, id, action, reason);
        }
    }

    fn log_change(&mut self, name: &str, server: &str, action: ServerAction, reason: &str) {
        let ServerGroupSample {
            at_ms,
            desired_servers,
            servers,
        } = self.add_sample(name, None);
        let (server, reason) = (server.to_owned(), reason.to_owned());
        if let Some(group) = self.registry.records.server_groups.get_mut(name) {
            let (server, reason) = (server.clone(), reason.clone());
            group.changes.push(ServerGroupChange {
                at_ms,
                action: action.into(),
                server,
                reason,
                desired_servers,
                servers,
            });
            group
                .changes
                .drain(..group.changes.len().saturating_sub(MAX_CHANGES));
        }
        let (name, action) = (name.to_owned(), action.label());
        self.emit(event::Kind::ServerGroupChanged(ServerGroupChanged {
            name,
            action,
            server,
            reason,
            desired_servers,
            servers,
        }));
    }

    /// Records desired and actual servers for the chart. `desired_servers` = `None` if it has not changed.
    fn add_sample(&mut self, name: &str, desired_servers: Option<u32>) -> ServerGroupSample {
        let registry = &self.registry;
        let earlier = if registry.is_elastic(name) {
            registry
                .server_group(name)
                .and_then(|it| it.samples.last())
                .map_or(0, |it| it.desired_servers)
        } else {
            registry
                .launched_in(name)
                .filter(|it| !it.session_id.is_empty())
                .count() as u32
        };
        let sample = ServerGroupSample {
            at_ms: self.now,
            desired_servers: desired_servers.unwrap_or(earlier),
            servers: registry
                .launched_in(name)
                .filter(|it| !it.is_ending())
                .count() as u32,
        };
        if self.check_group(name).is_ok() {
            push_sample(&mut self.group_record(name).samples, sample);
            self.changes.push(Change::Servers);
        }
        sample
    }
}

/// Keeps two samples of each minute: the highest values, and the latest ones.
fn push_sample(samples: &mut Vec<ServerGroupSample>, sample: ServerGroupSample) {
    match samples.as_mut_slice() {
        [.., last]
            if (last.desired_servers, last.servers) == (sample.desired_servers, sample.servers) => {
        }
        [.., highest, last] if highest.at_ms / MINUTE_MS == sample.at_ms / MINUTE_MS => {
            highest.desired_servers = highest.desired_servers.max(last.desired_servers);
            highest.servers = highest.servers.max(last.servers);
            *last = sample;
        }
        _ => samples.push(sample),
    }
    // The last old sample says how the day began.
    let old =
        samples.partition_point(|it| it.at_ms.saturating_add(SAMPLES_KEPT_FOR_MS) < sample.at_ms);
    samples.drain(..old.saturating_sub(1));
}
