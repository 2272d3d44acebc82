//! Sessions: created by the first call that names them. A closed session cannot be used again.

use std::collections::{BTreeMap, VecDeque};

use super::session_state::TrackedState;
use super::{
    Caller, Engine, Millis, OperationNo, OperationState, RpcError, SessionKey, SparkError,
    Statement,
};

/// Number of errors that a session keeps for `FetchErrorDetails`.
const ERRORS_KEPT: usize = 20;

/// Final state of a released operation, which expires.
#[derive(Debug, Clone, Copy)]
pub(super) struct Memory {
    pub(super) ended: OperationState,
    pub(super) expires: Millis,
}

/// One open session.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) server_id: String,
    pub(super) last_access: Millis,
    pub(super) schema: String,
    pub(super) conf: BTreeMap<String, String>,
    pub(super) views: BTreeMap<String, Statement>,
    pub(super) operations: BTreeMap<String, OperationNo>,
    pub(super) memory: BTreeMap<String, Memory>,
    /// What Libra's plug-in records about the session. `None` = Libra has not asked for that.
    pub(super) tracked: Option<TrackedState>,
    errors: VecDeque<(String, SparkError)>,
}

impl Session {
    fn new(server_id: String, now: Millis) -> Self {
        Self {
            server_id,
            last_access: now,
            schema: "default".to_owned(),
            conf: BTreeMap::new(),
            views: BTreeMap::new(),
            operations: BTreeMap::new(),
            memory: BTreeMap::new(),
            tracked: None,
            errors: VecDeque::new(),
        }
    }

    /// Final state of a released operation, if it has not expired. Each call renews the expiry
    /// time.
    pub(super) fn final_state(
        &mut self,
        id: &str,
        now: Millis,
        lasts: Millis,
    ) -> Option<OperationState> {
        let memory = self.memory.get_mut(id)?;
        if memory.expires <= now {
            self.memory.remove(id);
            return None;
        }
        memory.expires = now.saturating_add(lasts);
        Some(memory.ended)
    }
}

impl Engine {
    /// Finds or creates the caller's session, then checks the observed id. For `ExecutePlan`,
    /// `Config`, `AnalyzePlan`, `Interrupt` and `FetchErrorDetails`.
    pub(super) fn session_or_new(
        &mut self,
        now: Millis,
        caller: &Caller,
    ) -> Result<SessionKey, RpcError> {
        let key = caller.key();
        if !self.sessions.contains_key(&key) {
            if uuid::Uuid::parse_str(&key.session_id).is_err() {
                return Err(SparkError::handle("FORMAT", &key.session_id).into());
            }
            if self.closed_sessions.contains(&key) {
                return Err(SparkError::handle("SESSION_CLOSED", &key.session_id).into());
            }
            let server_id = self.mint_uuid();
            self.sessions
                .insert(key.clone(), Session::new(server_id, now));
        }
        self.check_observed(now, key, caller.observed.as_deref())
    }

    /// Finds the caller's session without creating it. For `ReattachExecute`, `ReleaseExecute` and
    /// `GetStatus`.
    pub(super) fn session_only(
        &mut self,
        now: Millis,
        caller: &Caller,
    ) -> Result<SessionKey, RpcError> {
        let key = caller.key();
        if !self.sessions.contains_key(&key) {
            let sub_class = if self.closed_sessions.contains(&key) {
                "SESSION_CLOSED"
            } else {
                "SESSION_NOT_FOUND"
            };
            return Err(SparkError::handle(sub_class, &key.session_id).into());
        }
        self.check_observed(now, key, caller.observed.as_deref())
    }

    fn check_observed(
        &mut self,
        now: Millis,
        key: SessionKey,
        observed: Option<&str>,
    ) -> Result<SessionKey, RpcError> {
        let Some(session) = self.sessions.get_mut(&key) else {
            return Err(RpcError::Unavailable);
        };
        session.last_access = now;
        if observed.is_some_and(|id| id != session.server_id) {
            let error = SparkError::handle("SESSION_CHANGED", &key.session_id);
            return Err(self.fail(&key, error));
        }
        Ok(key)
    }

    /// Server-side id of an open session. Empty if it is not open.
    pub(super) fn server_id(&self, key: &SessionKey) -> String {
        self.sessions
            .get(key)
            .map(|session| session.server_id.clone())
            .unwrap_or_default()
    }

    /// Converts an error for the caller, and keeps it for `FetchErrorDetails`.
    pub(super) fn fail(&mut self, key: &SessionKey, error: SparkError) -> RpcError {
        let id = self.mint_uuid();
        let Some(session) = self.sessions.get_mut(key) else {
            return error.into();
        };
        if session.errors.len() == ERRORS_KEPT {
            session.errors.pop_front();
        }
        session.errors.push_back((id.clone(), error.clone()));
        RpcError::Spark {
            error,
            error_id: Some(id),
        }
    }

    /// `FetchErrorDetails`. Returns each error only once.
    ///
    /// # Errors
    /// A session that changed or closed.
    pub fn error_details(
        &mut self,
        now: Millis,
        caller: &Caller,
        error_id: &str,
    ) -> Result<(String, Option<SparkError>), RpcError> {
        self.advance(now);
        let key = self.session_or_new(now, caller)?;
        let server_id = self.server_id(&key);
        let found = self.sessions.get_mut(&key).and_then(|session| {
            let at = session.errors.iter().position(|(id, _)| id == error_id)?;
            session.errors.remove(at)
        });
        Ok((server_id, found.map(|(_, error)| error)))
    }

    /// `AnalyzePlan(spark_version)`. Returns the server-side session id and the version.
    ///
    /// # Errors
    /// A session that changed or closed.
    pub fn spark_version(
        &mut self,
        now: Millis,
        caller: &Caller,
    ) -> Result<(String, String), RpcError> {
        self.advance(now);
        let key = self.session_or_new(now, caller)?;
        Ok((self.server_id(&key), self.settings.spark_version.clone()))
    }

    /// `ReleaseSession`, which never fails. Returns the server-side id. Empty if there was no such
    /// session.
    pub fn release_session(&mut self, now: Millis, caller: &Caller) -> String {
        self.advance(now);
        let key = caller.key();
        let server_id = self.server_id(&key);
        self.close_session(now, &key);
        server_id
    }

    /// Closes a session and cancels its operations.
    pub(super) fn close_session(&mut self, now: Millis, key: &SessionKey) {
        let Some(session) = self.sessions.get(key) else {
            return;
        };
        let numbers: Vec<_> = session.operations.values().copied().collect();
        for no in numbers {
            self.remove_operation(now, no, true);
        }
        self.sessions.remove(key);
        self.closed_sessions.insert(key.clone());
    }
}
