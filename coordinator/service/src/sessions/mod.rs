//! Use cases: create, read and close sessions.

pub(crate) mod clients;
pub(crate) mod conf;
pub(crate) mod default_session;
pub(crate) mod drains;
pub(crate) mod losses;
pub(crate) mod moves;
pub(crate) mod names;
mod thrift;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use libra_config::Spark;
use libra_proto::admin;
use libra_proto::registry::{
    CloseSession, CreateSession, Mode, SessionRecord, SessionState, applied, command,
};
use libra_proto::secrets::redact;
use libra_proto::types::{DEFAULT_GROUP, NodeId, SessionId, UserName, stored_group};
use libra_raft::registry::{Registry, SHARED_SESSION, is_shared_default, session_key};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::sessions::conf::check_conf;
use crate::snapshots::shown_state;
use crate::{Caller, ErrorCode, FieldError, ServiceError, SessionService, SessionSnapshot};

/// Parameters of a new session.
#[derive(Debug, Clone)]
pub struct NewSession {
    /// The id that the caller has chosen; `None` = the service chooses `s-<uuid>`.
    pub id: Option<SessionId>,
    /// Settings of the Spark session.
    pub conf: BTreeMap<String, String>,
    /// Idle timeout in minutes. 0 = the session is never closed, `None` = the cluster's setting.
    pub timeout_minutes: Option<u64>,
    /// The request's path and its Idempotency-Key, separated by a line break. So requests with the same key but
    /// different paths are different requests. Empty if the request has no key.
    pub idempotency_key: String,
    /// Hash of the request's body, from [`crate::body_hash`]; empty without an Idempotency-Key.
    pub body_hash: Vec<u8>,
}

/// Conditions for a list of sessions. `None` and an empty list match all sessions.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SessionFilter {
    /// Only sessions in one of these states, as the APIs show them.
    pub states: Vec<admin::SessionState>,
    pub owner: Option<NodeId>,
    pub user: Option<String>,
    pub server: Option<String>,
}

impl SessionFilter {
    fn matches(&self, registry: &Registry, record: &SessionRecord) -> bool {
        let equals =
            |wanted: &Option<String>, value: &String| wanted.as_ref().is_none_or(|it| it == value);
        self.owner.is_none_or(|owner| owner.0 == record.owner_node)
            && equals(&self.user, &record.user)
            && equals(&self.server, &record.server)
            && (self.states.is_empty() || self.states.contains(&shown_state(registry, record)))
    }
}

/// A page of the list of sessions, in order of id.
#[derive(Debug, Clone)]
pub struct SessionPage {
    pub sessions: Vec<SessionSnapshot>,
    /// Number of matching sessions on all pages.
    pub total: usize,
    /// Id of the last session on this page, if more pages follow.
    pub next: Option<String>,
}

const MAX_TIMEOUT_MINUTES: u64 = 527_040;

impl SessionService {
    /// Whether the id of the first session after `before` matches, whoever its user is. The client must not
    /// learn the answer.
    pub fn next_session_matches(&self, before: &SessionId, matches: impl Fn(&str) -> bool) -> bool {
        self.core.view(|registry| {
            let next = registry.sessions_after(Some(before)).next();
            next.is_some_and(|it| matches(&it.session_id))
        })
    }

    /// Creates a session (ISOLATED mode only). A session that has ended is opened again, with the new settings.
    ///
    /// # Errors
    /// When a value is not valid, the session is refused, or there is no leader.
    pub async fn create_session(
        &self,
        caller: &Caller,
        new: NewSession,
    ) -> Result<SessionSnapshot, ServiceError> {
        self.create_session_in(caller, &self.pools.group_for(caller, ""), new, false)
            .await
    }

    /// `is_implicit` = the caller has not asked for a new session, so an ended one keeps its state or its loss.
    pub(crate) async fn create_session_in(
        &self,
        caller: &Caller,
        group: &str,
        new: NewSession,
        is_implicit: bool,
    ) -> Result<SessionSnapshot, ServiceError> {
        caller.may_run()?;
        self.core.check_accepts_work()?;
        let config = self.core.config();
        validate(
            &new,
            self.servers
                .is_exclusive(group)
                .then_some(&config.for_group(group).spark),
        )?;
        self.privileges
            .check_locked_settings(caller, new.conf.keys())?;
        let has_key = !new.idempotency_key.is_empty();
        let key = session_key(&caller.idempotency_key(new.idempotency_key), &new.body_hash);
        if let Err(locked) = self.pools.check_unlocked(caller, &new.conf) {
            // A retry with an Idempotency-Key must find its session, even if the pool has locked the setting since.
            self.core.read_index(caller).await?;
            let is_repeated = has_key
                && self
                    .core
                    .view(|registry| registry.live_sessions().any(|it| it.idempotency_key == key));
            if !is_repeated {
                return Err(locked);
            }
        }
        if self.mode(caller).await? != Mode::Isolated {
            return Err(ServiceError::mode_shared());
        }
        let id = new.id.map(|name| self.resolve_own_session(caller, &name));
        let id_text = id
            .as_ref()
            .map_or_else(|| format!("s-{}", Uuid::new_v4()), ToString::to_string);
        let timeout = new.timeout_minutes.map(|m| Duration::from_secs(m * 60));
        let mut create = self.create_command(id_text, &caller.user, group, new.conf, timeout)?;
        create.idempotency_key = key;
        create.is_implicit = is_implicit;
        let mut has_waited = false;
        let applied = loop {
            let kind = || command::Kind::CreateSession(create.clone());
            match self.core.propose_when_room(caller, kind).await {
                // The session is closing, or has been closed since the proposal. Once it is closed, it can be opened
                // again.
                Err(error)
                    if error.code == ErrorCode::SessionTaken
                        && !has_waited
                        && id.as_ref().is_some_and(|id| !self.is_live(id)) =>
                {
                    has_waited = true;
                    let until = caller.leader_deadline();
                    match &id {
                        Some(id) if self.until_closed(id, until).await => {}
                        _ => return Err(error),
                    }
                }
                // The server was drained or removed after it was chosen. So another one is chosen.
                Err(error) if error.code == ErrorCode::ServerNotFound => {
                    if !self.servers.place(&mut create)? {
                        return Err(error);
                    }
                }
                applied => break applied?,
            }
        };
        match applied {
            applied::Result::Session(record) => Ok(self
                .core
                .view(|registry| self.session_snapshot(registry, &record))),
            _ => Err(ServiceError::internal(
                "the session was created, but the registry returned no result",
            )),
        }
    }

    /// Reads a session.
    ///
    /// # Errors
    /// When there is no such session, or no leader.
    pub async fn session(
        &self,
        caller: &Caller,
        id: &SessionId,
    ) -> Result<SessionSnapshot, ServiceError> {
        self.core.catch_up(caller).await?;
        let found = self.session_here(&self.resolve_session(caller, id));
        let mut session = found.map_err(|_| self.unknown_session(id))?;
        if !caller.sees_session(&session.record) {
            return Err(self.no_such_session(id).hidden());
        }
        session
            .active
            .retain(|statement| caller.sees(&statement.user));
        Ok(session)
    }

    /// Reads the server on which a session runs. Only admins and viewers learn about its other sessions.
    ///
    /// # Errors
    /// As [`Self::session`], and when the session has no server now.
    pub async fn server_of_session(
        &self,
        caller: &Caller,
        id: &SessionId,
    ) -> Result<admin::Server, ServiceError> {
        let record = self.session(caller, id).await?.server.ok_or_else(|| {
            let message = format!("session `{id}` has no server now");
            ServiceError::new(ErrorCode::ServerNotFound, message)
        })?;
        let mut server = self.servers.shown_server(&record);
        // Operators see what a server waits for only after a long wait, but the session's user sees it at once.
        server.waits_for = redact(record.waits_for()).into_owned();
        if caller.may_observe().is_err() {
            server.pinned_by.clear();
            server.reason.clear();
            server.location.clear();
        }
        Ok(server)
    }

    fn is_live(&self, id: &SessionId) -> bool {
        self.core.view(|registry| {
            let session = registry.session(id);
            session.is_some_and(|session| session.state().is_live())
        })
    }

    pub(crate) fn is_closing(&self, id: &SessionId) -> bool {
        self.core.view(|registry| {
            let session = registry.session(id);
            session.is_some_and(|session| session.state() == SessionState::Closing)
        })
    }

    /// The error for a session that the caller cannot find. The error is marked as hidden if the session exists, but
    /// belongs to somebody else.
    pub(crate) fn unknown_session(&self, id: &SessionId) -> ServiceError {
        let error = self.no_such_session(id);
        if self.core.view(|registry| registry.session(id).is_some()) {
            error.hidden()
        } else {
            error
        }
    }

    /// Says that there is no such session, and in SHARED mode which one to use. The text is the same for a hidden session.
    pub(crate) fn no_such_session(&self, id: &SessionId) -> ServiceError {
        let mut error = ServiceError::unknown_session(id);
        let mode = self.core.view(|it| it.settings().map(|it| it.mode()));
        if mode == Some(Mode::Shared) && !is_shared_default(id.as_str()) {
            error.message.push_str(
                ". The cluster runs in SHARED mode, where REST requests use the session `default`. Sessions with other \
                 names need libra.session.mode: ISOLATED",
            );
        }
        error
    }

    pub(crate) fn session_here(&self, id: &SessionId) -> Result<SessionSnapshot, ServiceError> {
        let found = self.core.view(|registry| {
            let record = registry.session(id)?;
            Some(self.session_snapshot(registry, record))
        });
        found.ok_or_else(|| ServiceError::unknown_session(id))
    }

    /// Returns a page of the sessions that match the filter, in order of id. The page has at most `limit` sessions,
    /// and starts after the id `after`.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn sessions(
        &self,
        caller: &Caller,
        filter: &SessionFilter,
        after: Option<&SessionId>,
        limit: usize,
    ) -> Result<SessionPage, ServiceError> {
        self.core.catch_up(caller).await?;
        Ok(self.core.view(|registry| {
            let matching = |after| {
                let sessions = registry.sessions_after(after);
                sessions.filter(|record| {
                    is_listed(registry, caller, record) && filter.matches(registry, record)
                })
            };
            let mut rest = matching(after);
            let page = rest.by_ref().take(limit);
            let mut sessions: Vec<_> = page.map(|r| self.session_snapshot(registry, r)).collect();
            for session in &mut sessions {
                session
                    .active
                    .retain(|statement| caller.sees(&statement.user));
            }
            let last = sessions.last().map(|s| s.record.session_id.clone());
            SessionPage {
                next: last.filter(|_| rest.next().is_some()),
                sessions,
                total: matching(None).count(),
            }
        }))
    }

    /// Returns sessions that match the filter: open ones first, and among equals the one used last. A busy session is in
    /// use now. Skips `skipped` sessions, and returns at most `limit`, with the number of all that match.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn sessions_by_last_use(
        &self,
        caller: &Caller,
        filter: &SessionFilter,
        skipped: usize,
        limit: usize,
    ) -> Result<(Vec<SessionSnapshot>, usize), ServiceError> {
        self.core.catch_up(caller).await?;
        Ok(self.core.view(|registry| {
            let mut all: Vec<_> = registry.sessions_after(None).collect();
            all.retain(|it| is_listed(registry, caller, it) && filter.matches(registry, it));
            all.sort_by_cached_key(|it| {
                let is_busy = shown_state(registry, it) == admin::SessionState::Busy;
                Reverse((it.state().is_live(), is_busy, it.last_activity_ms))
            });
            let page = all.iter().skip(skipped).take(limit).map(|record| {
                let mut session = self.session_snapshot(registry, record);
                session.active.retain(|it| caller.sees(&it.user));
                session
            });
            (page.collect(), all.len())
        }))
    }

    /// Returns the settings of a session that has ended; `None` for live and unknown sessions. A new statement opens
    /// an ended session again, with these settings.
    pub(crate) fn earlier_conf(&self, id: &SessionId) -> Option<BTreeMap<String, String>> {
        self.core.view(|registry| {
            let earlier = registry.session(id);
            earlier
                .filter(|session| !session.state().is_live())
                .map(|session| session.conf.clone())
        })
    }

    /// Closes a session. An expired session loses the state that it has kept. Users who close their own session
    /// are not notified that its state is lost.
    ///
    /// # Errors
    /// When there is no such session, it is the shared one, or there is no leader.
    pub async fn close_session(&self, caller: &Caller, id: &SessionId) -> Result<(), ServiceError> {
        self.end_session(caller, id, false).await
    }

    /// Closes a session for an operator. If the session had state, the response to its user's next statement reports
    /// the loss.
    ///
    /// # Errors
    /// As [`Self::close_session`].
    pub async fn close_session_of_user(
        &self,
        caller: &Caller,
        id: &SessionId,
    ) -> Result<(), ServiceError> {
        self.end_session(caller, id, true).await
    }

    async fn end_session(
        &self,
        caller: &Caller,
        id: &SessionId,
        as_operator: bool,
    ) -> Result<(), ServiceError> {
        let found = match self.session(caller, id).await {
            // The caller has not used their `default` yet, so there is nothing to close.
            Err(error)
                if error.code == ErrorCode::SessionNotFound
                    && !as_operator
                    && id.as_str() == SHARED_SESSION
                    && self.has_default_per_user(DEFAULT_GROUP) =>
            {
                return caller.may_run();
            }
            found => found?,
        };
        caller.may_run()?;
        if matches!(
            found.record.state(),
            SessionState::Closing | SessionState::Closed
        ) && !found.record.has_remains()
        {
            return Ok(());
        }
        let id = found.record.session_id;
        let shared = is_shared_default(&id) && self.mode(caller).await? == Mode::Shared;
        if shared {
            return Err(ServiceError::mode_shared());
        }
        let reason = if as_operator {
            "closed by an administrator"
        } else {
            "closed by request"
        };
        let close = CloseSession {
            session_id: id,
            reason: reason.to_owned(),
            if_idle_since_ms: 0,
            by_its_user: !as_operator && found.record.user == caller.user.as_str(),
        };
        let kind = command::Kind::CloseSession(close);
        match self.core.propose(caller, kind).await {
            Err(error)
                if matches!(
                    error.code,
                    ErrorCode::SessionClosed | ErrorCode::SessionFailed
                ) =>
            {
                Ok(())
            }
            other => other.map(drop),
        }
    }

    /// Returns the cluster's mode. If this node does not have the cluster's settings yet, it first catches up with the
    /// leader.
    pub(crate) async fn mode(&self, caller: &Caller) -> Result<Mode, ServiceError> {
        let read = || {
            self.core
                .view(|r| r.settings().map(libra_proto::registry::Settings::mode))
        };
        if let Some(mode) = read() {
            return Ok(mode);
        }
        self.core.read_index(caller).await?;
        read().ok_or_else(|| ServiceError::no_leader(false))
    }

    /// Waits until a session is no longer closing. Returns false if `until` passes before that.
    pub(crate) async fn until_closed(&self, session: &SessionId, until: Instant) -> bool {
        let mut waiter = self.core.waiters.session_waiter(session);
        while self.is_closing(session) {
            let changed = timeout_at(until, waiter.changed()).await;
            if !matches!(changed, Ok(Ok(()))) {
                return false;
            }
        }
        Instant::now() < until
    }

    pub(crate) fn create_command(
        &self,
        session_id: String,
        user: &UserName,
        group: &str,
        conf: BTreeMap<String, String>,
        timeout: Option<Duration>,
    ) -> Result<CreateSession, ServiceError> {
        let default = self.core.config().session.idle_timeout;
        let timeout = timeout.or(default).unwrap_or_default();
        let mut create = CreateSession {
            session_id,
            user: user.to_string(),
            server_group: stored_group(group),
            // 0 = the node with the fewest sessions.
            owner_node: 0,
            spark_session_id: Uuid::new_v4().to_string(),
            conf,
            idle_timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            reopen: true,
            ..CreateSession::default()
        };
        self.servers.place(&mut create)?;
        Ok(create)
    }
}

/// Whether the caller's list of sessions has this session. A superseded `default` would have the same name as the present
/// one. So only operators see it, and only until it has finished its statements.
fn is_listed(registry: &Registry, caller: &Caller, session: &SessionRecord) -> bool {
    if registry.is_superseded(&session.session_id) {
        return session.state().is_live() && caller.may_observe().is_ok();
    }
    caller.sees_session(session) && !registry.is_only_remembered(session)
}

fn validate(new: &NewSession, launched: Option<&Spark>) -> Result<(), ServiceError> {
    let mut errors = check_conf(&new.conf, launched);
    if let Some(minutes) = new.timeout_minutes.filter(|m| *m > MAX_TIMEOUT_MINUTES) {
        let allowed = format!("a whole number from 0 to {MAX_TIMEOUT_MINUTES}");
        errors.push(FieldError::new(
            "timeoutMinutes",
            minutes.to_string(),
            allowed,
        ));
    }
    ServiceError::check_fields(errors)
}
