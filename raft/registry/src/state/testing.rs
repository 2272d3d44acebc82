//! Checks that the registry is consistent. Only compiled for tests and simulations.

use std::collections::BTreeSet;

use libra_proto::registry::{SessionRecord, SessionState, StatementRecord};
use libra_proto::types::JobId;
use thiserror::Error;

use super::Registry;
use super::indexes::Indexes;
use super::records::{has_ended, is_open, operation_key};
use super::update::{MAX_REQUEST_BYTES, MAX_REQUESTS};

/// A contradiction in the registry, which can only come from a bug.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{subject}: {problem}")]
pub struct Violation {
    pub subject: String,
    pub problem: &'static str,
}

impl Registry {
    /// Compares the indexes with rebuilt ones, and checks that sessions, statements and orphaned operations fit together.
    /// Reads all records, so it is only for tests.
    ///
    /// # Errors
    /// Returns the first contradiction.
    pub fn check_invariants(&self) -> Result<(), Violation> {
        if self.index != Indexes::build(&self.records) {
            return violation("indexes", "differ from what the records say");
        }
        self.records
            .sessions
            .values()
            .try_for_each(|session| self.check_session(session))?;
        self.check_statements()?;
        self.check_orphans()?;
        self.check_owners()?;
        self.check_servers()?;
        self.check_levels()?;
        self.check_requests()
    }

    /// Checks that each session and its server refer to each other.
    fn check_servers(&self) -> Result<(), Violation> {
        for session in self.records.sessions.values() {
            let id = &session.exclusive_server_id;
            let owner = self.server(id).map(|it| &it.session_id);
            if !id.is_empty() && owner != Some(&session.session_id) {
                return violation(&session.session_id, "has a server that is not its own");
            }
        }
        for server in self
            .launched_servers()
            .filter(|it| !it.session_id.is_empty())
        {
            let session = self.records.sessions.get(&server.session_id);
            if session.is_none_or(|session| session.exclusive_server_id != server.id) {
                return violation(&server.id, "is of a session that has another server");
            }
        }
        Ok(())
    }

    /// Checks that all sessions belong to nodes that are UP. If no node is UP, any owner is allowed.
    fn check_owners(&self) -> Result<(), Violation> {
        let load = self.load();
        let mut owners = self.index.owned.keys();
        match owners.find(|owner| !load.contains_key(owner)) {
            Some(owner) if !load.is_empty() => violation(
                owner,
                "is not UP and owns sessions, while another node is UP",
            ),
            Some(_) | None => Ok(()),
        }
    }

    fn check_levels(&self) -> Result<(), Violation> {
        let level = self.feature_level();
        if self.level_of_nodes().is_some_and(|max| max < level) {
            return violation(level, "is a feature level that not all nodes know");
        }
        Ok(())
    }

    fn check_requests(&self) -> Result<(), Violation> {
        let (kept, bytes) = (self.records.requests.len(), self.index.request_bytes);
        if kept > MAX_REQUESTS || bytes > MAX_REQUEST_BYTES {
            return violation(kept, "requests are kept, which is beyond the bounds");
        }
        let newest = self.records.requests.keys().next_back();
        if newest.is_some_and(|(index, _)| *index > self.applied_index())
            || self.index.requests.len() != kept
        {
            return violation(kept, "requests were applied twice, or never");
        }
        Ok(())
    }

    fn check_session(&self, session: &SessionRecord) -> Result<(), Violation> {
        let id = &session.session_id;
        let jobs = self.index.sessions.get(id).cloned().unwrap_or_default();
        let queued = jobs.active.len() - jobs.running.len();
        if session.state() == SessionState::Open && session.incarnation.is_none() {
            return violation(id, "open without an incarnation");
        }
        if session.state() == SessionState::Starting && session.incarnation.is_some() {
            return violation(id, "starting with an incarnation");
        }
        if has_ended(session) && !jobs.active.is_empty() {
            return violation(id, "ended with statements queued or running");
        }
        if session.state() == SessionState::Closing && queued != 0 {
            return violation(id, "closing with statements queued");
        }
        if session.epoch == 0 {
            return violation(id, "has no epoch");
        }
        Ok(())
    }

    fn check_statements(&self) -> Result<(), Violation> {
        for (job, statement) in &self.records.statements {
            let Some(session) = self.records.sessions.get(&statement.session_id) else {
                return violation(job, "has no session");
            };
            let state = statement.state();
            let runs = self.index.sessions.get(&statement.session_id);
            let runs =
                runs.is_some_and(|jobs| jobs.running.contains(job)) && !statement.waits_again;
            let stays = statement.left_behind_in.is_some();
            let is_first = self.first_active(&statement.session_id) == Some(*job);
            if statement.waits_for_earlier && (is_first || runs || state.has_ended()) {
                return violation(job, "waits for an earlier statement without a reason");
            }
            let is_blocked = !state.has_ended() && self.blocker_of(statement).is_some();
            if statement.waits_only_for_changes && !is_blocked {
                return violation(job, "waits for a change of its session without a reason");
            }
            if runs && !stays && !(is_open(session) || session.state() == SessionState::Closing) {
                return violation(job, "runs in a session that is not open");
            }
            if runs && !stays && session.spark_session_id != statement.spark_session_id {
                return violation(job, "runs in another Spark session than its session's");
            }
            if !fits_replicas(statement, session.owner_node, runs) {
                return violation(job, "is to be held by other nodes than it can be");
            }
            if state.has_ended() != (statement.completed_at_ms != 0) && self.clock_ms() != 0 {
                return violation(job, "has an end without a time, or a time without an end");
            }
            if statement.server != session.server && !state.has_ended() && !stays {
                return violation(job, "is active on another server than its session");
            }
            if statement.job > self.records.last_job || !self.is_indexed(*job) {
                return violation(
                    job,
                    "has a number never given out, or an operation not its own",
                );
            }
        }
        Ok(())
    }

    fn is_indexed(&self, job: JobId) -> bool {
        let statement = self.records.statements.get(&job);
        statement.is_some_and(|found| self.by_operation(&operation_key(found)) == Some(job))
    }

    fn check_orphans(&self) -> Result<(), Violation> {
        for (job, orphan) in &self.records.orphaned_operations {
            let Some(statement) = self.records.statements.get(job) else {
                return violation(job, "is cleaned up after but unknown");
            };
            if !statement.state().has_ended() {
                return violation(job, "is cleaned up after before its end");
            }
            if orphan.incarnation.is_none() {
                return violation(job, "is cleaned up after without an incarnation");
            }
        }
        Ok(())
    }
}

/// Checks the list of nodes that store the statement's result. For a running statement, the owner must come first, and
/// no node may occur twice. For a queued statement, the list must be empty.
fn fits_replicas(statement: &StatementRecord, owner: u64, runs: bool) -> bool {
    let replicas = &statement.replicas;
    let distinct: BTreeSet<&u64> = replicas.iter().collect();
    if runs {
        // No node stores the result of a forwarded operation.
        let needs_none = statement.forwarded.is_some();
        distinct.len() == replicas.len()
            && replicas.first().map_or(needs_none, |first| *first == owner)
    } else {
        statement.state().has_ended() || replicas.is_empty()
    }
}

fn violation(subject: impl ToString, problem: &'static str) -> Result<(), Violation> {
    Err(Violation {
        subject: subject.to_string(),
        problem,
    })
}
