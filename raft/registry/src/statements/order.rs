//! The order of one user's statements in a session (invariant I41 in `ARCHITECTURE.md`).
//!
//! A *change* is a statement such as `USE`, which changes what later statements mean. It starts when Spark has analyzed
//! its user's earlier statements, and that user's later statements start when it has succeeded. All other statements run
//! side by side, unless their client has asked for a strict order.

use std::sync::Arc;

use libra_proto::registry::{NoteAnalyzed, SessionChange, StatementRecord, StatementState, Submit};
use libra_proto::types::{ErrorClass, FOURTH_LEVEL, JobId, SessionId};

use super::ends::End;
use crate::apply::{Outcome, Step, done};
use crate::state::records::{is_open, leave_order};
use crate::state::{Registry, lost_state};

/// How long a change waits for the analysis of earlier statements. All later statements of its user wait with it.
const MAX_HOLD_MS: u64 = 10_000;
/// The position of a statement that is not accepted yet.
const NEW: JobId = JobId(u64::MAX);

impl Registry {
    /// The running statements of the session whose analysis a change waits for.
    pub fn awaited_analyses(&self, id: &SessionId) -> Vec<Arc<StatementRecord>> {
        let held = self.changes_in(id.as_str());
        let held = held.filter(|change| change.held_since_ms != 0);
        let awaited = held.flat_map(|it| self.unanalyzed(&it.session_id, &it.user, JobId(it.job)));
        let running = awaited.filter(|it| it.state() == StatementState::Running && !it.waits_again);
        running.cloned().collect()
    }

    /// Whether a new statement of the user would wait for a change of the session.
    pub fn has_pending_change(&self, id: &SessionId, user: &str) -> bool {
        self.changes_before(id.as_str(), user, NEW).next().is_some()
    }

    /// Whether a `USE` of the user is queued or running.
    pub(super) fn is_choosing_schema(&self, id: &str, user: &str) -> bool {
        self.changes_before(id, user, NEW)
            .any(|it| it.session_change() == SessionChange::Schema)
    }

    /// The oldest statement that keeps this one from starting, in a session without a strict order.
    pub(crate) fn blocker_of(&self, statement: &StatementRecord) -> Option<JobId> {
        let (id, user) = (&statement.session_id, &statement.user);
        self.blocker(id, user, statement.session_change(), JobId(statement.job))
    }

    /// The changes that have waited too long for the analysis of earlier statements.
    pub(crate) fn overdue_changes(&self, now_ms: u64) -> impl Iterator<Item = JobId> {
        let held = self.index.held_changes.iter().copied();
        held.filter(move |job| {
            self.statement(*job)
                .is_some_and(|it| self.is_held_too_long(it, now_ms))
        })
    }

    /// The time counts only while the session is open. Before that, the change delays nobody.
    fn is_held_too_long(&self, change: &StatementRecord, now_ms: u64) -> bool {
        let session = self.records.sessions.get(&change.session_id);
        let opened = session.filter(|it| is_open(it));
        let opened = opened.and_then(|it| it.incarnation.as_ref());
        change.held_since_ms != 0
            && opened.is_some_and(|it| {
                let since_ms = change.held_since_ms.max(it.opened_at_ms);
                since_ms.saturating_add(MAX_HOLD_MS) <= now_ms
            })
    }

    fn blocker(&self, id: &str, user: &str, change: SessionChange, job: JobId) -> Option<JobId> {
        let blocker = self.changes_before(id, user, job).next().or_else(|| {
            let is_change = change != SessionChange::Unspecified;
            let unanalyzed = is_change.then(|| self.unanalyzed(id, user, job));
            unanalyzed?.next().map(AsRef::as_ref)
        });
        blocker.map(|it| JobId(it.job))
    }

    /// The queued and running changes of the session, oldest first.
    fn changes_in<'a>(&'a self, id: &str) -> impl Iterator<Item = &'a StatementRecord> + use<'a> {
        let jobs = self.index.sessions.get(id).into_iter();
        let jobs = jobs.flat_map(|it| &it.ordered_changes);
        jobs.filter_map(|job| self.records.statements.get(job).map(AsRef::as_ref))
    }

    fn changes_before<'a>(
        &'a self,
        id: &str,
        user: &'a str,
        job: JobId,
    ) -> impl Iterator<Item = &'a StatementRecord> + use<'a> {
        let earlier = self.changes_in(id).take_while(move |it| it.job < job.0);
        earlier.filter(move |it| it.user == user)
    }

    /// The user's statements before `job` whose meaning a change of the session could still alter.
    fn unanalyzed<'a>(
        &'a self,
        id: &str,
        user: &'a str,
        job: JobId,
    ) -> impl Iterator<Item = &'a Arc<StatementRecord>> + use<'a> {
        let jobs = self.index.sessions.get(id).into_iter();
        let jobs = jobs.flat_map(move |it| it.active.range(..job));
        let earlier = jobs.filter_map(|job| self.records.statements.get(job));
        earlier.filter(move |it| it.user == user && depends_on_session(it))
    }

    /// How the new statement changes its session. `DROP` and `ALTER` do so only if they may name a temporary object.
    pub(super) fn change_of(&self, command: &Submit) -> SessionChange {
        match command.session_change() {
            _ if self.feature_level() < FOURTH_LEVEL => SessionChange::Unspecified,
            SessionChange::IfTemporary if self.may_name_temporary_object(command) => {
                SessionChange::Objects
            }
            SessionChange::IfTemporary => SessionChange::Unspecified,
            change => change,
        }
    }

    fn may_name_temporary_object(&self, command: &Submit) -> bool {
        let id = &command.session_id;
        let Some(session) = self.records.sessions.get(id) else {
            return false;
        };
        let state = self.records.session_states.get(id);
        let is_unknown = !session.keeps_state || state.is_some_and(|it| it.too_large);
        let code = command.code.to_lowercase();
        let objects = state.into_iter().flat_map(|it| &it.objects);
        let mut views = objects.filter(|it| it.is_view());
        is_unknown && session.has_state
            || views.any(|it| has_name(&code, &it.name) || has_name(&code, "identifier"))
            || self
                .changes_before(id, &command.user, NEW)
                .any(|it| it.session_change() == SessionChange::Objects)
    }

    /// Whether the new statement must wait for an earlier statement of its session.
    pub(super) fn waits_for_earlier(&self, command: &Submit) -> bool {
        let (id, change) = (&command.session_id, self.change_of(command));
        if command.in_order {
            self.first_active(id).is_some()
        } else {
            self.blocker(id, &command.user, change, NEW).is_some()
        }
    }
}

impl Step<'_> {
    /// Gives a new statement its place in the order.
    pub(super) fn place_in_order(&self, statement: &mut StatementRecord, command: &Submit) {
        statement.set_session_change(self.registry.change_of(command));
        if statement.state() == StatementState::Queued && self.registry.waits_for_earlier(command) {
            statement.waits_for_earlier = true;
            statement.waits_only_for_changes = !command.in_order;
            if self.begins_to_be_held(statement) {
                statement.held_since_ms = self.now;
            }
        }
    }

    /// Whether a waiting change is its user's next one now. The wait for an earlier change has no limit, because it
    /// delays nobody further.
    fn begins_to_be_held(&self, waiting: &StatementRecord) -> bool {
        waiting.waits_only_for_changes
            && waiting.held_since_ms == 0
            && !self.is_behind_change(waiting)
    }

    fn is_behind_change(&self, statement: &StatementRecord) -> bool {
        let (id, job) = (&statement.session_id, JobId(statement.job));
        let mut earlier = self.registry.changes_before(id, &statement.user, job);
        earlier.next().is_some()
    }

    pub(crate) fn record_analysis(&mut self, command: &NoteAnalyzed) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        if self.registry.feature_level() < FOURTH_LEVEL
            || statement.state() != StatementState::Running
            || statement.waits_again
            || statement.is_analyzed
            || statement.operation_id != command.operation_id
            || statement.spark_session_id != command.spark_session_id
        {
            return Ok(done(false));
        }
        let id = statement.session_id.clone();
        self.registry
            .update_statement(job, |it| it.is_analyzed = true);
        self.statement_changed(job, &id);
        self.release_held_changes(&id);
        Ok(done(true))
    }

    /// Lets the changes of the session start whose earlier statements no longer depend on the session.
    pub(crate) fn release_held_changes(&mut self, id: &str) {
        let held = self.registry.changes_in(id);
        let held = held.filter(|it| it.held_since_ms != 0);
        let held = held.map(|it| JobId(it.job)).collect();
        self.release_unblocked(id, held);
    }

    fn release_unblocked(&mut self, id: &str, jobs: Vec<JobId>) {
        let now = self.now;
        for job in jobs {
            let waiting = self.statement(job).ok();
            let Some(waiting) = waiting.filter(|it| it.waits_only_for_changes) else {
                continue;
            };
            if self.registry.blocker_of(waiting).is_none() {
                self.registry.update_statement(job, leave_order);
            } else if self.begins_to_be_held(waiting) {
                self.registry
                    .update_statement(job, |it| it.held_since_ms = now);
            } else {
                continue;
            }
            self.statement_changed(job, id);
        }
    }

    /// Lets the statements start that have waited for this one, which has just ended.
    pub(super) fn release_after(&mut self, job: JobId) {
        let Ok(ended) = self.statement(job) else {
            return;
        };
        let id = ended.session_id.clone();
        let later = (ended.session_change() != SessionChange::Unspecified
            && !self.is_behind_change(ended))
        .then(|| self.waiting_after(ended));
        self.accept_chosen_schema(job);
        match later {
            Some(later) => self.release_unblocked(&id, later),
            None => self.release_held_changes(&id),
        }
        let first = self.registry.first_active(&id);
        let waits = |job: &JobId| self.statement(*job).is_ok_and(|it| it.waits_for_earlier);
        if let Some(first) = first.filter(waits) {
            self.registry.update_statement(first, leave_order);
            self.statement_changed(first, &id);
        }
    }

    /// A `USE` that has succeeded ends the refusals after a loss of the session's state.
    pub(super) fn accept_chosen_schema(&mut self, job: JobId) {
        if let Ok(ended) = self.statement(job)
            && ended.state() == StatementState::Succeeded
            && ended.session_change() == SessionChange::Schema
        {
            let (id, user) = (ended.session_id.clone(), ended.user.clone());
            self.registry
                .amend_session(&id, |it| lost_state::record_schema_choice(it, &user));
        }
    }

    /// The user's later statements that wait for an earlier one, oldest first.
    fn waiting_after(&self, statement: &StatementRecord) -> Vec<JobId> {
        let jobs = self.registry.index.sessions.get(&statement.session_id);
        let later = jobs.into_iter();
        let later = later.flat_map(|it| it.active.range(JobId(statement.job + 1)..));
        let waits = |it: &StatementRecord| it.user == statement.user && it.waits_for_earlier;
        let later = later.filter(|job| self.statement(**job).is_ok_and(waits));
        later.copied().collect()
    }

    /// If the statement is a change that is about to end without success, fails the statements that wait for it.
    pub(super) fn fail_dependents(&mut self, job: JobId, end: &End) {
        let Ok(change) = self.statement(job) else {
            return;
        };
        // A closing session cancels all its statements.
        let session = self.session(&change.session_id).ok();
        let Some(session) = session.filter(|it| it.state().is_live()) else {
            return;
        };
        // A client of Spark Connect gets the error before this commit. So it may have sent its next statement knowingly.
        let is_seen = change.forwarded.is_some()
            && lost_state::loss_of_schema(session, &change.user).is_none();
        if change.session_change() == SessionChange::Unspecified
            || change.state().has_ended()
            || end.state == StatementState::Succeeded
            || is_seen
        {
            return;
        }
        let outcome = match &end.error {
            Some(error) => format!("has failed with {}", error.error_class),
            None => "was cancelled".to_owned(),
        };
        let error = ErrorClass::SessionOrder.error(format!(
            "the statement was not run, because it was sent after {job}, which was to change the session but {outcome}"
        ));
        // The newest first, so that no dependent has dependents left.
        for dependent in self.waiting_after(change).into_iter().rev() {
            self.end(dependent, End::failed(error.clone()));
        }
    }

    /// Fails the statement if it is a change that has waited too long. Returns whether it has failed.
    pub(super) fn time_out_change(&mut self, job: JobId) -> bool {
        let change = self.statement(job).ok();
        let change = change.filter(|it| self.registry.is_held_too_long(it, self.now));
        let Some(earlier) = change.and_then(|it| self.registry.blocker_of(it)) else {
            return false;
        };
        let error = ErrorClass::SessionOrder.error(format!(
            "the session was not changed, because that could alter the meaning of your earlier statement {earlier}, \
             which has not begun to compute within {} s. Wait for {earlier} or cancel it, or use another session",
            MAX_HOLD_MS / 1_000
        ));
        self.end(job, End::failed(error));
        true
    }

    /// Ends a statement before its second run if a change has passed it. Returns whether it has ended.
    pub(super) fn end_if_passed_by_change(&mut self, job: JobId) -> bool {
        let Some(statement) = self.statement(job).ok().filter(|it| it.waits_again) else {
            return false;
        };
        let id = &statement.session_id;
        let is_passed = statement.is_analyzed
            && statement.state_at_start != Some(self.state_fingerprint(id))
            || self
                .registry
                .changes_before(id, &statement.user, NEW)
                .any(|it| it.job > job.0 && !it.waits_for_earlier);
        if is_passed {
            let message = "the statement had to run again, but its session has been changed since it was sent. It has \
                           changed nothing";
            self.end(job, End::failed(ErrorClass::SessionOrder.error(message)));
        }
        is_passed
    }
}

/// Whether a change of the session could still alter the statement's meaning. A streaming query has a copy of the
/// session, and a statement that was left behind has the earlier Spark session.
fn depends_on_session(statement: &StatementRecord) -> bool {
    let forwarded = statement.forwarded.as_ref();
    (!statement.is_analyzed || statement.waits_again)
        && statement.left_behind_in.is_none()
        && forwarded.is_none_or(|it| it.streaming_query.is_none())
}

/// Whether the name occurs in the text, and not only inside a longer word. The text must be in lower case.
fn has_name(code: &str, name: &str) -> bool {
    let name = name.to_lowercase().replace('`', "``");
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    code.match_indices(&name).any(|(at, _)| {
        !code[..at].ends_with(is_in_word) && !code[at + name.len()..].starts_with(is_in_word)
    })
}
