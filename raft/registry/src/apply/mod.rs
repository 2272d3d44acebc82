//! Applies commands to the registry. Nothing else changes the registry.
//!
//! **Invariant:** `apply` is deterministic, and every command gets an answer, even a malformed one: there is never a
//! panic. A refused command and a repeated request change nothing but the clock and the applied index.

mod levels;
pub(crate) mod limits;
mod requests;

use std::collections::BTreeSet;
use std::sync::Arc;

use libra_proto::events::{Event, LeaderElected, Position, event};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{
    Applied, Command, Done, Rejection, RejectionCode, Requester, SessionRecord, SessionState,
    StatementRecord, applied,
};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{BatchId, Change, JobId};
use thiserror::Error;

use crate::error::reject;
use crate::state::Registry;
use crate::state::records::LogPosition;

/// The answer to a command. `Err` = the command was refused, and nothing has changed.
pub(crate) type Outcome = Result<applied::Result, Rejection>;

/// The node must stop, because it would apply commands differently from the other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the cluster uses data formats that this version of Libra does not support")]
pub struct UnsupportedLevel;

/// A command while it is being applied, with the changes and events that it causes.
pub(crate) struct Step<'a> {
    pub(crate) registry: &'a mut Registry,
    /// Registry time while the command is applied. All timestamps that the command sets have this value.
    pub(crate) now: u64,
    pub(crate) changes: &'a mut Vec<Change>,
    /// Events for operators.
    pub(crate) events: Vec<event::Kind>,
    /// Ids of the changed sessions. Each session is added to `changes` once, at the end.
    pub(crate) touched: BTreeSet<String>,
    pub(crate) command: &'a Command,
    /// The requester to show in the events; `None` = the user who sent the command.
    pub(crate) asked_by: Option<Requester>,
}

impl Registry {
    /// Applies a log entry with one command, and appends the resulting changes to `changes`. An entry at or below the
    /// applied index changes nothing, so a log can be replayed. Log indexes count from 1.
    pub fn apply(
        &mut self,
        index: u64,
        term: u64,
        command: &Command,
        changes: &mut Vec<Change>,
    ) -> Applied {
        self.apply_with_events(index, term, command, changes, &mut Vec::new())
    }

    /// Like [`Registry::apply`], and also appends the events for operators, which are the same on every node.
    pub fn apply_with_events(
        &mut self,
        index: u64,
        term: u64,
        command: &Command,
        changes: &mut Vec<Change>,
        events: &mut Vec<Event>,
    ) -> Applied {
        if index <= self.records.applied_index {
            return answer(Ok(done(false)));
        }
        self.advance(index, term);
        self.apply_at((index, 0), command, changes, events)
    }

    /// Applies the commands of a log entry, in order.
    ///
    /// # Errors
    /// If a command raises the feature level beyond what this build knows.
    pub fn apply_entry(
        &mut self,
        index: u64,
        term: u64,
        commands: &[Arc<Command>],
        changes: &mut Vec<Change>,
        events: &mut Vec<Event>,
    ) -> Result<Vec<Applied>, UnsupportedLevel> {
        let is_new = index > self.records.applied_index;
        self.advance(index, term);
        let applied = (0..).zip(commands).map(|(ordinal, command)| {
            if self.is_beyond(command) {
                return Err(UnsupportedLevel);
            }
            if !is_new {
                return Ok(answer(Ok(done(false))));
            }
            Ok(self.apply_at((index, ordinal), command, changes, events))
        });
        applied.collect()
    }

    fn apply_at(
        &mut self,
        position: LogPosition,
        command: &Command,
        changes: &mut Vec<Change>,
        events: &mut Vec<Event>,
    ) -> Applied {
        let translated = command.with_new_names();
        let command = translated.as_ref().unwrap_or(command);
        let is_first_level = self.feature_level() < libra_proto::types::SECOND_LEVEL;
        let reduced = is_first_level.then(|| command.without_causes()).flatten();
        let command = reduced.as_ref().unwrap_or(command);
        // The clock is at least 1, because 0 means "never" in records.
        self.records.clock_ms = self.records.clock_ms.max(command.proposed_at_ms).max(1);
        let now = self.records.clock_ms;
        match self.answer_without_applying(self.records.applied_term, command) {
            Ok(None) => {}
            Ok(Some(known)) => return known.clone(),
            Err(refusal) => return answer(Err(refusal)),
        }
        let mut step = Step {
            registry: self,
            now,
            changes,
            events: Vec::new(),
            touched: BTreeSet::new(),
            command,
            asked_by: None,
        };
        let outcome = step.run(command);
        let kinds = std::mem::take(&mut step.events);
        let asked_by = step.asked_by.take();
        let asked_by = asked_by.unwrap_or_else(|| requester(command));
        step.add_session_changes();
        append_events(kinds, position.0, now, &asked_by, events);
        let applied = answer(outcome);
        self.remember(position, command, &applied);
        applied
    }

    /// Records the position of a log entry. Entries without a command, such as membership changes, need nothing else.
    pub fn advance(&mut self, index: u64, term: u64) {
        if index >= self.records.applied_index {
            self.records.applied_index = index;
            self.records.applied_term = term;
        }
    }
}

impl Step<'_> {
    pub(crate) fn run(&mut self, command: &Command) -> Outcome {
        let Some(kind) = &command.kind else {
            return Err(reject(RejectionCode::Malformed, "command"));
        };
        self.check_enabled(kind)?;
        match kind {
            Kind::NoteLeader(_) => Ok(self.record_leader(command)),
            Kind::RegisterNode(command) => self.register_node(command),
            Kind::NodeDown(command) => self.node_down(command),
            Kind::DrainNode(command) => self.drain_node(command),
            Kind::RemoveNode(command) => self.remove_node(command),
            Kind::RaiseFeatureLevel(command) => self.raise_feature_level(command),
            Kind::PutSettings(command) => self.put_settings(command),
            Kind::SeedPools(command) => self.seed_pools(command),
            Kind::PutPool(command) => self.put_pool(command),
            Kind::DeletePool(command) => self.delete_pool(command),
            Kind::PausePool(command) => self.pause_pool(command),
            Kind::CreateSession(command) => self.create_session(command),
            Kind::OpenSession(command) => self.open_session(command),
            Kind::ResetSession(command) => self.reset_session(command),
            Kind::FailSession(command) => self.fail_session(command),
            Kind::CloseSession(command) => self.close_session(command),
            Kind::SessionClosed(command) => self.session_closed(command),
            Kind::MoveSession(command) => self.move_session(command),
            Kind::Submit(command) => self.submit(command),
            Kind::StartStatements(command) => self.start_statements(command),
            Kind::NoteProbe(command) => self.record_probe(command),
            Kind::NoteGiveUp(command) => self.record_give_up(command),
            Kind::NoteAnalyzed(command) => self.record_analysis(command),
            Kind::Cancel(command) => self.cancel(command),
            Kind::CancelStatements(command) => self.cancel_statements(command),
            Kind::TimeOut(command) => self.time_out(command),
            Kind::Finish(command) => self.finish(command),
            Kind::OrphanStopped(command) => self.orphan_stopped(command),
            Kind::Retire(command) => self.retire(command),
            Kind::PutReplicas(command) => self.put_replicas(command),
            Kind::PutResultReplicas(command) => self.put_result_replicas(command),
            Kind::RestoreBegin(command) => self.restore_begin(command),
            Kind::RestorePart(command) => self.restore_part(command),
            Kind::RestoreEnd(command) => self.restore_end(command),
            Kind::AddServers(command) => self.add_servers(command),
            Kind::ChangeServer(command) => self.change_shared_server(command),
            Kind::RelocateSession(command) => self.relocate_session(command),
            Kind::PutToken(command) => self.put_token(command),
            Kind::RevokeToken(command) => self.revoke_token(command),
            Kind::ChangeGroup(command) => self.change_members(command),
            Kind::DisableUser(command) => self.disable_user(command),
            Kind::NoteUses(command) => self.record_credential_uses(command),
            Kind::UseKerberosToken(command) => self.use_kerberos_token(command),
            Kind::PutServer(command) => self.put_server(command),
            Kind::EndServer(command) => self.end_server(command),
            Kind::RemoveServer(command) => self.remove_server(command),
            Kind::PutServerGroup(command) => self.put_server_group(command),
            Kind::RemoveServerGroup(command) => self.remove_server_group(command),
            Kind::ReplaceServers(command) => self.replace_servers(command),
            Kind::ScaleServerGroup(command) => self.scale_server_group(command),
            Kind::PlaceSession(command) => self.place_session(command),
            Kind::NoteLaunchHash(command) => self.record_launch_hash(command),
            Kind::TakeUploads(command) => self.take_uploads(command),
            Kind::Attend(command) => self.record_client_connection(command),
            Kind::TouchSession(command) => self.touch_session(command),
            Kind::UpdateOperation(command) => self.update_operation(command),
            Kind::RecordUsage(command) => self.record_usage(command),
            Kind::ChangeGrants(command) => self.change_grants(command),
            Kind::ChangeSetup(command) => self.change_setup(command),
            Kind::SetOwner(command) => self.set_owner(command),
            Kind::NoteObjects(command) => self.record_objects(command),
            Kind::ChangePolicy(command) => self.change_policy(command),
            Kind::ReassignPolicies(command) => self.reassign_policies(command),
            Kind::NoteRangerPoll(command) => Ok(self.record_ranger_poll(command)),
            Kind::NoteSessionState(command) => self.record_session_state(command),
            Kind::NoteAnswer(command) => self.record_answer(command),
            Kind::SubmitBatch(command) => self.submit_batch(command),
            Kind::LaunchBatch(command) => self.launch_batch(command),
            Kind::AdmitDriver(command) => self.admit_driver(command),
            Kind::UpdateBatch(command) => self.update_running_batch(command),
            Kind::EndBatch(command) => self.end_batch(command),
            Kind::RestartBatch(command) => self.restart_batch(command),
            Kind::CancelBatch(command) => self.cancel_one_batch(command),
            Kind::PutFile(command) => self.put_file(command),
            Kind::PutFileReplicas(command) => self.put_file_replicas(command),
            Kind::RemoveFiles(command) => self.remove_files(command),
            Kind::CheckConnection(command) => self.check_connection(command),
            Kind::SyncLocks(command) => self.sync_locks(command),
            Kind::ReportCacheLookup(command) => self.report_cache_lookup(command),
            Kind::NoteWriter(command) => self.record_writer(command),
            Kind::NoteLineage(command) => Ok(self.record_lineage(command)),
            Kind::MoveCursor(command) => self.move_cursor(command),
            Kind::FreeLocks(command) => self.free_locks(command),
            Kind::RecordTermination(command) => self.record_termination(command),
            Kind::ResolveWrite(command) => self.resolve_write(command),
            Kind::AcceptIncompleteTable(command) => self.accept_incomplete_table(command),
        }
    }

    /// The requester of the command, as it is stored in records. `None` if a node acts on its own.
    pub(crate) fn requester(&self) -> Option<Box<Requester>> {
        (!self.command.user.is_empty()).then(|| Box::new(requester(self.command)))
    }

    /// Adds an event about the new leader. The proposer is the leader of this term, because `apply` has refused
    /// commands of other terms before.
    fn record_leader(&mut self, command: &Command) -> applied::Result {
        if command.leader_term != 0 {
            self.emit(event::Kind::LeaderElected(LeaderElected {
                node_id: command.proposer_node,
                term: command.leader_term,
            }));
        }
        done(false)
    }

    pub(crate) fn emit(&mut self, event: event::Kind) {
        self.events.push(event);
    }

    pub(crate) fn session_changed(&mut self, id: &str) {
        self.touched.insert(id.to_owned());
    }

    pub(crate) fn statement_changed(&mut self, job: JobId, session: &str) {
        // The id of an existing session always parses.
        let Ok(session) = session.parse() else { return };
        let change = Change::Statement(job, session);
        if self.changes.last() != Some(&change) {
            self.changes.push(change);
        }
    }

    pub(crate) fn batch_changed(&mut self, id: BatchId) {
        let change = Change::Batch(id);
        if self.changes.last() != Some(&change) {
            self.changes.push(change);
        }
    }

    fn add_session_changes(self) {
        let sessions = self.touched.iter().filter_map(|id| id.parse().ok());
        self.changes.extend(sessions.map(Change::Session));
    }

    pub(crate) fn session(&self, id: &str) -> Result<&SessionRecord, Rejection> {
        let found = self.registry.records.sessions.get(id);
        found
            .map(AsRef::as_ref)
            .ok_or_else(|| reject(RejectionCode::UnknownSession, id))
    }

    /// Returns the session if `epoch` is its present epoch, else refuses the command. So only the present owner of a
    /// session can change it (invariant I1 in `ARCHITECTURE.md`).
    ///
    /// Tests can switch this check off ([`Safety::EpochCheck`]): then an older epoch is accepted too.
    pub(crate) fn session_at(&self, id: &str, epoch: u64) -> Result<&SessionRecord, Rejection> {
        let session = self.session(id)?;
        let is_allowed = epoch < session.epoch && safety::is_off(Safety::EpochCheck);
        if session.epoch == epoch || is_allowed {
            Ok(session)
        } else {
            Err(stale(session))
        }
    }

    pub(crate) fn statement(&self, job: JobId) -> Result<&StatementRecord, Rejection> {
        let found = self.registry.records.statements.get(&job);
        found
            .map(AsRef::as_ref)
            .ok_or_else(|| reject(RejectionCode::UnknownJob, job.to_string()))
    }
}

/// Adds the events of a command to `events`. Their ordinals continue after those of earlier commands in the same log
/// entry.
fn append_events(
    kinds: Vec<event::Kind>,
    index: u64,
    at_ms: u64,
    asked_by: &Requester,
    events: &mut Vec<Event>,
) {
    let last = events.last().and_then(|event| event.position);
    let next = last
        .filter(|last| last.index == index)
        .map_or(0, |last| last.ordinal + 1);
    events.extend((next..).zip(kinds).map(|(ordinal, kind)| Event {
        position: Some(Position { index, ordinal }),
        at_ms,
        user: asked_by.user.clone(),
        proxy: asked_by.proxy.clone(),
        client: asked_by.client.clone(),
        kind: Some(kind),
    }));
}

fn requester(command: &Command) -> Requester {
    Requester {
        user: command.user.clone(),
        proxy: command.proxy.clone(),
        client: command.client.clone(),
    }
}

fn answer(outcome: Outcome) -> Applied {
    Applied {
        result: Some(outcome.unwrap_or_else(applied::Result::Rejected)),
    }
}

pub(crate) fn done(changed: bool) -> applied::Result {
    applied::Result::Done(Done { changed })
}

pub(crate) fn malformed(subject: &str) -> Rejection {
    reject(RejectionCode::Malformed, subject)
}

/// The refusal of a command with an old epoch. Its `limit` is the session's present epoch.
pub(crate) fn stale(session: &SessionRecord) -> Rejection {
    Rejection {
        limit: session.epoch,
        ..reject(RejectionCode::StaleEpoch, session.session_id.as_str())
    }
}

/// A refusal because the session is closing, closed or failed.
pub(crate) fn refuse_ended(session: &SessionRecord) -> Rejection {
    let code = match session.state() {
        SessionState::Failed => RejectionCode::SessionFailed,
        SessionState::Unspecified
        | SessionState::Starting
        | SessionState::Open
        | SessionState::Closing
        | SessionState::Closed => RejectionCode::SessionClosed,
    };
    reject(code, session.session_id.as_str())
}
