//! Accepts new statements after a series of checks.

use libra_proto::registry::{
    CreateSession, Rejection, RejectionCode, SessionChange, SessionRecord, SessionState,
    StatementError, StatementRecord, StatementSource, StatementState, Submit, Submitted, Written,
    applied,
};
use libra_proto::sql::unclassified::has_unknown_kind;
use libra_proto::types::{FOURTH_LEVEL, JobId, SECOND_LEVEL};

use super::cache::coordinator_cache_reads::Lookup;
use crate::apply::{Outcome, Step, malformed, refuse_ended};
use crate::error::{over_limit, reject};
use crate::pools::budgets::{has_variables, is_exempt_from_budget};
use crate::pools::lifecycle::DEFAULT_POOL;
use crate::state::indexes::Target;
use crate::state::lost_state;
use crate::state::records::{Submission, forwarded_key, is_open};

/// Maximum lengths of the W3C trace headers, in bytes. Longer headers are invalid and are not stored.
const MAX_TRACEPARENT_BYTES: usize = 55;
const MAX_TRACESTATE_BYTES: usize = 512;

/// Updates the session's record for later statements. Records the client's pool, who has used the Spark session, and
/// whether the Spark session may have state.
fn record_use(session: &mut SessionRecord, command: &Submit, statement: &StatementRecord) {
    if !statement.is_coordinator_hit() {
        session.last_spark_job = statement.job;
    }
    session.has_connect_client |= command.forwarded.is_some();
    if let Some(access) = &command.access {
        session.settings_pool.clone_from(&access.settings_pool);
    }
    if statement.may_change_session() || command.forwarded.is_some() {
        session.last_change_job = statement.job;
    }
    // Thanks to this record, the client can continue in the pool `default` if its pool is removed.
    if let Some(client) = &mut session.client
        && command.pool != DEFAULT_POOL
        && client.pool != command.pool
    {
        client.pool.clone_from(&command.pool);
    }
    if !learns_from_spark(session, command) && statement.state() != StatementState::Failed {
        lost_state::record_statement(session, &command.user, command.changes_session);
    }
}

/// Whether Spark itself tells the client about a lost session. Spark tells clients that send their own operations,
/// unless Libra continues their session in another Spark session.
fn learns_from_spark(session: &SessionRecord, command: &Submit) -> bool {
    command.forwarded.is_some() && !session.keeps_state
}

/// Whether the session lost only a part of its state in its last reset.
fn is_partial(session: &SessionRecord) -> bool {
    session.resets.last().is_some_and(|reset| reset.kept_state)
}

fn if_valid_length(text: &str, max_bytes: usize) -> String {
    let fits = text.len() <= max_bytes;
    if fits { text.to_owned() } else { String::new() }
}

impl Step<'_> {
    pub(crate) fn submit(&mut self, command: &Submit) -> Outcome {
        if let Some(known) = self.existing_statement(command)? {
            return Ok(applied::Result::Submitted(Submitted {
                statement: Some(known),
                replayed: true,
                ..Submitted::default()
            }));
        }
        if command.operation_id.is_empty() {
            return Err(malformed("operation_id"));
        }
        self.check_not_revoked(command.credential, command.sender.as_deref())?;
        let create = self.session_for(command)?;
        let redirected = self.without_removed_pool(command)?;
        let command = redirected.as_ref().unwrap_or(command);
        if command.failed.is_some() {
            if let Some((create, owner)) = create {
                self.make_session(&create, owner);
            }
            return self.accept(command, StatementState::Failed);
        }
        let changes_group = redirected.is_none()
            && self.check_group_of_pool(command, create.as_ref().map(|it| &it.0))?;
        let hits =
            || create.is_none() && !changes_group && self.registry.would_hit(command, self.now);
        if let Err(exceeded) = self.registry.check_budget(command.pools(), self.now)
            && !(is_exempt_from_budget(command)
                || hits()
                || (!has_variables(command) && self.registry.may_hit_in_spark(command)))
        {
            return Err(exceeded);
        }
        self.check_active(command)?;
        if self.starts_stream(command) {
            self.check_streaming_queries(command)?;
        }
        let starts = create.is_none() && !changes_group && self.starts_at_once(command);
        if !starts
            && let Err(full) = self.check_queue(command)
            && !hits()
        {
            return Err(full);
        }
        // All checks have passed.
        if let Some((create, owner)) = create {
            self.make_session(&create, owner);
        }
        if changes_group {
            self.change_group(command);
        }
        self.record_pool_use(command);
        self.carry_over_loss(command);
        if let Some(error) = self.refusal_after_loss(command) {
            let refused = Submit {
                failed: Some(Box::new(error)),
                ..command.clone()
            };
            let accepted = self.accept(&refused, StatementState::Failed);
            self.record_refusal(&command.session_id, &command.user);
            return accepted;
        }
        let state = if starts {
            StatementState::Running
        } else {
            StatementState::Queued
        };
        self.accept(command, state)
    }

    /// If the client's pool was removed while the client used it, returns a copy of the command that names the pool
    /// `default`. `None` if the command's pool exists.
    fn without_removed_pool(&self, command: &Submit) -> Result<Option<Submit>, Rejection> {
        let Err(unknown) = self.known_pool(&command.pool) else {
            return Ok(None);
        };
        let session = self.registry.records.sessions.get(&command.session_id);
        let client = session.and_then(|session| session.client.as_ref());
        if client.is_none_or(|client| client.pool != command.pool) {
            return Err(unknown);
        }
        Ok(Some(Submit {
            pool: DEFAULT_POOL.to_owned(),
            ..command.clone()
        }))
    }

    /// If the user had state in the session that `default` meant before the sharing level was changed, records the loss
    /// of this state in the statement's session.
    fn carry_over_loss(&mut self, command: &Submit) {
        let (earlier, user) = (command.other_default.as_str(), command.user.as_str());
        let Some(session) = self.registry.records.sessions.get(earlier) else {
            return;
        };
        if !self.registry.is_superseded(earlier) || !lost_state::concerns(session, user) {
            return;
        }
        let (is_live, now) = (session.state().is_live(), self.now);
        self.registry
            .amend_session(earlier, |session| lost_state::forget_user(session, user));
        self.session_changed(earlier);
        self.inherit_lost_views(earlier, &command.session_id, user);
        self.registry.amend_session(&command.session_id, |session| {
            let reason =
                "the sharing level was changed, so you now use a different `default` session";
            lost_state::record_loss_of(session, user, reason, now);
            // If the level is changed back before the earlier session is closed, that session's state applies again.
            // Then the user must be told again.
            if is_live {
                lost_state::record_statement(session, user, true);
            }
        });
    }

    /// The error for a statement that may rely on state that was lost with an earlier Spark session. Each user gets it
    /// once. If the schema or settings were lost, the user gets it until a `USE`.
    fn refusal_after_loss(&self, command: &Submit) -> Option<StatementError> {
        let (id, user) = (command.session_id.as_str(), command.user.as_str());
        let session = self.session(id).ok();
        let session = session.filter(|it| !learns_from_spark(it, command))?;
        if let Some(lost) = lost_state::unreported_loss(session, user) {
            return Some(self.refusal_of(id, user, &lost.reason, is_partial(session)));
        }
        let lost = lost_state::loss_of_schema(session, user)?;
        // A statement behind a `USE` waits for it, and fails with it.
        let chooses = command.session_change() == SessionChange::Schema
            || self.registry.is_choosing_schema(id, user);
        (!chooses).then(|| lost_state::refusal_until_use(&lost.reason))
    }

    /// The error that tells a user of a loss. `is_partial` = the rest of the state was restored.
    pub(crate) fn refusal_of(
        &self,
        id: &str,
        user: &str,
        reason: &str,
        is_partial: bool,
    ) -> StatementError {
        let lacks_schema = |it: &SessionRecord| lost_state::lacks_schema(it, user);
        if self.registry.feature_level() >= FOURTH_LEVEL && self.session(id).is_ok_and(lacks_schema)
        {
            lost_state::refusal_until_use(reason)
        } else {
            lost_state::refusal(reason, is_partial)
        }
    }

    /// Records that a statement of this user was refused because of lost state. So the user knows of the loss.
    pub(crate) fn record_refusal(&mut self, id: &str, user: &str) {
        let needs_use = self.registry.feature_level() >= FOURTH_LEVEL;
        self.registry.amend_session(id, |session| {
            lost_state::record_refusal(session, user, needs_use);
        });
    }

    /// Returns the statement if it was already created by this request, or by an earlier request with the same
    /// idempotency key.
    fn existing_statement(&self, command: &Submit) -> Result<Option<StatementRecord>, Rejection> {
        let known = match &command.forwarded {
            Some(_) => {
                let key = forwarded_key(&command.session_id, &command.operation_id);
                self.registry.by_operation(&key)
            }
            None => self.registry.by_operation(&command.operation_id),
        };
        if let Some(job) = known {
            let known = self.statement(job)?;
            return Ok(Some(known).filter(|known| !self.never_ran(known)).cloned());
        }
        let key = &command.idempotency_key;
        if command.source() == StatementSource::Mcp
            && !self.registry.holds_derived_key(key, self.now)
        {
            return Ok(None);
        }
        let mismatch = || reject(RejectionCode::IdempotencyMismatch, key.as_str());
        let Some(target) = self.registry.index.idempotency.get(key) else {
            let past = self.registry.past_key(key, &command.idempotency_body_hash);
            return match past.map_err(|_| mismatch())? {
                None => Ok(None),
                Some(Submission::Statement(job)) => Ok(Some(StatementRecord {
                    job: job.0,
                    ..StatementRecord::default()
                })),
                Some(Submission::Batch(_)) => Err(mismatch()),
            };
        };
        let Target::Statement(job) = target else {
            return Err(mismatch());
        };
        let known = self.statement(*job)?;
        let same = known.idempotency_body_hash == command.idempotency_body_hash;
        if same {
            Ok(Some(known.clone()))
        } else {
            Err(mismatch())
        }
    }

    /// Checks the session of the statement. Returns `None` if the session is live. If the session must be created or
    /// reopened first, returns the command for that, and the id of the node that will own the session.
    fn session_for(&self, command: &Submit) -> Result<Option<(CreateSession, u64)>, Rejection> {
        let id = command.session_id.as_str();
        if self.registry.is_superseded(id) {
            // The proposer did not know yet that the sharing level has changed.
            return Err(reject(RejectionCode::ModeShared, id));
        }
        let session = self.registry.records.sessions.get(id);
        let owner = command.only_session_of.as_str();
        if session.is_some_and(|session| session.user != owner) && !owner.is_empty() {
            return Err(reject(RejectionCode::UnknownSession, id));
        }
        if session.is_some_and(|session| session.state().is_live()) {
            return Ok(None);
        }
        let closing = session.filter(|session| session.state() == SessionState::Closing);
        let create = command
            .create_if_missing
            .as_ref()
            .filter(|_| closing.is_none());
        let Some(create) = create else {
            let refusal = session.map(|session| refuse_ended(session));
            return Err(refusal.unwrap_or_else(|| reject(RejectionCode::UnknownSession, id)));
        };
        if !create.session_id.is_empty() && create.session_id != id {
            return Err(malformed("create_if_missing.session_id"));
        }
        // The idempotency key belongs to the statement, not to the session.
        let create = CreateSession {
            session_id: id.to_owned(),
            reopen: true,
            idempotency_key: String::new(),
            ..create.as_ref().clone()
        };
        if session.is_some_and(|session| session.spark_session_id == create.spark_session_id) {
            return Err(malformed("create_if_missing.spark_session_id"));
        }
        let owner = self.check_create(&create)?;
        Ok(Some((create, owner)))
    }

    /// Whether the statement may start now, without overtaking other statements that could start.
    fn starts_at_once(&self, command: &Submit) -> bool {
        self.session(&command.session_id).is_ok_and(|session| {
            is_open(session)
                && !self.registry.waits_for_earlier(command)
                && (self.starts_stream(command)
                    || self.registry.has_room(&session.server, &command.pool)
                        && !self.registry.has_waiting(&session.server)
                        && !self.registry.is_room_taken_by_waiting(&command.pool))
        })
    }

    /// Refuses the command if its session or its user has reached the limit of queued and running statements.
    fn check_active(&self, command: &Submit) -> Result<(), Rejection> {
        let limits = self.registry.records.settings.unwrap_or_default();
        let index = &self.registry.index;
        let (session, user) = (command.session_id.as_str(), command.user.as_str());
        let of_session = index
            .sessions
            .get(session)
            .map_or(0, |jobs| jobs.active.len() as u64);
        let limit = u64::from(limits.active_per_session);
        if limit != 0 && of_session >= limit {
            return Err(over_limit(RejectionCode::ActivePerSession, session, limit));
        }
        let of_user = index.users.get(user).map_or(0, |user| user.active);
        let limit = u64::from(limits.active_per_user);
        if limit != 0 && of_user >= limit {
            return Err(over_limit(RejectionCode::ActivePerUser, user, limit));
        }
        Ok(())
    }

    fn accept(&mut self, command: &Submit, state: StatementState) -> Outcome {
        self.expire_writers();
        let lookup = match state {
            StatementState::Failed => Lookup::Excluded,
            _ => self.registry.look_up_cache_entry(command, self.now),
        };
        let state = match lookup {
            Lookup::Hit(_) => StatementState::Succeeded,
            Lookup::Miss(_) | Lookup::Excluded => state,
        };
        let id = command.session_id.as_str();
        let session = self.session(id)?;
        let lost = lost_state::unreported_loss(session, &command.user);
        let session_moved_ms = session.untold_move_ms;
        let session_reset_ms = lost.map_or(session.untold_reset_ms, |lost| lost.at_ms);
        let job = JobId(self.registry.records.last_job.saturating_add(1));
        let mut statement = self.new_statement(job, command, session, state);
        match lookup {
            Lookup::Hit(hit) => self.answer_hit(&mut statement, &hit),
            Lookup::Miss(entry) => statement.cache_entry = Some(Box::new(entry)),
            Lookup::Excluded => {}
        }
        let now = self.now;
        self.registry.give_up_operation(&statement);
        if command.source() == StatementSource::Mcp
            && let Some(earlier) = self.registry.release_key(&command.idempotency_key)
        {
            self.statement_changed(JobId(earlier.job), &earlier.session_id);
        }
        self.registry.records.last_job = job.0;
        self.registry.insert_statement(statement.clone());
        self.registry.amend_session(id, |session| {
            session.last_activity_ms = now;
            session.total_statements = session.total_statements.saturating_add(1);
            session.untold_reset_ms = 0;
            session.untold_move_ms = 0;
            record_use(session, command, &statement);
        });
        self.record_user(command);
        self.statement_changed(job, id);
        self.session_changed(id);
        self.emit_start(job, true);
        if state.has_ended() {
            self.emit_end(0, job);
            self.accept_chosen_schema(job);
        } else if state == StatementState::Queued && self.start_express_at_once(job) {
            statement = self.statement(job)?.clone();
        }
        Ok(applied::Result::Submitted(Submitted {
            statement: Some(statement),
            replayed: false,
            session_reset_ms,
            session_moved_ms,
        }))
    }

    fn new_statement(
        &self,
        job: JobId,
        command: &Submit,
        session: &SessionRecord,
        state: StatementState,
    ) -> StatementRecord {
        let starts = state == StatementState::Running;
        let incarnation = session.incarnation.as_ref();
        let effects = command
            .effects
            .filter(|_| self.registry.feature_level() >= FOURTH_LEVEL);
        let mut record = StatementRecord {
            job: job.0,
            session_id: command.session_id.clone(),
            user: command.user.clone(),
            pool: command.pool.clone(),
            state: state.into(),
            code: command.code.clone(),
            description: command.description.clone(),
            tags: command.tags.clone(),
            operation_id: command.operation_id.clone(),
            spark_session_id: incarnation
                .map(|i| i.spark_session_id.clone())
                .unwrap_or_default(),
            submitted_at_ms: self.now,
            started_at_ms: if starts { self.now } else { 0 },
            attempts: starts.into(),
            state_at_start: starts.then(|| self.state_fingerprint(&command.session_id)),
            completed_at_ms: if state.has_ended() { self.now } else { 0 },
            error: command.failed.as_deref().cloned(),
            forwarded: self.new_forwarded(command),
            replicas: if starts && command.forwarded.is_none() {
                self.registry.replicas_for(job, session.owner_node, &[])
            } else {
                Vec::new()
            },
            timeout_ms: command.timeout_ms,
            limiting_pool: command.limiting_pool.clone(),
            max_rows: command.max_rows,
            idempotency_key: command.idempotency_key.clone(),
            idempotency_body_hash: command.idempotency_body_hash.clone(),
            kind: command.kind.clone(),
            server: session.server.clone(),
            traceparent: if_valid_length(&command.traceparent, MAX_TRACEPARENT_BYTES),
            tracestate: if_valid_length(&command.tracestate, MAX_TRACESTATE_BYTES),
            source: command.source().into(),
            client: self.command.client.clone(),
            parameters: command.parameters.clone(),
            credential: command.credential,
            proxy: self
                .requester()
                .map(|requester| requester.proxy)
                .unwrap_or_default(),
            only_reads: command.only_reads,
            has_unknown_kind: self.registry.feature_level() >= SECOND_LEVEL
                && effects.is_none()
                && has_unknown_kind(&command.code),
            effects,
            connection: self.new_connection_check(command),
            // A client sends a forwarded operation to Spark itself, so no other node needs the user's privileges.
            access: command
                .access
                .clone()
                .filter(|_| command.forwarded.is_none()),
            cache: self.new_lookup(command),
            ..StatementRecord::default()
        };
        self.place_in_order(&mut record, command);
        if state.has_ended() {
            record.set_written(record.written_if_it_can(Written::No));
        }
        record
    }
}
