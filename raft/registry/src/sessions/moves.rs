//! Moves sessions between nodes, together with their queued and running statements and their orphaned operations. Each move
//! starts the session's next epoch (invariant I1 in `ARCHITECTURE.md`).

use std::collections::BTreeSet;

use libra_proto::events::{SessionMoved, event};
use libra_proto::registry::{MoveSession, RejectionCode, Unreachable, applied};
use libra_proto::types::JobId;

use crate::apply::{Outcome, Step, refuse_ended};
use crate::error::reject;
use crate::nodes::placement::place;

impl Step<'_> {
    /// Distributes the sessions of all nodes that are not UP evenly among the nodes that are UP. If no node is UP, the
    /// sessions stay with their owner, which may come back. Returns the number of moved sessions.
    ///
    /// Must be the last step of every command that changes a node's state.
    pub(crate) fn reassign_sessions(&mut self, unreachable: &[Unreachable]) -> u64 {
        let mut moved = 0;
        let mut load = self.registry.load();
        let owned = self.registry.index.owned.iter();
        let stranded: Vec<String> = owned
            .filter(|(owner, _)| !load.contains_key(owner))
            .flat_map(|(_, ids)| ids.iter().cloned())
            .collect();
        let barred = unreachable.iter();
        let barred = barred.map(|pair| (pair.node_id, pair.server.as_str()));
        let barred: BTreeSet<(u64, &str)> = barred.collect();
        for id in stranded {
            let placed = self.session(&id).ok().and_then(|session| {
                place(&load, |node| {
                    barred.contains(&(node, session.server.as_str()))
                })
            });
            let Some(to) = placed else { return moved };
            if let Some(sessions) = load.get_mut(&to) {
                *sessions = sessions.saturating_add(1);
            }
            self.change_owner(&id, to);
            moved += 1;
        }
        moved
    }

    /// Moves one session on request. If the command names no target node, the session goes to the node with the fewest
    /// sessions, but only if the move improves the balance.
    pub(crate) fn move_session(&mut self, command: &MoveSession) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session_at(id, command.epoch)?;
        let owner = session.owner_node;
        let owned = self.registry.index.owned.get(&owner);
        if !owned.is_some_and(|ids| ids.contains(id)) {
            return Err(refuse_ended(session));
        }
        let reaches = |node: u64| {
            let mut pairs = command.unreachable.iter();
            !pairs.any(|pair| pair.node_id == node && pair.server == session.server)
        };
        let to = match command.to_node {
            0 => self
                .least_loaded_without(owner, |node| !reaches(node))
                .ok_or_else(|| reject(RejectionCode::NoNode, id))?,
            node if reaches(self.up_node(node)?) => node,
            node => {
                return Err(reject(RejectionCode::ServerUnreachable, node.to_string()));
            }
        };
        if to != owner {
            self.change_owner(id, to);
            self.record_not_stored(JobId(command.not_stored), id, owner);
        }
        self.session(id).cloned().map(applied::Result::Session)
    }

    /// Returns the node with the fewest sessions. The moving session is not counted for `owner`. In a tie, `owner`
    /// keeps the session. `barred` says whether a node must be avoided. A barred node is only chosen if all nodes are
    /// barred.
    fn least_loaded_without(&self, owner: u64, barred: impl Fn(u64) -> bool) -> Option<u64> {
        let mut load = self.registry.load();
        let Some(own) = load.get_mut(&owner) else {
            return place(&load, barred);
        };
        *own = own.saturating_sub(1);
        let own = *own;
        let fewest = place(&load, &barred)?;
        let fewer = load.get(&fewest).is_some_and(|sessions| *sessions < own);
        let better = match (barred(fewest), barred(owner)) {
            (false, true) => true,
            (true, false) => false,
            (true, true) | (false, false) => fewer,
        };
        Some(if better { fewest } else { owner })
    }

    /// Starts the next epoch of all sessions of a restarted node, so that commands of the node's previous process are
    /// refused.
    pub(crate) fn start_new_epochs(&mut self, node: u64) {
        let owned = self.registry.index.owned.get(&node);
        for id in owned.cloned().into_iter().flatten() {
            self.registry.update_session(&id, |session| {
                session.epoch = session.epoch.saturating_add(1)
            });
            self.session_changed(&id);
        }
    }

    /// Moves the session to the node `to`, and starts the session's next epoch.
    fn change_owner(&mut self, id: &str, to: u64) {
        let Ok(session) = self.session(id) else {
            return;
        };
        let from = session.owner_node;
        let epoch = session.epoch.saturating_add(1);
        self.registry.update_session(id, |session| {
            session.owner_node = to;
            session.epoch = epoch;
        });
        self.session_changed(id);
        let running = self.running_jobs(id);
        self.emit(event::Kind::SessionMoved(SessionMoved {
            session_id: id.to_owned(),
            from_node: from,
            to_node: to,
            epoch,
            running: running.len() as u64,
        }));
        for job in running {
            self.move_replicas(job, id, from, to);
        }
    }

    /// Records that the node `node` could not store the result of a running statement.
    fn record_not_stored(&mut self, job: JobId, session: &str, node: u64) {
        if self.running_jobs(session).contains(&job) {
            self.registry
                .update_statement(job, |statement| statement.not_stored_on.push(node));
            self.statement_changed(job, session);
        }
    }

    fn running_jobs(&self, id: &str) -> Vec<JobId> {
        let jobs = self.registry.index.sessions.get(id);
        jobs.map(|jobs| jobs.running.iter().copied().collect())
            .unwrap_or_default()
    }
}
