//! The session `default` in SHARED mode. The setting `session.default` says whether all users share it, or each user
//! has their own. In the registry, Ann's own has the id `default@ann`.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_proto::registry::{CreateSession, DefaultSession, SessionState, Submit, command};
use libra_proto::types::{SessionId, UserName};
use libra_raft::registry::{Registry, SHARED_SESSION};

use crate::sessions::names::{names_default, own_default};
use crate::{Caller, ErrorCode, Service, ServiceError, SessionSnapshot};

impl Service {
    /// Whether each user has a session `default` of their own.
    pub fn has_default_per_user(&self) -> bool {
        self.view(Registry::default_session) == DefaultSession::PerUser
    }

    /// Whether `id` is the registry's id of the caller's own `default`. Callers without a login see this id.
    pub(crate) fn is_own_default(&self, caller: &Caller, id: &SessionId) -> bool {
        self.has_default_per_user() && own_default(&caller.user).as_ref() == Some(id)
    }

    /// Reads a session like [`Self::session`]. Clients expect that `default` always exists in SHARED mode. So this call
    /// creates it if the caller has none yet.
    ///
    /// # Errors
    /// When there is no such session, the caller's `default` is refused, or there is no leader.
    pub async fn session_or_new_default(
        &self,
        caller: &Caller,
        name: &SessionId,
    ) -> Result<SessionSnapshot, ServiceError> {
        let error = match self.session(caller, name).await {
            Err(error) if error.code == ErrorCode::SessionNotFound => error,
            other => return other,
        };
        let may_create = caller.may_run().is_ok() && !caller.accepts_stale;
        if !may_create || !self.view(|registry| names_default(registry, name)) {
            return Err(error);
        }
        let Some(create) = self.default_session_command(caller)? else {
            return Err(error);
        };
        match self
            .propose(caller, command::Kind::CreateSession(create))
            .await
        {
            // These two errors mean that another request has created the session, or has changed the setting.
            Err(error)
                if !matches!(error.code, ErrorCode::SessionTaken | ErrorCode::ModeShared) =>
            {
                Err(error)
            }
            _ => self.session(caller, name).await,
        }
    }

    /// Directs the statement to the session that `default` means for the caller now.
    pub(crate) fn send_to_default(
        &self,
        caller: &Caller,
        submit: &mut Submit,
    ) -> Result<(), ServiceError> {
        let create = self.default_session_command(caller)?;
        let own = own_default(&caller.user)
            .map(String::from)
            .unwrap_or_default();
        let shared = SHARED_SESSION.to_owned();
        let is_own = create.as_ref().is_some_and(|it| it.session_id == own);
        (submit.session_id, submit.other_default) =
            if is_own { (own, shared) } else { (shared, own) };
        submit.create_if_missing = create.map(Box::new);
        Ok(())
    }

    /// The command that creates the caller's `default`. `None` for the shared session, which the nodes keep open, unless
    /// it is missing after a change of `session.default`.
    fn default_session_command(
        &self,
        caller: &Caller,
    ) -> Result<Option<CreateSession>, ServiceError> {
        let is_missing = |registry: &Registry| {
            let session = SHARED_SESSION
                .parse()
                .ok()
                .and_then(|id| registry.session(&id));
            session
                .is_none_or(|it| matches!(it.state(), SessionState::Closing | SessionState::Closed))
        };
        let (id, user, timeout) = match self.view(|it| (it.default_session(), is_missing(it))) {
            (DefaultSession::PerUser, _) => {
                let id = own_default(&caller.user);
                let id = id.ok_or_else(|| ServiceError::internal("a session has no valid id"))?;
                (
                    id.into(),
                    caller.user.clone(),
                    self.client_idle_timeout(true),
                )
            }
            (DefaultSession::Shared, true) => (
                SHARED_SESSION.to_owned(),
                UserName::anonymous(),
                Some(Duration::ZERO),
            ),
            (DefaultSession::Shared | DefaultSession::Unspecified, _) => return Ok(None),
        };
        self.create_command(id, &user, BTreeMap::new(), timeout, true)
            .map(Some)
    }
}
