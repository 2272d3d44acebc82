//! Use case: submit a statement.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_actors::failpoint;
use libra_api::SubmitRequest;
use libra_proto::parameters::{InvalidParameter, with_parameters};
use libra_proto::registry::{Mode, SessionChange, StatementSource, Submit, applied, command};
use libra_proto::sql::{classify, session_change};
use libra_proto::trace::{self, TraceContext};
use libra_proto::types::{JobId, SessionId, refusal_of_set};
use libra_raft::registry::SHARED_SESSION;
use serde_json::Value;
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument as _, Span};
use uuid::Uuid;

use crate::clock::millis;
use crate::statements::dbt::label_dbt_statement;
use crate::statements::tags::check_tags;
use crate::{
    Allowed, Caller, ErrorCode, FieldError, NewClientSession, ServiceError, StatementService,
    StatementSnapshot, client_session_id,
};

/// A statement to submit.
#[derive(Debug, Clone)]
pub struct Submission {
    pub session: SessionId,
    pub request: SubmitRequest,
    /// The path of the request, a line break, and its Idempotency-Key. Empty if the request has no such key.
    pub idempotency_key: String,
    /// Hash of the request's body, from [`crate::body_hash`]; empty without an Idempotency-Key.
    pub body_hash: Vec<u8>,
    pub source: StatementSource,
    /// Set for a client that has its own Spark session.
    pub client: Option<Client>,
    /// The trace context that the client sent.
    pub trace_context: Option<TraceContext>,
}

/// The sender of a statement, if it has a Spark session of its own: a client of Flight SQL or of Livy's API, or a
/// program that uses the REST API and has chosen an id for its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    /// A client that has opened its session before.
    InOpenSession,
    /// Like [`Self::InOpenSession`], but the client cannot reattach: see [`StatementService::end_with_connection`].
    OnConnection,
    /// Like [`Self::InOpenSession`], but each statement waits until the earlier ones have ended.
    InOrder,
    /// A program that uses the REST API. It has chosen this id for its session. The program's first statement creates
    /// the session.
    Program(Uuid),
    /// Like [`Self::Program`], but Spark prints all fields of a struct in this session, not only the first 25.
    Describer(Uuid),
}

impl Client {
    /// The settings of the session that the client's first statement creates.
    fn conf(self) -> BTreeMap<String, String> {
        match self {
            Self::Describer(_) => [(
                "spark.sql.debug.maxToStringFields".to_owned(),
                i32::MAX.to_string(),
            )]
            .into(),
            Self::InOpenSession | Self::OnConnection | Self::InOrder | Self::Program(_) => {
                BTreeMap::new()
            }
        }
    }
}

/// An accepted statement.
#[derive(Debug, Clone)]
pub struct Submitted {
    pub statement: StatementSnapshot,
    /// True if the Idempotency-Key was used before. `statement` is then the earlier statement.
    pub replayed: bool,
    /// Time of a session reset that no client has been notified of, in milliseconds since the Unix epoch; 0 = none.
    pub session_reset_ms: u64,
    /// Time of the session's last move to another Spark session. 0 unless this is the first statement after a move.
    pub session_moved_ms: u64,
}

pub(crate) const MAX_TIMEOUT_SECONDS: f64 = 31_536_000.0;
/// Maximum of `maxRows`.
const MAX_ROWS: u64 = 1_000_000_000_000;
const MAX_DESCRIPTION_BYTES: usize = 4096;

impl StatementService {
    /// Accepts a statement. When this returns, the statement is durable and visible on all nodes.
    ///
    /// # Errors
    /// When the statement is not valid, it is refused, or there is no leader.
    pub async fn submit(
        &self,
        caller: &Caller,
        submission: Submission,
    ) -> Result<Submitted, ServiceError> {
        caller.may_run()?;
        self.core.check_accepts_work()?;
        self.validate(&submission)?;
        let span = trace::child(|| submit_span(&submission));
        let context = trace::context_of(&span).or(submission.trace_context.clone());
        let mut submit = self.submit_command(caller, submission).await?;
        if let Some(context) = context {
            (submit.traceparent, submit.tracestate) = (context.to_string(), context.state);
        }
        self.exclude_unreadable_results(&mut submit).await;
        let (now_ms, server) = (self.core.now_ms(), self.server_of(&submit));
        self.core.refuse_service_identity(&server)?;
        // Only requests without an Idempotency-Key are refused while Spark is down. A request with a key may be a
        // repetition, which must still find its statement.
        if submit.idempotency_key.is_empty()
            && let Err(dead) = self.servers.refuse_if_dead(&server)
            && !self.core.view(|it| it.would_hit(&submit, now_ms))
        {
            return Err(dead);
        }
        if let Ok(session) = submit.session_id.parse() {
            self.core.require_own_session(caller, &session)?;
            self.sessions.wait_for_drain(caller, &session).await;
        }
        let creates = submit.create_if_missing.is_some();
        let shared = submit.session_id == SHARED_SESSION && !creates;
        let (operation_id, has_key) = (
            submit.operation_id.clone(),
            !submit.idempotency_key.is_empty(),
        );
        let proposing = self.propose_submit(caller, submit);
        let response = Box::pin(proposing).instrument(span.clone()).await;
        let submitted = match response {
            Ok(applied::Result::Submitted(submitted)) => submitted,
            Ok(_) => return Err(no_statement()),
            // Nodes create the shared session at their start, so it will exist soon. The client gets an error after
            // which it retries.
            Err(error) if shared && error.code == ErrorCode::SessionNotFound => {
                return Err(ServiceError::no_leader(false));
            }
            // A missing session would have been created. So the session exists, but belongs to another user.
            Err(error) if creates && error.code == ErrorCode::SessionNotFound => {
                return Err(error.hidden());
            }
            Err(error) => return Err(error),
        };
        failpoint::hit("queued");
        let record = submitted.statement.ok_or_else(no_statement)?;
        let job = JobId(record.job);
        span.record("job_id", tracing::field::display(job));
        let statement = match self.look_up(caller, job, None) {
            // The request was repeated after its statement was deleted from the registry.
            Err(_) if submitted.replayed => self.statement_of_key(caller, job).await?,
            found => found?,
        };
        Ok(Submitted {
            statement,
            // The registry also reports a replay if this call proposed its command twice. The operation id tells the
            // cases apart.
            replayed: submitted.replayed && has_key && record.operation_id != operation_id,
            session_reset_ms: submitted.session_reset_ms,
            session_moved_ms: submitted.session_moved_ms,
        })
    }

    /// Returns the name of the server that will run the statement; empty if the statement's session is unknown.
    fn server_of(&self, submit: &Submit) -> String {
        let id = submit.session_id.parse::<SessionId>().ok();
        let live = self.core.view(|registry| {
            let session = id.and_then(|id| registry.session(&id));
            let session = session.filter(|session| session.state().is_live());
            session.map(|session| session.server.clone())
        });
        let new = submit.create_if_missing.as_ref();
        live.or_else(|| new.map(|create| create.server.clone()))
            .unwrap_or_default()
    }

    /// Returns the statement that was accepted earlier with the same Idempotency-Key. Only the history still has it.
    async fn statement_of_key(
        &self,
        caller: &Caller,
        job: JobId,
    ) -> Result<StatementSnapshot, ServiceError> {
        let past = self.past_statement(caller, job, None).await;
        past.map_err(|error| match error.code {
            ErrorCode::StatementNotFound => {
                let message = format!(
                    "`{job}` was accepted with this Idempotency-Key and has ended. It is no longer in the history, and \
                     is not run again"
                );
                ServiceError::new(ErrorCode::ResultExpired, message)
            }
            _ => error,
        })
    }

    /// Proposes the statement to the registry. If the statement's session is closing, waits until the session is
    /// closed: the statement then opens it again.
    async fn propose_submit(
        &self,
        caller: &Caller,
        mut submit: Submit,
    ) -> Result<applied::Result, ServiceError> {
        let until = caller.leader_deadline();
        let mut renewed = None;
        loop {
            let caller = renewed.as_ref().unwrap_or(caller);
            let session = submit.session_id.parse::<SessionId>();
            let kind = || command::Kind::Submit(submit.clone());
            match (self.core.propose_when_room(caller, kind).await, &session) {
                // The session was displaced after its port had found it open.
                (Err(error), Ok(session))
                    if error.code == ErrorCode::SessionClosed
                        && submit.create_if_missing.is_none()
                        && self.sessions.can_resume(session) =>
                {
                    self.sessions.resume(caller, session).await?;
                    renewed = Some(self.core.with_new_deadline(caller));
                }
                (Err(error), Ok(session))
                    if error.code == ErrorCode::SessionClosed
                        && submit.create_if_missing.is_some()
                        && self.sessions.until_closed(session, until).await => {}
                // The sharing level or the pool was changed after the session was chosen. So it is chosen again.
                (Err(error), _)
                    if matches!(
                        error.code,
                        ErrorCode::ModeShared | ErrorCode::OtherServerGroup
                    ) && !submit.other_default.is_empty() =>
                {
                    if Instant::now() >= until {
                        return Err(ServiceError::no_leader(false));
                    }
                    self.core.read_index(caller).await?;
                    self.sessions.send_to_default(caller, &mut submit)?;
                    self.pools.choose_settings(&mut submit);
                }
                // The server was drained or removed after it was chosen. So another one is chosen.
                (Err(error), _) if error.code == ErrorCode::ServerNotFound => {
                    let is_other = match &mut submit.create_if_missing {
                        Some(create) => self.servers.place(create)?,
                        None => false,
                    };
                    if !is_other {
                        return Err(error);
                    }
                }
                (answer, _) => return answer,
            }
        }
    }

    /// Accepts a statement and waits for its end, at most for `wait`.
    ///
    /// # Errors
    /// Like [`Self::submit`]. Also when there is no leader after the wait: then the statement was accepted, but its
    /// state is unknown.
    pub async fn submit_and_wait(
        &self,
        caller: &Caller,
        submission: Submission,
        wait: Duration,
    ) -> Result<Submitted, ServiceError> {
        let accepted = self.submit(caller, submission).await?;
        if wait.is_zero() || accepted.statement.has_ended() {
            return Ok(accepted);
        }
        let job = accepted.statement.job();
        let until = Instant::now() + wait;
        // The error means that too many clients wait. But the statement was accepted, so it is returned without
        // waiting.
        let Ok(mut statement) = self.until_ended(job, None, until).await else {
            return Ok(accepted);
        };
        if !statement.has_ended() {
            let read = self
                .core
                .read_index(&self.core.with_new_deadline(caller))
                .await;
            read.map_err(|_| self.core.no_answer(true))?;
            statement = self.look_up(caller, job, None)?;
        }
        Ok(Submitted {
            statement,
            ..accepted
        })
    }

    fn validate(&self, submission: &Submission) -> Result<(), ServiceError> {
        let request = &submission.request;
        let mut errors = Vec::new();
        if request.code.trim().is_empty() {
            let error = FieldError::new("code", &*request.code, "the text of a statement");
            errors.push(error);
        }
        if let Some(kind) = request.kind.as_deref().filter(|kind| *kind != "sql") {
            errors.push(FieldError::new("kind", kind, Allowed::one_of(&["sql"])));
        }
        if let Some(parameters) = &request.parameters
            && let Err(mistake) = with_parameters(String::new(), parameters)
        {
            let InvalidParameter {
                field,
                value,
                allowed,
            } = mistake;
            errors.push(FieldError::new(field, value, allowed));
        }
        let description = request.description.as_deref().unwrap_or_default();
        if description.len() > MAX_DESCRIPTION_BYTES {
            let allowed = format!("at most {MAX_DESCRIPTION_BYTES} bytes");
            errors.push(FieldError::new("description", description, allowed));
        }
        errors.extend(check_tags(&request.tags).err());
        if let Some(rows) = request.max_rows.filter(|it| !(1..=MAX_ROWS).contains(it)) {
            let allowed = format!("a whole number from 1 to {MAX_ROWS}");
            errors.push(FieldError::new("maxRows", rows.to_string(), allowed));
        }
        if let Some(seconds) = request.timeout_seconds
            && !(seconds > 0.0 && seconds <= MAX_TIMEOUT_SECONDS)
        {
            let allowed = format!("a number of seconds above 0, at most {MAX_TIMEOUT_SECONDS}");
            errors.push(FieldError::new(
                "timeoutSeconds",
                seconds.to_string(),
                allowed,
            ));
        }
        ServiceError::check_fields(errors)?;
        let limit = self.core.config().limits.code_bytes;
        let parameters = request.parameters.as_ref().map(Value::to_string);
        let bytes = request.code.len() + parameters.map_or(0, |it| it.len());
        if bytes > limit {
            return Err(ServiceError::code_too_large(bytes, limit));
        }
        Ok(())
    }

    async fn submit_command(
        &self,
        caller: &Caller,
        submission: Submission,
    ) -> Result<Submit, ServiceError> {
        let request = submission.request;
        let cache = self.wanted_lookup(caller, &request);
        let pool = request
            .pool
            .unwrap_or_else(|| self.pools.default_pool(caller));
        self.pools.check_pool(caller, &pool)?;
        let mode = self.sessions.mode(caller).await?;
        let group = self.pools.group_for(caller, &pool);
        let is_client = submission.client.is_some();
        let (session, create_if_missing) = match (submission.client, mode) {
            (Some(Client::InOpenSession | Client::OnConnection | Client::InOrder), _) => {
                (submission.session, None)
            }
            (_, Mode::Shared | Mode::Unspecified)
                if !self
                    .sessions
                    .means_default(caller, &submission.session, &group) =>
            {
                return Err(self.sessions.no_such_session(&submission.session));
            }
            (Some(client @ (Client::Program(program) | Client::Describer(program))), _) => {
                let id = client_session_id(&caller.user, &program.to_string());
                let id = id.ok_or_else(|| ServiceError::internal("a session has no valid id"))?;
                let new = NewClientSession {
                    spark_session_id: Uuid::new_v4().to_string(),
                    // Uses the Spark server of the session that the request names, because starting another
                    // server takes long.
                    host: self
                        .servers
                        .is_exclusive(&group)
                        .then_some(submission.session),
                    pool: pool.clone(),
                    ..NewClientSession::default()
                };
                let session = self.sessions.client_session(&id);
                let is_live = session.is_some_and(|it| it.state().is_live());
                // A live session already has its server. So the command that creates the session is left out,
                // because preparing that command would cost a commit.
                let create = if is_live && self.servers.is_exclusive(&group) {
                    None
                } else {
                    let mut create = self
                        .sessions
                        .client_session_command(caller, &id, new)
                        .await?;
                    // These are Libra's own settings, so the operator's list of denied keys does not apply.
                    create.conf.extend(client.conf());
                    Some(create)
                };
                (id, create)
            }
            (None, Mode::Isolated) => {
                let id = self.sessions.resolve_session(caller, &submission.session);
                let conf = self.sessions.earlier_conf(&id).unwrap_or_default();
                let create = self.sessions.create_command(
                    id.to_string(),
                    &caller.user,
                    &group,
                    conf,
                    None,
                )?;
                (id, Some(create))
            }
            (None, Mode::Shared | Mode::Unspecified) => (submission.session, None),
        };
        let is_thrift = submission.source == StatementSource::Thrift;
        let refused = refusal_of_set(&request.code, is_thrift);
        let mut access = self.privileges.statement_access(caller);
        access.is_reader |= caller.only_reads;
        let effects = classify(&request.code);
        let change = session_change(&request.code);
        let mut submit = Submit {
            failed: refused.map(Box::new),
            session_id: session.to_string(),
            changes_session: effects.may_add_to_session() && change != SessionChange::Unspecified,
            session_change: change.into(),
            only_reads: effects.only_reads(),
            effects: Some(effects.into()),
            connection_node: match submission.client {
                Some(Client::OnConnection) => self.core.options.node_id.0,
                _ => 0,
            },
            in_order: submission.client == Some(Client::InOrder),
            user: caller.user.to_string(),
            limiting_pool: self.pools.limiting_pool(caller, &pool),
            pool,
            code: request.code,
            parameters: request
                .parameters
                .map_or_else(String::new, |it| it.to_string()),
            description: request.description,
            tags: request.tags,
            kind: "sql".to_owned(),
            operation_id: Uuid::new_v4().to_string(),
            max_rows: request.max_rows.unwrap_or(0),
            timeout_ms: request.timeout_seconds.map_or(0, milliseconds),
            idempotency_key: caller.idempotency_key(submission.idempotency_key),
            idempotency_body_hash: submission.body_hash,
            create_if_missing: create_if_missing.map(Box::new),
            source: submission.source.into(),
            only_session_of: if is_client || self.core.has_user_catalogs() {
                caller.user.to_string()
            } else {
                caller.only_session_of(mode)
            },
            credential: caller.credential(),
            access: Some(Box::new(access)),
            sender: caller.identity().map(|it| Box::new(it.to_use())),
            cache,
            allows_coordinator_cache: request.cache != Some(false),
            ..Submit::default()
        };
        label_dbt_statement(&mut submit);
        if !is_client && mode != Mode::Isolated {
            self.sessions.send_to_default(caller, &mut submit)?;
        }
        self.pools.choose_settings(&mut submit);
        Ok(submit)
    }
}

/// Opens a tracing span for the time from a statement's arrival to its commit. All later spans of the statement are
/// below this span.
fn submit_span(submission: &Submission) -> Span {
    tracing::debug_span!(target: trace::TARGET, "statement.submit",
        session_id = submission.session.as_str(), pool = submission.request.pool.as_deref(),
        job_id = Empty)
}

/// Converts a timeout to milliseconds. The result is at least 1, because 0 means no timeout.
pub(crate) fn milliseconds(seconds: f64) -> u64 {
    let duration = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
    millis(duration).max(1)
}

fn no_statement() -> ServiceError {
    ServiceError::internal("the registry accepted a statement, but its reply is unexpected")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_at_least_a_millisecond() {
        for (seconds, ms) in [(0.0001, 1), (0.5, 500), (2.0, 2_000)] {
            assert_eq!(milliseconds(seconds), ms);
        }
    }
}
