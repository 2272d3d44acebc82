//! Functions that change records together with their indexes.
//!
//! **Invariant:** only these functions change sessions, statements, orphaned operations and requests. Afterwards,
//! the indexes are equal to those that [`super::indexes::Indexes::build`] would create.

use std::sync::Arc;

use libra_proto::registry::{
    OrphanedOperationRecord, RequestRecord, SessionRecord, SessionStateRecord, StatementRecord,
};
use libra_proto::types::JobId;

use super::Registry;
use super::records::{has_ended, is_open, lets_start, operation_key, position_of, waits_for_slot};

/// Maximum number and maximum total size of the answered requests that are kept in case the client repeats them. A
/// repeated request comes within seconds.
pub(crate) const MAX_REQUESTS: usize = 4_096;
pub(crate) const MAX_REQUEST_BYTES: u64 = 16 << 20;

impl Registry {
    /// Adds a session with a new id.
    pub(crate) fn insert_session(&mut self, session: SessionRecord) {
        self.index.mark_session(&session, true);
        let id = session.session_id.clone();
        self.records.sessions.insert(id, Arc::new(session));
    }

    /// Changes a session. If the session opens or closes, also updates which of its queued statements can start.
    pub(crate) fn update_session(&mut self, id: &str, change: impl FnOnce(&mut SessionRecord)) {
        let Some(session) = self.records.sessions.get_mut(id) else {
            return;
        };
        let was_open = is_open(session);
        self.index.mark_session(session, false);
        change(Arc::make_mut(session));
        self.index.mark_session(session, true);
        let open = is_open(session);
        if was_open == open {
            return;
        }
        let Some(jobs) = self.index.sessions.get(id) else {
            return;
        };
        let active: Vec<JobId> = jobs.active.iter().copied().collect();
        for job in active {
            if let Some(statement) = self.records.statements.get(&job)
                && waits_for_slot(statement)
            {
                let eligible = lets_start(session, statement);
                self.index.mark_eligible(statement, eligible);
            }
        }
    }

    /// Changes fields of a session that no index uses, such as the time of its last activity.
    pub(crate) fn amend_session(&mut self, id: &str, change: impl FnOnce(&mut SessionRecord)) {
        if let Some(session) = self.records.sessions.get_mut(id) {
            change(Arc::make_mut(session));
        }
    }

    /// Removes an ended session. New sessions get higher epochs than this session had.
    pub(crate) fn remove_session(&mut self, id: &str) {
        if let Some(session) = self.records.sessions.remove(id) {
            self.index.mark_session(&session, false);
            self.remove_session_state(id);
            self.records.epoch_floor = self.records.epoch_floor.max(session.epoch);
        }
    }

    pub(crate) fn put_session_state(&mut self, state: SessionStateRecord) {
        self.remove_session_state(&state.session_id);
        self.index.mark_state(&state, true);
        let id = state.session_id.clone();
        self.records.session_states.insert(id, Arc::new(state));
    }

    pub(crate) fn remove_session_state(&mut self, id: &str) {
        if let Some(state) = self.records.session_states.remove(id) {
            self.index.mark_state(&state, false);
        }
    }

    /// Whether the session has ended, and the registry has no more statements of it.
    pub(crate) fn can_be_removed(&self, session: &SessionRecord) -> bool {
        has_ended(session) && !self.index.sessions.contains_key(&session.session_id)
    }

    /// Adds a statement with a new job id.
    pub(crate) fn insert_statement(&mut self, statement: StatementRecord) {
        let open = self.lets_start(&statement);
        self.index.mark_identity(&statement, true);
        self.index.mark_progress(&statement, open, true);
        let job = JobId(statement.job);
        self.records.statements.insert(job, Arc::new(statement));
    }

    /// Frees the operation id that the new statement `to` needs. If an ended statement has the same operation id, the
    /// ended statement gets a different id. Such a clash only occurs if Spark never received the earlier operation.
    pub(crate) fn give_up_operation(&mut self, to: &StatementRecord) {
        let Some(job) = self.by_operation(&operation_key(to)) else {
            return;
        };
        if let Some(statement) = self.records.statements.get_mut(&job) {
            self.index.mark_identity(statement, false);
            let lost = format!("{}/{job}", statement.operation_id);
            Arc::make_mut(statement).operation_id = lost;
            self.index.mark_identity(statement, true);
        }
    }

    /// Changes a statement. The ids of the statement must stay the same.
    pub(crate) fn update_statement(
        &mut self,
        job: JobId,
        change: impl FnOnce(&mut StatementRecord),
    ) {
        let Some(statement) = self.records.statements.get_mut(&job) else {
            return;
        };
        let session = self.records.sessions.get(&statement.session_id);
        let eligible =
            |it: &StatementRecord| session.is_some_and(|session| lets_start(session, it));
        let index = &mut self.index;
        index.mark_progress(statement, eligible(statement), false);
        change(Arc::make_mut(statement));
        index.mark_progress(statement, eligible(statement), true);
    }

    /// Removes a statement. The registry keeps the statement's Idempotency-Key longer, because keys have a retention
    /// time of their own.
    pub(crate) fn remove_statement(&mut self, job: JobId) {
        if let Some(statement) = self.records.statements.remove(&job) {
            // A cache hit may safely be repeated, and a flood of keys of hits would displace the keys of writes.
            if !statement.is_coordinator_hit() {
                self.keep_key(&statement);
            }
            let open = self.lets_start(&statement);
            self.index.mark_progress(&statement, open, false);
            self.index.mark_identity(&statement, false);
        }
    }

    /// Records an orphaned operation, which holds a slot.
    pub(crate) fn insert_orphan(&mut self, orphan: OrphanedOperationRecord) {
        self.mark_orphan(&orphan, true);
        self.records
            .orphaned_operations
            .insert(JobId(orphan.job), orphan);
    }

    /// Removes an orphaned operation, which frees its slot.
    pub(crate) fn remove_orphan(&mut self, job: JobId) {
        if let Some(orphan) = self.records.orphaned_operations.remove(&job) {
            self.mark_orphan(&orphan, false);
        }
    }

    /// Adds an answered request. If there are too many answered requests, removes the oldest ones.
    pub(crate) fn insert_request(&mut self, request: RequestRecord) {
        self.index.mark_request(&request, true);
        let position = position_of(&request);
        self.records.requests.insert(position, Arc::new(request));
        while self.records.requests.len() > MAX_REQUESTS
            || self.index.request_bytes > MAX_REQUEST_BYTES
        {
            let Some((_, oldest)) = self.records.requests.pop_first() else {
                return;
            };
            self.index.mark_request(&oldest, false);
        }
    }

    fn mark_orphan(&mut self, orphan: &OrphanedOperationRecord, present: bool) {
        let session = self.records.sessions.get(&orphan.session_id);
        if let Some(session) = session {
            self.index.mark_session(session, false);
        }
        self.index.mark_orphan(orphan, present);
        if let Some(session) = session {
            self.index.mark_session(session, true);
        }
    }

    /// Whether the session of the statement is open.
    pub(crate) fn session_lets_start(&self, statement: &StatementRecord) -> bool {
        let session = self.records.sessions.get(&statement.session_id);
        session.is_some_and(|session| is_open(session))
    }

    /// Whether the statement could start if it got a slot: its session must be open, and its client must not be
    /// disconnected.
    pub(crate) fn lets_start(&self, statement: &StatementRecord) -> bool {
        let session = self.records.sessions.get(&statement.session_id);
        session.is_some_and(|session| lets_start(session, statement))
    }
}
